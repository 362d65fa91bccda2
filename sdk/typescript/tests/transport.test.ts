import assert from "node:assert/strict";
import { createServer, type ServerResponse } from "node:http";
import { describe, it, type TestContext } from "node:test";
import { defineJob, JobClient } from "raftsman";
import { fakeJobTracker, listen, until } from "./support.js";

const echo = defineJob<unknown>("echo");
const ACCEPTED = { job_id: "1.0", outcome: "ACCEPTED" };

describe("generated ids", () => {
  it("ascend, also within a millisecond and when the clock is set back", async (t) => {
    const ids: string[] = [];
    const addresses = await fakeJobTracker(t, (request, body) => {
      ids.push(String(body.task_id), String(request.headers["idempotency-key"]));
      return ACCEPTED;
    });
    const client = new JobClient({ addresses });
    t.after(() => client.close());
    const now = Date.now();
    for (const offset of [0, 0, -5000, 1, 1]) {
      const clock = t.mock.method(Date, "now", () => now + offset);
      await client.submit(echo, 1);
      clock.mock.restore();
    }
    for (const id of ids) assert.match(id, /^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
    assert.deepEqual(ids, [...new Set(ids)].sort());
    assert.equal(Number.parseInt(String(ids[0]).replace("-", "").slice(0, 12), 16), now);
  });
});

/** Starts a JobTracker that serves leadership events. It gives its name as the job id of a submit, unless it is frozen. */
async function startNode(t: TestContext, name: string, role: "frozen" | "follower" | "leader") {
  const streams: ServerResponse[] = [];
  const keys: unknown[] = [];
  const server = createServer((request, response) => {
    if (request.url === "/v1/leadership") {
      response.writeHead(200, role === "leader" ? {} : { "x-raftsman-leader": "any" }).flushHeaders();
      streams.push(response);
    } else {
      keys.push(request.headers["idempotency-key"]);
      if (role !== "frozen") response.end(JSON.stringify({ ...ACCEPTED, job_id: name }));
    }
  });
  t.after(() => server.close().closeAllConnections());
  const announce = async (leader: string, term: number) => {
    await until(() => t.signal.aborted || streams.length > 0);
    streams[0]?.write(`data: ${JSON.stringify({ available: { leader: { client_address: leader }, term } })}\n\n`);
  };
  return { address: await listen(server), streams, keys, announce };
}

/** After a timeout, the submit would go to the second JobTracker. Only a leadership event takes it to the third. */
async function submitToFrozen(t: TestContext, secondRole: "follower" | "leader") {
  const nodes = await Promise.all([startNode(t, "1.0", "frozen"), startNode(t, "2.0", secondRole), startNode(t, "3.0", "follower")]);
  const client = new JobClient({ addresses: nodes.map((node) => node.address) });
  t.after(() => client.close());
  return { nodes, client, job: client.submit(echo, 1) };
}

describe("a request that waits for a frozen leader", { concurrency: true }, () => {
  it("moves to the new leader with its key", async (t) => {
    const { nodes, client, job } = await submitToFrozen(t, "follower");
    const [frozen, second, third] = nodes;
    await second.announce(frozen.address, 2);
    await second.announce(second.address, 1);
    await second.announce(third.address, 3);
    assert.equal((await job).id, "3.0");
    assert.deepEqual([frozen.keys, second.keys, second.streams.length], [third.keys, [], 1]);
    await client.close();
    await until(() => second.streams[0]?.destroyed);
  });

  it("moves if the election is already over", async (t) => {
    const { nodes, job } = await submitToFrozen(t, "follower");
    await nodes[1].announce(nodes[2].address, 2);
    assert.equal((await job).id, "3.0");
  });

  it("reaches a leader with an unknown address through a follower", async (t) => {
    const { nodes, job } = await submitToFrozen(t, "leader");
    await nodes[1].announce("internal-2:5870", 1);
    await nodes[2].announce("internal-1:5870", 2);
    assert.equal((await job).id, "3.0");
  });
});

/** These tests block the event loop, so they have their own process and run one at a time. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { setTimeout } from "node:timers/promises";
import { defineJob } from "raftsman";
import { fixture, run, until, untilAborted } from "./support.js";

const task = defineJob("task");
const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

it("keeps its lease through short blocks of jobs that resume together", async (t) => {
  const { client, newWorker } = fixture(t);
  const jobs = await Promise.all(Array.from({ length: 16 }, () => client.submit(task)));
  let starts = 0;
  const allStarted = until(() => starts >= jobs.length);
  const worker = newWorker({ concurrency: jobs.length }).handle(task, async ({ signal }) => {
    const isFirstRound = ++starts <= jobs.length;
    await allStarted;
    if (isFirstRound) block(800);
    await setTimeout(200, undefined, { signal });
  });
  await worker.start();
  await Promise.all(jobs.map((job) => job.result()));
  assert.equal(starts, jobs.length);
});

// The test runner has promise hooks of its own, which would hide a late start of the SDK's hook.
it("keeps its lease through short blocks of the first jobs of a process", async (t) => {
  const { client, nodeGroup } = fixture(t);
  await Promise.all(Array.from({ length: 16 }, () => client.submit(task)));
  const program = `
    import { defineJob, Worker } from "raftsman";
    let starts = 0;
    const worker = new Worker({ nodeGroup: "${nodeGroup}", concurrency: 16 }).handle(defineJob("task"), () => {
      (${block})(800);
      if (++starts === 16) void worker.close();
    });
    await worker.run();`;
  const { stderr } = await run(process.execPath, ["--input-type=module", "--eval", program]);
  assert.doesNotMatch(stderr, /lease/);
  for await (const job of client.list({ nodeGroup })) assert.equal(job.state, "SUCCEEDED");
});

it("loses its lease in one long block, and logs the reason", async (t) => {
  const { client, newWorker, logged } = fixture(t);
  const codes: string[] = [];
  const worker = newWorker().handle(task, async ({ signal }) => {
    if (codes.length > 0) return;
    block(12_000);
    await untilAborted(signal).catch((reason) => codes.push(reason.code));
  });
  await client.submit(task);
  await worker.start();
  await until(() => codes.length);
  assert.deepEqual(codes, ["DISCONNECTED"]);
  assert.match(logged.join("\n"), /event loop was blocked for \d+ ms, so the worker lost its lease/);
});

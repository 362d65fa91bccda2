import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { defineJob, JobClient } from "raftsman";
import { fakeJobTracker } from "./support.js";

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

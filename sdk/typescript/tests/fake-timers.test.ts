import assert from "node:assert/strict";
import { it } from "node:test";
import { defineJob } from "raftsman";
import { fixture, untilAborted } from "./support.js";

it("a worker runs jobs, enforces their timeouts and closes while the timers and the clock are fake", { timeout: 30_000 }, async (t) => {
  const { client, newWorker } = fixture(t);
  t.mock.timers.enable();
  const real = performance;
  Object.assign(globalThis, { performance: { now: () => 0 } });
  t.after(() => Object.assign(globalThis, { performance: real }));
  const [greet, hang] = [defineJob<undefined, string>("greet"), defineJob("hang", { timeout: 50 })];
  const worker = newWorker()
    .handle(greet, () => "hello")
    .handle(hang, (job) => untilAborted(job.signal));
  await worker.start();
  assert.equal(await (await client.submit(greet)).result(), "hello");
  assert.match((await (await client.submit(hang)).wait()).error, /TIMED_OUT|timeout/i);
  await worker.close();
});

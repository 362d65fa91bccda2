// A program written against the TypeScript SDK of release 9f09b2fb. RAFTSMAN_ADDR names an empty cluster.
import assert from "node:assert/strict";
import { defineJob, JobClient, Worker } from "raftsman";

const decide = defineJob<number, string>("decide");
const importRows = defineJob<number, number>("import");
const imported: number[] = [];

const worker = new Worker({ concurrency: 4 })
  // This job races two signals with the tools of the language.
  .handle(decide, async (job) => {
    const race = new AbortController();
    const waits = ["approved", "rejected"].map((name) => job.receive<string>(name, { abortSignal: race.signal }));
    const decision = await Promise.race(waits).finally(() => race.abort());
    await job.wait("cool-off", "10ms");
    return decision;
  })
  // This job resumes from a cursor after a snooze.
  .handle(importRows, async (job) => {
    for (let row = (await job.load<number>("next")) ?? 0; row < job.payload; row++) {
      await job.once(`row-${row}`, () => imported.push(row));
      await job.save("next", row + 1);
      if (row === 1) await job.snooze("10ms");
    }
    return job.payload;
  });
await worker.start();

const client = new JobClient();
const order = await client.submit(decide, 17);
await order.signal("rejected", "too late");
assert.equal(await order.result(), "too late");
assert.equal(await (await client.submit(importRows, 4)).result(), 4);
assert.deepEqual(imported, [0, 1, 2, 3]);

await worker.close();
await client.close();
console.log("ok: the TypeScript program of 9f09b2fb");

// A program written against the TypeScript SDK of release 11ab109. RAFTSMAN_ADDR names an empty cluster.
import assert from "node:assert/strict";
import { defineJob, Failed, JobClient, JobFailedError, step, Worker } from "raftsman";
import { runJob } from "raftsman/testing";

const split = defineJob<string>("split");
const count = defineJob<string, number>("count", { retries: 1, timeout: "1m" });
const total = defineJob<string, number>("total");
const lines = step("lines", split);
const counts = step("counts", count, { itemsFrom: lines, parallel: 2 });
const workflow = defineJob<string, number>("words", { steps: [lines, counts, step("total", total, { after: [counts] })] });

const worker = new Worker({ concurrency: 4 })
  .handle(split, (job) => job.emit(job.payload.split("\n")))
  .handle(count, (job) => {
    if (job.payload === "") throw new Failed("empty line");
    return job.payload.split(" ").length;
  })
  .handle(total, async (job) => {
    let sum = 0;
    for await (const input of job.inputs(counts)) sum += await input.result();
    return sum;
  });
await worker.start();

const client = new JobClient();
const gated = await client.submit(count, "to be", { gate: { name: "lines", concurrency: 1 }, gateKey: "acme" });
assert.equal(await gated.result(), 2);
assert.equal(await (await client.submit(workflow, "to be\nor not to be")).result(), 6);
await assert.rejects((await client.submit(count, "")).result(), JobFailedError);

await client.calendars().set("office", { days: [{ date: "2090-01-01", name: "New Year" }] });
const scheduled = await client.submit(count, "later", { cron: { expression: "0 0 9 25 * ? 2090", calendar: "office" } });
assert.equal(await scheduled.cancel(), "CANCELLED");
assert.equal((await runJob(count, (job) => job.payload.length, "four")).result, 4);

await worker.close();
await client.close();
console.log("ok: the TypeScript program of 11ab109");

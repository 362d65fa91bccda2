// A program written against the TypeScript SDK of release d6990772. RAFTSMAN_ADDR names an empty cluster.
import assert from "node:assert/strict";
import { defineJob, JobClient, SignalTimeout, step, Worker } from "raftsman";

interface Parcel {
  grams: number;
}

const fulfil = defineJob<number, string>("fulfil", { retryUndecodable: true });
const weigh = defineJob<Parcel, number>("weigh", { requiredFields: ["grams"], allowRounding: true });
const packing = step("packing", null, { signal: "packed" });
const shipping = defineJob<undefined, number>("ship", { steps: [packing, step("weigh", weigh, { payloadFrom: "packing", atMostOnce: true })] });
const charges: string[] = [];

const worker = new Worker({ concurrency: 4 })
  .handle(weigh, (job) => job.payload.grams)
  .handle(fulfil, async (job) => {
    const paid = await job.once("charge", () => {
      charges.push(job.checkpointKey("charge"));
      return job.payload;
    });
    if (!(await job.load<number>("polls"))) {
      await job.save("polls", 1);
      await job.snooze("10ms");
    }
    await job.wait("cool-off", "10ms");
    try {
      return await job.receive<string>("cancelled", { timeout: "10ms" });
    } catch (error) {
      if (!(error instanceof SignalTimeout)) throw error;
    }
    const parcel = await job.receive<Parcel>("packed");
    await job.atMostOnce();
    return `paid ${paid} for ${parcel.grams} g`;
  });
await worker.start();

const client = new JobClient();
const order = await client.submit(fulfil, 950);
await order.signal("packed", { grams: 250 });
assert.equal(await order.result(), "paid 950 for 250 g");
assert.equal(charges.length, 1);
assert.equal((await order.checkpoints()).checkpoints.length, 5);

const workflow = await client.submit(shipping);
await workflow.signal("packed", { grams: 40 });
assert.equal(await workflow.result(), 40);
const poll = await client.submit(defineJob("poll", { every: { interval: "1h", fixedDelay: true } }));
assert.equal(await poll.cancel(), "CANCELLED");

await worker.close();
await client.close();
console.log("ok: the TypeScript program of d6990772");

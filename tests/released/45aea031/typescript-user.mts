// A program that follows the TypeScript manual of release 45aea031. RAFTSMAN_ADDR names an empty cluster.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { defineJob, JobClient, Worker } from "raftsman";

const decide = defineJob("decide");
const pay = defineJob("pay", { atMostOnce: true });
const reset = defineJob<string>("reset", { secretPayload: true });
const convert = defineJob<number>("convert", { failureHandler: "convert.failed" });
const importRows = defineJob("import", { nodeGroup: "imports" });
const effects: string[] = [];
const progress = new EventEmitter();

const worker = new Worker({ concurrency: 4 })
  // The execution after the wait gets the same winner.
  .handle(decide, async (job) => {
    const { signal, payload } = await job.receiveAny<string>(["approved", "rejected"], { name: "decision", timeout: "1h" });
    await job.wait("cool-off", "10ms");
    effects.push(`${signal}: ${payload}`);
  })
  .handle(pay, () => {
    effects.push("paid");
    throw new Error("the bank did not respond");
  })
  .handle(reset, (job) => {
    effects.push(job.payload);
  })
  .handle(convert, (job) => {
    throw new Error(`upload ${job.payload} is damaged`);
  })
  .handleFailure(convert, (job, failure) => {
    effects.push(`${job.payload} ${failure.cause}`);
    progress.emit("handled");
  });

// The first row lasts until its worker drains.
async function startImporter(name: string): Promise<Worker> {
  const importer = new Worker({ nodeGroup: "imports" }).handle(importRows, async (job) => {
    for (let row = (await job.load<number>("next")) ?? 0; row < 2; row++) {
      effects.push(`row ${row} on ${name}`);
      progress.emit("importing");
      while (row === 0 && !job.draining) await sleep(10);
      await job.save("next", row + 1);
      if (job.draining) await job.snooze(0);
    }
  });
  await importer.start();
  return importer;
}

function expect(...expected: string[]): void {
  assert.deepEqual(effects.splice(0), expected);
}

await worker.start();
const client = new JobClient();
const order = await client.submit(decide);
await order.signal("rejected", "too late");
await order.result();
expect("rejected: too late");

const payment = await client.submit(defineJob("pay", { retries: 1, backoff: "10ms" }));
await assert.rejects(payment.result());
expect("paid");

await (await client.submit(reset, "secret link")).result();
expect("secret link");

const handled = once(progress, "handled");
await client.submit(convert, 17);
await handled;
expect("17 RETRIES_EXHAUSTED");
assert.equal(JSON.parse(await client.outboxJson(convert, 18)).failure_handler, "convert.failed");

const importing = once(progress, "importing");
const old = await startImporter("old");
const rows = await client.submit(importRows);
await importing;
await old.close();
const successor = await startImporter("new");
await rows.result();
expect("row 0 on old", "row 1 on new");

await Promise.all([successor.close(), worker.close()]);
await client.close();
console.log("ok: the TypeScript program of 45aea031");

import assert from "node:assert/strict";
import { it } from "node:test";
import { defineJob, type RunFailure } from "raftsman";
import { fixture } from "./support.js";

const upload = defineJob<{ id: number }>("upload", { failureHandler: "upload.failed", reclaimsMax: 0 });

it("a failure handler gets the payload of a job whose definition names it", async (t) => {
  const { client, newWorker } = fixture(t);
  const handled = Promise.withResolvers<[number, string, RunFailure]>();
  await newWorker()
    .handle(upload, () => Promise.reject(new Error("no codec")))
    .handleFailure(upload, (job, failure) => handled.resolve([job.payload.id, job.jobId, failure]))
    .start();
  const job = await client.submit(upload, { id: 7 });
  const [id, handlerId, failure] = await handled.promise;
  assert.deepEqual([id, failure.jobId, failure.cause, failure.plannedTime instanceof Date], [7, job.id, "RETRIES_EXHAUSTED", true]);
  assert.match(failure.error, /no codec/);
  assert.equal((await client.job(handlerId).get()).failure?.message, failure.message);
  assert.equal((await job.get()).run?.failureHandlerJobId, handlerId);
});

it("a failure handler needs a definition that names it", (t) => {
  const worker = fixture(t).newWorker();
  assert.throws(() => worker.handleFailure(defineJob("plain"), () => {}), /add failureHandler: "plain.failed"/);
});

import assert from "node:assert/strict";
import { it } from "node:test";
import { defineJob, JobClient, type RunFailure, type SubmitMiddleware } from "raftsman";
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
  assert.equal((await job.get()).run?.failureHandlerJobId, handlerId);
});

it("a failure handler needs a definition that names it", (t) => {
  const worker = fixture(t).newWorker();
  assert.throws(() => worker.handleFailure(defineJob("plain"), () => {}), /add failureHandler: "plain.failed"/);
});

it("an outbox row has the defaults and passes through the middleware", async () => {
  const addTenant: SubmitMiddleware = (job, next) => next({ ...job, options: { ...job.options, params: { tenant: "acme" } } });
  const client = new JobClient({ nodeGroup: "media", middleware: [addTenant] });
  assert.deepEqual(JSON.parse(await client.outboxJson(upload, { id: 7 }, { taskId: "t" })), {
    ...{ kind: "upload", task_id: "t", node_group: "media", params: { tenant: "acme" }, failure_handler: "upload.failed", reclaims_max: 0 },
    ...{ content_type: "application/json", payload_base64: btoa('{"id":7}') },
  });
  await assert.rejects(client.outboxJson(upload, { id: 7 }, { requestId: "r" } as object), /requestId/);
  const skipping = new JobClient({ middleware: [async () => ({ jobId: "1.0", outcome: "EXISTS", revision: 1, unchanged: true })] });
  await assert.rejects(skipping.outboxJson(upload, { id: 7 }), /exactly one job/);
});

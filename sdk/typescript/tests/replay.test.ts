import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { continueWith, defineJob, Failed, JobClient, type RunFailure, step, Worker } from "raftsman";
import { RecordingTransport } from "raftsman/testing";
import { fixture } from "./support.js";

const task = defineJob<string>("task", { failureHandler: "task.failed" });
const plain = defineJob<string>("plain");

function recording() {
  const transport = new RecordingTransport();
  return { transport, client: new JobClient({ transport }) };
}

describe("RecordingTransport.run", () => {
  it("runs each job of the worker's group once, in order, with the jobs that it submits, and no schedule", async () => {
    const { transport, client } = recording();
    const worker = new Worker().handle(plain, async (job) => {
      if (job.payload === "first") await client.submit(plain, "third", { secretParams: { api_key: "!" } });
      return job.payload + (job.params.api_key ?? "");
    });
    await client.submit(plain, "first", { delay: "1h" });
    await client.submit(plain, "elsewhere", { nodeGroup: "other" });
    await client.submit(plain, "periodic", { every: "1h" });
    await client.submit(plain, "second");
    const results = async (workers: Worker | Worker[]) => (await transport.run(workers)).map(({ kind, result }) => `${kind} ${result}`);
    assert.deepEqual(await results(worker), ["plain first", "plain second", "plain third!"]);
    assert.deepEqual(await results([worker, new Worker({ nodeGroup: "other" }).handleFallback((job) => job.payload)]), ["plain elsewhere"]);
    await client.submit(plain, "forgotten");
    transport.clear();
    assert.deepEqual(await results(worker), []);
  });

  it("keeps checkpoints across retries, and uses no retry for a wait", async () => {
    const { transport, client } = recording();
    const seen: (string | number)[] = [];
    await client.submit(plain, "", { retries: 1, backoff: "1h" });
    const [run] = await transport.run(
      new Worker().handle(plain, async (job) => {
        await job.once("charge", () => seen.push("charged"));
        await job.wait("pause", "1d");
        seen.push(job.retriesLeft);
        if (job.retriesLeft) throw new Error("not yet");
      }),
    );
    assert.deepEqual([run?.outcome, seen], ["EXECUTE_SUCCESS", ["charged", 1, 0]]);
  });

  it("runs the failure handler with the payload and the cause, and retries it 20 times", async () => {
    const { transport, client } = recording();
    const failures = new Map<string, RunFailure>();
    const worker = new Worker()
      .handle(task, (job) => Promise.reject(job.payload === "permanent" ? new Failed("no") : new Error("again")))
      .handleFailure(task, (job, failure) => {
        failures.set(job.payload, failure);
        if (job.payload === "once") throw new Error("broken");
      });
    await client.submit(task, "permanent", { retries: 2 });
    await client.submit(task, "retried", { retries: 2 });
    await client.submit(task, "once", { atMostOnce: true });
    assert.deepEqual(
      (await transport.run(worker)).map(({ kind, attempt }) => `${kind} ${attempt}`),
      ["task 1", "task.failed 1", "task 3", "task.failed 1", "task 1", "task.failed 21"],
    );
    assert.deepEqual(
      [...failures].map(([payload, { cause, jobId, outcomeUnknown }]) => `${payload} ${jobId} ${cause} ${outcomeUnknown}`),
      ["permanent 1.0 FAILED false", "retried 2.0 RETRIES_EXHAUSTED false", "once 3.0 RETRIES_EXHAUSTED true"],
    );
  });

  it("rejects workflows, missing handlers and endless jobs", async () => {
    const { transport, client } = recording();
    const runWith = (handler: Parameters<Worker["handleFallback"]>[0]) => transport.run(new Worker().handleFallback(handler));
    await client.submit(plain, "", { shards: 2 });
    await assert.rejects(runWith(String), /is a workflow/);
    await client.submit(plain, "");
    await assert.rejects(
      runWith(() => continueWith([step("next", defineJob("next"))])),
      /is a workflow/,
    );
    await client.submit(task, "");
    await assert.rejects(
      runWith(() => Promise.reject(new Failed("no"))),
      /no handler for "task.failed"/,
    );
    await client.submit(plain, "", { retries: 10_000 });
    await assert.rejects(
      runWith(() => Promise.reject(new Error("again"))),
      /after 10000 executions/,
    );
  });
});

it("a fallback handler gets the kinds without a handler of their own, but no failure handler's job", async (t) => {
  const { client, newWorker } = fixture(t);
  const { promise: handled, resolve } = Promise.withResolvers<RunFailure>();
  const worker = newWorker()
    .handle(plain, () => "own")
    .handleFallback((job) => (job.kind === task.kind ? Promise.reject(new Failed("no")) : `${job.kind} ${job.payload}`))
    .handleFailure(task, (_, failure) => resolve(failure));
  assert.throws(() => worker.handleFallback(String), /already has a fallback handler/);
  await worker.start();
  assert.equal(await (await client.submit(plain, "")).result(), "own");
  assert.equal(await (await client.submit(defineJob<string>("other"), "text")).result(), "other text");
  await client.submit(task, "");
  assert.equal((await handled).cause, "FAILED");
});

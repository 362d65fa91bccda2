/** Mistakes that the compiler would catch, but that JavaScript programs and untyped configuration can make. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { inspect } from "node:util";
import { CallError, continueWith, defineJob, JobClient, prepareJob, step, Worker } from "raftsman";
import { runJob, startCluster } from "raftsman/testing";
import { fakeJobTracker } from "./support.js";

const echo = defineJob<unknown>("echo");
const noop = () => {};
const untyped = (value: unknown) => value as never;

type Mistake = (objects: { client: JobClient; worker: Worker; job: ReturnType<JobClient["job"]> }) => unknown;

/** Declares a test that the mistake is an `INVALID_ARGUMENT` error for `field`, and that it sends no request. */
function rejects(field: string, mistake: Mistake, message = /./): void {
  it(String(mistake).replace(/^.*?=>|\s+/gs, ""), async (t) => {
    let requests = 0;
    const addresses = await fakeJobTracker(t, () => ++requests && 400);
    const client = new JobClient({ addresses });
    const worker = new Worker({ addresses });
    t.after(() => Promise.all([client.close(), worker.close()]));
    await assert.rejects(
      async () => mistake({ client, worker, job: client.job("42.0") }),
      (error) => {
        assert.ok(error instanceof CallError, inspect(error));
        assert.deepEqual([error.reason, error.fields, requests], ["INVALID_ARGUMENT", [field], 0]);
        assert.ok(error.message.startsWith(`${field}: `));
        assert.match(error.message, message);
        assert.doesNotMatch(error.message, /hunter2/);
        return true;
      },
    );
  });
}

describe("an option of BullMQ is rejected with its equivalent", () => {
  rejects("connection", () => new Worker(untyped({ connection: { password: "hunter2" } })), /use addresses/);
  rejects("limiter", () => new Worker(untyped({ limiter: { max: 1, duration: 1000 } })), /gate/);
  rejects("connection", () => new JobClient(untyped({ connection: {} })), /use addresses/);
  rejects("defaultJobOptions", () => new JobClient(untyped({ defaultJobOptions: {} })), /defineJob/);
  rejects("attempts", () => defineJob("a", untyped({ attempts: 3 })), /use retries/);
  rejects("jobId", ({ client }) => client.submit(echo, 1, untyped({ jobId: "a" })), /use taskId/);
  rejects("removeOnComplete", () => prepareJob(echo, 1, untyped({ removeOnComplete: true })), /retention/);
  rejects("repeat", ({ worker }) => worker.schedule("s", echo, 1, untyped({ repeat: { every: 5 } })), /cron or every/);
  rejects("backoff.type", ({ client }) => client.submit(echo, 1, untyped({ backoff: { type: "fixed", delay: 5 } })), /initial/);
  rejects("cron.tz", ({ client }) => client.submit(echo, 1, untyped({ cron: { expression: "@daily", tz: "UTC" } })), /timeZone/);
  rejects("gate.max", () => step("s", echo, untyped({ gate: { name: "g", max: 1 } })), /totalRate/);
});

describe("an option of another SDK or library is rejected with our spelling and unit", () => {
  rejects("queue", () => defineJob("a", untyped({ queue: "mail" })), /use nodeGroup/);
  rejects("job_id", ({ client }) => client.submit(echo, 1, untyped({ job_id: "a" })), /use taskId/);
  rejects("maxRetries", () => defineJob("a", untyped({ maxRetries: 3 })), /use retries/);
  rejects("MaxAttempts", () => defineJob("a", untyped({ MaxAttempts: 3 })), /use retries, which does not count the first/);
  rejects("time_limit", () => step("s", echo, untyped({ time_limit: 3 })), /use timeout, in milliseconds/);
  rejects("start_deadline", () => defineJob("a", untyped({ start_deadline: 3 })), /use startDeadline, in milliseconds/);
  rejects("slots", () => new Worker(untyped({ slots: 3 })), /use concurrency/);
  rejects("slots", () => new JobClient(untyped({ slots: 3 })), /the options are/);
  rejects("after", ({ job }) => job.logs(untyped({ after: "c" })).next(), /use logPage/);
  rejects("timeZone", ({ client }) => client.schedules.put(echo, 1, untyped({ taskId: "a", cron: "@daily", timeZone: "UTC" })), /cron: {/);
  rejects(
    "gate.breaker.probeMax",
    () => defineJob("a", untyped({ gate: { name: "g", breaker: { failures: 1, probeMax: 1 } } })),
    /probe: {/,
  );
});

describe("an incomplete schedule, breaker or isolation is rejected", () => {
  rejects("taskId", ({ client }) => client.schedules.put(echo, 1, untyped({ cron: "@daily" })));
  rejects("cron", ({ client }) => client.schedules.put(echo, 1, { taskId: "a" }), /does not repeat/);
  rejects("breaker.failures", ({ client }) => client.gates().set("g", untyped({ breaker: { probe: "1s" } })));
  rejects("module", ({ worker }) => worker.handleIsolated(echo, untyped(noop)), /new URL/);
  rejects("childMemoryMaxMiB", () => new Worker({ childMemoryMaxMiB: 512 << 20 }), /a number of MiB/);
});

describe("an unknown option is rejected", () => {
  const typo = untyped({ typo: 1 });
  rejects("node_group", () => new Worker(untyped({ node_group: "a" })), /use nodeGroup/);
  rejects("constructor", () => new JobClient(untyped({ constructor: 1 })), /unknown option; the options are addresses/);
  rejects("typo", ({ client }) => client.submitMany([], typo));
  rejects("typo", ({ client }) => client.task("t", typo));
  rejects("typo", ({ client }) => client.list(typo).next());
  rejects("typo", ({ client }) => client.listPage(typo));
  rejects("typo", ({ client }) => client.listen("g", noop, typo));
  rejects("typo", ({ client }) => client.close(typo));
  rejects("typo", ({ client }) => client.gates().set("g", typo));
  rejects("typo", ({ client }) => client.gates().setKey("g", "k", typo));
  rejects("typo", ({ client }) => client.gates().get("g", typo));
  rejects("typo", ({ client }) => client.gates().list(typo));
  rejects("typo", ({ client }) => client.gates().release("g", "k", typo));
  rejects("typo", ({ client }) => client.gates().delete("g", typo));
  rejects("typo", ({ client }) => client.calendars().set("c", typo));
  rejects("typo", ({ client }) => client.calendars().get("c", typo));
  rejects("typo", ({ client }) => client.calendars().list(typo));
  rejects("typo", ({ client }) => client.calendars().delete("c", typo));
  for (const method of ["get", "wait", "cancel", "terminate", "suspend", "resume", "trigger", "retry", "explain", "steps"] as const) {
    describe(method, () => rejects("typo", ({ job }) => job[method](typo)));
  }
  rejects("typo", ({ job }) => job.logs(typo).next());
  rejects("typo", ({ job }) => job.children("s", typo).next());
  rejects("typo", ({ job }) => job.update({}, typo));
  rejects("requestId", ({ job }) => job.approve("s", untyped({ requestId: "r" })));
  rejects("dry_run", ({ job }) => job.backfill(untyped({ from: new Date(0), to: new Date(1), dry_run: true })), /use dryRun/);
  rejects("typo", ({ worker }) => worker.start(typo));
  rejects("typo", ({ worker }) => worker.run(typo));
  rejects("taskId", ({ worker }) => worker.schedule("s", echo, 1, untyped({ every: "1h", taskId: "t" })));
  rejects("cron", () => step("s", echo, untyped({ cron: "@daily" })));
  rejects("retries", () => continueWith([step("s", echo)], untyped({ retries: 1 })));
  rejects("typo", () => runJob(echo, noop, 1, typo));
  rejects("typo", () => startCluster(untyped({ typo: 1, binary: "/missing/raftsman" })));
});

describe("a value that JSON would drop or change is rejected", () => {
  rejects("retries", () => defineJob("a", { retries: Infinity }), /integer, but got Infinity/);
  rejects("retries", ({ client }) => client.submit(echo, 1, { retries: Infinity }));
  rejects("priority", ({ client }) => client.submit(echo, 1, { priority: Number.NaN }), /NaN/);
  rejects("priority", ({ job }) => job.update({ priority: Number.NaN }));
  rejects("expectedRevision", ({ job }) => job.update({}, { expectedRevision: Number.NaN }));
  rejects("shards", () => step("s", echo, { shards: Number.NaN }));
  rejects("delay", ({ client }) => client.submit(echo, 1, { delay: Number.NaN }));
  rejects("delay", ({ client }) => client.submit(echo, 1, { delay: -Infinity }));
  rejects("gate.concurrency", ({ client }) => client.submit(echo, 1, { gate: { name: "g", concurrency: Number.NaN } }));
  rejects("weight", ({ client }) => client.gates().setKey("g", "k", { weight: Infinity }));
  rejects("every.count", ({ client }) => client.submit(echo, 1, { every: { interval: "1h", count: Number.NaN } }));
  rejects("every.firstTime", ({ client }) => client.submit(echo, 1, { every: { interval: "1h", firstTime: new Date("soon") } }));
  rejects("at", ({ client }) => client.submit(echo, 1, { at: new Date("soon") }), /invalid Date/);
  rejects("at", ({ client }) => client.submit(echo, 1, untyped({ at: "tomorrow" })));
  rejects("from", ({ job }) => job.backfill({ from: new Date("soon"), to: new Date() }));
  rejects("to", ({ job }) => job.backfill(untyped({ from: new Date() })));
  rejects("allowOverlap", ({ client }) => client.submit(echo, 1, untyped({ allowOverlap: "false" })));
  rejects("secretParams", ({ client }) => client.submit(echo, 1, untyped({ secretParams: "hunter2" })));
  rejects("labels.zone", ({ client }) => client.submit(echo, 1, untyped({ labels: { zone: undefined } })));
  rejects("params", ({ client }) => client.submit(echo, 1, untyped({ params: new Map([["a", "b"]]) })));
  rejects("blockedMax", () => new Worker({ blockedMax: Number.NaN }));
  rejects("concurrency", ({ client }) => client.listen("g", noop, { concurrency: 0 }));
  rejects("requestTimeout", () => new JobClient({ requestTimeout: "soon" }));
});

describe("a value in place of the options is rejected", () => {
  rejects("options", ({ job }) => job.result(untyped(200)), /\{ timeout: /);
  rejects("options", ({ job }) => job.wait(untyped(AbortSignal.abort())));
  rejects("options", ({ job }) => job.cancel(untyped("a reason")));
  rejects("options", ({ worker }) => worker.close(untyped(true)), /\{ timeout: 0 \}/);
  rejects("options", ({ client }) => client.close(untyped(true)));
  rejects("options", ({ client }) => client.list(untyped(["DEAD"])).next());
  rejects("options", () => new Worker(untyped("queue")), /nodeGroup.*handle/);
  rejects("options", () => Reflect.construct(Worker, ["queue", noop]), /nodeGroup.*handle/);
  rejects("handler", () => Reflect.construct(Worker, [{}, noop]), /handle/);
  rejects("options", () => new JobClient(untyped("queue")));
});

describe("a wrong argument is rejected", () => {
  rejects("handler", ({ worker }) => worker.handle(echo, untyped("./file.js")), /function/);
  rejects("handler", ({ client }) => client.listen("g", untyped(undefined)));
  rejects("handler", () => runJob(echo, untyped("./file.js"), 1));
  rejects("definition", ({ worker }) => worker.handle(untyped("name"), noop), /defineJob/);
  rejects("definition", ({ worker }) => worker.schedule("s", untyped("name"), 1));
  rejects("definition", ({ client }) => client.submit(untyped("name")), /defineJob/);
  rejects("definition", ({ client }) => client.job("42.0", untyped("name")));
  rejects("definition", () => prepareJob(untyped("name")));
  rejects("definition", () => step("s", untyped("name")));
  rejects("jobs[1]", ({ client }) => client.submitMany([prepareJob(echo, 1), untyped({ name: "a", data: 1 })]), /prepareJob/);
  rejects("jobs", ({ client }) => client.submitMany(untyped(prepareJob(echo, 1))));
  rejects("requestId", ({ client }) => client.submit(echo, 1, untyped({ requestId: 7 })), /string/);
  rejects("requestId", ({ client }) => client.submitMany([prepareJob(echo, 1)], untyped({ requestId: 7 })));
  rejects("signal", ({ job }) => job.get(untyped({ signal: new AbortController() })));
  rejects("jobId", ({ client }) => client.job(untyped(42)));
  rejects("taskId", ({ client }) => client.task(untyped(undefined)));
  rejects("name", ({ client }) => client.gates().set(untyped(undefined), {}));
  rejects("limits", ({ client }) => client.gates().setKey("g", "k", untyped(undefined)));
  rejects("kind", () => defineJob(untyped({ name: "a" })));
  rejects("validate", () => defineJob("a", untyped({ validate: { type: "object" } })));
  rejects("payloadCodec", () => defineJob("a", untyped({ payloadCodec: "text" })));
  rejects("steps[0]", () => defineJob("a", untyped({ steps: [echo] })), /step\(/);
  rejects("after", () => step("s", echo, untyped({ after: "first" })));
  rejects("maySpawn[0]", () => defineJob("a", untyped({ maySpawn: ["child"] })));
  rejects("middleware", () => new Worker(untyped({ middleware: noop })));
  rejects("logger", () => new Worker(untyped({ logger: noop })));
  rejects("addresses", () => new JobClient(untyped({ addresses: { host: "a", password: "hunter2" } })));
});

it("a wrong argument inside a job is that job's error", async () => {
  const errorOf = async (handler: Parameters<typeof runJob<unknown, unknown, unknown>>[1]) => (await runJob(echo, handler, 1)).error ?? "";
  assert.match(await errorOf((job) => job.log("a", untyped("info"))), /level: .*INFO/);
  assert.match(await errorOf((job) => job.progress(untyped({ step: 1 }))), /done: .*number/);
  assert.match(await errorOf((job) => job.emit(untyped("abc"))), /items: /);
  assert.match(await errorOf((job) => job.emit([1], untyped({ keys: String }))), /keys: unknown option/);
});

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { it } from "node:test";
import {
  bytes,
  CallError,
  Client,
  type Ended,
  type Execution,
  Failed,
  type Handler,
  healthHandler,
  type Job,
  Later,
  sleep,
  TaskTracker,
} from "raftsman";
import { fakeJobTracker, listen, temporaryDirectory, until, untilAborted } from "./support.js";

it("the untyped Client and TaskTracker keep working", async () => {
  const client = new Client();
  const node_group = `legacy-${randomUUID()}`;
  const handlers: Record<string, Handler> = {
    async echo(job: Execution) {
      job.log(job.told.execution);
      job.progress(1, 2);
      await sleep(1);
      return job.payload;
    },
    fail: () => Promise.reject(new Failed("no such order")),
    object: () => Promise.reject({ code: 42 }),
    later: async (job) => (job.told.attempt === 1 ? Promise.reject(new Later("busy", "1ms")) : "second"),
    slow: (job) => untilAborted(job.signal),
  };
  const tracker = new TaskTracker(client, node_group, handlers, { slots: 4 });
  const running = tracker.run();
  const finish = async (kind: string, fields: Partial<Job> = {}): Promise<Ended> =>
    client.result((await client.submit({ task_id: kind, node_group, kind, ...fields })).job_id);
  try {
    const exact = '{"b":1,"1":2.0}';
    assert.deepEqual(await finish("echo", { payload: exact }), { state: "SUCCEEDED", result: Buffer.from(exact), error: "" });
    assert.deepEqual(await finish("fail"), { state: "FAILED", result: Buffer.alloc(0), error: "no such order" });
    assert.equal((await finish("object")).error, "{ code: 42 }");
    assert.equal(String((await finish("later", { retry: { retries_max: 1, fixed: "1h" } })).result), "second");
    const { answer } = await client.call("POST", "/v1/jobs", { task_id: "slow", node_group, kind: "slow", run_timeout: "100ms" });
    assert.match((await client.result(answer.job_id)).error, /ran longer than its run timeout/);
    const waiting = await client.submit({ task_id: "waiting", node_group, kind: "echo", trigger_delay: "1h" });
    assert.equal(await client.cancel(waiting.job_id), "CANCELLED");
    const isInvalidCron = (error: unknown) => error instanceof CallError && error.fields.includes("cron.expression");
    await assert.rejects(finish("echo", { cron: { expression: "never" } }), isInvalidCron);
    const stored = await client.submit({ task_id: "json", node_group, kind: "echo", payload: '{"b":1,"1":2}', trigger_delay: "1h" });
    const { spec } = (await client.call("GET", `/v1/jobs/${stored.job_id}`)).answer.job;
    assert.deepEqual([spec.payload, atob(spec.payload_base64)], [{ b: 1, 1: 2 }, '{"b":1,"1":2}']);
    assert.equal(String(bytes("ignored", "aGk=")), "hi");
  } finally {
    tracker.drain();
    await running;
  }
});

const IDLE = { stop_working_after: "1h", jobs: [], stop: [] };

it("the untyped TaskTracker outlasts a proxy's responses without changing a result", async (t) => {
  const faults = new Map(["poll", "report", "complete"].map((route) => [`/v1/${route}`, [500, 404, {}, 400, { error: "proxy" }]]));
  const reported: unknown[] = [];
  const address = await fakeJobTracker(t, (request, { poll_number, results, logs }) => {
    if (poll_number === 1) return { ...IDLE, jobs: [{ execution: "1", run_id: "1.0/0", kind: "task" }] };
    const lines = logs?.[0]?.lines ?? [];
    const fault = faults.get(String(request.url))?.shift() ?? (lines.length > 1 && 413);
    if (fault) return fault;
    if (poll_number) return sleep(20).then(() => IDLE);
    reported.push(results?.[0]?.action ?? lines[0]?.text);
    return { logs: [], answers: [{}] };
  });
  const task: Handler = async (job) => {
    for (const text of ["first", "second"]) job.log(text);
    tracker.drain();
    return "done";
  };
  const tracker = new TaskTracker(new Client(address), "g", { task });
  await tracker.run();
  assert.deepEqual(reported, ["first", "second", "EXECUTE_SUCCESS"]);
});

it("the untyped TaskTracker sends a result whose log lines a proxy keeps rejecting", { timeout: 60_000 }, async (t) => {
  const actions: unknown[] = [];
  const jobs = ["403", "500"].map((execution) => ({ execution, run_id: `${execution}.0/0`, kind: "task" }));
  const address = await fakeJobTracker(t, (_, { poll_number, results, logs }) => {
    if (poll_number) return poll_number === 1 ? { ...IDLE, jobs } : sleep(100).then(() => IDLE);
    if (logs) return actions.length < jobs.length ? Number(logs[0]?.lines[0]?.text) : { logs: [] };
    actions.push(results?.[0]?.action);
    return { answers: [{}] };
  });
  const task: Handler = async (job) => {
    job.log(job.told.execution);
    tracker.drain();
    return "done";
  };
  const tracker = new TaskTracker(new Client(address), "g", { task }, { slots: 2 });
  await tracker.run();
  assert.deepEqual(actions, ["EXECUTE_SUCCESS", "EXECUTE_SUCCESS"]);
});

it("the untyped TaskTracker waits for a new token in its file", async (t) => {
  const file = join(temporaryDirectory(t), "token");
  writeFileSync(file, "old");
  let rejections = 0;
  const address = await fakeJobTracker(t, (request, { poll_number }) => {
    if (poll_number === 1 || request.headers.authorization === "Bearer new") return IDLE;
    if (++rejections === 2) writeFileSync(file, "new");
    return 401;
  });
  process.env.RAFTSMAN_TOKEN_FILE = file;
  const tracker: TaskTracker = new TaskTracker(new Client(address), "g", {}, { ready: () => tracker.drain() });
  delete process.env.RAFTSMAN_TOKEN_FILE;
  await tracker.run();
});

it("the probes follow the untyped TaskTracker until its fixed token is revoked", async (t) => {
  let isRevoked = false;
  const address = await fakeJobTracker(t, () => (isRevoked ? 401 : sleep(20).then(() => IDLE)));
  const tracker = new TaskTracker(new Client(address), "g", {});
  const server = createServer(healthHandler(tracker));
  t.after(() => server.close().closeAllConnections());
  const probes = await listen(server);
  const statuses = () =>
    Promise.all(["livez", "readyz?verbose", "other"].map(async (path) => (await fetch(`http://${probes}/${path}`)).status));
  assert.deepEqual(await statuses(), [200, 503, 404]);
  const running = tracker.run();
  await until(() => tracker.health.ready);
  assert.deepEqual(await statuses(), [200, 200, 404]);
  isRevoked = true;
  await assert.rejects(running, { reason: "UNAUTHENTICATED" });
  assert.deepEqual(await statuses(), [503, 503, 404]);
  assert.match(tracker.health.reason, /revoked/);
});

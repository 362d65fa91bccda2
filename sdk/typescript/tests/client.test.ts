import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { describe, it } from "node:test";
import { defineJob, InvalidValueError, JobClient, type JobOptions, prepareJob, type SubmitMiddleware, step, textCodec } from "raftsman";
import { z } from "zod";
import { collect, fakeJobTracker, fixture, until, untilAborted } from "./support.js";

const echo = defineJob<unknown>("echo");

describe("a client", { concurrency: true }, () => {
  it("overrides the defaults of a definition field by field", async (t) => {
    const { client } = fixture(t);
    const defaults: JobOptions = {
      retries: 3,
      backoff: "5s",
      timeout: "20s",
      params: { a: "1", b_c: "2" },
      every: "1h",
      gate: { name: "g", concurrency: 2 },
    };
    const job = await client.submit(defineJob("report", defaults), undefined, {
      retries: 0,
      timeout: undefined,
      params: { a: "3" },
      delay: "1h",
      gateKey: "k",
    });
    const { spec, jobType, nextTime } = await job.get();
    assert.deepEqual([spec.retry, spec.runTimeout, spec.params], [{ retriesMax: 0, fixed: "5s" }, "20s", { a: "3", b_c: "2" }]);
    assert.deepEqual([jobType, nextTime instanceof Date, (spec.gate as { key: string }).key], ["TRIGGER_TIME", true, "k"]);
    assert.equal((await client.gates().get("g")).gate.limits?.concurrency, 2);
  });

  it("approves and stops the runs of an on-demand workflow by their ids", async (t) => {
    const ok = step("ok", null, { approval: true, onlyIf: { param: "env", notEquals: "" } });
    const steps = [ok, step("unlock", null, { after: [ok], when: "ALWAYS", secrets: [] })];
    const job = await fixture(t).client.submit(echo, 1, { steps, onDemand: true });
    const start = async (env: string) => ({ runId: await job.startRun({ params: { env } }) });
    assert.equal((await job.wait(await start(""))).state, "SUCCEEDED");
    const [first, second] = [await start("eu"), await start("us")];
    for (const run of [first, second]) await until(async () => (await job.steps(run))[0]?.awaitingApproval);
    await assert.rejects(job.approve(ok), /different input/);
    await job.terminateWithCleanup(first);
    assert.deepEqual([(await job.wait(first)).state, (await job.steps(first))[1]?.state], ["FAILED", "SUCCEEDED"]);
    await job.update({ payload: 2 });
    await assert.rejects(job.approve(ok), /uses revision 1/);
    await job.approve(ok, second);
    assert.equal((await job.wait(second)).state, "SUCCEEDED");
  });

  it("lets only the approvers decide a step", async (t) => {
    const ok = step("ok", null, { approvers: ["ann"] });
    const job = await fixture(t).client.submit(echo, 1, { steps: [ok], notify: { finishWithin: "1h" } });
    await until(async () => (await job.steps())[0]?.awaitingApproval);
    await assert.rejects(job.approve(ok), /approvers of step ok \(ann\)/);
  });

  it("rejects invalid options and payloads before sending them", async (t) => {
    const { client, nodeGroup } = fixture(t);
    await assert.rejects(client.submit(echo, 1, { attempts: 3 } as JobOptions), { fields: ["attempts"] });
    await assert.rejects(client.submit(echo, 1, { delay: 1, cron: "@daily" }), /cron: cannot be combined with delay/);
    await assert.rejects(client.submit(echo, 1, { debounce: "1s" }), { fields: ["taskId"] });
    await assert.rejects(client.submit(echo, 1, { at: new Date("soon") }), { fields: ["at"] });
    await assert.rejects(client.submit(echo, 1, { steps: [] }), { fields: ["steps"] });
    await assert.rejects(client.submit(defineJob("mail", { validate: z.email() }), "ann"), InvalidValueError);
    assert.deepEqual(await collect(client.list({ nodeGroup })), []);
  });

  it("passes single jobs and batches through middleware", async (t) => {
    const tag =
      (name: string): SubmitMiddleware =>
      (job, next) =>
        next({ ...job, payload: `${job.payload} ${name}` });
    const veto: SubmitMiddleware = (job, next) => (job.options.owner === "nobody" ? Promise.reject(new Error("vetoed")) : next(job));
    const { client } = fixture(t, { middleware: [tag("outer"), veto, tag("inner")] });
    const one = await client.submit(echo, "one");
    assert.equal(String((await one.get()).spec.payload), '"one outer inner"');
    const [vetoed, invalid, last] = await client.submitMany([
      prepareJob(echo, 1, { owner: "nobody" }),
      prepareJob(echo, 2, { cron: "never" }),
      prepareJob(echo, 3),
    ]);
    assert.match(String(vetoed), /vetoed/);
    assert.deepEqual((invalid as { fields?: string[] }).fields?.length, 1);
    assert.ok(last && !(last instanceof Error));
    assert.equal(String((await last.get()).spec.payload), '"3 outer inner"');
    assert.deepEqual(await client.submitMany([]), []);
  });

  it("submits once for one request id, even with another trace", async (t) => {
    const { client, nodeGroup } = fixture(t);
    for (const digit of ["1", "2"]) {
      const trace = { traceparent: `00-${digit.repeat(32)}-${digit.repeat(16)}-01` };
      await client.submit(echo, 1, { requestId: nodeGroup, trace });
      await client.submitMany([prepareJob(echo, 2), prepareJob(echo, 3)], { requestId: `${nodeGroup}-batch` });
    }
    assert.equal((await collect(client.list({ nodeGroup }))).length, 3);
  });

  it("lists jobs in pages", async (t) => {
    const { client, nodeGroup } = fixture(t);
    await client.submitMany(["a", "b", "c", "d", "e"].map((taskId) => prepareJob(echo, null, { taskId })));
    const first = await client.listPage({ nodeGroup, pageSize: 2, states: ["READY", "WAITING"] });
    const rest = await collect(client.list({ nodeGroup, pageSize: 2, states: ["READY", "WAITING"], pageToken: first.nextPageToken }));
    assert.deepEqual(
      [
        first.items.length,
        [...first.items, ...rest]
          .map((job) => job.spec.taskId)
          .sort()
          .join(""),
      ],
      [2, "abcde"],
    );
  });

  it("suspends, updates, resumes, triggers and cancels a schedule", async (t) => {
    const { client, newWorker } = fixture(t);
    const seen: unknown[] = [];
    await newWorker()
      .handle(echo, (job) => seen.push([job.payload, job.params.day]))
      .start();
    const job = await client.submit(echo, "usual", { taskId: "a/b 订", cron: "0 0 0 1 1 ? 2099", timeout: "1h", retries: 2 });
    assert.equal((await client.task("a/b 订")).id, job.id);
    assert.deepEqual([await job.suspend({ reason: "holiday" }), (await job.get()).state], ["SUSPENDED", "SUSPENDED"]);
    assert.equal((await job.explain()).causes[0]?.code, "suspended");
    assert.equal(await job.update({ priority: 5 }, { expectedRevision: 9 }), "REVISION_CONFLICT");
    assert.equal(await job.update({ priority: 5, timeout: null, backoff: 1000, payload: "new" }), "UPDATED");
    const { spec } = await job.get();
    assert.deepEqual(
      [spec.priority, spec.runTimeout, spec.retry, String(spec.payload)],
      [5, undefined, { retriesMax: 2, fixed: "1s" }, '"new"'],
    );
    assert.equal(await job.resume(), "RESUMED");
    assert.equal(await job.trigger({ payload: "once", params: { day: "5" } }), "TRIGGERED");
    await until(() => seen.length);
    assert.deepEqual(seen, [["once", "5"]]);
    await until(async () => (await job.get()).state === "WAITING");
    assert.equal(await job.cancel(), "CANCELLED");
    const delayed = await client.submit(echo, null, { delay: "1h" });
    await delayed.cancel();
    await assert.rejects(delayed.result(), { name: "JobFailedError", state: "CANCELLED" });
  });

  it("terminates a run, retries a dead one and reads the log", async (t) => {
    const { client, newWorker } = fixture(t);
    let calls = 0;
    const worker = newWorker().handle(echo, (job) => {
      job.log(`call ${++calls}`);
      return calls === 1 ? Promise.reject(new Error("first")) : job.payload === "hang" ? untilAborted(job.signal) : "ok";
    });
    await worker.start();
    const job = await client.submit(echo, null);
    assert.equal((await job.wait()).state, "DEAD");
    assert.deepEqual([await job.retry(), await job.result()], ["ACCEPTED", "ok"]);
    const lines = (await collect(job.logs({ pageSize: 2 }))).filter((entry) => entry.type === "BIZ");
    assert.deepEqual(
      lines.map((line) => line.text),
      ["call 1", "call 2"],
    );
    const hanging = await client.submit(echo, "hang");
    await until(() => calls === 3);
    assert.equal(await hanging.terminate({ reason: "too old" }), "REQUESTED");
    assert.match((await hanging.wait()).error, /too old/);
  });

  it("does not round a 64-bit integer from another program", async (t) => {
    const { client, newWorker } = fixture(t);
    await newWorker()
      .handle(echo, (job) => job.payload)
      .start();
    const raw = defineJob("echo", { payloadCodec: textCodec, contentType: "application/json" });
    assert.match((await (await client.submit(raw, '{"id":9007199254740993}')).wait()).error, /would round the integer 9007199254740993/);
    assert.equal(await (await client.submit(raw, '"9007199254740993"')).result(), "9007199254740993");
    assert.equal(await (await client.submit(raw, "7", { contentType: "text/plain" })).result(), "7");
  });

  it("manages gates and calendars", async (t) => {
    const { client, nodeGroup } = fixture(t);
    const [gates, calendars] = [client.gates(), client.calendars()];
    assert.deepEqual([await gates.set("api", { totalRate: "10/s" }), await gates.set("api", { totalRate: "10/s" })], [true, false]);
    await gates.setKey("api", "acme", { weight: 3 });
    assert.equal((await gates.get("api", { key: "acme" })).key?.limits?.weight, 3);
    assert.deepEqual([await gates.setKey("api", "acme", null), await gates.release("api", "acme")], [true, false]);
    assert.deepEqual(
      (await gates.list()).map((gate) => gate.limits?.totalRate),
      ["10/s"],
    );
    assert.equal(await gates.set("api", (await gates.get("api")).gate.limits ?? {}), false);
    await gates.delete("api");
    await assert.rejects(gates.get("api"), { reason: "GATE_NOT_FOUND" });
    await calendars.set(nodeGroup, { weekend: [], days: [{ date: "2031-01-01", name: "New Year" }] });
    const { weekend, days } = await calendars.get(nodeGroup);
    assert.deepEqual([weekend, days?.[0]?.name], [[], "New Year"]);
    assert.equal(await calendars.set(nodeGroup, await calendars.get(nodeGroup)), false);
    assert.ok((await calendars.list()).some(({ name }) => name === nodeGroup));
    await calendars.delete(nodeGroup);
    await assert.rejects(calendars.get(nodeGroup), { reason: "CALENDAR_NOT_FOUND" });
  });

  it("aborts every call with the reason of its signal", async (t) => {
    let requests = 0;
    const { client } = fixture(t, { addresses: await fakeJobTracker(t, () => void requests++) });
    const controller = new AbortController();
    const options = { signal: controller.signal };
    const job = client.job("42.0");
    const calls = [
      ...[client.submit(echo, 1, options), client.submitMany([prepareJob(echo, 1)], options), client.task("t", options)],
      ...[client.list(options).next(), client.gates().set("g", {}, options), client.calendars().list(options)],
      ...[job.get(options), job.result(options), job.cancel(options), job.terminate(options), job.retry(options), job.suspend(options)],
      ...[job.resume(options), job.trigger(options), job.update({}, options), job.logs(options).next(), job.approve("s", options)],
    ];
    await until(() => requests >= calls.length);
    assert.equal(getEventListeners(controller.signal, "abort").length, 1);
    const reason = new Error("enough");
    controller.abort(reason);
    assert.deepEqual(
      await Promise.allSettled(calls),
      calls.map(() => ({ status: "rejected", reason })),
    );
  });

  it("ends the calls in flight when it is closed", async (t) => {
    const client = new JobClient({ addresses: await fakeJobTracker(t, () => void client.close()) });
    await assert.rejects(client.job("42.0").wait(), { reason: "CLIENT_CLOSED" });
  });
});

it("a negative delay means now, in a submit, an update and an outbox row", async (t) => {
  const { client, newWorker } = fixture(t);
  const late = defineJob("late");
  await newWorker()
    .handle(late, () => "done")
    .start();
  for (const delay of [-0.5, -60_000, "-5m"]) {
    assert.equal(await (await client.submit(late, undefined, { delay })).result(), "done");
    const waiting = await client.submit(late, undefined, { delay: "1d" });
    await waiting.update({ delay });
    assert.equal(await waiting.result(), "done");
    assert.equal(JSON.parse(await client.outboxJson(late, undefined, { delay })).trigger_delay, "0ms");
  }
  await assert.rejects(client.submit(late, undefined, { delay: "-soon" }), { fields: ["trigger_delay"] });
});

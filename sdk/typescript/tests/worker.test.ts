import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setTimeout } from "node:timers/promises";
import { type Condition, continueWith, defineJob, JobClient, type Step, type Stopped, type SubmitMiddleware, step } from "raftsman";
import { type Body, collect, fakeJobTracker, fixture, run, until, untilAborted } from "./support.js";

const task = defineJob("task");
const never = () => new Promise<never>(() => {});

/** Runs a process whose worker closes as soon as its job has begun. The function returns `result`, which can use `closed`. */
function runUntilDetached(options: string, result: string) {
  const program = `
    import { setTimeout } from "node:timers/promises";
    import { defineJob, Worker } from "raftsman";
    const worker = new Worker(${options}).handle(defineJob("task"), () => {
      const closed = worker.close({ timeout: 0 });
      return ${result};
    });
    await worker.run();`;
  return run(process.execPath, ["--input-type=module", "--eval", program]);
}

describe("a worker", { concurrency: true }, () => {
  it("logs a failure with its kind, run, attempt and stack, and survives a broken listener", async (t) => {
    const { client, newWorker, logged } = fixture(t);
    const worker = newWorker().handle(task, (job) => (job.attempt === 1 ? Promise.reject(new Error("disk on fire")) : "ok"));
    const events: unknown[] = [];
    worker.on("failed", ({ attempt }) => events.push(attempt) && assert.fail("broken listener"));
    worker.on("completed", async (_, result) => events.push(result) && assert.fail("broken listener"));
    await worker.start();
    const job = await client.submit(task, undefined, { retries: 1, backoff: 1 });
    assert.deepEqual([await job.result(), events], ["ok", [1, "ok"]]);
    assert.match(logged.join("\n"), new RegExp(`task ${job.id}/0 attempt 1 .*disk on fire\\n +at .*worker.test.js`));
  });

  it("aborts the signal at the run timeout, which the job cannot turn into a success", async (t) => {
    const { client, newWorker } = fixture(t);
    const codes: string[] = [];
    await newWorker()
      .handle(task, (job) => untilAborted(job.signal).catch((reason: Stopped) => codes.push(reason.code)))
      .start();
    await assert.rejects((await client.submit(task, undefined, { timeout: 100 })).result(), { state: "DEAD", error: /run timeout/ });
    assert.deepEqual(codes, ["TIMED_OUT"]);
  });

  it("is healthy only between connecting and draining, and finishes its jobs first", async (t) => {
    const { client, newWorker } = fixture(t);
    let finish: ((result: string) => void) | undefined;
    const worker = newWorker().handle(task, () => new Promise((resolve) => (finish = resolve)));
    assert.equal(worker.healthy, false);
    await worker.start();
    const job = await client.submit(task);
    await until(() => finish && worker.healthy);
    const closed = worker.close();
    assert.equal(worker.healthy, false);
    finish?.("done");
    await closed;
    assert.equal(await job.result(), "done");
  });

  it("returns a job that ignores the drain deadline only when its function has ended", async (t) => {
    const { client, newWorker } = fixture(t);
    const { promise: finished, resolve: finish } = Promise.withResolvers<string>();
    let signal: AbortSignal | undefined;
    const worker = newWorker({ drainTimeout: 1 }).handle(task, (job) => {
      signal = job.signal;
      return finished;
    });
    await worker.start();
    const job = await client.submit(task);
    await until(() => signal);
    await worker.close();
    assert.deepEqual([signal?.reason.code, (await job.get()).state], ["DRAINING", "EXECUTING"]);
    finish("first worker");
    await newWorker()
      .handle(task, () => "second worker")
      .start();
    assert.equal(await job.result(), "second worker");
  });

  it("reports a function that outlasts the drain before the process exits", async (t) => {
    const { client, nodeGroup } = fixture(t);
    const job = await client.submit(task);
    await runUntilDetached(`{ nodeGroup: "${nodeGroup}" }`, `closed.then(() => setTimeout(1500, "late"))`);
    assert.equal((await job.get()).state, "SUCCEEDED");
  });

  for (const [cluster, response] of [
    ["responds", { stop_working_after: "1h" }],
    ["fails", 503],
    ["hangs", undefined],
  ] as const) {
    it(`does not keep the process alive for a pending function while the cluster ${cluster}`, async (t) => {
      const jobs = [{ execution: "1", run_id: "1.0/0", kind: "task", attempt: 1 }];
      const respond: Parameters<typeof fakeJobTracker>[1] = (_, body) =>
        body.poll_number === 1 ? { stop_working_after: "1h", jobs } : setTimeout(20, response);
      const addresses = [await fakeJobTracker(t, respond), await fakeJobTracker(t, respond)];
      const { stderr } = await runUntilDetached(`{ addresses: "${addresses}" }`, "new Promise(() => {})");
      assert.match(stderr, /did not stop; the worker keeps it/);
    });
  }

  it("fails blocked jobs, then itself, and never rounds a fencing token", async (t) => {
    const execution = "18446744073709551615";
    const results: NonNullable<Body["results"]> = [];
    const addresses = await fakeJobTracker(t, (_, body) => {
      results.push(...(body.results ?? []));
      const jobs = body.poll_number === 1 ? [{ execution, run_id: "1.0/0", kind: "task", attempt: 1, run_timeout: "1ms" }] : [];
      return setTimeout(20, { stop_working_after: "1h", limits: { terminate_grace: "10ms" }, jobs, answers: [{}] });
    });
    let token: bigint | undefined;
    const worker = fixture(t)
      .newWorker({ addresses, blockedMax: 0 })
      .handle(task, (job) => {
        token = job.fencingToken;
        return never();
      });
    await assert.rejects(worker.run({ processSignals: [] }), { reason: "TOO_MANY_BLOCKED_JOBS" });
    assert.deepEqual(
      [token, results[0]?.action, results[0]?.error],
      [BigInt(execution), "EXECUTE_FAILED", "did not stop after its run timeout"],
    );
  });

  it("keeps polling after an error page from a proxy", async (t) => {
    let polls = 0;
    const addresses = await fakeJobTracker(t, () => (++polls === 2 ? 500 : setTimeout(20, { stop_working_after: "1h" })));
    const worker = fixture(t).newWorker({ addresses }).handle(task, never);
    await Promise.all([worker.run({ processSignals: [] }), until(() => polls > 3).then(() => worker.close())]);
  });

  it("is unhealthy while its token is rejected, and says so", async (t) => {
    const { newWorker, logged } = fixture(t);
    // The first failure uses up the quota of retry warnings, which must not hide the rejection.
    const failures = [503, 401, 401];
    const health: boolean[] = [];
    const addresses = await fakeJobTracker(t, (_, body) => {
      health.push(worker.healthy);
      return (body.poll_number === 2 && failures.shift()) || setTimeout(20, { stop_working_after: "1h" });
    });
    const worker = newWorker({ addresses }).handle(task, never);
    await worker.start();
    await until(() => health.length >= 6);
    assert.deepEqual(health.slice(0, 6), [false, true, true, false, false, true]);
    assert.equal(logged.filter((line) => /rejected the worker's token.*revoked/.test(line)).length, 1);
  });

  it("blames a rejected token when it stops its jobs and shuts down", async (t) => {
    const { newWorker, logged } = fixture(t);
    const jobs = [{ execution: "1", run_id: "1.0/0", kind: "task", attempt: 1 }];
    let isRevoked = false;
    const addresses = await fakeJobTracker(t, () => (isRevoked ? 401 : setTimeout(20, { stop_working_after: "3s", jobs })));
    let signal: AbortSignal | undefined;
    const worker = newWorker({ addresses }).handle(task, (job) => {
      [signal, isRevoked] = [job.signal, true];
      return untilAborted(job.signal);
    });
    await worker.start();
    await until(() => signal?.aborted);
    await worker.close({ timeout: 0 });
    assert.equal(signal?.reason.code, "DISCONNECTED");
    assert.match(signal?.reason.message, /rejected the worker's token/);
    assert.match(logged.at(-1) ?? "", /rejected the worker's token.*results may be unreported/);
    assert.doesNotMatch(logged.join("\n"), /lost contact|no JobTracker responded/);
  });

  it("cannot be started again after it was closed", async (t) => {
    const worker = fixture(t).newWorker().handle(task, never);
    await Promise.all([worker.start(), worker.start()]);
    await worker.close();
    await assert.rejects(worker.start(), /cannot call start .* closed; create a new one/);
    await assert.rejects(worker.run(), /cannot call run .* closed; create a new one/);
  });

  it("passes its trace context to the jobs that it submits", async (t) => {
    const { client, newWorker } = fixture(t);
    const child = defineJob("child");
    await newWorker()
      .handle(child, (job) => job.trace)
      .handle(task, async () => (await client.submit(child)).result())
      .start();
    const trace = { traceparent: `00-${"a".repeat(32)}-${"b".repeat(16)}-01`, tracestate: "shop=1" };
    assert.deepEqual(await (await client.submit(task, undefined, { trace })).result(), trace);
  });

  it("runs a workflow with items, inputs, returned steps and an approval", async (t) => {
    const { client, newWorker } = fixture(t);
    const square = defineJob<number, number>("square");
    const sum = defineJob<number, number>("sum");
    const split = defineJob<number>("split", { maySpawn: [square, sum] });
    const squares = step("squares", square, { eachItem: true });
    const worker = newWorker().handle(square, (job) => (job.itemKey === `n${job.payload}` ? job.payload ** 2 : 0));
    worker.handle(split, async (job) => {
      await job.emit([1, 2, job.payload], { key: (item) => `n${item}` });
      return continueWith([squares, step("sum", sum, { after: [squares], gate: { name: "sums", concurrency: 1 } })]);
    });
    worker.handle(sum, async (job) => {
      let total = 0;
      for await (const input of job.inputs(squares)) total += await input.result();
      return total;
    });
    await worker.start();
    const steps = [step("ok", null, { approval: true }), step("split", split, { after: ["ok"] })];
    const job = await client.submit(defineJob<number, number>("close", { steps }), 3);
    await until(async () => (await job.steps())[0]?.awaitingApproval);
    await assert.rejects(job.approve("split"), { reason: "WORKFLOW_REJECTED" });
    await job.approve("ok");
    assert.equal(await job.result(), 14);
    assert.deepEqual(
      (await collect(job.children("split"))).map((child) => child.state),
      ["SUCCEEDED"],
    );
  });
});

describe("a schedule", { concurrency: true }, () => {
  it("keeps its due run, interval and suspension when replicas restart together", async (t) => {
    const { client, newWorker } = fixture(t);
    // No worker handles the scheduled kind, so the first run stays due.
    const report = defineJob<string>("report", { retries: 2, backoff: { initial: "1s", jitterPercent: 20 } });
    const deploy = (payload: string) =>
      Promise.all([1, 2].map(() => newWorker().handle(task, never).schedule("hourly", report, payload, { every: "1h" }).start()));
    await deploy("v1");
    const job = await client.task("hourly");
    await until(async () => (await job.get()).state === "READY");
    const snapshot = async () => job.get().then(({ revision, state, nextTime, run }) => ({ revision, state, nextTime, runId: run?.runId }));
    await until(async () => (await snapshot()).nextTime);
    const before = await snapshot();
    await deploy("v1");
    assert.deepEqual(await snapshot(), { ...before, revision: 1 });
    await job.suspend();
    await deploy("v2");
    const { state, spec } = await job.get();
    assert.deepEqual([state, String(spec.payload)], ["SUSPENDED", '"v2"']);
  });

  it("starts again after its last interval only if it gets a later end time", async (t) => {
    const { client, newWorker } = fixture(t);
    const deploy = async (end: number) => {
      const worker = newWorker().handle(task, () => {});
      await worker.schedule("campaign", task, undefined, { every: "1h", endTime: new Date(end) }).start();
      return client.task("campaign");
    };
    const end = Date.now() + 1_800_000;
    const job = await deploy(end);
    await until(async () => (await job.get()).endTime);
    assert.equal((await deploy(end)).id, job.id);
    assert.notEqual((await deploy(end + 3_600_000)).id, job.id);
  });

  it("that has finished does not start again for a param from middleware", async (t) => {
    const { client, newWorker } = fixture(t);
    const stamp: SubmitMiddleware = (job, next) =>
      next({ ...job, options: { ...job.options, params: { ...job.options.params, sent: String(performance.now()) } } });
    const deploy = async (region: string) => {
      const worker = newWorker({ client: new JobClient({ middleware: [stamp] }) }).handle(task, () => {});
      await worker.schedule("once", task, undefined, { every: { interval: "1h", count: 1 }, params: { region } }).start();
      const job = await client.task("once");
      await until(async () => (await job.get()).endTime);
      return job.id;
    };
    const first = await deploy("eu");
    assert.deepEqual([(await deploy("eu")) === first, (await deploy("us")) === first], [true, false]);
  });

  it("ends the stored job if its end time has passed, and keeps its run", async (t) => {
    const { client, newWorker, logged } = fixture(t);
    for (const endTime of [undefined, new Date("2020-01-01")])
      await newWorker().handle(task, never).schedule("campaign", defineJob("other"), undefined, { every: "1h", endTime }).start();
    const stored = await (await client.task("campaign")).get();
    assert.deepEqual([stored.revision, stored.state], [2, "READY"]);
    assert.match(logged.join(), /"campaign" has ended/);
  });

  it("fails the start if the cluster rejects it", async (t) => {
    const worker = fixture(t).newWorker().handle(task, never).schedule("broken", task, undefined, { cron: "never" });
    await assert.rejects(worker.start(), { message: /cannot register the schedule "broken"/, fields: ["cron.expression"] });
    assert.equal(worker.healthy, false);
  });

  it("is registered once the cluster is available", async (t) => {
    const { newWorker, logged } = fixture(t);
    const isWarned = () => logged.some((line) => line.includes('cannot register the schedule "late"'));
    const addresses = await fakeJobTracker(t, () => (isWarned() ? { job_id: "1.0", outcome: "ACCEPTED", revision: 1 } : 503));
    const client = new JobClient({ addresses, requestTimeout: "1s" });
    await newWorker({ client }).handle(task, never).schedule("late", task, undefined, { every: "1h" }).start();
    assert.ok(isWarned());
  });

  it("needs a unique name and a period, and can be switched off", async (t) => {
    const { client, newWorker } = fixture(t);
    const worker = newWorker({ registerSchedules: false }).handle(task, never).schedule("one", task, undefined, { every: "1h" });
    assert.throws(() => worker.schedule("one", task, undefined, { every: "2h" }), /two schedules are called "one"/);
    assert.throws(() => worker.schedule("two", task, undefined), /does not repeat/);
    await worker.start();
    await assert.rejects(client.task("one"), { reason: "JOB_NOT_FOUND" });
  });

  it("of a finished workflow starts again only if the work of its steps changes", async (t) => {
    const { client, newWorker, nodeGroup } = fixture(t);
    const task = defineJob<unknown>("task");
    await newWorker()
      .handle(task, () => null)
      .start();
    const inner = { payload: { b: 1, a: [1e-7, "é"] } as unknown };
    const params = { payload: "", a_b: "c" };
    const after = ["z", "y"];
    let [undo, onlyIf]: [typeof task, Condition] = [task, { param: "p", notEquals: "" }];
    let last = "";
    const startsAgain = async (arrange = (steps: Step[]) => steps) => {
      const steps = arrange([
        step("z", task, { when: "SUCCESS", payload: null, params, nodeGroup, priority: 0, approval: false, after: [] }),
        step("y", task, { payload: undefined, retries: 0, backoff: 1000, timeout: "1 min", startDeadline: "1h", sticky: true }),
        step("x", task, { after, when: "ALWAYS", payload: "text", params: {}, broadcast: false }),
        step("from", task, { payloadFrom: "z", maySpawn: [{ kind: "b" }, { kind: "a" }] }),
        step("items", task, { itemsFrom: "z", gateKeyFromItem: true, gate: { name: "g", rate: "100/s" } }),
        step("shards", task, { payload: { payload: 1 }, shards: 1, parallel: 1024, tolerate: "all" }),
        step("auto", task, { payload: 1, contentType: "text/plain", shards: "auto" }),
        step("all", task, { broadcast: true }),
        step("undo", undo, { after: ["z"], when: "FAILURE", approval: true, labels: { a: "b" }, needFeedback: true }),
        step("pause", null, { delay: 1 }),
        step("nested", null, { steps: [step("inner", task, inner)], onFailure: "STOP" }),
        step("result", task, { onlyIf: { resultOf: "z", field: "", equals: "b" }, optional: true, secrets: [] }),
        step("param", task, { onlyIf, optional: false }),
      ]);
      const worker = newWorker().handle(defineJob("unused"), () => null);
      await worker
        .schedule("close", task, 1, { steps, every: { interval: "1h", count: 1 }, feedbackGroup: nodeGroup, stickyKey: "k" })
        .start();
      const [job, previous] = [await client.task("close"), last];
      await until(async () => (await job.get()).endTime);
      last = job.id;
      return last !== previous;
    };
    assert.deepEqual([await startsAgain(), await startsAgain()], [true, false]);
    inner.payload = { a: [1e-7, "é"], b: 1 };
    after.reverse();
    assert.equal(await startsAgain((steps) => steps.reverse()), false);
    for (const change of [
      () => (inner.payload = 2),
      () => (params.a_b = "other"),
      () => (undo = defineJob<unknown>("other")),
      () => (onlyIf = { param: "p", equals: "" }),
    ]) {
      change();
      assert.equal(await startsAgain(), true, String(change));
    }
    assert.equal(await startsAgain((steps) => steps.slice(0, -1)), true);
  });

  it("can be backfilled", async (t) => {
    const job = await fixture(t).client.submit(task, undefined, { cron: "@daily" });
    assert.equal((await job.backfill({ from: new Date("2020-01-01"), to: new Date("2020-01-04"), dryRun: true })).count, 3);
  });

  it("backfill a covered time again only with allowRepeat", async (t) => {
    const job = await fixture(t).client.submit(task, undefined, { cron: "@daily" });
    await job.backfill({ from: new Date("2020-01-01"), to: new Date("2020-01-02") });
    const preview = { from: new Date("2020-01-01"), to: new Date("2020-01-04"), dryRun: true };
    assert.equal((await job.backfill(preview)).count, 2);
    assert.equal((await job.backfill({ ...preview, allowRepeat: true })).count, 3);
  });
});

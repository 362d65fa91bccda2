/** These tests block the event loop, so they have their own process and run one at a time. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { it } from "node:test";
import { setTimeout } from "node:timers/promises";
import { defineJob } from "raftsman";
import { type Body, collect, fakeJobTracker, fixture, run, until, untilAborted } from "./support.js";

const task = defineJob("task");
const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

it("keeps its lease through short blocks of jobs that resume together", async (t) => {
  const { client, newWorker } = fixture(t);
  const jobs = await Promise.all(Array.from({ length: 16 }, () => client.submit(task)));
  let starts = 0;
  const allStarted = until(() => starts >= jobs.length);
  const worker = newWorker({ concurrency: jobs.length }).handle(task, async ({ signal }) => {
    const isFirstRound = ++starts <= jobs.length;
    await allStarted;
    if (isFirstRound) block(800);
    await setTimeout(200, undefined, { signal });
  });
  await worker.start();
  await Promise.all(jobs.map((job) => job.result()));
  assert.equal(starts, jobs.length);
});

// The thread starts while the event loop is already blocked.
it("keeps its lease through short blocks of the first jobs of a process", async (t) => {
  const { client, nodeGroup } = fixture(t);
  await Promise.all(Array.from({ length: 16 }, () => client.submit(task)));
  const program = `
    import { defineJob, Worker } from "raftsman";
    let starts = 0;
    const worker = new Worker({ nodeGroup: "${nodeGroup}", concurrency: 16 }).handle(defineJob("task"), () => {
      (${block})(800);
      if (++starts === 16) void worker.close();
    });
    await worker.run();`;
  const { stderr } = await run(process.execPath, ["--input-type=module", "--eval", program]);
  assert.doesNotMatch(stderr, /lease/);
  for await (const job of client.list({ nodeGroup })) assert.equal(job.state, "SUCCEEDED");
});

it("keeps the jobs of all its workers through one long block with one thread, and takes no new job meanwhile", async (t) => {
  const [first, second] = [fixture(t), fixture(t)];
  let starts = 0;
  let hasBlocked = false;
  const patient = second.newWorker().handle(task, async () => {
    starts++;
    await until(() => hasBlocked);
  });
  await patient.start();
  const jobs = [await second.client.submit(task)];
  await until(() => starts);
  const threads = () => Object(process.report?.getReport()).workers.length;
  await until(threads);
  // This job becomes due in the middle of the block.
  const delayed = await second.client.submit(defineJob("task"), undefined, { delay: "7s" });
  let blockEnd = 0;
  const blocker = first.newWorker().handle(task, () => {
    starts++;
    block(12_000);
    [hasBlocked, blockEnd] = [true, Date.now()];
  });
  await blocker.start();
  jobs.push(await first.client.submit(task), delayed);
  for (const job of jobs) assert.equal((await job.wait()).attempts, 1);
  assert.deepEqual([starts, threads(), first.logged, second.logged], [3, 1, [], []]);
  const sent = (await collect(delayed.logs())).find(({ type }) => type === "SENT");
  assert.ok(Number(sent?.time) >= blockEnd, "the job was dispatched to the blocked process");
});

it("keeps its lease through a block that begins while the timer is slow", async (t) => {
  const { client, newWorker } = fixture(t);
  await newWorker()
    .handle(task, ({ params }) => void block(Number(params.ms ?? 0)))
    .start();
  await (await client.submit(task)).wait();
  const job = await client.submit(task, undefined, { delay: "3s", params: { ms: "8000" } });
  assert.equal((await job.wait()).attempts, 1);
});

it("gives a job that timed out during a block its grace periods afterwards", async (t) => {
  const results: NonNullable<Body["results"]> = [];
  const jobs = [{ execution: "1", run_id: "1.0/0", kind: "task", attempt: 1, run_timeout: "1ms" }];
  const addresses = await fakeJobTracker(t, (_, body) => {
    results.push(...(body.results ?? []));
    return setTimeout(20, { stop_working_after: "1h", limits: { terminate_grace: "100ms" }, jobs, answers: [{}] });
  });
  const worker = fixture(t)
    .newWorker({ addresses, blockedMax: 0 })
    .handle(task, ({ signal }) => block(500) && untilAborted(signal));
  await worker.start();
  await until(() => results.length);
  assert.deepEqual([results[0]?.error, worker.health.live], ["ran longer than its run timeout", true]);
});

it("reports the timeout of a job that blocks until the cluster has ended its run", async (t) => {
  const jobs = [{ execution: "1", run_id: "1.0/0", kind: "task", attempt: 1, run_timeout: "1ms" }];
  const response = { stop_working_after: "1h", limits: { terminate_grace: "10ms" }, jobs, answers: [{}] };
  const addresses = await fakeJobTracker(t, () => setTimeout(20, response));
  const causes: string[] = [];
  const worker = fixture(t).newWorker({ addresses, onFailure: ({ cause }) => causes.push(cause) });
  await Promise.all([once(worker, "completed"), worker.handle(task, () => block(50)).start()]);
  assert.deepEqual(causes, ["timeout"]);
});

it("loses its lease in a block beyond eventLoopBlockMax, stops its jobs and logs the reason", async (t) => {
  const { client, newWorker, logged } = fixture(t);
  const codes: string[] = [];
  const worker = newWorker({ eventLoopBlockMax: "1s" }).handle(task, async ({ signal }) => {
    if (codes.length > 0) return;
    block(12_000);
    await untilAborted(signal).catch((reason) => codes.push(reason.code));
  });
  await client.submit(task);
  await worker.start();
  await until(() => codes.length);
  assert.deepEqual(codes, ["DISCONNECTED"]);
  assert.match(logged.join("\n"), /event loop was blocked for \d+ ms, so the worker lost its lease.*eventLoopBlockMax/);
});

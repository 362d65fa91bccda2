import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { describe, it, type TestContext } from "node:test";
import { setTimeout } from "node:timers/promises";
import { bytesCodec, defineJob, type JobFailure, type JobHandle, type WorkerOptions } from "raftsman";
import { double } from "./isolated/handlers.js";
import { type Body, collect, fakeJobTracker, fixture, temporaryDirectory, until } from "./support.js";

const HANDLERS = new URL("./isolated/handlers.js", import.meta.url);
const act = defineJob<string>("act");

async function start(t: TestContext, options: WorkerOptions = {}) {
  const { client, newWorker, logged } = fixture(t);
  const failures: JobFailure[] = [];
  const worker = newWorker({ onFailure: (failure) => failures.push(failure), ...options }).handleIsolated(act, HANDLERS);
  await worker.handle(double, (job) => 2 * job.payload).start();
  const perform = async (action: string) => (await client.submit(act, action)).result();
  return { client, worker, logged, failures, perform };
}

async function lineOf(job: JobHandle, start: string): Promise<string> {
  let line: string | undefined;
  await until(async () => (line = (await collect(job.logs())).find(({ text }) => text.startsWith(start))?.text));
  return line as string;
}

/** A container may have no process that reaps orphans, so a zombie counts as ended. */
function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return process.platform !== "linux" || !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return false;
  }
}

const pidsIn = (line: string) => line.split(" ").slice(1).map(Number);

describe("an isolated job", { concurrency: 3 }, () => {
  it("runs in a reused child with its whole context, which ends with the worker", async (t) => {
    const { client, worker, perform } = await start(t, { concurrency: 1 });
    const pid = (await perform("pid")) as number;
    assert.notEqual(pid, process.pid);

    const job = await client.submit(act, "context", { secretParams: { a: "b" } });
    assert.deepEqual(await job.result(), { isCurrent: true, params: { a: "b" }, attempt: 1, converted: "by toJSON" });
    await lineOf(job, "hello");

    const parking = await client.submit(act, "checkpoints");
    await until(async () => (await parking.get()).run?.parked);
    await parking.signal("go", "now");
    assert.deepEqual(await parking.result(), { signal: "now", isReplayed: true });

    assert.equal(await (await client.submit(act, "split", { maySpawn: [act, double] })).result(), 12);
    assert.equal(await perform("pid"), pid);
    await worker.close();
    assert.equal(isRunning(pid), false);
  });

  it("keeps the meaning, the stack and the properties of its errors", async (t) => {
    const { client, failures, perform } = await start(t);
    await assert.rejects(perform("throws"), { state: "DEAD", error: /no such order\n +at .*handlers.js.*Caused by: Error: the root/s });
    await assert.rejects(perform("fails"), { state: "FAILED", error: "for good" });
    const later = await client.submit(act, "later", { retries: 1, backoff: 1 });
    await until(async () => Number((await later.get()).nextTime) > Date.now() + 1_800_000);
    await assert.rejects(perform("starts a worker"), /cannot start a worker in the child process/);
    const { name, code } = Object(failures[0]?.error);
    assert.deepEqual([name, code, failures.map(({ cause }) => cause)], ["OrderError", "E_ORDER", ["error", "error", "error", "error"]]);
  });

  it("fails alone if its child crashes or leaks", async (t) => {
    const { client, worker, failures, perform } = await start(t, { childMemoryMaxMiB: 256 });
    const neighbour = await client.submit(act, "drains");
    await lineOf(neighbour, "waiting");
    await assert.rejects(perform("exits"), /child process exited with code 3.*handlers.js/s);
    await assert.rejects(perform("segfaults"), /child process was killed by SIGSEGV/);
    await assert.rejects(perform("uncaught"), /child process had an uncaught exception.*SyntaxError.*handlers.js/s);
    await assert.rejects(perform("leaks"), /used more than 256 MiB of memory.*childMemoryMaxMiB/);
    assert.notEqual(await perform("retains"), await perform("pid"));
    await worker.close();
    const { state, result, attempts } = await neighbour.wait();
    assert.deepEqual([state, String(result), attempts], ["SUCCEEDED", '"drained"', 1]);
    assert.deepEqual(
      failures.map(({ cause }) => cause),
      ["crash", "crash", "crash", "crash"],
    );
  });

  it("does not fail for a child that died while it was idle", async (t) => {
    const pids: number[] = [];
    // The worker has not noticed the death when the second job reaches the child.
    const killIdle = (_: unknown, next: () => Promise<unknown>) => {
      for (const pid of pids) process.kill(pid, "SIGKILL");
      return next();
    };
    const { perform } = await start(t, { middleware: [killIdle] });
    pids.push((await perform("pid")) as number);
    assert.notEqual(await perform("pid"), pids[0]);
  });

  it("gets a cancellation through its signal", async (t) => {
    const { client, failures, logged } = await start(t);
    const job = await client.submit(act, "obeys");
    await lineOf(job, "waiting");
    await job.cancel();
    assert.equal((await job.wait()).state, "CANCELLED");
    assert.deepEqual([failures, logged.length, (await collect(job.logs())).filter(({ text }) => /killed/.test(text))], [[], 1, []]);
  });

  it("cannot turn the end of a drain into a permanent failure", async (t) => {
    const { client, worker, failures } = await start(t);
    const job = await client.submit(act, "declines");
    await lineOf(job, "waiting");
    await worker.close({ timeout: 0 });
    assert.deepEqual(failures, []);
    await until(async () => (await job.get()).state === "READY");
  });

  it("is killed if it ignores its timeout, and does not count as blocked", async (t) => {
    const results: NonNullable<Body["results"]> = [];
    const addresses = await fakeJobTracker(t, (_, body) => {
      results.push(...(body.results ?? []));
      const job = { execution: "1", run_id: "1.0/0", kind: "act", attempt: 1, run_timeout: "1s", payload_base64: btoa('"blocks"') };
      // The child is killed after one grace period and must have ended after two, also on a busy machine.
      const limits = { terminate_grace: "8s" };
      return setTimeout(20, { stop_working_after: "1h", limits, jobs: body.poll_number === 1 ? [job] : [], answers: [{}], logs: [] });
    });
    const { failures, worker } = await start(t, { addresses, blockedMax: 0 });
    await until(() => results.length);
    assert.deepEqual([results[0]?.action, results[0]?.error], ["EXECUTE_EXCEPTION", "ran longer than its run timeout"]);
    assert.deepEqual([failures.map(({ cause }) => cause), worker.health.live], [["timeout"], true]);
  });

  it("is killed with its descendants after the drain timeout, and returned to the cluster", async (t) => {
    const { client, worker, failures } = await start(t);
    const job = await client.submit(act, "blocks");
    const pids = pidsIn(await lineOf(job, "pids"));
    await worker.close({ timeout: 0 });
    await until(() => !pids.some(isRunning));
    assert.deepEqual([(await job.get()).state, failures], ["READY", []]);
  });

  it("ends with its descendants when the worker is killed, although it blocks", async (t) => {
    const { client, nodeGroup } = fixture(t);
    const program = `
      import { defineJob, Worker } from "raftsman";
      await new Worker({ nodeGroup: "${nodeGroup}" }).handleIsolated(defineJob("act"), "${HANDLERS}").run();`;
    const parent = spawn(process.execPath, ["--input-type=module", "--eval", program], { stdio: "inherit" });
    t.after(() => parent.kill("SIGKILL"));
    const pids = pidsIn(await lineOf(await client.submit(act, "blocks"), "pids"));
    assert.ok(pids.length > 1 && pids.every(isRunning));
    parent.kill("SIGKILL");
    await until(() => !pids.some(isRunning));
  });

  it("runs from the CommonJS build with other codecs, and explains a wrong module or payload", async (t) => {
    const { client, nodeGroup, logged } = fixture(t);
    const directory = temporaryDirectory(t);
    writeFileSync(`${directory}/reverse.cjs`, "exports.__esModule = true; exports.default = (job) => job.payload.reverse();");
    writeFileSync(`${directory}/empty.mjs`, "export const handler = () => {};");
    const reverse = defineJob("reverse", { payloadCodec: bytesCodec, resultCodec: bytesCodec });
    const [empty, classy] = [defineJob("empty"), defineJob<unknown>("classy", { validate: () => new (class Order {})() })];
    const { Worker }: typeof import("raftsman") = createRequire(import.meta.url)("raftsman");
    const worker = new Worker({ nodeGroup, logger: { warn: (line) => logged.push(line), error: (line) => logged.push(line) } });
    t.after(() => worker.close());
    assert.throws(() => worker.handleIsolated(empty, `${directory}/missing.js`), /missing.js does not exist/);
    worker.handleIsolated(reverse, `${directory}/reverse.cjs`).handleIsolated(empty, `${directory}/empty.mjs`);
    await worker.handleIsolated(classy, HANDLERS).start();
    assert.deepEqual([...(await (await client.submit(reverse, Buffer.from([1, 2]))).result())], [2, 1]);
    await assert.rejects((await client.submit(empty)).result(), /default export of .*empty.mjs is not a function/);
    await assert.rejects((await client.submit(classy, {})).result(), /instances of classes, which cannot be sent/);
  });
});

/** The module of the isolated jobs. The payload selects what the job does. */
import { spawn } from "node:child_process";
import { setTimeout } from "node:timers/promises";
import { continueWith, currentJob, defineJob, Failed, type JobContext, Later, step, Worker } from "raftsman";
import { untilAborted } from "../support.js";

export const double = defineJob<number, number>("double");

class OrderError extends Error {
  code = "E_ORDER";
}

const retained: Buffer[] = [];

const actions: Record<string, (job: JobContext<string>) => unknown> = {
  pid: () => process.pid,
  context(job) {
    job.log("hello", "WARN");
    job.progress(1, 2, "halfway");
    return { isCurrent: currentJob() === job, params: job.params, attempt: job.attempt, converted: { toJSON: () => "by toJSON" } };
  },
  async checkpoints(job) {
    const first = await job.once("first", () => ({ token: String(job.fencingToken) }));
    // The wait ends the execution although its error is caught.
    const signal = await job.receive<string>("go").catch(() => "caught");
    return { signal, isReplayed: first.token !== String(job.fencingToken) };
  },
  async split(job) {
    await job.emit([1, 2, 3]);
    const doubles = step("doubles", double, { eachItem: true });
    return continueWith([doubles, step("sum", defineJob<string>(job.kind), { after: [doubles], payload: "sum" })]);
  },
  async sum(job) {
    let sum = 0;
    for await (const input of job.inputs<number>("doubles")) sum += await input.result();
    return sum;
  },
  throws: () => Promise.reject(new OrderError("no such order", { cause: new Error("the root") })),
  fails: () => Promise.reject(new Failed("for good")),
  later: () => Promise.reject(new Later("busy", "1h")),
  exits: () => process.exit(3),
  segfaults: () => process.kill(process.pid, "SIGSEGV"),
  uncaught: () => new Promise(() => setImmediate(() => JSON.parse("{"))),
  leaks() {
    for (;;) retained.push(Buffer.alloc(1 << 20, 1));
  },
  retains: () => retained.push(Buffer.alloc(80 << 20, 1)) && process.pid,
  blocks(job) {
    // Browsers leave the process group, and some launchers also replace the environment.
    const forms = process.platform === "linux" ? [{}, { detached: true }, { detached: true, env: {} }] : [{}];
    const helpers = forms.map((form) => spawn("/bin/sleep", ["60"], { stdio: "ignore", ...form }).pid);
    job.log(`pids ${process.pid} ${helpers.join(" ")}`);
    // This blocks the event loop like an endless loop, but uses no CPU time.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  },
  async obeys(job) {
    job.log("waiting");
    await untilAborted(job.signal);
  },
  async declines(job) {
    job.log("waiting");
    await untilAborted(job.signal).catch(() => {});
    throw new Failed("card declined");
  },
  async drains(job) {
    job.log("waiting");
    while (!job.draining) await setTimeout(10);
    return "drained";
  },
  "starts a worker": () => new Worker().handle(double, () => 0).start(),
};

export default (job: JobContext<string>) => actions[job.payload]?.(job);

import assert from "node:assert/strict";
import { it } from "node:test";
import { setTimeout } from "node:timers/promises";
import { defineJob, type JobContext } from "raftsman";
import { runJob } from "raftsman/testing";
import { fixture, until } from "./support.js";

type Program = (job: JobContext, stop: () => void) => unknown;

async function runStopped(program: Program): Promise<[string, string[]]> {
  const request = new AbortController();
  const handler = async (job: JobContext) => void (await program(job, () => request.abort()));
  const run = await runJob(defineJob("import"), handler, undefined, { signal: request.signal });
  return [run.outcome, (run.checkpoints ?? []).map(({ name }) => name)];
}

const INTERRUPTED: Record<string, Program> = {
  "a loop that breaks": (job, stop) => {
    while (!job.signal.aborted) stop();
  },
  "a save whose error is caught": (job, stop) => {
    stop();
    return job.save("row", 1).catch(() => {});
  },
  "a once that catches the error of its save": (job, stop) =>
    job.once("copy", () => {
      stop();
      return job.save("row", 1).catch(() => "copied");
    }),
  "a once that reads the signal of the job": (job, stop) => {
    const { signal } = job;
    return job.once("charge", () => {
      stop();
      return signal.aborted ? "declined" : "paid";
    });
  },
};

for (const [name, program] of Object.entries(INTERRUPTED))
  it(`${name} neither succeeds nor stores anything after a stop`, async () => {
    assert.deepEqual(await runStopped(program), ["EXECUTE_EXCEPTION", []]);
  });

it("a job that was never told succeeds", async () => {
  assert.deepEqual(await runStopped((_, stop) => stop()), ["EXECUTE_SUCCESS", []]);
});

it("a running once is left alone and stored", async () => {
  const program: Program = (job, stop) =>
    job.once("charge", () => {
      stop();
      return setTimeout(1, "paid", { signal: job.signal });
    });
  assert.deepEqual(await runStopped(program), ["EXECUTE_SUCCESS", ["charge"]]);
});

it("a signal that was derived earlier is aborted only after the running once", async () => {
  const seen: unknown[] = [];
  const program: Program = async (job, stop) => {
    const signal = AbortSignal.any([job.signal]);
    const charge = () => {
      const charged = setTimeout(1, "paid", { signal }).catch(() => "declined");
      stop();
      return charged;
    };
    seen.push(await job.once("charge", charge), signal.aborted);
  };
  assert.deepEqual(await runStopped(program), ["EXECUTE_EXCEPTION", ["charge"]]);
  assert.deepEqual(seen, ["paid", true]);
});

it("a once that catches the error of a signal that was derived earlier runs again", async (t) => {
  const { client, newWorker } = fixture(t);
  const task = defineJob("task");
  let hasStarted = false;
  const worker = newWorker({ drainTimeout: 1 }).handle(task, (job) => {
    const signal = AbortSignal.any([job.signal]);
    return job.once("charge", () => {
      hasStarted = true;
      return setTimeout(60_000, "paid", { signal }).catch(() => "declined");
    });
  });
  await worker.start();
  const job = await client.submit(task);
  await until(() => hasStarted);
  await worker.close();
  await newWorker()
    .handle(task, (job) => job.once("charge", () => "paid"))
    .start();
  assert.equal(await job.result(), "paid");
});

it("cleanup is stored after a stop", async () => {
  const program: Program = async (job, stop) => {
    stop();
    if (job.signal.aborted) await job.save("marked", 1, { cleanup: true });
    await job.once("release", () => job.save("inside", job.signal.aborted), { cleanup: true });
  };
  assert.deepEqual(await runStopped(program), ["EXECUTE_EXCEPTION", ["marked", "inside", "release"]]);
});

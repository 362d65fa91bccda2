import assert from "node:assert/strict";
import { it } from "node:test";
import { setTimeout } from "node:timers/promises";
import { defineJob, type JobContext } from "raftsman";
import { runJob } from "raftsman/testing";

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
  "a once that holds the signal of the job": (job, stop) => {
    const { signal } = job;
    return job.once("charge", () => {
      const charged = setTimeout(60_000, "paid", { signal }).catch(() => "declined");
      stop();
      return charged;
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

it("cleanup is stored after a stop", async () => {
  const program: Program = async (job, stop) => {
    stop();
    if (job.signal.aborted) await job.save("marked", 1, { cleanup: true });
    await job.once("release", () => job.save("inside", job.signal.aborted), { cleanup: true });
  };
  assert.deepEqual(await runStopped(program), ["EXECUTE_EXCEPTION", ["marked", "inside", "release"]]);
});

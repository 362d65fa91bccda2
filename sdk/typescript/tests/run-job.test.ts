import assert from "node:assert/strict";
import { it } from "node:test";
import { setTimeout } from "node:timers/promises";
import { inspect } from "node:util";
import { defineJob, type ExecutionMiddleware, Failed, Later, textCodec } from "raftsman";
import { runJob } from "raftsman/testing";
import { z } from "zod";
import { collect } from "./support.js";

const echo = defineJob<unknown>("echo");

it("returns the result after JSON, with log lines and progress", async () => {
  const run = await runJob(
    echo,
    (job) => {
      job.log("half", "WARN");
      job.progress(1, 2);
      return job.payload;
    },
    new Date(0),
  );
  assert.deepEqual([run.outcome, run.result], ["EXECUTE_SUCCESS", "1970-01-01T00:00:00.000Z"]);
  assert.deepEqual([run.logs, run.progress], [[{ level: "WARN", text: "half" }], { done: 1, total: 2 }]);
});

it("maps exceptions to outcomes", async () => {
  const throwing = (thrown: unknown) => runJob(echo, () => Promise.reject(thrown), null);
  assert.equal((await throwing(new Failed("no"))).outcome, "EXECUTE_FAILED");
  const later = await throwing(new Later("busy", 1500));
  assert.deepEqual([later.outcome, later.retryAfter], ["EXECUTE_LATER", "1500ms"]);
  assert.match(
    (await throwing(new Error("outer", { cause: new TypeError("inner") }))).error ?? "",
    /^Error: outer\n +at .*Caused by: TypeError: inner/s,
  );
  for (const odd of [undefined, null, Object.create(null), Symbol()]) assert.equal((await throwing(odd)).outcome, "EXECUTE_EXCEPTION");
  assert.ok(Buffer.byteLength((await throwing(new Error("é".repeat(50_000)))).error ?? "") <= 8192);
});

it("fails a result over the limit, and accepts one at the limit", async () => {
  assert.equal((await runJob(echo, () => "x".repeat(65_534), null)).outcome, "EXECUTE_SUCCESS");
  const { outcome, error } = await runJob(echo, () => "x".repeat(65_535), null);
  assert.deepEqual([outcome, error], ["EXECUTE_FAILED", "the result has 65537 bytes; at most 65536 are allowed"]);
});

it("fails a result that JSON would change", async () => {
  for (const value of [Number.NaN, new Map(), { ids: new Set() }, 1n]) {
    assert.match((await runJob(echo, () => value, null)).error ?? "", /^cannot encode the result of echo/);
  }
});

it("validates with a Standard Schema, and passes its output to the job", async () => {
  const dated = defineJob("dated", { validate: z.object({ day: z.iso.date().transform((day) => new Date(day)) }) });
  assert.equal((await runJob(dated, (job) => job.payload.day.getUTCFullYear(), { day: "2031-04-05" })).result, 2031);
  const { outcome, error } = await runJob(dated, () => assert.fail("the job ran"), { day: "soon" });
  assert.equal(outcome, "EXECUTE_FAILED");
  assert.match(error ?? "", /^invalid payload of dated: day: /);
});

it("validates with a function", async () => {
  const positive = (value: unknown) => (typeof value === "number" && value > 0 ? value : assert.fail("not positive"));
  const negate = defineJob("negate", { validate: positive, validateResult: positive });
  assert.equal((await runJob(negate, (job) => -job.payload, -1)).error, "invalid payload of negate: not positive");
  assert.equal((await runJob(negate, (job) => -job.payload, 1)).error, "invalid result of negate: not positive");
});

it("runs the first middleware outermost", async () => {
  const wrap =
    (name: string): ExecutionMiddleware =>
    async (_, next) =>
      `${name}(${await next()})`;
  assert.equal((await runJob(echo, () => "job", null, { middleware: [wrap("a"), wrap("b")] })).result, "a(b(job))");
});

it("aborts the signal at the definition's timeout", async () => {
  const run = await runJob(defineJob("slow", { timeout: "1ms" }), (job) => setTimeout(3_600_000, 0, { signal: job.signal }), undefined);
  assert.deepEqual([run.outcome, run.error], ["EXECUTE_EXCEPTION", "ran longer than its run timeout"]);
});

it("keeps the first and the last lines of a log that is too long", async () => {
  const { logs } = await runJob(
    echo,
    (job) => {
      for (let line = 0; line < 20_000; line++) job.log(`line ${line}`);
    },
    null,
  );
  assert.deepEqual([logs[0]?.text, logs.at(-1)?.text], ["line 0", "line 19999"]);
  assert.ok(logs.some(({ text }) => /^\d+ bytes dropped$/.test(text)));
  assert.ok(logs.reduce((sum, { text }) => sum + text.length + 16, 0) <= 65_536);
});

it("provides inputs and collects items across batches", async () => {
  const run = await runJob(
    echo,
    async (job) => {
      const [input] = await collect(job.inputs<number>("count"));
      await job.emit(
        Array.from({ length: (await input?.result()) ?? 0 }, (_, index) => `item ${index}`),
        { codec: textCodec },
      );
    },
    null,
    {
      inputs: [
        { step: "other", result: 1 },
        { step: "count", result: 2500 },
      ],
    },
  );
  assert.deepEqual([run.items.length, String(run.items[2499]?.payload)], [2500, "item 2499"]);
});

it("fails a job that ignores a lost item", async () => {
  assert.equal((await runJob(echo, (job) => job.emit([1n]).catch(() => "ignored"), null)).outcome, "EXECUTE_FAILED");
});

it("hides secret params when a definition or context is logged", async () => {
  const secret = defineJob<undefined, string[]>("secret", { secretParams: { password: "hunter2" } });
  const { result } = await runJob(
    secret,
    (job) => [job.params.password ?? "", inspect([job, secret]) + JSON.stringify([job, secret])],
    undefined,
  );
  assert.deepEqual(
    result?.map((text) => text.includes("hunter2")),
    [true, false],
  );
});

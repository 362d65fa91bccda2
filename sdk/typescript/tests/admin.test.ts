/** The conformance suite covers the calls that all SDKs share. These tests cover what is specific to this one. */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { describe, it } from "node:test";
import { continueWith, defineJob, JobClient, prepareJob, step } from "raftsman";
import { RecordingTransport, runJob } from "raftsman/testing";
import { z } from "zod";
import { collect, fixture, listen, until } from "./support.js";

const plain = defineJob<string>("plain");
const reset = defineJob<string>("reset", { secretPayload: true });

describe("a secret payload", { concurrency: true }, () => {
  it("reaches only the worker, also from a step's definition and after an update", async (t) => {
    const { client, newWorker, nodeGroup } = fixture(t);
    const steps = [step("outer", null, { steps: [step("inner", reset, { payload: "hunter2" })] })];
    const [single, workflow] = [await client.submit(reset, "hunter2"), await client.submit(plain, "", { steps })];
    const updated = client.job((await client.submit(plain, "visible")).id, reset);
    await updated.update({ payload: "hunter2" });
    await newWorker()
      .handle(reset, (job) => job.payload.length)
      .handle(plain, (job) => job.payload.length)
      .start();
    for (const job of [single, workflow, updated]) assert.equal(await job.result(), 7);
    const specs = await Promise.all(
      (await collect(client.list({ nodeGroup }))).map(async ({ jobId }) => (await client.job(jobId).get()).spec),
    );
    assert.ok(specs.length > 3);
    assert.doesNotMatch(
      JSON.stringify(specs, (_, value) => (value?.type === "Buffer" ? String(Buffer.from(value.data)) : value)),
      /hunter2/,
    );
  });

  it("of a returned step fails a job that lacks the option", async () => {
    const spawn = () => continueWith([step("next", reset, { payload: "hunter2" })]);
    assert.match((await runJob(plain, spawn, "")).error ?? "", /submit this job with secretPayload/);
    assert.equal((await runJob(reset, spawn, "")).outcome, "EXECUTE_SUCCESS");
  });
});

describe("a client", { concurrency: true }, () => {
  it("lists jobs with their progress", async (t) => {
    const { client, newWorker, nodeGroup } = fixture(t);
    await newWorker()
      .handle(plain, async (job) => {
        job.progress(1, 3, "é".repeat(200));
        await until(() => job.draining);
      })
      .start();
    await client.submit(plain, "", { taskId: "t".repeat(256), requestId: "r".repeat(200) + nodeGroup });
    const progress = async () => (await client.listPage({ nodeGroup })).items[0]?.progress;
    await until(progress);
    assert.deepEqual(await progress(), { done: 1, total: 3, message: "é".repeat(128) });
  });

  it("reads a breaker in the form of its option, and keeps it unless it is removed", async (t) => {
    const gates = fixture(t).client.gates();
    const read = async () => (await gates.get("hooks")).gate.limits;
    await gates.set("hooks", { breaker: { failures: 3, probe: 2000, giveUpAfter: "1h" } });
    await gates.set("hooks", { concurrency: 2 });
    const { failures, probe } = Object((await read())?.breaker);
    assert.deepEqual([failures, probe], [3, { initial: "2s", max: "2s" }]);
    assert.equal(await gates.set("hooks", { concurrency: 2, breaker: (await read())?.breaker }), false);
    await gates.set("hooks", { concurrency: 2, breaker: 0 });
    assert.equal((await read())?.breaker, undefined);
  });

  it("names the roles that a denied call needs", async (t) => {
    const server = createServer((_, response) => {
      const details = [{ domain: "raftsman", reason: "PERMISSION_DENIED", metadata: { required_roles: "viewer,admin" } }];
      response.writeHead(403).end(JSON.stringify({ error: { message: "denied", details } }));
    });
    const job = fixture(t, { addresses: await listen(server) }).client.job("1.0");
    t.after(() => server.close());
    await assert.rejects(job.checkpoints(), { reason: "PERMISSION_DENIED", requiredRoles: ["viewer", "admin"] });
  });
});

describe("a recording transport", () => {
  it("lists valid submits, and fails every other call", async () => {
    const transport = new RecordingTransport();
    const client = new JobClient({ transport, nodeGroup: "shop" });
    const remind = defineJob("remind", { validate: z.object({ at: z.coerce.date() }), secretPayload: true });
    const [first] = await Promise.all([client.submit(remind, { at: new Date(0) }, { retries: 2 }), client.submit(remind, { at: 1 })]);
    await client.submitMany([prepareJob(plain, "a")]);
    await client.schedules.put(plain, "b", { taskId: "daily", cron: "@daily" });
    await assert.rejects(client.submit(remind, { at: "never" }), { name: "InvalidValueError" });
    await assert.rejects(client.submit(plain, "", { taskId: "t".repeat(257) }), { reason: "INVALID_ARGUMENT", fields: ["task_id"] });
    assert.deepEqual(
      transport.jobs.map(({ jobId, nodeGroup, payload }) => [jobId, nodeGroup, payload]),
      [{ at: new Date(0).toISOString() }, { at: 1 }, "a", "b"].map((payload, index) => [`${index + 1}.0`, "shop", payload]),
    );
    const [typed] = await transport.jobsOf(remind);
    assert.deepEqual([typed?.payload.at.getTime(), typed?.spec.retry], [0, { retriesMax: 2 }]);
    for (const call of [
      () => first.result(),
      () => first.cancel(),
      () => first.logPage(),
      () => client.group().counts(),
      () => client.groups(),
    ])
      await assert.rejects(call(), { reason: "NO_CLUSTER" });
    transport.clear();
    assert.deepEqual(transport.jobs, []);
  });
});

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { it } from "node:test";
import { bytes, CallError, Client, type Ended, type Execution, Failed, type Handler, type Job, Later, sleep, TaskTracker } from "raftsman";
import { untilAborted } from "./support.js";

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
    assert.equal(String(bytes("ignored", "aGk=")), "hi");
  } finally {
    tracker.drain();
    await running;
  }
});

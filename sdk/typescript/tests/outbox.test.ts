import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  bytesCodec,
  type CallError,
  type ClientOptions,
  defineJob,
  JobClient,
  type JobOptions,
  prepareJob,
  type RunFailure,
  type SubmitMiddleware,
  step,
  Worker,
} from "raftsman";
import { RecordingTransport } from "raftsman/testing";
import { fakeJobTracker, fixture } from "./support.js";

const upload = defineJob<{ id: number }>("upload", { failureHandler: "upload.failed", reclaimsMax: 0 });
const raw = defineJob("raw", { payloadCodec: bytesCodec });

/** A client whose transactions are lists of rows. */
const outboxClient = (options: ClientOptions = {}) =>
  new JobClient({ ...options, outbox: async (transaction: string[], row) => transaction.push(row) });
const ids = (rows: string[]) => rows.map((row) => JSON.parse(row).payload.id);
const uploads = (...list: number[]) => list.map((id) => prepareJob(upload, { id }));

describe("a submit with a transaction", () => {
  it("inserts a row with the defaults and the middleware, and contacts the cluster only without one", async (t) => {
    let requests = 0;
    const addresses = await fakeJobTracker(t, () => ({ job_id: `${++requests}.0`, outcome: "ACCEPTED" }));
    const addTenant: SubmitMiddleware = (job, next) => next({ ...job, options: { ...job.options, params: { tenant: "acme" } } });
    const client = outboxClient({ addresses, nodeGroup: "media", middleware: [addTenant] });
    const transaction: string[] = [];
    assert.equal(await client.submit(upload, { id: 7 }, { taskId: "t", transaction }), undefined);
    assert.deepEqual(JSON.parse(transaction[0] as string), {
      ...{ kind: "upload", task_id: "t", node_group: "media", params: { tenant: "acme" }, failure_handler: "upload.failed" },
      ...{ reclaims_max: 0, content_type: "application/json", payload: { id: 7 } },
    });
    assert.equal((await client.submit(upload, { id: 8 })).id, "1.0");
    assert.deepEqual(transaction, [await client.outboxJson(upload, { id: 7 }, { taskId: "t" })]);
    await client.close();
  });

  it("checks all jobs before the first insert, and inserts them one after another", async () => {
    const events: string[] = [];
    const client = new JobClient({
      async outbox(_transaction, row) {
        events.push(`begin ${ids([row])}`);
        await new Promise(setImmediate);
        events.push("end");
      },
    });
    const invalid = prepareJob(upload, { id: 3 }, { retries: -1 });
    await assert.rejects(client.submitMany([...uploads(1, 2), invalid], { transaction: {} }), { fields: ["retry.retries_max"] });
    assert.equal(await client.submitMany(uploads(4, 5), { transaction: {} }), undefined);
    assert.deepEqual(events, ["begin 4", "end", "begin 5", "end"]);
  });

  it("rejects with the function's error, which no middleware can retry, and records nothing", async () => {
    const [transport, error] = [new RecordingTransport(), new Error("the transaction is aborted")];
    const inserts: string[] = [];
    const retry: SubmitMiddleware = (job, next) => next(job).catch(() => next(job));
    const client = new JobClient({ transport, middleware: [retry], outbox: (_, row) => Promise.reject(inserts.push(row) && error) });
    await assert.rejects(client.submitMany(uploads(1, 2), { transaction: {} }), (thrown) => thrown === error);
    assert.deepEqual([ids(inserts), transport.jobs], [[1], []]);
  });

  it("inserts no row for a job that middleware drops", async () => {
    const client = outboxClient({ middleware: [async () => ({ jobId: "1.0", outcome: "EXISTS", revision: 1, unchanged: true })] });
    const transaction: string[] = [];
    await client.submit(upload, { id: 7 }, { transaction });
    assert.deepEqual(transaction, []);
    await assert.rejects(client.outboxJson(upload, { id: 7 }), /exactly one job/);
  });

  it("never becomes a direct submit, and rejects the options of a request", async () => {
    const transport = new RecordingTransport();
    const transaction: string[] = [];
    const mistakes: [JobClient, object, object][] = [
      [new JobClient(), { transaction }, { reason: "INVALID_ARGUMENT", message: /^outbox: / }],
      [outboxClient({ transport }), { transaction: null }, { fields: ["transaction"] }],
      [outboxClient({ transport }), { transaction: undefined }, { fields: ["transaction"] }],
      [outboxClient(), { transaction, requestId: "r" }, { fields: ["requestId"], message: /submitted exactly once/ }],
      [outboxClient(), { transaction, requestTimeout: "1s" }, { fields: ["requestTimeout"], message: /sends no request/ }],
      [outboxClient(), { transaction, signal: AbortSignal.abort() }, { name: "AbortError" }],
    ];
    for (const [client, options, expected] of mistakes) {
      await assert.rejects(client.submit(upload, { id: 7 }, options), expected);
      await assert.rejects(client.submitMany(uploads(7), options), expected);
    }
    assert.throws(() => prepareJob(upload, { id: 7 }, { transaction } as object), /pass it to submit or submitMany/);
    await assert.rejects(outboxClient().outboxJson(upload, { id: 7 }, { requestId: "r" } as object), /requestId/);
    assert.deepEqual([transaction, transport.jobs], [[], []]);
  });

  it("is recorded with its transaction, and runs with its failure handler", async () => {
    const transport = new RecordingTransport();
    const [first, second]: [string[], string[]] = [[], []];
    await outboxClient({ transport }).submit(upload, { id: 1 }, { transaction: first, taskId: "😀".repeat(256) });
    const plain = new JobClient({ transport });
    await plain.submitMany(uploads(2), { transaction: second });
    await plain.submit(upload, { id: 3 });
    await assert.rejects(plain.submit(upload, { id: 4 }, { transaction: second, reclaimsMax: 1001 }), { fields: ["reclaims_max"] });
    const named = (await transport.jobsOf(upload)).map((job) => [first, second, undefined].indexOf(job.transaction as string[]));
    assert.deepEqual([named, ids(first)], [[0, 1, 2], [1]]);

    const failures: [number, RunFailure][] = [];
    const worker = new Worker()
      .handle(upload, () => Promise.reject(new RangeError("no codec")))
      .handleFailure(upload, (job, failure) => failures.push([job.payload.id, failure]));
    await transport.run(worker);
    assert.deepEqual(
      failures.map(([id, { message, error }]) => [id, message, error.includes("\n")]),
      [1, 2, 3].map((id) => [id, "RangeError: no codec", true]),
    );
  });
});

describe("an outbox row", () => {
  const post = (body: string) =>
    fetch(`http://${process.env.RAFTSMAN_ADDR}/v1/jobs`, { method: "POST", headers: { "content-type": "application/json" }, body });

  it("shows a text payload, which reaches the worker byte for byte", async (t) => {
    const { client, newWorker } = fixture(t);
    const received = new Map<string, Buffer>();
    await newWorker()
      .handle(raw, (job) => void received.set(job.jobId, Buffer.from(job.payload)))
      .start();
    const deep = "[".repeat(500) + "]".repeat(500);
    const embedded = ['{"b":1, "1":2.0,"b":9007199254740993}', '[1e999,\n"订单", "$&"]', '{"half":"\\ud800"}', deep];
    const quoted = ["", "null", "17", '"quoted"', " {}", "[]\n", "\ufeff{}", '{"a":NaN}', '{"a":1},"priority":{}', "订\0单"];
    const cases: [Buffer, string][] = [
      ...embedded.map((text): [Buffer, string] => [Buffer.from(text), `"payload":${text}`]),
      ...quoted.map((text): [Buffer, string] => [Buffer.from(text), `"payload":${JSON.stringify(text)}`]),
      [Buffer.from([0x7b, 0xff, 0x7d]), '"payload_base64":"e/99"'],
    ];
    for (const [payload, shown] of cases) {
      const row = await client.outboxJson(raw, payload);
      assert.ok(row.includes(shown) && row.split('"payload').length === 2, row);
      const response = await post(row);
      assert.ok(response.ok, row);
      const { job_id } = (await response.json()) as { job_id: string };
      await client.job(job_id).wait();
      assert.deepEqual(received.get(job_id), payload);
    }
  });

  it("is rejected beyond each limit with the field that the cluster names, and accepted at the limit", async (t) => {
    const { client } = fixture(t);
    const [chars, bytes] = [(count: number) => "😀".repeat(count), (count: number) => "é".repeat(count / 2) + "x".repeat(count % 2)];
    const entries = (count: number) => Object.fromEntries(Array.from({ length: count }, (_, index) => [`p${index}`, ""]));
    const [days30, years10] = [30 * 86_400_000, 3660 * 86_400_000];
    type Job = JobOptions & { kind?: string; size?: number };
    // Each function returns a job at a limit for 0, and a job beyond it for 1.
    const limits: ((excess: number) => Job)[] = [
      (n) => ({ size: 2 ** 20 + n }),
      (n) => ({ taskId: chars(256 + n) }),
      (n) => ({ taskId: n ? "a\u0085" : "a\u00a0\u200b\u2028" }),
      (n) => ({ taskId: chars(1).slice(n) }),
      (n) => ({ kind: chars(64 + n) }),
      (n) => ({ nodeGroup: chars(64 + n) }),
      (n) => ({ nodeGroup: chars(1 - n) }),
      (n) => ({ contentType: "x".repeat(65 * n) }),
      (n) => ({ owner: chars(64 + n) }),
      (n) => ({ feedbackGroup: chars(64 + n) }),
      (n) => ({ description: bytes(1024 + n) }),
      (n) => ({ description: chars(1).slice(n) }),
      (n) => ({ stickyKey: bytes(256 + n) }),
      (n) => ({ labels: Object.fromEntries(Object.keys(entries(8 + n)).map((name) => [name, "x"])) }),
      (n) => ({ params: entries(64), secretParams: Object.fromEntries(Object.entries(entries(128 + n)).slice(64)) }),
      (n) => ({ secretParams: { a: bytes(65_535 + n) } }),
      (n) => ({ tags: [...Object.keys(entries(16 + n)), "p0"] }),
      (n) => ({ tags: ["a", chars(64 + n)] }),
      (n) => ({ tags: [chars(1 - n)] }),
      (n) => ({ gate: { name: chars(64 + n), concurrency: 1 } }),
      (n) => ({ gate: { name: "g", concurrency: 1 }, gateKey: bytes(256 + n) }),
      (n) => ({ gate: { name: "g", concurrency: 1 }, gateKey: "\n".repeat(n) }),
      (n) => (n ? { gateKey: "k" } : {}),
      (n) => ({ taskId: "d1", debounce: 1 - n }),
      (n) => ({ taskId: "d2", debounce: { delay: "0.29s", maxWait: 290 - n } }),
      (n) => ({ taskId: "d3", debounce: "1s", delay: n ? "1s" : undefined }),
      (n) => ({ taskId: "d4", debounce: "1s", onConflict: n ? "REJECT" : "REPLACE" }),
      (n) => ({ retries: 10_000 + n }),
      (n) => ({ retries: n, atMostOnce: true }),
      (n) => ({ backoff: days30 + n }),
      (n) => ({ backoff: { initial: 1 - n } }),
      (n) => ({ backoff: { initial: days30 + n } }),
      (n) => ({ backoff: { initial: "2s", max: 2000 - n } }),
      (n) => ({ backoff: { initial: "2s", jitterPercent: 100 + n } }),
      (n) => ({ reclaimsMax: 1000 + n }),
      (n) => ({ reclaimsMax: 0 - n }),
      (n) => ({ priority: 2 ** 31 - 1 + n }),
      (n) => ({ failureHandler: chars(64 + n) }),
      ...["raw", "sh", "raftsman.http"].map((kind) => (n: number) => ({ failureHandler: n ? kind : "" })),
      (n) => ({ timeout: 1 - n }),
      (n) => ({ timeout: years10 + n }),
      (n) => ({ startDeadline: 1 - n }),
      (n) => ({ delay: n ? "soon" : "1 hour 30 min" }),
      (n) => ({ every: years10 + n }),
      (n) => ({ every: "1d", misfireAfter: years10 + n }),
      (n) => ({ every: "1d", spread: 86_400_000 + n }),
      (n) => ({ every: "1d", notify: { noSuccessFor: 1 - n } }),
      (n) => ({ notify: { finishWithin: 1 - n } }),
      (n) => ({ notify: { runningLongerThan: 1 - n } }),
    ];
    const verdict = (call: Promise<unknown>) =>
      call.then(
        () => "accepted",
        ({ reason, fields }: CallError) => `${reason} ${fields}`,
      );
    for (const limit of limits) {
      for (const excess of [0, 1]) {
        const { kind = "raw", size = 0, ...options } = limit(excess);
        const job = [defineJob(kind, { payloadCodec: bytesCodec }), Buffer.alloc(size), options] as const;
        const [ofRow, ofCluster] = [await verdict(client.outboxJson(...job)), await verdict(client.submit(...job))];
        assert.deepEqual([ofRow, ofRow === "accepted"], [ofCluster, excess === 0], `${limit} for ${excess}: ${ofRow}, not ${ofCluster}`);
      }
    }
  });

  it("is rejected if it is larger than the cluster reads", async () => {
    const steps = Array.from({ length: 13 }, (_, index) => step(`s${index}`, raw, { payload: Buffer.alloc(2 ** 20) }));
    await assert.rejects(new JobClient().outboxJson(defineJob("flow"), undefined, { steps }), { fields: ["job"] });
  });
});

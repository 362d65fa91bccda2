import assert from "node:assert/strict";
import { it, type TestContext } from "node:test";
import { SpanStatusCode, trace } from "@opentelemetry/api";
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-node";
import pg from "pg";
import { CallError, defineJob, Failed, JobClient } from "raftsman";
import { enqueue, OUTBOX_TABLE, relay } from "./recipes/outbox.js";
import { traceExecutions, traceSubmits } from "./recipes/tracing.js";
import { collect, fixture } from "./support.js";

/** Opens a connection that has its own empty outbox, as a temporary table. */
async function database(t: TestContext): Promise<pg.Client> {
  const db = new pg.Client(process.env.DATABASE_URL);
  await db.connect();
  t.after(() => db.end());
  await db.query("SET search_path = pg_temp");
  await db.query(OUTBOX_TABLE);
  return db;
}

/** A client whose process dies when the cluster has responded. */
const dyingClient = () => new JobClient({ middleware: [(job, next) => next(job).finally(() => Promise.reject(new Error("killed")))] });

it("the outbox submits a committed row once, and a rolled-back row never", async (t) => {
  const { client, newWorker, nodeGroup } = fixture(t);
  const db = await database(t);
  const ship = defineJob<{ order: string }>("ship", { nodeGroup });
  const shipped: string[] = [];
  await newWorker()
    .handle(ship, (job) => shipped.push(job.payload.order))
    .start();
  for (const end of ["ROLLBACK", "COMMIT"]) {
    await db.query("BEGIN");
    await enqueue(db, ship, { order: end });
    await db.query(end);
  }
  // This relay dies between the submit and the delete, and its job finishes before the next relay starts.
  const dying = new JobClient({
    middleware: [
      async (job, next) => {
        await client.job((await next(job)).jobId).wait();
        throw new Error("killed");
      },
    ],
  });
  await assert.rejects(relay(db, dying, ship), /killed/);
  assert.deepEqual([await relay(db, client, ship), await relay(db, client, ship)], [1, 0]);
  const jobs = await collect(client.list({ nodeGroup, states: ["WAITING", "READY", "EXECUTING", "SUCCEEDED"] }));
  assert.deepEqual([shipped, jobs.length], [["COMMIT"], 1]);
});

it("the outbox submits a row once although a deployment changes the job's defaults", async (t) => {
  const { client, nodeGroup } = fixture(t);
  const db = await database(t);
  const [before, after] = [defineJob<number>("ship", { nodeGroup }), defineJob<number>("ship", { nodeGroup, retries: 1 })];
  await enqueue(db, before, 1);
  await assert.rejects(relay(db, dyingClient(), before), /killed/);
  await relay(db, client, after);
  assert.deepEqual([(await db.query("SELECT FROM outbox")).rowCount, (await collect(client.list({ nodeGroup }))).length], [0, 1]);
});

it("the outbox submits a rejected row once its gate exists", async (t) => {
  const { client, nodeGroup } = fixture(t);
  const db = await database(t);
  const ship = defineJob<number>("ship", { nodeGroup, gate: "carrier" });
  await enqueue(db, ship, 1);
  assert.deepEqual([await relay(db, client, ship), await relay(db, client, ship)], [1, 0]);
  assert.match((await db.query("SELECT error FROM outbox")).rows[0].error, /GATE_NOT_FOUND/);
  await client.gates().set("carrier", { concurrency: 1 });
  await db.query("UPDATE outbox SET due = now()");
  await relay(db, client, ship);
  assert.deepEqual([(await db.query("SELECT FROM outbox")).rowCount, (await collect(client.list({ nodeGroup }))).length], [0, 1]);
});

it("the outbox keeps a row whose key has stored a rejection that no relay recorded", async (t) => {
  const { client, nodeGroup } = fixture(t);
  const db = await database(t);
  const [before, after] = [defineJob<number>("ship", { nodeGroup, gate: "missing" }), defineJob<number>("ship", { nodeGroup })];
  await enqueue(db, before, 1);
  await assert.rejects(relay(db, dyingClient(), before), /killed/);
  await relay(db, client, after);
  await db.query("UPDATE outbox SET due = now()");
  await relay(db, client, after);
  assert.deepEqual([(await db.query("SELECT FROM outbox")).rowCount, (await collect(client.list({ nodeGroup }))).length], [0, 1]);
});

it("the outbox encodes like a submit, and an invalid row blocks no other", async (t) => {
  const { client, nodeGroup } = fixture(t);
  const db = await database(t);
  const ship = defineJob<unknown>("ship", { nodeGroup, validate: (value) => (value === "bad" ? assert.fail("no such order") : value) });
  await assert.rejects(enqueue(db, ship, { order: Promise.resolve(1) }), /Promise/);
  for (const payload of ["bad", undefined]) await enqueue(db, ship, payload);
  await relay(db, client, ship);
  assert.match((await db.query("SELECT error FROM outbox")).rows[0].error, /no such order/);
  assert.equal((await collect(client.list({ nodeGroup }))).length, 1);
});

it("the outbox pauses the kind of a full node group, and no other", async (t) => {
  let isFull = true;
  const busy = new CallError("BUSY", "the node group is full", true, false);
  const { client, nodeGroup } = fixture(t, {
    middleware: [(job, next) => (isFull && job.kind === "mail" ? Promise.reject(busy) : next(job))],
  });
  const db = await database(t);
  const [mail, ship] = [defineJob<number>("mail"), defineJob<number>("ship")];
  for (const job of [mail, mail, ship]) await enqueue(db, job, 1);
  assert.deepEqual([await relay(db, client, mail), await relay(db, client, ship), await relay(db, client, mail)], [1, 1, 0]);
  isFull = false;
  await db.query("UPDATE outbox SET due = now()");
  assert.deepEqual([await relay(db, client, mail), (await collect(client.list({ nodeGroup }))).length], [2, 3]);
});

it("the OpenTelemetry middleware links the job's span to the submitter's", async (t) => {
  const exporter = new InMemorySpanExporter();
  new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
  const { client, newWorker } = fixture(t, { middleware: [traceSubmits] });
  const traced = defineJob("traced");
  await newWorker({ middleware: [traceExecutions] })
    .handle(traced, () => Promise.reject(new Failed("no")))
    .start();
  const parent = await trace.getTracer("test").startActiveSpan("request", async (span) => {
    await (await client.submit(traced)).wait();
    return span.spanContext();
  });
  const [span] = exporter.getFinishedSpans();
  assert.deepEqual(
    [span?.spanContext().traceId, span?.parentSpanContext?.spanId, span?.status.code],
    [parent.traceId, parent.spanId, SpanStatusCode.ERROR],
  );
});

import assert from "node:assert/strict";
import { it } from "node:test";
import { SpanStatusCode, trace } from "@opentelemetry/api";
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-node";
import pg from "pg";
import { defineJob, Failed, JobClient } from "raftsman";
import { enqueue, OUTBOX_TABLE, relay } from "./recipes/outbox.js";
import { traceExecutions, traceSubmits } from "./recipes/tracing.js";
import { collect, fixture } from "./support.js";

it("the outbox submits a committed row once, and a rolled-back row never", async (t) => {
  const { client, newWorker, nodeGroup } = fixture(t);
  const db = new pg.Client(process.env.DATABASE_URL);
  await db.connect();
  t.after(() => db.end());
  await db.query(OUTBOX_TABLE);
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

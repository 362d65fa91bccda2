import assert from "node:assert/strict";
import { it } from "node:test";
import { SpanStatusCode, trace } from "@opentelemetry/api";
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-node";
import type { ClientBase } from "pg";
import { defineJob, Failed } from "raftsman";
import * as outbox from "./recipes/outbox.js";
import { traceExecutions, traceSubmits } from "./recipes/tracing.js";
import { fixture } from "./support.js";

it("the outbox recipe inserts a row, and its test needs no server", async () => {
  const statements: [string, string][] = [];
  const db = { query: async (sql: string, [row]: [string]) => statements.push([sql, JSON.parse(row).kind]) } as unknown as ClientBase;
  await outbox.shipOnCommit(outbox.client, db, "7");
  assert.ok(await outbox.recordInTest(db));
  assert.deepEqual(statements, [["INSERT INTO raftsman_outbox (job) VALUES ($1)", "ship"]]);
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

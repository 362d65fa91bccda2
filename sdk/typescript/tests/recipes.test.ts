import assert from "node:assert/strict";
import { it } from "node:test";
import { SpanStatusCode, trace } from "@opentelemetry/api";
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-node";
import { defineJob, Failed } from "raftsman";
import { traceExecutions, traceSubmits } from "./recipes/tracing.js";
import { fixture } from "./support.js";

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

import { context, propagation, ROOT_CONTEXT, SpanKind, SpanStatusCode, trace } from "@opentelemetry/api";
import { type ExecutionMiddleware, Parked, type SubmitMiddleware, type TraceContext } from "raftsman";

/** For the client: sends the active span's context with each job. */
export const traceSubmits: SubmitMiddleware = (job, next) => {
  const carrier: Partial<TraceContext> = {};
  propagation.inject(context.active(), carrier);
  const { traceparent, tracestate } = carrier;
  return next(traceparent ? { ...job, options: { ...job.options, trace: { traceparent, tracestate } } } : job);
};

/** For the worker: runs each job in a span whose parent is the submitter's span. */
export const traceExecutions: ExecutionMiddleware = (job, next) => {
  const parent = propagation.extract(ROOT_CONTEXT, job.trace ?? {});
  return trace.getTracer("raftsman").startActiveSpan(job.kind, { kind: SpanKind.CONSUMER }, parent, async (span) => {
    try {
      return await next();
    } catch (error) {
      if (!(error instanceof Parked)) span.setStatus({ code: SpanStatusCode.ERROR, message: String(error) });
      throw error;
    } finally {
      span.end();
    }
  });
};

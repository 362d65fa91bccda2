package io.github.raftsman.opentelemetry;

import io.github.raftsman.Action;
import io.github.raftsman.Job;
import io.github.raftsman.JobContext;
import io.github.raftsman.JobMiddleware;
import io.github.raftsman.JobRunner;
import io.github.raftsman.Result;
import io.github.raftsman.SubmittedJob;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanKind;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.api.trace.Tracer;
import io.opentelemetry.api.trace.propagation.W3CTraceContextPropagator;
import io.opentelemetry.context.Context;
import io.opentelemetry.context.Scope;
import io.opentelemetry.context.propagation.TextMapGetter;
import io.opentelemetry.context.propagation.TextMapPropagator;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;

/**
 * Middleware that creates a producer span for each submit and a consumer span for each execution, and connects them
 * through the job's W3C trace context. A periodic job gets no trace context, so that each of its runs starts a trace.
 */
public final class JobTracing implements JobMiddleware {
    private static final TextMapPropagator W3C = W3CTraceContextPropagator.getInstance();

    private static final TextMapGetter<JobContext> HEADERS = new TextMapGetter<JobContext>() {
        // The application may have an older OpenTelemetry, in which this method is abstract.
        @Override
        @SuppressWarnings("deprecation")
        public Iterable<String> keys(JobContext job) {
            return W3C.fields();
        }

        @Override
        public String get(JobContext job, String key) {
            return key.equals("traceparent") ? job.traceparent() : job.tracestate();
        }
    };

    private final Tracer tracer;

    /**
     * Creates the middleware.
     *
     * @param openTelemetry the application's instance
     */
    public JobTracing(OpenTelemetry openTelemetry) {
        this.tracer = openTelemetry.getTracer("io.github.raftsman");
    }

    @Override
    public List<SubmittedJob> submit(List<Job> jobs, Function<List<Job>, List<SubmittedJob>> next) {
        Span span = tracer.spanBuilder(jobs.size() == 1 ? "send " + jobs.get(0).kind() : "send")
                .setSpanKind(SpanKind.PRODUCER)
                .setAttribute("messaging.system", "raftsman")
                .startSpan();
        Scope scope = span.makeCurrent();
        try {
            Map<String, String> headers = new HashMap<>();
            W3C.inject(Context.current(), headers, Map::put);
            List<Job> traced = new ArrayList<>();
            for (Job job : jobs) {
                boolean isUnchanged = headers.isEmpty() || job.traceparent() != null || job.isPeriodic();
                traced.add(isUnchanged ? job : job.trace(headers.get("traceparent"), headers.get("tracestate")));
            }
            return next.apply(traced);
        } catch (Exception e) {
            // The insert into an outbox can throw a checked exception.
            span.recordException(e).setStatus(StatusCode.ERROR);
            throw e;
        } finally {
            scope.close();
            span.end();
        }
    }

    @Override
    public Result execute(JobContext job, JobRunner next) throws Exception {
        Span span = tracer.spanBuilder("process " + job.kind())
                .setParent(W3C.extract(Context.root(), job, HEADERS))
                .setSpanKind(SpanKind.CONSUMER)
                .setAttribute("messaging.system", "raftsman")
                .setAttribute("messaging.destination.name", job.nodeGroup())
                .setAttribute("messaging.message.id", job.runId())
                .setAttribute("raftsman.attempt", job.attempt())
                .startSpan();
        Scope scope = span.makeCurrent();
        try {
            Result result = next.run(job);
            if (result.isParked()) {
                span.setAttribute("raftsman.parked", true);
            } else if (result.action() != Action.EXECUTE_SUCCESS) {
                span.setStatus(StatusCode.ERROR, result.action().name());
            }
            return result;
        } catch (Exception | Error e) {
            span.recordException(e)
                    .setStatus(StatusCode.ERROR, Result.actionOf(e).name());
            throw e;
        } finally {
            scope.close();
            span.end();
        }
    }
}

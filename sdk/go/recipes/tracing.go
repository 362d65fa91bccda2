// Package recipes has code to copy into an application. It is a separate module, so that the SDK itself has no dependencies.
package recipes

import (
	"context"
	"errors"

	raftsman "github.com/raftsman/raftsman/sdk/go"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// InjectTrace is submit middleware that passes the current OpenTelemetry span to the jobs.
func InjectTrace(next raftsman.SubmitFunc) raftsman.SubmitFunc {
	return func(ctx context.Context, batch *raftsman.Batch) ([]raftsman.SubmitResult, error) {
		carrier := propagation.MapCarrier{}
		propagation.TraceContext{}.Inject(ctx, carrier)
		for i, request := range batch.Requests {
			// A trace that was set in the options takes precedence.
			if len(carrier) > 0 && request.Trace == raftsman.TraceFrom(ctx) {
				batch.Requests[i].Trace = raftsman.TraceContext{Traceparent: carrier["traceparent"], Tracestate: carrier["tracestate"]}
			}
		}
		return next(ctx, batch)
	}
}

// TraceJobs returns middleware that runs each job in a child of the submitter's span.
func TraceJobs(tracer trace.Tracer) raftsman.Middleware {
	return func(next raftsman.Handler) raftsman.Handler {
		return func(ctx context.Context, job *raftsman.Execution) ([]byte, error) {
			carrier := propagation.MapCarrier{"traceparent": job.Trace.Traceparent, "tracestate": job.Trace.Tracestate}
			ctx = propagation.TraceContext{}.Extract(ctx, carrier)
			ctx, span := tracer.Start(ctx, job.Kind, trace.WithSpanKind(trace.SpanKindConsumer))
			defer span.End()
			result, err := next(ctx, job)
			if err != nil && !errors.Is(err, raftsman.ErrParked) {
				span.SetStatus(codes.Error, err.Error())
			}
			return result, err
		}
	}
}

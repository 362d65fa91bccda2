package raftsman

import "context"

// TraceContext is a W3C trace context.
type TraceContext struct {
	Traceparent string `json:"traceparent,omitempty"` // The value of the traceparent header.
	Tracestate  string `json:"tracestate,omitempty"`  // The value of the tracestate header.
}

type traceKey struct{}

// WithTrace returns a context whose submits carry trace, unless they set [Options.Trace]. The context of a job already has the trace
// context of its submit. An empty trace stops the propagation.
func WithTrace(ctx context.Context, trace TraceContext) context.Context {
	return context.WithValue(ctx, traceKey{}, trace)
}

// TraceFrom returns the trace context of ctx, or the zero value if it has none.
func TraceFrom(ctx context.Context) TraceContext {
	trace, _ := ctx.Value(traceKey{}).(TraceContext)
	return trace
}

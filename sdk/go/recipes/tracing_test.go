package recipes

import (
	"context"
	"testing"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
	"github.com/raftsman/raftsman/sdk/go/raftsmantest"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

func TestTracing(t *testing.T) {
	cluster := raftsmantest.NewCluster(t)
	recorder := tracetest.NewSpanRecorder()
	tracer := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder)).Tracer("test")
	client := cluster.Client(t, InjectTrace)
	tracker := raftsman.NewTaskTracker(client, "traced")
	tracker.Middleware = []raftsman.Middleware{TraceJobs(tracer)}
	countdown := raftsman.Define[int, int]("countdown", raftsman.Options{NodeGroup: "traced"})
	raftsman.AddWorker(tracker, countdown, func(ctx context.Context, _ *raftsman.Execution, n int) (int, error) {
		if n == 0 {
			return 0, raftsman.Failed("the end")
		}
		return countdown.Run(ctx, client, n-1)
	})
	raftsmantest.Start(t, tracker)

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	ctx, root := tracer.Start(ctx, "request")
	_, err := countdown.Run(ctx, client, 1)
	root.End()
	spans := recorder.Ended()
	if err == nil || len(spans) != 3 {
		t.Fatalf("got %d spans and the error %v", len(spans), err)
	}
	for i, span := range spans[:2] {
		if span.Parent().SpanID() != spans[i+1].SpanContext().SpanID() || span.Status().Code != codes.Error {
			t.Errorf("span %d has the parent %v and the status %v", i, span.Parent().SpanID(), span.Status())
		}
	}
}

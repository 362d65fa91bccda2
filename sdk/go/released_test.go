// Programs that were written for the first release must keep compiling and working. Do not adapt these tests to the API.

package raftsman_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

func TestReleasedQuickStart(t *testing.T) {
	t.Parallel()
	ended, err := raftsman.Run(raftsman.Job{TaskID: "first", NodeGroup: "default", Kind: "echo", Payload: []byte("hello")})
	equal(t, err, nil)
	equal(t, ended, raftsman.Ended{State: "SUCCEEDED", Result: []byte("hello")})
}

func TestReleasedTaskTracker(t *testing.T) {
	f := setUp(t)
	client, ready := raftsman.New(""), make(chan struct{})
	var handler raftsman.Handler = func(_ context.Context, job *raftsman.Execution) ([]byte, error) {
		job.Log("INFO", job.ID+job.RunID+job.JobID+job.TaskID+job.Kind+job.WhyStopped())
		job.Progress(1, 2)
		switch {
		case job.Params["do"] == "fail":
			return nil, raftsman.Failed("no such order")
		case job.Params["do"] == "panic":
			panic("broken")
		case job.Attempt == 1:
			return nil, raftsman.Later(time.Millisecond, "busy")
		}
		return job.Payload(), nil
	}
	tracker := raftsman.TaskTracker{
		Client: client, NodeGroup: f.group, Identity: "w1", Slots: 2, Handlers: map[string]raftsman.Handler{"k": handler},
		Ready: func() { close(ready) },
	}
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	stopped := make(chan error)
	go func() { stopped <- tracker.Run(ctx) }()
	receive(t, ready)
	for do, want := range map[string]raftsman.Ended{
		"work":  {State: "SUCCEEDED", Result: []byte{0, 255}},
		"fail":  {State: "FAILED", Error: "no such order"},
		"panic": {State: "DEAD", Error: "panic: broken"},
	} {
		submitted := must(client.Submit(f.ctx, raftsman.Job{
			TaskID: do, NodeGroup: f.group, Kind: "k", Payload: []byte{0, 255}, Params: map[string]string{"do": do}, Priority: 5,
			Retry: &raftsman.Retry{Max: 1, Fixed: "1ms"}, OnConflict: "REJECT", Feedback: true, FeedbackGroup: f.group,
		}))
		equal(t, submitted.Outcome, "ACCEPTED")
		equal(t, must(client.Result(f.ctx, submitted.JobID)), want)
	}
	stop()
	equal(t, receive(t, stopped), nil)
}

func TestReleasedClient(t *testing.T) {
	f := setUp(t)
	client := raftsman.New(cluster.Addresses)
	job := raftsman.Job{TaskID: "later", NodeGroup: f.group, Kind: "k", Delay: "5 min", Retry: &raftsman.Retry{Max: 1, Fixed: "2 min"}}
	submitted := must(client.Submit(f.ctx, job))
	info := must(client.Job(submitted.JobID).Get(f.ctx))
	equal(t, info.State, "WAITING")
	contains(t, string(info.Spec.Raw), `"120s"`)
	equal(t, must(client.Cancel(f.ctx, submitted.JobID)), "CANCELLED")

	_, err := client.Submit(f.ctx, raftsman.Job{TaskID: "t", NodeGroup: f.group, Kind: "k", Cron: &raftsman.Cron{Expression: "never"}})
	failure, ok := err.(*raftsman.Error)
	equal(t, ok, true)
	equal(t, []any{failure.Reason, failure.Fields, failure.Retryable, failure.MaybeDone},
		[]any{"INVALID_ARGUMENT", []string{"cron.expression"}, false, false})
}

func TestReleasedValues(t *testing.T) {
	var outcome *raftsman.Outcome
	equal(t, errors.As(raftsman.Later(time.Second, "busy"), &outcome), true)
	equal(t, *outcome, raftsman.Outcome{Action: "EXECUTE_LATER", After: time.Second, Why: "busy"})
	equal(t, string(must(json.Marshal(raftsman.Who{NodeGroup: "g", Identity: "i", Start: 1}))),
		`{"node_group":"g","identity":"i","start_number":1}`)
	equal(t, string(must(json.Marshal(raftsman.Job{TaskID: "t", Delay: "1s"}))),
		`{"task_id":"t","node_group":"","kind":"","trigger_delay":"1s"}`)

	// Applications build executions in their own unit tests.
	job := &raftsman.Execution{Shown: json.RawMessage(`"text"`)}
	job.Log("INFO", "line")
	job.Progress(1, 2)
	equal(t, string(job.Payload())+job.WhyStopped(), "text")
}

// The conversion compiles only while Cron has exactly these fields, on which unkeyed literals depend.
var _ = raftsman.Cron(struct{ Expression, TimeZone string }{})

func TestReleasedTaskTrackerRunsWithoutHandlers(t *testing.T) {
	f := setUp(t)
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	tracker := raftsman.TaskTracker{Client: raftsman.New(""), NodeGroup: f.group, Ready: stop}
	equal(t, tracker.Run(ctx), nil)
}

func TestReleasedClientRetriesAnUntrustedCertificate(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancel(testContext(t))
	defer stop()
	var handshakes atomic.Int32
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		if handshakes.Add(1) == 3 {
			stop()
		}
		return nil, nil
	}}
	server.StartTLS()
	defer server.Close()
	_, err := raftsman.New(server.URL).Cancel(ctx, "1.0")
	equal(t, err.(*raftsman.Error).Retryable, true)
	equal(t, handshakes.Load(), 3)
}

func TestReleasedTaskTrackerStopsWhenItsTokenIsRevoked(t *testing.T) {
	t.Parallel()
	tracker := raftsman.TaskTracker{Client: raftsman.New(serveRevocation(t)), NodeGroup: "g"}
	equal(t, tracker.Run(testContext(t)).(*raftsman.Error).Reason, "UNAUTHENTICATED")
}

func TestReleasedJobContextOutlivesItsFunction(t *testing.T) {
	f := setUp(t)
	contexts, stopped := make(chan context.Context, 1), make(chan error)
	tracker := raftsman.TaskTracker{Client: raftsman.New(""), NodeGroup: f.group, Handlers: map[string]raftsman.Handler{
		"k": func(ctx context.Context, _ *raftsman.Execution) ([]byte, error) { contexts <- ctx; return nil, nil },
	}}
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	go func() { stopped <- tracker.Run(ctx) }()
	equal(t, must(raftsman.Run(raftsman.Job{TaskID: "t", NodeGroup: f.group, Kind: "k"})).State, "SUCCEEDED")
	stop()
	equal(t, receive(t, stopped), nil)
	equal(t, receive(t, contexts).Err(), nil)
}

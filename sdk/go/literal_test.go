// The behaviour of New, and of a TaskTracker or an Execution that is written as a struct literal.

package raftsman_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

func TestExecutionLiteralWorksWithoutACluster(t *testing.T) {
	// Applications build executions in their own unit tests.
	job := &raftsman.Execution{Shown: json.RawMessage(`"text"`)}
	job.Log("INFO", "line")
	job.Progress(1, 2)
	equal(t, string(job.Payload())+job.WhyStopped(), "text")
}

func TestTaskTrackerLiteralRunsWithoutHandlers(t *testing.T) {
	f := setUp(t)
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	tracker := raftsman.TaskTracker{Client: raftsman.New(""), NodeGroup: f.group, Ready: stop}
	equal(t, tracker.Run(ctx), nil)
}

func TestClientOfNewRetriesAnUntrustedCertificate(t *testing.T) {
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
	_, err := raftsman.New(server.URL).Job("1.0").Cancel(ctx, "")
	equal(t, err.(*raftsman.Error).Retryable, true)
	equal(t, handshakes.Load(), 3)
}

func TestTaskTrackerLiteralStopsWhenItsTokenIsRevoked(t *testing.T) {
	t.Parallel()
	tracker := raftsman.TaskTracker{Client: raftsman.New(serveRevocation(t)), NodeGroup: "g"}
	equal(t, tracker.Run(testContext(t)).(*raftsman.Error).Reason, "UNAUTHENTICATED")
}

func TestTaskTrackerLiteralKeepsTheJobContextAlive(t *testing.T) {
	f := setUp(t)
	contexts, stopped := make(chan context.Context, 1), make(chan error)
	tracker := raftsman.TaskTracker{Client: raftsman.New(""), NodeGroup: f.group, Handlers: map[string]raftsman.Handler{
		"k": func(ctx context.Context, _ *raftsman.Execution) ([]byte, error) { contexts <- ctx; return nil, nil },
	}}
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	go func() { stopped <- tracker.Run(ctx) }()
	job := must(f.client.SubmitRequest(f.ctx, raftsman.NewRequest("k", nil, raftsman.Options{NodeGroup: f.group})))
	equal(t, must(job.Wait(f.ctx)).State, "SUCCEEDED")
	stop()
	equal(t, receive(t, stopped), nil)
	equal(t, receive(t, contexts).Err(), nil)
}

package raftsman

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestSubmitWaitsOnlyForItsOwnKeyAndIsNotSentAfterItsDeadline(t *testing.T) {
	t.Parallel()
	arrived, respond := make(chan string, 4), make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(writer http.ResponseWriter, request *http.Request) {
		var job struct{ Kind string }
		_ = json.NewDecoder(request.Body).Decode(&job)
		if arrived <- job.Kind; job.Kind == "first" {
			<-respond
		}
		fmt.Fprint(writer, `{"job_id":"1.0"}`)
	}))
	defer server.Close()
	client := New(server.Listener.Addr().String())
	defer client.Close()
	submit := func(kind, taskID string, timeout time.Duration) error {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		_, err := client.SubmitRequest(ctx, NewRequest(kind, "", Options{TaskID: taskID, OnConflict: ConflictReplace}))
		return err
	}
	first := make(chan error)
	go func() { first <- submit("first", "a", time.Minute) }()
	<-arrived
	if err := submit("expired", "a", 20*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) || failureOf(err).MaybeDone {
		t.Errorf("the queued submit returned %#v", err)
	}
	err := submit("other", "b", time.Minute)
	close(respond)
	if err = errors.Join(err, <-first, submit("last", "a", time.Minute)); err != nil {
		t.Fatal(err)
	}
	if order := <-arrived + " " + <-arrived; order != "other last" {
		t.Errorf("the server received %s", order)
	}
}

// Situations that a dev cluster cannot produce quickly.

package raftsman_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
	"github.com/raftsman/raftsman/sdk/go/raftsmantest"
)

// leaderLevel is the limit without which a TaskTracker takes no jobs.
const leaderLevel = `"leader_level":21`

func serve(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

func TestEveryCallHonoursItsContext(t *testing.T) {
	t.Parallel()
	arrived := make(chan struct{})
	client := raftsman.New(serve(t, func(response http.ResponseWriter, request *http.Request) {
		_, _ = io.Copy(io.Discard, request.Body)
		arrived <- struct{}{}
		<-request.Context().Done()
	}))
	job := client.Job("1.0")
	for name, call := range map[string]func(context.Context) error{
		"submit":   func(ctx context.Context) error { _, err := echo.Submit(ctx, client, ""); return err },
		"wait":     func(ctx context.Context) error { _, err := job.Wait(ctx); return err },
		"list":     func(ctx context.Context) error { _, err := job.Logs().All(ctx); return err },
		"schedule": func(ctx context.Context) error { return client.RegisterSchedules(ctx, echo.Schedule("a", "", hourly)) },
	} {
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan error)
		go func(call func(context.Context) error) { done <- call(ctx) }(call)
		receive(t, arrived)
		cancel()
		var failure *raftsman.Error
		err := receive(t, done)
		equal(t, errors.Is(err, context.Canceled) && errors.As(err, &failure), true)
		equal(t, failure.MaybeDone, name == "submit" || name == "schedule")
	}
}

func TestCountsHaveEachFinalState(t *testing.T) {
	t.Parallel()
	client := raftsman.New(serve(t, func(response http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(response, `{"total":{"succeeded":1,"failed":2,"dead":3,"cancelled":4,"skipped":5}}`)
	}))
	counts, err := client.Group("mail").Counts(context.Background())
	check(err)
	equal(t, counts, raftsman.GroupCounts{Succeeded: 1, Failed: 2, Dead: 3, Cancelled: 4, Skipped: 5})
}

func TestGeneratedTaskIDsAndKeysAscend(t *testing.T) {
	t.Parallel()
	const submits = 50
	ids := make(chan string, 2*submits)
	client := raftsman.New(serve(t, func(response http.ResponseWriter, request *http.Request) {
		var job struct {
			TaskID string `json:"task_id"`
		}
		check(json.NewDecoder(request.Body).Decode(&job))
		ids <- job.TaskID
		ids <- request.Header.Get("Idempotency-Key")
		fmt.Fprint(response, `{"job_id":"1.0","outcome":"ACCEPTED"}`)
	}))
	layout := regexp.MustCompile(`^[0-9a-f]{12}7[0-9a-f]{3}[89ab][0-9a-f]{15}$`)
	previous := fmt.Sprintf("%012x", time.Now().UnixMilli())
	for range submits {
		must(echo.Submit(testContext(t), client, ""))
		for _, id := range []string{receive(t, ids), receive(t, ids)} {
			if !layout.MatchString(id) || id <= previous {
				t.Fatalf("%s is not a UUIDv7 that sorts after %s", id, previous)
			}
			previous = id
		}
	}
}

// After a timeout, the submit would go to the follower, which is next in the list and rejects it.
func TestWaitingRequestMovesToTheNewLeader(t *testing.T) {
	t.Parallel()
	keys := make(chan string, 2)
	frozen := serve(t, func(_ http.ResponseWriter, request *http.Request) {
		_, _ = io.Copy(io.Discard, request.Body)
		keys <- request.Header.Get("Idempotency-Key")
		<-request.Context().Done()
	})
	leader := serve(t, func(response http.ResponseWriter, request *http.Request) {
		keys <- request.Header.Get("Idempotency-Key")
		fmt.Fprint(response, `{"job_id":"7.0"}`)
	})
	follower := serve(t, func(response http.ResponseWriter, request *http.Request) {
		if request.URL.Path != "/v1/leadership" || request.Header.Get("Authorization") != "Bearer secret" {
			response.WriteHeader(http.StatusBadRequest)
			return
		}
		response.Header().Set("x-raftsman-leader", "any")
		for i, address := range []string{frozen, leader} {
			const event = "data: {\"available\":{\"leader\":{\"client_address\":%q},\"term\":%d}}\n\n"
			fmt.Fprintf(response, event, strings.TrimPrefix(address, "http://"), i+1)
		}
		response.(http.Flusher).Flush()
		// The server's cleanup waits for this handler, so the test also shows that Close ends the subscription.
		<-request.Context().Done()
	})
	client := must(raftsman.NewClient(raftsman.Config{Addresses: frozen + "," + follower + "," + leader, Token: "secret"}))
	defer client.Close()
	job, err := echo.Submit(testContext(t), client, "")
	equal(t, err, nil)
	equal(t, job.ID, "7.0")
	equal(t, receive(t, keys), receive(t, keys))
}

func TestProxyPageIsNeitherAMissingJobNorAnEmptyList(t *testing.T) {
	t.Parallel()
	var lists atomic.Int32
	client := raftsman.New(serve(t, func(response http.ResponseWriter, request *http.Request) {
		if request.URL.Path != "/v1/jobs" {
			http.NotFound(response, request)
		} else if lists.Add(1) == 1 {
			fmt.Fprint(response, `{"status":{"jobs":"ok"}}`)
		} else {
			fmt.Fprint(response, `{"jobs":[{"job_id":"1.0"}]}`)
		}
	}))
	_, err := client.Job("1.0").Terminate(testContext(t), "")
	contains(t, err, "status 404")
	equal(t, len(must(client.Jobs(raftsman.JobFilter{}).All(testContext(t)))), 1)
}

func TestRequestTimeoutEndsTheRetries(t *testing.T) {
	t.Parallel()
	address := serve(t, func(response http.ResponseWriter, _ *http.Request) { response.WriteHeader(http.StatusBadGateway) })
	client := must(raftsman.NewClient(raftsman.Config{Addresses: address, RequestTimeout: 200 * time.Millisecond}))
	_, err := echo.Submit(context.Background(), client, "")
	equal(t, errors.Is(err, raftsman.ErrUnavailable) && errors.Is(err, context.DeadlineExceeded), true)
}

// serveJobs dispatches executions with the first poll, and sends the bodies of completions and returns to the channel.
func serveJobs(t *testing.T, jobs string) (*raftsman.TaskTracker, <-chan string) {
	t.Parallel()
	reports, release := make(chan string, 10), make(chan struct{})
	t.Cleanup(func() { close(release) })
	tracker := raftsman.NewTaskTracker(raftsman.New(serve(t, func(response http.ResponseWriter, request *http.Request) {
		body, _ := io.ReadAll(request.Body)
		pushed := jobs
		if request.URL.Path != "/v1/poll" {
			reports <- string(body)
		} else if !strings.Contains(string(body), `"poll_number":1,`) {
			pushed = ""
			time.Sleep(20 * time.Millisecond)
		}
		more := strings.Repeat(",{}", max(strings.Count(string(body), `"action"`)-1, 0))
		fmt.Fprintf(response, `{"stop_working_after":"3600s","limits":{"terminate_grace":"10ms",`+leaderLevel+`},"answers":[{}%s],"jobs":[%s]}`, more, pushed)
	})), "g")
	raftsman.AddWorker(tracker, echo, func(context.Context, *raftsman.Execution, string) (string, error) {
		reports <- "started"
		<-release
		return "", nil
	})
	return tracker, reports
}

func TestBlockedJobsFailAndStopTheTaskTracker(t *testing.T) {
	tracker, reports := serveJobs(t, `{"execution":"1","run_id":"1.0/0","kind":"echo","run_timeout":"1ms"},
		{"execution":"2","run_id":"2.0/0","kind":"echo","run_timeout":"1ms"}`)
	tracker.BlockedMax = 1
	causes := make(chan raftsman.FailureCause, 2)
	tracker.OnFailure = func(_ context.Context, failure raftsman.Failure) { causes <- failure.Cause }
	equal(t, errors.Is(tracker.Run(testContext(t)), raftsman.ErrTooManyBlockedJobs), true)
	equal(t, receive(t, causes), raftsman.CauseTimeout)
	// The two results may share a request.
	var all string
	for strings.Count(all, `"action"`) < 2 {
		all += receive(t, reports)
	}
	equal(t, strings.Count(all, `"action":"EXECUTE_FAILED","error":"did not stop after its run timeout"`), 2)
}

func TestJobThatIgnoresTheShutdownReportsItsResultAfterRunHasReturned(t *testing.T) {
	tracker, reports := serveJobs(t, `{"execution":"1","run_id":"1.0/0","kind":"slow"}`)
	started, finish := make(chan struct{}), make(chan struct{})
	tracker.Fallback = func(context.Context, *raftsman.Execution) ([]byte, error) {
		close(started)
		<-finish
		return nil, nil
	}
	tracker.DrainTimeout = time.Millisecond
	ctx, stop := context.WithCancel(testContext(t))
	done := make(chan error)
	go func() { done <- tracker.Run(ctx) }()
	receive(t, started)
	stop()
	equal(t, receive(t, done), nil)
	tracker.Client.Close()
	close(finish)
	contains(t, receive(t, reports), "EXECUTE_SUCCESS")
}

// The cluster keeps pushing the execution, although it acknowledges every return.
func TestInterruptedExecutionIsNotStartedAgain(t *testing.T) {
	t.Parallel()
	var starts, returns atomic.Int32
	tracker := raftsman.NewTaskTracker(raftsman.New(serve(t, func(response http.ResponseWriter, request *http.Request) {
		if body, _ := io.ReadAll(request.Body); strings.Contains(string(body), "INTERRUPTED") {
			returns.Add(1)
		}
		lease, jobs := "3600s", `{"execution":"1","run_id":"1.0/0","kind":"echo"}`
		if returns.Load() >= 3 {
			jobs = ""
		}
		if starts.Load() > returns.Load() {
			lease = "1ms"
		}
		time.Sleep(10 * time.Millisecond)
		fmt.Fprintf(response, `{"stop_working_after":%q,"limits":{`+leaderLevel+`},"jobs":[%s]}`, lease, jobs)
	})), "g")
	raftsman.AddWorker(tracker, echo, func(ctx context.Context, _ *raftsman.Execution, _ string) (string, error) {
		starts.Add(1)
		<-ctx.Done()
		return "", ctx.Err()
	})
	raftsmantest.Start(t, tracker)
	eventually(t, "the execution is returned again", func() bool { return returns.Load() >= 3 })
	equal(t, starts.Load(), 1)
}

func TestRunEndsWithItsContextDuringAnOutage(t *testing.T) {
	t.Parallel()
	client := raftsman.New(serve(t, func(response http.ResponseWriter, _ *http.Request) {
		response.WriteHeader(http.StatusServiceUnavailable)
	}))
	tracker := raftsman.NewTaskTracker(client, "g")
	raftsman.AddWorker(tracker, echo, echoWork)
	tracker.DrainTimeout, tracker.Schedules = 0, []raftsman.Schedule{echo.Schedule("a", "", hourly)}
	listener := raftsman.NewListener(client, "g", func(context.Context, raftsman.Feedback) error { return nil })
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- tracker.Run(ctx) }()
	go func() { done <- listener.Run(ctx) }()
	stop()
	equal(t, errors.Join(receive(t, done), receive(t, done)), nil)
}

func rejectToken(response http.ResponseWriter) {
	http.Error(response, `{"error":{"details":[{"domain":"raftsman","reason":"UNAUTHENTICATED"}]}}`, http.StatusUnauthorized)
}

// serveRevocation accepts the first request, and rejects the token of all later ones.
func serveRevocation(t *testing.T) string {
	var requests atomic.Int32
	return serve(t, func(response http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) > 1 {
			rejectToken(response)
			return
		}
		fmt.Fprint(response, `{"stop_working_after":"5s","limits":{`+leaderLevel+`},"feedback":[]}`)
	})
}

func TestRevokedTokenEndsRunUnlessAFileCanReplaceIt(t *testing.T) {
	t.Parallel()
	connect := func() *raftsman.Client {
		return must(raftsman.NewClient(raftsman.Config{Addresses: serveRevocation(t), Token: "fixed"}))
	}
	tracker := raftsman.NewTaskTracker(connect(), "g")
	raftsman.AddWorker(tracker, echo, echoWork)
	equal(t, errors.Is(tracker.Run(testContext(t)), raftsman.ErrNotAllowed), true)
	listener := raftsman.NewListener(connect(), "g", func(context.Context, raftsman.Feedback) error { return nil })
	equal(t, errors.Is(listener.Run(testContext(t)), raftsman.ErrNotAllowed), true)
}

func TestLiteralTaskTrackerEndsTheContextsOfRunningJobs(t *testing.T) {
	t.Parallel()
	causes, revoked := make(chan error, 2), make(chan struct{})
	var polls atomic.Int32
	address := serve(t, func(response http.ResponseWriter, request *http.Request) {
		if request.URL.Path == "/v1/poll" && polls.Add(1) > 1 {
			select {
			case <-revoked:
			case <-time.After(20 * time.Millisecond):
				fmt.Fprint(response, `{"stop_working_after":"3600s","limits":{`+leaderLevel+`}}`)
				return
			}
			rejectToken(response)
			return
		}
		fmt.Fprint(response, `{"stop_working_after":"3600s","limits":{`+leaderLevel+`},"answers":[{}],
			"jobs":[{"execution":"1","run_id":"1.0/0","kind":"k","run_timeout":"1ms"},{"execution":"2","run_id":"2.0/0","kind":"k"}]}`)
	})
	tracker := raftsman.TaskTracker{Client: raftsman.New(address), NodeGroup: "g", Slots: 2}
	tracker.Fallback = func(ctx context.Context, _ *raftsman.Execution) ([]byte, error) {
		<-ctx.Done()
		causes <- context.Cause(ctx)
		return nil, ctx.Err()
	}
	go func() { _ = tracker.Run(testContext(t)) }()
	equal(t, receive(t, causes), raftsman.ErrTimeout)
	close(revoked)
	equal(t, receive(t, causes), raftsman.ErrDisconnected)
}

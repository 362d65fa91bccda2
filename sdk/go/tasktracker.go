package raftsman

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"os"
	"sync"
	"time"
)

// Handler runs one execution. ctx ends when it is to stop. An error is an exception, which the job's policy retries; `Failed` and `Later`
// say something more exact.
type Handler func(ctx context.Context, job *Execution) ([]byte, error)

// Outcome is an error that says what follows.
type Outcome struct {
	Action string
	After  time.Duration
	Why    string
}

func (o *Outcome) Error() string { return o.Why }

// Failed says that no retry is of any use.
func Failed(why string) error { return &Outcome{Action: "EXECUTE_FAILED", Why: why} }

// Later says to come again after a while, or by the job's policy if that is 0.
func Later(after time.Duration, why string) error {
	return &Outcome{Action: "EXECUTE_LATER", After: after, Why: why}
}

// TaskTracker runs the jobs of a node group by the rules of docs/guides/tasktracker-over-http.md.
type TaskTracker struct {
	Client    *Client
	NodeGroup string
	Identity  string             // a stable name of its own; else one is made of the host's and the process's
	Slots     int                // how many run at a time; 1 unless it says more
	Handlers  map[string]Handler // by kind
	Ready     func()             // called once the cluster knows it

	start   uint64
	mutex   sync.Mutex
	running map[string]*Execution // until the cluster has acknowledged the end
	leaving bool
}

type poll struct {
	Who
	Number   int      `json:"poll_number"`
	Capacity int      `json:"capacity"`
	Kinds    []string `json:"kinds"`
	Running  []string `json:"running"`
	Draining bool     `json:"draining"`
	Leave    bool     `json:"leave"`
}

// Who stands in each call of a TaskTracker.
type Who struct {
	NodeGroup string `json:"node_group"`
	Identity  string `json:"identity"`
	Start     uint64 `json:"start_number"`
}

type news struct {
	StopWorkingAfter string `json:"stop_working_after"`
	Jobs             []*Execution
	Stop             []struct{ Execution, Reason string }
	Drain            struct{ Leave bool }
}

// Run polls until ctx ends or an operator lets it leave; what runs is finished first.
func (t *TaskTracker) Run(ctx context.Context) error {
	if t.Identity == "" {
		host, _ := os.Hostname()
		t.Identity = fmt.Sprintf("%s-%d", host, os.Getpid())
	}
	t.start, t.running = uint64(rand.New(rand.NewSource(time.Now().UnixNano())).Int63()|1), map[string]*Execution{}
	ask := poll{Who: t.who(), Capacity: t.Slots}
	for kind := range t.Handlers {
		ask.Kinds = append(ask.Kinds, kind)
	}
	// Cut off from the cluster for too long, it stops everything: others may run it by then.
	cutOff := time.AfterFunc(time.Hour, func() { t.stopAll("cut off from the cluster") })
	defer cutOff.Stop()
	for {
		ask.Number++
		t.describe(&ask, ctx.Err() != nil)
		var told news
		sent, err := t.ask("poll", ask, &told)
		if err != nil || ask.Leave {
			return err
		}
		if ask.Number == 1 && t.Ready != nil {
			t.Ready()
		}
		stopAfter, err := time.ParseDuration(told.StopWorkingAfter)
		if err != nil {
			return err
		}
		cutOff.Reset(time.Until(sent.Add(stopAfter)))
		t.obey(told)
	}
}

func (t *TaskTracker) who() Who { return Who{t.NodeGroup, t.Identity, t.start} }

func (t *TaskTracker) describe(ask *poll, draining bool) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	ask.Running = []string{}
	for execution := range t.running {
		ask.Running = append(ask.Running, execution)
	}
	ask.Draining = draining || t.leaving
	ask.Leave = ask.Draining && len(ask.Running) == 0
}

func (t *TaskTracker) obey(told news) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.leaving = t.leaving || told.Drain.Leave
	for _, job := range told.Jobs {
		if t.running[job.ID] == nil { // it comes again while no poll has named it
			t.running[job.ID] = job
			ctx, stop := context.WithCancel(context.Background())
			job.cancel = stop
			go t.execute(ctx, job)
		}
	}
	for _, order := range told.Stop {
		if job := t.running[order.Execution]; job != nil {
			job.stop(order.Reason, false)
		}
	}
}

func (t *TaskTracker) stopAll(why string) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	for _, job := range t.running {
		job.stop(why, true)
	}
}

type result struct {
	Execution string `json:"execution"`
	RunID     string `json:"run_id"`
	Action    string `json:"action"`
	Result    []byte `json:"result_base64,omitempty"`
	Error     string `json:"error,omitempty"`
	After     string `json:"retry_after,omitempty"`
}

func (t *TaskTracker) execute(ctx context.Context, job *Execution) {
	ended := make(chan struct{})
	reported := make(chan struct{})
	go t.report(job, ended, reported)
	bytes, err := run(ctx, t.Handlers[job.Kind], job)
	close(ended)
	<-reported // lines that come after the result are dropped
	said := result{Execution: job.ID, RunID: job.RunID, Action: "EXECUTE_SUCCESS", Result: bytes}
	if err != nil {
		said.Action, said.Result, said.Error = "EXECUTE_EXCEPTION", nil, err.Error()
	}
	var outcome *Outcome
	if errors.As(err, &outcome) {
		said.Action = outcome.Action
		if outcome.After > 0 {
			said.After = fmt.Sprintf("%dms", outcome.After.Milliseconds())
		}
	}
	if said.Action == "EXECUTE_EXCEPTION" && job.isCutOff() {
		t.insist("return", map[string]interface{}{"executions": []string{job.ID}, "reason": "INTERRUPTED"})
	} else if problem := t.insist("complete", map[string]interface{}{"results": []result{said}}); problem != nil {
		// The result is refused, since it is too large, say.
		said.Action, said.Result, said.Error = "EXECUTE_FAILED", nil, problem.Error()
		t.insist("complete", map[string]interface{}{"results": []result{said}})
	}
	t.mutex.Lock()
	defer t.mutex.Unlock()
	delete(t.running, job.ID) // not before: what no poll names comes again
}

func run(ctx context.Context, handler Handler, job *Execution) (bytes []byte, err error) {
	defer func() {
		if panicked := recover(); panicked != nil {
			err = fmt.Errorf("panic: %v", panicked)
		}
	}()
	return handler(ctx, job)
}

func (t *TaskTracker) insist(call string, say map[string]interface{}) error {
	say["node_group"], say["identity"], say["start_number"] = t.NodeGroup, t.Identity, t.start
	_, err := t.ask(call, say, &struct{}{})
	return err
}

// ask repeats a call until it is answered, also while another live process has the identity.
func (t *TaskTracker) ask(call string, say, answer interface{}) (time.Time, error) {
	for {
		sent, err := t.Client.call(context.Background(), "POST", "/v1/"+call, say, answer)
		var refused *Error
		if !errors.As(err, &refused) || refused.Reason != "IDENTITY_IN_USE" {
			return sent, err
		}
		time.Sleep(time.Second)
	}
}

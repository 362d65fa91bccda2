// Command driver runs the commands of the conformance suite, which sdk/conformance/README.md describes.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

const lineBytesMax, inboxSize = 64 << 20, 1024

type object = map[string]any

type duration time.Duration

func (d *duration) UnmarshalText(text []byte) error {
	parsed, err := time.ParseDuration(string(text))
	*d = duration(parsed)
	return err
}

// command has the fields of all commands.
type command struct {
	Do, Level, Text, Action, Error, Identity, Execution, Group, Reason, Name, Type, Order, Place string

	Call, Percent, Slots                  int
	Count, Keys                           int
	Done, Total                           int
	Close, Panic                          bool
	Timeout                               duration
	Kinds, Items, Causes                  []string
	Kind, Message, Cron, Gate, Key, After string
	Also                                  *command
	TimeZone                              string `json:"time_zone"`
	AfterMs                               int64  `json:"after_ms"`
	RequestID                             string `json:"request_id"`
	IncludeFailed                         bool   `json:"include_failed"`
	Value                                 json.RawMessage
	Typed                                 bool
	Schedules                             []schedule
	Calls                                 []scriptCall
	Job                                   job
	Jobs                                  []job
	JobID                                 string   `json:"job_id"`
	RunID                                 string   `json:"run_id"`
	NodeGroup                             string   `json:"node_group"`
	ResultsDir                            string   `json:"results_dir"`
	Result                                []byte   `json:"result_base64"`
	RetryAfter                            duration `json:"retry_after"`
	DrainTimeout                          duration `json:"drain_timeout"`
	TaskID                                string   `json:"task_id"`
	ScheduleSet                           string   `json:"schedule_set"`
	PruneAfter                            duration `json:"prune_after"`
	RetryUndecodable                      *bool    `json:"retry_undecodable"`
	RejectMissingFields                   bool     `json:"reject_missing_fields"`
	IdempotencyKey                        string   `json:"idempotency_key"`
	FromStart                             bool     `json:"from_start"`
	AllowRepeat                           bool     `json:"allow_repeat"`
	AtMostOnce                            bool     `json:"at_most_once"`
	SecretPayload                         bool     `json:"secret_payload"`
	OutlivesWorker                        bool     `json:"outlives_worker"`
	FailureHandlers                       []string `json:"failure_handlers"`
	EnforceAtMostOnce                     *bool    `json:"enforce_at_most_once"`
}

type driver struct {
	client   *raftsman.Client
	output   sync.Mutex
	inboxes  sync.Map // The commands for job functions and feedback handlers, by execution id or run id.
	ctx      context.Context
	trackers atomic.Int32
	latest   *raftsman.TaskTracker
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	d := &driver{client: raftsman.New(""), ctx: ctx}
	context.AfterFunc(ctx, d.exitIfDrained)
	input := bufio.NewScanner(os.Stdin)
	input.Buffer(nil, lineBytesMax)
	for input.Scan() {
		var line command
		if err := json.Unmarshal(input.Bytes(), &line); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(2)
		}
		d.dispatch(line)
	}
	os.Exit(0)
}

func (d *driver) dispatch(line command) {
	switch line.Do {
	case "client": // An HTTP client has no identity.
	case "submit", "submit_many", "submit_burst", "submit_examples", "submit_typed", "result", "result_typed", "cancel", "terminate",
		"signal", "checkpoints", "retry", "run", "call", "outbox_json":
		go d.respond(line)
	case "tasktracker":
		d.startTrackers(line)
	case "health":
		health := d.latest.Health()
		d.emit(object{"answer": line.Call, "live": health.Live, "ready": health.Ready, "reason": health.Reason})
	case "listen":
		go d.listen(line.Group)
	default:
		if inbox, ok := d.inboxes.Load(line.Execution + line.RunID); ok {
			inbox.(chan command) <- line
		}
	}
}

func (d *driver) emit(line object) {
	d.output.Lock()
	defer d.output.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(line); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
}

func (d *driver) openInbox(id string) chan command {
	inbox := make(chan command, inboxSize)
	d.inboxes.Store(id, inbox)
	return inbox
}

func (d *driver) exitIfDrained() {
	if d.ctx.Err() != nil && d.trackers.Load() == 0 {
		os.Exit(0)
	}
}

func (d *driver) listen(group string) {
	listener := raftsman.NewListener(d.client, group, func(_ context.Context, feedback raftsman.Feedback) error {
		inbox := d.openInbox(feedback.RunID)
		d.emit(object{"event": "feedback", "run_id": feedback.RunID, "success": feedback.Success, "attempt": feedback.Attempt,
			"result_base64": []byte(feedback.Result)})
		if line := <-inbox; line.Do == "handler_fails" {
			return errors.New(line.Error)
		}
		return nil
	})
	if err := listener.Run(d.ctx); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
}

func (d *driver) startTrackers(line command) {
	d.latest = d.newTracker(line)
	trackers := []*raftsman.TaskTracker{d.latest}
	if also := line.Also; also != nil {
		line.NodeGroup, line.Identity = also.NodeGroup, also.Identity
		trackers = append(trackers, d.newTracker(line))
	}
	var connected atomic.Int32
	d.trackers.Add(int32(len(trackers)))
	for _, tracker := range trackers {
		tracker.Ready = func() {
			if int(connected.Add(1)) == len(trackers) {
				d.emit(object{"event": "ready"})
			}
		}
		go d.runTracker(tracker, line)
	}
}

func (d *driver) newTracker(line command) *raftsman.TaskTracker {
	tracker := raftsman.NewTaskTracker(d.client, line.NodeGroup)
	tracker.Identity, tracker.Slots, tracker.ResultsDir = line.Identity, line.Slots, line.ResultsDir
	tracker.OnFailure = func(_ context.Context, failure raftsman.Failure) {
		d.emit(object{"event": "failed", "execution": failure.Job.ID, "cause": failure.Cause, "error": failure.Err.Error(),
			"retries_left": failure.RetriesLeft})
	}
	if line.DrainTimeout != 0 {
		tracker.DrainTimeout = time.Duration(line.DrainTimeout)
	}
	if line.EnforceAtMostOnce != nil {
		tracker.EnforceAtMostOnce = *line.EnforceAtMostOnce
	}
	tracker.ScheduleSet, tracker.PruneAfter = line.ScheduleSet, time.Duration(line.PruneAfter)
	tracker.Decoding = raftsman.Decoding{RejectMissingFields: line.RejectMissingFields}
	tracker.Decoding.NoRetryUndecodable = line.RetryUndecodable != nil && !*line.RetryUndecodable
	for _, schedule := range line.Schedules {
		tracker.Schedules = append(tracker.Schedules, schedule.build())
	}
	if line.Typed {
		serveTypedJobs(tracker, d.emit)
		return tracker
	}
	for _, kind := range line.Kinds {
		raftsman.AddWorker(tracker, raftsman.Define[[]byte, []byte](kind, raftsman.Options{AtMostOnce: line.AtMostOnce, SecretPayload: line.SecretPayload}), d.work)
	}
	for _, kind := range line.FailureHandlers {
		defaults := raftsman.Options{AtMostOnce: line.AtMostOnce, SecretPayload: line.SecretPayload, FailureHandler: kind + ".failed"}
		raftsman.AddFailureHandler(tracker, raftsman.Define[[]byte, []byte](kind, defaults),
			func(ctx context.Context, job *raftsman.Execution, payload []byte, _ raftsman.RunFailure) error {
				_, err := d.work(ctx, job, payload)
				return err
			})
	}
	if len(line.Kinds) == 0 {
		tracker.Fallback = raftsman.Define[[]byte, []byte]("").Handler(d.work)
	}
	return tracker
}

func (d *driver) runTracker(tracker *raftsman.TaskTracker, line command) {
	left := object{"event": "left"}
	if err := tracker.Run(d.ctx); err != nil {
		left["error"] = describe(err)
	}
	if line.OutlivesWorker {
		d.client.Close()
		d.emit(left)
		return
	}
	d.emit(left)
	d.trackers.Add(-1)
	d.exitIfDrained()
}

// work follows the suite's commands, even after it has been asked to stop.
func (d *driver) work(ctx context.Context, job *raftsman.Execution, payload []byte) ([]byte, error) {
	inbox := d.openInbox(job.ID)
	defer d.emit(object{"event": "returned", "execution": job.ID})
	began := object{"event": "began", "execution": job.ID, "fencing_token": job.ID, "run_id": job.RunID, "task_id": job.TaskID,
		"kind": job.Kind, "params": job.Params, "payload_base64": payload, "attempt": job.Attempt, "node_group": job.NodeGroup}
	if job.RetriesLeft != nil {
		began["retries_left"] = job.RetriesLeft
	}
	if trace := raftsman.TraceFrom(ctx); trace.Traceparent != "" {
		began["traceparent"] = trace.Traceparent
	}
	if failure := job.Failure; failure != nil {
		began["failure"] = object{"run_id": failure.RunID, "job_id": failure.JobID, "task_id": failure.TaskID, "kind": failure.Kind,
			"cause": failure.Cause, "error": failure.Error, "message": failure.Message, "outcome_unknown": failure.OutcomeUnknown}
	}
	d.emit(began)
	var stopped <-chan struct{}
	if job.Params["unwatched"] == "" {
		stopped = ctx.Done()
	}
	for {
		select {
		case <-stopped:
			stopped = nil
			d.emit(object{"event": "asked_to_stop", "execution": job.ID, "reason": job.WhyStopped()})
		case line := <-inbox:
			switch line.Do {
			case "log":
				job.Log(line.Level, line.Text)
			case "progress":
				if line.Total == 0 {
					line.Done, line.Total = line.Percent, 100
				}
				job.ProgressWithMessage(line.Done, line.Total, line.Message)
			case "emit", "inputs":
				response, err := callStep(ctx, job, line)
				d.reply(line, response, err)
			case "script":
				if err := (script{d, job}).run(ctx, line.Calls); err != nil {
					return nil, err
				}
			case "throw":
				if line.Place != "" {
					return nil, places[line.Place](line)
				}
				if len(line.Causes) > 0 {
					return nil, chain(line.Error, line.Causes)
				}
				panic(line.Error)
			case "end":
				return line.Result, outcome(line)
			}
		}
	}
}

func callStep(ctx context.Context, job *raftsman.Execution, line command) (_ object, err error) {
	if line.Do == "emit" {
		for _, item := range line.Items {
			err = errors.Join(err, job.Emit(ctx, item))
		}
		return object{}, err
	}
	described, inputs := []object{}, job.Inputs("")
	for inputs.Next(ctx) {
		result, err := raftsman.DecodeInput[[]byte](inputs.Value())
		if err != nil {
			return nil, err
		}
		described = append(described, object{"step": inputs.Value().Step, "result_base64": result})
	}
	return object{"inputs": described}, inputs.Err()
}

func chain(message string, causes []string) error {
	if len(causes) == 0 {
		return errors.New(message)
	}
	return fmt.Errorf("%s: %w", message, chain(causes[0], causes[1:]))
}

func outcome(line command) error {
	switch line.Action {
	case "", raftsman.ActionSuccess:
		return nil
	case raftsman.ActionFailed:
		return raftsman.Failed(line.Error)
	case raftsman.ActionLater:
		return raftsman.Later(time.Duration(line.RetryAfter), line.Error)
	}
	return errors.New(line.Error)
}

package raftsman

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// Execution is one attempt at a run of a job. Its methods are safe for concurrent use.
type Execution struct {
	// ID is the fencing token: a decimal number that is larger for every later execution.
	ID string `json:"execution"`
	// RunID is the same for all attempts at a run, which makes it a good idempotency key.
	RunID string `json:"run_id"`
	// JobID is the id of the run's job.
	JobID string `json:"job_id"`
	// TaskID is the application's name for the job.
	TaskID string `json:"task_id"`
	// Kind is the job's kind.
	Kind string
	// Params are the job's parameters, including the secret ones.
	Params map[string]string
	// Attempt starts at 1. Retries, lost TaskTrackers and waits increase it.
	Attempt int
	// Shown is the payload as the HTTP API displays it. Use [Execution.Payload] instead.
	Shown json.RawMessage `json:"payload"`
	// Exact is the payload if Shown is ambiguous. Use [Execution.Payload] instead.
	Exact []byte `json:"payload_base64"`
	// NodeGroup is the job's node group.
	NodeGroup string `json:"node_group"`
	// ContentType is the payload's media type.
	ContentType string `json:"content_type"`
	// Retries is the number of retries that failures have caused.
	Retries int
	// RetriesLeft is the number of retries that remain if this execution fails.
	RetriesLeft *int `json:"retries_left"`
	// PlannedTime is the run's scheduled time.
	PlannedTime time.Time `json:"planned_time"`
	// Trace is the trace context of the submit.
	Trace TraceContext
	// Parent is set for the child of a workflow.
	Parent *Parent
	// Failure is set for a failure handler.
	Failure *RunFailure

	ctx         context.Context
	cancel      context.CancelCauseFunc
	startTime   time.Time
	decoding    Decoding
	tracker     *TaskTracker
	isDraining  func() bool
	worker      *Who
	baseLogger  *slog.Logger
	log         logBuffer
	steps       stepChannel
	checkpoints checkpointState
	failureHook sync.Once

	grace        time.Duration
	interruption interruption

	// contextUses counts the job's uses of its context. hasSeenStop is set when a call of the SDK has reported the stop to it.
	contextUses atomic.Uint64
	hasSeenStop atomic.Bool
}

type executionKey struct{}

// ExecutionFrom returns the execution to which ctx belongs, or nil outside a job.
func ExecutionFrom(ctx context.Context) *Execution {
	job, _ := ctx.Value(executionKey{}).(*Execution)
	return job
}

// Payload returns the bytes that were submitted.
func (e *Execution) Payload() []byte { return shownBytes(e.Shown, e.Exact) }

// Log writes a line to the job log. The level is DEBUG, INFO, WARN or ERROR. It never blocks; beyond the cluster's limit of 64 KiB for
// an execution, the lines in the middle are dropped.
func (e *Execution) Log(level, text string) { e.log.add(level, text) }

// Logger returns a logger that writes both to the job log and to the TaskTracker's logger. The latter also gets the kind, run id and
// attempt.
func (e *Execution) Logger() *slog.Logger {
	return slog.New(&logHandler{next: e.appLogger().Handler(), job: e})
}

func (e *Execution) appLogger() *slog.Logger {
	if e.baseLogger == nil {
		return slog.Default()
	}
	return e.baseLogger.With("kind", e.Kind, "run_id", e.RunID, "attempt", e.Attempt)
}

// Progress reports how many units of work are done. A total of 0 means unknown.
func (e *Execution) Progress(done, total int) { e.ProgressWithMessage(done, total, "") }

// ProgressWithMessage is like [Execution.Progress], with a short text about the current work. The cluster keeps its first 256 bytes.
func (e *Execution) ProgressWithMessage(done, total int, message string) {
	e.log.setProgress(progressReport{Progress{Done: max(done, 0), Total: max(total, 0)}, message})
}

// WhyStopped returns a human-readable reason once the job was asked to stop. [context.Cause] returns it as an error.
func (e *Execution) WhyStopped() string {
	if !e.isStopped() {
		return ""
	}
	e.contextUses.Add(1)
	var termination *terminationError
	switch cause := context.Cause(e.ctx); {
	case cause == context.Canceled:
		return ""
	case errors.As(cause, &termination) && termination.reason != "":
		return termination.reason
	default:
		return cause.Error()
	}
}

// Draining reports whether the worker has begun to drain, because the context of [TaskTracker.Run] has ended or an operator has drained
// it. That does not stop the job. A long job can save its cursor and call [Execution.Snooze] with 0, so that another worker continues it.
func (e *Execution) Draining() bool { return e.isDraining != nil && e.isDraining() }

// String identifies the execution without its payload or parameters, which may be secret.
func (e *Execution) String() string {
	return fmt.Sprintf("%s %s (attempt %d)", e.Kind, e.RunID, e.Attempt)
}

// GoString is the same as String.
func (e *Execution) GoString() string { return e.String() }

// LogValue is the same as String, for log/slog.
func (e *Execution) LogValue() slog.Value { return slog.StringValue(e.String()) }

// begin creates the job's context. The caller must call the returned function after the job has returned.
func (e *Execution) begin(parent context.Context, logger *slog.Logger, timeout time.Duration, limits limits) (release func()) {
	e.startTime, e.baseLogger, e.grace = time.Now(), logger, time.Duration(limits.Grace)
	e.log.bytesMax, e.log.changed = limits.LogBytes, make(chan struct{}, 1)
	e.ctx, e.cancel = context.WithCancelCause(context.WithValue(WithTrace(parent, e.Trace), executionKey{}, e))
	stopTimer := func() {}
	if timeout > 0 {
		e.ctx, stopTimer = context.WithTimeoutCause(e.ctx, timeout, ErrTimeout)
	}
	return func() {
		stopTimer()
		e.cancel(nil)
	}
}

type terminationError struct{ reason string }

func (e *terminationError) Error() string {
	if e.reason == "" {
		return ErrTerminated.Error()
	}
	return ErrTerminated.Error() + ": " + e.reason
}

func (e *terminationError) Unwrap() error { return ErrTerminated }

// withoutPayload replaces a decoding error if the payload is secret, because such an error can quote values and the keys of maps.
func (e *Execution) withoutPayload(err error) error {
	if !e.steps.isSecret {
		return err
	}
	return errors.New("the details are hidden, because the payload is secret")
}

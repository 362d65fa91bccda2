// How a job function's return values become the outcome of its execution.

package raftsman

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// The outcomes of an execution.
const (
	ActionSuccess   = "EXECUTE_SUCCESS"   // The run succeeded.
	ActionFailed    = "EXECUTE_FAILED"    // The run failed and is not retried.
	ActionLater     = "EXECUTE_LATER"     // The work cannot be done yet. The run is retried if it has retries left.
	ActionException = "EXECUTE_EXCEPTION" // An error or panic occurred. The run is retried if it has retries left.
)

// Outcome is an error that selects the outcome of an execution. A job function may return it wrapped in other errors.
type Outcome struct {
	Action string        // [ActionFailed] or [ActionLater].
	After  time.Duration // The delay before the retry. If it is 0, the job's backoff applies.
	Why    string        // The error message.
}

// Error returns the message.
func (o *Outcome) Error() string { return o.Why }

// Failed returns an error that fails the run without a retry.
func Failed(why string) error { return &Outcome{Action: ActionFailed, Why: why} }

// Later returns an error that uses one of the job's retries after a delay, or after the job's backoff if the delay is 0.
// [Execution.Snooze] uses no retry.
func Later(after time.Duration, why string) error {
	return &Outcome{Action: ActionLater, After: after, Why: why}
}

// Permanent wraps err so that it fails the run without a retry. It returns nil if err is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &outcomeError{Outcome{Action: ActionFailed, Why: err.Error()}, err}
}

type outcomeError struct {
	Outcome
	cause error
}

func (e *outcomeError) Unwrap() []error { return []error{&e.Outcome, e.cause} }

// limits are those of the cluster, which every poll response repeats.
type limits struct {
	ResultBytes int      `json:"result_bytes_max"`
	ErrorBytes  int      `json:"error_bytes_max"`
	LogBytes    int      `json:"biz_log_bytes_max"`
	Grace       duration `json:"terminate_grace"`
	// OriginBytes is 0 if the cluster would reject an error origin.
	OriginBytes int `json:"error_origin_bytes_max"`
	// SamplesPerPoll is 0 if the cluster would reject samples.
	SamplesPerPoll int `json:"samples_per_poll_max"`
	// ResultLinesBytes is 0 if the cluster would reject log lines in a result.
	ResultLinesBytes int `json:"result_lines_bytes_max"`
	// ProgressMessageBytes is 0 if the cluster would reject a progress message.
	ProgressMessageBytes int `json:"progress_message_bytes_max"`
	// LeaderLevel is the highest feature level that the leader's release supports. Releases before 0.3.0 omit it.
	LeaderLevel int `json:"leader_level"`
}

var defaultLimits = limits{ResultBytes: 64 << 10, ErrorBytes: 8 << 10, LogBytes: 64 << 10, Grace: duration(10 * time.Second)}

// executionResult is the API's ExecutionResult.
type executionResult struct {
	Execution  string `json:"execution"`
	RunID      string `json:"run_id"`
	Action     string `json:"action"`
	Result     []byte `json:"result_base64,omitempty"`
	Error      string `json:"error,omitempty"`
	RetryAfter string `json:"retry_after,omitempty"`
	StartTime  string `json:"start_time"`
	EndTime    string `json:"end_time"`
	Resent     bool   `json:"resent,omitempty"`

	Origin *errorOrigin `json:"error_origin,omitempty"`
	Lines  []logLine    `json:"lines,omitempty"`
}

// execute runs a job with its middleware, sends its items and steps, and reports a failure. It also returns the job's error.
func (t *TaskTracker) execute(job *Execution, handler Handler, limits limits) (executionResult, error) {
	job.tracker, job.decoding = t, t.Decoding
	if decoding, ok := t.DecodingByKind[job.Kind]; ok {
		job.decoding = decoding
	}
	var data []byte
	var panicStack []uintptr
	err := protect(func() (err error) {
		hasReturned := false
		defer func() {
			if !hasReturned {
				panicStack = callers()
			}
		}()
		for _, wrap := range slices.Backward(t.Middleware) {
			handler = wrap(handler)
		}
		data, err = handler(jobContext{watchedContext{job.ctx, &job.contextUses}, job}, job)
		hasReturned = true
		return err
	})
	if err == nil && len(data) > limits.ResultBytes {
		err = Failed(fmt.Sprintf("the result has %d bytes; at most %d are allowed", len(data), limits.ResultBytes))
	}
	err = job.steps.finish(job.ctx, job.settleCheckpoints(err, time.Duration(limits.Grace)))
	if cause := context.Cause(job.ctx); cause != nil && errors.Is(err, job.ctx.Err()) && !errors.Is(err, cause) {
		err = fmt.Errorf("%w: %w", cause, err)
	}
	result := job.result(data, err, limits)
	if result.Action == ActionFailed && job.isReturning() && job.wasTold() {
		result.Action = ActionException // The job may have taken the stop for a permanent failure of its work.
	}
	if panicked, ok := errors.AsType[*PanicError](err); ok {
		result.Origin = originOfPanic(panicked.Value, panicStack)
	} else if typed, ok := errors.AsType[*typedError](err); ok {
		result.Origin = &errorOrigin{Type: typed.name}
	}
	if err != nil && !errors.Is(err, ErrParked) {
		t.reportFailure(job, result.Action, err)
	}
	return result, err
}

func (e *Execution) result(data []byte, err error, limits limits) executionResult {
	result := executionResult{Execution: e.ID, RunID: e.RunID, StartTime: formatTime(e.startTime), EndTime: formatTime(time.Now())}
	if err == nil {
		result.Action, result.Result = ActionSuccess, data
		return result
	}
	result.Action, result.Error = ActionException, truncateMiddle(withInnermostCause(err), limits.ErrorBytes)
	var outcome *Outcome
	if errors.As(err, &outcome) && !errors.As(err, new(*PanicError)) {
		result.Action = outcome.Action
		if outcome.After > 0 {
			result.RetryAfter = formatDuration(outcome.After)
		}
	}
	return result
}

// withInnermostCause returns the error's text. It starts with the innermost cause if a notification would not show that otherwise.
func withInnermostCause(err error) string {
	// A notification shows only the start of an error. Two summaries of this size fit into it.
	const summaryBytesMax = 190
	text, cause := err.Error(), ""
	// A wrapped nil pointer may panic, which must not cost the result.
	_ = protect(func() error {
		cause = redact(innermostCause(err).Error())
		return nil
	})
	if strings.Contains(redact(text[:min(len(text), 2*summaryBytesMax)]), cause[:min(len(cause), summaryBytesMax)]) {
		return text
	}
	summary := truncateMiddle(text, summaryBytesMax) + "\nCaused by: " + truncateMiddle(cause, summaryBytesMax)
	if len(text) <= summaryBytesMax {
		return summary
	}
	return summary + "\n\n" + text
}

// innermostCause follows the last of several wrapped errors, because a sentinel usually precedes the cause.
func innermostCause(err error) error {
	const depthMax = 32 // This ends a cycle.
	for range depthMax {
		inner := errors.Unwrap(err)
		if joined, ok := err.(interface{ Unwrap() []error }); ok {
			for _, member := range joined.Unwrap() {
				inner = member
			}
		}
		if inner == nil {
			break
		}
		err = inner
	}
	return err
}

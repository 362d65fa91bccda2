package raftsman

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"time"
)

// The categories of an [Error]. Test for them with [errors.Is].
var (
	// ErrInvalid matches a request or setting that must be corrected.
	ErrInvalid = errors.New("invalid argument")
	// ErrNotAllowed matches a token that is missing, is invalid or lacks a permission.
	ErrNotAllowed = errors.New("not allowed")
	// ErrNotFound matches a job, run, gate or calendar that does not exist or has expired.
	ErrNotFound = errors.New("not found")
	// ErrConflict matches a request that conflicts with the cluster's current state.
	ErrConflict = errors.New("conflict")
	// ErrUnavailable matches a request that no JobTracker completed in time. Check [Error.MaybeDone] before repeating it.
	ErrUnavailable = errors.New("cluster unavailable")
)

// The reasons why a job's context ends. Test [context.Cause] for them with [errors.Is].
var (
	// ErrTerminated means that the job was cancelled or its run was terminated.
	ErrTerminated = errors.New("terminated")
	// ErrTimeout means that the execution exceeded [Options.Timeout].
	ErrTimeout = errors.New("ran longer than its run timeout")
	// ErrDisconnected means that the TaskTracker lost its session, so another TaskTracker will soon run the job.
	ErrDisconnected = errors.New("cut off from the cluster")
	// ErrShutdown means that [TaskTracker.DrainTimeout] has expired.
	ErrShutdown = errors.New("the TaskTracker is shutting down")
)

// ErrTooManyBlockedJobs is returned by [TaskTracker.Run] when more than [TaskTracker.BlockedMax] jobs ignore their timeout.
var ErrTooManyBlockedJobs = errors.New("too many blocked jobs")

// Error is a request that was rejected or that no JobTracker completed in time. If the context ended, it wraps the context's error.
type Error struct {
	Reason    string   // A reason from `raftsman help errors`, such as JOB_EXISTS, or CANCELLED if the context was cancelled.
	Message   string   // A human-readable description.
	Fields    []string // The invalid fields.
	Retryable bool     // Whether the same request may succeed later.
	MaybeDone bool     // Whether the request may have taken effect despite the error.

	status              int
	isFromOldJobTracker bool // The JobTracker does not know a field of a TaskTracker's request.
	isForeign           bool // The response did not come from the cluster.
	isProxyRejection    bool // The foreign response is final, and shows that the request was not forwarded.
	retryAfter          time.Duration
	cause               error
}

// Error returns the reason and the message.
func (e *Error) Error() string { return e.Reason + ": " + e.Message }

// Unwrap returns the underlying context, network or file error, if there is one.
func (e *Error) Unwrap() error { return e.cause }

// Is reports whether the error belongs to a category such as [ErrNotFound].
func (e *Error) Is(target error) bool {
	switch target {
	case ErrInvalid:
		return e.Reason == "INVALID_ARGUMENT" || e.status == http.StatusBadRequest || e.status == http.StatusRequestEntityTooLarge
	case ErrNotAllowed:
		return e.status == http.StatusUnauthorized || e.status == http.StatusForbidden
	case ErrNotFound:
		return !e.isForeign && e.status == http.StatusNotFound
	case ErrConflict:
		return !e.isForeign && (e.status == http.StatusConflict || e.status == http.StatusPreconditionFailed)
	case ErrUnavailable:
		return e.Retryable
	}
	return false
}

// JobError reports that a job finished without succeeding.
type JobError struct {
	JobID   string // The job's id.
	State   string // FAILED, DEAD, SKIPPED or CANCELLED.
	Message string // The error of the last run.
}

// Error describes the job's final state and its cause.
func (e *JobError) Error() string {
	if e.Message == "" {
		return fmt.Sprintf("job %s ended as %s", e.JobID, e.State)
	}
	return fmt.Sprintf("job %s ended as %s: %s", e.JobID, e.State, e.Message)
}

// PanicError is a recovered panic of a job function, middleware or feedback handler.
type PanicError struct {
	Value any    // The argument of panic.
	Stack string // The stack of the goroutine at the time of the panic.
}

// Error returns the panic's value without the stack.
func (e *PanicError) Error() string { return fmt.Sprintf("panic: %v", e.Value) }

// Unwrap returns the panic's value if that is an error.
func (e *PanicError) Unwrap() error {
	err, _ := e.Value.(error)
	return err
}

var tokenText = regexp.MustCompile(`rft_[a-z0-9]+_[0-9a-fA-F]{8,}`)

func redact(text string) string { return tokenText.ReplaceAllString(text, redacted) }

func invalid(field, format string, args ...any) *Error {
	return &Error{Reason: "INVALID_ARGUMENT", Message: redact(fmt.Sprintf(format, args...)), Fields: []string{field}}
}

// invalidFile drops the cause if a token was given in place of a file name, because the cause quotes the name.
func invalidFile(field string, cause error) *Error {
	if tokenText.MatchString(cause.Error()) {
		return invalid(field, "RAFTSMAN_TOKEN_FILE holds a token, not a file name; give it in RAFTSMAN_TOKEN")
	}
	failure := invalid(field, "cannot load %s: %v", field, cause)
	failure.cause = cause
	return failure
}

// Failure handlers, which are the jobs that the cluster creates for failed runs.

package raftsman

import (
	"context"
	"fmt"
	"time"
)

// RunFailure is the failed run for which the cluster has created a failure handler.
type RunFailure struct {
	RunID       string    `json:"run_id"`  // The failed run.
	JobID       string    `json:"job_id"`  // Its job.
	TaskID      string    `json:"task_id"` // The application's name for that job.
	Kind        string    // The kind of that job.
	PlannedTime time.Time `json:"planned_time"` // The run's scheduled time.
	// Cause is FAILED, RETRIES_EXHAUSTED, WORKER_LOST, TIMED_OUT, TERMINATED, START_DEADLINE or STEP_FAILED. A newer cluster can have more.
	Cause          string
	Error          string // The run's error.
	Message        string // The error in one line, without its stack.
	OutcomeUnknown bool   `json:"outcome_unknown"` // Whether the work may have happened.
}

// FailureFunc is the function of a failure handler. Its job is the handler's own, which has the payload and the params of the failed run.
// An error is retried.
type FailureFunc[P any] func(ctx context.Context, job *Execution, payload P, failure RunFailure) error

// AddFailureHandler registers the function that runs when a job of the definition has failed for good. The definition must have
// [Options.FailureHandler], so that every submitter names it. It panics otherwise, and in the same cases as [AddWorker].
func AddFailureHandler[P, R any](tracker *TaskTracker, definition Definition[P, R], handle FailureFunc[P]) {
	defaults, kind := definition.Defaults, definition.Defaults.FailureHandler
	if kind == "" {
		panic(fmt.Sprintf("raftsman: the kind %q names no failure handler; set Options.FailureHandler in its definition", definition.Kind))
	}
	var work WorkFunc[P, None]
	if handle != nil {
		work = func(ctx context.Context, job *Execution, payload P) (None, error) {
			return None{}, handle(ctx, job, payload, *job.Failure)
		}
	}
	isSecret := defaults.SecretPayload || defaults.Workflow.hasSecretStep()
	AddWorker(tracker, Define[P, None](kind, Options{NodeGroup: defaults.NodeGroup, SecretPayload: isSecret}), work)
	typed := tracker.Handlers[kind]
	tracker.Handlers[kind] = func(ctx context.Context, job *Execution) ([]byte, error) {
		if job.Failure == nil {
			return nil, Failed(fmt.Sprintf("kind %s is a failure handler, but this job was submitted directly", kind))
		}
		return typed(ctx, job)
	}
	tracker.failureHandlerKinds = append(tracker.failureHandlerKinds, kind)
}

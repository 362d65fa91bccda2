// Starting, following and stopping single runs.

package raftsman

import (
	"context"
	"net/http"
)

// RunHandle refers to one run of a job.
type RunHandle struct {
	ID string // The run's id, such as "42.0/3".

	client *Client
}

// Run returns a handle for a run id without contacting the cluster.
func (c *Client) Run(runID string) *RunHandle { return &RunHandle{ID: runID, client: c} }

// StartRun is like [JobHandle.Trigger], but returns the run. The error is [ErrNotFound] if the job does not exist.
func (j *JobHandle) StartRun(ctx context.Context, params TriggerParams) (*RunHandle, error) {
	body, err := params.encode()
	if err != nil {
		return nil, err
	}
	var run RunInfo
	if err := j.client.request(ctx, post(j.path("trigger"), body, "outcome"), &run); err != nil {
		return nil, err
	}
	if run.ID == "" {
		return nil, &Error{Reason: "JOB_NOT_FOUND", Message: "job " + j.ID + " does not exist", status: http.StatusNotFound}
	}
	return j.client.Run(run.ID), nil
}

// Wait is like [JobHandle.Wait] for this run.
func (r *RunHandle) Wait(ctx context.Context) (Ended, error) {
	return r.job().Wait(ctx)
}

// Steps is like [JobHandle.Steps] for this run.
func (r *RunHandle) Steps(ctx context.Context) ([]StepStatus, error) {
	return r.job().Steps(ctx)
}

// Explain is like [JobHandle.Explain] for this run.
func (r *RunHandle) Explain(ctx context.Context) (Explanation, error) {
	return r.job().Explain(ctx)
}

// Approve is like [JobHandle.Approve] for this run.
func (r *RunHandle) Approve(ctx context.Context, step, reason string) error {
	return r.job().Approve(ctx, step, reason)
}

// Reject is like [JobHandle.Reject] for this run.
func (r *RunHandle) Reject(ctx context.Context, step, reason string) error {
	return r.job().Reject(ctx, step, reason)
}

// Signal is like [JobHandle.Signal] for this run.
func (r *RunHandle) Signal(ctx context.Context, name string, params SignalParams) error {
	_, err := r.job().Signal(ctx, name, params)
	return err
}

// Checkpoints is like [JobHandle.Checkpoints] for this run.
func (r *RunHandle) Checkpoints(ctx context.Context) (CheckpointList, error) {
	return r.job().Checkpoints(ctx)
}

// Checkpoint is like [JobHandle.Checkpoint] for this run.
func (r *RunHandle) Checkpoint(ctx context.Context, name string) (Checkpoint, error) {
	return r.job().Checkpoint(ctx, name)
}

// TerminateWithCleanup stops a workflow like [Client.TerminateRun], but its steps with [WhenAlways] or [WhenFailure] still run.
func (r *RunHandle) TerminateWithCleanup(ctx context.Context, reason string) (string, error) {
	return r.job().perform(ctx, runPath(r.ID, "terminate"), object{"cleanup": true}.set("reason", reason))
}

func (r *RunHandle) job() *JobHandle { return &JobHandle{ID: r.ID, client: r.client, runID: r.ID} }

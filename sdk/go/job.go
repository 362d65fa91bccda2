// The untyped API: jobs whose payloads and results are bytes.

package raftsman

import (
	"context"
	"time"
)

// Job is an untyped job with the most common options. [Definition] and [Request] support all of them.
type Job struct {
	TaskID    string            `json:"task_id"`                  // The application's name for the job. Required.
	NodeGroup string            `json:"node_group"`               // The TaskTrackers that may run the job. Required.
	Kind      string            `json:"kind"`                     // The kind, which selects the job function. Required.
	Payload   []byte            `json:"payload_base64,omitempty"` // The job's input.
	Params    map[string]string `json:"params,omitempty"`         // String parameters.
	Priority  int               `json:"priority,omitempty"`       // Smaller numbers run first. 0 means the default of 100.
	Delay     string            `json:"trigger_delay,omitempty"`  // The time before the job runs, such as "90s".
	Cron      *Cron             `json:"cron,omitempty"`           // Makes the job periodic.
	Retry     *Retry            `json:"retry,omitempty"`          // The retry policy. By default, the job is not retried.
	// OnConflict applies if an active job has the same task id: IGNORE, REPLACE or REJECT.
	OnConflict string `json:"on_conflict,omitempty"`
	// Feedback sends the result of each run to a [Listener] in FeedbackGroup.
	Feedback bool `json:"need_feedback,omitempty"`
	// FeedbackGroup is the node group of the submitter and of its listeners.
	FeedbackGroup string `json:"submit_node_group,omitempty"`
}

// Retry is the retry policy of a [Job].
type Retry struct {
	Max   int    `json:"retries_max"`     // The number of retries after the first execution.
	Fixed string `json:"fixed,omitempty"` // The delay before each retry, such as "30s".
}

// Submitted is the result of [Client.Submit].
type Submitted struct {
	JobID   string `json:"job_id"`  // The id of the new or existing job.
	Outcome string `json:"outcome"` // ACCEPTED, EXISTS or REPLACED.
}

// Ended describes a finished job.
type Ended struct {
	State  string // SUCCEEDED, FAILED, DEAD, SKIPPED or CANCELLED.
	Result []byte // The result of the last run.
	Error  string // The error of the last run.
}

// Submit submits an untyped job.
func (c *Client) Submit(ctx context.Context, job Job) (Submitted, error) {
	request := Request{Kind: job.Kind, Payload: job.Payload, Options: Options{
		TaskID: job.TaskID, NodeGroup: job.NodeGroup, Params: job.Params, Cron: job.Cron, OnConflict: OnConflict(job.OnConflict),
	}}
	if job.Feedback && job.FeedbackGroup == "" {
		return Submitted{}, invalid("submit_node_group", "feedback requires the node group of its listeners; set FeedbackGroup")
	}
	if job.Feedback {
		request.FeedbackGroup = job.FeedbackGroup
	} else {
		request.SubmitterGroup = job.FeedbackGroup
	}
	if job.Priority != 0 {
		request.Priority = &job.Priority
	}
	request.Delay, request.delayText = splitDuration(job.Delay)
	if job.Retry != nil {
		request.MaxRetries = Ptr(job.Retry.Max)
		request.Backoff.Fixed, request.backoffText = splitDuration(job.Retry.Fixed)
	}
	result, err := c.submitOne(ctx, Batch{Requests: []Request{request}})
	return Submitted{JobID: result.JobID, Outcome: result.Outcome}, err
}

// splitDuration returns either a positive duration, or the text for the cluster to parse.
func splitDuration(text string) (time.Duration, string) {
	if parsed, err := time.ParseDuration(text); err == nil && parsed > 0 {
		return parsed, ""
	}
	return 0, text
}

// Result waits until a job has finished in any state. It is short for [JobHandle.Wait].
func (c *Client) Result(ctx context.Context, jobID string) (Ended, error) {
	return c.Job(jobID).Wait(ctx)
}

// Cancel cancels a job. It is short for [JobHandle.Cancel] without a reason.
func (c *Client) Cancel(ctx context.Context, jobID string) (string, error) {
	return c.Job(jobID).Cancel(ctx, "")
}

// Run submits a job to the JobTrackers of RAFTSMAN_ADDR and waits, without a time limit, until it has finished.
func Run(job Job) (Ended, error) {
	client, ctx := New(""), context.Background()
	defer client.Close()
	submitted, err := client.Submit(ctx, job)
	if err != nil {
		return Ended{}, err
	}
	return client.Result(ctx, submitted.JobID)
}

package main

import (
	"bytes"
	"context"
	"errors"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

// job is a job in the suite's format.
type job struct {
	Kind, Cron, Traceparent string

	Params         map[string]string
	Priority       *int
	Delay          duration
	TaskID         string              `json:"task_id"`
	NodeGroup      string              `json:"node_group"`
	Payload        []byte              `json:"payload_base64"`
	MaxRetries     *int                `json:"max_retries"`
	RetryDelay     duration            `json:"retry_delay"`
	FeedbackGroup  string              `json:"feedback_group"`
	OnConflict     raftsman.OnConflict `json:"on_conflict"`
	AtMostOnce     bool                `json:"at_most_once"`
	FixedDelay     bool                `json:"fixed_delay"`
	CountRuns      *bool               `json:"count_runs"`
	SecretPayload  bool                `json:"secret_payload"`
	TimeZone       string              `json:"time_zone"`
	FailureHandler string              `json:"failure_handler"`
	ReclaimsMax    *int                `json:"reclaims_max"`
	Every          duration
	Debounce       *duration
	PayloadBytes   int `json:"payload_bytes"`
	Gate           *struct {
		Name, Key string
		Breaker   *raftsman.Breaker
	}
	Steps []struct {
		Name, Kind, Signal string
		AtMostOnce         bool `json:"at_most_once"`
	}
}

func (j job) request(overrides ...raftsman.Options) raftsman.Request {
	options := raftsman.Options{
		TaskID: j.TaskID, NodeGroup: j.NodeGroup, Params: j.Params, Priority: j.Priority, Delay: time.Duration(j.Delay),
		MaxRetries: j.MaxRetries, Backoff: raftsman.Backoff{Fixed: time.Duration(j.RetryDelay)}, FeedbackGroup: j.FeedbackGroup,
		OnConflict: j.OnConflict, Trace: raftsman.TraceContext{Traceparent: j.Traceparent}, AtMostOnce: j.AtMostOnce,
		SecretPayload: j.SecretPayload, FailureHandler: j.FailureHandler, ReclaimsMax: j.ReclaimsMax,
	}
	if j.PayloadBytes > 0 {
		j.Payload = bytes.Repeat([]byte("x"), j.PayloadBytes)
	}
	if j.Debounce != nil {
		options.Debounce = &raftsman.Debounce{Delay: time.Duration(*j.Debounce)}
	}
	if gate := j.Gate; gate != nil {
		options.Gate, options.GateKey = &raftsman.Gate{Name: gate.Name, Limits: &raftsman.GateLimits{Breaker: gate.Breaker}}, gate.Key
	}
	if j.Cron != "" {
		options.Cron = &raftsman.Cron{Expression: j.Cron, TimeZone: j.TimeZone}
	}
	if j.Every != 0 {
		options.Repeat = &raftsman.Repeat{Interval: time.Duration(j.Every), FixedDelay: j.FixedDelay}
		setCountRuns(options.Repeat, j.CountRuns)
	}
	all := append([]raftsman.Options{options}, overrides...)
	if j.Steps != nil {
		var workflow raftsman.Workflow
		for _, step := range j.Steps {
			workflow.Steps = append(workflow.Steps, raftsman.Step{Name: step.Name, Kind: step.Kind, Signal: step.Signal, AtMostOnce: step.AtMostOnce})
		}
		return workflow.Request(j.Payload, all...)
	}
	return raftsman.Define[[]byte, []byte](j.Kind).Request(j.Payload, all...)
}

func setCountRuns(repeat *raftsman.Repeat, countRuns *bool) {
	if countRuns != nil {
		repeat.CountRuns, repeat.NoCountRuns = *countRuns, !*countRuns
	}
}

func (d *driver) respond(line command) {
	ctx := context.Background()
	if line.Timeout != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(line.Timeout))
		defer cancel()
	}
	response, err := d.call(ctx, line)
	d.reply(line, response, err)
}

func (d *driver) reply(line command, response object, err error) {
	if err != nil {
		response = object{"error": describe(err)}
	}
	response["answer"] = line.Call
	d.emit(response)
}

func (d *driver) call(ctx context.Context, line command) (object, error) {
	switch line.Do {
	case "submit", "submit_typed":
		request := line.Job.request()
		if line.Do == "submit_typed" {
			request = typedJobs[line.Kind].request(line.Kind, line.Value, raftsman.Options{NodeGroup: line.NodeGroup, TaskID: line.TaskID})
		}
		request.IdempotencyKey = line.RequestID
		handle, err := d.client.SubmitRequest(ctx, request)
		if err != nil {
			return nil, err
		}
		return submitted(handle.Submission), nil
	case "outbox_json":
		return submitInTransaction(ctx, line.Job)
	case "submit_many":
		var requests []raftsman.Request
		for _, job := range line.Jobs {
			requests = append(requests, job.request())
		}
		results, err := d.client.SubmitMany(ctx, requests...)
		jobs := []object{}
		for _, result := range results {
			jobs = append(jobs, submitted(result))
		}
		return object{"jobs": jobs}, err
	case "call":
		return d.callByName(ctx, line)
	case "submit_burst":
		return d.submitBurst(ctx, line), nil
	case "submit_examples":
		return object{}, submitExamples(ctx, d.client, line.NodeGroup)
	case "result":
		ended, err := d.client.Job(line.JobID).Wait(ctx)
		return object{"state": ended.State, "result_base64": ended.Result, "failure": ended.Error}, err
	case "result_typed":
		value, err := typedJobs[line.Kind].result(ctx, d.client, line.JobID)
		return object{"value": value}, err
	case "signal":
		return object{}, d.signal(ctx, line)
	case "checkpoints":
		return d.listCheckpoints(ctx, line)
	case "run":
		return d.describeRun(ctx, line)
	case "retry":
		outcome, err := d.client.Job(line.JobID).Retry(ctx, raftsman.RetryParams{FromStart: line.FromStart, AllowRepeat: line.AllowRepeat})
		return object{"outcome": outcome}, err
	case "cancel":
		outcome, err := d.client.Job(line.JobID).Cancel(ctx, line.Reason)
		return object{"job_id": line.JobID, "outcome": outcome}, err
	}
	if line.RunID == "" {
		outcome, err := d.client.Job(line.JobID).Terminate(ctx, line.Reason)
		return object{"job_id": line.JobID, "outcome": outcome}, err
	}
	outcome, err := d.client.TerminateRun(ctx, line.RunID, line.Reason)
	return object{"job_id": line.JobID, "outcome": outcome}, err
}

// submitInTransaction returns the row of a job. Its transaction is the response that receives the row.
func submitInTransaction(ctx context.Context, job job) (object, error) {
	client, err := raftsman.NewClient(raftsman.Config{Outbox: func(_ context.Context, response any, row string) error {
		response.(object)["json"] = row
		return nil
	}})
	if err != nil {
		return nil, err
	}
	defer client.Close()
	response := object{}
	_, err = client.SubmitRequest(ctx, job.request(raftsman.InTransaction(response)))
	return response, err
}

func submitted(result raftsman.SubmitResult) object {
	if result.Err != nil {
		return object{"error": describe(result.Err)}
	}
	return object{"job_id": result.JobID, "outcome": result.Outcome}
}

func describe(err error) object {
	failure, ok := errors.AsType[*raftsman.Error](err)
	if !ok {
		return object{"message": err.Error()}
	}
	return object{"reason": failure.Reason, "retryable": failure.Retryable, "maybe_done": failure.MaybeDone, "message": err.Error(),
		"fields": failure.Fields}
}

package raftsman

import (
	"context"
	"fmt"
)

// Definition declares a kind of job whose payload has the type P and whose result has the type R. Values are encoded as JSON, except
// that a []byte is sent unchanged and a string payload is sent as text. Use [None] for a job without a payload or result.
type Definition[P, R any] struct {
	Kind     string  // The name under which jobs are submitted and dispatched.
	Defaults Options // The options that a submit can override field by field.
}

// Define returns the definition of a kind. Later options override earlier ones.
func Define[P, R any](kind string, defaults ...Options) Definition[P, R] {
	return Definition[P, R]{Kind: kind, Defaults: Options{}.merged(defaults...)}
}

// Submit submits a job and returns once the cluster has stored it or, with [InTransaction], once its row has been inserted.
func (d Definition[P, R]) Submit(ctx context.Context, client *Client, payload P, options ...Options) (*Handle[R], error) {
	job, err := client.SubmitRequest(ctx, d.Request(payload, options...))
	if err != nil {
		return nil, err
	}
	return &Handle[R]{job}, nil
}

// Run submits a job and waits for its result, like [Definition.Submit] followed by [Handle.Result].
func (d Definition[P, R]) Run(ctx context.Context, client *Client, payload P, options ...Options) (R, error) {
	var zero R
	if d.Defaults.merged(options...).transaction != nil {
		return zero, invalid("transaction", "Run cannot wait for a job that starts only after the commit; use Submit with InTransaction")
	}
	job, err := d.Submit(ctx, client, payload, options...)
	if err != nil {
		return zero, err
	}
	return job.Result(ctx)
}

// Request returns a request for [Client.SubmitMany].
func (d Definition[P, R]) Request(payload P, options ...Options) Request {
	return NewRequest(d.Kind, payload, d.Defaults.merged(options...))
}

// Schedule returns a periodic job for [TaskTracker.Schedules]. The options or the defaults must have Cron or Repeat.
func (d Definition[P, R]) Schedule(name string, payload P, options ...Options) Schedule {
	return Schedule{Name: name, Request: d.Request(payload, options...)}
}

// Step returns step with the definition's kind, and with its defaults in the fields that step leaves unset. If the definition
// has a workflow, its steps are nested instead.
func (d Definition[P, R]) Step(step Step) Step { return step.withDefaults(d.Kind, d.Defaults) }

// Job returns a typed handle for an existing job without contacting the cluster.
func (d Definition[P, R]) Job(client *Client, jobID string) *Handle[R] {
	return &Handle[R]{client.Job(jobID)}
}

// WorkFunc is a typed job function. It should return soon after ctx ends. An error is retried according to the job's options, unless
// it comes from [Permanent] or [Failed].
type WorkFunc[P, R any] func(ctx context.Context, job *Execution, payload P) (R, error)

// Handler adapts a typed job function. A result that cannot be encoded fails without a retry. A payload that cannot be
// decoded fails only the attempt, unless [Decoding.NoRetryUndecodable] is set.
func (d Definition[P, R]) Handler(work WorkFunc[P, R]) Handler {
	return func(ctx context.Context, job *Execution) ([]byte, error) {
		payload, err := decode[P](job.Payload(), job.ContentType, job.decoding)
		if err != nil {
			if err = fmt.Errorf("cannot decode the payload: %w", job.withoutPayload(err)); !job.decoding.NoRetryUndecodable {
				return nil, err
			}
			return nil, Permanent(err)
		}
		if d.Defaults.AtMostOnce && job.needsMark() {
			if err := job.AtMostOnce(ctx); err != nil {
				return nil, err
			}
		}
		result, err := work(ctx, job, payload)
		if err != nil {
			return nil, err
		}
		data, err := encodeResult(result)
		if err != nil {
			return nil, Permanent(fmt.Errorf("cannot encode the result: %w", err))
		}
		return data, nil
	}
}

// needsMark reports whether the worker has to protect a run whose submitter did not know the definition.
func (e *Execution) needsMark() bool {
	return e.tracker != nil && (e.tracker.EnforceAtMostOnce || !e.tracker.isConstructed) && !e.checkpoints.isAtMostOnce.Load()
}

// AddWorker registers the function of a kind. It panics if work is nil, if the kind already has a function, or during [TaskTracker.Run].
func AddWorker[P, R any](tracker *TaskTracker, definition Definition[P, R], work WorkFunc[P, R]) {
	if work == nil {
		panic(fmt.Sprintf("raftsman: the function of the kind %q is nil", definition.Kind))
	}
	if tracker.session.Load() != nil {
		panic(fmt.Sprintf("raftsman: the TaskTracker is already running; register the kind %q before Run", definition.Kind))
	}
	if _, exists := tracker.Handlers[definition.Kind]; exists {
		panic(fmt.Sprintf("raftsman: the kind %q already has a function; register each kind once", definition.Kind))
	}
	if tracker.Handlers == nil {
		tracker.Handlers = map[string]Handler{}
	}
	tracker.Handlers[definition.Kind] = definition.Handler(work)
	if definition.Defaults.SecretPayload {
		tracker.secretKinds = append(tracker.secretKinds, definition.Kind)
	}
	handledKinds.Store(handledKind{tracker.NodeGroup, definition.Kind}, true)
	if nodeGroup := definition.Defaults.NodeGroup; nodeGroup != "" {
		if tracker.definedGroups == nil {
			tracker.definedGroups = map[string]string{}
		}
		tracker.definedGroups[definition.Kind] = nodeGroup
	}
}

// Handle is a [JobHandle] that knows the type of the job's result.
type Handle[R any] struct{ *JobHandle }

// Result waits for the job to finish and returns its result. If the job did not succeed, the error is a [*JobError].
func (h *Handle[R]) Result(ctx context.Context) (R, error) {
	var zero R
	ended, err := h.Wait(ctx)
	if err != nil {
		return zero, err
	}
	if ended.State != "SUCCEEDED" {
		return zero, &JobError{JobID: h.ID, State: ended.State, Message: ended.Error}
	}
	result, err := Decode[R](ended.Result)
	if err != nil {
		return zero, fmt.Errorf("cannot decode the result of job %s: %w", h.ID, err)
	}
	return result, nil
}

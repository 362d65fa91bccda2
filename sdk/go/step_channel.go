// The calls of one execution that concern workflows. Once an item is lost, the execution cannot succeed, even if the job ignores the
// error.

package raftsman

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// The cluster's limits for one emit request. The size counts payloads and keys.
const itemsPerRequestMax, itemBytesPerRequestMax = 1000, 1 << 20

// Item is the input of one child of a fan-out.
type Item struct {
	Payload []byte `json:"payload_base64,omitempty"` // The encoded value.
	Key     string `json:"key,omitempty"`            // An optional name for display, gates and sticky routing.
}

// Input is the outcome of one child of a preceding step.
type Input struct {
	Step   string // The name of the predecessor.
	Index  int    // The index among its children.
	Key    string // The key of the child's item, or the TaskTracker of a broadcast.
	State  string // The child's final state, such as SUCCEEDED.
	Result Bytes  // The value that the child returned.
	Error  string // The start of the child's error.
}

// UnmarshalJSON reads an Input of the HTTP API.
func (i *Input) UnmarshalJSON(data []byte) error {
	type plain Input
	return unmarshalWithResult(data, (*plain)(i), &i.Result)
}

// DecodeInput is like [Decode] for the result of an input. It also returns an error for a child that has not succeeded, and for text and
// bytes that were truncated at the size limit.
func DecodeInput[T any](input Input) (value T, err error) {
	switch {
	case input.State != "" && input.State != "SUCCEEDED":
		return value, fmt.Errorf("child %d of step %q ended as %s and has no result; check Input.State first", input.Index, input.Step, input.State)
	case isTruncated(input.Result):
		err = errTruncated
	default:
		if value, err = Decode[T](input.Result); err == nil {
			return value, nil
		}
	}
	return value, fmt.Errorf("cannot decode the result of child %d of step %q: %w", input.Index, input.Step, err)
}

// Emit adds an item for a step with [Step.ItemsFrom] or [Step.EachItem]. Items are encoded like results and sent in batches. They take
// effect only if the execution succeeds.
func (e *Execution) Emit(ctx context.Context, value any) error { return e.EmitKeyed(ctx, "", value) }

// EmitKeyed is like [Execution.Emit], with a key of at most 256 bytes.
func (e *Execution) EmitKeyed(ctx context.Context, key string, value any) error {
	if name := ctx.Value(onceKey{}); name != nil {
		return e.checkpoints.fail(fmt.Errorf("checkpoint %q: cannot emit inside Once, which a later execution skips; emit after it", name))
	}
	s := &e.steps
	payload, err := encodeResult(value)
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if err != nil && s.failure == nil {
		s.failure = Permanent(fmt.Errorf("cannot encode an item: %w", err))
	}
	size := len(payload) + len(key)
	if len(s.batch) == itemsPerRequestMax || s.batchBytes+size > itemBytesPerRequestMax {
		s.flush(ctx)
	}
	if s.failure == nil {
		// The caller may reuse a []byte before the batch is sent.
		s.batch, s.batchBytes = append(s.batch, Item{Payload: append([]byte(nil), payload...), Key: key}), s.batchBytes+size
	}
	return s.failure
}

// Continue makes the run continue as this workflow if the job function succeeds. The job's [Options.MaySpawn] must list the kinds of
// the steps. A later call replaces an earlier one.
func (e *Execution) Continue(workflow Workflow) {
	e.steps.mutex.Lock()
	defer e.steps.mutex.Unlock()
	e.steps.continuation = &workflow
}

// Inputs lists the outcomes of the children of a preceding step, or of all predecessors if step is empty.
func (e *Execution) Inputs(step string) *Pager[Input] {
	return &Pager[Input]{fetch: func(ctx context.Context, token string) ([]Input, string, error) {
		if e.steps.backend == nil {
			return nil, "", errNoBackend
		}
		return e.steps.backend.readInputs(ctx, step, token)
	}}
}

var errNoBackend = errors.New("the execution does not belong to a TaskTracker; use raftsmantest to run the job")

// stepBackend is the cluster, or its replacement in TaskTracker.Simulate.
type stepBackend interface {
	emit(ctx context.Context, fields object) error
	readInputs(ctx context.Context, step, token string) ([]Input, string, error)
	readCheckpoints(ctx context.Context) ([]Checkpoint, error)
	writeCheckpoint(ctx context.Context, write checkpointWrite) (checkpointResponse, error)
}

type stepChannel struct {
	backend  stepBackend
	isSecret bool // Whether the job has a secret payload, which its steps inherit.

	mutex            sync.Mutex
	batch            []Item
	batchBytes, sent int
	continuation     *Workflow
	failure          error
}

// finish sends the remaining items and the continuation if the job succeeded. It returns the error of the execution.
func (s *stepChannel) finish(ctx context.Context, jobError error) error {
	if jobError != nil {
		return jobError
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.flush(ctx)
	if s.continuation.hasSecretStep() && !s.isSecret {
		return Failed("a returned step has a secret payload, but would be stored readable; set SecretPayload on the job that returns it")
	}
	if s.continuation != nil && s.failure == nil {
		fields := object{"first": s.sent}
		if s.failure = Permanent(s.continuation.encodeInto(fields)); s.failure == nil {
			s.send(ctx, fields)
		}
	}
	return s.failure
}

func (s *stepChannel) hasEmitted() bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.sent > 0 || s.continuation != nil
}

func (s *stepChannel) flush(ctx context.Context) {
	if len(s.batch) > 0 && s.failure == nil {
		s.send(ctx, object{"first": s.sent, "items": s.batch})
		s.sent, s.batch, s.batchBytes = s.sent+len(s.batch), nil, 0
	}
}

func (s *stepChannel) send(ctx context.Context, fields object) {
	if s.backend == nil {
		s.failure = errNoBackend
	} else if err := s.backend.emit(ctx, fields); err != nil {
		s.failure = fmt.Errorf("cannot emit items or steps: %w", err)
		if ctx.Err() == nil && !errors.Is(err, ErrUnavailable) {
			s.failure = Permanent(s.failure)
		}
	}
}

type clusterSteps struct {
	session   *session
	execution string
}

func (c clusterSteps) emit(ctx context.Context, fields object) error {
	err := c.send(ctx, apiPath("emit"), fields, "items", &None{})
	if items, _ := fields["items"].([]Item); len(items) > 1 && exceedsProxyLimit(err) {
		first, half := fields["first"].(int), len(items)/2
		if err := c.emit(ctx, object{"first": first, "items": items[:half]}); err != nil {
			return err
		}
		return c.emit(ctx, object{"first": first + half, "items": items[half:]})
	}
	return err
}

func (c clusterSteps) readInputs(ctx context.Context, step, token string) ([]Input, string, error) {
	var response struct {
		Inputs []Input
		Token  string `json:"next_page_token"`
	}
	request := object{"step": step, "page_size": itemsPerRequestMax, "page_token": token, "allow_masked": true}
	err := c.send(ctx, apiPath("inputs"), request, "inputs", &response)
	return response.Inputs, response.Token, err
}

func (c clusterSteps) send(ctx context.Context, path string, body object, field string, response any) error {
	s := c.session
	body["node_group"], body["identity"], body["execution"] = s.who.NodeGroup, s.who.Identity, c.execution
	items, _ := body["items"].([]Item)
	request := post(path, body, field)
	request.uploads = s.uploads
	_, err := s.tracker.Client.persist(ctx, request, response, func(err error) bool {
		// The token may be in the middle of a rotation. The job's context ends with the session if the problem persists.
		isTemporary := isOutage(err) || errors.Is(err, ErrNotAllowed) || errors.As(err, new(setupError))
		return s.ctx.Err() == nil && s.retryIf(isTemporary && (len(items) <= 1 || !exceedsProxyLimit(err)), err)
	})
	return err
}

// Submitting jobs. Every way to submit ends in Client.submit, which applies the middleware.

package raftsman

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"
)

// Request is a job that is ready to be submitted. [Definition.Request] and [NewRequest] create one.
type Request struct {
	Kind    string // The kind, which selects the job function.
	Payload []byte // The encoded payload.
	Options

	err error
}

// NewRequest returns a request for a kind that has no [Definition]. A []byte payload is sent unchanged, a string as text, and any other
// value as JSON. If the payload cannot be encoded, the submit returns the error.
func NewRequest(kind string, payload any, options ...Options) Request {
	request := Request{Kind: kind, Options: Options{}.merged(options...)}
	var contentType string
	request.Payload, contentType, request.err = encodePayload(payload)
	request.ContentType = cmp.Or(request.ContentType, contentType)
	return request
}

// Batch holds the jobs of one submit.
type Batch struct {
	// Requests are the jobs, at most 10,000. Middleware may change their fields and the entries of their Params, SecretParams, Labels
	// and Tags. It must replace other values that they point to instead of changing them, because definitions share those.
	Requests []Request
	// IdempotencyKey makes identical batches within 24 hours take effect once. It replaces [Options.IdempotencyKey] in a batch.
	IdempotencyKey string
}

// SubmitResult is the cluster's response for one job.
type SubmitResult struct {
	JobID     string `json:"job_id"` // The id of the new or existing job.
	Outcome   string // ACCEPTED, EXISTS, REPLACED, OUTBOX with [InTransaction], or REFUSED if Err is set.
	Revision  int    // The job's revision.
	Unchanged bool   // Whether the outcome is REPLACED although the periodic job was already identical.
	Err       error  `json:"-"` // The reason why this job of a batch was rejected.
	// ExistingKind is the kind of the job that has the task id, if the outcome is EXISTS. Another kind than the submitted one is an error.
	ExistingKind string `json:"existing_kind"`
}

// SubmitFunc submits a batch and returns one result for each of its requests, in order. A single job is a batch of one.
type SubmitFunc func(ctx context.Context, batch *Batch) ([]SubmitResult, error)

// SubmitMiddleware wraps every submit, including batches and schedules. It can change the requests before it calls next, or reject
// them by returning an error.
type SubmitMiddleware func(next SubmitFunc) SubmitFunc

// SubmitRequest submits one job. Concurrent submits may share a request, but each has its own outcome.
func (c *Client) SubmitRequest(ctx context.Context, request Request) (*JobHandle, error) {
	batch := Batch{Requests: []Request{request}, IdempotencyKey: request.IdempotencyKey}
	if err := c.applyDefaults(&batch); err != nil {
		return nil, err
	}
	send, err := c.senderFor(batch, c.sendOne)
	if err != nil {
		return nil, err
	}
	result, err := c.submitOne(ctx, batch, send)
	if err != nil {
		return nil, err
	}
	if request.transaction != nil {
		return &JobHandle{Submission: result, client: outboxClient}, nil
	}
	return &JobHandle{ID: result.JobID, Submission: result, client: c}, nil
}

// SubmitMany submits up to 10,000 jobs in one request. The cluster accepts or rejects each job separately, so check every
// [SubmitResult.Err]. With [InTransaction], an invalid job fails the whole call instead.
func (c *Client) SubmitMany(ctx context.Context, requests ...Request) ([]SubmitResult, error) {
	return c.SubmitBatch(ctx, Batch{Requests: requests})
}

// SubmitBatch is like [Client.SubmitMany], with an idempotency key for the whole batch.
func (c *Client) SubmitBatch(ctx context.Context, batch Batch) ([]SubmitResult, error) {
	if len(batch.Requests) == 0 {
		return nil, nil
	}
	batch.Requests = slices.Clone(batch.Requests)
	if err := c.applyDefaults(&batch); err != nil {
		return nil, err
	}
	send, err := c.senderFor(batch, c.sendBatch)
	if err != nil {
		return nil, err
	}
	return c.submit(ctx, batch, send)
}

func (c *Client) applyDefaults(batch *Batch) error {
	if err := c.check(); err != nil {
		return err
	}
	for i := range batch.Requests {
		request := &batch.Requests[i]
		switch {
		case request.err != nil:
			return request.err
		case request.IdempotencyKey != "" && request.IdempotencyKey != batch.IdempotencyKey:
			return invalid("idempotency_key", "job %d of the batch has its own idempotency key; set Batch.IdempotencyKey instead", i)
		case request.TaskID != "":
		case request.Debounce != nil:
			return invalid("task_id", "debounce merges the submits that have the same task id; set Options.TaskID")
		case batch.IdempotencyKey != "":
			// A repeated submit must be identical, or the cluster rejects it with IDEMPOTENCY_MISMATCH.
			request.TaskID = fmt.Sprintf("%.16x", sha256.Sum256([]byte(fmt.Sprintf("%d/%s", i, batch.IdempotencyKey))))
		default:
			request.TaskID = orderedID()
		}
		request.NodeGroup = cmp.Or(request.NodeGroup, c.nodeGroup)
	}
	return nil
}

func (c *Client) submitOne(ctx context.Context, batch Batch, send SubmitFunc) (SubmitResult, error) {
	results, err := c.submit(ctx, batch, send)
	if err != nil {
		return SubmitResult{}, err
	}
	return results[0], results[0].Err
}

func (c *Client) submit(ctx context.Context, batch Batch, send SubmitFunc) ([]SubmitResult, error) {
	if err := c.check(); err != nil {
		return nil, err
	}
	count := len(batch.Requests)
	for i := range batch.Requests {
		request := &batch.Requests[i]
		request.Trace = cmp.Or(request.Trace, TraceFrom(ctx))
		request.Params, request.SecretParams = ownCopy(request.Params), ownCopy(request.SecretParams)
		request.Labels, request.Tags = ownCopy(request.Labels), slices.Clone(request.Tags)
	}
	for _, wrap := range slices.Backward(c.middleware) {
		send = wrap(send)
	}
	results, err := send(ctx, &batch)
	if err == nil && len(results) != count {
		return nil, fmt.Errorf("submit middleware returned %d results for %d jobs; return one result for each job", len(results), count)
	}
	return results, err
}

// ownCopy returns a map that middleware can write to without changing a definition's defaults.
func ownCopy(source map[string]string) map[string]string {
	target := make(map[string]string, len(source))
	maps.Copy(target, source)
	return target
}

func (c *Client) sendOne(ctx context.Context, batch *Batch) ([]SubmitResult, error) {
	if len(batch.Requests) != 1 {
		return c.sendBatch(ctx, batch)
	}
	results, err := c.enqueue(ctx, batch, &pendingSubmit{})
	if err == nil {
		err = rejectOtherKind(results[0], batch.Requests[0])
	}
	if err != nil {
		return nil, err
	}
	return results, nil
}

func (c *Client) sendBatch(ctx context.Context, batch *Batch) ([]SubmitResult, error) {
	if len(batch.Requests) == 0 {
		return nil, nil
	}
	results, err := c.enqueue(ctx, batch, &pendingSubmit{listLength: len(batch.Requests)})
	for i := range results {
		if err := rejectOtherKind(results[i], batch.Requests[i]); err != nil {
			results[i] = SubmitResult{Outcome: "REFUSED", Err: err, ExistingKind: results[i].ExistingKind}
		}
	}
	return results, err
}

// rejectOtherKind returns an error if a job of another kind has the task id. It does not do the submitted work.
func rejectOtherKind(result SubmitResult, request Request) error {
	kind := cmp.Or(request.Kind, "workflow")
	if result.ExistingKind == "" || result.ExistingKind == kind {
		return nil
	}
	message := fmt.Sprintf("the task id %q is in use by job %s, which has the kind %q instead of %q; use another task id",
		request.TaskID, result.JobID, result.ExistingKind, kind)
	return refusal{Reason: "JOB_EXISTS", Message: message}.asError()
}

// enqueue fills in a submit from its batch, and waits for its outcome.
func (c *Client) enqueue(ctx context.Context, batch *Batch, submit *pendingSubmit) ([]SubmitResult, error) {
	jobs, err := encodeBatch(batch)
	if err != nil {
		return nil, err
	}
	body := jobs[0]
	if submit.listLength > 0 {
		body = object{"jobs": jobs}
	}
	if submit.body, err = json.Marshal(body); err != nil {
		return nil, err
	}
	if recorder := c.transport.recorder; recorder != nil {
		return recorder.record(batch.Requests, jobs), nil
	}
	name := queueName{nodeGroup: batch.Requests[0].NodeGroup, feedbackGroup: batch.Requests[0].FeedbackGroup}
	name.submitter = submitterOf(ctx)
	// The cluster stores one response under a key, so the caller's own key needs its own request.
	if submit.listLength > 0 || batch.IdempotencyKey != "" {
		name.unshared = submit
	}
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	submit.ctx, submit.idempotencyKey, submit.keys = ctx, batch.IdempotencyKey, orderKeys(batch.Requests)
	return c.submits.do(submit, name)
}

// submitterOf names the execution that ctx belongs to, if there is one. A full node group still accepts its submits.
func submitterOf(ctx context.Context) string {
	job, _ := ctx.Value(executionKey{}).(*Execution)
	if job == nil || job.worker == nil {
		return ""
	}
	return job.ID + "," + url.PathEscape(job.worker.NodeGroup) + "," + url.PathEscape(job.worker.Identity)
}

func encodeBatch(batch *Batch) ([]object, error) {
	if err := checkIdempotencyKey(batch.IdempotencyKey); err != nil {
		return nil, err
	}
	jobs := make([]object, len(batch.Requests))
	for i, request := range batch.Requests {
		if err := checkParams(request.Params, request.SecretParams); err != nil {
			return nil, err
		}
		job, err := request.encode()
		if err != nil {
			return nil, err
		}
		jobs[i] = job.withoutNulls().set("kind", request.Kind).set("payload_base64", request.Payload)
	}
	return jobs, nil
}

func checkIdempotencyKey(key string) error {
	if !isPrintable(strings.ReplaceAll(key, " ", "")) {
		return invalid("idempotency_key", "the idempotency key %q is invalid; use printable ASCII", key)
	}
	return nil
}

// checkParams rejects the text that encoding/json would replace.
func checkParams(params ...map[string]string) error {
	for _, each := range params {
		for name, value := range each {
			if !utf8.ValidString(name) || !utf8.ValidString(value) {
				return invalid("params", "the param %q is not valid UTF-8; encode it, or put it into the payload as a []byte", name)
			}
		}
	}
	return nil
}

type refusal struct {
	Reason, Message string
	Violations      []violation
}

// asError gives the error the status that a single submit would have had.
func (r refusal) asError() *Error {
	failure := &Error{Reason: r.Reason, Message: r.Message, status: http.StatusConflict}
	switch {
	case r.Reason == "INVALID_ARGUMENT":
		failure.status = http.StatusBadRequest
	case r.Reason == "PERMISSION_DENIED":
		failure.status = http.StatusForbidden
	case r.Reason == "SUBMIT_LIMITED" || r.Reason == "BUSY":
		failure.status, failure.Retryable = http.StatusTooManyRequests, true
	case strings.HasSuffix(r.Reason, "_NOT_FOUND"):
		failure.status = http.StatusNotFound
	}
	failure.addViolations(r.Violations)
	return failure
}

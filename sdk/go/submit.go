// Submitting jobs. Every way to submit ends in Client.submit, which applies the middleware.

package raftsman

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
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
	// Durations of a Job that only the cluster can parse, such as "5 min".
	delayText, backoffText string
}

// NewRequest returns a request for a kind that has no [Definition]. A []byte payload is sent unchanged, a string as text, and any other
// value as JSON. If the payload cannot be encoded, the submit returns the error.
func NewRequest(kind string, payload any, options ...Options) Request {
	request := Request{Kind: kind, Options: Options{}.merged(options...)}
	var contentType string
	request.Payload, contentType, request.err = encodePayload(payload)
	request.ContentType = firstOf(request.ContentType, contentType)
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
	Outcome   string // ACCEPTED, EXISTS, REPLACED, or REFUSED if Err is set.
	Revision  int    // The job's revision.
	Unchanged bool   // Whether the outcome is REPLACED although the periodic job was already identical.
	Err       error  `json:"-"` // The reason why this job of a batch was rejected.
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
	result, err := c.submitOne(ctx, batch)
	if err != nil {
		return nil, err
	}
	return &JobHandle{ID: result.JobID, Submission: result, client: c}, nil
}

// SubmitMany submits up to 10,000 jobs in one request. The cluster accepts or rejects each job separately, so check every
// [SubmitResult.Err].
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
	return c.submit(ctx, batch, c.sendBatch)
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
		request.NodeGroup = firstOf(request.NodeGroup, c.nodeGroup)
	}
	return nil
}

func (c *Client) submitOne(ctx context.Context, batch Batch) (SubmitResult, error) {
	results, err := c.submit(ctx, batch, c.sendOne)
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
		request.Trace = firstOf(request.Trace, TraceFrom(ctx))
		request.Params, request.SecretParams = ownCopy(request.Params), ownCopy(request.SecretParams)
		request.Labels, request.Tags = ownCopy(request.Labels), slices.Clone(request.Tags)
	}
	for i := len(c.middleware) - 1; i >= 0; i-- {
		send = c.middleware[i](send)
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
	jobs, err := c.encodeBatch(ctx, batch)
	if err != nil {
		return nil, err
	}
	job, err := json.Marshal(jobs[0])
	if err != nil {
		return nil, err
	}
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	alone := func() (result SubmitResult, err error) {
		request := post(apiPath("jobs"), json.RawMessage(job), "job_id")
		request.key = batch.IdempotencyKey
		err = c.request(ctx, request, &result)
		return result, err
	}
	var result SubmitResult
	if batch.IdempotencyKey != "" {
		// The cluster stores one response under a key, so the caller's own key needs its own request.
		result, err = alone()
	} else if result, err = c.submits.do(ctx, queueOf(jobs[0]), job, alone); result.Outcome == "REFUSED" {
		result, err = alone()
	}
	if failure, ok := err.(*Error); ok {
		// Each caller gets an error of its own.
		return nil, Ptr(*failure)
	} else if err != nil {
		return nil, err
	}
	return []SubmitResult{result}, nil
}

// queueOf separates node groups, because the cluster rejects a whole request for a group that is full or forbidden.
func queueOf(job object) string {
	group, _ := job["node_group"].(string)
	feedbackGroup, _ := job["submit_node_group"].(string)
	return group + " " + feedbackGroup
}

// sendShared submits the jobs of several callers.
func (c *Client) sendShared(ctx context.Context, jobs [][]byte) ([]SubmitResult, error) {
	var response struct{ Results []SubmitResult }
	request := post(apiPath("jobs", "batch"), withList([]byte("{"), "jobs", jobs), "results")
	request.count, request.isShared = len(jobs), true
	if _, err := c.transport.send(ctx, request, &response); err != nil {
		return nil, err
	}
	return response.Results, nil
}

func (c *Client) sendBatch(ctx context.Context, batch *Batch) ([]SubmitResult, error) {
	jobs, err := c.encodeBatch(ctx, batch)
	if err != nil {
		return nil, err
	}
	var response struct {
		Results []struct {
			SubmitResult
			Refusal refusal
		}
	}
	request := post(apiPath("jobs", "batch"), object{"jobs": jobs}, "results")
	request.key, request.count = batch.IdempotencyKey, len(jobs)
	if err := c.request(ctx, request, &response); err != nil {
		return nil, err
	}
	results := make([]SubmitResult, len(response.Results))
	for i, result := range response.Results {
		if results[i] = result.SubmitResult; result.Outcome == "REFUSED" {
			results[i].Err = result.Refusal.asError()
		}
	}
	return results, nil
}

func (c *Client) encodeBatch(ctx context.Context, batch *Batch) ([]object, error) {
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
		if request.Delay == 0 {
			job.set("trigger_delay", request.delayText)
		}
		if retry, ok := job["retry"].(object); ok && request.Backoff == (Backoff{}) {
			retry.set("fixed", request.backoffText)
		}
		if err := c.require(ctx, requiredFeature(job)); err != nil {
			return nil, err
		}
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
	Violations      []struct{ Field string }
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
	for _, violation := range r.Violations {
		failure.Fields = append(failure.Fields, violation.Field)
	}
	return failure
}

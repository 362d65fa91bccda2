// Submits that name a transaction. They become rows of the outbox, which the cluster turns into jobs after the commit.

package raftsman

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"unicode/utf8"
)

// OutboxFunc inserts row into the column job of the table raftsman_outbox. transaction is the argument of [InTransaction].
type OutboxFunc func(ctx context.Context, transaction any, row string) error

// InTransaction returns the option that makes a submit check its job and pass it to [Config.Outbox], without contacting the cluster.
// An error of that function is returned unchanged. A nil transaction or an idempotency key fails the submit.
//
// The cluster creates the job after the commit, so the submit's handle has no id, and each of its methods returns an error. In a batch,
// either all requests have this option or none, and an invalid job fails the whole call before the first insert.
func InTransaction(transaction any) Options { return Options{transaction: &transaction} }

// OutboxJSON returns the row that a submit with [InTransaction] would insert, without contacting the cluster.
func (d Definition[P, R]) OutboxJSON(ctx context.Context, client *Client, payload P, options ...Options) (string, error) {
	return client.OutboxJSON(ctx, d.Request(payload, options...))
}

// OutboxJSON is like [Definition.OutboxJSON]. The request passes through the middleware, which gets an empty job id.
func (c *Client) OutboxJSON(ctx context.Context, request Request) (string, error) {
	batch := Batch{Requests: []Request{request}, IdempotencyKey: request.IdempotencyKey}
	if err := c.applyDefaults(&batch); err != nil {
		return "", err
	}
	var rows []string
	_, err := c.submitOne(ctx, batch, func(_ context.Context, batch *Batch) ([]SubmitResult, error) {
		encoded, err := encodeRows(batch)
		rows = append(rows, encoded...)
		return []SubmitResult{{Outcome: "ACCEPTED"}}, err
	})
	if err != nil {
		return "", err
	}
	if len(rows) != 1 {
		return "", fmt.Errorf("submit middleware passed on %d jobs; an outbox row needs exactly one", len(rows))
	}
	return rows[0], nil
}

// outboxClient is the client of the handles of submits with a transaction.
var outboxClient = &Client{problem: &Error{Reason: "UNSUPPORTED", Message: "the job was submitted in a transaction, so it has no id yet; " +
	"give it a TaskID, and find it with Client.Task after the commit"}}

// senderFor returns direct unless the batch names a transaction. It decides before the middleware runs, so that middleware which
// replaces a request cannot turn it into a direct submit.
func (c *Client) senderFor(batch Batch, direct SubmitFunc) (SubmitFunc, error) {
	first := batch.Requests[0].transaction
	for i, request := range batch.Requests {
		switch {
		case (request.transaction == nil) != (first == nil):
			return nil, invalid("transaction", "only one of the jobs 0 and %d has a transaction; give InTransaction to all jobs or to none", i)
		case first != nil && isNil(*request.transaction):
			return nil, invalid("transaction", "the transaction is nil; pass the one that Config.Outbox needs, or omit InTransaction")
		}
	}
	switch {
	case first == nil:
		return direct, nil
	case c.outbox == nil && c.transport.recorder == nil:
		return nil, invalid("outbox", "a submit with a transaction needs Config.Outbox; set it to a function that inserts a row")
	}
	return func(ctx context.Context, batch *Batch) ([]SubmitResult, error) {
		return c.insertRows(ctx, *batch, first)
	}, nil
}

func isNil(value any) bool {
	switch reflected := reflect.ValueOf(value); reflected.Kind() {
	case reflect.Pointer, reflect.Map, reflect.Slice, reflect.Func, reflect.Chan:
		return reflected.IsNil()
	default:
		return value == nil
	}
}

// insertRows uses fallback for the requests that middleware has created.
func (c *Client) insertRows(ctx context.Context, batch Batch, fallback *any) ([]SubmitResult, error) {
	batch.Requests = slices.Clone(batch.Requests)
	transactions := make([]any, len(batch.Requests))
	for i := range batch.Requests {
		request := &batch.Requests[i]
		transactions[i], request.transaction = *cmp.Or(request.transaction, fallback), nil
	}
	rows, err := encodeRows(&batch)
	if err != nil {
		return nil, err
	}
	if c.outbox != nil {
		for i, row := range rows {
			if err := c.outbox(ctx, transactions[i], row); err != nil {
				return nil, err
			}
		}
	}
	if recorder := c.transport.recorder; recorder != nil {
		recorder.recordRows(batch.Requests, transactions)
	}
	return slices.Repeat([]SubmitResult{{Outcome: "OUTBOX"}}, len(rows)), nil
}

// encodeRows fails if any job is invalid.
func encodeRows(batch *Batch) ([]string, error) {
	if batch.IdempotencyKey != "" {
		return nil, invalid("idempotency_key", "an outbox row has no idempotency key, because the cluster submits it once; remove the key")
	}
	jobs, err := encodeBatch(batch)
	if err != nil {
		return nil, err
	}
	rows := make([]string, len(jobs))
	for i, job := range jobs {
		if rows[i], err = encodeRow(job); err != nil {
			return nil, err
		}
		if failure := cmp.Or(checkJob(job), checkRowSize(job, rows[i])); failure != nil {
			if len(jobs) > 1 {
				failure.Message = fmt.Sprintf("job %d: %s", i, failure.Message)
			}
			return nil, failure
		}
	}
	return rows, nil
}

// encodeRow keeps a payload readable if it is text. The cluster stores a JSON string as its text, and any other value as it is written.
func encodeRow(job object) (string, error) {
	payload, _ := job["payload_base64"].([]byte)
	isText := len(payload) > 0 && utf8.Valid(payload)
	isEmbedded := isText && isObjectOrArray(payload)
	if isText {
		job = maps.Clone(job)
		delete(job, "payload_base64")
		if !isEmbedded {
			job["payload"] = string(payload)
		}
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(job); err != nil {
		return "", err
	}
	fields := string(bytes.TrimSuffix(text.Bytes(), []byte("}\n")))
	if isEmbedded {
		// The encoder would remove the white space of a json.RawMessage.
		return fields + `,"payload":` + string(payload) + "}", nil
	}
	return fields + "}", nil
}

// isObjectOrArray reports whether text, which is not empty, is valid JSON of that type without surrounding white space.
func isObjectOrArray(text []byte) bool {
	ends := string([]byte{text[0], text[len(text)-1]})
	return (ends == "{}" || ends == "[]") && json.Valid(text)
}

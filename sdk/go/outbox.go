// The rows of the outbox, which the cluster turns into submits.

package raftsman

import (
	"context"
	"encoding/json"
	"fmt"
)

// OutboxJSON returns a job as the text for the column job of the table raftsman_outbox, without contacting the cluster.
func (d Definition[P, R]) OutboxJSON(ctx context.Context, client *Client, payload P, options ...Options) (string, error) {
	return client.OutboxJSON(ctx, d.Request(payload, options...))
}

// OutboxJSON is like [Definition.OutboxJSON]. The request passes through the middleware, which gets an empty job id.
func (c *Client) OutboxJSON(ctx context.Context, request Request) (string, error) {
	if request.IdempotencyKey != "" {
		return "", invalid("idempotency_key", "an outbox row has no idempotency key, because the cluster submits it once; remove the key")
	}
	batch := Batch{Requests: []Request{request}}
	if err := c.applyDefaults(&batch); err != nil {
		return "", err
	}
	var jobs []object
	_, err := c.submitOne(ctx, batch, func(_ context.Context, batch *Batch) ([]SubmitResult, error) {
		encoded, err := encodeBatch(batch)
		jobs = append(jobs, encoded...)
		return []SubmitResult{{Outcome: "ACCEPTED"}}, err
	})
	if err != nil {
		return "", err
	}
	if len(jobs) != 1 {
		return "", fmt.Errorf("submit middleware passed on %d jobs; an outbox row needs exactly one", len(jobs))
	}
	text, err := json.Marshal(jobs[0])
	return string(text), err
}

// Package recipes has code to copy into an application. It is a separate module, so that the SDK itself has no dependencies.
package recipes

import (
	"context"
	"database/sql"
	"errors"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

// OutboxSchema creates the outbox in PostgreSQL. The id is a UUID, because idempotency keys must be unique in the whole cluster.
const OutboxSchema = `CREATE TABLE outbox (
	id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
	created timestamptz NOT NULL DEFAULT clock_timestamp(),
	kind text NOT NULL,
	payload json NOT NULL,
	traceparent text NOT NULL,
	tracestate text NOT NULL,
	busy_until timestamptz,
	error text
);
CREATE INDEX ON outbox (kind, created) WHERE error IS NULL;
CREATE INDEX ON outbox (kind) WHERE busy_until IS NOT NULL`

// Enqueue records a job in the business transaction. The payload is JSON.
func Enqueue(ctx context.Context, tx *sql.Tx, kind string, payload []byte) error {
	trace := raftsman.TraceFrom(ctx)
	_, err := tx.ExecContext(ctx, `INSERT INTO outbox (kind, payload, traceparent, tracestate) VALUES ($1, $2, $3, $4)`,
		kind, string(payload), trace.Traceparent, trace.Tracestate)
	return err
}

// RelayOne submits and deletes the oldest row of a kind, and reports whether there was one. Several relays may run at once.
// The defaults must name the node group.
func RelayOne(ctx context.Context, db *sql.DB, client *raftsman.Client, kind string, defaults raftsman.Options) (bool, error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return false, err
	}
	defer tx.Rollback()
	var payload []byte
	row := raftsman.Options{ContentType: "application/json"}
	err = tx.QueryRowContext(ctx, `SELECT id, payload, traceparent, tracestate FROM outbox WHERE kind = $1 AND error IS NULL
		AND NOT EXISTS (SELECT FROM outbox WHERE kind = $1 AND busy_until > now())
		ORDER BY created LIMIT 1 FOR UPDATE SKIP LOCKED`, kind).Scan(&row.IdempotencyKey, &payload, &row.Trace.Traceparent, &row.Trace.Tracestate)
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	row.TaskID = row.IdempotencyKey
	// A row without a trace context must not inherit that of the relay.
	submitCtx, cancel := context.WithTimeout(raftsman.WithTrace(ctx, raftsman.TraceContext{}), 10*time.Second)
	defer cancel()
	_, err = client.SubmitRequest(submitCtx, raftsman.NewRequest(kind, payload, defaults, row))
	failure := &raftsman.Error{}
	errors.As(err, &failure)
	// An earlier relay submitted this row with other defaults, but that submit may have been rejected.
	if failure.Reason == "IDEMPOTENCY_MISMATCH" {
		_, err = client.Task(ctx, defaults.NodeGroup, row.TaskID)
	}
	switch {
	case err == nil:
		_, err = tx.ExecContext(ctx, `DELETE FROM outbox WHERE id = $1`, row.IdempotencyKey)
	// A full node group pauses this kind, so that the relay has time for the others. The row keeps its key and its position.
	case failure.Reason == "BUSY":
		_, err = tx.ExecContext(ctx, `UPDATE outbox SET busy_until = clock_timestamp() + '1 minute' WHERE id = $1`, row.IdempotencyKey)
	// A rejected row must not block the later ones. It keeps its key, in case an earlier submit was accepted.
	case errors.Is(err, raftsman.ErrInvalid), failure.Reason == "PERMISSION_DENIED":
		_, err = tx.ExecContext(ctx, `UPDATE outbox SET error = $2 WHERE id = $1`, row.IdempotencyKey, err.Error())
	// The cluster stores these rejections with the key, so the row needs a new one.
	case errors.Is(err, raftsman.ErrNotFound), errors.Is(err, raftsman.ErrConflict) && failure.Reason != "NODE_BEHIND":
		_, err = tx.ExecContext(ctx, `UPDATE outbox SET error = $2, id = DEFAULT WHERE id = $1`, row.IdempotencyKey, err.Error())
	}
	if err != nil {
		return false, err
	}
	return true, tx.Commit()
}

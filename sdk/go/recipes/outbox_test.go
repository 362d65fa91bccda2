package recipes

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	_ "github.com/lib/pq"
	raftsman "github.com/raftsman/raftsman/sdk/go"
	"github.com/raftsman/raftsman/sdk/go/raftsmantest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func TestRecipes(t *testing.T) {
	cluster := raftsmantest.NewCluster(t)
	t.Run("outbox", func(t *testing.T) { testOutbox(t, cluster) })
	t.Run("tracing", func(t *testing.T) { testTracing(t, cluster) })
}

func testOutbox(t *testing.T, cluster *raftsmantest.Cluster) {
	if os.Getenv("DATABASE_URL") == "" {
		t.Fatal("DATABASE_URL is not set; run the test with scripts/test/with-postgres.sh")
	}
	ctx, db, client := testContext(t), must(sql.Open("postgres", os.Getenv("DATABASE_URL"))), cluster.Client(t)
	defer db.Close()
	must(db.Exec(OutboxSchema))
	defer db.Exec(`DROP TABLE outbox`)
	enqueue := func(payload string, end func(*sql.Tx) error) {
		tx := must(db.BeginTx(ctx, nil))
		if err := errors.Join(Enqueue(ctx, tx, "echo", []byte(payload)), end(tx)); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(situation string, wantJobs, wantRows int) {
		t.Helper()
		jobs, rows := must(client.Jobs(raftsman.JobFilter{NodeGroup: "default"}).All(ctx)), 0
		if err := db.QueryRow(`SELECT count(*) FROM outbox`).Scan(&rows); err != nil || len(jobs) != wantJobs || rows != wantRows {
			t.Fatalf("%s: got %d jobs and %d rows, want %d and %d (%v)", situation, len(jobs), rows, wantJobs, wantRows, err)
		}
	}
	drain := func(defaults raftsman.Options) {
		defaults.NodeGroup = "default"
		for must(RelayOne(ctx, db, client, "echo", defaults)) {
		}
	}

	enqueue(`{"id":1}`, (*sql.Tx).Rollback)
	drain(raftsman.Options{})
	expect("after a rollback", 0, 0)

	// This relay dies after its submit, once the job has finished.
	errDied := errors.New("the relay died")
	dying := cluster.Client(t, func(next raftsman.SubmitFunc) raftsman.SubmitFunc {
		return func(ctx context.Context, batch *raftsman.Batch) ([]raftsman.SubmitResult, error) {
			if results, err := next(ctx, batch); err == nil && results[0].JobID != "" {
				must(client.Job(results[0].JobID).Wait(ctx))
			}
			return nil, errDied
		}
	})
	for i, laterDefaults := range []raftsman.Options{{}, {Owner: "the next release"}} {
		enqueue(`{"id":2}`, (*sql.Tx).Commit)
		if _, err := RelayOne(ctx, db, dying, "echo", raftsman.Options{}); err != errDied {
			t.Fatal(err)
		}
		expect("after the relay died", i+1, 1)
		drain(laterDefaults)
		expect("after the relay restarted", i+1, 0)
	}

	enqueue(`"`+strings.Repeat("x", 1<<20)+`"`, (*sql.Tx).Commit)
	enqueue(`{"id":3}`, (*sql.Tx).Commit)
	drain(raftsman.Options{})
	expect("after an oversized row", 3, 1)
	must(db.Exec(`DELETE FROM outbox`))

	// The cluster stores a rejection with the key, whether the fix is a new gate or other defaults.
	for i, fix := range []func(*raftsman.Gate) error{
		func(gate *raftsman.Gate) error {
			return client.Gates("default").Set(ctx, gate.Name, raftsman.GateLimits{Concurrency: 1})
		},
		func(gate *raftsman.Gate) error { gate.Limits = &raftsman.GateLimits{Concurrency: 1}; return nil },
	} {
		gated := raftsman.Options{Gate: &raftsman.Gate{Name: fmt.Sprint("gate-", i)}}
		enqueue(`{"text":"\u0000"}`, (*sql.Tx).Commit)
		drain(gated)
		expect("while the gate is missing", 3+i, 1)
		if err := fix(gated.Gate); err != nil {
			t.Fatal(err)
		}
		must(db.Exec(`UPDATE outbox SET error = NULL`))
		drain(gated)
		expect("after the gate was created", 4+i, 0)
	}

	// A mismatch does not lose a row whose first submit was rejected.
	enqueue(`{"id":5}`, (*sql.Tx).Commit)
	if _, err := RelayOne(ctx, db, dying, "echo", raftsman.Options{Gate: &raftsman.Gate{Name: "missing"}}); err != errDied {
		t.Fatal(err)
	}
	drain(raftsman.Options{})
	expect("after a mismatch without a job", 5, 1)
	must(db.Exec(`DELETE FROM outbox`))

	// A job has the trace context of its transaction, and never that of the relay.
	var submitted raftsman.TraceContext
	observed := cluster.Client(t, func(next raftsman.SubmitFunc) raftsman.SubmitFunc {
		return func(ctx context.Context, batch *raftsman.Batch) ([]raftsman.SubmitResult, error) {
			submitted = batch.Requests[0].Trace
			return next(ctx, batch)
		}
	})
	relayContext := raftsman.WithTrace(ctx, traceOf("1"))
	for _, trace := range []raftsman.TraceContext{traceOf("2"), {}} {
		ctx = raftsman.WithTrace(ctx, trace)
		enqueue(`{"id":4}`, (*sql.Tx).Commit)
		if must(RelayOne(relayContext, db, observed, "echo", raftsman.Options{})); submitted != trace {
			t.Fatalf("got the trace context %+v, want %+v", submitted, trace)
		}
	}

	// The key does not cover the trace context, so a repeat with another one gets the original response.
	enqueue(`{"id":5}`, (*sql.Tx).Commit)
	if _, err := RelayOne(ctx, db, dying, "echo", raftsman.Options{}); err != errDied {
		t.Fatal(err)
	}
	var response error
	must(RelayOne(ctx, db, cluster.Client(t, func(next raftsman.SubmitFunc) raftsman.SubmitFunc {
		return func(ctx context.Context, batch *raftsman.Batch) (results []raftsman.SubmitResult, _ error) {
			batch.Requests[0].Trace = traceOf("3")
			results, response = next(ctx, batch)
			return results, response
		}
	}), "echo", raftsman.Options{}))
	if response != nil {
		t.Fatal(response)
	}
	expect("after a repeat with another trace context", 8, 0)

	// A full node group pauses all rows of its kind, and no others.
	full := cluster.Client(t, func(raftsman.SubmitFunc) raftsman.SubmitFunc {
		return func(context.Context, *raftsman.Batch) ([]raftsman.SubmitResult, error) {
			return nil, &raftsman.Error{Reason: "BUSY", Retryable: true}
		}
	})
	for _, payload := range []string{"1", "2", "3"} {
		enqueue(payload, (*sql.Tx).Commit)
	}
	must(db.Exec(`UPDATE outbox SET kind = 'mail' WHERE payload::text <> '3'`))
	if !must(RelayOne(ctx, db, full, "mail", raftsman.Options{})) || must(RelayOne(ctx, db, full, "mail", raftsman.Options{})) {
		t.Fatal("the full node group did not pause its kind")
	}
	drain(raftsman.Options{})
	expect("while another node group is full", 9, 2)
	must(db.Exec(`UPDATE outbox SET busy_until = now()`))
	must(RelayOne(ctx, db, client, "mail", raftsman.Options{}))
	expect("after the pause", 10, 1)
}

func traceOf(digit string) raftsman.TraceContext {
	return raftsman.TraceContext{Traceparent: "00-" + strings.Repeat(digit, 32) + "-b7ad6b7169203331-01", Tracestate: "shop=" + digit}
}

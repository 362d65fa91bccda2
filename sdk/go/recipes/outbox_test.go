package recipes

import (
	"context"
	"database/sql"
	"errors"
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
		if err := errors.Join(Enqueue(ctx, tx, []byte(payload)), end(tx)); err != nil {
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
			must(client.Job(must(next(ctx, batch))[0].JobID).Wait(ctx))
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
}

package main

import (
	"context"
	"encoding/json"
	"os"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
)

// The systems of ../../../outbox, which submit each job in its own transaction. DATABASE_URL names the database.
func init() {
	systems["outbox"] = startOutbox
	systems["river-transactions"] = startRiverTransactions
}

func startOutbox(address, group string, concurrency int, handle func(payload)) func(payload) {
	startRaftsman(address, group, concurrency, handle)
	ctx, pool := context.Background(), applicationPool()
	return func(job payload) {
		row := must(json.Marshal(map[string]any{"task_id": strconv.FormatInt(job.ID, 10), "node_group": group, "kind": "noop", "payload": job}))
		check(pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, "INSERT INTO raftsman_outbox (job) VALUES ($1)", string(row))
			return err
		}))
	}
}

func startRiverTransactions(address, group string, concurrency int, handle func(payload)) func(payload) {
	startRiver(address, group, concurrency, handle)
	ctx, pool := context.Background(), applicationPool()
	producer := must(river.NewClient(riverpgxv5.New(pool), &river.Config{FetchCooldown: 2 * time.Millisecond}))
	return func(job payload) {
		check(pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			_, err := producer.InsertTx(ctx, tx, job, &river.InsertOpts{Queue: group})
			return err
		}))
	}
}

func applicationPool() *pgxpool.Pool {
	return must(pgxpool.New(context.Background(), os.Getenv("DATABASE_URL")+"&pool_max_conns=16"))
}

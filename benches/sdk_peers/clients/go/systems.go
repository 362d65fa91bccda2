package main

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	raftsman "github.com/raftsman/raftsman/sdk/go"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

// Each function starts a worker, and returns the function that submits a job.
var systems = map[string]func(address, group string, concurrency int, handle func(payload)) func(payload){
	"raftsman": startRaftsman,
	"river":    startRiver,
}

func startRaftsman(address, group string, concurrency int, handle func(payload)) func(payload) {
	ctx, client, ready := context.Background(), raftsman.New(address), make(chan struct{})
	logLines := number(8)
	noop := raftsman.Define[payload, struct{}]("noop", raftsman.Options{NodeGroup: group})
	tracker := raftsman.NewTaskTracker(client, group)
	tracker.Slots, tracker.Ready = concurrency, func() { close(ready) }
	raftsman.AddWorker(tracker, noop, func(_ context.Context, execution *raftsman.Execution, job payload) (struct{}, error) {
		handle(job)
		for range logLines {
			execution.Log("INFO", "a line of the job's log")
		}
		return struct{}{}, nil
	})
	go func() { check(tracker.Run(ctx)) }()
	<-ready
	return func(job payload) { must(noop.Submit(ctx, client, job)) }
}

// Kind makes the payload a job of River.
func (payload) Kind() string { return "noop" }

func startRiver(address, group string, concurrency int, handle func(payload)) func(payload) {
	ctx, url := context.Background(), "postgres://bench@"+address+"/bench?sslmode=disable"
	// Separate pools keep the worker's fetches from queueing behind the producers.
	producerPool, workerPool := must(pgxpool.New(ctx, url+"&pool_max_conns=16")), must(pgxpool.New(ctx, url+"&pool_max_conns=8"))
	must(must(rivermigrate.New(riverpgxv5.New(workerPool), nil)).Migrate(ctx, rivermigrate.DirectionUp, nil))
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(_ context.Context, job *river.Job[payload]) error {
		handle(job.Args)
		return nil
	}))
	// These are the intervals of River's own benchmark. The cooldown also limits how often a producer notifies the worker.
	const cooldown, pollInterval = 2 * time.Millisecond, 20 * time.Millisecond
	worker := must(river.NewClient(riverpgxv5.New(workerPool), &river.Config{
		FetchCooldown:     cooldown,
		FetchPollInterval: pollInterval,
		Queues:            map[string]river.QueueConfig{group: {MaxWorkers: concurrency}},
		Workers:           workers,
	}))
	check(worker.Start(ctx))
	producer := must(river.NewClient(riverpgxv5.New(producerPool), &river.Config{FetchCooldown: cooldown}))
	return func(job payload) { must(producer.Insert(ctx, job, &river.InsertOpts{Queue: group})) }
}

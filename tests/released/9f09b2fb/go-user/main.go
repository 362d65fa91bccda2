// A program written against the Go SDK of release 9f09b2fb. RAFTSMAN_ADDR names an empty cluster.
package main

import (
	"context"
	"fmt"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

const moment = 10 * time.Millisecond

var (
	decide     = raftsman.Define[int, string]("decide")
	importRows = raftsman.Define[int, int]("import")
	imported   = make(chan int, 10)
)

func main() {
	ctx, stop := context.WithCancel(context.Background())
	client := must(raftsman.NewClient(raftsman.Config{}))
	defer client.Close()
	tracker := raftsman.NewTaskTracker(client, "default")
	raftsman.AddWorker(tracker, decide, raceSignals)
	raftsman.AddWorker(tracker, importRows, resumeFromCursor)
	stopped := make(chan error)
	go func() { stopped <- tracker.Run(ctx) }()

	order := must(decide.Submit(ctx, client, 17))
	must(order.Signal(ctx, "rejected", raftsman.SignalParams{Payload: "too late"}))
	assertEqual("too late", must(order.Result(ctx)))
	assertEqual(4, must(must(importRows.Submit(ctx, client, 4)).Result(ctx)))
	assertEqual(4, len(imported))

	stop()
	assertEqual(nil, <-stopped)
	fmt.Println("ok: the Go program of 9f09b2fb")
}

func raceSignals(ctx context.Context, job *raftsman.Execution, _ int) (string, error) {
	type outcome struct {
		decision string
		err      error
	}
	race, cancelLosers := context.WithCancel(ctx)
	defer cancelLosers()
	outcomes := make(chan outcome, 2)
	for _, name := range []string{"approved", "rejected"} {
		go func(name string) {
			decision, err := raftsman.Receive[string](race, job, name, raftsman.ReceiveParams{})
			outcomes <- outcome{decision, err}
		}(name)
	}
	first := <-outcomes
	return first.decision, first.err
}

func resumeFromCursor(ctx context.Context, job *raftsman.Execution, rows int) (int, error) {
	next, _, err := raftsman.Load[int](ctx, job, "next")
	for row := must(next, err); row < rows; row++ {
		must(raftsman.Once(ctx, job, fmt.Sprint("row-", row), func(context.Context) (int, error) {
			imported <- row
			return row, nil
		}))
		assertEqual(nil, job.Save(ctx, "next", row+1))
		if row == 1 {
			return 0, job.Snooze(ctx, moment)
		}
	}
	return rows, nil
}

func must[T any](value T, err error) T {
	assertEqual(nil, err)
	return value
}

func assertEqual(expected, actual any) {
	if expected != actual {
		panic(fmt.Sprintf("expected %v, got %v", expected, actual))
	}
}

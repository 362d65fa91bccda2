// A program that follows the Go manual of release 45aea031. RAFTSMAN_ADDR names an empty cluster.
package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

type none = raftsman.None

const moment = 10 * time.Millisecond

var (
	decide     = raftsman.Define[none, none]("decide")
	pay        = raftsman.Define[none, none]("pay", raftsman.Options{AtMostOnce: true})
	reset      = raftsman.Define[string, none]("reset", raftsman.Options{SecretPayload: true})
	convert    = raftsman.Define[int, none]("convert", raftsman.Options{FailureHandler: "convert.failed"})
	importRows = raftsman.Define[none, none]("import", raftsman.Options{NodeGroup: "imports"})
	effects    = make(chan string, 10)
)

func main() {
	ctx := context.Background()
	client := must(raftsman.NewClient(raftsman.Config{}))
	defer client.Close()
	tracker := raftsman.NewTaskTracker(client, "default")
	raftsman.AddWorker(tracker, decide, awaitDecision)
	raftsman.AddWorker(tracker, pay, failAfterPaying)
	raftsman.AddWorker(tracker, reset, sendLink)
	raftsman.AddWorker(tracker, convert, failToConvert)
	raftsman.AddFailureHandler(tracker, convert, markFailed)
	stop := start(tracker)

	order := must(decide.Submit(ctx, client, none{}))
	must(order.Signal(ctx, "rejected", raftsman.SignalParams{Payload: "too late"}))
	must(order.Result(ctx))
	expect("rejected: too late")

	byName := raftsman.NewRequest("pay", nil, raftsman.Options{MaxRetries: new(1), Backoff: raftsman.Backoff{Fixed: moment}})
	must(must(client.SubmitRequest(ctx, byName)).Wait(ctx))
	expect("paid")

	must(must(reset.Submit(ctx, client, "secret link")).Result(ctx))
	expect("secret link")

	must(convert.Submit(ctx, client, 17))
	assertEqual("17 RETRIES_EXHAUSTED", <-effects)
	assertEqual(true, strings.Contains(must(convert.OutboxJSON(ctx, client, 18)), "convert.failed"))
	stop()

	stop = startImporter(client, "old")
	rows := must(importRows.Submit(ctx, client, none{}))
	assertEqual("row 0 on old", <-effects)
	stop()
	stop = startImporter(client, "new")
	must(rows.Result(ctx))
	expect("row 1 on new")
	stop()
	fmt.Println("ok: the Go program of 45aea031")
}

// The execution after the wait gets the same winner.
func awaitDecision(ctx context.Context, job *raftsman.Execution, _ none) (none, error) {
	params := raftsman.ReceiveParams{Name: "decision", Timeout: time.Hour}
	decision, err := raftsman.ReceiveAny[string](ctx, job, []string{"approved", "rejected"}, params)
	if err != nil {
		return none{}, err
	}
	if err := job.Wait(ctx, "cool-off", moment); err != nil {
		return none{}, err
	}
	effects <- decision.Signal + ": " + decision.Payload
	return none{}, nil
}

func failAfterPaying(context.Context, *raftsman.Execution, none) (none, error) {
	effects <- "paid"
	return none{}, errors.New("the bank did not respond")
}

func sendLink(_ context.Context, _ *raftsman.Execution, link string) (none, error) {
	effects <- link
	return none{}, nil
}

func failToConvert(_ context.Context, _ *raftsman.Execution, upload int) (none, error) {
	return none{}, fmt.Errorf("upload %d is damaged", upload)
}

func markFailed(_ context.Context, _ *raftsman.Execution, upload int, failure raftsman.RunFailure) error {
	effects <- fmt.Sprint(upload, " ", failure.Cause)
	return nil
}

// The first row lasts until its worker drains.
func startImporter(client *raftsman.Client, name string) (stop func()) {
	tracker := raftsman.NewTaskTracker(client, "imports")
	raftsman.AddWorker(tracker, importRows, func(ctx context.Context, job *raftsman.Execution, _ none) (none, error) {
		next, _, err := raftsman.Load[int](ctx, job, "next")
		for row := must(next, err); row < 2; row++ {
			effects <- fmt.Sprintf("row %d on %s", row, name)
			for row == 0 && !job.Draining() {
				time.Sleep(moment)
			}
			assertEqual(nil, job.Save(ctx, "next", row+1))
			if job.Draining() {
				return none{}, job.Snooze(ctx, 0)
			}
		}
		return none{}, nil
	})
	return start(tracker)
}

func start(tracker *raftsman.TaskTracker) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan error)
	go func() { stopped <- tracker.Run(ctx) }()
	return func() {
		cancel()
		assertEqual(nil, <-stopped)
	}
}

func expect(expected ...string) {
	var actual []string
	for len(effects) > 0 {
		actual = append(actual, <-effects)
	}
	assertEqual(fmt.Sprintf("%q", expected), fmt.Sprintf("%q", actual))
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

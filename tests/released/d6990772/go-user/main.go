// A program written against the Go SDK of release d6990772. RAFTSMAN_ADDR names an empty cluster.
package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

type parcel struct{ Grams int }

const moment = 10 * time.Millisecond

var (
	fulfil  = raftsman.Define[int, string]("fulfil")
	weigh   = raftsman.Define[parcel, int]("weigh")
	charges = make(chan string, 10)
)

func main() {
	ctx, stop := context.WithCancel(context.Background())
	client := must(raftsman.NewClient(raftsman.Config{}))
	defer client.Close()
	tracker := raftsman.NewTaskTracker(client, "default")
	tracker.Decoding = raftsman.Decoding{RetryUndecodable: true, RejectMissingFields: true, AllowRounding: true}
	raftsman.AddWorker(tracker, fulfil, fulfilOrder)
	raftsman.AddWorker(tracker, weigh, func(_ context.Context, _ *raftsman.Execution, packed parcel) (int, error) {
		return packed.Grams, nil
	})
	stopped := make(chan error)
	go func() { stopped <- tracker.Run(ctx) }()

	order := must(fulfil.Submit(ctx, client, 950))
	must(order.Signal(ctx, "packed", raftsman.SignalParams{Payload: parcel{250}}))
	assertEqual("paid 950 for 250 g", must(order.Result(ctx)))
	assertEqual(1, len(charges))
	assertEqual(5, len(must(order.Checkpoints(ctx)).Checkpoints))

	shipping := raftsman.Workflow{Steps: []raftsman.Step{
		{Name: "packing", Signal: "packed"},
		weigh.Step(raftsman.Step{PayloadFrom: "packing", AtMostOnce: true}),
	}}
	workflow := must(client.SubmitRequest(ctx, shipping.Request(nil)))
	must(workflow.Signal(ctx, "packed", raftsman.SignalParams{Payload: parcel{40}}))
	assertEqual(40, must(raftsman.Decode[int](must(workflow.Wait(ctx)).Result)))

	poll := raftsman.NewRequest("poll", nil, raftsman.Options{Repeat: &raftsman.Repeat{Interval: time.Hour, FixedDelay: true}})
	assertEqual("CANCELLED", must(must(client.SubmitRequest(ctx, poll)).Cancel(ctx, "not needed")))

	stop()
	assertEqual(nil, <-stopped)
	fmt.Println("ok: the Go program of d6990772")
}

func fulfilOrder(ctx context.Context, job *raftsman.Execution, cents int) (string, error) {
	paid := must(raftsman.Once(ctx, job, "charge", func(context.Context) (int, error) {
		charges <- job.CheckpointKey("charge")
		return cents, nil
	}))
	if _, found, err := raftsman.Load[int](ctx, job, "polls"); !must(found, err) {
		assertEqual(nil, job.Save(ctx, "polls", 1))
		return "", job.Snooze(ctx, moment)
	}
	if err := job.Wait(ctx, "cool-off", moment); err != nil {
		return "", err
	}
	reason, err := raftsman.Receive[string](ctx, job, "cancelled", raftsman.ReceiveParams{Timeout: moment})
	if !errors.Is(err, raftsman.ErrSignalTimeout) {
		return reason, err
	}
	packed, err := raftsman.Receive[parcel](ctx, job, "packed", raftsman.ReceiveParams{})
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("paid %d for %d g", paid, packed.Grams), job.AtMostOnce(ctx)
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

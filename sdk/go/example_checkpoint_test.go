package raftsman_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"testing"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

var fulfil = raftsman.Define[Order, string]("order.fulfil", raftsman.Options{NodeGroup: "warehouse"})

func fulfilOrder(ctx context.Context, job *raftsman.Execution, order Order) (string, error) {
	charge, err := raftsman.Once(ctx, job, "charge", func(ctx context.Context) (string, error) {
		return pay(ctx, order, job.CheckpointKey("charge"))
	})
	if err != nil {
		return "", err
	}
	receipt, err := raftsman.Receive[Receipt](ctx, job, "packed", raftsman.ReceiveParams{Timeout: 72 * time.Hour})
	if errors.Is(err, raftsman.ErrSignalTimeout) {
		return charge + " needs a refund", nil
	} else if err != nil {
		return "", err // This includes ErrParked.
	}
	return charge + " paid for " + receipt.Tracking, nil
}

func pay(_ context.Context, order Order, _ string) (string, error) {
	return fmt.Sprint("charge-", order.ID), nil
}

func ExampleOnce() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	client := raftsman.New("")
	tracker := raftsman.NewTaskTracker(client, "warehouse")
	raftsman.AddWorker(tracker, fulfil, fulfilOrder)
	go tracker.Run(ctx)

	job, err := fulfil.Submit(ctx, client, Order{ID: 7})
	if err != nil {
		log.Fatal(err)
	}
	_, err = job.Signal(ctx, "packed", raftsman.SignalParams{Payload: Receipt{Tracking: "parcel-7"}})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(job.Result(ctx))
	// Output: charge-7 paid for parcel-7 <nil>
}

func TestFulfilOrder(t *testing.T) {
	ctx, tracker := context.Background(), raftsman.NewTaskTracker(nil, "warehouse")
	raftsman.AddWorker(tracker, fulfil, fulfilOrder)

	simulation := raftsman.Simulation{Request: fulfil.Request(Order{ID: 7})}
	first, err := tracker.Simulate(ctx, simulation)
	if err != nil || first.Parked == nil {
		t.Fatal(first, err)
	}
	simulation.Previous = &first
	simulation.Signals = []raftsman.SimulatedSignal{{Name: "packed", Payload: Receipt{Tracking: "T1"}}}
	if second, err := tracker.Simulate(ctx, simulation); string(second.Result) != `"charge-7 paid for T1"` {
		t.Fatal(second, err)
	}
}

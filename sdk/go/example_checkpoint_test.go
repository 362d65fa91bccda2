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

// batchesOfImport is the size of the file that importRows reads.
const batchesOfImport = 2

func importRows(ctx context.Context, job *raftsman.Execution, file string) (int, error) {
	next, _, err := raftsman.Load[int](ctx, job, "batch")
	if err != nil {
		return 0, err
	}
	for ; hasBatch(file, next); next++ {
		if err := importBatch(ctx, file, next); err != nil {
			return 0, err
		}
		if err := job.Save(ctx, "batch", next+1); err != nil {
			return 0, err
		}
		if job.Draining() {
			return 0, job.Snooze(ctx, 0)
		}
	}
	return next, nil
}

func hasBatch(_ string, number int) bool { return number < batchesOfImport }

func importBatch(ctx context.Context, _ string, _ int) error { return ctx.Err() }

func TestImportContinuesAfterADrain(t *testing.T) {
	ctx, tracker := context.Background(), raftsman.NewTaskTracker(nil, "warehouse")
	definition := raftsman.Define[string, int]("import")
	raftsman.AddWorker(tracker, definition, importRows)

	first := must(tracker.Simulate(ctx, raftsman.Simulation{Request: definition.Request("rows.csv"), Draining: true}))
	equal(t, []any{first.Parked != nil, string(first.Checkpoints[0].Value)}, []any{true, "1"})
	second := must(tracker.Simulate(ctx, raftsman.Simulation{Request: definition.Request("rows.csv"), Previous: &first}))
	equal(t, []any{string(second.Result), second.Checkpoints[0].Sequence}, []any{"2", uint64(2)})
}

func awaitDecision(ctx context.Context, job *raftsman.Execution) (string, error) {
	params := raftsman.ReceiveParams{Name: "decision", Timeout: 72 * time.Hour}
	decision, err := raftsman.ReceiveAny[string](ctx, job, []string{"approved", "rejected"}, params)
	if err != nil {
		return "", err
	}
	return decision.Signal + " by " + decision.Payload, nil
}

func renderFilm(ctx context.Context, job *raftsman.Execution) error {
	machine, err := raftsman.Once(ctx, job, "rent", rentMachine)
	if err != nil {
		return err
	}
	err = render(ctx, machine)
	if err == nil || errors.Is(context.Cause(ctx), raftsman.ErrTerminated) {
		cleanup, cancel := context.WithTimeout(raftsman.Cleanup(ctx), 5*time.Second)
		defer cancel()
		_, releaseErr := raftsman.Once(cleanup, job, "release", func(ctx context.Context) (raftsman.None, error) {
			return raftsman.None{}, releaseMachine(ctx, machine)
		})
		err = errors.Join(err, releaseErr)
	}
	return err
}

func rentMachine(context.Context) (string, error) { return "gpu-1", nil }

func render(ctx context.Context, _ string) error {
	<-ctx.Done()
	return ctx.Err()
}

func releaseMachine(ctx context.Context, _ string) error { return ctx.Err() }

package raftsman_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

func ExampleAddFailureHandler() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	client, failed := raftsman.New(""), make(chan string, 1)
	tracker := raftsman.NewTaskTracker(client, "billing")

	charge := raftsman.Define[Order, raftsman.None]("charge", raftsman.Options{FailureHandler: "charge.failed", ReclaimsMax: new(1)})
	raftsman.AddFailureHandler(tracker, charge, func(ctx context.Context, job *raftsman.Execution, order Order, failure raftsman.RunFailure) error {
		failed <- fmt.Sprint(order.ID, " ", failure.Cause, ": ", failure.Error)
		return nil
	})

	raftsman.AddWorker(tracker, charge, func(context.Context, *raftsman.Execution, Order) (raftsman.None, error) {
		return raftsman.None{}, errors.New("card declined")
	})
	go tracker.Run(ctx)
	if _, err := charge.Submit(ctx, client, Order{ID: 7}, raftsman.Options{NodeGroup: "billing"}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(<-failed)
	// Output: 7 RETRIES_EXHAUSTED: card declined
}

package raftsman_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

func shipOnCommit(ctx context.Context, tx *sql.Tx, client *raftsman.Client, order Order) error {
	job, err := ship.OutboxJSON(ctx, client, order)
	if err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, "INSERT INTO raftsman_outbox (job) VALUES ($1)", job)
	return err
}

func ExampleDefinition_OutboxJSON() {
	var database *sql.DB // The application opens it with its own driver.
	ctx := context.Background()
	tx, err := database.BeginTx(ctx, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer tx.Rollback()
	if err := shipOnCommit(ctx, tx, raftsman.New(""), Order{ID: 7}); err != nil {
		log.Print(err)
		return
	}
	log.Print(tx.Commit())
}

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

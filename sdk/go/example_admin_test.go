package raftsman_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"testing"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

func ExampleGroup() {
	ctx, client := context.Background(), raftsman.New("")
	must(echo.Submit(ctx, client, "a mistake", raftsman.Options{NodeGroup: "newsletter"}))

	group := client.Group("newsletter")
	if _, err := group.Pause(ctx, "the template is broken"); err != nil {
		log.Fatal(err)
	}
	counts, err := group.Counts(ctx)
	fmt.Println(counts.Ready, err)
	fmt.Println(group.CancelWaiting(ctx, "sent by mistake"))
	fmt.Println(group.Resume(ctx))
	// Output:
	// 1 <nil>
	// 1 <nil>
	// true <nil>
}

func ExampleSchedules() {
	ctx, client := context.Background(), raftsman.New("")

	schedules, cron := client.Schedules("trade"), raftsman.Cron{Expression: "0 6 * * MON", TimeZone: "Europe/Berlin"}
	preview, err := schedules.Preview(ctx, raftsman.PreviewParams{Cron: cron, Count: 3})
	fmt.Println(len(preview.Times), err)
	_, created, err := schedules.Put(ctx, ship.Schedule("subscription-7", Order{ID: 7}, raftsman.Options{Cron: &cron}))
	fmt.Println(created, err)
	fmt.Println(schedules.Delete(ctx, "subscription-7"))
	// Output:
	// 3 <nil>
	// true <nil>
	// true <nil>
}

func ExampleJobHandle_LogsAfter() {
	ctx, client := context.Background(), raftsman.New("")
	job := must(echo.Submit(ctx, client, "hello"))

	for page := (raftsman.LogPage{}); !page.Ended; time.Sleep(100 * time.Millisecond) {
		var err error
		if page, err = job.LogsAfter(ctx, page.Cursor); err != nil {
			log.Fatal(err)
		}
		for _, entry := range page.Entries {
			if entry.Type == "BIZ" {
				fmt.Println(entry.Text)
			}
		}
	}
}

func ExampleFailure() {
	tracker := raftsman.NewTaskTracker(raftsman.New(""), "trade")
	tracker.OnFailure = func(ctx context.Context, failure raftsman.Failure) {
		slog.ErrorContext(ctx, "reported", "job", failure.Job, "cause", failure.Cause, "error", failure.Err)
	}
}

func TestCheckoutSubmitsTheShipment(t *testing.T) {
	var recorder raftsman.Recorder
	client, _ := raftsman.NewClient(raftsman.Config{Recorder: &recorder})

	if _, err := ship.Submit(context.Background(), client, Order{ID: 7}); err != nil {
		t.Fatal(err)
	}

	job := recorder.Jobs()[0]
	if order, err := raftsman.Decode[Order](job.Payload); order.ID != 7 || job.NodeGroup != "trade" {
		t.Fatal(job, err)
	}
}

func TestRecordingClientHasNoResults(t *testing.T) {
	client := must(raftsman.NewClient(raftsman.Config{Recorder: &raftsman.Recorder{}}))
	defer client.Close()

	_, err := echo.Run(testContext(t), client, "payload")

	contains(t, err, "only records submits")
}

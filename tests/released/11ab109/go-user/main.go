// A program written against the Go SDK of release 11ab109. RAFTSMAN_ADDR names an empty cluster.
package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

var (
	split = raftsman.Define[[]string, raftsman.None]("split")
	count = raftsman.Define[string, int]("count")
	total = raftsman.Define[raftsman.None, int]("total")
)

func main() {
	ctx, stop := context.WithCancel(context.Background())
	client := must(raftsman.NewClient(raftsman.Config{}))
	defer client.Close()
	tracker := raftsman.NewTaskTracker(client, "default")
	raftsman.AddWorker(tracker, split, emitLines)
	raftsman.AddWorker(tracker, count, countWords)
	raftsman.AddWorker(tracker, total, addCounts)
	stopped := make(chan error)
	go func() { stopped <- tracker.Run(ctx) }()

	assertEqual(2, must(count.Run(ctx, client, "to be", raftsman.Options{TaskID: "first"})))
	assertEqual(1, len(must(client.Jobs(raftsman.JobFilter{}).All(ctx))))

	workflow := raftsman.Workflow{Steps: []raftsman.Step{
		split.Step(raftsman.Step{}),
		count.Step(raftsman.Step{ItemsFrom: "split", FanOut: raftsman.FanOut{Parallel: 2}}),
		total.Step(raftsman.Step{After: []string{"count"}}),
	}}
	job := must(client.SubmitRequest(ctx, workflow.Request([]string{"to be", "or not to be"})))
	assertEqual(6, must(raftsman.Decode[int](must(job.Wait(ctx)).Result)))

	var failure *raftsman.JobError
	_, err := count.Run(ctx, client, "")
	assertEqual(true, errors.As(err, &failure) && strings.Contains(failure.Error(), "empty line"))

	waiting := must(count.Submit(ctx, client, "later", raftsman.Options{NodeGroup: "idle"}))
	assertEqual("CANCELLED", must(waiting.Cancel(ctx, "not needed")))

	stop()
	assertEqual(nil, <-stopped)
	fmt.Println("ok: the Go program of 11ab109")
}

func emitLines(ctx context.Context, job *raftsman.Execution, lines []string) (raftsman.None, error) {
	for _, line := range lines {
		if err := job.Emit(ctx, line); err != nil {
			return raftsman.None{}, err
		}
	}
	return raftsman.None{}, nil
}

func countWords(_ context.Context, _ *raftsman.Execution, line string) (int, error) {
	if line == "" {
		return 0, raftsman.Permanent(errors.New("empty line"))
	}
	return len(strings.Fields(line)), nil
}

func addCounts(ctx context.Context, job *raftsman.Execution, _ raftsman.None) (int, error) {
	sum, inputs := 0, job.Inputs("count")
	for inputs.Next(ctx) {
		sum += must(raftsman.Decode[int](inputs.Value().Result))
	}
	return sum, inputs.Err()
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

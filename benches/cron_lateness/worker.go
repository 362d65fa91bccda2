// The worker of run.py: worker ADDRESSES GROUP SLOTS. For each start, it prints the task id, the scheduled Unix second and the
// lateness in microseconds.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

const (
	// The pause batches the output, so that a start costs no system call.
	outputPause = 2 * time.Millisecond
	// Far fewer runs start during one pause.
	queuedLinesMax = 1 << 16
)

func main() {
	slots, err := strconv.Atoi(os.Args[3])
	if err != nil {
		log.Fatal(err)
	}
	lines := make(chan string, queuedLinesMax)
	tracker := raftsman.NewTaskTracker(raftsman.New(os.Args[1]), os.Args[2])
	tracker.Slots, tracker.Ready = slots, func() { fmt.Fprintln(os.Stderr, "ready") }
	tracker.Fallback = func(_ context.Context, job *raftsman.Execution) ([]byte, error) {
		lines <- fmt.Sprintln(job.TaskID, job.PlannedTime.Unix(), time.Since(job.PlannedTime).Microseconds())
		return nil, nil
	}
	go func() { log.Fatal(tracker.Run(context.Background())) }()

	output := bufio.NewWriter(os.Stdout)
	for line := range lines {
		output.WriteString(line)
		if len(lines) == 0 {
			if err := output.Flush(); err != nil {
				log.Fatal(err)
			}
			time.Sleep(outputPause)
		}
	}
}

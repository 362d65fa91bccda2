// Runs the typed jobs of the conformance driver with the released SDK, one command at a time.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

type command struct {
	Do, Kind  string
	Call      int
	Value     json.RawMessage
	NodeGroup string `json:"node_group"`
	TaskID    string `json:"task_id"`
	JobID     string `json:"job_id"`
}

func main() {
	ctx, client, input := context.Background(), must(raftsman.NewClient(raftsman.Config{})), json.NewDecoder(os.Stdin)
	for line := (command{}); input.Decode(&line) == nil; line = (command{}) {
		switch line.Do {
		case "tasktracker":
			tracker := raftsman.NewTaskTracker(client, line.NodeGroup)
			serveTypedJobs(tracker, emit)
			go func() { panic(tracker.Run(ctx)) }()
		case "submit_typed":
			request := typedJobs[line.Kind].request(line.Kind, line.Value, raftsman.Options{NodeGroup: line.NodeGroup, TaskID: line.TaskID})
			emit(map[string]any{"answer": line.Call, "job_id": must(client.SubmitRequest(ctx, request)).ID})
		default:
			if value, err := typedJobs[line.Kind].result(ctx, client, line.JobID); err != nil {
				emit(map[string]any{"answer": line.Call, "error": map[string]any{"message": err.Error()}})
			} else {
				emit(map[string]any{"answer": line.Call, "value": value})
			}
		}
	}
}

func emit(fields map[string]any) { fmt.Println(string(must(json.Marshal(fields)))) }

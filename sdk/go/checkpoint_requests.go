// The requests with which an execution reads and writes its checkpoints.

package raftsman

import (
	"context"
	"fmt"
	"time"
)

// checkpointWrite is the API's WriteCheckpointRequest.
type checkpointWrite struct {
	operation    string // The name of the request's field, such as "wait".
	name, signal string
	value        []byte
	sequence     uint64
	delay        time.Duration
	until        time.Time
	progress     Progress
	concurrent   []checkpointWrite
	keepRunning  bool
	// race is set for ReceiveAny, whose members replace this wait in a request.
	race *signalRace
}

func receiveWrite(name, signal string, timeout time.Duration) checkpointWrite {
	if timeout == 0 || timeout == NoDuration {
		timeout = waitMax
	}
	return checkpointWrite{name: name, operation: "receive", signal: signal, delay: timeout}
}

// members returns the waits that stand for this one in a request.
func (w checkpointWrite) members() []checkpointWrite {
	if w.race == nil {
		return []checkpointWrite{w}
	}
	return w.race.members
}

type checkpointResponse struct {
	Checkpoint    Checkpoint
	Park          bool
	ComparedWaits bool `json:"compared_waits"`
}

// subject names the call in errors.
func (w checkpointWrite) subject() string {
	if w.name == "" {
		return w.operation
	}
	return fmt.Sprintf("checkpoint %q", w.name)
}

func (w checkpointWrite) argument() any {
	switch w.operation {
	case "result", "cursor":
		return object{}.set("value_base64", w.value).set("sequence", w.sequence)
	case "wait", "snooze":
		return formatDuration(max(w.delay, 0))
	case "wait_until":
		return formatTime(time.UnixMilli(max(w.until.UnixMilli(), 0)))
	case "receive":
		if w.delay == waitMax {
			return object{"signal": w.signal}
		}
		return object{"signal": w.signal, "timeout": formatDuration(max(w.delay, 0))}
	}
	return true
}

func (w checkpointWrite) body() object {
	var others []object
	for _, other := range w.concurrent {
		others = append(others, other.body())
	}
	return object{w.operation: w.argument()}.set("name", w.name).set("concurrent_waits", others).set("keep_running", w.keepRunning).
		set("progress_done", w.progress.Done).set("progress_total", w.progress.Total)
}

func (c clusterSteps) writeCheckpoint(ctx context.Context, write checkpointWrite) (response checkpointResponse, err error) {
	err = c.send(ctx, apiPath("checkpoints", "write"), write.body(), "execution", &response)
	return response, err
}

func (c clusterSteps) readCheckpoints(ctx context.Context) ([]Checkpoint, error) {
	pager := Pager[Checkpoint]{fetch: func(ctx context.Context, token string) ([]Checkpoint, string, error) {
		var response struct {
			Checkpoints []Checkpoint
			Token       string `json:"next_page_token"`
		}
		err := c.send(ctx, apiPath("checkpoints", "read"), object{"page_token": token}, "execution", &response)
		return response.Checkpoints, response.Token, err
	}}
	return pager.All(ctx)
}

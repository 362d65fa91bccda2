// Sending signals to a run and reading its checkpoints.

package raftsman

import (
	"context"
	"encoding/json"
	"time"
)

// SignalParams are the optional settings of [JobHandle.Signal].
type SignalParams struct {
	Payload        any    // The data, which is encoded like a result and has at most 64 KiB.
	IdempotencyKey string // Makes identical calls within 24 hours send one signal.
}

// Signal sends a signal to the job's only active run, and returns the id of that run. The run keeps the signal until [Receive] or a step
// with [Step.Signal] takes it. The error is [ErrConflict] if there is not exactly one active run, or if the run's inbox is full.
func (j *JobHandle) Signal(ctx context.Context, name string, params SignalParams) (string, error) {
	payload, err := encodeSignal(name, params.Payload)
	if err != nil {
		return "", err
	}
	if err := checkIdempotencyKey(params.IdempotencyKey); err != nil {
		return "", err
	}
	var run RunInfo
	request := post(j.path("signal"), object{"name": name}.set("payload_base64", payload), "run_id")
	request.key = params.IdempotencyKey
	err = j.client.request(ctx, request, &run)
	return run.ID, err
}

func encodeSignal(name string, payload any) ([]byte, error) {
	data, err := encodeResult(payload)
	if err != nil {
		return nil, invalid("payload", "cannot encode the payload of the signal %q: %v", name, err)
	}
	return data, nil
}

// Checkpoints returns the checkpoints and unread signals of the job's newest run, with the first 1 KiB of each value.
func (j *JobHandle) Checkpoints(ctx context.Context) (CheckpointList, error) {
	return j.listCheckpoints(ctx, "")
}

// Checkpoint returns one checkpoint of the job's newest run, with its whole value.
func (j *JobHandle) Checkpoint(ctx context.Context, name string) (Checkpoint, error) {
	if name == "" {
		return Checkpoint{}, invalid("name", "the checkpoint's name is empty; use Checkpoints to list all of them")
	}
	list, err := j.listCheckpoints(ctx, name)
	return append(list.Checkpoints, Checkpoint{})[0], err
}

func (j *JobHandle) listCheckpoints(ctx context.Context, name string) (list CheckpointList, err error) {
	err = j.client.request(ctx, get(withQuery(j.path("checkpoints"), object{}.set("name", name)), "checkpoints"), &list)
	return list, err
}

// CheckpointList is the result of [JobHandle.Checkpoints].
type CheckpointList struct {
	Run         *RunInfo       // The run, or nil if the job has none yet.
	Checkpoints []Checkpoint   // The checkpoints, oldest first.
	Signals     []UnreadSignal // The unread signals, oldest first.
	ContinuedBy string         `json:"continued_by"` // The id of the retry that has taken over the checkpoints, if any.
}

// Checkpoint is a named value that a run keeps for its later executions.
type Checkpoint struct {
	Name       string         // The name, which is unique within the run.
	Kind       CheckpointKind // The call that created it.
	Value      Bytes          // The result, the cursor, or the payload of the signal. [Decode] converts it.
	ValueBytes int            `json:"value_bytes"` // The size of the whole value.
	Sequence   uint64         // For a cursor: the number of the save.
	Pending    bool           // Whether it is a wait that has not ended.
	TimedOut   bool           `json:"timed_out"` // Whether the deadline passed before a signal arrived.
	Signal     string         // The name of the awaited signal.
	Deadline   time.Time      // When a wait ends or times out.
	UpdateTime time.Time      `json:"update_time"` // The time of the last change.
	PrecededBy string         `json:"preceded_by"` // The last concurrent wait that ended while this one was pending.
}

// UnmarshalJSON reads a Checkpoint of the HTTP API.
func (c *Checkpoint) UnmarshalJSON(data []byte) error {
	type plain Checkpoint
	fields := struct {
		*plain
		Exact []byte `json:"value_base64"`
	}{plain: (*plain)(c)}
	err := json.Unmarshal(data, &fields)
	if fields.Exact != nil {
		c.Value = fields.Exact
	}
	return err
}

// CheckpointKind is the call that created a [Checkpoint].
type CheckpointKind string

// The kinds of checkpoints.
const (
	CheckpointResult CheckpointKind = "RESULT" // [Once].
	CheckpointCursor CheckpointKind = "CURSOR" // [Execution.Save].
	CheckpointWait   CheckpointKind = "WAIT"   // [Execution.Wait] or [Execution.WaitUntil].
	CheckpointSignal CheckpointKind = "SIGNAL" // [Receive].
)

// UnreadSignal is a signal that its run has not received yet.
type UnreadSignal struct {
	Name         string    // The signal's name.
	Payload      Bytes     // The signal's data.
	PayloadBytes int       `json:"payload_bytes"` // The size of the whole payload.
	SendTime     time.Time `json:"send_time"`     // When the signal was stored.
}

// UnmarshalJSON reads an UnreadSignal of the HTTP API.
func (s *UnreadSignal) UnmarshalJSON(data []byte) error {
	type plain UnreadSignal
	fields := struct {
		*plain
		Exact []byte `json:"payload_base64"`
	}{plain: (*plain)(s)}
	err := json.Unmarshal(data, &fields)
	if fields.Exact != nil {
		s.Payload = fields.Exact
	}
	return err
}

// Parked describes the wait of a parked run.
type Parked struct {
	Name   string    // The name of the checkpoint. It is empty for a snooze.
	Signal string    // The name of the awaited signal. It is empty if the run waits for a time.
	Since  time.Time `json:"since_time"` // When the wait began.
	Until  time.Time `json:"until_time"` // When the wait ends or times out.
}

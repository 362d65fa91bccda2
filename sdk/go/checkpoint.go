// The checkpoint API for job functions. The calls that return a value are functions, because a method cannot have type parameters.

package raftsman

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// ErrParked means that the run has begun to wait. Return it from the job function, which starts again when the wait has ended. The run
// uses neither a slot nor a retry meanwhile.
var ErrParked = errors.New("the run is parked")

// ErrSignalTimeout means that no signal arrived in time for [Receive] or [ReceiveAny]. If the job function returns it, the run fails
// without a retry.
var ErrSignalTimeout = errors.New("timed out waiting for the signal")

// Once calls function and stores its result, unless an earlier execution of the run has done so. It always returns the decoded stored
// value. An error of function is returned and not stored. If the worker is lost before the result is stored, function runs again; see
// [Execution.CheckpointKey].
//
// A name may be used once in an execution. Calls with different names may run concurrently. The function must not wait, snooze, emit
// items or call [Execution.Continue].
//
// After a stop request, Once starts no function unless ctx comes from [Cleanup]. A running function has most of the grace period before
// its own context ends. If it has used that context by then, its result is not stored. Meanwhile the job's context reports the stop,
// but its Done channel stays open, so that the contexts which were derived from it do not interrupt the function either.
func Once[T any](ctx context.Context, job *Execution, name string, function func(context.Context) (T, error)) (T, error) {
	data, err := job.once(unwatched(ctx), name, func(ctx context.Context) (any, error) { return function(ctx) })
	if err != nil {
		job.noteFailedCall(ctx)
	}
	return decodeCheckpoint[T](job, name, data, err)
}

// Save replaces the cursor of this name, and returns after the commit. After a stop request, it stores nothing and returns an error,
// unless ctx comes from [Cleanup].
func (e *Execution) Save(ctx context.Context, name string, value any) error {
	err := e.save(unwatched(ctx), name, value)
	if err != nil && e.isStopped() {
		e.noteFailedCall(ctx)
		if ctx.Value(onceKey{}) == nil {
			e.contextUses.Add(1) // The caller may be any running Once function, with the context of the job.
		}
	}
	return err
}

// Load returns the last value of [Execution.Save], or the zero value and false if there is none.
func Load[T any](ctx context.Context, job *Execution, name string) (value T, found bool, err error) {
	stored, err := job.readCursor(ctx, name)
	if stored == nil {
		return value, false, err
	}
	value, err = decodeCheckpoint[T](job, name, stored.Value, err)
	return value, err == nil, err
}

// Wait returns [ErrParked] until delay has passed since the run's first call with this name. The limit is 366 days.
func (e *Execution) Wait(ctx context.Context, name string, delay time.Duration) error {
	_, err := e.await(ctx, CheckpointWait, checkpointWrite{name: name, operation: "wait", delay: delay})
	return err
}

// WaitUntil is like [Execution.Wait] for a time on the cluster's clock. The run's first call with this name sets the time.
func (e *Execution) WaitUntil(ctx context.Context, name string, until time.Time) error {
	_, err := e.await(ctx, CheckpointWait, checkpointWrite{name: name, operation: "wait_until", until: until})
	return err
}

// ReceiveParams are the optional settings of [Receive] and [ReceiveAny].
type ReceiveParams struct {
	Name    string        // The name of the checkpoint, which must differ in each pass of a loop. Default: the name of the signal.
	Timeout time.Duration // The limit of the wait. A negative one accepts only a signal that has already arrived. Default: 366 days.
}

// Receive returns the payload of the oldest unread signal of this name, which [JobHandle.Signal] sends. If there is none, it returns
// [ErrParked], or [ErrSignalTimeout] after the timeout. Later executions get the same outcome.
func Receive[T any](ctx context.Context, job *Execution, signal string, params ReceiveParams) (T, error) {
	write := receiveWrite(cmp.Or(params.Name, signal), signal, params.Timeout)
	stored, err := job.await(ctx, CheckpointSignal, write)
	if stored.TimedOut {
		err = Permanent(fmt.Errorf("%s: %w %q", write.subject(), ErrSignalTimeout, signal))
	}
	return decodeCheckpoint[T](job, write.name, stored.Value, err)
}

// Received is the outcome of [ReceiveAny].
type Received[T any] struct {
	Signal  string // The name of the signal that arrived first.
	Payload T      // Its decoded payload.
}

// ReceiveAny is like [Receive] for the first of several signals. The others stay unread, and later executions get the same outcome. The
// default name of the checkpoint is the sorted signal names, joined by "+". If the payloads have different types, receive a []byte and
// pass it to [Decode].
func ReceiveAny[T any](ctx context.Context, job *Execution, signals []string, params ReceiveParams) (none Received[T], _ error) {
	write := receiveWrite(cmp.Or(params.Name, defaultRaceName(signals)), "", params.Timeout)
	write.race = &signalRace{signals: slices.Clone(signals)}
	stored, err := job.await(ctx, CheckpointSignal, write)
	if stored.TimedOut {
		err = Permanent(fmt.Errorf("%s: %w %s", write.subject(), ErrSignalTimeout, write.race))
	}
	payload, err := decodeCheckpoint[T](job, write.name, stored.Value, err)
	if err != nil {
		return none, err
	}
	return Received[T]{Signal: stored.Signal, Payload: payload}, nil
}

// Snooze makes the run start again after delay. Unlike [Later], it uses no retry. It always returns an error, normally [ErrParked].
func (e *Execution) Snooze(ctx context.Context, delay time.Duration) error {
	_, err := e.await(ctx, "", checkpointWrite{operation: "snooze", delay: delay})
	return err
}

// AtMostOnce makes this the last execution of the run, like [Options.AtMostOnce]. Begin the protected work only if it returns nil,
// which it does after the commit. The run cannot wait afterwards.
func (e *Execution) AtMostOnce(ctx context.Context) error {
	c, ctx := &e.checkpoints, unwatched(ctx)
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if err := e.checkCanStart(ctx); err != nil {
		return err
	}
	c.order.isMarked.Store(true)
	_, err := e.write(ctx, checkpointWrite{operation: "at_most_once"})
	if err == nil {
		c.isAtMostOnce.Store(true)
	} else {
		e.noteFailedCall(ctx)
	}
	return err
}

// CheckpointKey returns an idempotency key for the side effect of a checkpoint. It is the same in every execution of the run, and in a
// manual retry that keeps the checkpoints.
func (e *Execution) CheckpointKey(name string) string {
	return fmt.Sprintf("%s:%d:%s", cmp.Or(e.checkpoints.scope, e.RunID), max(e.PlannedTime.UnixMilli(), 0), name)
}

func decodeCheckpoint[T any](job *Execution, name string, data []byte, err error) (zero T, _ error) {
	if err != nil {
		return zero, err
	}
	// The copy protects the cached value from a caller that changes its []byte.
	value, err := decode[T](append([]byte(nil), data...), "", Decoding{AllowRounding: job.decoding.AllowRounding})
	if err != nil {
		return zero, job.checkpoints.fail(fmt.Errorf("checkpoint %q: cannot decode the value: %w", name, err))
	}
	return value, nil
}

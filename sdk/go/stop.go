// The rule for stops. After a stop request no Save stores and no Once starts, except for cleanup, and a job that was told cannot
// succeed. The SDK cannot see who reads a closed channel, so a job counts as told if it has used its context at all.

package raftsman

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// onceShareOfGrace is the part of the grace period for which a running Once is left alone. The rest is for cleanup.
const onceShareOfGrace = 0.8

type cleanupKey struct{}

// Cleanup returns a context that does not end with ctx, and with which [Once] and [Execution.Save] work even after a stop request. Give
// it a timeout that is shorter than the cluster's grace period.
func Cleanup(ctx context.Context) context.Context {
	return context.WithValue(context.WithoutCancel(ctx), cleanupKey{}, true)
}

func isCleanup(ctx context.Context) bool { return ctx.Value(cleanupKey{}) != nil }

// watchedContext counts the calls with which code can learn that it has ended.
type watchedContext struct {
	context.Context
	uses *atomic.Uint64
}

func (c watchedContext) Done() <-chan struct{} {
	c.uses.Add(1)
	return c.Context.Done()
}

func (c watchedContext) Err() error {
	c.uses.Add(1)
	return c.Context.Err()
}

func (c watchedContext) Deadline() (time.Time, bool) {
	c.uses.Add(1)
	return c.Context.Deadline()
}

// Value notices context.Cause, which asks for the context that can be cancelled.
func (c watchedContext) Value(key any) any {
	value := c.Context.Value(key)
	if _, isContext := value.(context.Context); isContext {
		c.uses.Add(1)
	}
	return value
}

// jobContext reports a stop at once, but closes its channel only when no Once function runs or their shield has expired. Any of them
// may use that channel, or a context that was derived from it earlier.
type jobContext struct {
	watchedContext
	job *Execution
}

// interruption is the state of the channel of a jobContext.
type interruption struct {
	functions atomic.Int32 // The number of running Once functions that are not cleanup.
	isSent    atomic.Bool

	open, noteStop sync.Once
	done           chan struct{}
	stoppedAt      time.Time
}

func (c jobContext) Done() <-chan struct{} {
	c.uses.Add(1)
	state := &c.job.interruption
	isShielded := func() bool { return state.functions.Load() > 0 }
	send := func() {
		if !state.isSent.Swap(true) {
			close(state.done)
		}
	}
	state.open.Do(func() {
		state.done = make(chan struct{})
		context.AfterFunc(c.job.ctx, func() {
			pauseWhile(isShielded, c.job.shieldLeft())
			send()
		})
	})
	if c.job.isStopped() && !isShielded() {
		send()
	}
	return state.done
}

// unwatched keeps the SDK's own use of a context from counting.
func unwatched(ctx context.Context) context.Context {
	switch watched := ctx.(type) {
	case watchedContext:
		return watched.Context
	case jobContext:
		return watched.Context
	}
	return ctx
}

func (e *Execution) isStopped() bool { return e.ctx != nil && e.ctx.Err() != nil }

func (e *Execution) wasTold() bool {
	return e.isStopped() && (e.contextUses.Load() > 0 || e.hasSeenStop.Load())
}

// isReturning reports whether the execution was stopped in a way that returns it to the cluster.
func (e *Execution) isReturning() bool {
	cause := context.Cause(e.ctx)
	return cause == ErrDisconnected || cause == ErrShutdown
}

// noteFailedCall records that a checkpoint call may have reported the stop, so that neither its enclosing Once nor the job is complete.
func (e *Execution) noteFailedCall(ctx context.Context) {
	if e.isStopped() {
		e.hasSeenStop.Store(true)
		e.checkpoints.open.incomplete.Store(ctx.Value(onceKey{}), true)
	}
}

// callOnceFunction fails if the stop may have cut the function short, even if that has caught the error.
func (e *Execution) callOnceFunction(ctx context.Context, callerDone <-chan struct{}, name string, function func(context.Context) (any, error)) (any, error) {
	if !isCleanup(ctx) {
		e.interruption.functions.Add(1)
		defer e.interruption.functions.Add(-1)
	}
	work, jobUses := watchedContext{ctx, new(atomic.Uint64)}, e.contextUses.Load()
	value, err := function(work)
	if err != nil || !e.isStopped() || isCleanup(ctx) {
		return value, err
	}
	_, isIncomplete := e.checkpoints.open.incomplete.Load(name)
	hasUsedOwn, isTimeout := work.uses.Load() > 0, e.ctx.Err() == context.DeadlineExceeded
	// A closure can also use the context of the job, or one that was derived from it. The shield delays neither the deadline of such a
	// context nor its cancellation by a sibling that has met the stop.
	hasOuterEnded := e.interruption.isSent.Load() || !hasUsedOwn && jobUses > 0 && (isTimeout || callerDone != e.ctx.Done() && isClosed(callerDone))
	if isIncomplete || ctx.Err() != nil && hasUsedOwn || e.contextUses.Load() > jobUses || hasOuterEnded {
		return nil, e.ctx.Err()
	}
	return value, nil
}

func isClosed(channel <-chan struct{}) bool {
	select {
	case <-channel:
		return true
	default:
		return false
	}
}

// shield returns a context that ends with ctx, except that a stop of the job reaches it only after most of the grace period.
func (e *Execution) shield(ctx context.Context) (_ context.Context, release func()) {
	if e.ctx == nil || isCleanup(ctx) {
		return ctx, func() {}
	}
	shielded, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stopTimer := func() {}
	deadline, hasOwnDeadline := ctx.Deadline()
	if timeout, ok := e.ctx.Deadline(); ok && !deadline.Before(timeout) {
		hasOwnDeadline = false
	}
	if hasOwnDeadline {
		shielded, stopTimer = context.WithDeadline(shielded, deadline)
	}
	detach := context.AfterFunc(ctx, func() {
		cause := context.Cause(ctx)
		if hasOwnDeadline && ctx.Err() == context.DeadlineExceeded {
			return // The timer ends it with the same error.
		} else if e.isStopped() {
			cause = context.Cause(e.ctx)
			sleep(shielded, e.shieldLeft())
		}
		cancel(cause)
	})
	return shielded, func() {
		detach()
		stopTimer()
		cancel(nil)
	}
}

// shieldLeft returns how much longer a running Once is left alone. Its first call must follow the stop request at once.
func (e *Execution) shieldLeft() time.Duration {
	e.interruption.noteStop.Do(func() { e.interruption.stoppedAt = time.Now() })
	grace := e.grace
	if e.isReturning() {
		grace = min(grace, detachDelay-storeGrace)
	}
	return time.Duration(float64(grace)*onceShareOfGrace) - time.Since(e.interruption.stoppedAt)
}

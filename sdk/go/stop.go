// The rule for stops. After a stop request no Save stores and no Once starts, except for cleanup, and a job that was told cannot
// succeed. The SDK cannot see who reads a closed channel, so a job counts as told if it has used its context at all.

package raftsman

import (
	"context"
	"errors"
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

// unwatched keeps the SDK's own use of a context from counting.
func unwatched(ctx context.Context) context.Context {
	if watched, ok := ctx.(watchedContext); ok {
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
func (e *Execution) callOnceFunction(ctx context.Context, name string, function func(context.Context) (any, error)) (any, error) {
	work, jobUses := watchedContext{ctx, new(atomic.Uint64)}, e.contextUses.Load()
	value, err := function(work)
	if err != nil || !e.isStopped() || isCleanup(ctx) {
		return value, err
	}
	_, isIncomplete := e.checkpoints.open.incomplete.Load(name)
	// A closure can also use the context of the job, which ends at once.
	if isIncomplete || ctx.Err() != nil && work.uses.Load() > 0 || e.contextUses.Load() > jobUses {
		return nil, e.ctx.Err()
	}
	return value, nil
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
		if e.isStopped() && errors.Is(cause, context.Cause(e.ctx)) {
			sleep(shielded, e.shieldPeriod())
		} else if hasOwnDeadline && ctx.Err() == context.DeadlineExceeded {
			return // The timer ends it with the same error.
		}
		cancel(cause)
	})
	return shielded, func() {
		detach()
		stopTimer()
		cancel(nil)
	}
}

func (e *Execution) shieldPeriod() time.Duration {
	grace := e.grace
	if e.isReturning() {
		grace = min(grace, abandonDelay-storeGrace)
	}
	return time.Duration(float64(grace) * onceShareOfGrace)
}

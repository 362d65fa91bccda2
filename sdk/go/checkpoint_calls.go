// The checkpoint calls of one execution that have not returned, and the pauses with which other code waits for them.

package raftsman

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// pauseTick is how often a pause checks its condition.
const pauseTick = 10 * time.Millisecond

var errJobFailed = errors.New("the job function has failed")

// openCalls has its own mutex, so that the end of an execution never waits for a request.
type openCalls struct {
	mutex sync.Mutex
	onces []string // The Once calls that may have started their function.

	// incomplete has the names of the Once calls in which a checkpoint call has failed after a stop request.
	incomplete sync.Map

	hasJobReturned, hasJobFailed atomic.Bool
}

func (o *openCalls) addOnce(name string) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	o.onces = append(o.onces, name)
}

func (o *openCalls) removeOnce(name string) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	o.onces = slices.DeleteFunc(o.onces, func(other string) bool { return other == name })
}

func (o *openCalls) running() []string {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	return slices.Clone(o.onces)
}

// checkCanStartOnce lets cleanup start after a stop.
func (e *Execution) checkCanStartOnce(ctx context.Context) error {
	if isCleanup(ctx) && ctx.Err() == nil && !e.checkpoints.open.hasJobFailed.Load() {
		return nil
	}
	return e.checkCanStart(ctx)
}

// checkCanStart also applies to a context that is detached from that of the job.
func (e *Execution) checkCanStart(ctx context.Context) error {
	open := &e.checkpoints.open
	if e.isStopped() {
		e.hasSeenStop.Store(true)
		return e.ctx.Err()
	}
	if open.hasJobFailed.Load() {
		return errJobFailed
	}
	return ctx.Err()
}

// settleCheckpoints returns the error that decides the outcome. After a failure, it lets the open Once calls store their results.
func (e *Execution) settleCheckpoints(err error, grace time.Duration) error {
	c, open := &e.checkpoints, &e.checkpoints.open
	switch {
	case c.haltOr(err) != nil:
	case e.wasTold():
		err = e.ctx.Err()
	case c.order.hasReceiveLost():
		err = Failed("the job left a Receive unfinished after a timer; " + raceAdvice)
	default:
		open.hasJobReturned.Store(true)
		return nil
	}
	open.hasJobFailed.Store(true)
	pauseWhile(func() bool { return len(open.running()) > 0 }, grace)
	return c.haltOr(err)
}

// pauseWhile reports whether the condition became false in time.
func pauseWhile(condition func() bool, limit time.Duration) bool {
	for start := time.Now(); condition(); time.Sleep(pauseTick) {
		if time.Since(start) >= limit {
			return false
		}
	}
	return true
}

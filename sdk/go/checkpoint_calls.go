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

const (
	pauseTick = 10 * time.Millisecond
	// headStart is how long the branch of a call that has ended may continue before a wait does. It can fail the job or win a race.
	headStart = 50 * time.Millisecond
	// The limits of the pause for one Once and for open receives. They end a deadlock.
	oncePauseMax, receivePauseMax = 10 * time.Minute, time.Second

	raceAdvice = "a run has one wait at a time, so to race a signal against a timer, use Receive with a timeout"
)

var errJobFailed = errors.New("the job function has failed")

// openCalls has its own mutex, so that the end of an execution never waits for a request.
type openCalls struct {
	mutex sync.Mutex
	onces []string // The Once calls that may have started their function.

	timers, receives                   atomic.Int32
	hasTimerEnded, hasCancelledReceive atomic.Bool
	// hasSkippedWork is set when a stop has kept work from starting.
	hasJobFailed, hasSkippedWork atomic.Bool
	warning                      sync.Once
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

// checkCanStart also applies to a context that is detached from that of the job.
func (e *Execution) checkCanStart(ctx context.Context) error {
	open := &e.checkpoints.open
	if e.ctx != nil && e.ctx.Err() != nil {
		open.hasSkippedWork.Store(true)
		return e.ctx.Err()
	}
	if open.hasJobFailed.Load() {
		return errJobFailed
	}
	return ctx.Err()
}

// await returns a named wait that has ended. It holds back a timer, so that a signal that arrived in the meantime comes first.
func (e *Execution) await(ctx context.Context, kind CheckpointKind, write checkpointWrite) (Checkpoint, error) {
	open := &e.checkpoints.open
	own := &open.timers
	if kind == CheckpointSignal {
		own = &open.receives
	}
	own.Add(1)
	defer own.Add(-1)
	if open.timers.Load()+open.receives.Load() > 1 {
		open.warning.Do(func() {
			e.Log("WARN", "the run has concurrent waits; "+raceAdvice+"; to race two signals, give them one name")
		})
	}
	stored, err := e.finishOrPark(ctx, kind, write)
	if kind == CheckpointSignal && err != nil && open.hasTimerEnded.Load() && e.ctx.Err() == nil {
		open.hasCancelledReceive.Store(true)
	}
	if kind == CheckpointSignal || err != nil {
		return stored, err
	}
	if open.receives.Load() > 0 {
		pauseWhile(func() bool { return open.receives.Load() > 0 }, receivePauseMax)
		time.Sleep(headStart)
	}
	open.hasTimerEnded.Store(true)
	return stored, e.checkpoints.haltOr(nil)
}

// settleCheckpoints returns the error that decides the outcome. After a failure, it lets the open Once calls store their results.
func (e *Execution) settleCheckpoints(err error, grace time.Duration) error {
	c, open := &e.checkpoints, &e.checkpoints.open
	switch {
	case c.haltOr(err) != nil:
	case open.hasSkippedWork.Load():
		err = e.ctx.Err()
	case open.hasCancelledReceive.Load() || open.hasTimerEnded.Load() && open.receives.Load() > 0:
		err = Failed("the job left a Receive unfinished after a timer; " + raceAdvice)
	default:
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

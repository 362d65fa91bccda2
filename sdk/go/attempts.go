// The attempts of runs on this worker. After a lost lease, a run can return to a worker that is executing it or has finished it.

package raftsman

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"sync"
)

// successesMax is how many ignored successes are kept. A forgotten one only makes its job run again.
const successesMax = 100

// attempts has the latest attempt of each run that is executing, or whose success the cluster has not accepted.
type attempts struct {
	mutex sync.Mutex
	byRun map[string]*attempt
	// ignored has the successes that the cluster has called stale, oldest first.
	ignored []executionResult
}

type attempt struct {
	job   *Execution
	input []any
	ended chan struct{}
	// success is set if the attempt has ended with a result that a later one with the same input may report.
	success *executionResult
}

// begin waits until no earlier attempt of the run is executing, and returns its success if that is also true of this execution. It
// fails if the execution is stopped meanwhile. Otherwise the caller must call end.
func (a *attempts) begin(job *Execution) (own *attempt, success *executionResult, err error) {
	input := []any{job.Kind, job.ContentType, job.Shown, job.Exact, maps.Clone(job.Params), job.PlannedTime.UnixMilli(), job.checkpoints.scope}
	own = &attempt{job: job, input: input, ended: make(chan struct{})}
	for {
		earlier, hasBegun := a.tryToBegin(own)
		if hasBegun {
			if earlier != nil && reflect.DeepEqual(earlier.input, input) {
				success = earlier.success
			}
			return own, success, nil
		}
		select {
		case <-earlier.ended:
		case <-job.ctx.Done():
		}
		if job.isStopped() {
			return nil, nil, context.Cause(job.ctx)
		}
	}
}

func (a *attempts) tryToBegin(own *attempt) (earlier *attempt, hasBegun bool) {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	earlier = a.byRun[own.job.RunID]
	// An attempt that has parked its run does not count, because the job may have ignored that and never end.
	if earlier != nil && earlier.success == nil && !errors.Is(earlier.job.checkpoints.haltOr(nil), ErrParked) {
		return earlier, false
	}
	a.byRun[own.job.RunID] = own
	return earlier, true
}

// end keeps a success. A job that was told of a stop has none, and items would be missing from a later execution.
func (a *attempts) end(own *attempt, result executionResult) {
	isReusable := result.Action == ActionSuccess && !own.job.steps.hasEmitted()
	a.mutex.Lock()
	defer a.mutex.Unlock()
	defer close(own.ended)
	switch {
	case a.byRun[result.RunID] != own:
	case isReusable:
		own.success = &result
	default:
		delete(a.byRun, result.RunID)
	}
}

// acknowledge forgets a success that the cluster has accepted.
func (a *attempts) acknowledge(result executionResult, ack resultAck) {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	if ack.isStale() {
		if a.ignored = append(a.ignored, result); len(a.ignored) <= successesMax {
			return
		}
		result, a.ignored = a.ignored[0], a.ignored[1:]
	}
	if known := a.byRun[result.RunID]; known != nil && known.success != nil && known.job.ID == result.Execution {
		delete(a.byRun, result.RunID)
	}
}

// The deadlines of a session: its lease, its drain, and jobs that ignore their timeout. They have their own goroutine, because a poll
// can hang.

package raftsman

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

const (
	watchInterval = 100 * time.Millisecond
	// After the drain deadline, jobs have detachDelay to stop, and the session has leaveTimeout to notify the cluster.
	detachDelay, leaveTimeout = 2 * time.Second, 4 * time.Second
	// The cluster ends a run three grace periods after its timeout and sends other work, so the slot is freed before that.
	gracesUntilFree = 2
	// A new leader does not watch earlier timeouts, so the TaskTracker also fails the run. Normally it has ended by then.
	gracesUntilFailed = 4
)

func (s *session) watch() {
	for sleep(s.ctx, watchInterval) {
		now := time.Now()
		overdue, limits := s.stopExpiredJobs(now)
		for _, job := range overdue {
			// A retry would run concurrently with the blocked goroutine.
			err := Failed("did not stop after its run timeout")
			if s.abandon(job, job.result(nil, err, limits)) {
				execution := job.Execution
				s.background.Go(func() { s.tracker.callFailureHook(execution, ActionFailed, err) })
			}
		}
		if err := s.checkBlocked(); err != nil {
			s.drain(s.tracker.DrainTimeout, err)
		}
		if unfinished := s.jobsToDetachFor(now); len(unfinished) > 0 {
			s.detach(unfinished)
		}
		if s.mustLeave(now) {
			s.close()
		}
	}
}

// stopExpiredJobs ends the contexts that the lease or the drain no longer covers. It returns the jobs that have ignored their
// timeout for too long.
func (s *session) stopExpiredJobs(now time.Time) (overdue []*runningJob, current limits) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	for _, job := range s.running {
		if now.After(s.leaseUntil) && job.needsLease() {
			job.cancel(ErrDisconnected)
		} else if hasPassed(s.drainUntil, 0, now) {
			job.cancel(ErrShutdown)
		}
		if s.isOverdue(job, gracesUntilFailed, now) {
			overdue = append(overdue, job)
		}
	}
	return overdue, s.limits
}

// jobsToDetachFor returns the jobs that have ignored the drain, once Run has nothing else to wait for.
func (s *session) jobsToDetachFor(now time.Time) []*runningJob {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	delay := detachDelay
	if len(s.owed)+len(s.returning) > 0 {
		delay = leaveTimeout
	}
	if isClosed(s.detached) || !hasPassed(s.drainUntil, delay, now) {
		return nil
	}
	return slices.Collect(maps.Values(s.running))
}

// detach lets Run return. A running function may still commit its work, so no other worker must get its run while this process lives.
func (s *session) detach(unfinished []*runningJob) {
	for _, job := range unfinished {
		job.appLogger().Warn("job did not stop at shutdown; the TaskTracker keeps it until it ends or the process exits")
	}
	s.endForeground()
	close(s.detached)
}

// abandon reports false if the job had already ended.
func (s *session) abandon(job *runningJob, result executionResult) bool {
	if !s.settle(job, verdict{result: result}) {
		return false
	}
	job.appLogger().Error("job did not stop after its run timeout and is abandoned")
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.blocked++
	return true
}

func (s *session) checkBlocked() error {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if limit := s.tracker.BlockedMax; limit > 0 && s.blocked > limit && !s.isDraining {
		return fmt.Errorf("%w: %d jobs ignore their timeout (BlockedMax is %d); restart the process, and pass the context to blocking calls",
			ErrTooManyBlockedJobs, s.blocked, limit)
	}
	return nil
}

// mustLeave reports whether the session has to end although the cluster has not responded.
func (s *session) mustLeave(now time.Time) bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if !s.isDraining || !s.isIdle() {
		s.idleSince = time.Time{}
	} else if s.idleSince.IsZero() {
		s.idleSince = now
	}
	return hasPassed(s.idleSince, leaveTimeout, now) || !isClosed(s.detached) && hasPassed(s.drainUntil, leaveTimeout, now)
}

// postponeLeaving records the progress of a poll response, whose jobs a drain has to return.
func (s *session) postponeLeaving() {
	s.hasSeenSlowDownload.Store(true)
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.idleSince = time.Time{}
}

// occupiedSlots requires the mutex.
func (s *session) occupiedSlots() int {
	count, now := 0, time.Now()
	for _, job := range s.running {
		if !s.isOverdue(job, gracesUntilFree, now) {
			count++
		}
	}
	return count
}

// isOverdue requires the mutex.
func (s *session) isOverdue(job *runningJob, graces time.Duration, now time.Time) bool {
	deadline, _ := job.ctx.Deadline()
	return hasPassed(deadline, graces*time.Duration(s.limits.Grace), now)
}

// hasPassed is false for the zero time, which means that there is no deadline.
func hasPassed(start time.Time, delay time.Duration, now time.Time) bool {
	return !start.IsZero() && now.Sub(start) >= delay
}

// A TaskTracker's long-poll session, by the rules of docs/reference/workers.md. Every poll lists an execution from the time
// it is accepted until the cluster has acknowledged its result or its return.

package raftsman

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftsman/raftsman/sdk/go/internal/flow"
)

// The reasons for returning an execution to the cluster.
const (
	returnNoSlot      = "NO_SLOT"
	returnUnknownKind = "UNKNOWN_KIND"
	returnDraining    = "DRAINING"
	returnInterrupted = "INTERRUPTED"
)

// commandKind is the kind of shell commands, which a fallback handler does not get.
const commandKind = "sh"

// firstPollWait is how long a drain waits for the first poll, whose response may have jobs to return.
const firstPollWait = 1200 * time.Millisecond

type session struct {
	tracker  *TaskTracker
	logger   *slog.Logger
	warnings throttledLog
	who      Who
	// traits has the fields that all polls share. They are read once, because the session can outlast Run.
	traits   pollRequest
	store    *resultStore
	results  batcher[resultAck]
	lines    batcher[linesAck]
	attempts attempts
	// uploads keeps large results, log lines, items and checkpoints from crowding out the polls on a slow link.
	uploads *flow.Window
	// ctx outlives the context of Run, because the drain needs the cluster. It is the parent of the jobs' contexts.
	ctx   context.Context
	abort context.CancelCauseFunc
	// connecting is the context of the first poll, for which a drain waits only briefly unless its response is downloading.
	connecting          context.Context
	stopConnecting      context.CancelFunc
	hasSeenSlowDownload atomic.Bool
	// foreground ends with the session, or when it is detached.
	foreground    context.Context
	endForeground context.CancelFunc
	// detached is closed when Run returns although job functions are still running. The session then continues for them.
	detached chan struct{}
	// connected is closed when the first poll has been applied.
	connected chan struct{}
	// isDrainedByOperator can become false again. Such a TaskTracker gets no new jobs, but keeps running.
	isDrainedByOperator atomic.Bool
	// hasOldLeader is true while the polls come from a leader that may not understand this SDK's results.
	hasOldLeader atomic.Bool
	// background counts the SDK's goroutines, but not those of jobs, which may never end.
	background sync.WaitGroup

	mutex     sync.Mutex
	running   map[string]*runningJob
	owed      map[string]time.Time // When each unacknowledged result was produced.
	returning map[string]bool
	samples   *samples
	// waitingPoll is the poll in flight, until its wait has been ended.
	waitingPoll *pollRequest
	// ended has the return reason of recent executions, or "" if they were completed.
	ended recent[string]
	// redelivered has the completed executions that the cluster has delivered again. It counts one as lost after a poll has listed it
	// and later ones do not.
	redelivered []string
	// slots is the concurrency, which an operator can override.
	slots int
	// blocked counts the abandoned job functions that have not returned.
	blocked                           int
	limits                            limits
	isDraining                        bool
	lease                             time.Duration
	leaseUntil, drainUntil, idleSince time.Time
	failure                           error
}

type runningJob struct {
	*Execution
	acceptedAt time.Time
	// verdict receives the job's end exactly once, from whoever removes the job from session.running.
	verdict chan verdict
	// hasStarted is false while the execution waits for an earlier attempt of its run.
	hasStarted atomic.Bool
}

// needsLease is false for an at-most-once job, which no other worker repeats.
func (j *runningJob) needsLease() bool {
	return !j.hasStarted.Load() || !j.checkpoints.isAtMostOnce.Load()
}

// verdict is a result to report, or a reason to return the execution.
type verdict struct {
	result       executionResult
	returnReason string
}

func newSession(ctx context.Context, tracker *TaskTracker) *session {
	s := &session{
		tracker: tracker, logger: tracker.logger(), limits: defaultLimits, uploads: flow.NewWindow(), connected: make(chan struct{}),
		running: map[string]*runningJob{}, owed: map[string]time.Time{}, returning: map[string]bool{}, slots: max(tracker.Slots, 1),
	}
	s.ctx, s.abort = context.WithCancelCause(context.WithoutCancel(ctx))
	s.connecting, s.stopConnecting = context.WithCancel(s.ctx)
	s.foreground, s.endForeground = context.WithCancel(s.ctx)
	s.detached = make(chan struct{})
	s.attempts.byRun = map[string]*attempt{}
	s.results.send, s.lines.send = s.completeShared, s.reportShared
	s.samples = newSamples(time.Now(), s.addGauges)
	return s
}

// addGauges requires the mutex.
func (s *session) addGauges(current *sample) {
	current.Running, current.Slots = len(s.running), s.traits.Capacity
	if s.store != nil {
		current.FailStoreBytes = s.store.size()
	}
}

// close stops the remaining jobs, because other TaskTrackers will run them.
func (s *session) close() { s.abort(ErrDisconnected) }

func (s *session) run(ctx context.Context) error {
	s.who = newWho(s.tracker.NodeGroup, s.tracker.Identity)
	s.traits = s.describeTraits()
	if err := s.resendStoredResults(); err != nil {
		return err
	}
	if ctx.Err() != nil {
		s.drain(s.tracker.DrainTimeout, nil)
	}
	defer context.AfterFunc(ctx, func() { s.drain(s.tracker.DrainTimeout, nil) })()
	s.background.Go(s.watch)
	if !s.tracker.SkipSchedules {
		s.background.Go(s.maintainSchedules)
	}
	ended := make(chan error, 1)
	go func() { ended <- s.serve() }()
	var err error
	select {
	case err = <-ended:
	case <-s.detached:
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if err == nil && len(s.owed) > 0 && s.store == nil {
		err = errors.New("the drain ended before all results were reported, so their jobs will run again; set ResultsDir to retain them")
	}
	if s.failure == nil {
		return err
	}
	return errors.Join(s.failure, err)
}

// serve returns when the session and its goroutines have ended.
func (s *session) serve() error {
	err := s.pollUntilLeft()
	if s.ctx.Err() != nil {
		s.logger.Warn("stopped without notifying the cluster, because no JobTracker responded in time")
		err = nil
	} else if err != nil && isClosed(s.detached) {
		s.logger.Error("cannot keep the unfinished jobs, so they will run again", "error", err)
	}
	// With the mutex, the response to a result cannot start a job during the wait.
	s.mutex.Lock()
	s.close()
	s.mutex.Unlock()
	s.background.Wait()
	return err
}

// drain stops accepting executions. A timeout of 0 sets no deadline. A failure becomes the error of Run.
func (s *session) drain(timeout time.Duration, failure error) {
	if failure != nil {
		s.logger.Error("the TaskTracker is shutting down", "error", failure)
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.isDraining, s.failure = true, errors.Join(s.failure, failure)
	s.endOutdatedWait()
	time.AfterFunc(firstPollWait, func() {
		if !s.hasSeenSlowDownload.Load() {
			s.stopConnecting()
		}
	})
	if timeout > 0 && s.drainUntil.IsZero() {
		s.drainUntil = time.Now().Add(timeout)
	}
}

// endOutdatedWait makes the poll in flight return if the next one would announce the drain or leave. It requires the mutex.
func (s *session) endOutdatedWait() {
	if s.waitingPoll == nil || !s.isDraining || s.waitingPoll.Draining && !s.isIdle() {
		return
	}
	poll := *s.waitingPoll
	poll.NoWait, s.waitingPoll = true, nil
	s.heartbeatsFor(poll)()
}

func (s *session) hasBegunToDrain() bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.isDraining || s.isDrainedByOperator.Load()
}

func (s *session) pollUntilLeft() error {
	group := joinPollGroup(s.tracker.Client.transport.access.settings())
	defer group.leave()
	for number, hasConnected, wasIdle := 1, false, false; ; number++ {
		ctx, body := s.ctx, s.describe(number)
		body.NoWait = !hasConnected
		if !hasConnected && !body.Draining {
			ctx = s.connecting
		}
		var (
			response pollResponse
			sent     time.Time
			isShared bool
			err      error
		)
		// A busy TaskTracker would make the others poll again for each job, and must not risk its lease on their request.
		if wasIdle && len(body.Running)+len(body.Owed) == 0 && !body.Draining {
			response, sent, isShared = group.poll(ctx, s.tracker.Client.transport, body)
		}
		if !isShared {
			response, sent, err = s.pollAlone(ctx, body, hasConnected)
		}
		s.mutex.Lock()
		s.waitingPoll = nil
		s.mutex.Unlock()
		if err != nil && ctx.Err() != nil && s.ctx.Err() == nil {
			continue // The interrupted poll may have opened a session, which the next one leaves.
		}
		if err != nil || body.Leave {
			return err
		}
		s.noteLeaderLevel(response.Limits.LeaderLevel)
		s.isDrainedByOperator.Store(response.Drain.Draining)
		if response.Drain.Leave {
			s.drain(0, nil)
		}
		s.apply(response, sent)
		if !hasConnected {
			close(s.connected)
			s.tracker.warnOfUnservedKinds()
			if s.tracker.Ready != nil {
				s.tracker.Ready()
			}
		}
		hasConnected, wasIdle = true, len(response.Jobs) == 0
		s.acceptAll(response.Jobs)
		s.terminate(response)
	}
}

func (s *session) pollAlone(ctx context.Context, body pollRequest, hasConnected bool) (pollResponse, time.Time, error) {
	request, response := post(apiPath("poll"), body, "stop_working_after"), pollResponse{Limits: defaultLimits}
	request.attemptTimeout, request.isFirstPoll = longPollTimeout, !hasConnected
	heartbeat := s.heartbeatsFor(body)
	request.onSlowDownload = func() {
		s.postponeLeaving()
		heartbeat()
	}
	sent, err := s.tracker.Client.persist(ctx, request, &response, func(err error) bool {
		// A killed predecessor stays online for some seconds. A token that once worked may be in the middle of a rotation.
		return s.retryIf(hasReason(err, "IDENTITY_IN_USE") || hasConnected && (isOutage(err) || s.tracker.Client.mayBeRotation(err)), err)
	})
	return response, sent, err
}

// heartbeatsFor returns a function that renews the lease in the background, with a copy of a poll in flight. It does nothing
// while a heartbeat is in flight, or after one was rejected.
func (s *session) heartbeatsFor(poll pollRequest) func() {
	poll.HeartbeatOnly = true
	var isPaused atomic.Bool
	send := func() {
		request, response := post(apiPath("poll"), poll, "stop_working_after"), pollResponse{Limits: defaultLimits}
		request.attemptTimeout, request.isSingleAttempt = longPollTimeout, true
		sent, err := s.tracker.Client.transport.send(s.ctx, request, &response)
		if err == nil {
			s.apply(response, sent)
			s.terminate(response)
		}
		// The session may have ended. The next poll reports any lasting problem.
		isPaused.Store(err != nil && !isOutage(err))
	}
	return func() {
		if !isPaused.Swap(true) {
			s.background.Go(send)
		}
	}
}

func (s *session) retryIf(isTemporary bool, err error) bool {
	if isTemporary {
		s.warnings.warn(s.logger, "a request of the TaskTracker failed; retrying", err)
	}
	return isTemporary
}

func (s *session) describeTraits() pollRequest {
	t := s.tracker
	request := pollRequest{Who: s.who, Capacity: max(t.Slots, 1), Kinds: []string{}, Labels: t.Labels, SecretKinds: t.secretKinds}
	if t.Fallback == nil {
		request.Kinds = sortedKeys(t.Handlers)
	} else {
		request.FailureHandlerKinds = t.failureHandlerKinds
	}
	request.ContinuesAtMostOnce, request.FixedIdentity = true, t.Identity != t.generatedIdentity
	request.ExcludesCommands = len(request.Kinds) == 0 && t.Handlers[commandKind] == nil
	return request
}

func (s *session) describe(number int) pollRequest {
	request := s.traits
	request.Number = number
	s.mutex.Lock()
	defer s.mutex.Unlock()
	request.Running, request.Owed = append(sortedKeys(s.running), sortedKeys(s.returning)...), sortedKeys(s.owed)
	request.Owed, s.redelivered = append(request.Owed, s.redelivered...), nil
	request.Draining, request.Leave = s.isDraining, s.isDraining && s.isIdle()
	request.Full = s.hasOldLeader.Load()
	request.Samples = s.samples.forPoll(time.Now(), request.Leave)
	if !request.Leave {
		s.waitingPoll = &request
	}
	return request
}

func sortedKeys[V any](source map[string]V) []string {
	keys := slices.AppendSeq(make([]string, 0, len(source)), maps.Keys(source))
	slices.Sort(keys)
	return keys
}

// isIdle requires the mutex.
func (s *session) isIdle() bool { return len(s.running)+len(s.owed)+len(s.returning) == 0 }

func (s *session) apply(response pollResponse, sent time.Time) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.samples.apply(response)
	s.slots = cmp.Or(response.Slots, s.slots)
	if sent.Add(s.lease).Before(s.leaseUntil) {
		return // The lease comes from a request that was sent later.
	}
	s.lease = time.Duration(response.Lease)
	s.leaseUntil, s.limits = sent.Add(s.lease), response.Limits
}

// acceptsJobs reports whether the response to a result may carry jobs.
func (s *session) acceptsJobs() bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return time.Now().Before(s.leaseUntil) && !s.isDraining && !s.isDrainedByOperator.Load() && !s.hasOldLeader.Load()
}

func (s *session) acceptAll(jobs []*push) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if time.Now().Before(s.leaseUntil) && s.ctx.Err() == nil {
		for _, job := range jobs {
			s.accept(job)
		}
	}
}

func (s *session) terminate(response pollResponse) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	for _, stop := range response.Stop {
		if job := s.running[stop.Execution]; job != nil {
			job.cancel(&terminationError{stop.Reason})
		}
	}
}

// accept starts an execution or returns it. A redelivered execution is not started again. It requires the mutex.
func (s *session) accept(job *push) {
	if s.running[job.ID] != nil || !s.owed[job.ID].IsZero() || s.returning[job.ID] {
		return
	}
	handler := s.tracker.handlerFor(job.Kind)
	reason, hasEnded := s.ended.values[job.ID]
	switch {
	case hasEnded && reason == "":
		s.redelivered = append(s.redelivered, job.ID)
		return
	case hasEnded:
	case handler == nil:
		reason = returnUnknownKind
	case s.isDraining:
		reason = returnDraining
	case s.hasOldLeader.Load(), len(s.running) >= s.slots && s.occupiedSlots() >= s.slots:
		reason = returnNoSlot
	default:
		s.start(job, handler)
		return
	}
	s.returning[job.ID] = true
	s.background.Go(func() { s.deliver(job.ID, verdict{returnReason: reason}) })
}

// start requires the mutex.
func (s *session) start(pushed *push, handler Handler) {
	job, limits := &runningJob{Execution: &pushed.Execution, acceptedAt: time.Now(), verdict: make(chan verdict, 1)}, s.limits
	job.worker, job.isDraining = &s.who, s.hasBegunToDrain
	job.steps.backend, job.steps.isSecret = clusterSteps{s, job.ID}, pushed.IsSecret
	job.checkpoints.needsRead, job.checkpoints.scope = pushed.HasCheckpoints, pushed.CheckpointScope
	job.checkpoints.order.runTimeout = time.Duration(pushed.RunTimeout)
	job.checkpoints.isAtMostOnce.Store(pushed.IsAtMostOnce)
	release := s.begin(job.Execution, time.Duration(pushed.RunTimeout))
	s.running[job.ID] = job
	s.background.Go(func() { s.report(job.ID, &job.log, job.verdict) })
	go func() {
		defer release()
		if !s.settle(job, s.attempt(job, handler, limits)) {
			s.mutex.Lock()
			defer s.mutex.Unlock()
			s.blocked--
		}
	}()
}

// attempt calls the job's function, unless an earlier attempt of the run on this worker does its work.
func (s *session) attempt(job *runningJob, handler Handler, limits limits) verdict {
	own, success, err := s.attempts.begin(job.Execution)
	// The job has not started, so these reasons requeue even an at-most-once run.
	switch {
	case err == ErrShutdown:
		return verdict{returnReason: returnDraining}
	case err == ErrDisconnected:
		return verdict{returnReason: returnNoSlot}
	case err != nil:
		s.tracker.reportFailure(job.Execution, ActionException, err)
		return verdict{result: job.result(nil, err, limits)}
	}
	job.hasStarted.Store(true)
	var end verdict
	if success != nil {
		job.Log("INFO", "an earlier attempt on this worker has succeeded, so this is its result")
		end.result = job.result(success.Result, nil, limits)
	} else {
		end.result, _ = s.tracker.execute(job.Execution, handler, limits)
	}
	s.attempts.end(own, end.result)
	if job.isInterrupted(end.result.Action) {
		end.returnReason = returnInterrupted
	}
	return end
}

// begin creates the job's context, and returns the function to call after the job has returned. It requires the mutex.
func (s *session) begin(job *Execution, timeout time.Duration) (release func()) {
	if s.tracker.isConstructed {
		return job.begin(s.ctx, s.logger, timeout, s.limits)
	}
	// The handlers of a struct literal may pass their context to a goroutine that outlives them, so it is detached instead of cancelled.
	job.begin(context.WithoutCancel(s.ctx), s.logger, timeout, s.limits)
	detach := context.AfterFunc(s.ctx, func() { job.cancel(context.Cause(s.ctx)) })
	return func() { detach() }
}

// settle ends a running job, and reports false if it had already ended.
func (s *session) settle(job *runningJob, end verdict) bool {
	s.mutex.Lock()
	if s.running[job.ID] != job {
		s.mutex.Unlock()
		return false
	}
	delete(s.running, job.ID)
	if end.returnReason == "" {
		now := time.Now()
		s.owed[job.ID] = now
		s.samples.count(now, end.result.Action, now.Sub(job.acceptedAt))
	} else {
		s.returning[job.ID] = true
	}
	s.mutex.Unlock()
	job.log.close()
	if s.store != nil && end.returnReason == "" && s.ctx.Err() == nil {
		if err := s.store.save(storedResult{end.result, job.log.pendingLines()}, s.logger); err != nil {
			job.appLogger().Error("cannot save the result to disk", "error", err)
		}
	}
	job.verdict <- end
	return true
}

// Reports an execution to the cluster: first its log lines and progress, and then its result or its return. Each request is retried
// until the cluster accepts it or rejects its content, or the session ends. Executions share only a first attempt, so none blocks
// another. Log lines that keep failing are dropped, because the result matters more. For the same reason, only the first attempt has
// the last lines in the result.

package raftsman

import (
	"context"
	"encoding/json"
	"time"
)

const (
	// logBatchDelay collects log lines into one request. The lines of a job that has ended are sent at once.
	logBatchDelay = 250 * time.Millisecond
	// linesWaitMax is how long a result waits for its log lines, which a proxy may never let through.
	linesWaitMax = 10 * time.Second
)

func (s *session) report(execution string, log *logBuffer, verdicts chan verdict) {
	// A job that logs nothing needs no goroutine and no timer for its lines.
	select {
	case end := <-verdicts:
		if log.isEmpty() {
			s.deliver(execution, end)
			return
		}
		verdicts <- end
	case <-log.changed:
		log.notify()
	case <-s.ctx.Done():
		return
	}
	ctx, stopSending := context.WithCancel(s.ctx)
	defer stopSending()
	ended, sent := make(chan struct{}), make(chan struct{})
	s.background.Go(func() {
		defer close(sent)
		s.streamLog(ctx, execution, log, ended)
	})
	select {
	case end := <-verdicts:
		if end.returnReason == "" && s.completeWithLines(end.result, log) {
			s.release(execution, end)
			return
		}
		close(ended)
		// The cluster drops the lines that arrive after the result.
		if !s.awaitLines(sent) {
			stopSending()
			s.logger.Warn("log lines are dropped because they could not be delivered in time", "execution", execution)
			s.markLostLines(execution, log.pendingLines())
		}
		s.deliver(execution, end)
	case <-s.ctx.Done():
	}
}

// streamLog returns when the execution has ended and all its lines are acknowledged, or when ctx ends.
func (s *session) streamLog(ctx context.Context, execution string, log *logBuffer, ended <-chan struct{}) {
	var batchDue <-chan time.Time
	for {
		select {
		case <-log.changed:
			if batchDue == nil {
				batchDue = time.After(logBatchDelay)
			}
		case <-batchDue:
			batchDue = nil
			s.sendLog(ctx, execution, log)
		case <-ended:
			for !s.sendLog(ctx, execution, log) && sleep(ctx, logBatchDelay) {
			}
			return
		case <-ctx.Done():
			return
		}
	}
}

// awaitLines reports whether sent was closed in time. Time without a lease does not count, so that an outage loses no lines.
func (s *session) awaitLines(sent <-chan struct{}) bool {
	ticker := time.NewTicker(logBatchDelay)
	defer ticker.Stop()
	for waited := time.Duration(0); waited < linesWaitMax; {
		select {
		case <-sent:
			return true
		case <-ticker.C:
			s.mutex.Lock()
			if time.Now().Before(s.leaseUntil) {
				waited += logBatchDelay
			}
			s.mutex.Unlock()
		}
	}
	return false
}

// markLostLines tries once to report a warning under the last line's number. The cluster counts the lines before it as dropped.
func (s *session) markLostLines(execution string, lines []logLine) {
	if len(lines) == 0 {
		return
	}
	marker := lines[len(lines)-1]
	marker.Level, marker.Text = "WARN", "this log line could not be delivered"
	request := s.request("report", object{"logs": []object{{"execution": execution, "lines": []logLine{marker}}}}, "logs")
	request.isSingleAttempt = true
	_, _ = s.tracker.Client.transport.send(s.ctx, request, &None{}) // The result must not wait for the marker either.
}

func (s *session) resendStoredResults() error {
	if s.store == nil {
		return nil
	}
	results, err := s.store.load(s.logger)
	s.mutex.Lock()
	defer s.mutex.Unlock()
	for _, stored := range results {
		result, log := stored.Result, &logBuffer{lines: stored.Lines}
		result.Resent, s.owed[result.Execution] = true, time.Now()
		verdicts := make(chan verdict, 1)
		verdicts <- verdict{result: result}
		s.background.Go(func() { s.report(result.Execution, log, verdicts) })
	}
	return err
}

func (s *session) deliver(execution string, end verdict) {
	var err error
	if end.returnReason == "" {
		err = s.complete(end.result)
	} else {
		err = s.send(s.ctx, s.request("return", object{"executions": []string{execution}, "reason": end.returnReason}, ""), &None{}, 1)
	}
	if err == nil || s.ctx.Err() == nil {
		s.release(execution, end)
	}
}

// release removes an execution whose end needs no further request.
func (s *session) release(execution string, end verdict) {
	if s.store != nil {
		if err := s.store.remove(execution); err != nil {
			s.logger.Warn("cannot delete an acknowledged result", "error", err)
		}
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	delete(s.owed, execution)
	delete(s.returning, execution)
	s.ended.put(execution, end.returnReason)
	s.endOutdatedWait()
}

// sendLog reports whether the cluster has acknowledged all the lines that were pending.
func (s *session) sendLog(ctx context.Context, execution string, log *logBuffer) bool {
	return s.sendLines(ctx, execution, log, log.pendingLines(), log.takeProgress())
}

type linesAck struct {
	UpTo int `json:"up_to"`
}

func (s *session) sendLines(ctx context.Context, execution string, log *logBuffer, lines []logLine, progress *progressReport) bool {
	body := object{}
	if progress != nil {
		report := object{"execution": execution, "done": progress.Done, "total": progress.Total}
		body["progress"] = []object{report.set("message", cutAt(progress.message, s.currentLimits().ProgressMessageBytes))}
	}
	if len(lines) == 0 {
		if progress != nil {
			_ = s.send(ctx, s.request("report", body, "logs"), &None{}, 0) // Progress is best effort.
		}
		return true
	}
	last, logs := lines[len(lines)-1].Number, object{"execution": execution, "lines": lines}
	body["logs"] = []object{logs}
	alone := func() (linesAck, error) {
		var response struct{ Logs []linesAck }
		err := s.send(ctx, s.request("report", body, "logs"), &response, len(lines))
		// Lines that the response does not mention were rejected, and a retry would be rejected too.
		return append(response.Logs, linesAck{last})[0], err
	}
	var ack linesAck
	item, err := json.Marshal(logs)
	if err == nil && progress == nil {
		ack, err = s.lines.do(ctx, item, alone)
	} else {
		ack, err = alone()
	}
	if err != nil && ctx.Err() != nil {
		return true
	}
	if half := len(lines) / 2; exceedsProxyLimit(err) {
		return s.sendLines(ctx, execution, log, lines[:half], progress) && s.sendLines(ctx, execution, log, lines[half:], nil)
	}
	log.acknowledge(ack.UpTo)
	return ack.UpTo >= last
}

func (s *session) reportShared(ctx context.Context, logs [][]byte) ([]linesAck, error) {
	var response struct{ Logs []linesAck }
	if !s.attemptShared(ctx, s.request("report", object{}, "logs"), "logs", logs, &response) {
		return nil, errSendAlone
	}
	return response.Logs, nil
}

type resultAck struct{ Outcome string }

func (a resultAck) isStale() bool { return a.Outcome == "STALE" }

// originBytesMax waits for the first poll, because a stored result can be ready before the cluster's limits are known.
func (s *session) originBytesMax() int {
	select {
	case <-s.connected:
	case <-s.ctx.Done():
	}
	return s.currentLimits().OriginBytes
}

func (s *session) currentLimits() limits {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.limits
}

func (s *session) complete(result executionResult) error {
	if result.Origin != nil {
		result.Origin = result.Origin.within(s.originBytesMax())
	}
	alone := func() (resultAck, error) {
		var response completeResponse
		request := s.request("complete", object{"results": []executionResult{result}, "accepts_jobs": s.acceptsJobs()}, "answers")
		request.count = 1
		err := s.send(s.ctx, request, &response, 1)
		if err == nil {
			s.acceptAll(response.Jobs)
		}
		return append(response.Answers, resultAck{})[0], err
	}
	item, _ := json.Marshal(result) // It has only strings, numbers and bytes.
	ack, err := s.results.do(s.ctx, item, alone)
	if rejectsContent(err) {
		result.Action, result.Result, result.RetryAfter, result.Origin = ActionFailed, nil, "", nil
		result.Error = truncateMiddle("the cluster rejected the result: "+err.Error(), defaultLimits.ErrorBytes)
		ack, err = alone()
	}
	s.noteAck(result, ack)
	return err
}

// completeWithLines sends a result together with its last log lines if they fit, and reports whether that succeeded. It does not retry.
func (s *session) completeWithLines(result executionResult, log *logBuffer) bool {
	limits := s.currentLimits()
	if result.Lines = log.linesForResult(limits.ResultLinesBytes); len(result.Lines) == 0 {
		return false
	}
	if result.Origin != nil {
		result.Origin = result.Origin.within(limits.OriginBytes)
	}
	item, err := json.Marshal(result)
	if err != nil {
		return false
	}
	ack, err := s.results.do(s.ctx, item, func() (resultAck, error) {
		acks, err := s.completeShared(s.ctx, [][]byte{item})
		return append(acks, resultAck{})[0], err
	})
	if err == nil {
		s.noteAck(result, ack)
	}
	return err == nil
}

func (s *session) noteAck(result executionResult, ack resultAck) {
	s.attempts.acknowledge(result, ack)
	if ack.isStale() {
		s.logger.Warn("the result was ignored because its execution is no longer current", "run_id", result.RunID)
	}
}

func (s *session) completeShared(ctx context.Context, results [][]byte) ([]resultAck, error) {
	var response completeResponse
	if !s.attemptShared(ctx, s.request("complete", object{"accepts_jobs": s.acceptsJobs()}, "answers"), "results", results, &response) {
		return nil, errSendAlone
	}
	s.acceptAll(response.Jobs)
	return response.Answers, nil
}

// attemptShared sends the list of several executions once, and reports whether the response's field has an entry for each. The cluster
// deduplicates lines and results, so they can be sent again alone after any failure.
func (s *session) attemptShared(ctx context.Context, request call, list string, items [][]byte, response any) bool {
	start, _ := json.Marshal(request.body) // It has only strings, a number and a boolean.
	start[len(start)-1] = ','
	request.body = withList(start, list, items)
	request.count, request.isSingleAttempt, request.uploads = len(items), true, s.uploads
	_, err := s.tracker.Client.transport.send(ctx, request, response)
	return err == nil
}

func (s *session) request(route string, body object, field string) call {
	body["node_group"], body["identity"], body["start_number"] = s.who.NodeGroup, s.who.Identity, s.who.Start
	return post(apiPath(route), body, field)
}

// send also returns if a request with several items is too large for a proxy, so that the caller can split it. It retries a rejected
// token, because the poll decides whether that ends the session.
func (s *session) send(ctx context.Context, request call, response any, items int) error {
	request.uploads = s.uploads
	_, err := s.tracker.Client.persist(ctx, request, response, func(err error) bool {
		return s.retryIf(!rejectsContent(err) && (items <= 1 || !exceedsProxyLimit(err)), err)
	})
	if rejectsContent(err) {
		s.logger.Error("the cluster rejected a request", "route", request.path, "error", err)
	}
	return err
}

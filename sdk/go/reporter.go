// Reports an execution to the cluster: first its log lines and progress, and then its result or its return. Each request is retried
// until the cluster accepts it or rejects its content, or the session ends. Executions do not share requests, so none blocks another.
// Log lines that keep failing are dropped, because the result matters more.

package raftsman

import (
	"context"
	"time"
)

const (
	// logBatchDelay collects log lines into one request. The lines of a job that has ended are sent at once.
	logBatchDelay = 250 * time.Millisecond
	// linesWaitMax is how long a result waits for its log lines, which a proxy may never let through.
	linesWaitMax = 10 * time.Second
)

func (s *session) report(execution string, log *logBuffer, verdicts <-chan verdict) {
	ctx, stopSending := context.WithCancel(s.ctx)
	defer stopSending()
	ended, sent := make(chan struct{}), make(chan struct{})
	s.spawn(func() {
		defer close(sent)
		s.streamLog(ctx, execution, log, ended)
	})
	select {
	case end := <-verdicts:
		close(ended)
		// The cluster drops the lines that arrive after the result.
		if !s.awaitLines(sent) {
			stopSending()
			s.logger.Warn("log lines are dropped because they could not be delivered in time", "execution", execution)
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
		s.spawn(func() { s.report(result.Execution, log, verdicts) })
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
	if err != nil && s.ctx.Err() != nil {
		return
	}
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
}

// sendLog reports whether the cluster has acknowledged all the lines that were pending.
func (s *session) sendLog(ctx context.Context, execution string, log *logBuffer) bool {
	return s.sendLines(ctx, execution, log, log.pendingLines(), log.takeProgress())
}

func (s *session) sendLines(ctx context.Context, execution string, log *logBuffer, lines []logLine, progress *Progress) bool {
	body := object{}
	if len(lines) > 0 {
		body["logs"] = []object{{"execution": execution, "lines": lines}}
	}
	if progress != nil {
		body["progress"] = []object{{"execution": execution, "done": progress.Done, "total": progress.Total}}
	}
	if len(body) == 0 {
		return true
	}
	var response struct {
		Logs []struct {
			UpTo int `json:"up_to"`
		}
	}
	err := s.send(ctx, s.request("report", body, "logs"), &response, len(lines))
	if len(lines) == 0 || err != nil && ctx.Err() != nil {
		return true
	}
	if half := len(lines) / 2; exceedsProxyLimit(err) {
		return s.sendLines(ctx, execution, log, lines[:half], progress) && s.sendLines(ctx, execution, log, lines[half:], nil)
	}
	// Lines that the response does not mention were rejected, and a retry would be rejected too.
	last := lines[len(lines)-1].Number
	upTo := last
	if len(response.Logs) > 0 {
		upTo = response.Logs[0].UpTo
	}
	log.acknowledge(upTo)
	return upTo >= last
}

func (s *session) complete(result executionResult) error {
	var response struct{ Answers []struct{ Outcome string } }
	send := func() error {
		request := s.request("complete", object{"results": []executionResult{result}}, "answers")
		request.count = 1
		return s.send(s.ctx, request, &response, 1)
	}
	err := send()
	if rejectsContent(err) {
		result.Action, result.Result, result.RetryAfter = ActionFailed, nil, ""
		result.Error = truncateMiddle("the cluster rejected the result: "+err.Error(), defaultLimits.ErrorBytes)
		err = send()
	}
	if len(response.Answers) > 0 && response.Answers[0].Outcome == "STALE" {
		s.logger.Warn("the result was ignored because its execution is no longer current", "run_id", result.RunID)
	}
	return err
}

func (s *session) request(route string, body object, field string) call {
	body["node_group"], body["identity"], body["start_number"] = s.who.NodeGroup, s.who.Identity, s.who.Start
	return post(apiPath(route), body, field)
}

// send also returns if a request with several items is too large for a proxy, so that the caller can split it. It retries a rejected
// token, because the poll decides whether that ends the session.
func (s *session) send(ctx context.Context, request call, response any, items int) error {
	_, err := s.tracker.Client.persist(ctx, request, response, func(err error) bool {
		return s.retryIf(!rejectsContent(err) && (items <= 1 || !exceedsProxyLimit(err)), err)
	})
	if rejectsContent(err) {
		s.logger.Error("the cluster rejected a request", "route", request.path, "error", err)
	}
	return err
}

// Reports an execution to the cluster: first its log lines and progress, and then its result or its return. Each request is retried
// until it has a response or the session ends.

package raftsman

import "time"

// logBatchDelay collects log lines into one request. The lines of a job that has ended are sent at once.
const logBatchDelay = 250 * time.Millisecond

func (s *session) report(job *runningJob) {
	var batchDue <-chan time.Time
	for {
		select {
		case <-job.log.changed:
			if batchDue == nil {
				batchDue = time.After(logBatchDelay)
			}
		case <-batchDue:
			batchDue = nil
			s.sendLog(job.ID, &job.log)
		case end := <-job.verdict:
			s.deliver(job.ID, &job.log, end)
			return
		case <-s.ctx.Done():
			return
		}
	}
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
		result.Resent, s.owed[result.Execution] = true, true
		s.spawn(func() { s.deliver(result.Execution, log, verdict{result: result}) })
	}
	return err
}

func (s *session) deliver(execution string, log *logBuffer, end verdict) {
	// The cluster drops the lines that arrive after the result.
	for !s.sendLog(execution, log) && sleep(s.ctx, logBatchDelay) {
	}
	var err error
	if end.returnReason == "" {
		err = s.complete(end.result)
	} else {
		err = s.send("return", object{"executions": []string{execution}, "reason": end.returnReason}, &None{})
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
func (s *session) sendLog(execution string, log *logBuffer) bool {
	lines, body := log.pendingLines(), object{}
	if len(lines) > 0 {
		body["logs"] = []object{{"execution": execution, "lines": lines}}
	}
	if progress := log.takeProgress(); progress != nil {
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
	if err := s.send("report", body, &response); len(lines) == 0 || err != nil && s.ctx.Err() != nil {
		return true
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
	err := s.send("complete", object{"results": []executionResult{result}}, &response)
	if err != nil && s.ctx.Err() == nil {
		result.Action, result.Result, result.RetryAfter = ActionFailed, nil, ""
		result.Error = truncateMiddle("the cluster rejected the result: "+err.Error(), defaultLimits.ErrorBytes)
		err = s.send("complete", object{"results": []executionResult{result}}, &response)
	}
	if len(response.Answers) > 0 && response.Answers[0].Outcome == "STALE" {
		s.logger.Warn("the result was ignored because its execution is no longer current", "run_id", result.RunID)
	}
	return err
}

func (s *session) send(route string, body object, response any) error {
	body["node_group"], body["identity"], body["start_number"] = s.who.NodeGroup, s.who.Identity, s.who.Start
	_, err := s.tracker.Client.persist(s.ctx, post(apiPath(route), body), response, func(err error) bool {
		return s.retryIf(hasReason(err, "IDENTITY_IN_USE") || s.tracker.Client.mayBeRotation(err), err)
	})
	if err != nil && s.ctx.Err() == nil {
		s.logger.Error("the cluster rejected a request", "route", route, "error", err)
	}
	return err
}

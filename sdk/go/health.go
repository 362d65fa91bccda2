// A TaskTracker's liveness and readiness, by sdk/conformance/rules/health.json.

package raftsman

import (
	"fmt"
	"io"
	"net/http"
	"time"
)

// Health is the state of a [TaskTracker] for probes.
type Health struct {
	// Live is false once Run has returned an error. An unreachable cluster does not affect it, because a restart would not help.
	Live bool
	// Ready is true while the TaskTracker receives jobs and can report their results.
	Ready bool
	// Reason explains why the TaskTracker is not ready. It is empty otherwise.
	Reason string
}

// Health returns the TaskTracker's current state without contacting the cluster.
func (t *TaskTracker) Health() Health {
	if s := t.session.Load(); s != nil {
		reason := s.whyNotReady()
		return Health{Live: true, Ready: reason == "", Reason: reason}
	}
	if err := t.runError.Load(); err != nil && *err != nil {
		return Health{Reason: fmt.Sprintf("the TaskTracker has failed: %v", *err)}
	}
	return Health{Live: true, Reason: "the TaskTracker is not running"}
}

// Healthy is short for [Health.Ready].
func (t *TaskTracker) Healthy() bool { return t.Health().Ready }

// HealthHandler returns a readiness probe. It responds with 200 while [Health.Ready] is true, and otherwise with 503 and the reason.
func (t *TaskTracker) HealthHandler() http.Handler {
	return t.probe(func(health Health) bool { return health.Ready })
}

// LivenessHandler returns a liveness probe. It responds with 200 while [Health.Live] is true, and otherwise with 503 and the reason.
func (t *TaskTracker) LivenessHandler() http.Handler {
	return t.probe(func(health Health) bool { return health.Live })
}

func (t *TaskTracker) probe(passes func(Health) bool) http.Handler {
	return http.HandlerFunc(func(response http.ResponseWriter, _ *http.Request) {
		if health := t.Health(); !passes(health) {
			http.Error(response, health.Reason, http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(response, "ok\n")
	})
}

func (s *session) whyNotReady() string {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	now := time.Now()
	switch {
	case s.isDraining || s.ctx.Err() != nil:
		return "the TaskTracker is draining"
	case s.leaseUntil.IsZero():
		return "the TaskTracker has not connected yet"
	case !now.Before(s.leaseUntil):
		return fmt.Sprintf("no poll has succeeded for %v", s.lease)
	case s.hasOldLeader.Load():
		return oldLeader
	}
	for execution, since := range s.owed {
		if now.Sub(since) >= s.lease {
			return fmt.Sprintf("the result of execution %s has been undeliverable for %v", execution, s.lease)
		}
	}
	return ""
}

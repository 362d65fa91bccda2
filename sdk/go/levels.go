// Feature levels. During an upgrade, a JobTracker may forward a request to an older leader, which would ignore newer fields.

package raftsman

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

type feature struct {
	level  int32
	name   string
	fields []string
}

var (
	overridesFeature = feature{level: 8, name: "run overrides"}
	workflowsFeature = feature{9, "workflows and routing", []string{
		"steps", "shards", "auto_shards", "broadcast", "parallel", "tolerate", "labels", "sticky_key", "may_spawn",
	}}
	gatesFeature = feature{10, "gates, debounce, calendars, start and end times, and spread", []string{
		"gate", "debounce", "start_time", "end_time", "spread",
	}}
	compositionFeature = feature{13, "on-demand jobs, step options and stopping with cleanup", []string{
		"on_demand", "only_if", "optional", "secrets",
	}}
	healthFeature      = feature{15, "Approvers and FinishWithin", []string{"approvers"}}
	checkpointsFeature = feature{16, "checkpoints, waits, signals, AtMostOnce and FixedDelay", []string{"at_most_once", "signal"}}
	receiveAnyFeature  = feature{level: 17, name: "ReceiveAny"}
	positionsFeature   = feature{level: 18, name: "declared schedules that keep their position"}
	plansFeature       = feature{level: 17, name: "dry runs"}
	reportsFeature     = feature{level: 18, name: "ReportOn"}
	countRunsFeature   = feature{level: 18, name: "CountRuns"}
	urlJobsFeature     = feature{level: 18, name: "jobs that call a URL"}

	putScheduleFeature   = feature{level: 19, name: "Schedules.Put"}
	secretPayloadFeature = feature{level: 19, name: "SecretPayload"}
	closeFailuresFeature = feature{level: 19, name: "CloseFailures"}
	breakersFeature      = feature{level: 19, name: "breakers"}
	cancelWaitingFeature = feature{level: 19, name: "CancelWaiting"}
	logCursorFeature     = feature{level: 19, name: "LogsAfter"}
	includeFailedFeature = feature{level: 19, name: "IncludeFailed"}
)

// requiredFeature returns the newest feature that an encoded job or step uses.
func requiredFeature(job object) feature {
	if _, isUsed := job["secret_payload"]; isUsed {
		return secretPayloadFeature
	}
	if _, isUsed := job["close_failures"]; isUsed {
		return closeFailuresFeature
	}
	gate, _ := job["gate"].(object)
	if limits, _ := gate["limits"].(*GateLimits); limits != nil && limits.Breaker != nil {
		return breakersFeature
	}
	var newest feature
	if cron, ok := job["cron"].(*CronSchedule); ok && (cron.Calendar != "" || cron.Shift != 0) {
		newest = gatesFeature
	}
	if notify, _ := job["notify"].(object); notify["finish_within"] != nil {
		newest = healthFeature
	}
	if repeat, ok := job["repeat"].(object); ok {
		if _, isUsed := repeat["fixed_delay"]; isUsed {
			newest = checkpointsFeature
		}
		if _, isUsed := repeat["count_runs"]; isUsed {
			newest = countRunsFeature
		}
	}
	if notify, _ := job["notify"].(object); notify["report_on"] != nil && notify["report_on"] != ReportNever {
		newest = reportsFeature
	}
	// An older leader gives such a job to any worker.
	if job["kind"] == "raftsman.http" {
		newest = urlJobsFeature
	}
	steps, _ := job["steps"].([]object)
	for _, step := range steps {
		if needed := requiredFeature(step); needed.level > newest.level {
			newest = needed
		}
	}
	for _, candidate := range []feature{checkpointsFeature, healthFeature, compositionFeature, gatesFeature, workflowsFeature} {
		for _, field := range candidate.fields {
			if _, isUsed := job[field]; isUsed && candidate.level > newest.level {
				return candidate
			}
		}
	}
	return newest
}

// require reads the cluster's level only while the known one is too low, because it never decreases.
func (c *Client) require(ctx context.Context, needed feature) error {
	if err := c.check(); err != nil || c.featureLevel.Load() >= needed.level {
		return err
	}
	var response struct {
		Level int32 `json:"feature_level"`
	}
	err := c.request(ctx, get(apiPath("cluster"), "nodes"), &response)
	if errors.Is(err, ErrNotAllowed) {
		// A scoped token may not read the cluster, but it learns the level when it opens a client session.
		err = c.request(ctx, post(apiPath("clients"), object{"identity": "go-sdk"}, "client_id"), &response)
	}
	var failure *Error
	if errors.As(err, &failure) {
		failure.MaybeDone = false // The caller's own request has not been sent.
	}
	if err != nil {
		return err
	}
	if response.Level < needed.level {
		return needed.unsupportedAt(response.Level)
	}
	c.featureLevel.Store(response.Level)
	return nil
}

func (f feature) unsupportedAt(level int32) error {
	return &Error{Reason: "NODE_BEHIND", status: http.StatusConflict, Message: fmt.Sprintf(
		"the cluster has feature level %d, but level %d is required for %s; upgrade all JobTrackers, then run `raftsman cluster finish-upgrade`",
		level, f.level, f.name)}
}

// explain replaces the error of a cluster that is too old for the feature's calls.
func (f feature) explain(err error) error {
	if !lacksCall(err) {
		return err
	}
	return &Error{Reason: "NODE_BEHIND", status: http.StatusConflict, cause: err, Message: fmt.Sprintf(
		"feature level %d is required for %s; upgrade all JobTrackers, then run `raftsman cluster finish-upgrade`", f.level, f.name)}
}

// lacksCall reports whether the JobTracker or its leader is too old for a call. An old leader restricts unknown calls to admins.
func lacksCall(err error) bool {
	switch failure := failureOf(err); failure.Reason {
	case "PATH_UNKNOWN", "UNSUPPORTED", "NODE_BEHIND":
		return true
	case "PERMISSION_DENIED":
		if failure.requiredRoles != "" {
			return failure.requiredRoles == "admin"
		}
		return strings.Contains(failure.Message, "requires a token that has the role admin")
	}
	return false
}

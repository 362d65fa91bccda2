// Compares a schedule in code with the job that the cluster has stored for it.

package raftsman

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

type storedSchedule struct {
	JobInfo
	JobSet string `json:"job_set"`
	Counts struct{ Succeeded, Failed, Dead, Skipped, Cancelled int }
}

// stepWork has the fields of a step that say what runs and that the cluster stores as given. It rewrites others, such as retries and gates.
type stepWork struct {
	Name, Kind, When, Signal      string
	NodeGroup                     string `json:"node_group"`
	PayloadFrom                   string `json:"payload_from"`
	ItemsFrom                     string `json:"items_from"`
	AutoShards                    bool   `json:"auto_shards"`
	Approval, Optional, Broadcast bool
	Shards                        int
	After                         []string
	Params                        map[string]string
	OnlyIf                        struct {
		Param, Field string
		ResultOf     string `json:"result_of"`
		Equals       *string
		NotEquals    *string `json:"not_equals"`
	} `json:"only_if"`
}

// hasPayloadOf ignores the order of keys and the layout of JSON.
func (s storedSchedule) hasPayloadOf(request Request) bool {
	return haveSamePayload(s.Spec, JobSpec{Payload: request.Payload, ContentType: request.ContentType})
}

func haveSamePayload(a, b JobSpec) bool {
	if bytes.Equal(a.Payload, b.Payload) {
		return true
	}
	first, isFirstValid := parseExactly(a.Payload)
	second, isSecondValid := parseExactly(b.Payload)
	return a.ContentType == jsonType && b.ContentType == jsonType && isFirstValid && isSecondValid && reflect.DeepEqual(first, second)
}

func (s storedSchedule) hasStepsOf(request Request) bool {
	given := object{}
	if request.Workflow.encodeInto(given) != nil {
		return false // The submit reports the error.
	}
	encoded, err := json.Marshal(given)
	return err == nil && haveSameSteps(s.Spec.Raw, encoded)
}

// haveSameSteps compares the work of the steps of two encoded jobs or steps, in any order.
func haveSameSteps(a, b json.RawMessage) bool {
	var first, second struct{ Steps []JobSpec }
	if json.Unmarshal(a, &first) != nil || json.Unmarshal(b, &second) != nil || len(first.Steps) != len(second.Steps) {
		return false
	}
	others := map[string]JobSpec{}
	for _, step := range second.Steps {
		others[workOf(step).Name] = step
	}
	for _, step := range first.Steps {
		work := workOf(step)
		other := others[work.Name]
		if !reflect.DeepEqual(work, workOf(other)) || !haveSamePayload(step, other) || !haveSameSteps(step.Raw, other.Raw) {
			return false
		}
	}
	return true
}

func workOf(step JobSpec) stepWork {
	// The cluster shows empty collections, which a request omits.
	work := stepWork{After: []string{}, Params: map[string]string{}}
	_ = json.Unmarshal(step.Raw, &work) // A missing step has no name, so it equals no other.
	slices.Sort(work.After)
	work.When = strings.TrimPrefix(strings.ToUpper(work.When), "WHEN_")
	if work.When != string(WhenFailure) && work.When != string(WhenAlways) {
		work.When = ""
	}
	return work
}

// hasFinishedAs reports whether an ended job is this repeat job after its last occurrence, on a cluster that has no dry runs.
func (s storedSchedule) hasFinishedAs(request Request) bool {
	repeat, end := request.Repeat, request.EndTime
	var spec struct {
		EndTime time.Time `json:"end_time"`
		Repeat  struct {
			Interval   duration
			Count      int
			First      time.Time `json:"first_time"`
			FixedDelay bool      `json:"fixed_delay"`
			CountRuns  bool      `json:"count_runs"`
		}
	}
	isUnchanged := json.Unmarshal(s.Spec.Raw, &spec) == nil &&
		s.Spec.Kind == request.Kind && s.hasPayloadOf(request) && maps.Equal(s.Spec.Params, request.Params) && s.hasStepsOf(request) &&
		formatDuration(time.Duration(spec.Repeat.Interval)) == formatDuration(repeat.Interval) && spec.Repeat.Count == repeat.Count &&
		spec.Repeat.CountRuns == repeat.CountRuns &&
		spec.Repeat.FixedDelay == repeat.FixedDelay && (repeat.First.IsZero() || formatTime(spec.Repeat.First) == formatTime(repeat.First))
	// The job's state does not show whether it was cancelled early, because it is that of the last run.
	reachedCount := repeat.Count > 0 && s.occurrences() >= repeat.Count
	reachedEnd := !end.IsZero() && formatTime(spec.EndTime) == formatTime(end) && !s.EndTime.Add(repeat.Interval).Before(end)
	return isUnchanged && (reachedCount || reachedEnd)
}

// occurrences also uses the number of the last run, because the counts cover only the runs that are still retained.
func (s storedSchedule) occurrences() int {
	c, runs := s.Counts, 0
	if s.Run != nil {
		_, text, _ := strings.Cut(s.Run.ID, "/")
		number, _ := strconv.Atoi(text)
		runs = number + 1
	}
	return c.Skipped + max(runs, c.Succeeded+c.Failed+c.Dead+c.Cancelled)
}

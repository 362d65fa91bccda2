// Compares a schedule in code with the job that the cluster has stored for it.

package raftsman

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"strconv"
	"strings"
	"time"
)

type storedSchedule struct {
	JobInfo
	JobSet string `json:"job_set"`
	Counts struct{ Succeeded, Failed, Dead, Skipped, Cancelled int }
}

// hasPayloadOf ignores the order of keys and the layout of JSON.
func (s storedSchedule) hasPayloadOf(request Request) bool {
	if bytes.Equal(s.Spec.Payload, request.Payload) {
		return true
	}
	stored, isStoredValid := parseExactly(s.Spec.Payload)
	given, isGivenValid := parseExactly(request.Payload)
	return request.ContentType == jsonType && s.Spec.ContentType == jsonType &&
		isStoredValid && isGivenValid && reflect.DeepEqual(stored, given)
}

// hasFinished reports whether a submit would start a repeat job again that has had all its occurrences. The cluster itself rejects a
// cron job that has none left.
func (s storedSchedule) hasFinished(request Request) bool {
	repeat, end := request.Repeat, request.EndTime
	if repeat == nil || s.ID != "" && s.EndTime.IsZero() {
		return false
	}
	if !end.IsZero() && end.Before(time.Now()) {
		return true
	}
	var spec struct {
		EndTime time.Time `json:"end_time"`
		Repeat  struct {
			Interval duration
			Count    int
			First    time.Time `json:"first_time"`
		}
	}
	isUnchanged := json.Unmarshal(s.Spec.Raw, &spec) == nil &&
		s.Spec.Kind == request.Kind && s.hasPayloadOf(request) && maps.Equal(s.Spec.Params, request.Params) &&
		formatDuration(time.Duration(spec.Repeat.Interval)) == formatDuration(repeat.Interval) && spec.Repeat.Count == repeat.Count &&
		(repeat.First.IsZero() || formatTime(spec.Repeat.First) == formatTime(repeat.First))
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

// The cluster's limits for a job, for the cases in which the cluster cannot report them to the caller. The checks never reject a job that
// the cluster accepts. They leave out steps, cron expressions and whatever depends on the cluster's state.

package raftsman

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

const (
	payloadBytesMax, paramsMax, paramsBytesMax, tagsMax = 1 << 20, 128, 64 << 10, 16
	// The limits for the text of an outbox row, and for the job that the cluster decodes from it.
	rowBytesMax, jobBytesMax = 12 << 20, 4 << 20
	retryDelayMax, spanMax   = 30 * 24 * time.Hour, 3660 * 24 * time.Hour
)

// fieldRules has the rule of each field by its path in the HTTP API. A rule returns the problem of a value that is set.
var fieldRules = []struct {
	paths string
	rule  func(value any) string
}{
	{"task_id", nameRule(256)},
	{"node_group kind content_type owner submit_node_group failure_handler gate.name", nameRule(64)},
	{"gate.key", func(value any) string { return cmp.Or(atMost(len(value.(string)), 256, "bytes"), nameRule(256)(value)) }},
	{"description", func(value any) string { return atMost(len(value.(string)), 1024, "bytes") }},
	{"retry.retries_max", countRule(10_000)},
	{"retry.fixed retry.exponential.max", durationRule(0, retryDelayMax)},
	{"retry.exponential.initial", durationRule(time.Millisecond, math.MaxInt64)},
	{"retry.exponential.jitter_percent", countRule(100)},
	{"reclaims_max", countRule(1000)},
	{"misfire_after", durationRule(0, spanMax)},
	{"spread", durationRule(time.Millisecond, 24*time.Hour)},
	{"run_timeout start_deadline repeat.interval debounce.delay debounce.max_wait", durationRule(time.Millisecond, spanMax)},
	{"notify.running_longer_than notify.no_success_for notify.finish_within", durationRule(time.Millisecond, spanMax)},
}

// violations are the problems of a job, by the cluster's name for each field.
type violations map[string]string

// checkJob returns the error for an encoded job, or nil if it finds no problem.
func checkJob(job object) *Error {
	found := violations{}
	for _, entry := range fieldRules {
		for path := range strings.FieldsSeq(entry.paths) {
			if value := job.at(path); value != nil {
				found.add(path, entry.rule(value))
			}
		}
	}
	found.checkSizes(job)
	found.checkCombinations(job)
	return found.asError()
}

func checkRowSize(job object, row string) *Error {
	problem := cmp.Or(atMost(len(row), rowBytesMax, "bytes as text"), atMost(payloadBytes(job), jobBytesMax, "bytes of payloads"))
	if problem == "" {
		return nil
	}
	return invalid("job", "job %s, so store its data elsewhere and pass a reference", problem)
}

func (v violations) checkSizes(job object) {
	payload, _ := job["payload_base64"].([]byte)
	v.add("payload", atMost(len(payload), payloadBytesMax, "bytes"))
	count, size := 0, 0
	for _, field := range []string{"params", "secret_params"} {
		params, _ := job[field].(map[string]string)
		for name, value := range params {
			count, size = count+1, size+len(name)+len(value)
		}
	}
	v.add("params", cmp.Or(atMost(count, paramsMax, "entries"), atMost(size, paramsBytesMax, "bytes")))
	trace, _ := job["trace"].(TraceContext)
	v.add("trace.traceparent", atMost(len(trace.Traceparent), 1024, "bytes"))
	v.add("trace.tracestate", atMost(len(trace.Tracestate), 1024, "bytes"))
	tags, _ := job["tags"].([]string)
	for i, tag := range tags {
		if problem := nameRule(64)(tag); problem != "" {
			v.add(fmt.Sprintf("tags[%d]", i), problem)
			return
		}
	}
	v.add("tags", atMost(len(slices.Compact(slices.Sorted(slices.Values(tags)))), tagsMax, "entries"))
}

func (v violations) checkCombinations(job object) {
	has := func(path string) bool { return job.at(path) != nil }
	for path, isRequired := range map[string]bool{
		"task_id": true, "node_group": true, "kind": !has("steps"), "gate.name": has("gate"), "debounce.delay": has("debounce"),
		"repeat.interval": has("repeat"), "retry.exponential.initial": has("retry.exponential"),
	} {
		if isRequired && !has(path) {
			v.add(path, "is required and cannot be empty or zero")
		}
	}
	for path, least := range map[string]string{"debounce.max_wait": "debounce.delay", "retry.exponential.max": "retry.exponential.initial"} {
		if has(path) && durationOf(job.at(path)) < durationOf(job.at(least)) {
			v.add(path, fmt.Sprintf("is %s; must be at least %s (%s)", job.at(path), least, job.at(least)))
		}
	}
	if initial := durationOf(job.at("retry.exponential.initial")); initial > retryDelayMax {
		v.add("retry.exponential.max", fmt.Sprintf("is at least the initial delay of %s; must be at most %s", initial, retryDelayMax))
	}
	if has("debounce") && slices.ContainsFunc([]string{"trigger_time", "trigger_delay", "cron", "repeat"}, has) {
		v.add("debounce", "applies only to real-time jobs; remove it or the schedule")
	}
	if policy := job["on_conflict"]; has("debounce") && (policy == ConflictIgnore || policy == ConflictReject) {
		v.add("on_conflict", fmt.Sprintf("is %s, but debounce replaces the waiting job; remove it", policy))
	}
	if retries, _ := job.at("retry.retries_max").(*int); has("at_most_once") && retries != nil && *retries > 0 {
		v.add("at_most_once", "cannot be combined with retries; remove it, or set MaxRetries to 0")
	}
	if handler := job["failure_handler"]; handler != nil && slices.Contains([]any{job["kind"], "sh", "raftsman.http"}, handler) {
		v.add("failure_handler", fmt.Sprintf("is %s, which would execute the job's payload; name the kind of a separate function", handler))
	}
}

// add keeps the first problem of each field, and ignores an empty one.
func (v violations) add(field, problem string) {
	if problem != "" {
		v[field] = cmp.Or(v[field], problem)
	}
}

func (v violations) asError() *Error {
	if len(v) == 0 {
		return nil
	}
	fields := slices.Sorted(maps.Keys(v))
	problems := make([]string, len(fields))
	for i, field := range fields {
		problems[i] = field + " " + v[field]
	}
	return &Error{Reason: "INVALID_ARGUMENT", Message: redact(strings.Join(problems, "; ")), Fields: fields}
}

func nameRule(lengthMax int) func(any) string {
	return func(value any) string {
		name := value.(string)
		if name == "" || strings.ContainsFunc(name, unicode.IsControl) {
			return fmt.Sprintf("is empty or has a control character; use 1 to %d printable characters", lengthMax)
		}
		return atMost(utf8.RuneCountInString(name), lengthMax, "characters")
	}
}

// countRule takes an int or a pointer to one.
func countRule(most int64) func(any) string {
	return func(value any) string {
		if count := reflect.Indirect(reflect.ValueOf(value)).Int(); count < 0 || count > most {
			return fmt.Sprintf("is %d; must be between 0 and %d", count, most)
		}
		return ""
	}
}

func durationRule(least, most time.Duration) func(any) string {
	return func(value any) string {
		if given := durationOf(value); given < least {
			return fmt.Sprintf("is %s; must be at least %s", given, least)
		} else if given > most {
			return fmt.Sprintf("is %s; must be at most %s", given, most)
		}
		return ""
	}
}

// durationOf reads an encoded duration, and returns 0 if it is not set. Rounding can push the longest duration out of range.
func durationOf(value any) time.Duration {
	text, _ := value.(string)
	parsed, err := time.ParseDuration(cmp.Or(text, "0"))
	if err != nil {
		return math.MaxInt64
	}
	return parsed
}

func atMost(count, limit int, unit string) string {
	if count > limit {
		return fmt.Sprintf("has %d %s; at most %d are allowed", count, unit, limit)
	}
	return ""
}

func payloadBytes(job object) int {
	payload, _ := job["payload_base64"].([]byte)
	size := len(payload)
	steps, _ := job["steps"].([]object)
	for _, step := range steps {
		size += payloadBytes(step)
	}
	return size
}

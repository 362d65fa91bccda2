// Compares a schedule in code with the job that the cluster has stored for it.

package raftsman

import (
	"bytes"
	"reflect"
)

type storedSchedule struct {
	JobInfo
	JobSet string `json:"job_set"`
}

// hasPayloadOf ignores the order of keys and the layout of JSON.
func (s storedSchedule) hasPayloadOf(request Request) bool {
	if bytes.Equal(s.Spec.Payload, request.Payload) {
		return true
	}
	stored, isStoredValid := parseExactly(s.Spec.Payload)
	given, isGivenValid := parseExactly(request.Payload)
	return s.Spec.ContentType == jsonType && request.ContentType == jsonType && isStoredValid && isGivenValid && reflect.DeepEqual(stored, given)
}

// A stand-in for the cluster in the tests of code that submits jobs.

package raftsman

import (
	"fmt"
	"slices"
	"sync"
	"unicode/utf8"
)

// The limits that the cluster would apply.
const taskIDLengthMax, nameLengthMax, payloadBytesMax = 256, 64, 1 << 20

// Recorder collects the jobs that a client submits; see [Config.Recorder]. The zero value is ready, and is safe for concurrent use.
type Recorder struct {
	mutex sync.Mutex
	jobs  []RecordedJob
	count int
}

// RecordedJob is a submitted job, with its defaults and the changes of the middleware. [Decode] converts its payload to a Go value.
type RecordedJob struct {
	JobID string // The made-up id that the submit returned.
	Request
}

// Jobs returns the recorded jobs, oldest first.
func (r *Recorder) Jobs() []RecordedJob {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	return slices.Clone(r.jobs)
}

// Reset forgets the recorded jobs.
func (r *Recorder) Reset() {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.jobs = nil
}

// record accepts or rejects each job separately, as the cluster does.
func (r *Recorder) record(requests []Request) []SubmitResult {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	results := make([]SubmitResult, len(requests))
	for i, request := range requests {
		if err := checkLimits(request); err != nil {
			results[i] = SubmitResult{Outcome: "REFUSED", Err: err}
			continue
		}
		r.count++
		results[i] = SubmitResult{JobID: fmt.Sprintf("%d.0", r.count), Outcome: "ACCEPTED", Revision: 1}
		request.Payload = slices.Clone(request.Payload)
		r.jobs = append(r.jobs, RecordedJob{results[i].JobID, request})
	}
	return results
}

func checkLimits(request Request) error {
	for _, name := range []struct {
		field, value string
		lengthMax    int
	}{{"task_id", request.TaskID, taskIDLengthMax}, {"node_group", request.NodeGroup, nameLengthMax}, {"kind", request.Kind, nameLengthMax}} {
		if length := utf8.RuneCountInString(name.value); length == 0 || length > name.lengthMax {
			return invalid(name.field, "%s has %d characters; use 1 to %d", name.field, length, name.lengthMax)
		}
	}
	if len(request.Payload) > payloadBytesMax {
		return invalid("payload", "the payload has %d bytes; at most %d are allowed", len(request.Payload), payloadBytesMax)
	}
	return nil
}

func recordingError(request call) *Error {
	return &Error{Reason: "UNSUPPORTED", Message: fmt.Sprintf(
		"this client only records submits, so it cannot send %s %s; use raftsmantest.NewCluster for this test", request.method, request.path)}
}

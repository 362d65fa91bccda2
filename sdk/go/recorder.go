// A stand-in for the cluster in the tests of code that submits jobs.

package raftsman

import (
	"fmt"
	"slices"
	"sync"
)

// Recorder collects the jobs that a client submits; see [Config.Recorder]. The zero value is ready, and is safe for concurrent use.
type Recorder struct {
	mutex sync.Mutex
	jobs  []RecordedJob
	count int
}

// RecordedJob is a submitted job, with its defaults and the changes of the middleware. [Decode] converts its payload to a Go value.
type RecordedJob struct {
	JobID string // The made-up id that the submit returned. It is empty for a submit with a transaction.
	Request
	Transaction any // The argument of [InTransaction], or nil for a direct submit.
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
func (r *Recorder) record(requests []Request, jobs []object) []SubmitResult {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	results := make([]SubmitResult, len(requests))
	for i, request := range requests {
		if err := checkJob(jobs[i]); err != nil {
			results[i] = SubmitResult{Outcome: "REFUSED", Err: err}
			continue
		}
		r.count++
		results[i] = SubmitResult{JobID: fmt.Sprintf("%d.0", r.count), Outcome: "ACCEPTED", Revision: 1}
		request.Payload = slices.Clone(request.Payload)
		r.jobs = append(r.jobs, RecordedJob{JobID: results[i].JobID, Request: request})
	}
	return results
}

// recordRows adds jobs that have been checked, each with its transaction.
func (r *Recorder) recordRows(requests []Request, transactions []any) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	for i, request := range requests {
		request.Payload = slices.Clone(request.Payload)
		r.jobs = append(r.jobs, RecordedJob{Request: request, Transaction: transactions[i]})
	}
}

func recordingError(request call) *Error {
	return &Error{Reason: "UNSUPPORTED", Message: fmt.Sprintf(
		"this client only records submits, so it cannot send %s %s; use raftsmantest.NewCluster for this test", request.method, request.path)}
}

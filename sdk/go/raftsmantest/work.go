// Package raftsmantest tests code that uses Raftsman. [Work] runs a job function without a cluster, and [NewCluster] starts a real
// cluster for integration tests.
package raftsmantest

import (
	"context"
	"testing"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

// Result is the outcome of [Work].
type Result[R any] struct {
	raftsman.SimulationResult
	// Value is the decoded result, if the job succeeded.
	Value R
}

// Work runs the function that tracker has for a definition, with the real encoding, middleware, timeout and error mapping. The tracker
// needs no client. A failed job does not fail the test, so check the result's Action or Err. To set the attempt, the inputs of a step,
// checkpoints, signals, a drain or the context, use [raftsman.TaskTracker.Simulate].
func Work[P, R any](
	t testing.TB, tracker *raftsman.TaskTracker, definition raftsman.Definition[P, R], payload P, options ...raftsman.Options,
) Result[R] {
	t.Helper()
	simulated, err := tracker.Simulate(context.Background(), raftsman.Simulation{Request: definition.Request(payload, options...)})
	if err != nil {
		t.Fatalf("cannot run the job: %v", err)
	}
	result := Result[R]{SimulationResult: simulated}
	if simulated.Action == raftsman.ActionSuccess {
		if result.Value, err = raftsman.Decode[R](simulated.Result); err != nil {
			t.Fatalf("cannot decode the result: %v", err)
		}
	}
	return result
}

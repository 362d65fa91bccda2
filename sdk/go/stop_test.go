package raftsman_test

import (
	"context"
	"errors"
	"testing"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

// simulateStop runs a job that can stop itself with this cause.
func simulateStop(cause error, work func(ctx context.Context, job *raftsman.Execution, stop func()) error) raftsman.SimulationResult {
	ctx, stop := context.WithCancelCause(context.Background())
	defer stop(nil)
	tracker := raftsman.NewTaskTracker(nil, "g")
	tracker.Fallback = func(ctx context.Context, job *raftsman.Execution) ([]byte, error) {
		return nil, work(ctx, job, func() { stop(cause) })
	}
	return must(tracker.Simulate(ctx, raftsman.Simulation{Request: echo.Request("")}))
}

func TestStopEndsProgress(t *testing.T) {
	type job = *raftsman.Execution
	programs := map[string]func(context.Context, job, func()) error{
		"loop that breaks": func(ctx context.Context, _ job, stop func()) error {
			stop()
			<-ctx.Done()
			return nil
		},
		"loop that reads the cause": func(ctx context.Context, _ job, stop func()) error {
			for stop(); context.Cause(ctx) == nil; {
			}
			return nil
		},
		"ignored save": func(_ context.Context, job job, stop func()) error {
			stop()
			_ = job.Save(context.Background(), "row", 1)
			return nil
		},
		"detached context": func(ctx context.Context, job job, stop func()) error {
			stop()
			_, err := raftsman.Once(context.WithoutCancel(ctx), job, "ship", func(context.Context) (int, error) { return 1, nil })
			return err
		},
		"permanent failure": func(ctx context.Context, _ job, stop func()) error {
			stop()
			return raftsman.Permanent(ctx.Err())
		},
		"once that catches its error": func(ctx context.Context, job job, stop func()) error {
			_, err := raftsman.Once(ctx, job, "charge", func(ctx context.Context) (bool, error) { stop(); <-ctx.Done(); return false, nil })
			return err
		},
		"once that catches the error of an earlier context": func(ctx context.Context, job job, stop func()) error {
			derived, cancel := context.WithCancel(ctx)
			defer cancel()
			_, err := raftsman.Once(ctx, job, "charge", func(context.Context) (bool, error) { stop(); <-derived.Done(); return false, nil })
			return err
		},
		"once that catches the cancellation of its group": func(ctx context.Context, job job, stop func()) error {
			group, cancel := context.WithCancel(ctx)
			defer cancel()
			_, err := raftsman.Once(group, job, "charge", func(context.Context) (bool, error) { stop(); cancel(); return group.Err() == nil, nil })
			return err
		},
		"once that uses the job's context": func(ctx context.Context, job job, stop func()) error {
			_, err := raftsman.Once(ctx, job, "charge", func(context.Context) (bool, error) { stop(); return ctx.Err() == nil, nil })
			return err
		},
	}
	for name, program := range programs {
		result := simulateStop(raftsman.ErrShutdown, program)
		if result.Action != raftsman.ActionException || len(result.Checkpoints) > 0 {
			t.Errorf("%s: the outcome is %s with the checkpoints %v", name, result.Action, result.Checkpoints)
		}
	}
}

func TestJobThatWasNeverToldSucceeds(t *testing.T) {
	result := simulateStop(raftsman.ErrShutdown, func(_ context.Context, _ *raftsman.Execution, stop func()) error { stop(); return nil })
	equal(t, result.Action, raftsman.ActionSuccess)
}

func TestRunningOnceIsLeftAloneAndStored(t *testing.T) {
	result := simulateStop(raftsman.ErrTerminated, func(ctx context.Context, job *raftsman.Execution, stop func()) error {
		_, err := raftsman.Once(ctx, job, "charge", func(ctx context.Context) (int, error) { stop(); return 1, ctx.Err() })
		return errors.Join(err, ctx.Err())
	})
	equal(t, len(result.Checkpoints), 1)
}

func TestEarlierContextEndsOnlyAfterTheRunningOnce(t *testing.T) {
	result := simulateStop(raftsman.ErrTerminated, func(ctx context.Context, job *raftsman.Execution, stop func()) error {
		derived, cancel := context.WithCancel(ctx)
		defer cancel()
		_, err := raftsman.Once(ctx, job, "charge", func(context.Context) (int, error) { stop(); return 1, derived.Err() })
		<-derived.Done()
		equal(t, context.Cause(derived), raftsman.ErrTerminated)
		return err
	})
	equal(t, len(result.Checkpoints), 1)
}

func TestOnceKeepsTheDeadlineOfItsCaller(t *testing.T) {
	result := simulateStop(nil, func(ctx context.Context, job *raftsman.Execution, _ func()) error {
		ctx, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		_, err := raftsman.Once(ctx, job, "slow", func(ctx context.Context) (int, error) { <-ctx.Done(); return 0, ctx.Err() })
		return err
	})
	equal(t, errors.Is(result.Err, context.DeadlineExceeded), true)
}

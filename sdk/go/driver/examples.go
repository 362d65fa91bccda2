package main

import (
	"context"
	"fmt"
	"time"

	r "github.com/raftsman/raftsman/sdk/go"
)

// submitExamples submits jobs that together set every field of the proto's Job.
func submitExamples(ctx context.Context, client *r.Client, nodeGroup string) error {
	example := r.Define[map[string]int, r.None]("example", r.Options{NodeGroup: nodeGroup})
	for name, options := range exampleOptions(nodeGroup) {
		if _, err := example.Submit(ctx, client, map[string]int{"id": 7}, options, r.Options{TaskID: name}); err != nil {
			return fmt.Errorf("example %s: %w", name, err)
		}
	}
	return nil
}

var (
	exponential = r.Backoff{Initial: time.Second, Max: time.Minute, JitterPercent: 10}
	limitedGate = &r.Gate{Name: "limited", Limits: &r.GateLimits{
		Concurrency: 2, TotalConcurrency: new(9), Rate: "5/s", Burst: 3, TotalRate: "50/s", TotalBurst: 7, Hold: r.HoldRun,
		Breaker: &r.Breaker{Failures: 5, ProbeInitial: time.Second, ProbeMax: time.Minute, GiveUpAfter: time.Hour},
	}}
	orderedGate = &r.Gate{Name: "ordered", Limits: &r.GateLimits{Ordered: true, HaltOnFailure: true}}
)

func exampleOptions(nodeGroup string) map[string]r.Options {
	tomorrow := time.Now().Add(24 * time.Hour)
	spawnable := []r.SpawnTarget{{Kind: "child", NodeGroup: nodeGroup}}
	return map[string]r.Options{
		"plain": {
			Params: map[string]string{"who": "ann"}, SecretParams: r.Secrets{"password": "secret"}, Priority: new(5),
			MaxRetries: new(3), Backoff: r.Backoff{Fixed: 5 * time.Second}, Timeout: time.Minute, StartDeadline: time.Hour,
			OnConflict: r.ConflictReplace, FeedbackGroup: "shop", Description: "An example", Owner: "billing", Tags: []string{"eu"},
			Trace:  r.TraceContext{Traceparent: "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", Tracestate: "shop=1"},
			Labels: map[string]string{"zone": "a"}, StickyKey: "ann", MaySpawn: spawnable, Gate: limitedGate, GateKey: "ann",
		},
		"delay":     {Delay: time.Hour, MaxRetries: new(2), Backoff: exponential, Gate: orderedGate},
		"manual":    {OnDemand: true, FailureHandler: "example.failed", ReclaimsMax: new(1)},
		"timed":     {RunAt: tomorrow, SecretPayload: true},
		"debounced": {Debounce: &r.Debounce{Delay: time.Minute, MaxWait: time.Hour}},
		"cron": {
			Cron: &r.Cron{Expression: "0 2 * * *", TimeZone: "Europe/Berlin"},
			DST:  r.DSTSkipFirst, Calendar: "office", Shift: 1,
			StartTime: tomorrow, EndTime: tomorrow.AddDate(0, 1, 0), Spread: time.Minute, AllowOverlap: new(true),
			Misfire: r.MisfireSkip, MisfireAfter: 5 * time.Minute,
			Notify: &r.Notify{
				OnFailure: new(false), FailuresInARow: 3, OnRecovery: new(false), RunningLongerThan: time.Hour, NoSuccessFor: 48 * time.Hour,
				FinishWithin: 4 * time.Hour, ReportOn: r.ReportOnOutput,
			},
		},
		"repeat":    {Repeat: &r.Repeat{Interval: time.Hour, Count: 5, First: tomorrow}, Misfire: r.MisfireCatchUp(3)},
		"late":      {Repeat: &r.Repeat{Interval: time.Hour}, Misfire: r.MisfireRunOnce, CloseFailures: r.CloseOnSuccess},
		"pausing":   {Repeat: &r.Repeat{Interval: time.Hour, FixedDelay: true, CountRuns: true}, AtMostOnce: true},
		"shards":    {FanOut: r.FanOut{Shards: 3, Parallel: 2, Tolerate: 1}},
		"auto":      {FanOut: r.FanOut{AutoShards: true}},
		"broadcast": {FanOut: r.FanOut{Broadcast: true}, Delay: time.Hour},
		"workflow": {
			Workflow: exampleWorkflow(nodeGroup, spawnable), SecretParams: r.Secrets{"key": "example"}, SubmitterGroup: "shop",
			StickyKey: "ann", Delay: time.Hour,
		},
	}
}

func exampleWorkflow(nodeGroup string, spawnable []r.SpawnTarget) *r.Workflow {
	return &r.Workflow{StopOnFailure: true, Steps: []r.Step{
		{
			Kind: "split", NodeGroup: nodeGroup, Payload: "text", Params: map[string]string{"part": "1"}, Priority: new(7),
			MaxRetries: new(2), Backoff: r.Backoff{Fixed: time.Second}, Timeout: time.Minute, StartDeadline: time.Hour,
			Labels: map[string]string{"zone": "b"}, MaySpawn: spawnable, Feedback: true, Gate: limitedGate, GateKey: "ann",
		},
		{
			Kind: "each", ItemsFrom: "split", FanOut: r.FanOut{Parallel: 4, Tolerate: r.TolerateAll}, Sticky: true,
			MaxRetries: new(2), Backoff: exponential, Gate: orderedGate, GateKeyFromItem: true,
		},
		{Kind: "total", PayloadFrom: "split", After: []string{"each"}, When: r.WhenAlways, Delay: time.Second, Approvers: []string{"ann"}},
		{Kind: "announce", OnlyIf: r.Condition{Param: "env", Equals: "test", Not: true}, Optional: true, Secrets: []string{"key"}},
		{Kind: "migrate", OnlyIf: r.Condition{ResultOf: "split", Field: "changed", Equals: "true"}},
		{Name: "packed", Signal: "packed"},
		{Kind: "pay", AtMostOnce: true},
		{Kind: "shards", FanOut: r.FanOut{Shards: 2}},
		{Kind: "auto", FanOut: r.FanOut{AutoShards: true}},
		{Kind: "broadcast", FanOut: r.FanOut{Broadcast: true}},
		{Name: "nested", Workflow: &r.Workflow{StopOnFailure: true, Steps: []r.Step{{Kind: "inner"}}}},
	}}
}

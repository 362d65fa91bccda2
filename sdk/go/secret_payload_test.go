package raftsman_test

import (
	"context"
	"testing"

	raftsman "github.com/raftsman/raftsman/sdk/go"
	"github.com/raftsman/raftsman/sdk/go/raftsmantest"
)

var resetMail = raftsman.Define[string, string]("reset", raftsman.Options{SecretPayload: true})

func TestSecretStepMakesItsWorkflowSecret(t *testing.T) {
	f := setUp(t)
	inner := raftsman.Workflow{Steps: []raftsman.Step{resetMail.Step(raftsman.Step{Payload: "the link"})}}
	outer := raftsman.Workflow{Steps: []raftsman.Step{{Name: "mail", Workflow: &inner}}}

	info := must(must(f.client.SubmitRequest(f.ctx, outer.Request(nil))).Get(f.ctx))

	equal(t, info.Spec.SecretPayload, true)
}

func TestOnlyASecretJobMayReturnASecretStep(t *testing.T) {
	tracker := raftsman.NewTaskTracker(nil, "test")
	raftsman.AddWorker(tracker, echo, func(_ context.Context, job *raftsman.Execution, _ string) (string, error) {
		job.Continue(raftsman.Workflow{Steps: []raftsman.Step{resetMail.Step(raftsman.Step{Payload: "the link"})}})
		return "", nil
	})

	contains(t, raftsmantest.Work(t, tracker, echo, "").Err, "set SecretPayload")
	equal(t, raftsmantest.Work(t, tracker, echo, "", raftsman.Options{SecretPayload: true}).Action, raftsman.ActionSuccess)
}

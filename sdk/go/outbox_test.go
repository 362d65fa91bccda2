package raftsman_test

import (
	"context"
	"errors"
	"testing"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

func TestOutboxRowHasTheDefaultsAndPassesThroughTheMiddleware(t *testing.T) {
	addTenant := func(next raftsman.SubmitFunc) raftsman.SubmitFunc {
		return func(ctx context.Context, batch *raftsman.Batch) ([]raftsman.SubmitResult, error) {
			batch.Requests[0].Params["tenant"] = "acme"
			return next(ctx, batch)
		}
	}
	client := must(raftsman.NewClient(raftsman.Config{NodeGroup: "media", Middleware: []raftsman.SubmitMiddleware{addTenant}}))
	upload := raftsman.Define[int, raftsman.None]("upload", raftsman.Options{ReclaimsMax: new(0)})
	equal(t, must(upload.OutboxJSON(t.Context(), client, 7, raftsman.Options{TaskID: "t"})), `{"content_type":"application/json","kind":"upload",`+
		`"node_group":"media","params":{"tenant":"acme"},"payload_base64":"Nw==","reclaims_max":0,"task_id":"t"}`)
	_, err := upload.OutboxJSON(t.Context(), client, 7, raftsman.Options{IdempotencyKey: "key"})
	equal(t, errors.Is(err, raftsman.ErrInvalid), true)
}

package raftsman_test

import (
	"context"
	"strings"
	"testing"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

func TestAnyDoesNotRoundNumbers(t *testing.T) {
	for _, number := range []string{"9007199254740993", "12345678901.123456789"} {
		_, err := raftsman.Decode[map[string]any]([]byte(`{"order":{"ids":[1,` + number + `]}}`))
		contains(t, err, `"order.ids[1]"`, number)
	}
	equal(t, must(raftsman.Decode[any]([]byte(`[0.30000000000000004,0.10000000000000001,-9007199254740992,0.0,"9007199254740993"]`))),
		any([]any{0.30000000000000004, 0.1, -9007199254740992.0, 0.0, "9007199254740993"}))
}

func TestErrorOfACustomTypeNamesItsField(t *testing.T) {
	_, err := raftsman.Decode[struct{ Due []time.Time }]([]byte(`{"due":["tomorrow"]}`))
	contains(t, err, `"Due[0]"`, "tomorrow")
}

func TestNamedStringReceivesPlainText(t *testing.T) {
	type email string
	equal(t, must(raftsman.Decode[email]([]byte("ann@shop.example"))), "ann@shop.example")
}

func TestTruncatedJSONIsAnError(t *testing.T) {
	half := strings.Repeat("x", 32750)
	text := half + "[... 9 bytes cut ...]" + half
	_, err := raftsman.Decode[[]string]([]byte(`["` + text + `"]`))
	contains(t, err, "truncated")
	equal(t, must(raftsman.Decode[string]([]byte(text))), text)
}

func TestMissingFieldsFollowTheRulesOfJSONTags(t *testing.T) {
	type invoice struct {
		Order
		*Receipt
		Lines    []Order
		Total    int64  `json:"total,string"`
		Note     string `json:",omitempty"`
		Internal string `json:"-"`
		Previous *invoice
	}
	tracker := raftsman.NewTaskTracker(nil, "g")
	tracker.Fallback = raftsman.Define[invoice, int]("").Handler(func(context.Context, *raftsman.Execution, invoice) (int, error) {
		return 0, nil
	})
	tracker.DecodingByKind = map[string]raftsman.Decoding{"strict": {RejectMissingFields: true}}
	run := func(kind, payload string) error {
		return must(tracker.Simulate(testContext(t), raftsman.Simulation{Request: raftsman.NewRequest(kind, []byte(payload))})).Err
	}
	equal(t, run("strict", `{"id":0,"lines":null,"total":"1","unknown":1}`), nil)
	for payload, want := range map[string]string{
		`{"lines":[],"total":"1"}`:                      `"id" is missing`,
		`{"id":1,"lines":[],"total":null}`:              `"total" is null`,
		`{"id":1,"lines":[{}],"total":"1"}`:             `"Lines[0].id" is missing`,
		`{"id":1,"lines":[],"total":"1","previous":{}}`: `"Previous.Lines" is missing`,
		`null`: "the value is null",
	} {
		contains(t, run("strict", payload), want)
		equal(t, run("lenient", payload), nil)
	}
}

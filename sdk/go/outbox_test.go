package raftsman_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	raftsman "github.com/raftsman/raftsman/sdk/go"
	"github.com/raftsman/raftsman/sdk/go/raftsmantest"
)

// table is a transaction that collects its rows.
type table struct{ rows []string }

func insertRow(_ context.Context, transaction any, row string) error {
	transaction.(*table).rows = append(transaction.(*table).rows, row)
	return nil
}

// offlineClient returns a client whose JobTracker must get no request.
func offlineClient(t *testing.T, config raftsman.Config) *raftsman.Client {
	config.Addresses = serve(t, func(response http.ResponseWriter, request *http.Request) {
		t.Errorf("the client sent %s %s", request.Method, request.URL)
		rejectToken(response)
	})
	return must(raftsman.NewClient(config))
}

func invalidFields(err error) string {
	if failure, ok := errors.AsType[*raftsman.Error](err); ok && errors.Is(err, raftsman.ErrInvalid) {
		return strings.Join(failure.Fields, " ")
	}
	return fmt.Sprint("not an invalid argument: ", err)
}

func TestOutboxRowHasTheDefaultsAndPassesThroughTheMiddleware(t *testing.T) {
	addTenant := func(next raftsman.SubmitFunc) raftsman.SubmitFunc {
		return func(ctx context.Context, batch *raftsman.Batch) ([]raftsman.SubmitResult, error) {
			batch.Requests[0].Params["tenant"] = "<订>"
			return next(ctx, batch)
		}
	}
	client := offlineClient(t, raftsman.Config{NodeGroup: "media", Middleware: []raftsman.SubmitMiddleware{addTenant}, Outbox: insertRow})
	upload := raftsman.Define[Order, raftsman.None]("upload", raftsman.Options{ReclaimsMax: new(0)})
	ctx, tx := raftsman.WithTrace(t.Context(), raftsman.TraceContext{Traceparent: "00-1"}), &table{}
	must(upload.Submit(ctx, client, Order{ID: 7}, raftsman.InTransaction(tx), raftsman.Options{TaskID: "t"}))
	equal(t, tx.rows, []string{`{"content_type":"application/json","kind":"upload","node_group":"media","params":{"tenant":"<订>"},` +
		`"reclaims_max":0,"task_id":"t","trace":{"traceparent":"00-1"},"payload":` + string(upload.Request(Order{ID: 7}).Payload) + `}`})
	equal(t, must(upload.OutboxJSON(ctx, client, Order{ID: 7}, raftsman.Options{TaskID: "t"})), tx.rows[0])
	_, err := upload.OutboxJSON(ctx, client, Order{}, raftsman.Options{IdempotencyKey: "key"})
	equal(t, invalidFields(err), "idempotency_key")
}

func TestOutboxKeepsTheTransactionIfMiddlewareReplacesTheRequest(t *testing.T) {
	replace := func(next raftsman.SubmitFunc) raftsman.SubmitFunc {
		return func(ctx context.Context, _ *raftsman.Batch) ([]raftsman.SubmitResult, error) {
			request := raftsman.NewRequest("other", nil, raftsman.Options{TaskID: "t", NodeGroup: "g"})
			return next(ctx, &raftsman.Batch{Requests: []raftsman.Request{request}})
		}
	}
	client, tx := offlineClient(t, raftsman.Config{Middleware: []raftsman.SubmitMiddleware{replace}, Outbox: insertRow}), &table{}
	must(ship.Submit(t.Context(), client, Order{}, raftsman.InTransaction(tx)))
	contains(t, tx.rows, `"kind":"other"`)
}

func TestOutboxChecksABatchBeforeItsFirstInsert(t *testing.T) {
	client, tx := offlineClient(t, raftsman.Config{Outbox: insertRow}), &table{}
	request := func(kind string) raftsman.Request { return raftsman.NewRequest(kind, nil, raftsman.InTransaction(tx)) }
	_, err := client.SubmitMany(t.Context(), request("a"), request(""))
	contains(t, err, "job 1: kind")
	equal(t, len(tx.rows), 0)
	results := must(client.SubmitMany(t.Context(), request("a"), request("b")))
	equal(t, results, []raftsman.SubmitResult{{Outcome: "OUTBOX"}, {Outcome: "OUTBOX"}})
	contains(t, tx.rows[0], `"kind":"a"`, `"task_id":"`)
	contains(t, tx.rows[1], `"kind":"b"`, `"task_id":"`)
}

func TestOutboxReturnsTheErrorOfTheInsertAndRecordsNothing(t *testing.T) {
	var recorder raftsman.Recorder
	closed, calls := errors.New("closed"), 0
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	client := offlineClient(t, raftsman.Config{Recorder: &recorder, Outbox: func(given context.Context, _ any, _ string) error {
		calls++
		equal(t, given == ctx, true)
		return closed
	}})
	_, err := ship.Submit(ctx, client, Order{}, raftsman.InTransaction("tx"))
	equal(t, []any{err == closed, calls, len(recorder.Jobs())}, []any{true, 1, 0})
}

func TestOutboxMistakeNeverBecomesADirectSubmit(t *testing.T) {
	ctx, client, tx := t.Context(), offlineClient(t, raftsman.Config{Outbox: insertRow}), &table{}
	inTransaction := raftsman.InTransaction(tx)
	direct, row := ship.Request(Order{}), ship.Request(Order{}, inTransaction)
	field := func(_ any, err error) string { return invalidFields(err) }
	equal(t, field(offlineClient(t, raftsman.Config{}).SubmitRequest(ctx, row)), "outbox")
	equal(t, field(ship.Submit(ctx, client, Order{}, raftsman.InTransaction(nil))), "transaction")
	equal(t, field(ship.Submit(ctx, client, Order{}, raftsman.InTransaction((*table)(nil)))), "transaction")
	equal(t, field(ship.Submit(ctx, client, Order{}, inTransaction, raftsman.Options{IdempotencyKey: "k"})), "idempotency_key")
	equal(t, field(client.SubmitBatch(ctx, raftsman.Batch{Requests: []raftsman.Request{row}, IdempotencyKey: "k"})), "idempotency_key")
	equal(t, field(client.SubmitMany(ctx, row, direct)), "transaction")
	equal(t, field(client.SubmitMany(ctx, direct, row)), "transaction")
	equal(t, field(ship.Run(ctx, client, Order{}, inTransaction)), "transaction")
	equal(t, field(client.OutboxJSON(ctx, row)), "transaction")
	equal(t, field(client.Job("1.0").Update(ctx, raftsman.UpdateParams{Options: inTransaction})), "transaction")
	daily := raftsman.Options{Cron: &raftsman.Cron{Expression: "@daily"}}
	_, _, err := client.Schedules("trade").Put(ctx, ship.Schedule("daily", Order{}, daily, inTransaction))
	equal(t, invalidFields(err), "transaction")
	equal(t, len(tx.rows), 0)
}

func TestOutboxHandleFailsEveryCall(t *testing.T) {
	client := offlineClient(t, raftsman.Config{Outbox: insertRow})
	job := must(ship.Submit(t.Context(), client, Order{}, raftsman.InTransaction(&table{})))
	equal(t, job.ID, "")
	for method, call := range reflect.ValueOf(job).Methods() {
		var arguments []reflect.Value
		for parameter := range call.Type().Ins() {
			if parameter == reflect.TypeFor[context.Context]() {
				arguments = append(arguments, reflect.ValueOf(t.Context()))
			} else if parameter == reflect.TypeFor[string]() {
				arguments = append(arguments, reflect.ValueOf("name"))
			} else if !call.Type().IsVariadic() || len(arguments) < call.Type().NumIn()-1 {
				arguments = append(arguments, reflect.Zero(parameter))
			}
		}
		results := call.Call(arguments)
		if all := results[0].MethodByName("All"); len(results) == 1 && all.IsValid() {
			results = all.Call([]reflect.Value{reflect.ValueOf(t.Context())})
		}
		contains(t, fmt.Sprint(method.Name, ": ", results[len(results)-1]), "submitted in a transaction")
	}
}

func TestRecordedJobHasItsTransactionAndRuns(t *testing.T) {
	for rows, insert := range []raftsman.OutboxFunc{nil, insertRow} {
		var recorder raftsman.Recorder
		ctx, client, tx := t.Context(), offlineClient(t, raftsman.Config{Recorder: &recorder, Outbox: insert}), &table{}
		equal(t, must(ship.Submit(ctx, client, Order{ID: 7}, raftsman.InTransaction(tx))).ID, "")
		must(ship.Submit(ctx, client, Order{ID: 8}))
		_, err := ship.Submit(ctx, client, Order{}, raftsman.InTransaction(tx), raftsman.Options{TaskID: "t", Debounce: &raftsman.Debounce{}})
		equal(t, invalidFields(err), "debounce.delay")
		jobs := recorder.Jobs()
		equal(t, []any{len(jobs), jobs[0].Transaction == tx, jobs[1].Transaction, len(tx.rows)}, []any{2, true, nil, rows})
		tracker := raftsman.NewTaskTracker(nil, "trade")
		raftsman.AddWorker(tracker, ship, shipOrder)
		contains(t, string(must(tracker.Simulate(ctx, raftsman.Simulation{Request: jobs[0].Request})).Result), "parcel-7")
	}
}

// postRow submits a row as the cluster's drain does, and returns the id of its job.
func postRow(t *testing.T, row string) string {
	t.Helper()
	response := must(http.Post("http://"+cluster.Addresses+"/v1/jobs", "application/json", strings.NewReader(row)))
	defer response.Body.Close()
	var body map[string]any
	check(json.NewDecoder(response.Body).Decode(&body))
	if response.StatusCode != http.StatusOK {
		t.Fatalf("the cluster rejected the row: %v", body)
	}
	return body["job_id"].(string)
}

func TestOutboxPayloadIsReadableAndArrivesUnchanged(t *testing.T) {
	f, arrived := setUp(t), make(chan string, 1)
	raw := raftsman.Define[[]byte, raftsman.None]("raw")
	raftsman.AddWorker(f.tracker, raw, func(_ context.Context, _ *raftsman.Execution, payload []byte) (raftsman.None, error) {
		arrived <- string(payload)
		return raftsman.None{}, nil
	})
	raftsmantest.Start(t, f.tracker)
	for payload, inRow := range map[string]string{
		`{"b":12.50, "a":9007199254740993}`: `"payload":{"b":12.50, "a":9007199254740993}`,
		"[1e999,\n\"订<\\ud800\"]":           "\"payload\":[1e999,\n\"订<\\ud800\"]",
		`{"a":1,"a":2}`:                     `"payload":{"a":1,"a":2}`,
		"订<单":                               `"payload":"订<单"`,
		`"quoted"`:                          `"payload":"\"quoted\""`,
		"null":                              `"payload":"null"`,
		" {}":                               `"payload":" {}"`,
		"[]\n":                              `"payload":"[]\n"`,
		"[NaN]":                             `"payload":"[NaN]"`,
		`{},"priority":{}`:                  `"payload":"{},\"priority\":{}"`,
		"[\"\x00\"]":                        `"payload":"[\"\u0000\"]"`,
		"[\"\xff\"]":                        `"payload_base64":"WyL/Il0="`,
		"":                                  "",
	} {
		row := must(raw.OutboxJSON(f.ctx, f.client, []byte(payload)))
		contains(t, row, inRow)
		equal(t, strings.Count(row, `"payload`), min(len(payload), 1))
		postRow(t, row)
		equal(t, receive(t, arrived), payload)
	}
}

func TestOutboxRowHasTheLimitsOfTheCluster(t *testing.T) {
	type options = raftsman.Options
	const day, tenYears = 24 * time.Hour, 3660 * 24 * time.Hour
	f, repeat := setUp(t), strings.Repeat
	job := func(o options) raftsman.Request { return raftsman.NewRequest("k", nil, o) }
	gated := func(name, key string) raftsman.Request {
		return job(options{Gate: &raftsman.Gate{Name: name, Limits: &raftsman.GateLimits{Concurrency: 1}}, GateKey: key})
	}
	debounced := func(delay, maxWait time.Duration, o options) raftsman.Request {
		o.Debounce = &raftsman.Debounce{Delay: delay, MaxWait: maxWait}
		return job(o)
	}
	backoff := func(b raftsman.Backoff) raftsman.Request { return job(options{Backoff: b}) }
	every := &raftsman.Repeat{Interval: tenYears}
	params, tags := map[string]string{}, strings.Split("abcdefghijklmnop", "")
	for i := range 128 {
		params[fmt.Sprint(i)] = ""
	}
	workflow := &raftsman.Workflow{Steps: []raftsman.Step{{Name: "s", Kind: "k"}}}
	for i, limit := range []struct {
		field          string
		valid, invalid raftsman.Request
	}{
		{"payload", raftsman.NewRequest("k", make([]byte, 1<<20)), raftsman.NewRequest("k", make([]byte, 1<<20+1))},
		{"task_id", job(options{TaskID: repeat("😀", 256)}), job(options{TaskID: repeat("t", 257)})},
		{"task_id", job(options{TaskID: "\u00a0\u200b\u2028"}), job(options{TaskID: "\u0085"})},
		{"node_group", job(options{NodeGroup: repeat("订", 64)}), job(options{NodeGroup: repeat("g", 65)})},
		{"kind", raftsman.NewRequest(repeat("订", 64), nil), raftsman.NewRequest(repeat("k", 65), nil)},
		{"kind", raftsman.NewRequest("", nil, options{Workflow: workflow}), raftsman.NewRequest("", nil)},
		{"content_type", job(options{ContentType: repeat("c", 64)}), job(options{ContentType: repeat("c", 65)})},
		{"owner", job(options{Owner: repeat("o", 64)}), job(options{Owner: "\n"})},
		{"submit_node_group", job(options{FeedbackGroup: repeat("f", 64)}), job(options{FeedbackGroup: repeat("f", 65)})},
		{"description", job(options{Description: repeat("\n", 1024)}), job(options{Description: repeat("订", 342)})},
		{"params", job(options{Params: params}), job(options{Params: params, SecretParams: raftsman.Secrets{"s": ""}})},
		{"params", job(options{Params: map[string]string{"p": repeat("订", 21845)}}), job(options{Params: map[string]string{"pp": repeat("订", 21845)}})},
		{"tags", job(options{Tags: slices.Concat(tags, []string{"a"})}), job(options{Tags: slices.Concat(tags, []string{"q"})})},
		{"tags[1]", job(options{Tags: []string{"a", repeat("订", 64)}}), job(options{Tags: []string{"a", ""}})},
		{"gate.name", gated(repeat("订", 64), ""), job(options{GateKey: "k"})},
		{"gate.name", job(options{Gate: &raftsman.Gate{}}), gated(repeat("g", 65), "")},
		{"gate.key", gated("g", repeat("k", 256)), gated("g", repeat("订", 86))},
		{"gate.key", gated("g", ""), gated("g", "\t")},
		{"debounce.delay", debounced(time.Nanosecond, 0, options{}), debounced(0, 0, options{})},
		{"debounce.max_wait", debounced(day, day, options{}), debounced(day, day-time.Millisecond, options{})},
		{"debounce", debounced(day, 0, options{Delay: -time.Second}), debounced(day, 0, options{Delay: time.Second})},
		{"on_conflict", debounced(day, 0, options{OnConflict: "REPLACE"}), debounced(day, 0, options{OnConflict: "IGNORE"})},
		{"retry.retries_max", job(options{MaxRetries: new(10_000)}), job(options{MaxRetries: new(10_001)})},
		{"retry.fixed", backoff(raftsman.Backoff{Fixed: 30 * day}), backoff(raftsman.Backoff{Fixed: 30*day + 1})},
		{"retry.exponential.initial", backoff(raftsman.Backoff{Initial: 1}), backoff(raftsman.Backoff{Max: day})},
		{"retry.exponential.max", backoff(raftsman.Backoff{Initial: day}), backoff(raftsman.Backoff{Initial: day, Max: time.Hour})},
		{"retry.exponential.max", backoff(raftsman.Backoff{Initial: 30 * day}), backoff(raftsman.Backoff{Initial: 31 * day})},
		{"at_most_once", job(options{AtMostOnce: true, MaxRetries: new(0)}), job(options{AtMostOnce: true, MaxRetries: new(1)})},
		{"reclaims_max", job(options{ReclaimsMax: new(1000)}), job(options{ReclaimsMax: new(1001)})},
		{"reclaims_max", job(options{ReclaimsMax: new(0)}), job(options{ReclaimsMax: new(-1)})},
		{"failure_handler", job(options{FailureHandler: repeat("h", 64)}), job(options{FailureHandler: "k"})},
		{"failure_handler", job(options{FailureHandler: "shell"}), job(options{FailureHandler: "sh"})},
		{"run_timeout", job(options{Timeout: tenYears}), job(options{Timeout: tenYears + 1})},
		{"start_deadline", job(options{StartDeadline: raftsman.NoDuration}), job(options{StartDeadline: -time.Second})},
		{"repeat.interval", job(options{Repeat: every}), job(options{Repeat: &raftsman.Repeat{}})},
		{"spread", job(options{Repeat: every, Spread: day}), job(options{Repeat: every, Spread: day + 1})},
	} {
		t.Run(limit.field, func(t *testing.T) {
			for _, request := range []*raftsman.Request{&limit.valid, &limit.invalid} {
				request.TaskID = cmp.Or(request.TaskID, fmt.Sprint(i))
			}
			_, err := f.client.SubmitRequest(f.ctx, limit.invalid)
			contains(t, err, "INVALID_ARGUMENT", limit.field)
			_, err = f.client.OutboxJSON(f.ctx, limit.invalid)
			equal(t, invalidFields(err), limit.field)
			must(f.client.Job(postRow(t, must(f.client.OutboxJSON(f.ctx, limit.valid)))).Cancel(f.ctx, ""))
		})
	}
}

func TestOutboxRejectsARowThatIsTooLarge(t *testing.T) {
	client := offlineClient(t, raftsman.Config{})
	var workflow raftsman.Workflow
	for i := range 5 {
		workflow.Steps = append(workflow.Steps, raftsman.Step{Name: fmt.Sprint(i), Kind: "k", Payload: make([]byte, 1<<20)})
	}
	for _, options := range []raftsman.Options{{Workflow: &workflow}, {Labels: map[string]string{"a": strings.Repeat("x", 12<<20)}}} {
		_, err := client.OutboxJSON(t.Context(), raftsman.NewRequest("k", nil, options))
		equal(t, invalidFields(err), "job")
	}
}

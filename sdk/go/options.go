package raftsman

import (
	"cmp"
	"reflect"
	"time"
)

// NoDuration removes a default duration such as [Options.Timeout], because zero means unset.
const NoDuration time.Duration = -1

// Options are the settings of a job. A field with its zero value is unset: it takes the definition's default, or otherwise the
// cluster's. A field that is set replaces the default as a whole, even if it is a map, a slice or a pointer to a struct.
type Options struct {
	// TaskID is the application's name for the job, which is unique among the active jobs of its node group. Default: a time-ordered id.
	// It has at most 256 characters. Other libraries call it job_id, jobId or UniqueOpts.
	TaskID string
	// NodeGroup selects the TaskTrackers that may run the job. Other libraries call it Queue. Default: [Config.NodeGroup].
	NodeGroup string
	// IdempotencyKey makes identical submits within 24 hours create one job, even if that job has finished. At most 256 characters.
	// The other SDKs call it a request id.
	IdempotencyKey string
	// OnConflict applies if an active job has the same task id. Default: [ConflictIgnore].
	OnConflict OnConflict
	// ContentType is the payload's media type. By default, it follows from the payload's Go type.
	ContentType string
	// Params are string parameters.
	Params map[string]string
	// SecretParams are parameters that only the executing TaskTracker receives, merged into [Execution.Params].
	SecretParams Secrets
	// SecretPayload hides the payload from every read, so that only the executing TaskTracker receives it. Results, errors and logs stay
	// visible. Steps and shards inherit the option, and a workflow has it if the definition of one of its steps does.
	SecretPayload bool
	// Priority orders ready jobs; smaller numbers run first. Default: 100.
	Priority *int
	// Trace is the W3C trace context. Default: that of the submit's context.
	Trace TraceContext

	// Delay runs the job once after this time. Delay, RunAt, Cron and Repeat exclude each other, and each replaces the others' defaults.
	Delay time.Duration
	// RunAt runs the job once, no earlier than this time. Other libraries call it ScheduledAt or eta.
	RunAt time.Time
	// Cron runs the job at each occurrence of a cron expression.
	Cron *Cron
	// DST handles the local times of a cron job that daylight saving time skips or repeats. Default: [DSTAuto].
	DST DSTRule
	// Calendar names the business calendar of a cron job. Occurrences on its non-working days are omitted, unless Shift is set.
	Calendar string
	// Shift moves each occurrence to the Nth working day on or after its date, or on or before it if N is negative.
	Shift int
	// Repeat runs the job at a fixed interval.
	Repeat *Repeat
	// OnDemand stores the job without a schedule. Each [JobHandle.StartRun] starts a run, and runs may overlap.
	OnDemand bool
	// StartTime and EndTime limit the occurrences of a periodic job. EndTime is exclusive.
	StartTime, EndTime time.Time
	// Spread delays every occurrence by a fixed offset below this duration, so that many schedules do not start together.
	Spread time.Duration
	// AllowOverlap starts an occurrence even if an earlier run is still active. Default: false.
	AllowOverlap *bool
	// Misfire handles occurrences that become due more than MisfireAfter late. Default: [MisfireRunOnce].
	Misfire Misfire
	// MisfireAfter is how late an occurrence may be before Misfire applies. Default: one minute.
	MisfireAfter time.Duration
	// CloseFailures is what closes the failures of a cron or repeat job. Default: [CloseManually].
	CloseFailures CloseFailures
	// Debounce merges the submits that have the same TaskID into one run.
	Debounce *Debounce

	// MaxRetries is the number of retries after the first execution. Default: 0. River's MaxAttempts and BullMQ's attempts also count the
	// first execution, so they are one more.
	MaxRetries *int
	// Backoff is the delay before each retry. Default: a fixed 30 seconds.
	Backoff Backoff
	// Timeout ends the context of each execution after this time. Other libraries call it JobTimeout or time_limit. Default: no limit.
	Timeout time.Duration
	// StartDeadline skips a run that has not started this long after it became due. Default: no limit.
	StartDeadline time.Duration
	// AtMostOnce gives each run at most one execution. If that is lost or interrupted, the run becomes DEAD with
	// [RunInfo.OutcomeUnknown]. The job can neither have retries nor wait. Steps and shards inherit the option.
	AtMostOnce bool
	// FailureHandler is the kind of the job that the cluster creates when a run fails for good, even with a crashed worker.
	// [AddFailureHandler] registers its function. Steps and shards get none.
	FailureHandler string
	// ReclaimsMax is how often a run may lose its TaskTracker and start again, from 0 to 1,000. It can only lower the cluster's limit.
	ReclaimsMax *int

	// Gate limits the concurrency, rate or order of runs. An empty &Gate{} removes the default gate.
	Gate *Gate
	// GateKey is the value to which the gate's limits per key apply, such as a customer id.
	GateKey string
	// Labels restrict the job to TaskTrackers that have all of them.
	Labels map[string]string
	// StickyKey runs the jobs that have the same key on the same TaskTracker while it is online.
	StickyKey string

	// Workflow makes each run execute these steps as child jobs.
	Workflow *Workflow
	// FanOut splits each run into child jobs.
	FanOut FanOut
	// MaySpawn lists the kinds that the steps of [Execution.Continue] may have.
	MaySpawn []SpawnTarget

	// FeedbackGroup is the node group of the [Listener] that receives the result of each run.
	FeedbackGroup string
	// SubmitterGroup is the node group that receives the feedback of steps, for a job that sends no feedback itself.
	SubmitterGroup string
	// Description explains what the job is for.
	Description string
	// Owner is the person or team that is responsible for the job.
	Owner string
	// Tags are labels for searching and for routing notifications.
	Tags []string
	// Notify sets the conditions that raise an alarm.
	Notify *Notify

	// transaction points to the argument of InTransaction, so that a nil argument differs from none.
	transaction *any
}

// OnConflict is the behaviour of a submit when an active job has the same task id.
type OnConflict string

// The conflict policies.
const (
	ConflictIgnore  OnConflict = "IGNORE"  // Keeps the existing job; the outcome is EXISTS.
	ConflictReplace OnConflict = "REPLACE" // Changes the existing job; the outcome is REPLACED.
	ConflictReject  OnConflict = "REJECT"  // Fails with [ErrConflict].
)

// Cron is a schedule that is defined by a cron expression.
type Cron struct {
	// Expression has 5 fields (Vixie) or 6 to 7 fields (Quartz), or is an alias such as "@hourly".
	Expression string `json:"expression,omitempty"`
	// TimeZone is an IANA time zone. Default: UTC.
	TimeZone string `json:"time_zone,omitempty"`
}

// CronSchedule is a [Cron] with the options that only cron jobs have.
type CronSchedule struct {
	Cron
	DST      DSTRule `json:"dst,omitempty"`      // See [Options.DST].
	Calendar string  `json:"calendar,omitempty"` // See [Options.Calendar].
	Shift    int     `json:"shift,omitempty"`    // See [Options.Shift].
}

// DSTRule handles local times that daylight saving time skips (a gap) or repeats (an overlap).
type DSTRule string

// The rules for daylight saving time.
const (
	DSTAuto       DSTRule = "AUTO"        // A daily time runs once a day, and a frequent pattern keeps its rate.
	DSTSkipSecond DSTRule = "SKIP_SECOND" // Skips a gap, and runs on the second pass of an overlap.
	DSTSkipFirst  DSTRule = "SKIP_FIRST"  // Skips a gap, and runs on the first pass of an overlap.
	DSTShiftFirst DSTRule = "SHIFT_FIRST" // Shifts past a gap, and runs on the first pass of an overlap.
	DSTShiftBoth  DSTRule = "SHIFT_BOTH"  // Shifts past a gap, and runs on both passes of an overlap.
)

// Repeat is a schedule with a fixed rate or a fixed delay.
type Repeat struct {
	Interval   time.Duration // The time between occurrences.
	Count      int           // The total number of runs. Default: no limit.
	First      time.Time     // The first occurrence. Default: the time of the submit.
	FixedDelay bool          // Whether Interval counts from the end of the previous run.
	CountRuns  bool          // Tells each run how many came before it. Only runs use up Count, as they do by default.
	// NoCountRuns lets an occurrence that gets no run, because of an overlap, a misfire or a suspension, use up Count too.
	NoCountRuns bool
}

// Misfire is a policy for missed occurrences: [MisfireRunOnce], [MisfireSkip] or the result of [MisfireCatchUp].
type Misfire struct {
	policy string
	count  int
}

// The misfire policies that have no parameter.
var (
	// MisfireRunOnce runs the most recent missed occurrence.
	MisfireRunOnce = Misfire{policy: "run_once_late"}
	// MisfireSkip skips all missed occurrences.
	MisfireSkip = Misfire{policy: "skip"}
)

// MisfireCatchUp runs up to count of the most recent missed occurrences, from 1 to 1,000.
func MisfireCatchUp(count int) Misfire { return Misfire{"catch_up", count} }

// Debounce delays a job until its submits pause.
type Debounce struct {
	Delay   time.Duration // The run is due this long after the latest submit.
	MaxWait time.Duration // The run is due at most this long after the first submit. Default: ten times Delay.
}

// Backoff is the delay before a retry. Set either Fixed or Initial.
type Backoff struct {
	Fixed         time.Duration // A constant delay.
	Initial       time.Duration // The first delay, which doubles with each retry.
	Max           time.Duration // The limit of the doubled delay. Default: one hour.
	JitterPercent int           // The maximum random reduction of the doubled delay, from 0 to 100.
}

// Notify sets the conditions that raise an alarm for a job.
type Notify struct {
	OnFailure         *bool         // Whether a failed or dead run notifies. Default: true.
	FailuresInARow    int           // How many runs of a periodic job must fail in a row. Default: 1.
	OnRecovery        *bool         // Whether the end of an alarm notifies. Default: true.
	RunningLongerThan time.Duration // Notifies when an execution takes longer.
	NoSuccessFor      time.Duration // Notifies when a periodic job has not succeeded for this long.
	FinishWithin      time.Duration // Notifies when a run has not finished this long after its scheduled time.
	ReportOn          ReportOn      // Which runs send a report with the end of their log. Default: none.
}

// ReportOn selects the runs that send a report to the notification targets that ask for reports.
type ReportOn string

// The runs that send a report.
const (
	ReportNever     ReportOn = "NEVER"   // No run.
	ReportOnSuccess ReportOn = "SUCCESS" // Each run that succeeds.
	ReportOnOutput  ReportOn = "OUTPUT"  // Each run that has written to its log, whether or not it succeeds.
)

// CloseFailures is what closes the failures of a schedule.
type CloseFailures string

// The ways in which the failures of a schedule are closed.
const (
	CloseManually  CloseFailures = "MANUALLY"   // A retry, a backfill or a dismissal closes them.
	CloseOnSuccess CloseFailures = "ON_SUCCESS" // The success of a later scheduled run does too, unless their outcome is unknown.
)

// merged applies overrides field by field, in order.
func (o Options) merged(overrides ...Options) Options {
	for _, override := range overrides {
		if override.Delay != 0 || !override.RunAt.IsZero() || override.Cron != nil || override.Repeat != nil || override.OnDemand {
			o.Delay, o.RunAt, o.Cron, o.Repeat, o.OnDemand = 0, time.Time{}, nil, nil, false
			if override.Cron == nil {
				o.DST, o.Calendar, o.Shift = "", "", 0
			}
		}
		if override.Gate != nil && override.Gate.Name == "" {
			o.GateKey = ""
		}
		o.transaction = cmp.Or(override.transaction, o.transaction)
		target, source := reflect.ValueOf(&o).Elem(), reflect.ValueOf(override)
		for i := range source.NumField() {
			if target.Field(i).CanSet() && !source.Field(i).IsZero() {
				target.Field(i).Set(source.Field(i))
			}
		}
	}
	return o
}

// encode returns the fields of the API's Job. A field that is explicitly removed is null.
func (o Options) encode() (object, error) {
	if o.transaction != nil {
		return nil, invalid("transaction", "this call cannot be part of a transaction; pass InTransaction only to a submit")
	}
	job := object{}.set("task_id", o.TaskID).set("node_group", o.NodeGroup).set("on_conflict", o.OnConflict).
		set("content_type", o.ContentType).set("params", o.Params).set("secret_params", map[string]string(o.SecretParams)).
		set("priority", o.Priority).set("trace", o.Trace).set("trigger_time", o.RunAt).
		set("trigger_delay", max(o.Delay, 0)).set("start_time", o.StartTime).set("end_time", o.EndTime).set("spread", o.Spread).
		set("misfire_after", o.MisfireAfter).set("retry", encodeRetry(o.MaxRetries, o.Backoff)).set("run_timeout", o.Timeout).
		set("start_deadline", o.StartDeadline).set("labels", o.Labels).set("sticky_key", o.StickyKey).set("may_spawn", o.MaySpawn).
		set("need_feedback", o.FeedbackGroup != "").set("submit_node_group", cmp.Or(o.FeedbackGroup, o.SubmitterGroup)).
		set("description", o.Description).set("owner", o.Owner).set("tags", o.Tags).set("on_demand", o.OnDemand).
		set("at_most_once", o.AtMostOnce).set("secret_payload", o.SecretPayload || o.Workflow.hasSecretStep()).
		set("close_failures", o.CloseFailures).set("failure_handler", o.FailureHandler).set("reclaims_max", o.ReclaimsMax)
	cron := CronSchedule{DST: o.DST, Calendar: o.Calendar, Shift: o.Shift}
	if o.Cron != nil {
		cron.Cron = *o.Cron
	}
	if o.Cron != nil || cron != (CronSchedule{}) {
		job["cron"] = &cron
	}
	if r := o.Repeat; r != nil {
		if r.CountRuns && r.NoCountRuns {
			return nil, invalid("repeat.count_runs", "Repeat.CountRuns cannot be combined with Repeat.NoCountRuns; set only one of them")
		}
		repeat := object{}.set("interval", r.Interval).set("count", r.Count).set("first_time", r.First).
			set("fixed_delay", r.FixedDelay).set("count_runs", r.CountRuns)
		if r.NoCountRuns {
			repeat["count_runs"] = false
		}
		job["repeat"] = repeat
	}
	if o.AllowOverlap != nil {
		job["rely_on_previous_cycle"] = !*o.AllowOverlap
	}
	switch o.Misfire {
	case Misfire{}:
	case MisfireRunOnce, MisfireSkip:
		job["misfire"] = object{o.Misfire.policy: object{}}
	default:
		job["misfire"] = object{o.Misfire.policy: o.Misfire.count}
	}
	if d := o.Debounce; d != nil {
		job["debounce"] = object{}.set("delay", d.Delay).set("max_wait", d.MaxWait)
	}
	if n := o.Notify; n != nil {
		job["notify"] = object{}.set("on_failure", n.OnFailure).set("failures_in_a_row", n.FailuresInARow).
			set("on_recovery", n.OnRecovery).set("running_longer_than", n.RunningLongerThan).set("no_success_for", n.NoSuccessFor).
			set("finish_within", n.FinishWithin).set("report_on", n.ReportOn)
	}
	o.Gate.encodeInto(job, object{}.set("key", o.GateKey))
	o.FanOut.encodeInto(job)
	return job, o.Workflow.encodeInto(job)
}

func encodeRetry(maxRetries *int, b Backoff) object {
	return object{}.set("retries_max", maxRetries).set("fixed", b.Fixed).
		set("exponential", object{}.set("initial", b.Initial).set("max", b.Max).set("jitter_percent", b.JitterPercent))
}

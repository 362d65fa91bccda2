// Reading jobs, runs and logs.

package raftsman

import (
	"cmp"
	"context"
	"encoding/json"
	"time"
)

const defaultPageSize = 200

// JobInfo is the stored state of a job.
type JobInfo struct {
	ID              string    `json:"job_id"` // The job's id, such as "42.0".
	Spec            JobSpec   // The current specification.
	Revision        int       // A counter that increases with each change.
	Type            string    `json:"job_type"` // REAL_TIME, TRIGGER_TIME, CRON or REPEAT.
	State           string    // WAITING, READY, EXECUTING, SUSPENDED, or a final state of [Ended].
	CancelRequested bool      `json:"cancel_requested"` // Whether a cancellation is waiting for an execution to stop.
	CreateTime      time.Time `json:"create_time"`      // The time of the submit.
	EndTime         time.Time `json:"end_time"`         // Zero while the job is active.
	NextTime        time.Time `json:"next_time"`        // When the next run is due, or zero.
	SuspendTime     time.Time `json:"suspend_time"`     // Zero unless the job is suspended.
	WhyWaiting      string    `json:"why_waiting"`      // A human-readable reason why the job is not running.
	Run             *RunInfo  // The active or last run, if there is one.
	Parent          *Parent   // Set for the child of a workflow.

	Failure *RunFailure // Set for a failure handler.
}

// JobSpec has the main fields of a job's stored specification. Secret params are never returned.
type JobSpec struct {
	TaskID        string            `json:"task_id"`    // The application's name for the job.
	NodeGroup     string            `json:"node_group"` // The TaskTrackers that may run the job.
	Kind          string            // The job's kind.
	Payload       []byte            `json:"payload_base64"` // The job's input. Lists omit it, and it is empty if it is secret.
	ContentType   string            `json:"content_type"`   // The payload's media type.
	Params        map[string]string // The string parameters.
	Priority      int               // Smaller numbers run first.
	Cron          *CronSchedule     // Set for a cron job.
	Interval      time.Duration     `json:"-"`              // Set for a repeat job.
	SecretPayload bool              `json:"secret_payload"` // Whether reads omit the payload.
	Description   string            // What the job is for.
	Owner         string            // Who is responsible for the job.
	Tags          []string          // The labels for searching.
	Raw           json.RawMessage   `json:"-"` // All fields, as the HTTP API returned them.
}

// UnmarshalJSON reads a Job of the HTTP API.
func (s *JobSpec) UnmarshalJSON(data []byte) error {
	type plain JobSpec
	var spec struct {
		plain
		Shown    json.RawMessage `json:"payload"`
		OnDemand bool            `json:"on_demand"`
		Repeat   struct{ Interval duration }
	}
	err := json.Unmarshal(data, &spec)
	*s = JobSpec(spec.plain)
	if !spec.OnDemand {
		s.Interval = time.Duration(spec.Repeat.Interval)
	}
	s.Payload, s.Raw = shownBytes(spec.Shown, spec.Payload), append(json.RawMessage(nil), data...)
	return err
}

// Parent is the position of a child job in its workflow.
type Parent struct {
	RootRunID string `json:"root_run_id"` // The run at the top of the tree.
	RunID     string `json:"run_id"`      // The run that created the child.
	Step      string // The name of the step.
	Index     int    // The index among the step's children, starting at 0.
}

// RunInfo is the state of one run of a job.
type RunInfo struct {
	ID          string    `json:"run_id"` // The run's id, such as "42.0/3".
	State       string    // One of the states of [JobInfo].
	PlannedTime time.Time `json:"planned_time"` // The scheduled time.
	EndTime     time.Time `json:"end_time"`     // Zero while the run is active.
	Retries     int       // The number of retries so far.
	Reclaims    int       // How often the run was taken from a lost TaskTracker.
	Result      Bytes     // The value that the job returned.
	Error       string    // The error, if the run did not succeed.
	Progress    Progress  // The last reported progress.

	ProgressMessage string `json:"progress_message"` // The text that came with Progress.

	Parked         *Parked // Set while the run snoozes or waits for a time or a signal.
	Parks          int     // How many executions ended with a wait. They count as neither retries nor reclaims.
	HasCheckpoints bool    `json:"has_checkpoints"` // Whether the run has checkpoints or unread signals.
	OutcomeUnknown bool    `json:"outcome_unknown"` // Whether the execution of an at-most-once run was lost or interrupted.

	FailureHandlerJobID string `json:"failure_handler_job_id"` // The job that the cluster has created because the run failed.
}

// UnmarshalJSON reads a Run of the HTTP API.
func (r *RunInfo) UnmarshalJSON(data []byte) error {
	type plain RunInfo
	return unmarshalWithResult(data, (*plain)(r), &r.Result)
}

// Progress is the progress that a job reported.
type Progress struct {
	Done  int `json:"done"`  // The completed units of work.
	Total int `json:"total"` // All units of work, or 0 if unknown.
}

// LogEntry is an entry of the job log.
type LogEntry struct {
	Time  time.Time // When the entry was written.
	Level string    // DEBUG, INFO, WARN or ERROR.
	Type  string    // BIZ for a line that the job's code logged, or an event such as SENT or FINISHED.
	Text  string    // The message.
	RunID string    `json:"run_id"` // The run to which the entry belongs.
}

// JobFilter selects jobs. Unset fields match every job.
type JobFilter struct {
	NodeGroup     string    // The job's node group.
	Kind          string    // The job's kind.
	States        []string  // Any of these states, such as READY.
	Type          string    // REAL_TIME, TRIGGER_TIME, CRON or REPEAT.
	Queue         string    // A queue, such as DEAD or FINISHED.
	TaskID        string    // The exact task id.
	TaskIDPrefix  string    // The start of the task id.
	Search        string    // Any part of the task id, description, owner or a tag.
	Owner         string    // The exact owner.
	Tags          []string  // Tags that the job must have.
	CreatedAfter  time.Time // The earliest time of the submit.
	CreatedBefore time.Time // The exclusive latest time of the submit.
	TopLevelOnly  bool      // Omits the children of workflows.
	NewestFirst   bool      // Reverses the order.
	PageSize      int       // The number of jobs in one request, at most 1,000. Default: 200.
	PageToken     string    // Continues an earlier listing with the same filter; see [Pager.PageToken].
}

// Jobs lists the jobs that match filter.
func (c *Client) Jobs(filter JobFilter) *Pager[JobInfo] {
	f := filter
	pager := list[JobInfo](c, apiPath("jobs"), "jobs", object{}.set("node_group", f.NodeGroup).set("kind", f.Kind).
		set("states", f.States).set("job_type", f.Type).set("queue", f.Queue).set("task_id", f.TaskID).
		set("task_id_prefix", f.TaskIDPrefix).set("search", f.Search).set("owner", f.Owner).set("tags", f.Tags).
		set("create_time.from_time", f.CreatedAfter).set("create_time.to_time", f.CreatedBefore).
		set("top_level_only", f.TopLevelOnly).set("newest_first", f.NewestFirst).set("page_size", cmp.Or(f.PageSize, defaultPageSize)))
	pager.token = f.PageToken
	return pager
}

// Get returns the job's current state.
func (j *JobHandle) Get(ctx context.Context) (JobInfo, error) {
	var response struct{ Job JobInfo }
	err := j.client.request(ctx, get(apiPath("jobs", j.ID), "job"), &response)
	return response.Job, err
}

// Runs lists the job's runs, oldest first.
func (j *JobHandle) Runs() *Pager[RunInfo] {
	return list[RunInfo](j.client, j.path("runs"), "runs", object{"page_size": defaultPageSize})
}

// Logs lists the job's events and the lines that its code logged.
func (j *JobHandle) Logs() *Pager[LogEntry] {
	return list[LogEntry](j.client, j.path("logs"), "entries", object{"page_size": defaultPageSize})
}

// LogPage holds the entries that a job's log has gained.
type LogPage struct {
	Entries []LogEntry // The new entries, oldest first. A long log takes several pages.
	Cursor  string     // The argument of the next call.
	Ended   bool       // Whether the job has finished and no entries remain.
}

// LogsAfter returns the entries that were written after the cursor of an earlier page. An empty cursor starts at the first entry.
func (j *JobHandle) LogsAfter(ctx context.Context, cursor string) (page LogPage, err error) {
	path := withQuery(j.path("logs"), object{"after": cmp.Or(cursor, "start")})
	err = j.client.request(ctx, get(path, "cursor"), &page)
	return page, err
}

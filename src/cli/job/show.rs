//! `raftsman job get`, `list` and `runs`.

mod count_by;

use clap::ValueEnum;
use raftsman_client::{JobClient, JobRef};
use raftsman_protocol::pb;

use self::count_by::{CountField, JobCounts};
use super::super::GlobalOptions;
use super::super::common::connect::jobs;
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::json::{self, LazyJson};
use super::super::common::output::row_spool::RowSpool;
use super::super::common::output::{Column, Format, Row, Shape, column, print_stderr, wide, write_raw};
use super::super::common::pagination::{Limit, page_size, wants_more};
use super::super::common::time_args::{TimeBound, time_range};
use super::super::group::warn_if_unknown;
use super::local_time::JobZone;
use super::metadata_flags::MetadataFilter;
use super::target::{RunTarget, Target, job_id, target};
use super::{
    JOB_COLUMNS, RUN_COLUMNS, SINGLE_JOB_COLUMNS, details, execution_span, failure_cell, failure_report,
    job_row, run_counts, run_row, run_status, shortened, task_cell,
};

/// Show a job with its payload, result, wait reason and problems
///
/// A task id is looked up in all node groups. If several have it, choose one with -g. A run id
/// shows the job with that run. A failure is shown with its traceback and its last output.
///
/// -o json includes the whole specification and the active or last run. --no-headers prints only
/// the job's row.
///
/// Examples:
///   raftsman job get 42.0 -o json
///   raftsman job get ship-1 -g trade
///   raftsman job get 42.0 --raw payload > order.json
#[derive(Debug, clap::Args)]
#[command(visible_alias = "describe", verbatim_doc_comment)]
pub(super) struct Get {
    #[command(flatten)]
    target: RunTarget,
    /// Write only this field to stdout, as raw bytes
    #[arg(long, value_enum, ignore_case = true, value_name = "FIELD")]
    raw: Option<RawField>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum RawField {
    /// The job's payload
    Payload,
    /// The result of the named run, or of the job's last run
    Result,
}

/// List jobs or the contents of a queue
///
/// Jobs are ordered by id. With --queue, the following queues list runs in their own order:
/// waiting by due time, ready in dispatch order, executing by start time, and finished and dead
/// by finish time, newest first.
///
/// In tables, a child of a workflow appears as `TASK_ID/STEP[INDEX]`. INPUT is the start of the
/// job's command or arguments.
///
/// Examples:
///   raftsman job list -g trade --state ready --state executing
///   raftsman job list --input-contains 4711
///   raftsman job list --queue executing --tasktracker w3
///   raftsman job list --state waiting --state ready --count-by kind,submitter
///   raftsman job list --queue dead --ended-since 1h --all -o id
#[derive(Debug, clap::Args)]
#[command(visible_alias = "ls", verbatim_doc_comment)]
pub(super) struct List {
    #[command(flatten)]
    filter: Filter,
    /// Leave out the children of workflows and sharded jobs
    #[arg(long)]
    top_level: bool,
    /// List newest first; the waiting and ready queues keep their order
    #[arg(long)]
    newest: bool,
    /// Count all matching jobs by these fields, separated by commas, instead of listing them
    #[arg(long, value_enum, ignore_case = true, value_name = "FIELDS", value_delimiter = ',')]
    count_by: Vec<CountField>,
    #[command(flatten)]
    limit: Limit,
    /// Read from the contacted JobTracker, even without a leader; the data may be out of date
    #[arg(long)]
    stale: bool,
}

/// The filters that select jobs, or runs in a queue.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct Filter {
    /// Queue to list. Default: all jobs
    #[arg(long, value_enum, ignore_case = true)]
    queue: Option<Queue>,
    /// Only this job; repeatable
    #[arg(long = "id", value_name = "JOB", value_parser = job_id)]
    ids: Vec<String>,
    /// Only jobs in this node group
    #[arg(short = 'g', long, value_name = "GROUP")]
    node_group: Option<String>,
    /// Only jobs in this state; repeatable
    #[arg(long = "state", value_enum, ignore_case = true)]
    states: Vec<State>,
    /// Only jobs that `snapshot restore` suspended for review
    #[arg(long)]
    held: bool,
    /// Only runs whose failure is open
    #[arg(long, conflicts_with = "queue")]
    open_failures: bool,
    /// Only the open failures of one entry of `job problems`
    #[arg(long, value_name = "ID", conflicts_with = "queue", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    failure_group: Option<String>,
    /// Only jobs of this type
    #[arg(long = "type", value_enum, ignore_case = true)]
    job_type: Option<JobType>,
    /// Only jobs of this kind
    #[arg(long)]
    kind: Option<String>,
    /// Only jobs with this task id
    #[arg(long, value_name = "TASK_ID")]
    task_id: Option<String>,
    /// Only jobs whose task id starts with this prefix
    #[arg(long, value_name = "TEXT")]
    task_id_prefix: Option<String>,
    #[command(flatten)]
    metadata: MetadataFilter,
    /// Only jobs whose command, payload or params contain this text (case-insensitive); secrets never match
    #[arg(long, value_name = "TEXT", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    input_contains: Option<String>,
    /// Only jobs with at least this priority number; lower numbers run first
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    priority_min: Option<i32>,
    /// Only jobs with at most this priority number
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    priority_max: Option<i32>,
    /// Only jobs that are running, or last ran, on this TaskTracker
    #[arg(long, value_name = "NAME")]
    tasktracker: Option<String>,
    /// Only jobs created at or after this time: 2031-04-05T06:07:08Z, or 15m for 15 minutes ago
    #[arg(long, value_name = "TIME")]
    created_since: Option<TimeBound>,
    /// Only jobs created before this time
    #[arg(long, value_name = "TIME")]
    created_until: Option<TimeBound>,
    /// Only jobs last updated at or after this time
    #[arg(long, value_name = "TIME")]
    updated_since: Option<TimeBound>,
    /// Only jobs last updated before this time
    #[arg(long, value_name = "TIME")]
    updated_until: Option<TimeBound>,
    /// Only jobs or runs due at or after this time
    #[arg(long, value_name = "TIME")]
    due_since: Option<TimeBound>,
    /// Only jobs or runs due before this time
    #[arg(long, value_name = "TIME")]
    due_until: Option<TimeBound>,
    /// Only jobs or runs that finished at or after this time
    #[arg(long, value_name = "TIME")]
    ended_since: Option<TimeBound>,
    /// Only jobs or runs that finished before this time
    #[arg(long, value_name = "TIME")]
    ended_until: Option<TimeBound>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Queue {
    /// Runs that are not due yet or are waiting for a retry
    Waiting,
    /// Runs that are due and waiting for a TaskTracker (the executable queue in LTS)
    Ready,
    /// Runs that are executing on a TaskTracker
    #[value(alias = "running")]
    Executing,
    /// Active cron jobs
    Cron,
    /// Active repeat jobs
    Repeat,
    /// Suspended jobs
    Suspended,
    /// Finished runs
    Finished,
    /// Runs that finished as dead
    Dead,
}

impl From<Queue> for pb::Queue {
    fn from(queue: Queue) -> pb::Queue {
        match queue {
            Queue::Waiting => pb::Queue::Waiting,
            Queue::Ready => pb::Queue::Ready,
            Queue::Executing => pb::Queue::Executing,
            Queue::Cron => pb::Queue::Cron,
            Queue::Repeat => pb::Queue::Repeat,
            Queue::Suspended => pb::Queue::Suspended,
            Queue::Finished => pb::Queue::Finished,
            Queue::Dead => pb::Queue::Dead,
        }
    }
}

impl Queue {
    /// Returns whether the queue contains runs rather than jobs.
    fn contains_runs(self) -> bool {
        match self {
            Queue::Waiting | Queue::Ready | Queue::Executing | Queue::Finished | Queue::Dead => true,
            Queue::Cron | Queue::Repeat | Queue::Suspended => false,
        }
    }
}

/// Show a job's run history
///
/// Every scheduled occurrence has one recorded final state. If there are more runs than the
/// limit, the most recent ones are shown. DURATION is that of the last execution, and PLANNED_LOCAL
/// is the scheduled time in the job's time zone.
///
/// Example:
///   raftsman job runs --task-id nightly -n 5
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Runs {
    #[command(flatten)]
    target: Target,
    /// List newest first
    #[arg(long)]
    newest: bool,
    #[command(flatten)]
    limit: Limit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum State {
    Waiting,
    Ready,
    #[value(alias = "running")]
    Executing,
    Suspended,
    Succeeded,
    Failed,
    Dead,
    Skipped,
    Cancelled,
}

impl From<State> for pb::JobState {
    fn from(state: State) -> pb::JobState {
        match state {
            State::Waiting => pb::JobState::Waiting,
            State::Ready => pb::JobState::Ready,
            State::Executing => pb::JobState::Executing,
            State::Suspended => pb::JobState::Suspended,
            State::Succeeded => pb::JobState::Succeeded,
            State::Failed => pb::JobState::Failed,
            State::Dead => pb::JobState::Dead,
            State::Skipped => pb::JobState::Skipped,
            State::Cancelled => pb::JobState::Cancelled,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum JobType {
    #[value(alias = "real_time")]
    RealTime,
    #[value(alias = "trigger_time")]
    TriggerTime,
    Cron,
    Repeat,
    #[value(alias = "on_demand")]
    OnDemand,
}

impl From<JobType> for pb::JobType {
    fn from(job_type: JobType) -> pb::JobType {
        match job_type {
            JobType::RealTime => pb::JobType::RealTime,
            JobType::TriggerTime => pb::JobType::TriggerTime,
            JobType::Cron => pb::JobType::Cron,
            JobType::Repeat | JobType::OnDemand => pb::JobType::Repeat,
        }
    }
}

impl Get {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let mut job = self.target.job(&client).await?;
        if let Some(run) = self.target.run() {
            let request = pb::GetRunRequest { run_id: run.to_string(), wait: None };
            let call = async |via, request| jobs(via).get_run(request).await;
            select_run(&mut job, client.read(request, call).await?.run.unwrap_or_default());
        }
        match self.raw {
            Some(RawField::Payload) if job.spec.as_ref().is_some_and(pb::Job::secret_payload) => {
                return Err(Failure::usage(
                    "--raw",
                    "cannot print a secret payload, which only the executing TaskTracker receives",
                ));
            }
            Some(RawField::Payload) => return Ok(write_raw(&job.spec.unwrap_or_default().payload)?),
            Some(RawField::Result) => {
                let result = job.run.unwrap_or_default().result;
                write_raw(&result)?;
                return super::wait::check_is_whole(&result);
            }
            None => {}
        }
        let output = global.output();
        output.print(Shape::One, SINGLE_JOB_COLUMNS, &[job_row(&job)])?;
        if !output.is_for_people() {
            return Ok(());
        }
        let named = job.run.iter().filter(|_| self.target.run().is_some()).flat_map(named_run_lines);
        let lines: Vec<_> = named.chain(details::lines(&job)).collect();
        write_raw(details::aligned(&lines).as_bytes())?;
        if let Some(run) = failed_run(&client, &job).await {
            write_raw(failure_report::details(&client, &run).await.as_bytes())?;
        }
        Ok(())
    }
}

/// Returns the run whose error is the job's last one, unless the job has succeeded since.
async fn failed_run(client: &JobClient, job: &pb::StoredJob) -> Option<pb::Run> {
    if let Some(run) = job.run.as_ref().filter(|run| failure_report::has_failed(run)) {
        return Some(run.clone());
    }
    let summary = job.summary.as_ref().filter(|summary| summary.failures_in_a_row > 0)?;
    failure_report::find_run(client, &summary.last_failure.as_ref()?.run_id).await
}

/// Makes `run` the job's run, and removes what describes other runs.
fn select_run(job: &mut pb::StoredJob, run: pb::Run) {
    if job.run.as_ref().is_none_or(|own| own.run_id != run.run_id) {
        job.why_waiting.clear();
        job.waiting = None;
    }
    job.summary = None;
    job.problems.retain(|problem| [&problem.run_id, &problem.child_run_id].contains(&&run.run_id));
    job.run = Some(run);
}

/// Returns the state of a run, and the input that its trigger replaced.
fn named_run_lines(run: &pb::Run) -> Vec<(&'static str, String)> {
    let mut lines = vec![("Run:", run_status::summary(Some(run)))];
    if let Some(input) = &run.overrides {
        lines.extend(input.params.iter().map(|(name, value)| ("Run param:", format!("{name}={value}"))));
        lines.extend(input.payload.as_ref().map(|payload| ("Run payload:", shortened(payload))));
    }
    lines
}

impl List {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        if !self.count_by.is_empty() {
            return self.count(global, &client).await;
        }
        let (output, limit) = (global.output(), self.limit.rows_to_request());
        let rows_are_runs =
            self.filter.queue.is_some_and(Queue::contains_runs) || self.filter.selects_failures();
        // Only these formats show run counts, which can cost one request to the leader per job.
        let needs_counts =
            matches!(global.output, Format::Json | Format::Jsonl | Format::Wide) && !self.stale;
        let needs_summaries =
            matches!(global.output, Format::Table | Format::Wide) && !self.stale && !rows_are_runs;
        // The lookup of node groups needs a leader, which --stale must not wait for.
        let group = self.filter.node_group.clone().filter(|_| !self.stale);
        let has_search = self.filter.metadata.search.is_some() && self.filter.input_contains.is_none();
        let omits_schedules = !rows_are_runs
            && self.filter.states.iter().any(|state| matches!(state, State::Failed | State::Dead));
        let columns: &[Column] = if rows_are_runs { &ENTRY_COLUMNS } else { &JOB_COLUMNS };
        let mut rows = RowSpool::new(output, columns, &self.limit);
        let mut request = self.request(limit)?;
        loop {
            let mut page = client.list_jobs(request.clone()).await?;
            let now = page.read.and_then(|read| read.time);
            if needs_counts {
                run_counts::fill_in(&client, &mut page.jobs, rows_are_runs).await?;
            }
            if needs_summaries {
                details::fill_in_summaries(&client, &mut page.jobs, &request.node_group).await;
            }
            for job in &page.jobs {
                rows.push(&if rows_are_runs { entry_row(job, now) } else { job_row(job) })?;
            }
            if !wants_more(limit, rows.len(), &page.next_page_token) {
                break;
            }
            request.page_size = page_size(limit, rows.len());
            request.page_token = page.next_page_token;
        }
        if let Some(group) = group.filter(|_| rows.is_empty()) {
            warn_if_unknown(&client, &group).await;
        }
        let is_empty = rows.is_empty();
        rows.print()?;
        if has_search && is_empty && output.is_for_people() {
            print_stderr(
                "--search does not read commands, payloads or params; use --input-contains for those",
            );
        }
        if omits_schedules && output.is_for_people() {
            let command = global.suggested_command("job problems");
            print_stderr(format_args!(
                "a schedule stays active when its runs fail, so --state omits it; `{command}` lists all open failures"
            ));
        }
        Ok(())
    }

    async fn count(self, global: &GlobalOptions, client: &JobClient) -> CommandResult {
        let (mut counts, limit) = (JobCounts::by(self.count_by.clone()), self.limit.clone());
        let group = self.filter.node_group.clone().filter(|_| !self.stale);
        let mut request = self.request(0)?;
        // Jobs that a flood submits meanwhile have higher ids, so this order ends however fast they arrive.
        request.newest_first = true;
        loop {
            let page = client.list_jobs(request.clone()).await?;
            page.jobs.iter().for_each(|job| counts.add(job));
            if page.next_page_token.is_empty() {
                break;
            }
            request.page_token = page.next_page_token;
        }
        if let Some(group) = group
            && counts.is_empty()
        {
            warn_if_unknown(client, &group).await;
        }
        Ok(counts.print(global.output(), &limit)?)
    }

    fn request(self, limit: usize) -> Result<pb::ListJobsRequest, Failure> {
        let consistency = if self.stale { pb::Consistency::Stale } else { pb::Consistency::Linearizable };
        Ok(pb::ListJobsRequest {
            top_level_only: self.top_level,
            newest_first: self.newest,
            page_size: page_size(limit, 0),
            consistency: consistency.into(),
            ..self.filter.request()?
        })
    }
}

impl Filter {
    fn selects_failures(&self) -> bool {
        self.open_failures || self.failure_group.is_some()
    }

    /// Returns the queue to request. Suspension applies to whole jobs, so the suspended queue is really a
    /// state filter and has no order of its own.
    fn queue(&mut self) -> Result<pb::Queue, Failure> {
        match self.queue {
            Some(Queue::Suspended) if self.states.iter().any(|state| *state != State::Suspended) => {
                Err(Failure::usage(
                    "--state",
                    "conflicts with --queue suspended, which lists only suspended jobs",
                ))
            }
            Some(Queue::Suspended) => {
                self.states = vec![State::Suspended];
                Ok(pb::Queue::Unspecified)
            }
            None if self.selects_failures() => Ok(pb::Queue::Finished),
            queue => Ok(queue.map_or(pb::Queue::Unspecified, Into::into)),
        }
    }

    /// Builds a list request with these filters and defaults for all other fields.
    pub(super) fn request(mut self) -> Result<pb::ListJobsRequest, Failure> {
        Ok(pb::ListJobsRequest {
            queue: self.queue()?.into(),
            open_failures: self.selects_failures(),
            failure_group: self.failure_group.unwrap_or_default(),
            job_ids: self.ids,
            held: self.held,
            on_demand: self.job_type.map(|job_type| job_type == JobType::OnDemand),
            node_group: self.node_group.unwrap_or_default(),
            states: self.states.into_iter().map(|state| pb::JobState::from(state).into()).collect(),
            job_type: self.job_type.map_or(pb::JobType::Unspecified, Into::into).into(),
            kind: self.kind.unwrap_or_default(),
            task_id: self.task_id.unwrap_or_default(),
            task_id_prefix: self.task_id_prefix.unwrap_or_default(),
            search: self.metadata.search.unwrap_or_default(),
            input_contains: self.input_contains.unwrap_or_default(),
            owner: self.metadata.owner.unwrap_or_default(),
            tags: self.metadata.tags,
            priority_min: self.priority_min,
            priority_max: self.priority_max,
            tasktracker: self.tasktracker.unwrap_or_default(),
            create_time: time_range(self.created_since, self.created_until)?,
            update_time: time_range(self.updated_since, self.updated_until)?,
            due_time: time_range(self.due_since, self.due_until)?,
            end_time: time_range(self.ended_since, self.ended_until)?,
            ..pb::ListJobsRequest::default()
        })
    }
}

const ENTRY_COLUMNS: [Column; 15] = [
    column("RUN"),
    column("TASK_ID"),
    column("NODE_GROUP"),
    column("KIND"),
    column("STATE"),
    column("DUE"),
    column("TASKTRACKER"),
    column("STARTED"),
    column("ELAPSED"),
    column("ENDED"),
    wide("TYPE"),
    wide("PRIORITY"),
    wide("RETRIES"),
    column("INPUT"),
    column("ERROR"),
];

/// Builds a row for a queue of runs. An occurrence that has no run yet uses its job's id. `now` is the
/// cluster time.
fn entry_row(job: &pb::StoredJob, now: Option<prost_types::Timestamp>) -> Row<LazyJson<'_, pb::StoredJob>> {
    let spec = job.spec.clone().unwrap_or_default();
    let run = job.run.clone().unwrap_or_default();
    let attempt = run.attempts.last().cloned().unwrap_or_default();
    let id = if run.run_id.is_empty() { job.job_id.clone() } else { run.run_id.clone() };
    let (started, until) = execution_span(&run);
    let span = json::timestamp(started).zip(json::timestamp(until.or(now)));
    let elapsed = span.map(|(from, until)| until.since(from).to_string());
    Row {
        id: id.clone(),
        cells: vec![
            id,
            task_cell(spec.task_id, job.parent.as_ref()),
            spec.node_group,
            spec.kind,
            run_status::state_cell(json::job_state(job.state()), &run, ""),
            json::time(run.due_time.or(job.next_time)),
            attempt.tasktracker,
            json::time(started),
            elapsed.unwrap_or_default(),
            json::time(run.end_time),
            details::type_text(job),
            spec.priority.unwrap_or(raftsman_domain::PRIORITY_DEFAULT).to_string(),
            run.retries.to_string(),
            job.input_preview.clone(),
            failure_cell(job.run.as_ref()),
        ],
        json: LazyJson(job),
    }
}

impl Runs {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let target = target!(list_runs_request, self.target.job_ref(&client).await?);
        // A limit selects the most recent runs. If they are to be shown oldest first, they are held until all are read.
        let limit = self.limit.rows_to_request();
        let newest_first = self.newest || limit > 0;
        let mut request = pb::ListRunsRequest { target, newest_first, ..Default::default() };
        let mut rows = RowSpool::new(global.output(), &RUN_COLUMNS, &self.limit);
        let (mut held, mut zone) = (Vec::new(), None);
        loop {
            request.page_size = page_size(limit, rows.len() + held.len());
            let page = client.list_runs(request.clone()).await?;
            let now = page.read.and_then(|read| read.time);
            for run in &page.runs {
                let zone = match &zone {
                    Some(zone) => zone,
                    None => &*zone.insert(zone_of(global, &client, &run.job_id).await),
                };
                let row = run_row(run, zone, now);
                if newest_first == self.newest { rows.push(&row)? } else { held.push(row) }
            }
            if !wants_more(limit, rows.len() + held.len(), &page.next_page_token) {
                break;
            }
            request.page_token = page.next_page_token;
        }
        self.limit.truncate(&mut held);
        held.iter().rev().try_for_each(|row| rows.push(row))?;
        Ok(rows.print()?)
    }
}

/// Looks up the time zone of a job, which only tables show.
async fn zone_of(global: &GlobalOptions, client: &JobClient, job_id: &str) -> JobZone {
    let is_table = matches!(global.output, Format::Table | Format::Wide);
    let job = if is_table { details::find_job(client, job_id).await } else { None };
    JobZone::of(&job.and_then(|job| job.spec).unwrap_or_default())
}

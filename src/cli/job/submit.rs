//! `raftsman job submit`, which has a flag for every field of a job.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use clap::ValueEnum;
use serde_json::json;

use super::super::GlobalOptions;
use super::super::common::connect::{jobs, random_request_id};
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::json::enum_name;
use super::super::common::output::{Row, Shape, column, print_stderr};
use super::super::common::time_args::TypedTime;
use super::super::cron::{Dst, ZONE_DEFAULT, explain};
use super::super::job_files::read_job_file;
use super::NODE_GROUP_DEFAULT;
use super::metadata_flags::MetadataFlags;
use super::wait::Waiter;
use super::workflow_flags::{WorkflowFlags, require_support};
use crate::client::SubmitOutcome;
use crate::domain::{DstRule, Millis, limits};
use crate::protocol::{duration, pb, timestamp};

/// The arguments and groups of arguments that cannot be combined with `--file`.
const SET_BY_FILE: [&str; 19] = [
    "kind",
    "node_group",
    "priority",
    "schedule",
    "tz",
    "dst",
    "count",
    "first",
    "allow_overlap",
    "misfire",
    "misfire_after",
    "retries",
    "backoff",
    "jitter",
    "timeout",
    "start_deadline",
    "feedback",
    "MetadataFlags",
    "WorkflowFlags",
];

/// Submit a job
///
/// Without a schedule, the job runs as soon as a TaskTracker in its node group has a free slot.
/// Automatic retries of the request are idempotent. To rerun the command safely yourself, pass
/// --request-id.
///
/// With --file, the job is read from a YAML or JSON file, which can define steps; see `raftsman
/// help workflows`. The flags for the task id, payload, params and --on-conflict override the file.
///
/// Examples:
///   raftsman job submit echo --payload '{"hi":1}' --wait
///   raftsman job submit order.ship -g trade --payload-file order.json --retries 5 --backoff 1s..1h
///   raftsman job submit report --cron '0 0 2 * * ?' --tz Asia/Shanghai --misfire skip
///   raftsman job submit -f close.yaml --param month=2031-04 --wait
///   raftsman job submit reindex --shards 16 --parallel 4 --label disk=ssd
///   raftsman job submit ping --every 30s --count 10
///   raftsman job submit cleanup --in 5m --timeout 90s
///   raftsman job submit order.ship --feedback shop
///   raftsman job submit report --secret-param db-password=@/etc/reports/db-password
///   echo 'df -h' | raftsman job submit sh --payload-file - --wait
///   raftsman job submit report --task-id daily --fail-store /var/lib/report/failstore
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Submit {
    /// Job kind, which selects the runner on the TaskTracker
    #[arg(required_unless_present = "file")]
    kind: Option<String>,
    /// Read the job from this YAML or JSON file
    #[arg(short, long, value_name = "FILE", conflicts_with_all = SET_BY_FILE)]
    file: Option<PathBuf>,
    /// Node group whose TaskTrackers may run the job
    #[arg(short = 'g', long, value_name = "GROUP", default_value = NODE_GROUP_DEFAULT)]
    node_group: String,
    /// Your own id for the job, unique among the node group's active jobs. Default: generated
    #[arg(long, value_name = "TASK_ID", allow_negative_numbers = true)]
    task_id: Option<String>,

    /// Payload as text
    #[arg(long, value_name = "TEXT", allow_negative_numbers = true, conflicts_with = "payload_file")]
    payload: Option<String>,
    /// Read the payload from a file, or from stdin with `-`
    #[arg(long, value_name = "FILE")]
    payload_file: Option<PathBuf>,
    /// Media type of the payload. Default: application/json if the payload is valid JSON
    #[arg(long, value_name = "TYPE")]
    content_type: Option<String>,
    /// String parameter; repeatable
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = name_and_value)]
    params: Vec<(String, String)>,
    /// Secret parameter, revealed only to the TaskTracker that runs the job. The value is read from FILE, or
    /// from the environment variable NAME; repeatable
    #[arg(long = "secret-param", value_name = "NAME[=@FILE]", value_parser = secret_param)]
    secret_params: Vec<(String, String)>,
    /// Priority; lower numbers run first
    #[arg(long, allow_negative_numbers = true, default_value_t = crate::domain::PRIORITY_DEFAULT)]
    priority: i32,

    /// Run on this cron schedule; see `raftsman cron preview`
    #[arg(long, value_name = "EXPR", group = "schedule")]
    cron: Option<String>,
    /// Time zone for --cron (default: UTC), or for --at and --first (default: local): an IANA name, or an
    /// offset such as GMT+8
    #[arg(long, value_name = "ZONE", requires = "schedule")]
    tz: Option<String>,
    /// How --cron handles daylight saving changes
    #[arg(long, value_enum, ignore_case = true, default_value_t, requires = "cron")]
    dst: Dst,
    /// Run repeatedly at this interval, such as 30s
    #[arg(long, value_name = "DURATION", group = "schedule")]
    every: Option<Millis>,
    /// Total number of runs with --every. Default: unlimited
    #[arg(long, value_name = "COUNT", requires = "every", allow_negative_numbers = true)]
    count: Option<i64>,
    /// Time of the first run with --every. Default: now
    #[arg(long, value_name = "TIME", requires = "every")]
    first: Option<TypedTime>,
    /// Run once at this time or later, such as 2031-04-05T06:07:08Z
    #[arg(long, value_name = "TIME", group = "schedule")]
    at: Option<TypedTime>,
    /// Run once after this delay, such as 5m
    #[arg(long = "in", value_name = "DURATION", group = "schedule")]
    delay: Option<Millis>,
    /// Start a run even if an earlier run of the job is executing or waiting for a retry
    #[arg(long)]
    allow_overlap: bool,
    /// Policy for missed occurrences: run-once-late, skip or catch-up=N. catch-up=N starts N runs at once, so
    /// it requires --allow-overlap
    #[arg(long, value_name = "POLICY", value_parser = misfire, default_value = "run-once-late")]
    misfire: Misfire,
    /// How late an occurrence may be before it counts as missed
    #[arg(long, value_name = "DURATION", default_value = "60s")]
    misfire_after: Millis,

    /// Maximum number of retries after EXECUTE_LATER or EXECUTE_EXCEPTION
    #[arg(long, value_name = "COUNT", default_value_t = 0, allow_negative_numbers = true)]
    retries: i32,
    /// Delay before a retry: fixed (30s), or exponential between two bounds (1s..1h)
    #[arg(long, value_name = "DURATION[..DURATION]", value_parser = backoff, default_value = "30s")]
    backoff: Backoff,
    /// Maximum random reduction of an exponential backoff delay, from 0 to 100 percent
    #[arg(long, value_name = "PERCENT", default_value_t = 20, allow_negative_numbers = true)]
    jitter: i32,
    /// Stop an execution that runs longer than this
    #[arg(long, value_name = "DURATION")]
    timeout: Option<Millis>,
    /// Skip a run that has not started this long after it was due
    #[arg(long, value_name = "DURATION")]
    start_deadline: Option<Millis>,
    /// Action to take if an active job in the node group has the same task id
    #[arg(long, value_enum, ignore_case = true, default_value_t)]
    on_conflict: OnConflict,
    /// Deliver each run's result to a JobClient in this node group; see `raftsman feedback`
    #[arg(long, value_name = "GROUP")]
    feedback: Option<String>,
    /// W3C trace context to pass to the runner
    #[arg(long, value_name = "HEADER", env = "TRACEPARENT", hide_env_values = true)]
    traceparent: Option<String>,

    #[command(flatten)]
    metadata: MetadataFlags,
    #[command(flatten)]
    workflow: WorkflowFlags,

    /// Idempotency key: for 24 hours, a request with the same key returns the original response
    #[arg(long, value_name = "NAME")]
    request_id: Option<String>,
    /// Use this directory as a FailStore: send previously saved jobs first, and save this job if no
    /// JobTracker responds within --request-timeout. Exits 9 if the job was saved; see `raftsman fail-store`
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "request_id")]
    fail_store: Option<PathBuf>,
    /// Wait for the job to finish; exits 7 if it does not succeed
    #[arg(long)]
    wait: bool,
    /// Time limit for --wait. Default: no limit
    #[arg(long, value_name = "DURATION", requires = "wait")]
    wait_timeout: Option<Millis>,
    /// With --wait, write only the result to stdout, as raw bytes
    #[arg(long, requires = "wait")]
    raw: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum OnConflict {
    /// Keep the existing job and report EXISTS
    #[default]
    Ignore,
    /// Replace the existing job with a new revision
    Replace,
    /// Reject the submission
    Reject,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Misfire {
    RunOnceLate,
    Skip,
    CatchUp(i32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Backoff {
    Fixed(Millis),
    Exponential(Millis, Millis),
}

/// Parses `NAME=@FILE`, or `NAME` to read an environment variable. A literal value is rejected because it
/// would be visible in the process list.
pub(super) fn secret_param(text: &str) -> Result<(String, String), String> {
    let Some((name, from)) = text.split_once('=') else {
        let value = std::env::var(text).map_err(|_| {
            "no environment variable has this name; use NAME=@FILE to read the value from a file".to_owned()
        })?;
        return Ok((text.into(), value));
    };
    let path = from
        .strip_prefix('@')
        .ok_or("a literal value would be visible to other users; put it in a file and use NAME=@FILE")?;
    let value = std::fs::read_to_string(path).map_err(|error| format!("{path}: {error}"))?;
    // Remove the trailing newline that editors add.
    let value = value.strip_suffix('\n').unwrap_or(&value);
    Ok((name.into(), value.strip_suffix('\r').unwrap_or(value).into()))
}

/// Returns the payload of `--payload` or `--payload-file`, or `None` if neither was given.
pub(super) fn read_payload(text: Option<String>, file: Option<PathBuf>) -> Result<Option<Bytes>, Failure> {
    let Some(path) = file else { return Ok(text.map(Bytes::from)) };
    // Reading one byte past the limit detects an oversized payload without reading all of it.
    let at_most = u64::try_from(limits::PAYLOAD_BYTES_MAX + 1).expect("1 MiB fits in a u64");
    let mut bytes = Vec::new();
    let read = match path.as_os_str() == "-" {
        true => std::io::stdin().lock().take(at_most).read_to_end(&mut bytes),
        false => std::fs::File::open(&path).and_then(|file| file.take(at_most).read_to_end(&mut bytes)),
    };
    read.map_err(|error| Failure::usage("--payload-file", format!("{}: {error}", path.display())))?;
    if bytes.len() > limits::PAYLOAD_BYTES_MAX {
        return Err(Failure::usage(
            "--payload-file",
            format!("is larger than {} bytes", limits::PAYLOAD_BYTES_MAX),
        ));
    }
    Ok(Some(bytes.into()))
}

pub(super) fn name_and_value(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.into(), value.into()))
}

pub(super) fn misfire(text: &str) -> Result<Misfire, String> {
    let text = text.to_ascii_lowercase().replace('_', "-");
    match text.split_once('=') {
        None if text == "run-once-late" => Ok(Misfire::RunOnceLate),
        None if text == "skip" => Ok(Misfire::Skip),
        Some(("catch-up", count)) => {
            count.parse().map(Misfire::CatchUp).map_err(|_| "catch-up=N needs a number".into())
        }
        None | Some(_) => Err("expected run-once-late, skip or catch-up=N".into()),
    }
}

pub(super) fn backoff(text: &str) -> Result<Backoff, String> {
    match text.split_once("..") {
        Some((initial, max)) => Ok(Backoff::Exponential(initial.parse()?, max.parse()?)),
        None => text.parse().map(Backoff::Fixed),
    }
}

impl Submit {
    pub(super) async fn run(mut self, global: &GlobalOptions) -> CommandResult {
        let payload = self.take_payload()?;
        let waiter = self.wait.then_some(Waiter { global, timeout: self.wait_timeout, raw: self.raw });
        if let Some(directory) = self.fail_store.take() {
            return submit_or_save(global, self.into_job(payload)?, &directory, waiter).await;
        }
        let request_id = self.request_id.clone().unwrap_or_else(random_request_id);
        let job = self.into_job(payload)?;
        let (task_id, schedule) = (job.task_id.clone(), job.schedule.clone());

        let client = global.connect.client().await?;
        client.require_metadata_support(std::slice::from_ref(&job)).await?;
        require_support(&client, &job).await?;
        let idempotency = Some(pb::Idempotency { request_id, ..Default::default() });
        let request = pb::SubmitRequest { jobs: vec![job], idempotency };
        let response = client.call(request, async |via, request| jobs(via).submit(request).await).await?;
        let committed = response.committed.unwrap_or_default();
        let result = response.results.into_iter().next().unwrap_or_default();
        if let Some(rejection) = result.refusal {
            return Err(parse_error(rejection));
        }
        let outcome = enum_name(result.outcome().as_str_name(), "SUBMIT_OUTCOME_");
        explain_schedule(schedule.as_ref(), outcome);
        if let Some(waiter) = waiter {
            print_stderr(format!("job {} {}, waiting", result.job_id, outcome.to_lowercase()));
            return waiter.wait_for(&client, &result.job_id).await;
        }
        let submitted = Submitted {
            job_id: &result.job_id,
            task_id: &task_id,
            outcome,
            revision: result.revision,
            unchanged: result.unchanged,
            log_index: committed.log_index,
            replayed: committed.replayed,
        };
        submitted.print(global)
    }

    fn take_payload(&mut self) -> Result<Option<Bytes>, Failure> {
        read_payload(self.payload.take(), self.payload_file.take())
    }

    /// Builds the job from the file or the flags, and then applies the flags that are allowed with both.
    fn into_job(self, payload: Option<Bytes>) -> Result<pb::Job, Failure> {
        let mut job = match &self.file {
            Some(path) => read_job_file(path).map_err(|problem| Failure::usage("--file", problem))?,
            None => self.job_of_flags()?,
        };
        if let Some(task_id) = self.task_id {
            job.task_id = task_id;
        } else if job.task_id.is_empty() {
            // A retry with the same request id must be identical, so the task id defaults to the request id
            // instead of a random value.
            job.task_id = self.request_id.unwrap_or_else(random_request_id);
        }
        if job.node_group.is_empty() {
            job.node_group = self.node_group;
        }
        if let Some(payload) = payload {
            let is_json = serde_json::from_slice::<serde_json::Value>(&payload).is_ok();
            job.content_type = if is_json { "application/json" } else { "" }.into();
            job.payload = payload;
        }
        if let Some(content_type) = self.content_type {
            job.content_type = content_type;
        }
        job.params.extend(self.params);
        job.secret_params.extend(self.secret_params);
        if self.on_conflict != OnConflict::default() || job.on_conflict() == pb::OnConflict::Unspecified {
            job.on_conflict = pb::OnConflict::from(self.on_conflict).into();
        }
        if let Some(traceparent) = self.traceparent {
            job.trace = Some(pb::TraceContext { traceparent, tracestate: String::new() });
        }
        Ok(job)
    }

    fn job_of_flags(&self) -> Result<pb::Job, Failure> {
        let job = pb::Job {
            kind: self.kind.clone().unwrap_or_default(),
            priority: Some(self.priority),
            schedule: self.schedule()?,
            retry: Some(self.retry()),
            run_timeout: self.timeout.map(duration),
            start_deadline: self.start_deadline.map(duration),
            rely_on_previous_cycle: Some(!self.allow_overlap),
            misfire: Some(pb::MisfirePolicy { policy: Some(self.misfire.into()) }),
            misfire_after: Some(duration(self.misfire_after)),
            need_feedback: self.feedback.is_some(),
            submit_node_group: self.feedback.clone().unwrap_or_default(),
            ..pb::Job::default()
        };
        Ok(self.workflow.applied_to(self.metadata.applied_to(job)))
    }

    fn schedule(&self) -> Result<Option<pb::job::Schedule>, Failure> {
        let resolve = |time: Option<TypedTime>, flag| {
            time.map(|time| time.resolve(flag, self.tz.as_deref()).map(timestamp)).transpose()
        };
        if let Some(expression) = self.cron.clone() {
            let dst = pb::DstRule::from(DstRule::from(self.dst)).into();
            let time_zone = self.tz.clone().unwrap_or_else(|| ZONE_DEFAULT.into());
            return Ok(Some(pb::job::Schedule::Cron(pb::CronSchedule { expression, time_zone, dst })));
        }
        if let Some(every) = self.every {
            let (interval, first_time) = (Some(duration(every)), resolve(self.first, "--first")?);
            let repeat = pb::RepeatSchedule { interval, count: self.count, first_time };
            return Ok(Some(pb::job::Schedule::Repeat(repeat)));
        }
        let at = resolve(self.at, "--at")?.map(pb::job::Schedule::TriggerTime);
        Ok(at.or_else(|| self.delay.map(|delay| pb::job::Schedule::TriggerDelay(duration(delay)))))
    }

    fn retry(&self) -> pb::RetryPolicy {
        let backoff = match self.backoff {
            Backoff::Fixed(delay) => pb::retry_policy::Backoff::Fixed(duration(delay)),
            Backoff::Exponential(initial, max) => {
                pb::retry_policy::Backoff::Exponential(pb::ExponentialBackoff {
                    initial: Some(duration(initial)),
                    max: Some(duration(max)),
                    jitter_percent: self.jitter,
                })
            }
        };
        pb::RetryPolicy { retries_max: self.retries, backoff: Some(backoff) }
    }
}

impl From<OnConflict> for pb::OnConflict {
    fn from(on_conflict: OnConflict) -> pb::OnConflict {
        match on_conflict {
            OnConflict::Ignore => pb::OnConflict::Ignore,
            OnConflict::Replace => pb::OnConflict::Replace,
            OnConflict::Reject => pb::OnConflict::Reject,
        }
    }
}

impl From<Misfire> for pb::misfire_policy::Policy {
    fn from(misfire: Misfire) -> pb::misfire_policy::Policy {
        match misfire {
            Misfire::RunOnceLate => pb::misfire_policy::Policy::RunOnceLate(pb::RunOnceLate {}),
            Misfire::Skip => pb::misfire_policy::Policy::Skip(pb::SkipMissed {}),
            Misfire::CatchUp(count) => pb::misfire_policy::Policy::CatchUp(count),
        }
    }
}

/// Prints a cron schedule in words, unless an existing job kept its own.
fn explain_schedule(schedule: Option<&pb::job::Schedule>, outcome: &str) {
    if let Some(pb::job::Schedule::Cron(cron)) = schedule
        && outcome != "EXISTS"
    {
        explain(&cron.expression, &cron.time_zone);
    }
}

/// The outcome of a submission, as it is printed.
struct Submitted<'a> {
    job_id: &'a str,
    task_id: &'a str,
    outcome: &'a str,
    revision: u64,
    unchanged: bool,
    log_index: u64,
    replayed: bool,
}

impl Submitted<'_> {
    fn print(&self, global: &GlobalOptions) -> CommandResult {
        let Submitted { job_id, task_id, outcome, revision, unchanged, log_index, replayed } = *self;
        if unchanged {
            print_stderr(format_args!("job {job_id} already has this specification; nothing changed"));
        }
        let columns = [column("JOB"), column("TASK_ID"), column("OUTCOME"), column("REVISION")];
        let row = Row {
            id: job_id.into(),
            cells: vec![job_id.into(), task_id.into(), outcome.into(), revision.to_string()],
            json: json!({
                "job_id": job_id, "task_id": task_id, "outcome": outcome, "revision": revision,
                "unchanged": unchanged, "log_index": log_index, "replayed": replayed,
            }),
        };
        Ok(global.output().print(Shape::One, &columns, &[row])?)
    }
}

/// Submits through a FailStore: the job is sent after any previously saved jobs, and is saved if no
/// JobTracker responds.
async fn submit_or_save(
    global: &GlobalOptions,
    job: pb::Job,
    directory: &Path,
    waiter: Option<Waiter<'_>>,
) -> CommandResult {
    let (task_id, schedule) = (job.task_id.clone(), job.schedule.clone());
    let client = global.connect.client_with_fail_store(directory)?;
    let job = client.submit_job(job).await?;
    let outcome = match job.outcome() {
        SubmitOutcome::Accepted => "ACCEPTED",
        SubmitOutcome::Exists => "EXISTS",
        SubmitOutcome::Replaced => "REPLACED",
        SubmitOutcome::SavedLocally => "SAVED_LOCALLY",
    };
    explain_schedule(schedule.as_ref(), outcome);
    let saved = job.outcome() == SubmitOutcome::SavedLocally;
    if let Some(waiter) = waiter.filter(|_| !saved) {
        print_stderr(format!("job {} {}, waiting", job.id(), outcome.to_lowercase()));
        return waiter.wait_for(&client, job.id()).await;
    }
    let (revision, log_index, replayed) = (job.revision(), job.log_index(), job.replayed());
    Submitted {
        job_id: job.id(),
        task_id: &task_id,
        outcome,
        revision,
        unchanged: job.unchanged(),
        log_index,
        replayed,
    }
    .print(global)?;
    if !saved {
        return Ok(());
    }
    let shown = directory.display();
    print_stderr(format!(
        "the cluster is unreachable or busy, so the job was saved in {shown}; the next submit \
         with this FailStore, or `raftsman fail-store replay {shown}`, will send it"
    ));
    Err(Failure::SavedLocally)
}

/// Converts the rejection of the batch's only job into the command's failure.
fn parse_error(rejection: pb::Refusal) -> Failure {
    use crate::client::ClientError;
    use crate::domain::FieldError;
    use crate::protocol::{Reason, RpcError};
    let reason = Reason::from_wire(&rejection.reason).unwrap_or(Reason::Internal);
    let violations =
        rejection.violations.into_iter().map(|violation| FieldError::new(violation.field, violation.problem));
    let rpc_error =
        RpcError { violations: violations.collect(), ..RpcError::not_applied(reason, rejection.message) };
    ClientError::Refused(rpc_error).into()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::domain::Timestamp;

    #[derive(Parser)]
    struct TestCli {
        #[command(flatten)]
        submit: Submit,
    }

    fn job(line: &[&str]) -> pb::Job {
        let line = ["submit"].iter().chain(line);
        let mut submit = TestCli::try_parse_from(line).unwrap_or_else(|error| panic!("{error}")).submit;
        let payload = submit.take_payload().expect("the payload can be read");
        submit.into_job(payload).expect("the times can be read")
    }

    fn parse_error(line: &[&str]) -> String {
        let line = ["submit"].iter().chain(line);
        let error = TestCli::try_parse_from(line).err().expect("the command line is invalid").to_string();
        error.lines().next().unwrap_or_default().to_owned()
    }

    #[test]
    fn omitted_flags_use_the_domain_defaults() {
        let received = Timestamp::from_millis(1_000);
        let spec =
            crate::protocol::parse_job(job(&["echo", "--task-id", "t"]), received).expect("the job is valid");
        let group = crate::domain::NodeGroup::new(NODE_GROUP_DEFAULT).unwrap();
        let (task, kind) =
            (crate::domain::TaskId::new("t").unwrap(), crate::domain::Kind::new("echo").unwrap());
        assert_eq!(spec, crate::domain::JobSpec::new(group, task, kind));
    }

    #[test]
    fn every_flag_reaches_its_field() {
        let line = [
            "order.ship",
            "-g",
            "trade",
            "--task-id",
            "t1",
            "--payload",
            "{\"x\":1}",
            "--param",
            "a=1=2",
            "--priority",
            "-5",
            "--cron",
            "0 0 2 * * ?",
            "--tz",
            "Asia/Shanghai",
            "--dst",
            "shift-both",
            "--allow-overlap",
            "--misfire",
            "catch-up=3",
            "--misfire-after",
            "5m",
            "--retries",
            "4",
            "--backoff",
            "1s..1h",
            "--jitter",
            "0",
            "--timeout",
            "90s",
            "--start-deadline",
            "2h",
            "--on-conflict",
            "replace",
            "--traceparent",
            "00-ab-cd-01",
            "--feedback",
            "shop",
        ];
        let received = Timestamp::from_millis(1_000);
        let spec = crate::protocol::parse_job(job(&line), received).expect("the job is valid");
        expect_test::expect![[r#"
            JobSpec {
                task_id: t1,
                node_group: trade,
                kind: order.ship,
                content_type: application/json,
                payload: b"{\"x\":1}",
                params: {
                    "a": "1=2",
                },
                priority: -5,
                schedule: Cron(
                    CronSchedule {
                        expression: "0 0 2 * * ?",
                        time_zone: "Asia/Shanghai",
                        dst: ShiftBoth,
                    },
                ),
                retry: RetryPolicy {
                    retries_max: 4,
                    backoff: Exponential {
                        initial: Millis(
                            1000,
                        ),
                        max: Millis(
                            3600000,
                        ),
                        jitter_percent: 0,
                    },
                },
                run_timeout: Some(
                    Millis(
                        90000,
                    ),
                ),
                start_deadline: Some(
                    Millis(
                        7200000,
                    ),
                ),
                rely_on_previous_cycle: false,
                misfire: CatchUp(
                    3,
                ),
                misfire_after: Millis(
                    300000,
                ),
                on_conflict: Replace,
                submit_node_group: Some(
                    shop,
                ),
                need_feedback: true,
                trace: Some(
                    TraceContext {
                        traceparent: "00-ab-cd-01",
                        tracestate: "",
                    },
                ),
                secret_params: {},
                submitted_by: "",
                extension: {},
            }
        "#]]
        .assert_eq(&format!("{spec:#?}\n"));
    }

    #[test]
    fn flags_that_define_the_job_conflict_with_a_file() {
        for flag in ["echo", "--every=1s", "--retries=1", "--owner=ops", "--shards=2"] {
            let error = parse_error(&["-f", "job.yaml", flag]);
            assert!(error.contains("cannot be used with"), "{flag}: {error}");
        }
    }

    #[test]
    fn schedule_flags_are_mutually_exclusive() {
        use pb::job::Schedule;
        assert!(matches!(job(&["k", "--in", "5s"]).schedule, Some(Schedule::TriggerDelay(_))));
        assert!(matches!(
            job(&["k", "--at", "2031-04-05T06:07:08Z"]).schedule,
            Some(Schedule::TriggerTime(_))
        ));
        assert!(matches!(job(&["k", "--every", "1s", "--count", "3"]).schedule, Some(Schedule::Repeat(_))));
        let both = parse_error(&["k", "--every", "1s", "--in", "5s"]);
        assert!(both.contains("cannot be used with"), "{both}");
        assert!(
            parse_error(&["k", "--tz", "UTC"]).contains("required arguments"),
            "{}",
            parse_error(&["k", "--tz", "UTC"])
        );
        let count = parse_error(&["k", "--count", "3"]);
        assert!(count.contains("required arguments"), "{count}");
    }

    #[test]
    fn payload_is_read_from_a_file_and_json_is_detected() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), b"[1, 2]").unwrap();
        let path = file.path().to_str().unwrap();
        let from_file = job(&["k", "--payload-file", path]);
        assert_eq!(
            (from_file.payload.as_ref(), from_file.content_type.as_str()),
            (&b"[1, 2]"[..], "application/json")
        );
        assert_eq!(job(&["k", "--payload", "df -h"]).content_type, "");
        std::fs::write(file.path(), vec![0; limits::PAYLOAD_BYTES_MAX + 1]).unwrap();
        let mut large = TestCli::try_parse_from(["submit", "k", "--payload-file", path]).unwrap().submit;
        let failure = large.take_payload().expect_err("the payload is too large");
        assert!(
            failure.message().contains("--payload-file: is larger than 1048576 bytes"),
            "{}",
            failure.message()
        );
    }

    #[test]
    fn invalid_values_are_rejected_with_the_expected_format() {
        let lines: [&[&str]; 5] = [
            &["k", "--param", "novalue"],
            &["k", "--misfire", "sometimes"],
            &["k", "--backoff", "soon"],
            &["k", "--at", "tomorrow"],
            &["k", "--on-conflict", "merge"],
        ];
        let errors: Vec<String> = lines.iter().map(|line| parse_error(line)).collect();
        expect_test::expect![[r#"
            error: invalid value 'novalue' for '--param <NAME=VALUE>': expected NAME=VALUE
            error: invalid value 'sometimes' for '--misfire <POLICY>': expected run-once-late, skip or catch-up=N
            error: invalid value 'soon' for '--backoff <DURATION[..DURATION]>': "soon" is not a duration such as 250ms, 10s, 5m, 2h or 7d
            error: invalid value 'tomorrow' for '--at <TIME>': "tomorrow" is not an RFC 3339 time such as 2031-04-05T06:07:08Z, or 2031-04-05T06:07 in the local time zone
            error: invalid value 'merge' for '--on-conflict <ON_CONFLICT>'"#]].assert_eq(&errors.join("\n"));
    }
}

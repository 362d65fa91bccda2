//! Converts a submitted job into a [`JobSpec`] and back. This is the only place where a submitted job is
//! parsed.
//!
//! All violations are collected and named by their field paths in the protocol. Only the syntax of a cron
//! expression is checked later, because the SDK does not include the calendar.

use std::collections::BTreeSet;

use raftsman_domain::extension::{JobExtension, Sparse};
use raftsman_domain::workflow::WORKFLOW_KIND;
use raftsman_domain::{
    Backoff, CloseFailures, ContentType, CronSchedule, DstRule, FieldError, JobSpec, Kind, Millis,
    MisfirePolicy, NodeGroup, NotifyPolicy, OnConflict, Owner, PRIORITY_DEFAULT, RepeatSchedule, ReportOn,
    RetryPolicy, RunFailure, RunFailureCause, Schedule, SecretParams, Tag, TaskId, Timestamp, TraceContext,
    limits,
};

use super::convert::{octet_stream, read_enum};
use super::workflow::{extension_to_pb, take_extension, uses_workflow_fields};
use super::{duration, gate, pb, read_duration, read_timestamp, timestamp};

/// The default cap of an exponential backoff: one hour.
const BACKOFF_CAP_DEFAULT: Millis = Millis::from_secs(3600);

/// Validates and converts a submitted job. A relative trigger counts from `received_at`, the time on the
/// receiver's clock.
///
/// # Errors
/// One violation for each invalid field, named by its path in the protocol.
#[deny(unused_variables, reason = "every field must be converted")]
pub fn parse_job(mut job: pb::Job, received_at: Timestamp) -> Result<JobSpec, Vec<FieldError>> {
    let mut violations = Violations(Vec::new());
    if job.kind.is_empty() && !job.steps.is_empty() {
        job.kind = WORKFLOW_KIND.to_owned();
    }
    let mut extension = Sparse::<JobExtension>::default();
    if uses_workflow_fields(&job) {
        extension = take_extension(&mut job, &mut violations).into();
    }
    if gate::has_own_gate_fields(&job) {
        gate::read_fields(&mut job, &mut extension, &mut violations);
    }
    let has_level_8_fields = uses_level_8_fields(&job);
    let has_fixed_delay = job.has_fixed_delay();
    let continues = job.on_conflict() == pb::OnConflict::Continue;
    let counts_runs = job.counts_runs();
    let pb::Job {
        task_id,
        node_group,
        kind,
        content_type,
        payload,
        params,
        priority,
        retry,
        run_timeout,
        start_deadline,
        rely_on_previous_cycle,
        misfire,
        misfire_after,
        on_conflict,
        need_feedback,
        submit_node_group,
        trace,
        secret_params,
        description,
        owner,
        tags,
        notify,
        schedule,
        on_demand,
        at_most_once,
        secret_payload,
        payload_withheld,
        close_failures,
        failure_handler,
        reclaims_max,
        // `take_extension` and `gate::read_fields` have read the remaining fields.
        steps: _,
        on_failure: _,
        parallel: _,
        tolerate: _,
        labels: _,
        sticky_key: _,
        may_spawn: _,
        gate: _,
        debounce: _,
        start_time: _,
        end_time: _,
        spread: _,
        sharding: _,
    } = job;
    let content_type =
        if content_type.is_empty() { Ok(octet_stream()) } else { ContentType::new(content_type) };
    let placeholder = "placeholder for an invalid name";
    let submit_node_group = Some(submit_node_group).filter(|group| !group.is_empty());
    let submit_node_group = submit_node_group.map(|group| {
        let parsed = NodeGroup::new(group)
            .map_err(|violations| FieldError { field: "submit_node_group".into(), ..violations });
        violations.unwrap_or_record(parsed, || {
            NodeGroup::new(placeholder).expect("the placeholder is a valid name")
        })
    });
    let has_schedule = schedule.is_some();
    let mut spec = JobSpec {
        task_id: violations.unwrap_or_record(TaskId::new(task_id), || {
            TaskId::new(placeholder).expect("the placeholder is a valid name")
        }),
        node_group: violations.unwrap_or_record(NodeGroup::new(node_group), || {
            NodeGroup::new(placeholder).expect("the placeholder is a valid name")
        }),
        kind: violations.unwrap_or_record(Kind::new(kind), || {
            Kind::new(placeholder).expect("the placeholder is a valid name")
        }),
        content_type: violations.unwrap_or_record(content_type, octet_stream),
        payload,
        params,
        secret_params: SecretParams::new(secret_params),
        submitted_by: String::new(),
        extension: {
            if has_level_8_fields {
                extension.description = description;
                extension.owner = self::owner(owner, &mut violations);
                extension.tags = self::tags(&tags, &mut violations);
                extension.notify =
                    notify.map(|notify| notify_policy(notify, &mut violations)).unwrap_or_default();
                let finish_within = notify.and_then(|notify| notify.finish_within);
                extension.finish_within = violations.parse_duration("notify.finish_within", finish_within);
                extension.report_on = report_on(notify.and_then(|notify| notify.report_on), &mut violations);
            }
            extension
        },
        priority: priority.unwrap_or(PRIORITY_DEFAULT),
        schedule: self::schedule(schedule, received_at, &mut violations),
        retry: retry.map(|retry| retry_policy(retry, &mut violations)).unwrap_or_default(),
        run_timeout: violations.parse_duration("run_timeout", run_timeout),
        start_deadline: violations.parse_duration("start_deadline", start_deadline),
        rely_on_previous_cycle: rely_on_previous_cycle.unwrap_or(true),
        misfire: self::misfire(misfire, &mut violations),
        misfire_after: violations
            .parse_duration("misfire_after", misfire_after)
            .unwrap_or(Millis::from_secs(60)),
        on_conflict: self::on_conflict(on_conflict, &mut violations),
        submit_node_group,
        need_feedback,
        trace: trace.map(|t| TraceContext { traceparent: t.traceparent, tracestate: t.tracestate }),
    };
    if on_demand.unwrap_or_default() {
        spec.extension.on_demand = true;
        if !has_schedule {
            spec.schedule = Schedule::NEVER_DUE;
        }
    }
    if at_most_once == Some(true) {
        spec.extension.at_most_once = true;
    }
    if secret_payload == Some(true) {
        spec.extension.secret_payload = true;
    }
    if self::close_failures(close_failures, &mut violations) == CloseFailures::OnSuccess {
        spec.extension.close_failures = CloseFailures::OnSuccess;
    }
    if let Some(kind) = failure_handler.filter(|kind| !kind.is_empty()) {
        let parsed = Kind::new(kind).map_err(|error| FieldError::new("failure_handler", error.problem));
        spec.extension.failure_handler = violations.unwrap_or_record(parsed.map(Some), || None);
    }
    if let Some(count) = reclaims_max {
        spec.extension.reclaims_max = u32::try_from(count).ok();
        if count < 0 {
            violations
                .add("reclaims_max", format!("is {count}; must be between 0 and {}", limits::RECLAIMS_MAX));
        }
    }
    if continues && matches!(spec.schedule, Schedule::Repeat(_)) && !spec.is_on_demand() {
        spec.extension.keeps_position = true;
    }
    if has_fixed_delay {
        spec.extension.fixed_delay = true;
    }
    match counts_runs {
        Some(true) => spec.extension.count_runs = true,
        Some(false) => spec.extension.counts_skipped = true,
        None => {}
    }
    violations.0.extend(spec.check().err().unwrap_or_default().into_iter().map(with_protocol_path));
    if payload_withheld == Some(true) {
        violations.0.push(super::secret_payload::nothing_stored());
    } else {
        violations.0.extend(spec.request_errors());
    }
    if violations.0.is_empty() { Ok(spec) } else { Err(violations.0) }
}

/// Returns whether the job has a description, an owner, tags or a notify policy.
pub fn uses_level_8_fields(job: &pb::Job) -> bool {
    !job.description.is_empty() || !job.owner.is_empty() || !job.tags.is_empty() || job.notify.is_some()
}

/// The violations found so far. An invalid field is replaced by a valid placeholder, so that validation can
/// continue.
pub(super) struct Violations(pub(super) Vec<FieldError>);

impl Violations {
    pub(super) fn add(&mut self, field: &'static str, problem: impl Into<String>) {
        self.0.push(FieldError::new(field, problem));
    }

    pub(super) fn unwrap_or_record<T>(
        &mut self,
        parsed: Result<T, FieldError>,
        placeholder: impl FnOnce() -> T,
    ) -> T {
        parsed.unwrap_or_else(|violation| {
            self.0.push(violation);
            placeholder()
        })
    }

    pub(super) fn parse_duration(
        &mut self,
        field: &'static str,
        value: Option<prost_types::Duration>,
    ) -> Option<Millis> {
        let parsed = read_duration(value?).map_err(|problem| FieldError::new(field, problem));
        Some(self.unwrap_or_record(parsed, || Millis::new(1)))
    }

    fn parse_timestamp(&mut self, field: &'static str, at: prost_types::Timestamp) -> Timestamp {
        let parsed = read_timestamp(at).map_err(|problem| FieldError::new(field, problem));
        self.unwrap_or_record(parsed, || Timestamp::ZERO)
    }
}

/// Translates the domain's names for backoff fields into protocol paths, which include the kind of backoff.
fn with_protocol_path(violation: FieldError) -> FieldError {
    let field = match violation.field.rsplit_once("retry.") {
        Some((step, "delay")) => format!("{step}retry.fixed"),
        Some((step, name @ ("initial" | "max" | "jitter_percent"))) => {
            format!("{step}retry.exponential.{name}")
        }
        Some(_) | None => return violation,
    };
    FieldError::new(field, violation.problem)
}

fn schedule(
    schedule: Option<pb::job::Schedule>,
    received_at: Timestamp,
    violations: &mut Violations,
) -> Schedule {
    match schedule {
        None | Some(pb::job::Schedule::RealTime(pb::RealTime {})) => Schedule::RealTime,
        Some(pb::job::Schedule::TriggerTime(at)) => {
            Schedule::TriggerTime(violations.parse_timestamp("trigger_time", at))
        }
        Some(pb::job::Schedule::TriggerDelay(delay)) => {
            // A negative delay was computed from a time in the past, and means now.
            Schedule::TriggerTime(received_at + crate::read_duration(delay).unwrap_or_default())
        }
        Some(pb::job::Schedule::Cron(cron)) => Schedule::Cron(cron_schedule(cron, violations)),
        Some(pb::job::Schedule::Repeat(repeat)) => Schedule::Repeat(repeat_schedule(repeat, violations)),
    }
}

fn cron_schedule(cron: pb::CronSchedule, violations: &mut Violations) -> CronSchedule {
    if cron.expression.trim().is_empty() {
        violations
            .add("cron.expression", "is empty; give an expression such as `0 0 2 * * ?` or `@every 90s`");
    }
    let time_zone = if cron.time_zone.is_empty() { "UTC".into() } else { cron.time_zone };
    let dst =
        violations.unwrap_or_record(read_enum::<pb::DstRule>("cron.dst", cron.dst), || pb::DstRule::Auto);
    CronSchedule { expression: cron.expression, time_zone, dst: dst.to_domain().unwrap_or(DstRule::Auto) }
}

fn repeat_schedule(repeat: pb::RepeatSchedule, violations: &mut Violations) -> RepeatSchedule {
    if repeat.interval.is_none() {
        violations.add("repeat.interval", "is required and must be at least 1ms");
    }
    let count = match repeat.count {
        None | Some(-1) => None,
        Some(count) => u64::try_from(count).ok().or_else(|| {
            violations.add("repeat.count", format!("is {count}; must be at least 1, or -1 for unlimited"));
            None
        }),
    };
    RepeatSchedule {
        interval: violations.parse_duration("repeat.interval", repeat.interval).unwrap_or(Millis::new(1)),
        count,
        first: repeat.first_time.map(|at| violations.parse_timestamp("repeat.first_time", at)),
    }
}

pub(super) fn retry_policy(retry: pb::RetryPolicy, violations: &mut Violations) -> RetryPolicy {
    let retries_max = u32::try_from(retry.retries_max).unwrap_or_else(|_| {
        violations.add("retry.retries_max", format!("is {}; must be between 0 and 10000", retry.retries_max));
        0
    });
    let backoff = match retry.backoff {
        None => RetryPolicy::default().backoff,
        Some(pb::retry_policy::Backoff::Fixed(delay)) => {
            Backoff::Fixed(violations.parse_duration("retry.fixed", Some(delay)).unwrap_or_default())
        }
        Some(pb::retry_policy::Backoff::Exponential(exponential)) => {
            exponential_backoff(exponential, violations)
        }
    };
    RetryPolicy { retries_max, backoff }
}

fn exponential_backoff(exponential: pb::ExponentialBackoff, violations: &mut Violations) -> Backoff {
    if exponential.initial.is_none() {
        violations.add("retry.exponential.initial", "is required and must be at least 1ms");
    }
    let jitter_percent = u8::try_from(exponential.jitter_percent).unwrap_or_else(|_| {
        violations.add(
            "retry.exponential.jitter_percent",
            format!("is {}; must be between 0 and 100", exponential.jitter_percent),
        );
        0
    });
    let initial =
        violations.parse_duration("retry.exponential.initial", exponential.initial).unwrap_or(Millis::new(1));
    let max = violations
        .parse_duration("retry.exponential.max", exponential.max)
        .unwrap_or(BACKOFF_CAP_DEFAULT.max(initial));
    Backoff::Exponential { initial, max, jitter_percent }
}

fn misfire(misfire: Option<pb::MisfirePolicy>, violations: &mut Violations) -> MisfirePolicy {
    match misfire.and_then(|misfire| misfire.policy) {
        None | Some(pb::misfire_policy::Policy::RunOnceLate(pb::RunOnceLate {})) => {
            MisfirePolicy::RunOnceLate
        }
        Some(pb::misfire_policy::Policy::Skip(pb::SkipMissed {})) => MisfirePolicy::Skip,
        Some(pb::misfire_policy::Policy::CatchUp(n)) => match u32::try_from(n) {
            Ok(n) => MisfirePolicy::CatchUp(n),
            Err(_) => {
                violations.add("misfire.catch_up", format!("is {n}; must be between 1 and 1000"));
                MisfirePolicy::Skip
            }
        },
    }
}

fn on_conflict(number: i32, violations: &mut Violations) -> OnConflict {
    let policy = violations
        .unwrap_or_record(read_enum::<pb::OnConflict>("on_conflict", number), || pb::OnConflict::Ignore);
    policy.to_domain().unwrap_or(OnConflict::Ignore)
}

fn owner(name: String, violations: &mut Violations) -> Option<Owner> {
    let parsed = Some(name).filter(|name| !name.is_empty()).map(Owner::new).transpose();
    violations.unwrap_or_record(parsed, || None)
}

/// Returns the tags sorted and without duplicates. Only the first invalid tag is reported, which bounds the error.
fn tags(names: &[String], violations: &mut Violations) -> Vec<Tag> {
    let parse = |(index, name): (usize, &String)| {
        Tag::new(name).map_err(|violation| FieldError::new(format!("tags[{index}]"), violation.problem))
    };
    let parsed: Result<BTreeSet<Tag>, FieldError> = names.iter().enumerate().map(parse).collect();
    violations.unwrap_or_record(parsed, BTreeSet::new).into_iter().collect()
}

fn report_on(number: Option<i32>, violations: &mut Violations) -> Option<ReportOn> {
    let read = read_enum::<pb::ReportOn>("notify.report_on", number?);
    match violations.unwrap_or_record(read, || pb::ReportOn::Never) {
        pb::ReportOn::Unspecified | pb::ReportOn::Never => None,
        pb::ReportOn::Success => Some(ReportOn::Success),
        pb::ReportOn::Output => Some(ReportOn::Output),
    }
}

fn close_failures(number: Option<i32>, violations: &mut Violations) -> CloseFailures {
    let read = read_enum::<pb::CloseFailures>("close_failures", number.unwrap_or_default());
    match violations.unwrap_or_record(read, || pb::CloseFailures::Manually) {
        pb::CloseFailures::Unspecified | pb::CloseFailures::Manually => CloseFailures::Manually,
        pb::CloseFailures::OnSuccess => CloseFailures::OnSuccess,
    }
}

fn notify_policy(notify: pb::NotifyPolicy, violations: &mut Violations) -> NotifyPolicy {
    let default = NotifyPolicy::default();
    let failures_in_a_row = notify.failures_in_a_row.map_or(default.failures_in_a_row, |count| {
        u32::try_from(count).unwrap_or_else(|_| {
            let problem = format!("is {count}; must be between 1 and {}", limits::FAILURES_IN_A_ROW_MAX);
            violations.add("notify.failures_in_a_row", problem);
            default.failures_in_a_row
        })
    });
    NotifyPolicy {
        on_failure: notify.on_failure.unwrap_or(default.on_failure),
        failures_in_a_row,
        on_recovery: notify.on_recovery.unwrap_or(default.on_recovery),
        running_longer_than: violations
            .parse_duration("notify.running_longer_than", notify.running_longer_than),
        no_success_for: violations.parse_duration("notify.no_success_for", notify.no_success_for),
    }
}

/// Converts a job for display, so its secret params and secret payloads are omitted.
impl From<JobSpec> for pb::Job {
    fn from(spec: JobSpec) -> pb::Job {
        let mut job = pb::Job::with_payloads(spec);
        if job.secret_payload() {
            job.withhold_payloads();
        }
        job
    }
}

impl pb::Job {
    /// Converts a job with its payloads, even if they are secret. The result must not be shown.
    #[doc(hidden)]
    #[deny(unused_variables, reason = "every field must be converted")]
    pub fn with_payloads(spec: JobSpec) -> pb::Job {
        let JobExtension {
            description,
            owner,
            tags,
            notify,
            finish_within,
            report_on,
            on_demand,
            at_most_once,
            fixed_delay,
            count_runs,
            counts_skipped,
            secret_payload,
            close_failures,
            failure_handler,
            reclaims_max,
            // `extension_to_pb` and `gate::write_fields` convert these fields.
            workflow: _,
            sharding: _,
            route: _,
            may_spawn: _,
            gate: _,
            debounce: _,
            calendar: _,
            shift: _,
            start: _,
            end: _,
            spread: _,
            // These fields are not part of the `Job` message.
            actor: _,
            backfill: _,
            keeps_position: _,
            secret_by_kind: _,
            parent: _,
            failure: _,
        } = &*spec.extension;
        let notify = pb::NotifyPolicy {
            finish_within: finish_within.map(duration),
            report_on: report_on.map(|runs| pb::ReportOn::from(runs).into()),
            ..(*notify).into()
        };
        let workflow_fields = extension_to_pb(&spec.extension);
        let mut job = pb::Job {
            task_id: spec.task_id.as_str().into(),
            node_group: spec.node_group.as_str().into(),
            kind: spec.kind.as_str().into(),
            content_type: spec.content_type.as_str().into(),
            payload: spec.payload,
            params: spec.params,
            secret_params: Default::default(),
            priority: Some(spec.priority),
            schedule: Some(spec.schedule.into()),
            retry: Some(spec.retry.into()),
            run_timeout: spec.run_timeout.map(duration),
            start_deadline: spec.start_deadline.map(duration),
            rely_on_previous_cycle: Some(spec.rely_on_previous_cycle),
            misfire: Some(spec.misfire.into()),
            misfire_after: Some(duration(spec.misfire_after)),
            on_conflict: pb::OnConflict::from(spec.on_conflict).into(),
            need_feedback: spec.need_feedback,
            submit_node_group: spec.submit_node_group.map_or(String::new(), |group| group.as_str().into()),
            trace: spec.trace.map(pb::TraceContext::from),
            description: description.clone(),
            owner: owner.as_ref().map_or(String::new(), |owner| owner.as_str().into()),
            tags: tags.iter().map(ToString::to_string).collect(),
            notify: (notify != pb::NotifyPolicy::default()).then_some(notify),
            on_demand: on_demand.then_some(true),
            at_most_once: at_most_once.then_some(true),
            secret_payload: secret_payload.then_some(true),
            close_failures: (*close_failures != CloseFailures::Manually)
                .then(|| pb::CloseFailures::from(*close_failures).into()),
            failure_handler: failure_handler.as_ref().map(ToString::to_string),
            reclaims_max: reclaims_max.map(|count| i32::try_from(count).unwrap_or(i32::MAX)),
            ..workflow_fields
        };
        if let Some(pb::job::Schedule::Repeat(repeat)) = &mut job.schedule {
            repeat.fixed_delay = fixed_delay.then_some(true);
            repeat.count_runs = (*count_runs || *counts_skipped).then_some(*count_runs);
        }
        if let Some(extension) = spec.extension.allocated() {
            gate::write_fields(extension, &mut job);
        }
        job
    }
}

/// Fields at their defaults stay unset, so that an exported job shows only what its author chose.
impl From<NotifyPolicy> for pb::NotifyPolicy {
    fn from(notify: NotifyPolicy) -> pb::NotifyPolicy {
        let default = NotifyPolicy::default();
        let failures_in_a_row = i32::try_from(notify.failures_in_a_row).unwrap_or(i32::MAX);
        pb::NotifyPolicy {
            on_failure: (notify.on_failure != default.on_failure).then_some(notify.on_failure),
            failures_in_a_row: (notify.failures_in_a_row != default.failures_in_a_row)
                .then_some(failures_in_a_row),
            on_recovery: (notify.on_recovery != default.on_recovery).then_some(notify.on_recovery),
            running_longer_than: notify.running_longer_than.map(duration),
            no_success_for: notify.no_success_for.map(duration),
            finish_within: None,
            report_on: None,
        }
    }
}

impl From<CloseFailures> for pb::CloseFailures {
    fn from(policy: CloseFailures) -> pb::CloseFailures {
        match policy {
            CloseFailures::Manually => pb::CloseFailures::Manually,
            CloseFailures::OnSuccess => pb::CloseFailures::OnSuccess,
        }
    }
}

impl From<&RunFailure> for pb::RunFailure {
    fn from(failure: &RunFailure) -> pb::RunFailure {
        let cause = match failure.cause {
            RunFailureCause::Failed => pb::RunFailureCause::Failed,
            RunFailureCause::RetriesExhausted => pb::RunFailureCause::RetriesExhausted,
            RunFailureCause::WorkerLost => pb::RunFailureCause::WorkerLost,
            RunFailureCause::TimedOut => pb::RunFailureCause::TimedOut,
            RunFailureCause::Terminated => pb::RunFailureCause::Terminated,
            RunFailureCause::StartDeadline => pb::RunFailureCause::StartDeadline,
            RunFailureCause::StepFailed => pb::RunFailureCause::StepFailed,
        };
        pb::RunFailure {
            run_id: failure.run.to_string(),
            job_id: failure.run.job.to_string(),
            task_id: failure.task_id.to_string(),
            kind: failure.kind.to_string(),
            planned_time: Some(timestamp(failure.planned)),
            cause: cause.into(),
            error: failure.error.clone(),
            message: raftsman_domain::presentation::error_line(&failure.error),
            outcome_unknown: failure.outcome_unknown,
        }
    }
}

impl From<ReportOn> for pb::ReportOn {
    fn from(runs: ReportOn) -> pb::ReportOn {
        match runs {
            ReportOn::Success => pb::ReportOn::Success,
            ReportOn::Output => pb::ReportOn::Output,
        }
    }
}

impl From<TraceContext> for pb::TraceContext {
    fn from(trace: TraceContext) -> pb::TraceContext {
        pb::TraceContext { traceparent: trace.traceparent, tracestate: trace.tracestate }
    }
}

impl From<Schedule> for pb::job::Schedule {
    fn from(schedule: Schedule) -> pb::job::Schedule {
        match schedule {
            Schedule::RealTime => pb::job::Schedule::RealTime(pb::RealTime {}),
            Schedule::TriggerTime(at) => pb::job::Schedule::TriggerTime(timestamp(at)),
            Schedule::Cron(cron) => pb::job::Schedule::Cron(pb::CronSchedule {
                expression: cron.expression,
                time_zone: cron.time_zone,
                dst: pb::DstRule::from(cron.dst).into(),
                ..pb::CronSchedule::default()
            }),
            Schedule::Repeat(repeat) => pb::job::Schedule::Repeat(pb::RepeatSchedule {
                interval: Some(duration(repeat.interval)),
                count: repeat.count.map(|count| i64::try_from(count).unwrap_or(i64::MAX)),
                first_time: repeat.first.map(timestamp),
                fixed_delay: None,
                count_runs: None,
            }),
        }
    }
}

impl From<RetryPolicy> for pb::RetryPolicy {
    fn from(retry: RetryPolicy) -> pb::RetryPolicy {
        let backoff = match retry.backoff {
            Backoff::Fixed(delay) => pb::retry_policy::Backoff::Fixed(duration(delay)),
            Backoff::Exponential { initial, max, jitter_percent } => {
                let jitter_percent = i32::from(jitter_percent);
                let (initial, max) = (Some(duration(initial)), Some(duration(max)));
                pb::retry_policy::Backoff::Exponential(pb::ExponentialBackoff {
                    initial,
                    max,
                    jitter_percent,
                })
            }
        };
        pb::RetryPolicy {
            retries_max: i32::try_from(retry.retries_max).unwrap_or(i32::MAX),
            backoff: Some(backoff),
        }
    }
}

impl From<MisfirePolicy> for pb::MisfirePolicy {
    fn from(misfire: MisfirePolicy) -> pb::MisfirePolicy {
        let policy = match misfire {
            MisfirePolicy::RunOnceLate => pb::misfire_policy::Policy::RunOnceLate(pb::RunOnceLate {}),
            MisfirePolicy::Skip => pb::misfire_policy::Policy::Skip(pb::SkipMissed {}),
            MisfirePolicy::CatchUp(n) => {
                pb::misfire_policy::Policy::CatchUp(i32::try_from(n).unwrap_or(i32::MAX))
            }
        };
        pb::MisfirePolicy { policy: Some(policy) }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    const NOW: Timestamp = Timestamp::from_millis(1_000_000);

    fn minimal_job() -> pb::Job {
        pb::Job { task_id: "t1".into(), node_group: "trade".into(), kind: "k".into(), ..Default::default() }
    }

    fn seconds_duration(seconds: i64) -> Option<prost_types::Duration> {
        Some(prost_types::Duration { seconds, nanos: 0 })
    }

    #[test]
    fn a_job_with_only_its_names_gets_the_defaults() {
        let names = (NodeGroup::new("trade").unwrap(), TaskId::new("t1").unwrap(), Kind::new("k").unwrap());
        assert_eq!(parse_job(minimal_job(), NOW), Ok(JobSpec::new(names.0, names.1, names.2)));
    }

    #[test]
    fn every_job_shape_round_trips() {
        let names = (NodeGroup::new("trade").unwrap(), TaskId::new("t1").unwrap(), Kind::new("k").unwrap());
        let base = JobSpec {
            payload: Bytes::from_static(b"{}"),
            params: [("a".to_owned(), "b".to_owned())].into(),
            priority: -5,
            run_timeout: Some(Millis::new(1500)),
            start_deadline: Some(Millis::from_secs(5)),
            rely_on_previous_cycle: false,
            on_conflict: OnConflict::Replace,
            trace: Some(TraceContext { traceparent: "00-ab".into(), tracestate: String::new() }),
            ..JobSpec::new(names.0, names.1, names.2)
        };
        let exponential =
            Backoff::Exponential { initial: Millis::new(10), max: Millis::from_secs(60), jitter_percent: 20 };
        let cron = CronSchedule {
            expression: "0 0 2 * * ?".into(),
            time_zone: "Asia/Shanghai".into(),
            dst: DstRule::ShiftBoth,
        };
        let repeat = RepeatSchedule { interval: Millis::new(1), count: Some(3), first: Some(NOW) };
        let endless = RepeatSchedule { interval: Millis::new(1), count: None, first: None };
        for spec in [
            JobSpec { schedule: Schedule::TriggerTime(NOW), misfire: MisfirePolicy::Skip, ..base.clone() },
            JobSpec { schedule: Schedule::Cron(cron), misfire: MisfirePolicy::CatchUp(3), ..base.clone() },
            JobSpec { schedule: Schedule::Repeat(repeat), ..base.clone() },
            JobSpec { schedule: Schedule::Repeat(endless), ..base.clone() },
            base.clone().into_on_demand(),
            JobSpec {
                extension: JobExtension {
                    failure_handler: Kind::new("k.failed").ok(),
                    reclaims_max: Some(0),
                    ..Default::default()
                }
                .into(),
                ..base.clone()
            },
            JobSpec {
                schedule: Schedule::Repeat(repeat),
                extension: JobExtension { at_most_once: true, fixed_delay: true, ..Default::default() }
                    .into(),
                retry: RetryPolicy::default(),
                ..base.clone()
            },
            JobSpec { retry: RetryPolicy { retries_max: 5, backoff: exponential }, ..base },
        ] {
            assert_eq!(parse_job(spec.clone().into(), NOW), Ok(spec));
        }
    }

    #[test]
    fn a_relative_trigger_counts_from_the_receivers_clock() {
        let delay = prost_types::Duration { seconds: 5, nanos: 1_999_999 };
        let job = pb::Job { schedule: Some(pb::job::Schedule::TriggerDelay(delay)), ..minimal_job() };
        let spec = parse_job(job, NOW).expect("the job is valid");
        assert_eq!(spec.schedule, Schedule::TriggerTime(NOW + Millis::new(5001)));
        let past = prost_types::Duration { seconds: -5, nanos: 0 };
        let job = pb::Job { schedule: Some(pb::job::Schedule::TriggerDelay(past)), ..minimal_job() };
        assert_eq!(parse_job(job, NOW).expect("the job is valid").schedule, Schedule::TriggerTime(NOW));
    }

    #[test]
    fn all_violations_are_reported_together() {
        let exponential = pb::ExponentialBackoff {
            initial: seconds_duration(-1),
            max: seconds_duration(100_000_000),
            jitter_percent: -3,
        };
        let repeat =
            pb::RepeatSchedule { interval: seconds_duration(0), count: Some(-7), ..Default::default() };
        let job = pb::Job {
            task_id: "a\nb".into(),
            node_group: String::new(),
            kind: "x".repeat(65),
            payload: vec![0; 2 << 20].into(),
            schedule: Some(pb::job::Schedule::Repeat(repeat)),
            retry: Some(pb::RetryPolicy {
                retries_max: -1,
                backoff: Some(pb::retry_policy::Backoff::Exponential(exponential)),
            }),
            run_timeout: seconds_duration(-1),
            misfire: Some(pb::MisfirePolicy { policy: Some(pb::misfire_policy::Policy::CatchUp(-1)) }),
            on_conflict: 17,
            need_feedback: true,
            ..Default::default()
        };
        let violations: Vec<String> =
            parse_job(job, NOW).expect_err("the job is invalid").iter().map(ToString::to_string).collect();
        expect_test::expect![[r#"
            task_id: contains '\n'; only printable characters are allowed
            node_group: is empty; give 1 to 64 printable characters
            kind: has 65 characters; at most 64 are allowed
            repeat.count: is -7; must be at least 1, or -1 for unlimited
            retry.retries_max: is -1; must be between 0 and 10000
            retry.exponential.jitter_percent: is -3; must be between 0 and 100
            retry.exponential.initial: is negative; give a duration of zero or more
            run_timeout: is negative; give a duration of zero or more
            misfire.catch_up: is -1; must be between 1 and 1000
            on_conflict: is 17, which this version does not support; use a known value or upgrade the JobTrackers
            payload: has 2097152 bytes; at most 1048576 are allowed
            repeat.interval: is 0ms; must be between 1ms and ten years
            submit_node_group: is required with need_feedback; name the JobClient group that receives the feedback
            retry.exponential.max: is 100000000s; must be between initial (1ms) and 2592000s"#]]
        .assert_eq(&violations.join("\n"));
    }

    #[test]
    fn cron_without_expression_is_rejected() {
        let cron = pb::CronSchedule { expression: " ".into(), dst: 99, ..Default::default() };
        let job = pb::Job { schedule: Some(pb::job::Schedule::Cron(cron)), ..minimal_job() };
        let violations = parse_job(job, NOW).expect_err("the job is invalid");
        let fields: Vec<&str> = violations.iter().map(|violation| violation.field.as_ref()).collect();
        assert_eq!(fields, ["cron.expression", "cron.dst"]);
    }

    #[test]
    fn metadata_round_trips_with_sorted_tags() {
        let notify = pb::NotifyPolicy {
            on_failure: Some(false),
            failures_in_a_row: Some(3),
            on_recovery: Some(false),
            running_longer_than: seconds_duration(60),
            no_success_for: seconds_duration(3600),
            finish_within: seconds_duration(7200),
            report_on: Some(pb::ReportOn::Output.into()),
        };
        let cron = pb::CronSchedule { expression: "@daily".into(), ..Default::default() };
        let job = pb::Job {
            schedule: Some(pb::job::Schedule::Cron(cron)),
            description: "Sends invoices".into(),
            owner: "billing".into(),
            tags: ["money", "eu", "money"].map(String::from).into(),
            notify: Some(notify),
            ..minimal_job()
        };
        let back = pb::Job::from(parse_job(job, NOW).expect("the job is valid"));
        assert_eq!((back.description.as_str(), back.owner.as_str()), ("Sends invoices", "billing"));
        assert_eq!(back.tags, ["eu", "money"]);
        assert_eq!(back.notify, Some(notify));
        assert_eq!(pb::Job::from(parse_job(minimal_job(), NOW).expect("the job is valid")).notify, None);
    }

    #[test]
    fn invalid_metadata_is_rejected_by_field() {
        let job = pb::Job {
            owner: "a\nb".into(),
            tags: vec!["eu".into(), String::new()],
            notify: Some(pb::NotifyPolicy { failures_in_a_row: Some(-1), ..Default::default() }),
            ..minimal_job()
        };
        let violations = parse_job(job, NOW).expect_err("the job is invalid");
        let fields: Vec<&str> = violations.iter().map(|violation| violation.field.as_ref()).collect();
        assert_eq!(fields, ["owner", "tags[1]", "notify.failures_in_a_row"]);
    }
}

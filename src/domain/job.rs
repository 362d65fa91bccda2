//! The job specification: all submitted properties of a job, with their defaults and limits.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{Hash, Hasher};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::extension::{JobExtension, Sparse};
use super::names::DEFAULT_CONTENT_TYPE;
use super::{
    ContentType, FieldError, Kind, Millis, MisfirePolicy, NodeGroup, RetryPolicy, Schedule, SecretParams,
    TaskId, Timestamp,
};

/// The default priority, as in LTS. Jobs with a smaller value run first.
pub const PRIORITY_DEFAULT: i32 = 100;

/// Hard limits for a single job. The configurable cluster limits can only be lower.
pub mod limits {
    /// The largest payload in bytes.
    pub const PAYLOAD_BYTES_MAX: usize = 1 << 20;
    /// The largest result of an execution in bytes.
    pub const RESULT_BYTES_MAX: usize = 64 << 10;
    /// The longest error text of an execution in bytes.
    pub const ERROR_BYTES_MAX: usize = 8 << 10;
    /// The maximum number of params of a job, including secret params.
    pub const PARAMS_MAX: usize = 128;
    /// The maximum total size of all param names and values in bytes. LTS stores them in a 64 KB column.
    pub const PARAMS_BYTES_MAX: usize = 64 << 10;
    /// The longest cron expression in bytes (LTS: 128).
    pub const EXPRESSION_BYTES_MAX: usize = 256;
    /// The maximum concurrency of one TaskTracker.
    pub const CAPACITY_MAX: u32 = 4096;
    /// The maximum number of missed occurrences that a misfire policy may catch up.
    pub const CATCH_UP_MAX: u32 = 1000;
    /// The longest run timeout, start deadline or interval, in milliseconds: ten years.
    pub const SPAN_MS_MAX: u64 = 10 * 366 * 24 * 3600 * 1000;
    /// The longest trace header in bytes (W3C asks for at least 512).
    pub const TRACE_BYTES_MAX: usize = 1024;
    /// The longest description of a job in bytes.
    pub const DESCRIPTION_BYTES_MAX: usize = 1024;
    /// The maximum number of tags of a job.
    pub const TAGS_MAX: usize = 16;
    /// The largest number of consecutive failures that a notification policy may wait for.
    pub const FAILURES_IN_A_ROW_MAX: u32 = 10_000;
    /// The largest `reclaims_max` of a job or of the cluster.
    pub const RECLAIMS_MAX: u32 = 1000;
}

/// W3C trace context, carried from the submit to the runner and not interpreted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TraceContext {
    pub traceparent: String,
    pub tracestate: String,
}

/// LTS's four job types, derived from the schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum JobType {
    RealTime,
    TriggerTime,
    Cron,
    Repeat,
}

/// How a submit is handled when an active job in the same node group has the same task id. Variants are
/// stored by position, so only append new ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum OnConflict {
    /// Keeps the active job. The response has the status `EXISTS` and that job's id. This is the default.
    #[default]
    Ignore,
    /// Makes the new specification the next revision of the active job (LTS: `replaceOnExist`).
    Replace,
    /// Rejects the submit.
    Reject,
}

/// The specification of a job. It is immutable: a change creates a new revision. [`JobSpec::new`] sets the
/// defaults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobSpec {
    pub task_id: TaskId,
    /// The node group whose TaskTrackers may run the job.
    pub node_group: NodeGroup,
    pub kind: Kind,
    pub content_type: ContentType,
    /// Opaque bytes, at most [`limits::PAYLOAD_BYTES_MAX`]. The payload is encoded separately from the other
    /// fields; see `codec`.
    #[serde(skip)]
    pub payload: Bytes,
    pub params: BTreeMap<String, String>,
    /// Jobs with a smaller value run first. The default is [`PRIORITY_DEFAULT`].
    pub priority: i32,
    pub schedule: Schedule,
    pub retry: RetryPolicy,
    /// The time after which an execution is asked to stop. `None`, the default, sets no limit.
    pub run_timeout: Option<Millis>,
    /// A run that has not started this long after its due time is skipped. `None`, the default, waits
    /// indefinitely.
    pub start_deadline: Option<Millis>,
    /// Whether an occurrence is skipped while an earlier run is executing or waiting for a retry (LTS:
    /// `relyOnPrevCycle`). The default is `true`.
    pub rely_on_previous_cycle: bool,
    pub misfire: MisfirePolicy,
    /// How late an occurrence may become due before the misfire policy applies. The default is 60 seconds.
    pub misfire_after: Millis,
    pub on_conflict: OnConflict,
    /// The node group of the JobClients that submitted the job and receive its feedback (LTS:
    /// `submitNodeGroup`).
    pub submit_node_group: Option<NodeGroup>,
    /// Whether a JobClient of `submit_node_group` receives feedback when a run ends (LTS: `needFeedback`).
    /// The default is `false`.
    pub need_feedback: bool,
    pub trace: Option<TraceContext>,
    /// Params that only the executing TaskTracker can read. Like the payload, this field and `submitted_by`
    /// are encoded separately.
    #[serde(skip)]
    pub secret_params: SecretParams,
    /// The name of the token or person that submitted the job, or empty if the caller was not authenticated.
    #[serde(skip)]
    pub submitted_by: String,
    #[serde(skip)]
    pub extension: Sparse<JobExtension>,
}

/// Matches the originally derived hash and adds the fields of feature level 4 only when they are set, because
/// replicas that run different releases compare digests.
impl Hash for JobSpec {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.task_id, &self.node_group, &self.kind, &self.content_type, &self.payload, &self.params)
            .hash(state);
        (self.priority, &self.schedule, &self.retry, self.run_timeout, self.start_deadline).hash(state);
        (self.rely_on_previous_cycle, &self.misfire, self.misfire_after, self.on_conflict).hash(state);
        (&self.submit_node_group, self.need_feedback, &self.trace).hash(state);
        if self.uses_level_4_fields() {
            (&self.secret_params, &self.submitted_by).hash(state);
        }
        self.extension.hash(state);
    }
}

impl JobSpec {
    /// Creates a real-time job with LTS's defaults.
    pub fn new(node_group: NodeGroup, task_id: TaskId, kind: Kind) -> JobSpec {
        JobSpec {
            task_id,
            node_group,
            kind,
            content_type: ContentType::new(DEFAULT_CONTENT_TYPE)
                .expect("the default content type is a valid name"),
            payload: Bytes::new(),
            params: BTreeMap::new(),
            priority: PRIORITY_DEFAULT,
            schedule: Schedule::RealTime,
            retry: RetryPolicy::default(),
            run_timeout: None,
            start_deadline: None,
            rely_on_previous_cycle: true,
            misfire: MisfirePolicy::default(),
            misfire_after: Millis::from_secs(60),
            on_conflict: OnConflict::default(),
            submit_node_group: None,
            need_feedback: false,
            trace: None,
            secret_params: SecretParams::default(),
            submitted_by: String::new(),
            extension: Sparse::default(),
        }
    }

    /// Returns whether the job sets a field that feature level 4 added.
    pub fn uses_level_4_fields(&self) -> bool {
        !self.secret_params.is_empty() || !self.submitted_by.is_empty()
    }

    pub fn job_type(&self) -> JobType {
        self.schedule.job_type()
    }

    /// Returns the due time of a one-shot job that is submitted at `now`, or `None` for a periodic job.
    pub fn one_shot_due(&self, now: Timestamp) -> Option<Timestamp> {
        match self.schedule {
            Schedule::RealTime => Some(self.extension.debounce.map_or(now, |debounce| now + debounce.delay)),
            Schedule::TriggerTime(at) => Some(at.max(now)),
            Schedule::Cron(_) | Schedule::Repeat(_) => None,
        }
    }

    /// Returns the node group that receives the job's feedback, or `None` if the job needs no feedback.
    pub fn feedback_group(&self) -> Option<&NodeGroup> {
        self.submit_node_group.as_ref().filter(|_| self.need_feedback)
    }

    /// Validates the job against all limits. The cron expression and its time zone are parsed separately, by
    /// the `calendar` module.
    ///
    /// # Errors
    /// Returns one error for each invalid field, with the field's name in the API.
    pub fn check(&self) -> Result<(), Vec<FieldError>> {
        let mut errors = Vec::new();
        let mut at_most = |field: &'static str, value: usize, max: usize, unit: &str| {
            if value > max {
                errors.push(FieldError::new(field, format!("has {value} {unit}; at most {max} are allowed")));
            }
        };
        at_most("payload", self.payload.len(), limits::PAYLOAD_BYTES_MAX, "bytes");
        // Secret params count towards the same limits.
        let params = || self.params.iter().chain(self.secret_params.reveal());
        at_most("params", params().count(), limits::PARAMS_MAX, "entries");
        let params_bytes = params().map(|(name, value)| name.len() + value.len()).sum();
        at_most("params", params_bytes, limits::PARAMS_BYTES_MAX, "bytes");
        if let Some(trace) = &self.trace {
            at_most("trace.traceparent", trace.traceparent.len(), limits::TRACE_BYTES_MAX, "bytes");
            at_most("trace.tracestate", trace.tracestate.len(), limits::TRACE_BYTES_MAX, "bytes");
        }
        if let Schedule::Cron(cron) = &self.schedule {
            at_most("cron.expression", cron.expression.len(), limits::EXPRESSION_BYTES_MAX, "bytes");
        }
        at_most("description", self.extension.description.len(), limits::DESCRIPTION_BYTES_MAX, "bytes");
        at_most("tags", self.extension.tags.len(), limits::TAGS_MAX, "entries");
        let mut check_duration = |field: &'static str, value: Option<Millis>, min: u64| {
            if let Some(value) = value.filter(|value| !(min..=limits::SPAN_MS_MAX).contains(&value.get())) {
                errors.push(FieldError::new(
                    field,
                    format!("is {value}; must be between {} and ten years", Millis::new(min)),
                ));
            }
        };
        check_duration("run_timeout", self.run_timeout, 1);
        check_duration("start_deadline", self.start_deadline, 1);
        check_duration("misfire_after", Some(self.misfire_after), 0);
        check_duration("notify.running_longer_than", self.extension.notify.running_longer_than, 1);
        check_duration("notify.no_success_for", self.extension.notify.no_success_for, 1);
        check_duration("notify.finish_within", self.extension.finish_within, 1);
        if let Schedule::Repeat(repeat) = &self.schedule {
            check_duration("repeat.interval", Some(repeat.interval), 1);
            if repeat.count == Some(0) {
                errors.push(FieldError::new("repeat.count", "is 0; must be at least 1, or unlimited"));
            }
        }
        if let MisfirePolicy::CatchUp(n) = self.misfire
            && !(1..=limits::CATCH_UP_MAX).contains(&n)
        {
            errors.push(FieldError::new(
                "misfire.catch_up",
                format!("is {n}; must be between 1 and {}", limits::CATCH_UP_MAX),
            ));
        }
        if self.need_feedback && self.submit_node_group.is_none() {
            let problem =
                "is required with need_feedback; name the JobClient group that receives the feedback";
            errors.push(FieldError::new("submit_node_group", problem));
        }
        if let Err(violations) = self.retry.check() {
            errors.extend(violations.into_iter().map(|violation| violation.under("retry")));
        }
        if self.retry.retries_max > 0 && self.extension.at_most_once {
            let problem = "cannot be combined with retries; remove it, or set retry.retries_max to 0";
            errors.push(FieldError::new("at_most_once", problem));
        }
        if self.extension.report_on == Some(super::ReportOn::Output)
            && (self.extension.workflow.is_some() || self.extension.sharding.is_some())
        {
            let problem =
                "is output, but a job with steps or shards has no output of its own; use success or never";
            errors.push(FieldError::new("notify.report_on", problem));
        }
        if !self.extension.tags.is_sorted_by(|one, next| one < next) {
            errors.push(FieldError::new("tags", "are repeated or out of order; list each tag once, sorted"));
        }
        self.check_notify_policy(&mut errors);
        self.check_workflow_fields(&mut errors);
        self.check_flow_control(&mut errors);
        self.check_on_demand(&mut errors);
        self.check_failure_fields(&mut errors);
        if errors.is_empty() { Ok(()) } else { Err(errors) }
    }

    fn check_notify_policy(&self, errors: &mut Vec<FieldError>) {
        const PERIODIC_ONLY: &str = "applies only to cron and repeat jobs; remove it from this one-shot job";
        let notify = &self.extension.notify;
        let (failures, max) = (notify.failures_in_a_row, limits::FAILURES_IN_A_ROW_MAX);
        if !(1..=max).contains(&failures) {
            let problem = format!("is {failures}; must be between 1 and {max}");
            errors.push(FieldError::new("notify.failures_in_a_row", problem));
        } else if failures != 1 && !self.is_periodic() {
            errors.push(FieldError::new("notify.failures_in_a_row", PERIODIC_ONLY));
        }
        if notify.no_success_for.is_some() && !self.is_periodic() {
            errors.push(FieldError::new("notify.no_success_for", PERIODIC_ONLY));
        }
    }

    /// Returns whether the task id, description, owner or a tag contains the text, ignoring case. The text must
    /// already be in lower case.
    pub fn matches_search(&self, lowercase_text: &str) -> bool {
        let matches = |field: &str| field.to_lowercase().contains(lowercase_text);
        matches(self.task_id.as_str())
            || matches(&self.extension.description)
            || self.extension.owner.as_ref().is_some_and(|owner| matches(owner.as_str()))
            || self.extension.tags.iter().any(|tag| matches(tag.as_str()))
    }
}

impl fmt::Display for JobType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            JobType::RealTime => "real_time",
            JobType::TriggerTime => "trigger_time",
            JobType::Cron => "cron",
            JobType::Repeat => "repeat",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Owner, RepeatSchedule, Tag};

    fn job() -> JobSpec {
        let name = "a name within the limits";
        JobSpec::new(NodeGroup::new(name).unwrap(), TaskId::new(name).unwrap(), Kind::new(name).unwrap())
    }

    #[test]
    fn job_with_defaults_is_valid() {
        assert_eq!(job().check(), Ok(()));
        assert_eq!(job().job_type(), JobType::RealTime);
    }

    #[test]
    fn description_tags_and_notification_policy_are_validated() {
        let mut job = job();
        job.extension.description = "x".repeat(limits::DESCRIPTION_BYTES_MAX + 1);
        job.extension.tags = vec![Tag::new("daily").unwrap(); limits::TAGS_MAX + 1];
        job.extension.notify.failures_in_a_row = 3;
        job.extension.notify.running_longer_than = Some(Millis::ZERO);
        job.extension.notify.no_success_for = Some(Millis::from_secs(60));
        let errors: Vec<String> = job.check().unwrap_err().iter().map(ToString::to_string).collect();
        expect_test::expect![[r#"
            description: has 1025 bytes; at most 1024 are allowed
            tags: has 17 entries; at most 16 are allowed
            notify.running_longer_than: is 0ms; must be between 1ms and ten years
            tags: are repeated or out of order; list each tag once, sorted
            notify.failures_in_a_row: applies only to cron and repeat jobs; remove it from this one-shot job
            notify.no_success_for: applies only to cron and repeat jobs; remove it from this one-shot job"#]]
        .assert_eq(&errors.join("\n"));
    }

    #[test]
    fn periodic_job_may_wait_for_a_bounded_number_of_failures() {
        let mut job = job();
        job.schedule =
            Schedule::Repeat(RepeatSchedule { interval: Millis::from_secs(1), count: None, first: None });
        job.extension.notify.no_success_for = Some(Millis::from_secs(60));
        for (failures, is_valid) in [(0, false), (1, true), (10_000, true), (10_001, false)] {
            job.extension.notify.failures_in_a_row = failures;
            assert_eq!(job.check().is_ok(), is_valid, "{failures}");
        }
    }

    #[test]
    fn search_matches_any_part_of_the_task_id_description_owner_and_tags() {
        let mut job = job();
        job.task_id = TaskId::new("Nightly-Report").unwrap();
        job.extension.description = "Sends the ÜBERSICHT".into();
        job.extension.owner = Some(Owner::new("Finance").unwrap());
        job.extension.tags = vec![Tag::new("daily").unwrap(), Tag::new("SOX").unwrap()];
        for text in ["ly-rep", "übersicht", "fin", "sox"] {
            assert!(job.matches_search(text), "{text}");
        }
        assert!(!job.matches_search("within"), "the node group and the kind are not searched");
    }

    #[test]
    fn each_invalid_field_is_reported_with_its_valid_range() {
        let mut job = job();
        job.payload = Bytes::from(vec![0; (2 << 20) + 1]);
        job.run_timeout = Some(Millis::ZERO);
        job.schedule =
            Schedule::Repeat(RepeatSchedule { interval: Millis::ZERO, count: Some(0), first: None });
        job.misfire = MisfirePolicy::CatchUp(0);
        job.retry.retries_max = 1_000_000;
        job.need_feedback = true;
        let errors: Vec<String> =
            job.check().expect_err("the job is invalid").iter().map(ToString::to_string).collect();
        expect_test::expect![[r#"
            payload: has 2097153 bytes; at most 1048576 are allowed
            run_timeout: is 0ms; must be between 1ms and ten years
            repeat.interval: is 0ms; must be between 1ms and ten years
            repeat.count: is 0; must be at least 1, or unlimited
            misfire.catch_up: is 0; must be between 1 and 1000
            submit_node_group: is required with need_feedback; name the JobClient group that receives the feedback
            retry.retries_max: is 1000000; must be at most 10000"#]]
        .assert_eq(&errors.join("\n"));
    }
}

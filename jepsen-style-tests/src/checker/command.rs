//! The commands of the log, as the log export writes them. Only the fields that the checker needs are
//! declared; others are ignored.

use serde::Deserialize;
use serde_json::Value;

use super::values::{DurationMs, Id, RunRef, WallTime};

#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Command {
    ClientOpen {},
    Submit {
        request: Option<Request>,
        jobs: Vec<Spec>,
    },
    Cancel {
        request: Option<Request>,
        job: JobRef,
    },
    Terminate {
        request: Option<Request>,
        run: RunRef,
    },
    Retry {
        request: Option<Request>,
        run: Option<RunRef>,
        #[serde(default)]
        last_dead_of: Option<JobRef>,
    },
    Suspend(JobActionCommand),
    Resume(JobActionCommand),
    Trigger(JobActionCommand),
    Delete(JobActionCommand),
    TrackerOnline {
        node_group: String,
        identity: String,
        start: Value,
        capacity: u64,
        #[serde(default)]
        kinds: Vec<String>,
        #[serde(default)]
        holds: Vec<Id>,
    },
    TrackerOffline {
        session: Id,
        #[serde(default)]
        reason: String,
    },
    /// Affects only sticky keys and broadcasts, which the model does not have.
    TrackerStopping {},
    /// Has an effect only after a full tick, which the model does not support.
    Overtake {},
    Drain {
        node_group: String,
        identity: String,
        /// Whether the process is asked to exit.
        leave: bool,
    },
    Undrain {
        node_group: String,
        identity: String,
    },
    Dispatch {
        session: Id,
        want: u64,
        /// `ordinary` or `suspect` while runs wait for quarantine.
        only: Option<String>,
    },
    Return {
        executions: Vec<Id>,
        /// Whether user code had started.
        #[serde(default)]
        began: bool,
    },
    Complete {
        results: Vec<Completion>,
    },
    Reclaim {
        executions: Vec<Id>,
        #[serde(default)]
        reason: String,
    },
    Plan(Plans),
    Tick {},
    BizLog(Value),
    Expire {},
    SetLimits(Value),
    /// Updates time series, and changes no job.
    Stats {},
    SetAlarms(Value),
    SetJobAlarms(Value),
    AlarmsTold(Value),
    SilenceAlarm(Value),
    /// Creates a token or records its use.
    SetToken(Value),
    RaiseLevel(Value),
    /// Writes an audit record for an event that has no command of its own.
    Note(Value),
    /// Adds an idempotency key to a command that has none.
    Once {
        request: Option<Request>,
        #[serde(rename = "act")]
        action: Box<Command>,
    },
    FeedbackHeard {
        client_group: String,
        runs: Vec<RunRef>,
    },
    FeedbackFailed {
        client_group: String,
        failures: Vec<FeedbackFailure>,
    },
    FeedbackRetry(Value),
    FeedbackDrop(Value),
    SetGate(Value),
    SetGateKey(Value),
    ReleaseGateKey(Value),
    DeleteGate(Value),
    SetCalendar(Value),
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct FeedbackFailure {
    pub(crate) run: RunRef,
    pub(crate) attempt: u32,
}

impl Command {
    /// Returns the idempotency key that identifies retries of the request.
    pub(crate) fn request(&self) -> Option<&Request> {
        match self {
            Command::Submit { request, .. }
            | Command::Cancel { request, .. }
            | Command::Terminate { request, .. }
            | Command::Retry { request, .. }
            | Command::Once { request, .. } => request.as_ref(),
            Command::Suspend(action)
            | Command::Resume(action)
            | Command::Trigger(action)
            | Command::Delete(action) => action.request.as_ref(),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(untagged)]
pub(crate) enum Request {
    Session { client: Id, sequence: u64 },
    Id { id: String },
}

impl Request {
    /// Returns the request's name in the history: the request id, or `client:sequence`.
    pub(crate) fn name(&self) -> String {
        match self {
            Request::Id { id } => id.clone(),
            Request::Session { client, sequence } => format!("{client}:{sequence}"),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(untagged)]
pub(crate) enum JobRef {
    Id { id: Id },
    Key { node_group: String, task_id: String },
}

/// The arguments of a suspend, resume, trigger or delete command.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct JobActionCommand {
    pub(crate) request: Option<Request>,
    pub(crate) job: JobRef,
    /// 0 matches any revision.
    #[serde(default)]
    pub(crate) expected_revision: u64,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct Completion {
    pub(crate) execution: Id,
    pub(crate) action: Action,
    #[serde(default, alias = "retry_after_ms")]
    pub(crate) retry_after: Option<DurationMs>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Action {
    Success,
    Failed,
    Later,
    Exception,
}

impl Action {
    pub(crate) fn is_success(self) -> bool {
        self == Action::Success
    }
}

/// Plans of one job or of several.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(untagged)]
pub(crate) enum Plans {
    Several { jobs: Vec<JobPlan> },
    One(JobPlan),
}

impl Plans {
    pub(crate) fn jobs(&self) -> &[JobPlan] {
        match self {
            Plans::Several { jobs } => jobs,
            Plans::One(plan) => std::slice::from_ref(plan),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct JobPlan {
    pub(crate) job: Id,
    pub(crate) revision: u64,
    pub(crate) after: WallTime,
    /// The time at which the job was resumed, if this is the first plan since then.
    #[serde(default)]
    pub(crate) resumed: Option<WallTime>,
    /// The occurrences that became due while the job was suspended.
    #[serde(default)]
    pub(crate) suspended: Option<SkippedRange>,
    #[serde(default)]
    pub(crate) skipped: Option<SkippedRange>,
    #[serde(rename = "instants")]
    pub(crate) occurrences: Vec<WallTime>,
    #[serde(default)]
    pub(crate) ended: bool,
}

/// A range of occurrences that a plan skips, including both ends.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
pub(crate) struct SkippedRange {
    #[serde(alias = "from")]
    pub(crate) first: WallTime,
    #[serde(alias = "to")]
    pub(crate) last: WallTime,
    pub(crate) count: u64,
}

/// A job as it was submitted, without its payload.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct Spec {
    pub(crate) node_group: String,
    pub(crate) task_id: String,
    #[serde(default)]
    pub(crate) kind: String,
    pub(crate) job_type: JobType,
    /// The due time of a trigger-time job.
    #[serde(default)]
    pub(crate) due: Option<WallTime>,
    #[serde(default)]
    pub(crate) expression: Option<String>,
    #[serde(default, alias = "time_zone")]
    pub(crate) zone: Option<String>,
    #[serde(default, alias = "interval")]
    pub(crate) interval_ms: Option<DurationMs>,
    /// The job repeats forever if this is -1 or absent.
    #[serde(default)]
    pub(crate) count: Option<i64>,
    #[serde(default, alias = "first_time")]
    pub(crate) first: Option<WallTime>,
    #[serde(default = "default_true", alias = "rely_on_previous_cycle")]
    pub(crate) rely_on_prev_cycle: bool,
    #[serde(default)]
    pub(crate) misfire: Misfire,
    #[serde(default = "default_misfire_after", alias = "misfire_after")]
    pub(crate) misfire_after_ms: DurationMs,
    #[serde(default, alias = "start_deadline")]
    pub(crate) start_deadline_ms: Option<DurationMs>,
    #[serde(default, alias = "retries_max")]
    pub(crate) max_retries: u64,
    #[serde(default)]
    pub(crate) backoff: Backoff,
    #[serde(default = "default_priority")]
    pub(crate) priority: i64,
    #[serde(default)]
    pub(crate) on_conflict: OnConflict,
    #[serde(default)]
    pub(crate) submit_node_group: Option<String>,
    #[serde(default)]
    pub(crate) need_feedback: bool,
}

fn default_true() -> bool {
    true
}

fn default_misfire_after() -> DurationMs {
    DurationMs(60_000)
}

fn default_priority() -> i64 {
    100
}

impl Spec {
    pub(crate) fn is_periodic(&self) -> bool {
        matches!(self.job_type, JobType::Cron | JobType::Repeat)
    }

    /// Returns the number of occurrences of a repeat job, or `None` if it is unlimited.
    pub(crate) fn repeats(&self) -> Option<u64> {
        self.count.and_then(|count| u64::try_from(count).ok())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum JobType {
    RealTime,
    TriggerTime,
    Cron,
    Repeat,
}

impl JobType {
    /// Returns the name that list filters use.
    pub(crate) fn name(self) -> &'static str {
        match self {
            JobType::RealTime => "real_time",
            JobType::TriggerTime => "trigger_time",
            JobType::Cron => "cron",
            JobType::Repeat => "repeat",
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Misfire {
    #[default]
    RunOnceLate,
    Skip,
    CatchUp(u64),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum OnConflict {
    #[default]
    Ignore,
    Replace,
    Reject,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(untagged)]
pub(crate) enum Backoff {
    Fixed { fixed_ms: DurationMs },
    Exponential { initial_ms: DurationMs, max_ms: DurationMs, jitter_percent: u64 },
}

impl Default for Backoff {
    fn default() -> Backoff {
        Backoff::Fixed { fixed_ms: DurationMs(30_000) }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::checker::reply::Reply;

    #[test]
    fn commands_and_replies_of_gates_and_calendars_are_read() {
        for name in ["set_gate", "set_gate_key", "release_gate_key", "delete_gate", "set_calendar"] {
            let once = json!({"once": {"request": {"id": "r1"}, "act": {name: {"name": "exports"}}}});
            assert_eq!(Command::deserialize(once).unwrap().request().unwrap().name(), "r1");
        }
        Reply::deserialize_from(&json!({"submitted": [{"rejected": {"reason": "unknown_gate"}}]})).unwrap();
    }
}

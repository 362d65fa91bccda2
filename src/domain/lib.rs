//! Value types shared by the server and the SDK: ids, names, times, jobs and outcomes.
//!
//! Constructors validate their input, so higher layers can trust these values. Network encoding is in `protocol`,
//! storage encoding in `state_machine::schema::codec`, and cron evaluation in `calendar`.

mod access;
mod action;
mod alarm;
mod biz_log;
mod build_commit;
pub mod checkpoint;
#[doc(hidden)]
#[doc(hidden)]
pub mod control_sequences;
mod error_origin;
pub mod extension;
mod failure_handler;
mod field_error;
mod flow_control;
pub mod http_request;
mod ids;
mod job;
mod job_patch;
#[doc(hidden)]
pub mod level;
mod names;
pub mod presentation;
mod resubmission;
mod retry;
mod route;
mod run_overrides;
mod schedule;
mod secrets;
pub mod shell_command;
mod spelling;
mod time;
mod tracker_traits;
mod warning;
pub mod workflow;

pub use access::actor::{Actor, Principal};
pub use access::{Right, Role, Scope};
pub use action::{Action, Outcome};
pub use alarm::{AlarmRule, AlarmSeverity, CloseFailures, NotifyPolicy, ReportOn};
pub use biz_log::{BizLogLevel, BizLogLine};
pub use build_commit::{CommitSources, build_commit};
pub use error_origin::ErrorOrigin;
pub use failure_handler::{RunFailure, RunFailureCause};
pub use field_error::FieldError;
pub use flow_control::breaker::Breaker;
pub use flow_control::{gate, work_calendar};
pub use gate::{Debounce, GateHold, GateKey, GateLimits, JobGate, KeyLimits, Rate};
pub use ids::{AlarmId, ClientId, ExecutionId, JobId, ParseIdError, Position, RunId, SessionId};
pub use job::{JobSpec, JobType, OnConflict, PRIORITY_DEFAULT, TraceContext, limits};
pub use job_patch::{JobPatch, PatchError, SchedulePatch};
pub use names::{
    AlarmSubject, AlarmTarget, CalendarName, ContentType, GateName, Identity, JobSet, Kind, NodeGroup,
    OutboxName, Owner, RequestId, StepName, Tag, TaskId, TokenId,
};
pub use retry::{Backoff, RetryPolicy};
pub use route::{Labels, Route};
pub use run_overrides::RunOverrides;
pub use schedule::{BackfillOrigin, CronSchedule, DstRule, MisfirePolicy, RepeatSchedule, Schedule};
#[doc(hidden)]
pub use secrets::mask::SecretMask;
pub use secrets::params::SecretParams;
#[doc(hidden)]
pub use secrets::redact::redact_tokens_in_output;
pub use secrets::redact::{id_of_token, redact_tokens};
pub use spelling::{edit_distance, nearest_name};
pub use time::{Clock, Millis, SystemClock, Timestamp};
#[doc(hidden)]
pub use tracker_traits::{AcceptedKinds, TrackerTraits};
pub use warning::{Warning, WarningCode};
pub use work_calendar::{CalendarDay, Day, ShiftProgress, WorkCalendar};
pub use workflow::{Children, FanOut, Item, OnFailure, Parent, SpawnTarget, Step, When, Workflow};

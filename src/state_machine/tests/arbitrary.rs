//! Proptest strategies for every job specification, command, reply and row that the codec can store.
//!
//! This file has the strategies that the submodules share: names, ids, times, outcomes and limits. It also
//! imports the strategies that `job_sets` and `workflows` extend.

mod alarms;
mod audit;
mod commands;
pub(super) mod job_sets;
mod replies;
mod rows;
mod specs;
mod statistics;
mod tokens;
pub(super) mod workflows;

use bytes::Bytes;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use raftsman_domain::{
    Action, BizLogLevel, ClientId, ExecutionId, Identity, JobId, Kind, Millis, NodeGroup, Outcome, Position,
    RequestId, RunId, SessionId, TaskId, Timestamp,
};

use self::alarms::{alarm_row, reading, subject, target};
use self::audit::{actor, audit_row};
use self::commands::{on_job, online, request, update};
use self::rows::{history_row, meta};
use self::specs::{patch, retry, spec};
use crate::schema::command::{Fingerprint, OfflineReason, ReclaimReason};
use crate::schema::limits::Limits;
use crate::schema::row::{FinalState, SkipReason};

pub(super) use self::commands::{command, entry};
pub(super) use self::replies::reply;
pub(super) use self::rows::{active_run, row};

fn name<T: Clone + std::fmt::Debug + 'static>(new: fn(String) -> T) -> BoxedStrategy<T> {
    prop_oneof!["[ -~é-ÿ]{1,12}", "订{64}"].prop_map(new).boxed()
}

fn group() -> BoxedStrategy<NodeGroup> {
    name(|text| NodeGroup::new(text).unwrap()).boxed()
}

fn task() -> BoxedStrategy<TaskId> {
    name(|text| TaskId::new(text).unwrap()).boxed()
}

fn kind() -> BoxedStrategy<Kind> {
    name(|text| Kind::new(text).unwrap()).boxed()
}

fn identity() -> BoxedStrategy<Identity> {
    name(|text| Identity::new(text).unwrap()).boxed()
}

fn request_id() -> BoxedStrategy<RequestId> {
    name(|text| RequestId::new(text).unwrap()).boxed()
}

fn timestamp() -> BoxedStrategy<Timestamp> {
    prop_oneof![0..u64::MAX, 0..100_000u64, Just(u64::MAX)].prop_map(Timestamp::from_millis).boxed()
}

fn duration() -> BoxedStrategy<Millis> {
    prop_oneof![any::<u64>(), 0..100_000u64].prop_map(Millis::new).boxed()
}

fn position() -> BoxedStrategy<Position> {
    prop_oneof![any::<u64>(), 0..1u64 << 30].prop_map(Position::from_u64).boxed()
}

fn job() -> BoxedStrategy<JobId> {
    position().prop_map(JobId).boxed()
}

fn client() -> BoxedStrategy<ClientId> {
    position().prop_map(ClientId).boxed()
}

fn session() -> BoxedStrategy<SessionId> {
    position().prop_map(SessionId).boxed()
}

fn execution() -> BoxedStrategy<ExecutionId> {
    position().prop_map(ExecutionId).boxed()
}

fn run() -> BoxedStrategy<RunId> {
    (job(), any::<u64>()).prop_map(|(job, number)| RunId { job, number }).boxed()
}

fn payload() -> BoxedStrategy<Bytes> {
    vec(any::<u8>(), 0..40).prop_map(Bytes::from).boxed()
}

fn text() -> BoxedStrategy<String> {
    any::<String>().boxed()
}

fn fingerprint() -> BoxedStrategy<Fingerprint> {
    any::<u64>().prop_map(|sent| Fingerprint::of("call", &sent.to_le_bytes())).boxed()
}

fn action() -> BoxedStrategy<Action> {
    prop::sample::select(Action::ALL.to_vec()).boxed()
}

fn outcome() -> BoxedStrategy<Outcome> {
    (action(), payload(), text(), option::of(duration()))
        .prop_map(|(action, result, error, retry_after)| Outcome { action, result, error, retry_after })
        .boxed()
}

fn level() -> BoxedStrategy<BizLogLevel> {
    use BizLogLevel::{Debug, Error, Info, Warn};
    prop::sample::select(vec![Debug, Info, Warn, Error]).boxed()
}

fn offline_reason() -> BoxedStrategy<OfflineReason> {
    prop::sample::select(vec![OfflineReason::Silent, OfflineReason::Left, OfflineReason::Replaced]).boxed()
}

fn reclaim_reason() -> BoxedStrategy<ReclaimReason> {
    use ReclaimReason::{TimedOut, TrackerLeft, TrackerRestarted, TrackerSilent, Unknown};
    prop::sample::select(vec![TrackerSilent, TrackerLeft, TrackerRestarted, Unknown, TimedOut]).boxed()
}

fn limits() -> BoxedStrategy<Limits> {
    let feedback = (any::<u64>(), duration(), any::<u32>());
    let new = Limits::default();
    let audit = prop_oneof![Just((new.audit_kept, new.audit_max)), (duration(), any::<u64>())];
    let durations = [duration(), duration(), duration(), duration(), duration(), duration(), duration()];
    (any::<(u32, u64, u32, u64, u64, u64)>(), durations, feedback, audit)
        .prop_map(
            move |(
                (
                    reclaims_max,
                    finished_runs_max,
                    biz_log_bytes_max,
                    job_log_bytes_max,
                    node_events_max,
                    stats_rows_max,
                ),
                [
                    request_window,
                    finished_kept,
                    offline_kept,
                    client_kept,
                    job_log_kept,
                    node_events_kept,
                    stats_kept,
                ],
                (feedback_max, feedback_kept, feedback_tries_max),
                (audit_kept, audit_max),
            )| Limits {
                audit_kept,
                audit_max,
                // Derived from values that are already generated, so that the golden bytes do not change.
                group_submits_max: audit_max ^ new.audit_max,
                token_submits_max: (audit_max ^ new.audit_max) / 2,
                group_waiting_max: (audit_max ^ new.audit_max) / 3,
                extension: Default::default(),
                job_log_kept,
                job_log_bytes_max,
                node_events_kept,
                node_events_max,
                reclaims_max,
                request_window,
                finished_kept,
                finished_runs_max,
                offline_kept,
                client_kept,
                biz_log_bytes_max,
                feedback_max,
                feedback_kept,
                feedback_tries_max,
                stats_kept,
                stats_rows_max,
            },
        )
        .boxed()
}

fn skip_reason() -> BoxedStrategy<SkipReason> {
    use SkipReason::{DeadlinePassed, Misfired, PreviousStillActive, Superseded, Suspended, TooManyActive};
    let all = vec![PreviousStillActive, Misfired, DeadlinePassed, Superseded, TooManyActive, Suspended];
    prop::sample::select(all).boxed()
}

fn final_state() -> BoxedStrategy<FinalState> {
    prop_oneof![
        prop::sample::select(vec![
            FinalState::Succeeded,
            FinalState::Failed,
            FinalState::Dead,
            FinalState::Cancelled
        ]),
        (skip_reason(), timestamp(), any::<u64>()).prop_map(|(reason, last, count)| FinalState::Skipped {
            reason,
            last,
            count
        }),
    ]
    .boxed()
}

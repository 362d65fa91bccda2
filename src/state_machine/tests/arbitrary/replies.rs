//! Strategies for replies and rejections, including the replies that are stored for deduplication.

use proptest::collection::vec;
use proptest::prelude::*;

use super::{client, execution, final_state, group, identity, job, run, session, text};
use crate::schema::reply::{
    CancelReply, CompleteReply, OperationReply, Rejection, Reply, SubmitReply, UpdateReply,
};
use crate::schema::row::StoredReply;

fn submit_result() -> BoxedStrategy<SubmitReply> {
    prop_oneof![
        job().prop_map(SubmitReply::Accepted),
        job().prop_map(SubmitReply::Exists),
        (job(), any::<u32>()).prop_map(|(job, revision)| SubmitReply::Replaced(job, revision)),
        job().prop_map(SubmitReply::Conflict),
        Just(SubmitReply::Rejected),
    ]
    .boxed()
}

fn cancel_result() -> BoxedStrategy<CancelReply> {
    prop_oneof![
        job().prop_map(CancelReply::Cancelled),
        job().prop_map(CancelReply::CancelRequested),
        (job(), final_state()).prop_map(|(job, final_state)| CancelReply::AlreadyFinished(job, final_state)),
        Just(CancelReply::NotFound),
    ]
    .boxed()
}

fn operation_result() -> BoxedStrategy<OperationReply> {
    use OperationReply::{
        AlreadyFinished, AlreadyReady, AlreadyRunning, AlreadySuspended, CancelRequested, Deleted, Ended,
        NotFound, NotSuspended, Resumed, StillExecuting, Suspended, Triggered,
    };
    let of_job = [Suspended, AlreadySuspended, Resumed, NotSuspended, Ended, Deleted, CancelRequested];
    let of_run = [Triggered, AlreadyReady, AlreadyRunning, StillExecuting];
    prop_oneof![
        (prop::sample::select(of_job.to_vec()), job()).prop_map(|(reply, job)| reply(job)),
        (prop::sample::select(of_run.to_vec()), run()).prop_map(|(reply, run)| reply(run)),
        (job(), final_state()).prop_map(|(job, final_state)| AlreadyFinished(job, final_state)),
        Just(NotFound),
    ]
    .boxed()
}

fn update_result() -> BoxedStrategy<UpdateReply> {
    prop_oneof![
        (job(), any::<u32>()).prop_map(|(job, revision)| UpdateReply::Updated(job, revision)),
        (job(), any::<u32>()).prop_map(|(job, revision)| UpdateReply::RevisionConflict(job, revision)),
        (job(), final_state()).prop_map(|(job, final_state)| UpdateReply::AlreadyFinished(job, final_state)),
        Just(UpdateReply::NotFound),
        job().prop_map(UpdateReply::KeyTaken),
        job().prop_map(UpdateReply::TypeDiffers),
        text().prop_map(UpdateReply::Invalid),
        Just(UpdateReply::Rejected),
    ]
    .boxed()
}

fn rejection() -> BoxedStrategy<Rejection> {
    let later = prop_oneof![
        (job(), any::<u32>()).prop_map(|(job, revision)| Rejection::RevisionDiffers { job, revision }),
        job().prop_map(Rejection::NoDeadRun),
        Just(Rejection::UnknownJob),
        job().prop_map(Rejection::TooManyActive),
    ];
    prop_oneof![
        later,
        client().prop_map(Rejection::UnknownClient),
        (client(), any::<u64>()).prop_map(|(client, sequence)| Rejection::RequestTooOld { client, sequence }),
        session().prop_map(Rejection::UnknownSession),
        session().prop_map(Rejection::Draining),
        group().prop_map(Rejection::Paused),
        (group(), identity()).prop_map(|(group, who)| Rejection::UnknownTracker(group, who)),
        (group(), identity()).prop_map(|(group, who)| Rejection::TrackerOffline(group, who)),
        run().prop_map(Rejection::UnknownRun),
        run().prop_map(Rejection::NotExecuting),
        run().prop_map(Rejection::StillActive),
        job().prop_map(Rejection::KeyTaken),
        job().prop_map(Rejection::PlanOutdated),
        Just(Rejection::RequestMismatch),
        text().prop_map(Rejection::InvalidLimits),
        Just(Rejection::LimitsChanged),
        group().prop_map(Rejection::UnknownGroup),
        (group(), any::<[u64; 3]>()).prop_map(|(node_group, [active, retained, online])| {
            Rejection::GroupInUse { node_group, active, retained, online }
        }),
    ]
    .boxed()
}

/// Generates every reply except `Dispatched`, which is never encoded.
pub(in crate::tests) fn reply() -> BoxedStrategy<Reply> {
    prop_oneof![
        Just(Reply::Done),
        client().prop_map(Reply::ClientOpened),
        vec(submit_result(), 0..5).prop_map(Reply::Submitted),
        cancel_result().prop_map(Reply::Cancelled),
        execution().prop_map(Reply::Terminating),
        run().prop_map(Reply::Retried),
        operation_result().prop_map(Reply::Operation),
        update_result().prop_map(Reply::Updated),
        any::<bool>().prop_map(Reply::Changed),
        session().prop_map(Reply::Online),
        vec(prop::sample::select(vec![CompleteReply::Accepted, CompleteReply::Stale]), 0..5)
            .prop_map(Reply::Completed),
        rejection().prop_map(Reply::Rejected),
        any::<u32>().prop_map(Reply::FeedbackMoved),
    ]
    .boxed()
}

pub(super) fn stored_response() -> BoxedStrategy<StoredReply> {
    prop_oneof![
        vec(submit_result(), 0..5).prop_map(StoredReply::Submitted),
        cancel_result().prop_map(StoredReply::Cancelled),
        execution().prop_map(StoredReply::Terminating),
        run().prop_map(StoredReply::Retried),
        operation_result().prop_map(StoredReply::Operation),
        update_result().prop_map(StoredReply::Updated),
        rejection().prop_map(StoredReply::Rejected),
        Just(StoredReply::Done),
        any::<bool>().prop_map(StoredReply::Changed),
        any::<u32>().prop_map(StoredReply::FeedbackMoved),
    ]
    .boxed()
}

//! Deduplicates operations that do not go through the log as a command, such as a test notification. The
//! JobTracker that runs one caches the response in memory and returns it to retries.

use bytes::Bytes;
use prost::Message;
use tonic::Status;

use super::asked::Asked;
use super::edge::refusal_fault;
use crate::jobtracker::{Answered, JobTracker, in_the_same_name};
use crate::machine::reply::Refusal;
use crate::wire::{Certainty, Fault, Reason};

/// Runs `operation` unless the same request was seen before. The operation continues even if the caller
/// disconnects.
pub(super) async fn once<A: Message + Default + 'static>(
    tracker: &JobTracker,
    asked: Asked,
    act: impl Future<Output = Result<A, Status>> + Send + 'static,
) -> Result<A, Status> {
    // The operation runs in its own task, so it needs the caller's context.
    let act = in_the_same_name(act);
    let act = async move { act.await.map(|answer| answer.encode_to_vec().into()).map_err(Fault::from) };
    match tracker.own_acts().once(asked.named(tracker), act, was_not_done).await {
        Answered::Now(answer) | Answered::Again(answer) => {
            Ok(A::decode(answer?).expect("a message that was just encoded can be decoded"))
        }
        Answered::Mismatch => Err(refusal_fault(&Refusal::RequestMismatch).into()),
        Answered::Lost => Err(Fault::unknown(Reason::OutcomeUnknown, "the operation ended without a result and may have been applied; check its effect \
         before you retry").into()),
    }
}

fn was_not_done(answer: &Result<Bytes, Fault>) -> bool {
    answer.as_ref().is_err_and(|fault| fault.certainty == Certainty::NotApplied)
}

//! The recording transport, which lets tests use the real client without a cluster.

use std::sync::Arc;

use parking_lot::Mutex;
use raftsman_domain::{Clock as _, FieldError, RequestId, SystemClock};
use raftsman_protocol::payload::decode_payload;
use raftsman_protocol::{Payload, Reason, RpcError, parse_job, pb};

use super::ClientError;
use super::batches::BatchItem;

/// The jobs that a client from [`JobClientBuilder::record`](crate::JobClientBuilder::record) has accepted. Clones share them.
///
/// ```
/// # #[derive(serde::Serialize, serde::Deserialize)] struct ShipOrder { order_id: u64 }
/// # impl raftsman::Payload for ShipOrder { const KIND: &'static str = "order.ship"; }
/// # #[tokio::main] async fn main() -> Result<(), raftsman::ClientError> {
/// let (client, recording) = raftsman::JobClient::builder().node_group("trade").record()?;
/// client.submit(ShipOrder { order_id: 7 }).await?;
/// assert_eq!(recording.payloads::<ShipOrder>()?[0].order_id, 7);
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, Default)]
#[doc(alias("StubBroker", "fake", "mock"))]
pub struct Recording(Arc<Mutex<Recorded>>);

#[derive(Debug, Default)]
struct Recorded {
    jobs: Vec<RecordedJob>,
    /// It survives `clear`, so that no id is used twice.
    last_number: u64,
}

/// A submit that a recording client has accepted.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct RecordedJob {
    /// The made-up id that the submit returned.
    pub job_id: String,
    /// The job as it would have been sent, after all middleware.
    pub job: pb::Job,
    pub request_id: Option<String>,
}

impl Recording {
    /// Returns the jobs in the order of their submits.
    pub fn jobs(&self) -> Vec<RecordedJob> {
        self.0.lock().jobs.clone()
    }

    /// Decodes the payloads of the jobs that have the kind of `P`, as a TaskTracker would.
    ///
    /// # Errors
    /// [`ClientError::Wrong`] if one of them is not a `P`.
    pub fn payloads<P: Payload>(&self) -> Result<Vec<P>, ClientError> {
        let decoded = |it: &RecordedJob| {
            let invalid = |error| {
                FieldError::new("payload", format!("of job {} cannot be decoded: {error}", it.job_id))
            };
            Ok(decode_payload(&it.job.payload, &it.job.content_type).map_err(invalid)?)
        };
        self.jobs().iter().filter(|it| it.job.kind == P::KIND).map(decoded).collect()
    }

    /// Empties the list.
    pub fn clear(&self) {
        self.0.lock().jobs.clear();
    }

    pub(super) fn submit(&self, job: pb::Job, request_id: Option<String>) -> Result<BatchItem, ClientError> {
        let mut violations = parse_job(job.clone(), SystemClock.wall()).err().unwrap_or_default();
        let invalid_id = request_id.as_deref().and_then(|id| RequestId::new(id).err());
        violations.extend(invalid_id.map(|error| error.under("idempotency")));
        if !violations.is_empty() {
            return Err(ClientError::Refused(RpcError::invalid_fields(violations)));
        }
        let mut recorded = self.0.lock();
        recorded.last_number += 1;
        let job_id = format!("{}.0", recorded.last_number);
        recorded.jobs.push(RecordedJob { job_id: job_id.clone(), job, request_id });
        let outcome = pb::SubmitOutcome::Accepted.into();
        let result = pb::SubmitResult { outcome, job_id, revision: 1, ..Default::default() };
        Ok(BatchItem::Committed(result, pb::Committed::default()))
    }
}

/// The error of every call that is not a submit.
pub(super) fn needs_a_cluster() -> ClientError {
    let text = "this client only records submits, and runs nothing; test this call against a cluster, such as `TestCluster`";
    ClientError::Refused(RpcError::not_applied(Reason::Unsupported, text))
}

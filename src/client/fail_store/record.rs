//! The record types of a JobClient's FailStore, and how records are numbered.
//!
//! Submissions have even numbers, in arrival order. The odd number after the last submission of a batch holds
//! the batch's idempotency key. The key is on disk before the batch is sent, so a restarted client repeats
//! the same request and the cluster applies it once. Dead letters have the highest bit set.

use prost::Message;
use raftsman_protocol::pb;

/// The bit that marks a dead letter. The other bits are the submission's record number.
const DEAD_BIT: u64 = 1 << 63;

/// A saved submission: jobs of one call that the cluster has not confirmed.
#[derive(Clone, PartialEq, Message)]
pub(super) struct SavedSubmission {
    #[prost(message, repeated, tag = "1")]
    pub(super) jobs: Vec<pb::Job>,
    /// Milliseconds since the epoch, by the client's clock.
    #[prost(uint64, tag = "2")]
    pub(super) saved_at: u64,
    /// The idempotency key of an earlier attempt with an unknown outcome. `None` if no attempt can have been
    /// applied.
    #[prost(message, optional, tag = "3")]
    pub(super) tried: Option<pb::Idempotency>,
}

/// Marks the end of a batch: all submissions before this record are sent as one request under this key.
#[derive(Clone, PartialEq, Message)]
pub(super) struct BatchMark {
    #[prost(message, optional, tag = "1")]
    pub(super) key: Option<pb::Idempotency>,
}

/// The dead letters of one submission.
#[derive(Clone, PartialEq, Message)]
pub(super) struct DeadSubmission {
    #[prost(message, repeated, tag = "1")]
    pub(super) jobs: Vec<DeadJob>,
    #[prost(uint64, tag = "2")]
    pub(super) saved_at: u64,
    #[prost(uint64, tag = "3")]
    pub(super) died_at: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct DeadJob {
    /// The job's index within the submission.
    #[prost(uint32, tag = "1")]
    pub(super) index: u32,
    #[prost(message, optional, tag = "2")]
    pub(super) job: Option<pb::Job>,
    /// An error reason from docs/reference/errors.md.
    #[prost(string, tag = "3")]
    pub(super) reason: String,
    #[prost(string, tag = "4")]
    pub(super) message: String,
    /// Whether the cluster may have accepted the job.
    #[prost(bool, tag = "5")]
    pub(super) maybe_done: bool,
}

/// A decoded record number: the record's type and its submission number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordKey {
    Submission(u64),
    Mark(u64),
    Dead(u64),
}

impl RecordKey {
    pub(super) fn decode(number: u64) -> RecordKey {
        match (number & DEAD_BIT != 0, number % 2) {
            (true, _) => RecordKey::Dead((number & !DEAD_BIT) / 2),
            (false, 0) => RecordKey::Submission(number / 2),
            (false, _) => RecordKey::Mark(number / 2),
        }
    }

    pub(super) const fn number(self) -> u64 {
        match self {
            RecordKey::Submission(submission) => submission * 2,
            RecordKey::Mark(submission) => submission * 2 + 1,
            RecordKey::Dead(submission) => DEAD_BIT | (submission * 2),
        }
    }

    /// Returns the number of the submission that the record belongs to.
    pub(super) const fn submission(self) -> u64 {
        match self {
            RecordKey::Submission(submission) | RecordKey::Mark(submission) | RecordKey::Dead(submission) => {
                submission
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_numbers_preserve_order_and_round_trip() {
        let in_order = [
            RecordKey::Submission(0),
            RecordKey::Submission(1),
            RecordKey::Mark(1),
            RecordKey::Submission(2),
            RecordKey::Dead(0),
        ];
        assert!(in_order.windows(2).all(|two| two[0].number() < two[1].number()));
        for key in in_order {
            assert_eq!(RecordKey::decode(key.number()), key);
        }
    }

    #[test]
    fn record_encoding_is_stable() {
        let key = pb::Idempotency { client_id: "7.0".into(), sequence: 3, request_id: String::new() };
        let job = pb::Job { task_id: "t".into(), kind: "k".into(), ..Default::default() };
        let saved = SavedSubmission { jobs: vec![job.clone()], saved_at: 5, tried: Some(key.clone()) };
        let dead =
            DeadJob { index: 1, job: Some(job), reason: "R".into(), message: "m".into(), maybe_done: true };
        let dead = DeadSubmission { jobs: vec![dead], saved_at: 5, died_at: 6 };
        let hex = |bytes: Vec<u8>| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        expect_test::expect![[r#"
            kept 0a060a01741a016b10051a070a03372e301003
            mark 0a070a03372e301003
            dead 0a12080112060a01741a016b1a015222016d280110051806"#]]
        .assert_eq(&format!(
            "kept {}\nmark {}\ndead {}",
            hex(saved.encode_to_vec()),
            hex(BatchMark { key: Some(key) }.encode_to_vec()),
            hex(dead.encode_to_vec())
        ));
    }
}

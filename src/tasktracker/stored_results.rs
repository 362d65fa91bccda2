//! The records in a TaskTracker's FailStore.
//!
//! A result is stored under its execution id. The execution's unacknowledged log lines are stored under the
//! same id with the highest bit set. Lines are stored only together with a result: if the process dies
//! earlier, the execution is lost and the cluster accepts no more of its lines.

use bytes::Bytes;
use prost::Message as _;
use raftsman_connection::FailStore;
use raftsman_protocol::pb;

/// The flag in the key of a log lines record. Execution ids are log positions and never reach this bit.
const LINES_FLAG: u64 = 1 << 63;

/// The unacknowledged results and log lines that an earlier process left in the FailStore.
#[derive(Debug, Default)]
pub(super) struct Recovered {
    pub(super) results: Vec<pb::ExecutionResult>,
    pub(super) lines: Vec<pb::ExecutionLines>,
}

impl Recovered {
    pub(super) fn from_store(store: &FailStore) -> Recovered {
        let results: Vec<pb::ExecutionResult> = store
            .live()
            .take_while(|(number, _)| *number < LINES_FLAG)
            .filter_map(|(_, record)| pb::ExecutionResult::decode(record.clone()).ok())
            .collect();
        let lines_of = |result: &pb::ExecutionResult| {
            let record = store.get(LINES_FLAG | result.execution)?;
            pb::ExecutionLines::decode(record.clone()).ok()
        };
        let lines = results.iter().filter_map(lines_of).collect();
        Recovered { results, lines }
    }
}

pub(super) fn result(result: &pb::ExecutionResult) -> (u64, Bytes) {
    (result.execution, result.encode_to_vec().into())
}

pub(super) fn lines(lines: &pb::ExecutionLines) -> (u64, Bytes) {
    (LINES_FLAG | lines.execution, lines.encode_to_vec().into())
}

/// Returns the keys of all records of an execution.
pub(super) fn record_keys(execution: u64) -> [u64; 2] {
    [execution, LINES_FLAG | execution]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_recovered_and_deleted_with_their_result() {
        let mut store = FailStore::in_memory(1 << 20);
        let of = |execution| pb::ExecutionResult { execution, action: 1, ..Default::default() };
        let lines_of = |execution, text: &str| {
            let line = pb::BizLogLine { number: 3, text: text.into(), ..Default::default() };
            pb::ExecutionLines { execution, lines: vec![line] }
        };
        store.put(vec![result(&of(5)), result(&of(7)), lines(&lines_of(7, "seven"))]).unwrap();
        // Execution 6 has lines but no result, as if the process died between the two deletions.
        store.put(vec![lines(&lines_of(6, "six"))]).unwrap();
        let recovered = Recovered::from_store(&store);
        assert_eq!((recovered.results, recovered.lines), (vec![of(5), of(7)], vec![lines_of(7, "seven")]));
        store.remove([5, 6, 7].into_iter().flat_map(record_keys)).unwrap();
        assert!(store.is_empty());
    }
}

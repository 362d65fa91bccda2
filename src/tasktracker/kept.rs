//! The records in a TaskTracker's FailStore.
//!
//! A result is stored under its execution id. The execution's unacknowledged log lines are stored under the
//! same id with the highest bit set. Lines are stored only together with a result: if the process dies
//! earlier, the execution is lost and the cluster accepts no more of its lines.

use bytes::Bytes;
use prost::Message as _;

use crate::link::FailStore;
use crate::wire::pb;

/// The flag in the key of a log lines record. Execution ids are log positions and never reach this bit.
const LINES: u64 = 1 << 63;

/// The unacknowledged results and log lines that an earlier process left in the FailStore.
#[derive(Debug, Default)]
pub(super) struct Left {
    pub(super) owed: Vec<pb::ExecutionResult>,
    pub(super) lines: Vec<pb::ExecutionLines>,
}

impl Left {
    pub(super) fn behind(store: &FailStore) -> Left {
        let owed: Vec<pb::ExecutionResult> = store
            .live()
            .take_while(|(number, _)| *number < LINES)
            .filter_map(|(_, record)| pb::ExecutionResult::decode(record.clone()).ok())
            .collect();
        let of_one = |result: &pb::ExecutionResult| {
            let record = store.get(LINES | result.execution)?;
            pb::ExecutionLines::decode(record.clone()).ok()
        };
        let lines = owed.iter().filter_map(of_one).collect();
        Left { owed, lines }
    }
}

pub(super) fn result(result: &pb::ExecutionResult) -> (u64, Bytes) {
    (result.execution, result.encode_to_vec().into())
}

pub(super) fn lines(lines: &pb::ExecutionLines) -> (u64, Bytes) {
    (LINES | lines.execution, lines.encode_to_vec().into())
}

/// Returns the keys of all records of an execution.
pub(super) fn numbers(execution: u64) -> [u64; 2] {
    [execution, LINES | execution]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_found_with_the_result_of_their_execution_and_forgotten_with_it() {
        let mut store = FailStore::in_memory(1 << 20);
        let of = |execution| pb::ExecutionResult { execution, action: 1, ..Default::default() };
        let said = |execution, text: &str| {
            let line = pb::BizLogLine { number: 3, text: text.into(), ..Default::default() };
            pb::ExecutionLines { execution, lines: vec![line] }
        };
        store.put(vec![result(&of(5)), result(&of(7)), lines(&said(7, "seven"))]).unwrap();
        // Execution 6 has lines but no result, as if the process died between the two deletions.
        store.put(vec![lines(&said(6, "six"))]).unwrap();
        let left = Left::behind(&store);
        assert_eq!((left.owed, left.lines), (vec![of(5), of(7)], vec![said(7, "seven")]));
        store.forget([5, 6, 7].into_iter().flat_map(numbers)).unwrap();
        assert!(store.is_empty());
    }
}

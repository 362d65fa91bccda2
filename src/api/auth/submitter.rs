//! Reads the header with which a running execution asks for headroom for its submits.

use axum::http::HeaderMap;
use percent_encoding::percent_decode_str;
use raftsman_domain::{ExecutionId, Identity, NodeGroup};
use raftsman_protocol::SUBMITTER_HEADER;
use raftsman_raft::Submitter;
use raftsman_state_machine::schema::guard::Guard;

/// Returns `None` if the header is missing or malformed, or names a node group outside the caller's scope. The leader checks the rest.
pub(super) fn from_headers(headers: &HeaderMap, guard: Option<&Guard>) -> Option<Submitter> {
    let mut fields = headers.get(SUBMITTER_HEADER)?.to_str().ok()?.splitn(3, ',');
    let mut next = || percent_decode_str(fields.next()?).decode_utf8().ok();
    let execution = ExecutionId::from_u64(next()?.parse().ok()?);
    let tasktracker = (NodeGroup::new(&*next()?).ok()?, Identity::new(&*next()?).ok()?);
    guard
        .is_none_or(|guard| guard.scope.has_group(&tasktracker.0))
        .then_some(Submitter { execution, tasktracker })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_must_be_complete_and_within_the_scope() {
        let mut guard = Guard::default();
        guard.scope.groups.push(NodeGroup::new("trade").unwrap());
        let identity = |value: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(SUBMITTER_HEADER, value.parse().unwrap());
            from_headers(&headers, Some(&guard)).map(|submitter| submitter.tasktracker.1.to_string())
        };
        assert_eq!(identity("7,trade,a%2Cb+%C3%A9").as_deref(), Some("a,b+é"));
        for value in ["7,shop,a", "7,trade", "7,trade,", "x,trade,a", "7,trade,%FF", ""] {
            assert_eq!(identity(value), None, "{value}");
        }
    }
}

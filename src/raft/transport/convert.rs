//! Converts between openraft's messages and the peer protocol. Outgoing conversions (`*_out`) cannot fail;
//! incoming ones (`*_in`) validate the message.
//!
//! openraft's structs are never serialised, because they change between its versions while the peer protocol
//! must stay backward compatible. A proposal is sent as the same bytes that the log stores, and the receiver
//! decodes it once, here.

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use raftsman_state_machine::schema::codec::CodecError;
use raftsman_storage::encoding;
use raftsman_storage::types::log_id;
use raftsman_storage::{
    Entry, LogId, Membership, Node, Payload, Proposal, SnapshotMeta, StoredMembership, Types, Vote,
};

use crate::pb;

/// An invalid peer message, which no known JobTracker version sends.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MalformedMessage {
    #[error("{0} is missing")]
    Missing(&'static str),
    #[error("cannot decode a proposal: {0}")]
    Proposal(#[from] CodecError),
    #[error("invalid membership: {0}")]
    Membership(String),
}

fn required<T>(field: Option<T>, name: &'static str) -> Result<T, MalformedMessage> {
    field.ok_or(MalformedMessage::Missing(name))
}

pub(crate) fn vote_out(vote_in: &Vote) -> pb::Ballot {
    pb::Ballot {
        term: vote_in.leader_id.term,
        node_id: vote_in.leader_id.voted_for,
        committed: vote_in.committed,
    }
}

pub(crate) fn vote_in(vote_out: &pb::Ballot) -> Vote {
    if vote_out.committed {
        Vote::new_committed(vote_out.term, vote_out.node_id)
    } else {
        Vote::new(vote_out.term, vote_out.node_id)
    }
}

pub(crate) fn required_vote(field: Option<pb::Ballot>) -> Result<Vote, MalformedMessage> {
    required(field, "a vote").map(|vote_out| vote_in(&vote_out))
}

pub(crate) fn log_id_out(id: &LogId) -> pb::LogId {
    pb::LogId { term: id.leader_id.term, index: id.index }
}

pub(crate) fn log_id_in(id: pb::LogId) -> LogId {
    log_id(id.term, id.index)
}

pub(crate) fn optional_log_id_out(id: Option<&LogId>) -> Option<pb::LogId> {
    id.map(log_id_out)
}

pub(crate) fn optional_log_id_in(id: Option<pb::LogId>) -> Option<LogId> {
    id.map(log_id_in)
}

pub(crate) fn node_out(node: &Node) -> pb::Node {
    pb::Node {
        name: node.name.clone(),
        peer_address: node.peer_addr.clone(),
        client_address: node.client_addr.clone(),
    }
}

pub(crate) fn node_in(node: pb::Node) -> Node {
    Node { name: node.name, peer_addr: node.peer_address, client_addr: node.client_address }
}

fn membership_out(membership: &Membership) -> pb::Membership {
    let ids =
        |config: &std::collections::BTreeSet<u64>| pb::NodeIds { ids: config.iter().copied().collect() };
    pb::Membership {
        configs: membership.get_joint_config().iter().map(ids).collect(),
        nodes: membership.nodes().map(|(id, node)| (*id, node_out(node))).collect(),
    }
}

fn membership_in(membership: pb::Membership) -> Result<Membership, MalformedMessage> {
    let configs = membership.configs.into_iter().map(|config| config.ids.into_iter().collect()).collect();
    let nodes: std::collections::BTreeMap<u64, Node> =
        membership.nodes.into_iter().map(|(id, node)| (id, node_in(node))).collect();
    let membership =
        Membership::new(configs, nodes).map_err(|error| MalformedMessage::Membership(error.to_string()))?;
    // The membership will be stored in the log, so it must be within the limits of the log's decoder.
    encoding::check_membership(&membership)
        .map_err(|error| MalformedMessage::Membership(error.to_string()))?;
    Ok(membership)
}

fn entry_out(entry: &Entry) -> pb::Entry {
    let payload = match &entry.payload {
        Payload::Blank => pb::entry::Payload::Blank(pb::Blank {}),
        Payload::Normal(proposal) => pb::entry::Payload::Normal(proposal.bytes().clone()),
        Payload::Membership(membership) => pb::entry::Payload::Membership(membership_out(membership)),
    };
    pb::Entry { log_id: Some(log_id_out(&entry.log_id)), payload: Some(payload) }
}

fn entry_in(entry: pb::Entry) -> Result<Entry, MalformedMessage> {
    let payload = match required(entry.payload, "an entry's payload")? {
        pb::entry::Payload::Blank(pb::Blank {}) => Payload::Blank,
        pb::entry::Payload::Normal(bytes) => Payload::Normal(Proposal::from_bytes(bytes)?),
        pb::entry::Payload::Membership(membership) => Payload::Membership(membership_in(membership)?),
    };
    Ok(Entry { log_id: log_id_in(required(entry.log_id, "an entry's log id")?), payload })
}

pub(crate) fn append_out(request: &AppendEntriesRequest<Types>) -> pb::AppendRequest {
    pb::AppendRequest {
        vote: Some(vote_out(&request.vote)),
        previous: optional_log_id_out(request.prev_log_id.as_ref()),
        entries: request.entries.iter().map(entry_out).collect(),
        leader_commit: optional_log_id_out(request.leader_commit.as_ref()),
        stalled_ms: 0,
    }
}

pub(crate) fn append_in(request: pb::AppendRequest) -> Result<AppendEntriesRequest<Types>, MalformedMessage> {
    Ok(AppendEntriesRequest {
        vote: required_vote(request.vote)?,
        prev_log_id: optional_log_id_in(request.previous),
        entries: request.entries.into_iter().map(entry_in).collect::<Result<_, _>>()?,
        leader_commit: optional_log_id_in(request.leader_commit),
    })
}

pub(crate) fn append_result_out(result: &AppendResult<Types>) -> pb::append_response::Result {
    use pb::append_response::Result as Out;
    match result {
        Ok(matched) => Out::Matched(pb::Matched { log_id: optional_log_id_out(matched.as_ref()) }),
        Err(AppendError::Conflict { log_id: at, .. }) => Out::Conflict(log_id_out(at)),
        Err(AppendError::HigherVote(higher)) => Out::HigherVote(vote_out(higher)),
    }
}

pub(crate) fn append_result_in(
    response: pb::AppendResponse,
) -> Result<AppendResult<Types>, MalformedMessage> {
    use pb::append_response::Result as In;
    Ok(match required(response.result, "the result of an append")? {
        In::Matched(matched) => Ok(optional_log_id_in(matched.log_id)),
        In::Conflict(at) => Err(AppendError::Conflict { log_id: log_id_in(at), hint: None }),
        In::HigherVote(higher) => Err(AppendError::HigherVote(vote_in(&higher))),
    })
}

pub(crate) fn vote_request_out(request: &VoteRequest<Types>) -> pb::Candidacy {
    pb::Candidacy {
        vote: Some(vote_out(&request.vote)),
        last_log: optional_log_id_out(request.last_log_id.as_ref()),
        leadership_transfer: request.leadership_transfer_from.is_some(),
    }
}

/// The peer protocol does not name the leader whose lease a transfer ends, so it ends the one of `own_vote`.
pub(crate) fn vote_request_in(
    candidacy: Option<pb::Candidacy>,
    own_vote: Vote,
) -> Result<VoteRequest<Types>, MalformedMessage> {
    let candidacy = required(candidacy, "a vote request's candidacy")?;
    let mut request =
        VoteRequest::new(required_vote(candidacy.vote)?, optional_log_id_in(candidacy.last_log));
    request.leadership_transfer_from = candidacy.leadership_transfer.then_some(own_vote);
    Ok(request)
}

/// Returns a rejection of a pre-vote that changes neither the candidate's term nor its timers.
pub(crate) fn pre_vote_rejection() -> VoteResponse<Types> {
    VoteResponse::new(Vote::new(0, 0), None, false)
}

pub(crate) fn vote_response_out(response: &VoteResponse<Types>) -> pb::Verdict {
    pb::Verdict {
        vote: Some(vote_out(&response.vote)),
        granted: response.vote_granted,
        last_log: optional_log_id_out(response.last_log_id.as_ref()),
    }
}

pub(crate) fn vote_response_in(
    verdict: Option<pb::Verdict>,
) -> Result<VoteResponse<Types>, MalformedMessage> {
    let verdict = required(verdict, "a vote response's verdict")?;
    Ok(VoteResponse::new(required_vote(verdict.vote)?, optional_log_id_in(verdict.last_log), verdict.granted))
}

pub(crate) fn transfer_out(request: &TransferLeaderRequest<Types>) -> pb::TransferLeaderRequest {
    pb::TransferLeaderRequest {
        disk_low: false,
        from: Some(vote_out(request.from_leader())),
        to: *request.to_node_id(),
        last_log: optional_log_id_out(request.last_log_id()),
    }
}

pub(crate) fn transfer_in(
    request: pb::TransferLeaderRequest,
) -> Result<TransferLeaderRequest<Types>, MalformedMessage> {
    Ok(TransferLeaderRequest::new(
        required_vote(request.from)?,
        request.to,
        optional_log_id_in(request.last_log),
    ))
}

pub(crate) fn transfer_result_out(
    result: TransferLeaderResponse<Types>,
) -> Option<pb::transfer_leader_response::Refused> {
    use pb::transfer_leader_response::Refused;
    Some(match result.err()? {
        TransferLeaderError::VoteChanged { expected, actual } => Refused::VoteChanged(pb::VoteChanged {
            expected: Some(vote_out(&expected)),
            actual: Some(vote_out(&actual)),
        }),
        TransferLeaderError::LogNotFlushed { expected, actual } => {
            Refused::LogNotFlushed(pb::LogNotFlushed {
                expected: optional_log_id_out(expected.as_ref()),
                actual: optional_log_id_out(actual.as_ref()),
            })
        }
    })
}

pub(crate) fn transfer_result_in(
    rejection: Option<pb::transfer_leader_response::Refused>,
) -> Result<TransferLeaderResponse<Types>, MalformedMessage> {
    use pb::transfer_leader_response::Refused;
    Ok(match rejection {
        None => Ok(()),
        Some(Refused::VoteChanged(changed)) => Err(TransferLeaderError::VoteChanged {
            expected: required_vote(changed.expected)?,
            actual: required_vote(changed.actual)?,
        }),
        Some(Refused::LogNotFlushed(log)) => Err(TransferLeaderError::LogNotFlushed {
            expected: optional_log_id_in(log.expected),
            actual: optional_log_id_in(log.actual),
        }),
    })
}

pub(crate) fn snapshot_header_out(vote_in: &Vote, meta: &SnapshotMeta) -> pb::SnapshotHeader {
    let membership = pb::StoredMembership {
        log_id: optional_log_id_out(meta.last_membership.log_id().as_ref()),
        membership: Some(membership_out(meta.last_membership.membership())),
    };
    pb::SnapshotHeader {
        vote: Some(vote_out(vote_in)),
        last_log: optional_log_id_out(meta.last_log_id.as_ref()),
        membership: Some(membership),
        repair_ticket: 0,
        bytes: 0,
    }
}

pub(crate) fn snapshot_header_in(
    header: pb::SnapshotHeader,
) -> Result<(Vote, SnapshotMeta), MalformedMessage> {
    let vote_in = required_vote(header.vote)?;
    let stored = required(header.membership, "a snapshot's membership")?;
    let membership = membership_in(required(stored.membership, "a snapshot's membership")?)?;
    let meta = SnapshotMeta {
        last_log_id: optional_log_id_in(header.last_log),
        last_membership: StoredMembership::new(optional_log_id_in(stored.log_id), membership),
    };
    Ok((vote_in, meta))
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use prost::Message;
    use raftsman_domain::Timestamp;
    use raftsman_state_machine::{Command, LogEntry};

    use super::*;

    fn membership() -> Membership {
        let node = |name: &str| Node {
            name: name.into(),
            peer_addr: format!("{name}:5871"),
            client_addr: format!("{name}:5870"),
        };
        let nodes = BTreeMap::from([(1, node("n1")), (2, node("n2")), (9, node("learner"))]);
        Membership::new(vec![BTreeSet::from([1]), BTreeSet::from([1, 2])], nodes)
            .expect("the membership is valid")
    }

    fn proposal() -> Proposal {
        Proposal::new(LogEntry::new(Timestamp::from_millis(5), [Command::Tick, Command::Expire]))
    }

    #[test]
    fn append_request_round_trips() {
        let entry = |index, payload| Entry { log_id: log_id(3, index), payload };
        let request = AppendEntriesRequest::<Types> {
            vote: Vote::new_committed(3, 1),
            prev_log_id: Some(log_id(2, 6)),
            entries: vec![
                entry(7, Payload::Blank),
                entry(8, Payload::Normal(proposal())),
                entry(9, Payload::Membership(membership())),
            ],
            leader_commit: None,
        };
        let bytes = append_out(&request).encode_to_vec();
        let read =
            append_in(pb::AppendRequest::decode(&*bytes).expect("valid bytes")).expect("a valid message");
        assert_eq!(
            (read.vote, read.prev_log_id, read.leader_commit),
            (request.vote, request.prev_log_id, None)
        );
        assert_eq!(read.entries, request.entries);
    }

    #[test]
    fn append_results_round_trip() {
        let results: [AppendResult<Types>; 4] = [
            Ok(None),
            Ok(Some(log_id(3, 9))),
            Err(AppendError::Conflict { log_id: log_id(2, 6), hint: None }),
            Err(AppendError::HigherVote(Vote::new(4, 2))),
        ];
        for result in results {
            let response = pb::AppendResponse { wall_ms: 1, result: Some(append_result_out(&result)) };
            assert_eq!(append_result_in(response), Ok(result));
        }
    }

    #[test]
    fn vote_request_preserves_leadership_transfer_flag() {
        let mut request = VoteRequest::<Types>::new(Vote::new(4, 2), Some(log_id(3, 9)));
        let leader = Vote::new_committed(3, 1);
        request.leadership_transfer_from = Some(leader);
        assert_eq!(vote_request_in(Some(vote_request_out(&request)), leader), Ok(request));
        let response = VoteResponse::<Types>::new(Vote::new(4, 2), None, true);
        assert_eq!(vote_response_in(Some(vote_response_out(&response))), Ok(response));
    }

    #[test]
    fn transfer_rejections_round_trip() {
        let rejection = [
            Ok(()),
            Err(TransferLeaderError::VoteChanged {
                expected: Vote::new(1, 1),
                actual: Vote::new_committed(2, 2),
            }),
            Err(TransferLeaderError::LogNotFlushed { expected: Some(log_id(1, 4)), actual: None }),
        ];
        for result in rejection {
            assert_eq!(transfer_result_in(transfer_result_out(result.clone())), Ok(result));
        }
    }

    #[test]
    fn snapshot_header_round_trips() {
        let meta = SnapshotMeta {
            last_log_id: Some(log_id(3, 9)),
            last_membership: StoredMembership::new(Some(log_id(2, 4)), membership()),
        };
        let vote_in = Vote::new_committed(3, 1);
        assert_eq!(snapshot_header_in(snapshot_header_out(&vote_in, &meta)), Ok((vote_in, meta)));
    }

    #[test]
    fn errors_name_missing_or_undecodable_field() {
        let missing = append_in(pb::AppendRequest::default()).expect_err("the request has no vote");
        assert_eq!(missing.to_string(), "a vote is missing");
        let garbage = pb::entry::Payload::Normal(bytes::Bytes::from_static(b"\xff garbage, not an entry"));
        let entry = pb::Entry { log_id: Some(pb::LogId { term: 1, index: 1 }), payload: Some(garbage) };
        assert!(matches!(entry_in(entry), Err(MalformedMessage::Proposal(CodecError::Version(255)))));
    }

    #[test]
    fn oversized_membership_is_rejected() {
        let node = |name: String| pb::Node { name, ..pb::Node::default() };
        let ids = |ids: std::ops::Range<u64>| vec![pb::NodeIds { ids: ids.collect() }];
        let long = [(1, node("n".repeat(70_000)))].into();
        let many = (0..2000).map(|id| (id, node(String::new()))).collect();
        for (nodes, configs) in [(long, ids(1..2)), (many, ids(0..2))] {
            let rejection = membership_in(pb::Membership { configs, nodes });
            assert!(matches!(rejection, Err(MalformedMessage::Membership(_))), "{rejection:?}");
        }
        assert_eq!(membership_in(membership_out(&membership())), Ok(membership()));
    }
}

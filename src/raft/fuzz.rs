//! Fuzz target for the peer protocol. Arbitrary bytes must either be rejected, or decode to a valid message
//! that round-trips and can be stored in the log.

use bytes::Bytes;
use prost::Message;
use raftsman_state_machine::schema::codec;
use raftsman_storage::encoding;

use super::transport::{convert, snapshot_traits};
use super::{forward, pb};

/// Fuzzes the peer messages. The first byte selects the message type, and the remaining bytes are its
/// encoding.
pub fn peer(data: &[u8]) {
    let Some((which, rest)) = data.split_first() else { return };
    match which % 9 {
        0 => append(rest),
        1 => check_round_trip(rest, |message: pb::VoteRequest| {
            let candidacy =
                convert::vote_request_in(message.candidacy, raftsman_storage::Vote::new(0, 0)).ok()?;
            Some(pb::VoteRequest { candidacy: Some(convert::vote_request_out(&candidacy)) })
        }),
        2 => check_round_trip(rest, |message: pb::VoteResponse| {
            let verdict = convert::vote_response_in(message.verdict).ok()?;
            Some(pb::VoteResponse {
                verdict: Some(convert::vote_response_out(&verdict)),
                ..Default::default()
            })
        }),
        3 => check_round_trip(rest, |message: pb::TransferLeaderRequest| {
            convert::transfer_in(message).ok().map(|transfer| convert::transfer_out(&transfer))
        }),
        4 => check_round_trip(rest, |message: pb::TransferLeaderResponse| {
            let result = convert::transfer_result_in(message.refused).ok()?;
            let refused = convert::transfer_result_out(result);
            Some(pb::TransferLeaderResponse { refused, ..Default::default() })
        }),
        5 => check_round_trip(rest, |message: pb::AppendResponse| {
            let result = convert::append_result_in(message).ok()?;
            let result = Some(convert::append_result_out(&result));
            Some(pb::AppendResponse { result, ..Default::default() })
        }),
        6 => snapshot_part(rest),
        7 => forwarded(rest),
        _ => {
            if let Ok(message) = pb::ForwardRequest::decode(rest) {
                let _ = codec::decode_command(message.command);
            }
        }
    }
}

/// Checks that an accepted message converts to a form that is accepted again and converts to itself.
fn check_round_trip<M: Message + Default + Clone + PartialEq + std::fmt::Debug>(
    data: &[u8],
    round_trip: impl Fn(M) -> Option<M>,
) {
    let Ok(message) = M::decode(data) else { return };
    if let Some(out) = round_trip(message) {
        assert_eq!(round_trip(out.clone()).as_ref(), Some(&out), "the message must round-trip");
    }
}

fn append(data: &[u8]) {
    let Ok(message) = pb::AppendRequest::decode(data) else { return };
    let Ok(append) = convert::append_in(message) else { return };
    for entry in &append.entries {
        let stored = encoding::encode_entry(entry);
        assert_eq!(encoding::decode_entry(stored).as_ref(), Ok(entry), "an accepted entry must be storable");
    }
    let out = convert::append_out(&append);
    let decoded = convert::append_in(out.clone()).expect("an outgoing append must be accepted");
    assert_eq!(convert::append_out(&decoded), out, "the append must round-trip");
}

fn snapshot_part(data: &[u8]) {
    use pb::install_snapshot_request::Part;
    let Ok(message) = pb::InstallSnapshotRequest::decode(data) else { return };
    match message.part {
        Some(Part::Header(header)) => {
            let Ok((vote, meta)) = convert::snapshot_header_in(header) else { return };
            let stored = encoding::encode_snapshot_meta(&meta);
            assert_eq!(
                encoding::decode_snapshot_meta(stored).as_ref(),
                Ok(&meta),
                "accepted snapshot metadata must be storable"
            );
            let decoded = convert::snapshot_header_in(convert::snapshot_header_out(&vote, &meta));
            assert_eq!(decoded, Ok((vote, meta)), "the header must round-trip");
        }
        Some(part) => {
            let chunk =
                snapshot_traits::chunk_in(part.clone()).expect("every part except the header is a chunk");
            assert_eq!(snapshot_traits::part_out(chunk), part, "the chunk must round-trip");
        }
        None => {}
    }
}

fn forwarded(data: &[u8]) {
    if let Ok(message) = pb::ForwardResponse::decode(Bytes::copy_from_slice(data)) {
        let _ = forward::outcome_in(message.outcome);
    }
}

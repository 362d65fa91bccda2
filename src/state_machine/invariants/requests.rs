//! The invariants of the stored replies and outbox rows that deduplicate requests.

use super::{AllRows, Violation};
use crate::schema::limits::CLIENT_WINDOW;

pub(super) fn session_replies_are_within_their_window(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (client, sequence) in &rows.session_replies {
        let problem = match rows.clients.get(client) {
            None => "has stored replies but does not exist".into(),
            Some(row) if *sequence > row.highest_sequence => format!(
                "has a reply for sequence {sequence}, but its highest sequence is {}",
                row.highest_sequence
            ),
            Some(row) if row.highest_sequence - sequence >= CLIENT_WINDOW => {
                format!(
                    "has a reply for sequence {sequence}, outside the window that ends at {}",
                    row.highest_sequence
                )
            }
            Some(_) => continue,
        };
        violations.push(Violation::Client(*client, problem));
    }
}

pub(super) fn request_ages_mirror_requests(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (_, id) in rows.requests.symmetric_difference(&rows.request_ages) {
        violations.push(Violation::Request(id.clone()));
    }
}

/// This also means that no unconfirmed row can expire, and that a new leader finds each of them.
pub(super) fn outbox_ages_mirror_outbox_rows(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (_, id) in rows.outbox_rows.symmetric_difference(&rows.outbox_ages) {
        violations.push(Violation::OutboxRow(*id));
    }
}

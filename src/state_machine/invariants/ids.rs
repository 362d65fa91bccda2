//! The invariant that every id is assigned once, by an entry that was applied.

use raftsman_domain::Position;

use super::{AllRows, Violation};
use crate::schema::row::Attempt;
use crate::tables::state::Tables;

pub(super) fn ids_are_unique_and_applied(tables: &Tables, rows: &AllRows, violations: &mut Vec<Violation>) {
    let attempts = |attempts: &[Attempt]| -> Vec<Position> {
        attempts.iter().map(|attempt| attempt.execution.0).collect()
    };
    let mut ids: Vec<Position> = Vec::new();
    ids.extend(rows.jobs.keys().map(|job| job.0));
    ids.extend(rows.trackers.values().map(|row| row.session.0));
    ids.extend(rows.clients.keys().map(|client| client.0));
    ids.extend(rows.job_log.keys().map(|(_, position)| *position));
    ids.extend(rows.node_events.keys());
    ids.extend(rows.alarms.values().map(|row| row.id.0));
    ids.extend(
        rows.active.values().filter_map(|active| active.execution()).map(|(execution, _)| execution.0),
    );
    ids.extend(rows.active.values().flat_map(|active| attempts(&active.attempts)));
    ids.extend(rows.history.values().flat_map(|row| attempts(&row.attempts)));
    ids.sort();
    violations
        .extend(ids.windows(2).filter(|pair| pair[0] == pair[1]).map(|pair| Violation::IdRepeats(pair[0])));
    let last = Position::new(tables.meta().id_base + tables.meta().applied, Position::ORDINAL_MAX);
    let future = ids.last().filter(|newest| **newest > last);
    violations.extend(future.map(|newest| Violation::IdFromTheFuture(*newest, last)));
}

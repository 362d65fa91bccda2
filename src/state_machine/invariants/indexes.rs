//! The invariant that the in-memory indexes equal a rebuild from the rows.

use std::sync::Arc;

use raftsman_domain::{NodeGroup, RunId, Timestamp};

use super::{AllRows, Violation};
use crate::index::active::Indexes;
use crate::schema::key::Key;
use crate::schema::row::{GroupRow, Row};
use crate::tables::schedule_signs::ScheduleSigns;
use crate::tables::state::Tables;

pub(super) fn indexes_mirror_rows(tables: &Tables, rows: &AllRows, violations: &mut Vec<Violation>) {
    let mut rebuilt = Indexes::default();
    rebuilt.set_feature_level(tables.meta().feature_level);
    for (run, row) in &rows.active {
        rebuilt.update(&Key::Active(*run), None, Some(&Row::Active(Arc::clone(row))));
    }
    for (job, row) in &rows.periodic {
        rebuilt.update(&Key::Periodic(*job), None, Some(&Row::Periodic(Arc::clone(row))));
    }
    for ((group, identity), row) in &rows.trackers {
        let key = Key::Tracker(group.clone(), identity.clone());
        rebuilt.update(&key, None, Some(&Row::Tracker(Arc::clone(row))));
    }
    for ((group, identity), labels) in &rows.labels {
        let key = Key::TrackerLabels(group.clone(), identity.clone());
        rebuilt.update(&key, None, Some(&Row::TrackerLabels(Arc::clone(labels))));
    }
    for ((group, run), row) in &rows.feedback {
        let key = Key::Feedback(group.clone(), *run);
        rebuilt.update(&key, None, Some(&Row::Feedback(Arc::clone(row))));
    }
    for (group, ended, run) in &rows.dead_runs {
        rebuilt.update(&Key::DeadRun(group.clone(), *ended, *run), None, Some(&Row::DeadRun));
    }
    for (key, hold) in &rows.pauses {
        rebuilt.update(key, None, Some(&Row::Paused(hold.clone())));
    }
    rows.gates.iter().for_each(|(key, row)| rebuilt.update(key, None, Some(row)));
    for (name, row) in &rows.calendars {
        rebuilt.update(&Key::Calendar(name.clone()), None, Some(&Row::Calendar(Arc::clone(row))));
    }
    for (id, row) in &rows.tokens {
        rebuilt.update(&Key::Token(id.clone()), None, Some(&Row::Token(row.clone())));
    }
    violations.extend(tables.indexes().differences(&rebuilt).into_iter().map(Violation::IndexDiffers));
    if !tables.schedule_signs().agrees_with(&schedule_signs(rows)) {
        violations.push(Violation::IndexDiffers("schedule signs"));
    }
    let mirrors = |(group, row): (&NodeGroup, &GroupRow)| {
        let from = (group.clone(), Timestamp::ZERO, RunId::default());
        let oldest = rows.finished.range(from..).next().filter(|(of, _, _)| of == group);
        tables.retained_runs.mirrors(group, row, oldest.map(|(_, ended, _)| *ended))
    };
    let is_counted = |(group, _, _): &(NodeGroup, Timestamp, RunId)| rows.groups.contains_key(group);
    if !(rows.groups.iter().all(mirrors) && rows.ended().all(is_counted)) {
        violations.push(Violation::IndexDiffers("retained runs"));
    }
}

fn schedule_signs(rows: &AllRows) -> ScheduleSigns {
    let mut signs = ScheduleSigns::default();
    for (id, row) in &rows.periodic {
        signs.update(&Key::Periodic(*id), Some(&Row::Periodic(Arc::clone(row))));
        signs.update(&Key::Job(*id), rows.jobs.get(id).cloned().map(Row::Job).as_ref());
        signs.update(&Key::RunSummary(*id), rows.summaries.get(id).cloned().map(Row::RunSummary).as_ref());
    }
    signs
}

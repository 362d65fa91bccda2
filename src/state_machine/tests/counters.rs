//! Derives the expected counters of each group from the model's current and purged runs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use raftsman_domain::{NodeGroup, Timestamp};

use super::model::{Model, Run, State};
use crate::schema::row::{FinalState, Row};
use crate::{Key, StateMachine};

type Counters = BTreeMap<&'static str, u64>;

/// Returns the state machine's counters by group.
pub(super) fn of_machine(machine: &StateMachine) -> BTreeMap<NodeGroup, Counters> {
    let (from, to) = (Key::first_group(), Key::first_client());
    let rows = machine.tables().scan(Bound::Included(&from), &to);
    let counters = |row| match row {
        (Key::Group(group), Row::Group(row)) => {
            let counters = [
                ("received", row.submitted),
                ("pushed", row.dispatched),
                ("succeeded", row.succeeded),
                ("failed", row.failed),
                ("dead", row.dead),
                ("cancelled", row.cancelled),
                ("skipped", row.skipped),
                ("retried", row.retried),
                ("reclaimed", row.reclaimed),
                ("stale", row.stale),
                ("EXECUTE_SUCCESS", row.exe_success),
                ("EXECUTE_FAILED", row.exe_failed),
                ("EXECUTE_LATER", row.exe_later),
                ("EXECUTE_EXCEPTION", row.exe_exception),
            ];
            (group, nonzero(counters.into_iter()))
        }
        other => panic!("expected a group row, found {other:?}"),
    };
    rows.map(|row| counters(row.unwrap())).filter(|(_, counters)| !counters.is_empty()).collect()
}

/// Derives the same counters from the model's retained and purged runs.
pub(super) fn of_model(model: &Model) -> BTreeMap<NodeGroup, Counters> {
    let mut by_group = BTreeMap::<NodeGroup, Counters>::new();
    for (group, counts) in &model.counts {
        let counters = by_group.entry(group.clone()).or_default();
        counters.insert("received", counts.received);
        counters.insert("pushed", counts.returned);
        counters.insert("stale", counts.stale);
        counters.extend(&counts.executed);
        counts.purged.iter().for_each(|run| add(counters, run));
    }
    for job in model.jobs.values() {
        job.runs.values().for_each(|run| add(by_group.entry(run.group.clone()).or_default(), run));
    }
    let groups = by_group.into_iter().map(|(group, counters)| (group, nonzero(counters.into_iter())));
    groups.filter(|(_, counters)| !counters.is_empty()).collect()
}

fn add(counters: &mut Counters, run: &Run) {
    *counters.entry("pushed").or_default() += u64::from(run.executions);
    *counters.entry("retried").or_default() += u64::from(run.retries);
    *counters.entry("reclaimed").or_default() += u64::from(run.reclaims);
    let State::Ended(final_state, _) = run.state else { return };
    let (name, count) = match final_state {
        FinalState::Succeeded => ("succeeded", 1),
        FinalState::Failed => ("failed", 1),
        FinalState::Dead => ("dead", 1),
        FinalState::Cancelled => ("cancelled", 1),
        FinalState::Skipped { count, .. } => ("skipped", count),
    };
    *counters.entry(name).or_default() += count;
}

fn nonzero(counters: impl Iterator<Item = (&'static str, u64)>) -> Counters {
    counters.filter(|(_, count)| *count > 0).collect()
}

/// Returns the keys of the state machine's time series.
pub(super) fn series_of(machine: &StateMachine) -> BTreeSet<(Timestamp, u8, String, String)> {
    let [first, ..] = Key::first_stats(Timestamp::ZERO);
    let [.., last] = Key::first_stats(Timestamp::MAX);
    let rows = machine.tables().scan(Bound::Included(&first), &last);
    let named = |key| match key {
        Key::GroupStats(minute, group) => (minute, 0, group.to_string(), String::new()),
        Key::TrackerStats(minute, group, identity) => (minute, 1, group.to_string(), identity.to_string()),
        Key::JobTrackerStats(minute, name) => (minute, 2, String::new(), name.to_string()),
        other => panic!("expected a time series key, found {other:?}"),
    };
    rows.map(|row| named(row.unwrap().0)).collect()
}

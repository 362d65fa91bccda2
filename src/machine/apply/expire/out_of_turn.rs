//! Removes the runs of deleted jobs from the index of finished runs, regardless of their age. Thousands of
//! runs may have ended in the same millisecond, so a command reads the rows of each timestamp only once.
//!
//! An index row is written when its first run is removed, because the digest depends on the order of writes.
//! It is written again at the end if more of its runs were removed.

use std::collections::{BTreeMap, BTreeSet};

use super::groups;
use crate::domain::{Millis, NodeGroup, RunId, Timestamp};
use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::finished::Finished;

/// The runs that one command has removed so far, by node group and end time.
#[derive(Default)]
pub(super) struct OutOfTurn(BTreeMap<(NodeGroup, Timestamp), Instant>);

/// The index rows of one node group and end time.
struct Instant {
    rows: Vec<Finished>,
    /// The position in `rows` of each run that is not removed yet.
    place: BTreeMap<RunId, usize>,
    /// The removed runs of each row.
    gone: BTreeMap<usize, BTreeSet<RunId>>,
}

impl OutOfTurn {
    /// Removes a run and returns the node group in which it ended. That can differ from `likely`, the last
    /// group of its job.
    pub(super) fn take(
        &mut self,
        change: &mut Change<'_>,
        (run, at): (RunId, Timestamp),
        likely: &NodeGroup,
    ) -> Result<NodeGroup, BaseError> {
        if self.take_of(change, likely, (run, at))? {
            return Ok(likely.clone());
        }
        for group in groups(change)? {
            if self.take_of(change, &group, (run, at))? {
                return Ok(group);
            }
        }
        Ok(likely.clone())
    }

    /// Removes a run from one group's index. Returns whether the run was there.
    fn take_of(
        &mut self,
        change: &mut Change<'_>,
        group: &NodeGroup,
        (run, at): (RunId, Timestamp),
    ) -> Result<bool, BaseError> {
        let key = (group.clone(), at);
        if !self.0.contains_key(&key) {
            self.0.insert(key.clone(), Instant::read(change, group, at)?);
        }
        let instant = self.0.get_mut(&key).expect("the entry was inserted above");
        let Some(place) = instant.place.remove(&run) else { return Ok(false) };
        let gone = instant.gone.entry(place).or_default();
        gone.insert(run);
        if gone.len() == 1 {
            change.keep_finished(group, instant.left_of(place))?;
        }
        Ok(true)
    }

    /// Writes the rows that lost more than one run.
    pub(super) fn finish(self, change: &mut Change<'_>) -> Result<(), BaseError> {
        for ((group, _), instant) in self.0 {
            let several = instant.gone.iter().filter(|(_, gone)| gone.len() > 1);
            several
                .map(|(place, _)| place)
                .try_for_each(|place| change.keep_finished(&group, instant.left_of(*place)))?;
        }
        Ok(())
    }
}

impl Instant {
    fn read(change: &Change<'_>, group: &NodeGroup, at: Timestamp) -> Result<Instant, BaseError> {
        let rows = change.finished(group, at, at + Millis::new(1), usize::MAX)?;
        let runs = |(place, row): (usize, &Finished)| {
            row.runs.iter().map(move |run| (*run, place)).collect::<Vec<_>>()
        };
        let place = rows.iter().enumerate().flat_map(runs).collect();
        Ok(Instant { rows, place, gone: BTreeMap::new() })
    }

    fn left_of(&self, place: usize) -> Finished {
        let mut row = self.rows[place].clone();
        row.runs.retain(|run| !self.gone[&place].contains(run));
        row
    }
}

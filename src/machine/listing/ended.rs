//! Iterates over finished runs in the order in which they ended.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::iter::Peekable;
use std::ops::Bound;
use std::sync::Arc;

use super::Order;
use super::candidates::AnyOf;
use super::place::{ParsePlaceError, read, time};
use crate::domain::{Millis, NodeGroup, RunId, Timestamp};
use crate::machine::base::BaseError;
use crate::machine::catalogue::{IdSet, Outcome};
use crate::machine::finished::Finished;
use crate::machine::key::Key;
use crate::machine::row::Row;
use crate::machine::rows::Rows;

/// Builds a key of a table that orders finished runs by end time.
type Table = fn(NodeGroup, Timestamp, RunId) -> Key;
/// Every finished run is in exactly one of these tables, and has the same cursor in either.
const TABLES: [Table; 2] = [Key::Finished, Key::DeadRun];

type Places<'a> = Box<dyn Iterator<Item = Result<EndPlace, BaseError>> + 'a>;

/// The position of a run in end order: by end time, then by the batch of runs that one command ended, then by
/// id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EndPlace {
    pub(super) at: Timestamp,
    /// The first run of the batch.
    pub(super) first: RunId,
    pub(super) run: RunId,
}

impl EndPlace {
    /// Returns the cursor that precedes all runs that ended at `at` and follows all runs that ended earlier.
    pub(super) fn start_of(at: Timestamp) -> EndPlace {
        EndPlace { at, ..EndPlace::default() }
    }

    /// Parses the three fields of the text form.
    pub(super) fn parse(at: &str, first: &str, run: &str) -> Result<EndPlace, ParsePlaceError> {
        Ok(EndPlace { at: time(at)?, first: read(first)?, run: read(run)? })
    }
}

impl Rows<'_> {
    /// Iterates, newest first, over the runs of `groups` that ended at or after `from` and precede the cursor
    /// `before`.
    pub(super) fn ended_before(
        &self,
        groups: &[NodeGroup],
        from: Timestamp,
        before: EndPlace,
    ) -> impl Iterator<Item = Result<EndPlace, BaseError>> {
        let lists =
            groups.iter().flat_map(|group| TABLES.map(|table| self.newest_in(table, group, from, before)));
        merged(lists.map(Iterator::peekable).collect(), |one, other| other.cmp(one))
    }

    /// Like [`Self::ended_before`], for one group in one table.
    fn newest_in<'a>(
        &'a self,
        table: Table,
        group: &NodeGroup,
        from: Timestamp,
        before: EndPlace,
    ) -> Places<'a> {
        // Include the row that contains the cursor.
        let next = RunId { number: before.first.number.saturating_add(1), ..before.first };
        let (from, to) =
            (table(group.clone(), from, RunId::default()), table(group.clone(), before.at, next));
        let ended = self.scan_back(&from, &to).flat_map(|row| runs(row).into_iter().rev());
        Box::new(ended.filter(move |place| place.as_ref().map_or(true, |place| *place < before)))
    }

    /// Like [`Self::ended_before`], but reads only the timestamps at which the secondary index has a run with
    /// one of `outcomes`. Returns `None` while that index is not available. The index does not cover the
    /// dead-run table, which is read for `dead_groups`.
    pub(super) fn ended_so_before<'a>(
        &'a self,
        outcomes: &[Outcome],
        (only, dead_groups): (Option<&NodeGroup>, &[NodeGroup]),
        from: Timestamp,
        before: EndPlace,
    ) -> Option<Places<'a>> {
        let mut times = BTreeMap::<NodeGroup, Vec<Arc<IdSet>>>::new();
        for (group, some) in self.signs()?.iter().flat_map(|signs| signs.ends(only, outcomes)) {
            times.entry(group.clone()).or_default().push(Arc::clone(some));
        }
        let of_group = |(group, times): (NodeGroup, Vec<Arc<IdSet>>)| {
            let times = AnyOf::new(times, Order::Newest).all_from(before.at.as_millis());
            let times = times.map(Timestamp::from_millis).take_while(move |at| *at >= from);
            let at_one_time = move |at: Timestamp| {
                let before = before.min(EndPlace::start_of(at + Millis::new(1)));
                self.newest_in(Key::Finished, &group, at, before)
            };
            Box::new(times.flat_map(at_one_time)) as Places<'a>
        };
        let dead = dead_groups.iter().map(|group| self.newest_in(Key::DeadRun, group, from, before));
        let lists = times.into_iter().map(of_group).chain(dead).map(Iterator::peekable).collect();
        Some(Box::new(merged(lists, |one, other| other.cmp(one))))
    }

    /// Iterates, oldest first, over the runs that follow the cursor `after` and ended before `to`.
    pub(super) fn ended_after(
        &self,
        groups: &[NodeGroup],
        after: EndPlace,
        to: Timestamp,
    ) -> impl Iterator<Item = Result<EndPlace, BaseError>> {
        let of_group = |table: Table, group: &NodeGroup| {
            let from = table(group.clone(), after.at, after.first);
            let to = table(group.clone(), to, RunId::default());
            let rows = (from < to).then(|| self.scan(Bound::Included(&from), &to));
            rows.into_iter().flatten().flat_map(runs).peekable()
        };
        let lists = groups.iter().flat_map(|group| TABLES.map(|table| of_group(table, group)));
        let ended = merged(lists.collect(), EndPlace::cmp);
        ended.filter(move |place| place.as_ref().map_or(true, |place| *place > after))
    }
}

/// Returns the cursors of an index row's runs in ascending order, without the end markers of jobs.
fn runs(row: Result<(Key, Row), BaseError>) -> Vec<Result<EndPlace, BaseError>> {
    let row = match row {
        Ok((Key::DeadRun(_, at, run), _)) => return vec![Ok(EndPlace { at, first: run, run })],
        Ok(row) => Finished::read(row),
        Err(error) => return vec![Err(error)],
    };
    let Some(Finished { at, first, mut runs }) = row else { return Vec::new() };
    runs.sort_unstable();
    let runs = runs.into_iter().filter(|run| !run.is_whole());
    runs.map(|run| Ok(EndPlace { at, first, run })).collect()
}

/// Merges lists that are sorted by `order`. An error is returned before any further run.
fn merged<I: Iterator<Item = Result<EndPlace, BaseError>>>(
    mut lists: Vec<Peekable<I>>,
    order: impl Fn(&EndPlace, &EndPlace) -> Ordering,
) -> impl Iterator<Item = Result<EndPlace, BaseError>> {
    std::iter::from_fn(move || {
        let heads = lists.iter_mut().enumerate();
        let heads = heads.filter_map(|(list, places)| Some((places.peek()?.as_ref().ok().copied(), list)));
        let (_, first) = heads.min_by(|(one, _), (other, _)| match (one, other) {
            (Some(one), Some(other)) => order(one, other),
            (one, other) => one.is_some().cmp(&other.is_some()),
        })?;
        lists[first].next()
    })
}

impl fmt::Display for EndPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.at.as_millis(), self.first, self.run)
    }
}

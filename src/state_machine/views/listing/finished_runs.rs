//! Iterates over finished runs in the order in which they ended.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::iter::Peekable;
use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{Millis, NodeGroup, RunId, Timestamp};

use super::candidates::IdUnion;
use super::cursor::{ParseCursorError, parse_field, parse_time};
use crate::rules::runs::Order;
use crate::schema::finished_index::FinishedBatch;
use crate::schema::key::Key;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::secondary_index::{EndKey, IdSet};

/// Builds a key of a table that orders finished runs by end time.
type KeyBuilder = fn(NodeGroup, Timestamp, RunId) -> Key;
/// A finished run has the same cursor in either table. One that only `schedule_runs_min` keeps is in neither, and is listed with its job.
const TABLES: [KeyBuilder; 2] = [Key::Finished, Key::DeadRun];

type Cursors<'a> = Box<dyn Iterator<Item = Result<EndCursor, BaseError>> + 'a>;

/// The position of a run in end order: by end time, then by the batch of runs that one command ended, then by
/// id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EndCursor {
    pub(super) at: Timestamp,
    /// The first run of the batch.
    pub(super) first: RunId,
    pub(super) run: RunId,
}

impl EndCursor {
    /// Returns the cursor that precedes all runs that ended at `at` and follows all runs that ended earlier.
    pub(super) fn start_of(at: Timestamp) -> EndCursor {
        EndCursor { at, ..EndCursor::default() }
    }

    /// Parses the three fields of the text form.
    pub(super) fn parse(at: &str, first: &str, run: &str) -> Result<EndCursor, ParseCursorError> {
        Ok(EndCursor { at: parse_time(at)?, first: parse_field(first)?, run: parse_field(run)? })
    }
}

impl Rows<'_> {
    /// Iterates, newest first, over the runs of `groups` that ended at or after `from` and precede the cursor
    /// `before`.
    pub(super) fn ended_before(
        &self,
        groups: &[NodeGroup],
        from: Timestamp,
        before: EndCursor,
    ) -> impl Iterator<Item = Result<EndCursor, BaseError>> {
        let lists =
            groups.iter().flat_map(|group| TABLES.map(|table| self.newest_in(table, group, from, before)));
        merge_sorted(lists.map(Iterator::peekable).collect(), |one, other| other.cmp(one))
    }

    /// Like [`Self::ended_before`], for one group in one table.
    pub(super) fn newest_in<'a>(
        &'a self,
        table: KeyBuilder,
        group: &NodeGroup,
        from: Timestamp,
        before: EndCursor,
    ) -> Cursors<'a> {
        // Include the row that contains the cursor.
        let next = RunId { number: before.first.number.saturating_add(1), ..before.first };
        let (from, to) =
            (table(group.clone(), from, RunId::default()), table(group.clone(), before.at, next));
        let ended = self.scan_back(&from, &to).flat_map(|row| row_cursors(row).into_iter().rev());
        Box::new(ended.filter(move |cursor| cursor.as_ref().map_or(true, |cursor| *cursor < before)))
    }

    /// Like [`Self::ended_before`], but reads only the timestamps at which the secondary index has a run with
    /// one of `outcomes`. Returns `None` while that index is not available. The index does not cover the
    /// dead-run table, which is read for `dead_groups`.
    pub(super) fn ended_with_outcome_before<'a>(
        &'a self,
        outcomes: &[EndKey],
        (only, dead_groups): (Option<&NodeGroup>, &[NodeGroup]),
        from: Timestamp,
        before: EndCursor,
    ) -> Option<Cursors<'a>> {
        let mut times = BTreeMap::<NodeGroup, Vec<Arc<IdSet>>>::new();
        for (group, end_times) in
            self.index_segments()?.iter().flat_map(|index_keys| index_keys.ends(only, outcomes))
        {
            times.entry(group.clone()).or_default().push(Arc::clone(end_times));
        }
        let of_group = |(group, times): (NodeGroup, Vec<Arc<IdSet>>)| {
            let times = IdUnion::new(times, Order::Newest).iter_from(before.at.as_millis());
            let times = times.map(Timestamp::from_millis).take_while(move |at| *at >= from);
            let at_one_time = move |at: Timestamp| {
                let before = before.min(EndCursor::start_of(at + Millis::new(1)));
                self.newest_in(Key::Finished, &group, at, before)
            };
            Box::new(times.flat_map(at_one_time)) as Cursors<'a>
        };
        let dead = dead_groups.iter().map(|group| self.newest_in(Key::DeadRun, group, from, before));
        let lists = times.into_iter().map(of_group).chain(dead).map(Iterator::peekable).collect();
        Some(Box::new(merge_sorted(lists, |one, other| other.cmp(one))))
    }

    /// Iterates, oldest first, over the runs that follow the cursor `after` and ended before `to`.
    pub(super) fn ended_after(
        &self,
        groups: &[NodeGroup],
        after: EndCursor,
        to: Timestamp,
    ) -> impl Iterator<Item = Result<EndCursor, BaseError>> {
        let of_group = |table: KeyBuilder, group: &NodeGroup| {
            let from = table(group.clone(), after.at, after.first);
            let to = table(group.clone(), to, RunId::default());
            let rows = (from < to).then(|| self.scan(Bound::Included(&from), &to));
            rows.into_iter().flatten().flat_map(row_cursors).peekable()
        };
        let lists = groups.iter().flat_map(|group| TABLES.map(|table| of_group(table, group)));
        let ended = merge_sorted(lists.collect(), EndCursor::cmp);
        ended.filter(move |cursor| cursor.as_ref().map_or(true, |cursor| *cursor > after))
    }
}

/// Returns the cursors of an index row's runs in ascending order, without the end markers of jobs.
fn row_cursors(row: Result<(Key, Row), BaseError>) -> Vec<Result<EndCursor, BaseError>> {
    let row = match row {
        Ok((Key::DeadRun(_, at, run), _)) => return vec![Ok(EndCursor { at, first: run, run })],
        Ok(row) => FinishedBatch::read(row),
        Err(error) => return vec![Err(error)],
    };
    let Some(FinishedBatch { at, first, mut runs, .. }) = row else { return Vec::new() };
    runs.sort_unstable();
    let runs = runs.into_iter().filter(|run| !run.is_whole());
    runs.map(|run| Ok(EndCursor { at, first, run })).collect()
}

/// Merges lists that are sorted by `order`. An error is returned before any further run.
fn merge_sorted<I: Iterator<Item = Result<EndCursor, BaseError>>>(
    mut lists: Vec<Peekable<I>>,
    order: impl Fn(&EndCursor, &EndCursor) -> Ordering,
) -> impl Iterator<Item = Result<EndCursor, BaseError>> {
    std::iter::from_fn(move || {
        let heads = lists.iter_mut().enumerate();
        let heads = heads.filter_map(|(list, cursors)| Some((cursors.peek()?.as_ref().ok().copied(), list)));
        let (_, first) = heads.min_by(|(one, _), (other, _)| match (one, other) {
            (Some(one), Some(other)) => order(one, other),
            (one, other) => one.is_some().cmp(&other.is_some()),
        })?;
        lists[first].next()
    })
}

impl fmt::Display for EndCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.at.as_millis(), self.first, self.run)
    }
}

//! A map keyed by [`Key`] that iterates in key order. The tables that every job touches have their own maps,
//! which compare numbers. With a single B-tree of whole keys, each job cost four hundred comparisons, a third
//! of the work of `apply`.
//!
//! Task keys are strings and are rarely iterated, so they are in a hash map and are sorted only on demand.
//! Hashing ids too would not be faster: ids mostly ascend, so the path to the next one is in the CPU cache,
//! whereas each hash lookup goes to a different location.

use std::collections::BTreeMap;
use std::collections::btree_map;
use std::iter;
use std::ops::{Bound, RangeBounds as _};

use foldhash::fast::RandomState;
use indexmap::{IndexMap, map as index_map};
use raftsman_domain::{JobId, NodeGroup, RunId, TaskId, Timestamp};

use super::id_map::{self, IdMap, Range, replace_in_tree};
use super::tree_map::TreeMap;
use crate::schema::key::{Key, tag};
use crate::threshold::Threshold;

#[derive(Debug)]
pub(crate) struct KeyMap<V> {
    jobs: IdMap<JobId, V>,
    /// Keyed by node group first, like `finished`, so that group names are compared only once.
    task_keys: BTreeMap<NodeGroup, TaskKeys<V>>,
    active: IdMap<RunId, V>,
    periodic: IdMap<JobId, V>,
    history: IdMap<RunId, V>,
    finished: BTreeMap<NodeGroup, BTreeMap<FinishedKey, V>>,
    run_summaries: IdMap<JobId, V>,
    trees: TreeMap<V>,
    /// The other tables, in one map for each gap between those above.
    others: [BTreeMap<Key, V>; 5],
}

type FinishedKey = (Timestamp, RunId);

/// The task keys of one node group.
#[derive(Debug)]
struct TaskKeys<V> {
    by_id: IndexMap<TaskId, V, RandomState>,
    /// Inclusive bounds of the keys in `by_id`. They let most operations skip the map: a looked-up key is
    /// usually new and sorts after all others, and a purged key usually sorts before them.
    bounds: Option<(TaskId, TaskId)>,
    /// A few keys that were inserted later but sort before the lower bound. If even one of them widened the
    /// bounds, purging old keys would have to scan all new ones.
    early: BTreeMap<TaskId, V>,
    is_split: bool,
}

/// When `by_id` first reaches this size, its lower half moves to `early`, because some old keys may have been
/// inserted before all new ones.
const SPLIT_AT: Threshold = Threshold { normal: 1_024, small: 6 };

/// The maximum size of `early`, beyond which it is merged into `by_id`. It is exceeded if task ids arrive in
/// no order, or if many old keys are deleted one by one. It is small in tests so that they reach it often.
const EARLY_MAX: Threshold = Threshold { normal: 4_096, small: 4 };

impl<V> Default for TaskKeys<V> {
    fn default() -> TaskKeys<V> {
        TaskKeys { by_id: IndexMap::default(), bounds: None, early: BTreeMap::new(), is_split: false }
    }
}

impl<V> TaskKeys<V> {
    fn len(&self) -> usize {
        self.by_id.len() + self.early.len()
    }

    fn get(&self, task: &TaskId) -> Option<&V> {
        let (first, last) = self.bounds.as_ref()?;
        match () {
            () if last < task => None,
            () if task < first => self.early.get(task),
            () => self.by_id.get(task),
        }
    }

    fn replace(&mut self, task: TaskId, new: impl FnOnce(Option<&V>) -> Option<V>) {
        match &mut self.bounds {
            Some((_, last)) if *last < task => *last = task.clone(),
            Some((first, _)) if task < *first => {
                replace_in_tree(self.early.entry(task), new);
                if self.early.len() > EARLY_MAX.get() {
                    self.merge_early();
                }
                return;
            }
            Some(_) => {}
            None => self.bounds = Some((task.clone(), task.clone())),
        }
        replace_in_hash_map(self.by_id.entry(task), new);
        if !self.is_split && self.by_id.len() >= SPLIT_AT.get() {
            self.split_off_early();
        }
    }

    fn split_off_early(&mut self) {
        self.is_split = true;
        self.by_id.sort_unstable_keys();
        self.early.extend(self.by_id.drain(..SPLIT_AT.get() / 2));
        if let (Some((first, _)), Some((least, _))) = (&mut self.bounds, self.by_id.first()) {
            *first = least.clone();
        }
    }

    fn merge_early(&mut self) {
        let early = std::mem::take(&mut self.early);
        if let (Some((first, _)), Some((least, _))) = (&mut self.bounds, early.first_key_value()) {
            *first = least.clone();
        }
        self.by_id.extend(early);
    }

    /// Iterates over a range in order.
    fn within(&self, range: Range<TaskId>) -> SortedTaskKeys<'_, V> {
        let early = tree_range(&self.early, Some(range.clone()).filter(is_valid_range));
        let sorted = Vec::new().into_iter();
        SortedTaskKeys {
            tasks: self,
            range,
            early,
            first: None,
            sorted,
            rest: None,
            batch_len: FIRST_SORT_BATCH.get(),
        }
    }

    /// Iterates over a range in arbitrary order, which needs no sorting.
    fn unsorted(&self, range: Range<TaskId>) -> impl Iterator<Item = (&TaskId, &V)> {
        let early = tree_range(&self.early, Some(range.clone()).filter(is_valid_range));
        let others = (!self.is_outside(&range)).then_some(&self.by_id).into_iter().flatten();
        early.chain(others.filter(move |(task, _)| range.contains(*task)))
    }

    /// Whether all keys except the early ones are before or after the range.
    fn is_outside(&self, (from, to): &Range<TaskId>) -> bool {
        self.bounds.as_ref().is_none_or(|(first, last)| {
            matches!(to, Bound::Included(to) | Bound::Excluded(to) if to < first)
                || matches!(from, Bound::Included(from) | Bound::Excluded(from) if from > last)
        })
    }
}

/// The number of task keys in the first sorted batch. It is small in tests so that they need several batches.
const FIRST_SORT_BATCH: Threshold = Threshold { normal: 1_024, small: 3 };

/// Iterates over a range of task keys, sorting lazily in batches. There can be tens of thousands of keys, and
/// most callers need only the first one or a small part.
struct SortedTaskKeys<'a, V> {
    tasks: &'a TaskKeys<V>,
    range: Range<TaskId>,
    early: TreeRange<'a, TaskId, V>,
    /// The smallest key, if it was returned before the other keys were collected.
    first: Option<&'a TaskId>,
    sorted: std::vec::IntoIter<(&'a TaskId, &'a V)>,
    /// The keys that come after `sorted`. `None` until they are needed.
    rest: Option<Vec<(&'a TaskId, &'a V)>>,
    /// The size of the next batch to sort. It grows, because each batch examines all remaining keys and a
    /// flush iterates to the end.
    batch_len: usize,
}

impl<'a, V> SortedTaskKeys<'a, V> {
    /// Returns the keys that have been neither returned nor sorted yet.
    fn rest(&mut self) -> &mut Vec<(&'a TaskId, &'a V)> {
        let SortedTaskKeys { tasks, range: (from, to), first, rest, .. } = self;
        rest.get_or_insert_with(|| {
            let is_within = |task: &TaskId| (from.as_ref(), to.as_ref()).contains(task);
            let found = tasks.by_id.iter().filter(|(task, _)| is_within(task) && Some(*task) != *first);
            found.collect()
        })
    }
}

impl<'a, V> Iterator for SortedTaskKeys<'a, V> {
    type Item = (&'a TaskId, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(early) = self.early.next() {
            return Some(early);
        }
        if self.sorted.len() > 0 {
            return self.sorted.next();
        }
        if self.rest.is_none() && self.first.is_none() {
            let (first, _) = self.tasks.bounds.as_ref().filter(|_| !self.tasks.is_outside(&self.range))?;
            // The key at the lower bound may have been removed.
            if (self.range.0.as_ref(), self.range.1.as_ref()).contains(first)
                && let Some((_, first, value)) = self.tasks.by_id.get_full(first)
            {
                self.first = Some(first);
                return Some((first, value));
            }
        }
        let batch_len = self.batch_len;
        self.batch_len = batch_len.saturating_mul(8);
        let rest = self.rest();
        let mut next = std::mem::take(rest);
        // Task ids that were inserted in ascending order are already sorted.
        if next.len() > batch_len && !next.is_sorted_by_key(|(task, _)| *task) {
            next.select_nth_unstable_by_key(batch_len, |(task, _)| *task);
            *rest = next.split_off(batch_len);
        }
        next.sort_unstable_by_key(|(task, _)| *task);
        self.sorted = next.into_iter();
        self.sorted.next()
    }
}

impl<V> DoubleEndedIterator for SortedTaskKeys<'_, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        if self.tasks.is_outside(&self.range) {
            return self.early.next_back();
        }
        let mut rest = std::mem::take(self.rest());
        if !rest.is_empty() {
            rest.sort_unstable_by_key(|(task, _)| *task);
            self.sorted = std::mem::take(&mut self.sorted).chain(rest).collect::<Vec<_>>().into_iter();
        }
        self.sorted.next_back().or_else(|| self.early.next_back())
    }
}

impl<V> Default for KeyMap<V> {
    fn default() -> KeyMap<V> {
        KeyMap {
            jobs: IdMap::default(),
            task_keys: BTreeMap::new(),
            active: IdMap::default(),
            periodic: IdMap::default(),
            history: IdMap::default(),
            finished: BTreeMap::new(),
            run_summaries: IdMap::default(),
            trees: TreeMap::default(),
            others: Default::default(),
        }
    }
}

impl<V> KeyMap<V> {
    pub(crate) fn len(&self) -> usize {
        let KeyMap { jobs, task_keys, active, periodic, history, finished, run_summaries, trees, others } =
            self;
        let task_keys: usize = task_keys.values().map(TaskKeys::len).sum();
        let finished: usize = finished.values().map(BTreeMap::len).sum();
        let others: usize = others.iter().map(BTreeMap::len).sum();
        let by_id = jobs.len() + active.len() + periodic.len() + history.len() + run_summaries.len();
        by_id + task_keys + finished + trees.len() + others
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn get(&self, key: &Key) -> Option<&V> {
        match key {
            Key::Job(job) => self.jobs.get(job),
            Key::TaskKey(group, task) => self.task_keys.get(group)?.get(task),
            Key::Active(run) => self.active.get(run),
            Key::Periodic(job) => self.periodic.get(job),
            Key::History(run) => self.history.get(run),
            Key::Finished(group, at, run) => self.finished.get(group)?.get(&(*at, *run)),
            Key::RunSummary(job) => self.run_summaries.get(job),
            Key::Tree(tree, part) => self.trees.get(*tree, part),
            key => self.others[other_map_index(key)].get(key),
        }
    }

    /// Replaces the value under `key` with the result of `new`. `None` removes the entry.
    pub(crate) fn replace(&mut self, key: Key, new: impl FnOnce(Option<&V>) -> Option<V>) {
        match key {
            Key::Job(job) => self.jobs.replace(job, new),
            Key::TaskKey(group, task) => self.task_keys.entry(group).or_default().replace(task, new),
            Key::Active(run) => self.active.replace(run, new),
            Key::Periodic(job) => self.periodic.replace(job, new),
            Key::History(run) => self.history.replace(run, new),
            Key::Finished(group, at, run) => {
                replace_in_tree(self.finished.entry(group).or_default().entry((at, run)), new);
            }
            Key::RunSummary(job) => self.run_summaries.replace(job, new),
            Key::Tree(tree, part) => self.trees.replace(tree, part, new),
            key => replace_in_tree(self.others[other_map_index(&key)].entry(key), new),
        }
    }

    /// Iterates over all entries in key order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Key, &V)> {
        self.range(Bound::Unbounded, &Key::end())
    }

    /// Iterates in key order from `from` up to, but excluding, `to`.
    pub(crate) fn range<'a>(
        &'a self,
        from: Bound<&Key>,
        to: &Key,
    ) -> impl DoubleEndedIterator<Item = (Key, &'a V)> + use<'a, V> {
        let job = |key: &Key| match key {
            Key::Job(job) | Key::Periodic(job) | Key::RunSummary(job) => Some(*job),
            _ => None,
        };
        let by_job = |rows: &'a IdMap<JobId, V>, table, key: fn(JobId) -> Key| {
            id_range(rows, within(from, to, table, job)).map(move |(job, v)| (key(*job), v))
        };
        let run = |key: &Key| if let Key::Active(run) | Key::History(run) = key { Some(*run) } else { None };
        let of_tree = |key: &Key| if let Key::Tree(tree, part) = key { Some((*tree, *part)) } else { None };
        let trees = self.trees.range(within(from, to, tag::TREE, of_tree));
        let [first, second, third, fourth, last] = self.others.each_ref().map(|others| {
            let range = (!others.is_empty()).then(|| (from.cloned(), Bound::Excluded(to.clone())));
            tree_range(others, range.filter(is_valid_range)).map(|(key, value)| (key.clone(), value))
        });
        first
            .chain(by_job(&self.jobs, tag::JOB, Key::Job))
            .chain(second)
            .chain(self.task_keys_within(from, to))
            .chain(
                id_range(&self.active, within(from, to, tag::ACTIVE, run))
                    .map(|(run, v)| (Key::Active(*run), v)),
            )
            .chain(by_job(&self.periodic, tag::PERIODIC, Key::Periodic))
            .chain(
                id_range(&self.history, within(from, to, tag::HISTORY, run))
                    .map(|(run, v)| (Key::History(*run), v)),
            )
            .chain(self.finished_within(from, to))
            .chain(third)
            .chain(by_job(&self.run_summaries, tag::RUN_SUMMARY, Key::RunSummary))
            .chain(fourth)
            .chain(trees.map(|(tree, part, v)| (Key::Tree(tree, part), v)))
            .chain(last)
    }

    /// Whether `predicate` is true for any value in the range `from..to`.
    pub(crate) fn any(&self, from: &Key, to: &Key, predicate: impl Fn(&V) -> bool) -> bool {
        if (from.tag(), to.tag()) != (tag::TASK_KEY, tag::TASK_KEY) {
            return self.range(Bound::Included(from), to).any(|(_, value)| predicate(value));
        }
        let range = within(Bound::Included(from), to, tag::TASK_KEY, whole_task_key);
        range.is_some()
            && groups_within(&self.task_keys, range)
                .any(|(_, range, tasks)| tasks.unsorted(range).any(|(_, value)| predicate(value)))
    }

    /// Iterates over a node group's task keys in the range `from..to`, in arbitrary order.
    pub(crate) fn tasks_of<'a>(
        &'a self,
        group: &NodeGroup,
        from: &TaskId,
        to: &TaskId,
    ) -> impl Iterator<Item = (&'a TaskId, &'a V)> + use<'a, V> {
        let range = (Bound::Included(from.clone()), Bound::Excluded(to.clone()));
        self.task_keys.get(group).map(|tasks| tasks.unsorted(range)).into_iter().flatten()
    }

    /// Returns an upper bound for the task ids of each node group.
    pub(crate) fn last_task_ids(&self) -> impl Iterator<Item = (&NodeGroup, &TaskId)> {
        self.task_keys.iter().filter_map(|(group, tasks)| Some((group, &tasks.bounds.as_ref()?.1)))
    }

    fn task_keys_within<'a>(
        &'a self,
        from: Bound<&Key>,
        to: &Key,
    ) -> impl DoubleEndedIterator<Item = (Key, &'a V)> + use<'a, V> {
        groups_within(&self.task_keys, within(from, to, tag::TASK_KEY, whole_task_key)).flat_map(
            |(group, range, tasks)| {
                tasks.within(range).map(|(task, v)| (Key::TaskKey(group.clone(), task.clone()), v))
            },
        )
    }

    fn finished_within<'a>(
        &'a self,
        from: Bound<&Key>,
        to: &Key,
    ) -> impl DoubleEndedIterator<Item = (Key, &'a V)> + use<'a, V> {
        let whole = |key: &Key| match key {
            Key::Finished(group, at, run) => Some((group.clone(), (*at, *run))),
            _ => None,
        };
        groups_within(&self.finished, within(from, to, tag::FINISHED, whole)).flat_map(
            |(group, range, runs)| {
                let runs = tree_range(runs, Some(range).filter(is_valid_range));
                runs.map(|((at, run), v)| (Key::Finished(group.clone(), *at, *run), v))
            },
        )
    }
}

fn whole_task_key(key: &Key) -> Option<(NodeGroup, TaskId)> {
    if let Key::TaskKey(group, task) = key { Some((group.clone(), task.clone())) } else { None }
}

/// For a table that is keyed by node group or tree first, returns each of those in the range together with its
/// part of the range.
pub(super) fn groups_within<'a, G: Clone + Ord, K: Clone, T>(
    table: &'a BTreeMap<G, T>,
    range: Option<Range<(G, K)>>,
) -> impl DoubleEndedIterator<Item = (&'a G, Range<K>, &'a T)> + use<'a, G, K, T> {
    let group = |end: &Bound<(G, K)>| match end {
        Bound::Included((group, _)) | Bound::Excluded((group, _)) => Bound::Included(group.clone()),
        Bound::Unbounded => Bound::Unbounded,
    };
    let groups = range.as_ref().map(|(from, to)| (group(from), group(to)));
    let (from, to) = range.unwrap_or((Bound::Unbounded, Bound::Unbounded));
    tree_range(table, groups).map(move |(group, rows)| {
        let of_group = |end: &Bound<(G, K)>| match end {
            Bound::Included((of, key)) if of == group => Bound::Included(key.clone()),
            Bound::Excluded((of, key)) if of == group => Bound::Excluded(key.clone()),
            _ => Bound::Unbounded,
        };
        (group, (of_group(&from), of_group(&to)), rows)
    })
}

/// Returns the index of the map in [`KeyMap::others`] that holds the key.
fn other_map_index(key: &Key) -> usize {
    match key.tag() {
        ..tag::JOB => 0,
        tag::JOB..tag::ACTIVE => 1,
        tag::ACTIVE..tag::RUN_SUMMARY => 2,
        tag::RUN_SUMMARY..tag::TREE => 3,
        tag::TREE.. => 4,
    }
}

fn replace_in_hash_map<K, V>(entry: index_map::Entry<'_, K, V>, new: impl FnOnce(Option<&V>) -> Option<V>) {
    match entry {
        index_map::Entry::Occupied(mut entry) => match new(Some(entry.get())) {
            Some(value) => drop(entry.insert(value)),
            None => drop(entry.swap_remove()),
        },
        index_map::Entry::Vacant(entry) => {
            new(None).map(|value| entry.insert(value));
        }
    }
}

/// Returns the part of a key range that lies in one table, converted by `id` to the key type of that table's
/// map.
fn within<K: Ord>(
    from: Bound<&Key>,
    to: &Key,
    table: u8,
    id: impl Fn(&Key) -> Option<K>,
) -> Option<Range<K>> {
    let first = match from {
        Bound::Included(key) | Bound::Excluded(key) if key.tag() > table => return None,
        Bound::Included(key) => {
            id(key).filter(|_| key.tag() == table).map_or(Bound::Unbounded, Bound::Included)
        }
        Bound::Excluded(key) => {
            id(key).filter(|_| key.tag() == table).map_or(Bound::Unbounded, Bound::Excluded)
        }
        Bound::Unbounded => Bound::Unbounded,
    };
    let last = match to.tag() {
        tag if tag < table => return None,
        tag if tag == table => id(to).map_or(Bound::Unbounded, Bound::Excluded),
        _ => Bound::Unbounded,
    };
    Some((first, last)).filter(is_valid_range)
}

/// Whether the range is not inverted or empty. `BTreeMap::range` panics on an inverted range.
pub(super) fn is_valid_range<K: Ord>((from, to): &Range<K>) -> bool {
    match (from, to) {
        (Bound::Included(from), Bound::Included(to)) => from <= to,
        (Bound::Included(from) | Bound::Excluded(from), Bound::Included(to) | Bound::Excluded(to)) => {
            from < to
        }
        _ => true,
    }
}

type TreeRange<'a, K, V> = iter::Flatten<std::option::IntoIter<btree_map::Range<'a, K, V>>>;

fn tree_range<K: Ord, V>(tree: &BTreeMap<K, V>, range: Option<Range<K>>) -> TreeRange<'_, K, V> {
    range.filter(|_| !tree.is_empty()).map(|range| tree.range(range)).into_iter().flatten()
}

pub(super) fn id_range<K: Copy + Ord, V>(
    ids: &IdMap<K, V>,
    range: Option<Range<K>>,
) -> iter::Flatten<std::option::IntoIter<id_map::RangeIter<'_, K, V>>> {
    range.filter(|_| !ids.is_empty()).map(|range| ids.range(range)).into_iter().flatten()
}

#[cfg(test)]
pub(super) mod tests {
    use proptest::prelude::*;
    use raftsman_domain::Position;

    use super::*;
    use crate::schema::workflow::{TreeId, TreePart};

    /// Applies the changes, each of which stores or removes a key, and then reads the keys between `from` and `to`.
    pub(crate) fn assert_behaves_as_sorted_map(changes: Vec<(Key, bool)>, from: &Key, to: &Key) {
        let (mut map, mut model) = (KeyMap::default(), BTreeMap::new());
        for (at, (key, stays)) in changes.into_iter().enumerate() {
            map.replace(key.clone(), |_| stays.then_some(at));
            model.remove(&key);
            model.extend(stays.then(|| (key.clone(), at)));
            assert_eq!((map.len(), map.get(&key)), (model.len(), model.get(&key)));
        }
        let within = model.iter().filter(|(key, _)| from < *key && *key < to);
        let mut expected: Vec<_> = within.map(|(key, value)| (key.clone(), value)).collect();
        assert_eq!(Vec::from_iter(map.range(Bound::Excluded(from), to)), expected);
        expected.reverse();
        assert_eq!(Vec::from_iter(map.range(Bound::Excluded(from), to).rev()), expected);
    }

    fn task(number: u8) -> TaskId {
        TaskId::new(format!("t{number:02}")).expect("the task id is valid")
    }

    fn end() -> impl Strategy<Value = Bound<u8>> {
        prop_oneof![
            Just(Bound::Unbounded),
            (0..32_u8).prop_map(Bound::Included),
            (0..32_u8).prop_map(Bound::Excluded),
        ]
    }

    #[test]
    fn purging_old_task_keys_skips_new_ones_even_if_an_old_key_came_first() {
        let mut tasks = TaskKeys::default();
        [1].into_iter().chain(50..70).for_each(|number| tasks.replace(task(number), |_| Some(())));
        assert!(tasks.is_outside(&(Bound::Included(task(0)), Bound::Excluded(task(10)))));
    }

    /// Returns a key of a table that has its own map by job id, or of a table beside one of those.
    fn key_of_job() -> impl Strategy<Value = Key> {
        (0..9_usize, 0..5_u64).prop_map(|(table, id)| {
            let (job, tree) = (JobId::from_u64(id), TreeId(Position::from_u64(id)));
            let run = RunId { job, number: 0 };
            let keys = [
                Key::Meta,
                Key::Job(job),
                Key::Active(run),
                Key::Periodic(job),
                Key::History(run),
                Key::Deleted(job),
                Key::RunSummary(job),
                Key::UnusedTree(tree),
                Key::Tree(tree, TreePart::Bytes),
            ];
            keys[table].clone()
        })
    }

    proptest! {
        #[test]
        fn rows_of_jobs_behave_as_in_one_sorted_map(
            changes in prop::collection::vec((key_of_job(), prop::bool::weighted(0.7)), 0..80),
            (from, to) in (key_of_job(), prop_oneof![key_of_job(), Just(Key::end())]),
        ) {
            assert_behaves_as_sorted_map(changes, &from, &to);
        }

        #[test]
        fn task_keys_iterate_in_order_from_both_ends(
            changes in prop::collection::vec((0..30_u8, any::<bool>()), 0..50),
            (from, to) in (end(), end()),
            forward in prop::collection::vec(any::<bool>(), 40),
        ) {
            let (mut tasks, mut known) = (TaskKeys::default(), BTreeMap::new());
            for (at, (number, stays)) in changes.into_iter().enumerate() {
                tasks.replace(task(number), |_| stays.then_some(at));
                known.remove(&task(number));
                known.extend(stays.then(|| (task(number), at)));
                prop_assert_eq!((tasks.len(), tasks.get(&task(number))), (known.len(), known.get(&task(number))));
            }
            let range = (from.map(task), to.map(task));
            let is_odd = |at: &usize| at % 2 == 1;
            let any_odd = known.iter().any(|(task, at)| range.contains(task) && is_odd(at));
            prop_assert_eq!(tasks.unsorted(range.clone()).any(|(_, value)| is_odd(value)), any_odd);
            let expected: Vec<_> = known.iter().filter(|(task, _)| range.contains(*task)).collect();
            let (mut iter, mut expected) = (tasks.within(range), expected.into_iter());
            for forward in forward {
                let (predicate, should) =
                    if forward { (iter.next(), expected.next()) } else { (iter.next_back(), expected.next_back()) };
                prop_assert_eq!(predicate, should);
            }
        }
    }
}

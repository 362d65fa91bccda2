//! Finds the busiest and the most delayed keys of a gate.
//!
//! An index for these two orders would cost every gated run time and memory. The search visits the keys instead, in
//! short steps between which the caller lets writers proceed.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Bound;

use raftsman_domain::{GateKey, Timestamp};

use super::GateState;
use super::view::KeyStatus;

/// The keys of a gate that are most likely to interest an operator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopKeys {
    pub busiest: Vec<KeyStatus>,
    pub most_delayed: Vec<KeyStatus>,
    pub halted: Vec<KeyStatus>,
    pub tripped: Vec<KeyStatus>,
    pub overridden: Vec<KeyStatus>,
}

/// A search in progress. It ranks each key by its state at the time of the visit.
#[derive(Debug)]
pub struct TopKeysSearch {
    count: usize,
    last_visited: Option<GateKey>,
    /// Ordered by permits and then by ready runs.
    busiest: BinaryHeap<(Reverse<(usize, usize)>, GateKey)>,
    most_delayed: BinaryHeap<(Timestamp, GateKey)>,
}

impl TopKeysSearch {
    /// Starts a search for up to `count` keys in each list.
    pub fn new(count: usize) -> TopKeysSearch {
        TopKeysSearch {
            count,
            last_visited: None,
            busiest: BinaryHeap::new(),
            most_delayed: BinaryHeap::new(),
        }
    }

    /// Visits up to `keys_max` further keys, and returns the result if no key is left.
    pub fn step(&mut self, gate: &GateState, keys_max: usize) -> Option<TopKeys> {
        let hold = gate.limits().hold;
        let after = self.last_visited.take().map_or(Bound::Unbounded, Bound::Excluded);
        let mut keys = gate.keys.range((after, Bound::Unbounded));
        let mut last = None;
        for (key, state) in keys.by_ref().take(keys_max) {
            let load = (state.permits(hold), state.ready_runs().len());
            if load != (0, 0) {
                keep_smallest(&mut self.busiest, Reverse(load), key, self.count);
            }
            if let Some(due) = state.oldest_due() {
                keep_smallest(&mut self.most_delayed, due, key, self.count);
            }
            last = Some(key);
        }
        if keys.next().is_some() {
            self.last_visited = last.cloned();
            return None;
        }
        let status = |key| gate.key_status(key);
        Some(TopKeys {
            busiest: statuses(gate, std::mem::take(&mut self.busiest)),
            most_delayed: statuses(gate, std::mem::take(&mut self.most_delayed)),
            halted: gate.totals.halted.iter().take(self.count).map(status).collect(),
            tripped: gate.totals.trips.keys().take(self.count).map(status).collect(),
            overridden: gate.totals.overridden.iter().take(self.count).map(status).collect(),
        })
    }
}

/// Keys arrive in ascending order, so of two keys with the same rank the earlier one stays.
fn keep_smallest<R: Ord>(heap: &mut BinaryHeap<(R, GateKey)>, rank: R, key: &GateKey, count: usize) {
    if heap.len() < count {
        heap.push((rank, key.clone()));
    } else if let Some(mut largest) = heap.peek_mut().filter(|largest| rank < largest.0) {
        *largest = (rank, key.clone());
    }
}

fn statuses<R: Ord>(gate: &GateState, ranked: BinaryHeap<(R, GateKey)>) -> Vec<KeyStatus> {
    ranked.into_sorted_vec().iter().map(|(_, key)| gate.key_status(key)).collect()
}

//! Keeps the submits that share an order key in call order. It performs no I/O.
//!
//! A submit may be sent once every earlier submit with one of its keys has left, or precedes it in the same batch.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use raftsman_connection::current_execution;
use raftsman_protocol::pb;

/// The hash of an order key. A collision only makes a submit wait for an unrelated one.
pub(super) type OrderKey = u64;
/// The position of a submit in call order.
pub(super) type CallNumber = u64;

/// Returns a job's order keys. Every gate counts, because only the cluster knows whether it is ordered.
/// Running jobs have their own keys, so that they never wait behind a submit that a full queue rejects.
pub(crate) fn order_keys(job: &pb::Job) -> impl Iterator<Item = OrderKey> {
    let gate = job.gate.as_ref().map(|gate| (Some(&gate.name), &gate.key));
    let replaces = job.debounce.is_some()
        || matches!(job.on_conflict(), pb::OnConflict::Replace | pb::OnConflict::Continue);
    let keys = gate.into_iter().chain(replaces.then_some((None, &job.task_id)));
    keys.map(move |key| {
        BuildHasherDefault::<DefaultHasher>::new().hash_one((
            &job.node_group,
            key,
            current_execution().is_some(),
        ))
    })
}

/// The unfinished submits that have order keys. It holds a `T` for each one that must wait.
#[derive(Debug)]
pub(super) struct KeyOrder<T> {
    last: CallNumber,
    keys: BTreeMap<CallNumber, Vec<OrderKey>>,
    calls: BTreeSet<(OrderKey, CallNumber)>,
    waiting: BTreeMap<CallNumber, T>,
}

impl<T> KeyOrder<T> {
    pub(super) fn new() -> KeyOrder<T> {
        KeyOrder { last: 0, keys: BTreeMap::new(), calls: BTreeSet::new(), waiting: BTreeMap::new() }
    }

    /// Appends a submit, which must [`KeyOrder::leave`] later.
    pub(super) fn enter(&mut self, keys: Vec<OrderKey>) -> CallNumber {
        self.last += 1;
        self.calls.extend(keys.iter().map(|key| (*key, self.last)));
        self.keys.insert(self.last, keys);
        self.last
    }

    /// Holds `item` if the submit must wait, and otherwise returns it.
    pub(super) fn hold(&mut self, call: CallNumber, item: T) -> Option<T> {
        if self.predecessors(call).next().is_none() {
            return Some(item);
        }
        self.waiting.insert(call, item);
        None
    }

    /// Takes a successor of the last submit in `batch` that waits only for members of the batch.
    pub(super) fn take_successor(&mut self, batch: &[CallNumber], fits: impl Fn(&T) -> bool) -> Option<T> {
        let next = self.successors(*batch.last()?).find(|next| {
            self.waiting.get(next).is_some_and(&fits)
                && self.predecessors(*next).all(|call| batch.contains(&call))
        })?;
        self.waiting.remove(&next)
    }

    /// Removes a submit, and returns those that no longer have to wait.
    pub(super) fn leave(&mut self, call: CallNumber) -> Vec<T> {
        let mut released: Vec<CallNumber> = self.successors(call).collect();
        for key in self.keys.remove(&call).unwrap_or_default() {
            self.calls.remove(&(key, call));
        }
        self.waiting.remove(&call);
        released.retain(|next| self.predecessors(*next).next().is_none());
        released.iter().filter_map(|next| self.waiting.remove(next)).collect()
    }

    fn predecessors(&self, call: CallNumber) -> impl Iterator<Item = CallNumber> {
        self.keys[&call]
            .iter()
            .filter_map(move |&key| Some(self.calls.range((key, 0)..(key, call)).next_back()?.1))
    }

    fn successors(&self, call: CallNumber) -> impl Iterator<Item = CallNumber> {
        let later = move |key: OrderKey| (key, call + 1)..(key, CallNumber::MAX);
        self.keys[&call].iter().filter_map(move |&key| Some(self.calls.range(later(key)).next()?.1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Enters the submits 1, 2 and so on. Also returns those that need not wait.
    fn entered(submits: &[&[OrderKey]]) -> (KeyOrder<CallNumber>, Vec<CallNumber>) {
        let (mut order, mut ready) = (KeyOrder::new(), Vec::new());
        for keys in submits {
            let call = order.enter(keys.to_vec());
            ready.extend(order.hold(call, call));
        }
        (order, ready)
    }

    #[test]
    fn submit_with_two_keys_waits_for_both() {
        let (mut order, ready) = entered(&[&[7], &[8], &[7, 8], &[8]]);
        assert_eq!(ready, [1, 2]);
        assert_eq!(order.take_successor(&[1], |_| true), None);
        assert!(order.leave(1).is_empty());
        assert_eq!(order.leave(2), [3]);
        assert_eq!(order.take_successor(&[3], |_| true), Some(4));
    }

    #[test]
    fn cancelled_submit_does_not_let_its_successor_overtake() {
        let (mut order, _) = entered(&[&[7], &[7], &[7]]);
        assert!(order.leave(2).is_empty());
        assert_eq!(order.leave(1), [3]);
    }
}

//! Deficit round robin across node groups. Each group gets a 16 KiB quantum per round, so a busy group delays
//! only its own requests.

use std::collections::{BTreeMap, VecDeque};

use raftsman_domain::NodeGroup;

/// The bytes that a group may send per round. A group with a larger item accumulates its quantum over several
/// rounds.
const QUANTUM_BYTES: usize = 16 << 10;

/// A fair queue over node groups. Items of the same group, or without a group, are served in FIFO order.
#[derive(Debug)]
pub(crate) struct FairQueue<T> {
    /// The round-robin order of the groups that have queued items.
    order: VecDeque<Option<NodeGroup>>,
    /// The groups that are temporarily excluded from the rotation.
    suspended: Vec<Option<NodeGroup>>,
    groups: BTreeMap<Option<NodeGroup>, GroupQueue<T>>,
}

#[derive(Debug)]
struct GroupQueue<T> {
    /// The group's deficit counter: the bytes that it may still send.
    deficit: usize,
    waiting: VecDeque<(usize, T)>,
}

impl<T> Default for FairQueue<T> {
    fn default() -> FairQueue<T> {
        FairQueue { order: VecDeque::new(), suspended: Vec::new(), groups: BTreeMap::new() }
    }
}

impl<T> FairQueue<T> {
    pub(crate) fn push(&mut self, group: Option<NodeGroup>, weight: usize, item: T) {
        if let Some(queue) = self.groups.get_mut(&group) {
            queue.waiting.push_back((weight, item));
            return;
        }
        self.order.push_back(group.clone());
        self.groups
            .insert(group, GroupQueue { deficit: QUANTUM_BYTES, waiting: VecDeque::from([(weight, item)]) });
    }

    /// Advances to the next group that may send, and returns the weight of its first item.
    pub(crate) fn next_weight(&mut self) -> Option<usize> {
        loop {
            let queue = self.groups.get_mut(self.order.front()?)?;
            let weight = queue.waiting.front()?.0;
            if weight <= queue.deficit || self.order.len() == 1 {
                return Some(weight);
            }
            queue.deficit += QUANTUM_BYTES;
            self.order.rotate_left(1);
        }
    }

    /// Returns the group that [`FairQueue::next_weight`] selected.
    pub(crate) fn next_group(&self) -> Option<&NodeGroup> {
        self.order.front()?.as_ref()
    }

    /// Excludes the selected group from the rotation until [`FairQueue::resume_all`].
    pub(crate) fn suspend_next(&mut self) {
        self.suspended.extend(self.order.pop_front());
    }

    pub(crate) fn resume_all(&mut self) {
        self.order.extend(self.suspended.drain(..));
    }

    pub(crate) fn pop(&mut self) -> Option<T> {
        let weight = self.next_weight()?;
        let group = self.order.front()?;
        let queue = self.groups.get_mut(group)?;
        queue.deficit = queue.deficit.saturating_sub(weight);
        let (_, item) = queue.waiting.pop_front()?;
        if queue.waiting.is_empty() {
            self.groups.remove(group);
            self.order.pop_front();
        }
        Some(item)
    }

    pub(crate) fn into_all(self) -> impl Iterator<Item = T> {
        self.groups.into_values().flat_map(|queue| queue.waiting).map(|(_, item)| item)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(name: &str) -> Option<NodeGroup> {
        Some(NodeGroup::new(name).unwrap())
    }

    fn all<T>(queue: &mut FairQueue<T>) -> Vec<T> {
        std::iter::from_fn(|| queue.pop()).collect()
    }

    #[test]
    fn one_request_of_another_group_does_not_wait_for_a_thousand() {
        let mut queue = FairQueue::default();
        (0..1000).for_each(|n| queue.push(group("flood"), 1024, ("flood", n)));
        queue.push(group("shop"), 1024, ("shop", 0));
        queue.push(None, 128, ("acts", 0));
        let order = all(&mut queue);
        let position = |of| order.iter().position(|(group, _)| *group == of).unwrap();
        assert!(
            position("shop") <= 16 && position("acts") <= 17,
            "{} {}",
            position("shop"),
            position("acts")
        );
        let flood: Vec<_> = order.iter().filter(|(group, _)| *group == "flood").map(|(_, n)| *n).collect();
        assert!(flood.is_sorted() && flood.len() == 1000);
    }

    #[test]
    fn fairness_is_by_bytes_not_by_requests() {
        let mut queue = FairQueue::default();
        (0..10).for_each(|_| queue.push(group("large"), 160 << 10, "large"));
        (0..1000).for_each(|_| queue.push(group("small"), 1 << 10, "small"));
        let order = all(&mut queue);
        let before_third = order.iter().enumerate().filter(|(_, name)| **name == "large").nth(2).unwrap().0;
        assert!((300..=500).contains(&before_third), "{before_third} went before the third large one");
        assert_eq!(order.len(), 1010);
    }
}

//! Deficit round robin across node groups. Each group gets a 16 KiB quantum per round, so a busy group delays
//! only its own requests.

use std::collections::{BTreeMap, VecDeque};

use crate::domain::NodeGroup;

/// The bytes that a group may send per round. A group with a larger item accumulates its quantum over several
/// rounds.
const TURN_BYTES: usize = 16 << 10;

/// A fair queue over node groups. Items of the same group, or without a group, are served in FIFO order.
#[derive(Debug)]
pub(super) struct Turns<T> {
    /// The round-robin order of the groups that have queued items.
    order: VecDeque<Option<NodeGroup>>,
    /// The groups that are temporarily excluded from the rotation.
    aside: Vec<Option<NodeGroup>>,
    lines: BTreeMap<Option<NodeGroup>, Line<T>>,
}

#[derive(Debug)]
struct Line<T> {
    /// The group's deficit counter: the bytes that it may still send.
    bytes: usize,
    waiting: VecDeque<(usize, T)>,
}

impl<T> Default for Turns<T> {
    fn default() -> Turns<T> {
        Turns { order: VecDeque::new(), aside: Vec::new(), lines: BTreeMap::new() }
    }
}

impl<T> Turns<T> {
    pub(super) fn push(&mut self, group: Option<NodeGroup>, weight: usize, one: T) {
        if let Some(line) = self.lines.get_mut(&group) {
            line.waiting.push_back((weight, one));
            return;
        }
        self.order.push_back(group.clone());
        self.lines.insert(group, Line { bytes: TURN_BYTES, waiting: VecDeque::from([(weight, one)]) });
    }

    /// Advances to the next group that may send, and returns the weight of its first item.
    pub(super) fn next_weight(&mut self) -> Option<usize> {
        loop {
            let line = self.lines.get_mut(self.order.front()?)?;
            let weight = line.waiting.front()?.0;
            if weight <= line.bytes || self.order.len() == 1 {
                return Some(weight);
            }
            line.bytes += TURN_BYTES;
            self.order.rotate_left(1);
        }
    }

    /// Returns the group that [`FairQueue::next_weight`] selected.
    pub(super) fn next_group(&self) -> Option<&NodeGroup> {
        self.order.front()?.as_ref()
    }

    /// Excludes the selected group from the rotation until [`FairQueue::resume_all`].
    pub(super) fn set_aside(&mut self) {
        self.aside.extend(self.order.pop_front());
    }

    pub(super) fn call_back(&mut self) {
        self.order.extend(self.aside.drain(..));
    }

    pub(super) fn pop(&mut self) -> Option<T> {
        let weight = self.next_weight()?;
        let group = self.order.front()?;
        let line = self.lines.get_mut(group)?;
        line.bytes = line.bytes.saturating_sub(weight);
        let (_, one) = line.waiting.pop_front()?;
        if line.waiting.is_empty() {
            self.lines.remove(group);
            self.order.pop_front();
        }
        Some(one)
    }

    pub(super) fn into_all(self) -> impl Iterator<Item = T> {
        self.lines.into_values().flat_map(|line| line.waiting).map(|(_, one)| one)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(name: &str) -> Option<NodeGroup> {
        Some(NodeGroup::new(name).unwrap())
    }

    fn all<T>(turns: &mut Turns<T>) -> Vec<T> {
        std::iter::from_fn(|| turns.pop()).collect()
    }

    #[test]
    fn one_request_of_another_group_does_not_wait_for_a_thousand() {
        let mut turns = Turns::default();
        (0..1000).for_each(|n| turns.push(group("flood"), 1024, ("flood", n)));
        turns.push(group("shop"), 1024, ("shop", 0));
        turns.push(None, 128, ("acts", 0));
        let order = all(&mut turns);
        let place = |of| order.iter().position(|(group, _)| *group == of).unwrap();
        assert!(place("shop") <= 16 && place("acts") <= 17, "{} {}", place("shop"), place("acts"));
        let flood: Vec<_> = order.iter().filter(|(group, _)| *group == "flood").map(|(_, n)| *n).collect();
        assert!(flood.is_sorted() && flood.len() == 1000);
    }

    #[test]
    fn turns_are_fair_by_what_is_sent_not_by_how_often() {
        let mut turns = Turns::default();
        (0..10).for_each(|_| turns.push(group("large"), 160 << 10, "large"));
        (0..1000).for_each(|_| turns.push(group("small"), 1 << 10, "small"));
        let order = all(&mut turns);
        let before_third = order.iter().enumerate().filter(|(_, who)| **who == "large").nth(2).unwrap().0;
        assert!((300..=500).contains(&before_third), "{before_third} went before the third large one");
        assert_eq!(order.len(), 1010);
    }
}

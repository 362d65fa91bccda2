//! Replays the merged log on the model. While the model agrees with the recorded replies, it supplies those
//! that no node exported, so that the other rules can also check the entries around a power loss.

use std::collections::BTreeMap;

use super::agreed_log::AgreedLog;
use super::model::Model;
use super::operation::Operation;
use super::reads::ReadComparison;
use super::reply::Reply;

#[derive(Debug, Default)]
pub(crate) struct Replay {
    pub(crate) model: Model,
    /// The replies to each entry's commands, in order. The model supplies those that were not recorded.
    pub(crate) replies: BTreeMap<u64, Vec<Option<Reply>>>,
    pub(crate) compared: usize,
    pub(crate) filled_in: usize,
    /// The first reply that differs from the model's. The replay ends there.
    pub(crate) disagreement: Option<String>,
    /// Any other reason why the replay ended early.
    pub(crate) stopped: Option<String>,
    pub(crate) reads: ReadComparison,
}

impl Replay {
    pub(crate) fn run(log: &AgreedLog, operations: &[Operation]) -> Replay {
        let mut replay = Replay { reads: ReadComparison::of(operations), ..Replay::default() };
        let mut reads: Vec<(u64, &Operation)> = operations
            .iter()
            .filter(|operation| operation.is_read())
            .filter_map(|operation| Some((operation.rdx?, operation)))
            .collect();
        reads.sort_by_key(|(rdx, _)| *rdx);
        let mut reads = reads.into_iter().peekable();
        let first_gap = log.gaps().first().copied();
        if let Some(why) = log.unreadable.first() {
            replay.stopped = Some(format!("an unreadable entry: {why}"));
        }
        for (&index, entry) in &log.entries {
            if let Some((from, to)) = first_gap.filter(|(from, _)| index > *from) {
                let why = format!("no node exported the entries {from} to {to}");
                replay.stopped.get_or_insert(why);
            }
            while let Some((_, read)) = reads.next_if(|(rdx, _)| *rdx < index) {
                replay.compare_read(read);
            }
            if let Some(at) = entry.at {
                replay.model.enter(index, at.0);
            }
            let replies = entry.commands.iter();
            let replies = replies.map(|one| replay.step(index, &one.command, one.reply.as_ref())).collect();
            replay.replies.insert(index, replies);
        }
        for (_, read) in reads {
            replay.compare_read(read);
        }
        replay
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.disagreement.is_none() && self.stopped.is_none()
    }

    fn step(
        &mut self,
        index: u64,
        command: &super::command::Command,
        recorded: Option<&Reply>,
    ) -> Option<Reply> {
        if !self.is_complete() {
            return recorded.cloned();
        }
        match (self.model.apply(command, recorded), recorded) {
            (Err(why), _) => self.stopped = Some(format!("index {index}: the model does not support {why}")),
            (Ok(expected), None) => {
                self.filled_in += 1;
                return Some(expected);
            }
            (Ok(expected), Some(recorded)) => {
                self.compared += 1;
                if expected != *recorded {
                    self.disagreement = Some(format!(
                        "index {index}: {command:?} returned {recorded:?}, but the model expects {expected:?}"
                    ));
                }
            }
        }
        recorded.cloned()
    }

    fn compare_read(&mut self, read: &Operation) {
        if self.is_complete() {
            self.reads.compare(&self.model, read);
        }
    }
}

//! The job of a case, and the edits of it.
//!
//! The work of a step is identified by a letter in its payload, so that the ledger recognises it under another name.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::Millis;
use raftsman_protocol::{duration, pb, timestamp};

use super::cluster::{HOUR, hour};

pub(super) const NODE_GROUPS: [&str; 2] = ["east", "west"];
/// The step with two shards.
pub(super) const FAN_OUT: char = 'f';
/// The step with the nested steps `x` and `y`.
pub(super) const GROUP: char = 'g';
/// The steps that an edit can add to the group: one before `x`, and one after `y`.
pub(super) const NESTED: [char; 2] = ['v', 'w'];
/// The step that follows no other step.
const INDEPENDENT: char = 'i';
pub(super) const LETTERS: [char; 6] = ['a', 'b', 'c', FAN_OUT, GROUP, INDEPENDENT];
/// The last step, which runs always or after a failure.
pub(super) const CLEANUP: char = 'z';
/// The suffix of a renamed step.
pub(super) const RENAMED: char = '2';
/// The delay of an automatic retry, and the length of a snooze.
pub(super) const BACKOFF: Millis = Millis::from_secs(1);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Definition {
    /// The interval in hours, or `None` for a one-shot job.
    pub(super) hours: Option<u64>,
    /// The names of the steps, of which each follows the one before it. Empty for a plain job.
    pub(super) steps: Vec<String>,
    /// The steps of [`NESTED`] that the group has.
    pub(super) nested: BTreeSet<char>,
    /// The value of the param `version` of each corrected step, by its work.
    pub(super) versions: BTreeMap<String, u64>,
    pub(super) cleanup: Option<pb::When>,
    pub(super) input: u64,
    pub(super) secret: u64,
    pub(super) node_group: usize,
    pub(super) retries: i32,
    pub(super) at_most_once: bool,
    pub(super) checkpoints: bool,
    pub(super) overlap: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Edit {
    Nothing,
    Input,
    Secret,
    Retries,
    Interval,
    NodeGroup,
    AddStep(char, usize),
    RemoveStep(usize),
    RenameStep(usize),
    MoveStepFirst(usize),
    /// Adds the step to the group, or removes it again.
    ToggleNested(char),
    /// Changes the work of a step or, in the group, that of `y`.
    CorrectStep(usize),
}

impl Definition {
    /// `fresh` is a value that no earlier edit has used. An edit that does not fit the job changes its input instead.
    pub(super) fn edited(&self, edit: Edit, fresh: u64) -> Definition {
        let (mut new, count) = (self.clone(), self.steps.len());
        match edit {
            Edit::Nothing => {}
            Edit::Secret => new.secret = fresh,
            Edit::Retries if !self.at_most_once => new.retries = 1 - self.retries,
            Edit::Interval if self.hours.is_some() => new.hours = self.hours.map(|hours| 3 - hours),
            Edit::NodeGroup => new.node_group = 1 - self.node_group,
            Edit::AddStep(letter, at)
                if count > 0 && !self.steps.iter().any(|name| name.starts_with(letter)) =>
            {
                new.steps.insert(at % (count + 1), letter.into());
            }
            Edit::RemoveStep(at) if count > 1 => drop(new.steps.remove(at % count)),
            Edit::RenameStep(at) if count > 0 => {
                let name = &self.steps[at % count];
                new.steps[at % count] =
                    name.strip_suffix(RENAMED).map_or(format!("{name}{RENAMED}"), String::from);
            }
            Edit::MoveStepFirst(at) if count > 1 => new.steps[..=1 + at % (count - 1)].rotate_right(1),
            Edit::ToggleNested(letter) if self.steps.iter().any(|name| name.starts_with(GROUP)) => {
                new.nested = &self.nested ^ &BTreeSet::from([letter]);
            }
            Edit::CorrectStep(at) if count > 0 => {
                let work = self.steps[at % count].replace(RENAMED, "");
                new.versions.insert(if work.starts_with(GROUP) { format!("{GROUP}/y") } else { work }, fresh);
            }
            _ => new.input = fresh,
        }
        new
    }

    /// Returns the letters of a step and of the steps that follow it, except for the cleanup.
    pub(super) fn with_successors(&self, name: &str) -> Vec<String> {
        let rest = self.steps.iter().skip_while(|step| *step != name);
        let chain = rest.take_while(|step| *step == name || !step.starts_with(INDEPENDENT));
        chain.map(|step| step.replace(RENAMED, "")).collect()
    }

    /// Returns the work and the shard of every execution of a workflow, except for the cleanup.
    pub(super) fn executions(&self) -> Vec<(String, u32)> {
        let of_step = |name: &String| -> Vec<(String, u32)> {
            match name.replace(RENAMED, "") {
                work if work.starts_with(FAN_OUT) => vec![(work.clone(), 0), (work, 1)],
                work if work.starts_with(GROUP) => {
                    self.group_steps().into_iter().map(|letter| (format!("{work}/{letter}"), 0)).collect()
                }
                work => vec![(work, 0)],
            }
        };
        self.steps.iter().flat_map(of_step).collect()
    }

    /// Returns the nested steps, of which each follows the one before it.
    fn group_steps(&self) -> Vec<char> {
        let mut letters = vec![NESTED[0], 'x', 'y', NESTED[1]];
        letters.retain(|letter| !NESTED.contains(letter) || self.nested.contains(letter));
        letters
    }

    pub(super) fn job(&self) -> pb::Job {
        let repeat = |hours: u64| pb::RepeatSchedule {
            interval: Some(duration(Millis::new(hours * HOUR.get()))),
            first_time: Some(timestamp(hour(2))),
            ..Default::default()
        };
        let job = pb::Job {
            task_id: "billing".into(),
            node_group: NODE_GROUPS[self.node_group].into(),
            kind: self.kind(),
            params: [("input".into(), self.input.to_string())].into(),
            secret_params: [("secret".into(), self.secret.to_string())].into(),
            schedule: self.hours.map(repeat).map(pb::job::Schedule::Repeat),
            rely_on_previous_cycle: self.hours.map(|_| !self.overlap),
            ..Default::default()
        };
        if self.steps.is_empty() {
            return pb::Job { retry: self.retry(), at_most_once: self.at_most_once.then_some(true), ..job };
        }
        let mut steps: Vec<pb::Step> = Vec::new();
        for name in &self.steps {
            let previous =
                steps.last().filter(|_| !name.starts_with(INDEPENDENT)).map(|step| step.name.clone());
            steps.push(pb::Step { after: Vec::from_iter(previous), ..self.step(name) });
        }
        if let Some(when) = self.cleanup {
            steps.push(pb::Step {
                when: when.into(),
                after: self.steps.clone(),
                ..self.step(&CLEANUP.to_string())
            });
        }
        pb::Job { steps, ..job }
    }

    fn step(&self, name: &str) -> pb::Step {
        let leaf = |name: &str, work: String| pb::Step {
            name: name.into(),
            kind: self.kind(),
            params: self
                .versions
                .get(&work)
                .map(|it| ("version".to_owned(), it.to_string()))
                .into_iter()
                .collect(),
            payload: Some(work.into()),
            retry: self.retry(),
            at_most_once: self.at_most_once.then_some(true),
            fan_out: name.starts_with(FAN_OUT).then_some(pb::step::FanOut::Shards(2)),
            ..Default::default()
        };
        if !name.starts_with(GROUP) {
            return leaf(name, name.replace(RENAMED, ""));
        }
        let mut steps: Vec<pb::Step> = Vec::new();
        for letter in self.group_steps() {
            let after = Vec::from_iter(steps.last().map(|step| step.name.clone()));
            steps.push(pb::Step { after, ..leaf(&letter.to_string(), format!("{GROUP}/{letter}")) });
        }
        pb::Step { name: name.into(), steps, ..Default::default() }
    }

    fn kind(&self) -> String {
        if self.checkpoints { "resumable" } else { "simple" }.into()
    }

    fn retry(&self) -> Option<pb::RetryPolicy> {
        let backoff = Some(pb::retry_policy::Backoff::Fixed(duration(BACKOFF)));
        (self.retries > 0).then_some(pb::RetryPolicy { retries_max: self.retries, backoff })
    }
}

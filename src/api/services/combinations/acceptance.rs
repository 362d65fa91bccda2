//! The second rule: every accepted definition runs, is superseded by a later one, or gets a warning.

use raftsman_domain::WarningCode;

use super::Report;
use super::cluster::HOUR;
use super::definition::{CLEANUP, Definition, RENAMED};
use super::worker::{Ending, Entry};

/// The warnings that say that a definition will not run.
pub(super) const WARNINGS: &[WarningCode] =
    &[WarningCode::RunKeepsOldDefinition, WarningCode::DeclarationIgnored];

/// The newest change to the work of a one-shot job, if it was accepted without a warning.
pub(super) struct Obligation {
    pub(super) request: &'static str,
    pub(super) definition: Definition,
}

impl Obligation {
    /// `entries` are all attempts of the history.
    pub(super) fn check(&self, entries: &[Entry], report: &mut Report) {
        let Obligation { request, definition } = self;
        let with_input = Vec::from_iter(entries.iter().filter(|entry| entry.input == definition.input));
        if with_input.is_empty() {
            report.fault(format!("the input of {request} never runs"), definition);
        } else if with_input.iter().all(|entry| entry.ending == Ending::Success)
            && !has_all_steps(definition, entries)
        {
            report.fault(format!("a step of {request} never runs"), definition);
        }
    }
}

/// Checks the entries of one interval of an active periodic job that has no other work.
pub(super) fn check_occurrence(definition: &Definition, entries: &[Entry], report: &mut Report) {
    let is_current = |entry: &Entry| {
        (entry.input, entry.secret, entry.node_group)
            == (definition.input, definition.secret, definition.node_group)
            && (definition.steps.is_empty()
                || entry.work.step.starts_with(CLEANUP)
                || definition.steps.iter().any(|name| is_of_step(entry, name)))
    };
    if entries.is_empty() || !entries.iter().all(is_current) || !has_all_steps(definition, entries) {
        report.fault("the next occurrence does not run the accepted definition", (definition, entries));
    }
    let mut times = entries.iter().filter_map(|entry| entry.work.time);
    if times.any(|time| time.as_millis() % HOUR.get() != 0) {
        report.fault("the schedule has left the times that its first time defines", entries);
    }
}

fn has_all_steps(definition: &Definition, entries: &[Entry]) -> bool {
    definition.steps.iter().all(|name| entries.iter().any(|entry| is_of_step(entry, name)))
}

fn is_of_step(entry: &Entry, name: &str) -> bool {
    entry.work.step.starts_with(name.trim_end_matches(RENAMED))
}

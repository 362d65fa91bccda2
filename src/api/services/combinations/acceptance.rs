//! The second rule: accepted work runs, is superseded, or stays listed as a problem. A warning is not enough.
//!
//! An update promises less than a deploy, because it only changes the attempts that have not started.

use raftsman_domain::{RunId, Scope};
use raftsman_jobtracker::health::{Action as Advised, Search};
use raftsman_protocol::pb;
use raftsman_state_machine::ReadRows;

use super::Report;
use super::cluster::HOUR;
use super::definition::{CLEANUP, Definition, RENAMED};
use super::history::{Action, Choice, Event};
use super::operator::Call;
use super::requests::{Mode, Request, Response, block_on};
use super::scenario::Scenario;
use super::worker::{Ending, Entry};

/// The advised retries after which all work must have succeeded.
const RETRIES_MAX: usize = 3;

/// The newest change to the work of a one-shot job.
pub(super) struct Obligation {
    pub(super) request: &'static str,
    pub(super) definition: Definition,
}

/// What the operator has given up, or has never asked to run.
#[derive(Default)]
pub(super) struct Waivers {
    inputs: Vec<u64>,
    executions: Vec<(String, u32)>,
    versions: Vec<u64>,
}

impl Scenario {
    /// Takes note of an accepted request, of which the operator has not learnt yet.
    pub(super) fn update_obligation(&mut self, call: &Call, response: &Response) {
        let old = &self.operator.definition;
        match call.action {
            Action::Cancel
            | Action::Terminate
            | Action::RetryJob(Choice::Skip(_))
            | Action::RetryRun(_, Choice::Skip(_)) => {
                self.waivers.inputs.push(old.input);
                self.waivers.executions.extend(old.executions());
                self.waivers.versions.extend(old.versions.values());
            }
            // A plain retry is the choice to keep the successes of corrected steps.
            Action::RetryJob(_) | Action::RetryRun(..) | Action::BulkRetry => {
                self.waivers.versions.extend(old.versions.values());
            }
            _ => {}
        }
        let (Some(new), Some(job)) = (&call.definition, response.job) else { return };
        let is_deploy = matches!(call.action, Action::Deploy(_));
        if !is_deploy {
            self.waivers
                .versions
                .extend(new.versions.values().filter(|it| !old.versions.values().any(|old| old == *it)));
        }
        let has_same_work = (new.input, &new.steps, &new.nested, &new.versions)
            == (old.input, &old.steps, &old.nested, &old.versions);
        if job != self.operator.job || !has_same_work {
            let runs = self.cluster.query(|tables| tables.active_runs_of(job, 1));
            let next = runs.first().and_then(|run| self.cluster.query(|tables| tables.active_run(run.id)));
            let must_run =
                is_deploy || next.is_some_and(|run| !run.is_in_flight() && !run.extension.has_checkpoints);
            self.obligation = must_run.then(|| Obligation { request: call.name(), definition: new.clone() });
        }
    }

    /// Checks a one-shot job that has no work left. If its problem advises a retry, that retry must run the missing work.
    pub(super) fn check_obligation(&mut self) {
        for _ in 0..=RETRIES_MAX {
            let Some(missing) = self.missing_work() else { return };
            let job = self.operator.job;
            let advised = self.health(|health| {
                let mut problems = Search::new(health, &Scope::default()).complete()?.problems;
                problems.retain(|problem| problem.job == job || problem.runs > 1);
                Ok(Vec::from_iter(
                    problems.iter().map(|problem| (problem.code, health.advice(problem).action)),
                ))
            });
            let Some((code, action)) = advised.first() else {
                return self.report.fault(missing, &self.operator.definition);
            };
            self.report.reach(&format!("missing work is listed as {code}"));
            match action {
                Advised::Retry { run, .. } if run.job == job => self.send_advised_retry(*run),
                _ => return,
            }
        }
        self.report.fault("the advised retries never finish the work", &self.operator.definition);
    }

    fn send_advised_retry(&mut self, run: RunId) {
        let retry = Request::Retry(pb::RetryRequest { run_id: run.to_string(), ..Default::default() });
        let response = block_on(retry.send(&self.cluster, Mode::Real));
        self.report.transcript.push(format!("  the advised retry of {run}\n    {response:?}"));
        self.waivers.versions.extend(self.operator.definition.versions.values());
        self.note_retries("the advised retry");
        self.play(&[Event::Drain]);
    }

    /// Returns the title of a fault if the newest change has not run in full.
    fn missing_work(&self) -> Option<String> {
        let (Obligation { request, definition }, waivers) = (self.obligation.as_ref()?, &self.waivers);
        let entries = &self.ledger.entries;
        let successes =
            || entries.iter().filter(|entry| entry.ending == Ending::Success && !entry.work.is_checkpoint);
        if !waivers.inputs.contains(&definition.input)
            && entries.iter().all(|entry| entry.input != definition.input)
        {
            return Some(format!("the input of {request} never runs"));
        }
        for execution in definition.executions().iter().filter(|it| !waivers.executions.contains(it)) {
            let (step, shard) = execution;
            if !successes().any(|entry| entry.work.step == *step && entry.work.shard == *shard) {
                return Some(format!("a step of {request} never runs"));
            }
            let version = definition.versions.get(step).filter(|it| !waivers.versions.contains(it));
            if version.is_some() && !successes().any(|entry| entry.version.as_ref() == version) {
                return Some(format!("a correction of {request} never runs"));
            }
        }
        None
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

//! Holds back the requests that end or replace a cron schedule until its plan has caught up.
//!
//! Such a request settles the due occurrences, but `apply` knows only those that are planned. After an outage that outlasts the
//! plan, the others would get neither a run nor a record.

use raftsman_dispatch::cron_planner::UnplannedJob;
use raftsman_domain::{JobId, JobSpec, OnConflict, Timestamp};
use raftsman_state_machine::{BaseError, Command, Envelope, ReadRows, Tables};

use super::LeaderState;
use super::proposal::Origin;
use crate::leader::admission::controller::AdmissionQueue;

impl LeaderState {
    /// Removes those requests from the commands of an entry with the timestamp `at`.
    pub(super) fn hold_for_plans(&mut self, at: Timestamp, taken: &mut Vec<(Envelope, Origin)>) {
        let machine = self.machine.read();
        let (tables, indexes) = (machine.tables(), machine.tables().indexes());
        if indexes.needs_plan().next().is_none() && indexes.next_due().is_none_or(|due| due > at) {
            return;
        }
        // A disk failure here also fails the entry, which stops the node.
        let must_wait = |(envelope, _): &mut (Envelope, Origin)| {
            has_overdue_plan(tables, &envelope.command, at).unwrap_or(false)
        };
        self.awaiting_plans.extend(taken.extract_if(.., must_wait));
    }

    /// Queues the held requests again, because an entry may have extended their plans.
    pub(super) fn release_held_requests(&mut self) {
        for (envelope, origin) in self.awaiting_plans.drain(..) {
            self.queues.push_again(AdmissionQueue::Request, envelope, origin);
        }
    }
}

fn has_overdue_plan(tables: &Tables, command: &Command, at: Timestamp) -> Result<bool, BaseError> {
    for job in redefined_jobs(tables, command)? {
        if UnplannedJob::read(tables, job)?.is_some_and(|job| job.row.is_plan_behind(at)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// A cancel and a suspension do not wait, because they are meant to keep further runs from starting.
fn redefined_jobs(tables: &Tables, command: &Command) -> Result<Vec<JobId>, BaseError> {
    let find = |spec: &JobSpec| tables.find_job(&spec.node_group, &spec.task_id);
    let found: Vec<_> = match command {
        Command::Submit(submit) => {
            let replaces =
                |spec: &JobSpec| spec.on_conflict == OnConflict::Replace && spec.extension.debounce.is_none();
            submit.jobs.iter().filter(|spec| replaces(spec)).map(|spec| find(spec)).collect()
        }
        Command::ApplyJobs(apply) => {
            let renamed = apply.jobs.iter().filter_map(|job| {
                Some(tables.find_job(&job.spec.node_group, job.extension.renamed_from.as_ref()?))
            });
            apply.jobs.iter().map(|job| find(&job.spec)).chain(renamed).collect()
        }
        Command::PruneJobs(prune) => {
            prune.tasks.iter().map(|(group, task)| tables.find_job(group, task)).collect()
        }
        Command::ChangeScheduleSet(change) => change.jobs.iter().map(|it| Ok(Some(it.job))).collect(),
        Command::Update(update) => vec![tables.resolve_job(&update.job)],
        _ => Vec::new(),
    };
    found.into_iter().filter_map(Result::transpose).collect()
}

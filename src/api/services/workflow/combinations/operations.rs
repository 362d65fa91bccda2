//! The operations on a job and on its children, and the events that can come between them.

use std::sync::Arc;

use raftsman_domain::{
    Action, Actor, JobId, JobPatch, JobSpec, OnConflict, Principal, Role, RunId, RunOverrides,
};
use raftsman_state_machine::schema::checkpoint::CheckpointOperation;
use raftsman_state_machine::schema::command::{
    Cancel, Dismiss, JobOperation, JobRef, RequestKey, Retry, RetryFrom, RetryTarget, RunRef, Terminate,
    Trigger, Update,
};
use raftsman_state_machine::schema::job_set::{ApplyJobs, JobDefinition, PruneJobs};
use raftsman_state_machine::schema::level::{CHECKPOINTS, SCHEDULE_SETS};
use raftsman_state_machine::schema::reply::{OperationReply, UpdateReply};
use raftsman_state_machine::schema::row::FinalState;
use raftsman_state_machine::schema::schedule_set::{ChangeScheduleSet, MembershipChange, ScheduleRef};
use raftsman_state_machine::schema::workflow::StepChoices;
use raftsman_state_machine::{Command, Envelope, ReadRows, Reply, RunState, RunView};

use super::checkpoints::{SIGNAL, WAIT, signal};
use super::cluster::{APPROVER, Cluster, HOUR, name, submit};
use super::shapes::Timing;

dimension!(Operation:
    Cancel, Terminate, Stop, Suspend, Resume, Trigger, TriggerWith, Delete, Dismiss, Update, Replace, Apply, Prune,
    Undeclare, Retry, Correct, Rerun, Skip,
    CancelChild, RejectChild, TerminateChild, SuspendChild, ResumeChild, TriggerChild, DeleteChild, UpdateChild, RetryChild,
    StopGroup, SuspendGroup, CancelSibling,
    Dispatch, Succeed, Throw, Finish, PassDeadline, PassTimeout,
    Wait, Receive, Signal, SignalChild, RetryFromStart, Submit,
);

impl Cluster {
    pub(super) fn perform(&mut self, operation: Operation) {
        let active = self.active_runs();
        self.started
            .extend(active.iter().filter_map(|(_, live)| live.parent_state().and(live.extension.workflow)));
        let job = self.jobs.last().copied().unwrap_or_default();
        let root = active.first().map_or(RunId { job, number: 0 }, |(run, _)| *run);
        let of_step = |steps: &[&str]| {
            let mut runs = active.iter().map(|(run, _)| *run);
            runs.find(|run| steps.contains(&self.step_of(run.job).as_str())).unwrap_or(root)
        };
        let (child, group) = (of_step(&["review", "inbox", "work", "shards"]), of_step(&["group", "spawn"]));
        let (request, reason) = (RequestKey::None, String::new());
        let changed = self.case.job(self.machine.applied_index());
        let command = match operation {
            Operation::Cancel => cancel(job),
            Operation::CancelChild => cancel(child.job),
            Operation::RejectChild => Command::Cancel(Cancel {
                request,
                job: JobRef::Id(child.job),
                reason,
                rejects_approval: true,
            }),
            Operation::CancelSibling => cancel(of_step(&["sibling"]).job),
            Operation::Terminate => {
                Command::Terminate(Terminate { request, run: root, reason, cleanup: false })
            }
            Operation::TerminateChild => {
                Command::Terminate(Terminate { request, run: child, reason, cleanup: false })
            }
            Operation::Stop => Command::Terminate(Terminate { request, run: root, reason, cleanup: true }),
            Operation::StopGroup => {
                Command::Terminate(Terminate { request, run: group, reason, cleanup: true })
            }
            Operation::Suspend => Command::suspend(on(job)),
            Operation::SuspendChild => Command::suspend(on(child.job)),
            Operation::SuspendGroup => Command::suspend(on(group.job)),
            Operation::Resume => Command::Resume(on(job)),
            Operation::ResumeChild => return self.release(child.job, Command::Resume),
            Operation::Trigger => Command::trigger(on(job)),
            Operation::TriggerChild => return self.release(child.job, Command::trigger),
            Operation::TriggerWith => {
                let params = [("day".to_owned(), "sunday".to_owned())].into();
                let overrides = Arc::new(RunOverrides { params, ..RunOverrides::default() });
                Command::Trigger(Trigger { operation: on(job), overrides: Some(overrides) })
            }
            Operation::Delete => Command::Delete(on(job)),
            Operation::DeleteChild => Command::Delete(on(child.job)),
            Operation::Dismiss => {
                Command::Dismiss(Dismiss { request, run: RunRef::LastDead(JobRef::Id(job)), reason })
            }
            Operation::Update => return self.update(job, changed),
            Operation::UpdateChild => {
                update(child.job, JobPatch { priority: Some(1), ..JobPatch::default() })
            }
            Operation::Submit => submit(JobSpec { on_conflict: OnConflict::Ignore, ..changed }),
            Operation::Replace => submit(JobSpec { on_conflict: OnConflict::Replace, ..changed }),
            Operation::Apply => {
                let jobs = vec![JobDefinition::new(Arc::new(changed), Vec::new())];
                Command::ApplyJobs(ApplyJobs { request, set: name("set"), take_over: false, reason, jobs })
            }
            Operation::Prune => {
                let tasks = vec![(name("trade"), name("subject"))];
                Command::PruneJobs(PruneJobs { request, set: name("set"), reason, tasks })
            }
            Operation::Undeclare if self.machine.feature_level() < SCHEDULE_SETS => return,
            Operation::Undeclare => {
                let revision = self.machine.tables().job(job).unwrap().map_or(0, |row| row.revision);
                let jobs =
                    vec![ScheduleRef { node_group: name("trade"), task_id: name("subject"), job, revision }];
                let join = ChangeScheduleSet {
                    set: name("set"),
                    change: MembershipChange::Join { prune_after: HOUR },
                    jobs,
                };
                self.apply(Command::ChangeScheduleSet(join.clone()));
                let change = MembershipChange::Prune { undeclared_for: HOUR };
                Command::ChangeScheduleSet(ChangeScheduleSet { change, ..join })
            }
            Operation::Retry => return self.retry(job),
            Operation::Correct => {
                self.update(job, changed);
                return self.retry(job);
            }
            Operation::RetryChild => Command::Retry(retry(RetryTarget::Run(child))),
            Operation::Rerun | Operation::Skip => self.retry_steps(job, operation),
            Operation::Wait
            | Operation::Receive
            | Operation::Signal
            | Operation::SignalChild
            | Operation::RetryFromStart
                if self.machine.feature_level() < CHECKPOINTS =>
            {
                return;
            }
            Operation::Wait => return self.park(&CheckpointOperation::Wait(WAIT)),
            Operation::Receive => {
                return self.park(&CheckpointOperation::Receive { signal: SIGNAL.into(), timeout: HOUR });
            }
            Operation::Signal => signal(root, SIGNAL),
            Operation::SignalChild => signal(child, SIGNAL),
            Operation::RetryFromStart => Command::Retry(Retry {
                from: RetryFrom::Start,
                ..retry(RetryTarget::LastDead(JobRef::Id(job)))
            }),
            Operation::Dispatch => return self.dispatch(),
            Operation::Succeed => {
                self.execute(Action::ExecuteSuccess);
                return;
            }
            Operation::Throw => {
                self.execute(Action::ExecuteException);
                return;
            }
            Operation::Finish => {
                self.remove_obstacles();
                return self.finish(Action::ExecuteSuccess);
            }
            Operation::PassDeadline => {
                self.now = self.now + HOUR;
                return;
            }
            Operation::PassTimeout => {
                self.now = self.now + HOUR + HOUR;
                return;
            }
        };
        self.is_aborted |= aborted_job(&command).is_some_and(|job| self.jobs.contains(&job));
        let reply = self.apply_as_other_caller(command);
        self.require(reply != Reply::Done, "every operation has an outcome", operation);
        self.jobs.extend(self.machine.tables().find_job(&name("trade"), &name("subject")).unwrap());
    }

    /// Resumes or triggers a job, which also grants an approval.
    pub(super) fn release(&mut self, job: JobId, command: fn(JobOperation) -> Command) {
        let shown = self.amount_to_approve(job);
        let mut reply = self.apply_as_other_caller(command(on(job)));
        if self.case.has_approvers && matches!(reply, Reply::Rejected(_)) {
            let who = Principal::Token { id: name("abcdefgh"), name: APPROVER.into(), role: Role::Operator };
            let actor = Actor { who, from: String::new() };
            reply = self.apply(Envelope::from(command(on(job))).with_actor(actor));
        }
        if let Reply::Operation(OperationReply::Resumed(_) | OperationReply::Triggered(_)) = reply {
            self.approved.extend(shown);
        }
    }

    /// Applies the command of a caller who is not an approver.
    fn apply_as_other_caller(&mut self, command: Command) -> Reply {
        let mut waiting = self.active_runs();
        waiting.retain(|(_, live)| self.case.has_approvers && live.awaits_approval());
        let reply = self.apply(command);
        for link in waiting.iter().filter_map(|(_, live)| live.extension.child.as_deref()) {
            let child = self.machine.tables().child(link.workflow, link.slot, link.index).unwrap();
            let is_decided =
                child.is_some_and(|child| child.has_succeeded() || child.extension.decision.is_some());
            self.require(!is_decided, "only an approver decides", &reply);
        }
        reply
    }

    fn update(&mut self, job: JobId, changed: JobSpec) {
        let is_dead = |run: &RunView| run.workflow().is_some() && final_state(run) == Some(FinalState::Dead);
        let is_correction = self.case.timing == Timing::Once && self.runs(job).first().is_some_and(is_dead);
        let reply = self.apply(update(job, JobPatch { params: Some(changed.params), ..JobPatch::default() }));
        let is_refused = matches!(reply, Reply::Updated(UpdateReply::AlreadyFinished(..)));
        self.require(!(is_correction && is_refused), "a dead workflow can be corrected", reply);
    }

    fn retry(&mut self, job: JobId) {
        let ended = self.runs(job).iter().find_map(|run| Some((run.id, final_state(run)?)));
        let run = ended.map_or(RunId { job, number: 0 }, |(run, _)| run);
        let Reply::Retried(new) = self.apply(Command::Retry(retry(RetryTarget::Run(run)))) else { return };
        let states = [ended.map(|(_, state)| state), final_state(&self.runs(job)[0])];
        // A step whose gate is missing fails without an execution.
        let can_execute = self.case.state != super::State::GateMissing;
        self.require(
            !can_execute || states != [Some(FinalState::Succeeded); 2],
            "a retry executes something",
            new,
        );
    }

    fn retry_steps(&mut self, job: JobId, operation: Operation) -> Command {
        let target = self.machine.tables().resolve_retry(job, true).unwrap();
        let runs = self.runs(job);
        let repeats_success = runs.iter().any(|run| {
            target == Some(RetryTarget::Run(run.id)) && final_state(run) == Some(FinalState::Succeeded)
        });
        let has_dead_run = runs.iter().any(|run| {
            matches!(&run.state, RunState::Ended(row) if row.final_state == FinalState::Dead && row.resolution().is_none())
        });
        self.require(!(repeats_success && has_dead_run), "a job id stands for its dead run", &target);
        let definition = self.case.job(0).definition().unwrap_or_else(|| self.case.steps());
        let names = definition.steps.iter().map(|step| step.name.clone());
        let names = names.filter(|name| name.as_str() != "review").take(1).collect();
        let steps = match operation {
            Operation::Skip => StepChoices { skip: names, rerun: Vec::new() },
            _ => StepChoices { rerun: names, skip: Vec::new() },
        };
        Command::Retry(Retry {
            from: RetryFrom::Steps(steps),
            ..retry(target.unwrap_or(RetryTarget::LastDead(JobRef::Id(job))))
        })
    }
}

/// Returns the job that a command stops without its cleanup. A new command on jobs needs an [`Operation`].
fn aborted_job(command: &Command) -> Option<JobId> {
    use Command as C;
    match command {
        C::Cancel(Cancel { job: JobRef::Id(job), .. }) => Some(*job),
        C::Terminate(terminate) => (!terminate.cleanup).then_some(terminate.run.job),
        C::Cancel(_)
        | C::Submit(_)
        | C::Retry(_)
        | C::Signal(_)
        | C::Suspend(_)
        | C::Resume(_)
        | C::Trigger(_)
        | C::Delete(_)
        | C::Update(_)
        | C::Dismiss(_)
        | C::ApplyJobs(_)
        | C::ChangeScheduleSet(_)
        | C::PruneJobs(_) => None,
        C::ClientOpen(_)
        | C::TrackerOnline(_)
        | C::TrackerOffline(_)
        | C::TrackerStopping(_)
        | C::Dispatch(_)
        | C::Return(_)
        | C::Complete(_)
        | C::Reclaim(_)
        | C::Plan(_)
        | C::Tick
        | C::Overtake(_)
        | C::CancelWaiting(_)
        | C::CancelJobs(_)
        | C::BizLog(_)
        | C::Expire
        | C::Purge(_)
        | C::SetLimits(_)
        | C::AckFeedback(_)
        | C::FeedbackFailed(_)
        | C::FeedbackRetry(_)
        | C::FeedbackDrop(_)
        | C::DeleteGroup(_)
        | C::PauseQueue(_)
        | C::PauseCluster(_)
        | C::ResumeCluster(_)
        | C::ResumeQueue(_)
        | C::Drain(_)
        | C::Undrain(_)
        | C::SetSlots(_)
        | C::Stats(_)
        | C::SetAlarms(_)
        | C::AlarmsNotified(_)
        | C::SilenceAlarm(_)
        | C::RaiseLevel(_)
        | C::SetToken(_)
        | C::ConfirmOutbox(_)
        | C::Note(_)
        | C::SetTarget(_)
        | C::SetJobAlarms(_)
        | C::Emit(_)
        | C::Checkpoint(_)
        | C::ChangeGate(_)
        | C::SetCalendar(_) => {
            panic!("{command:?} is not an operation on a job")
        }
    }
}

fn final_state(run: &RunView) -> Option<FinalState> {
    if let RunState::Ended(row) = &run.state { Some(row.final_state) } else { None }
}

fn on(job: JobId) -> JobOperation {
    JobOperation {
        request: RequestKey::None,
        job: JobRef::Id(job),
        expected_revision: 0,
        reason: String::new(),
    }
}

fn cancel(job: JobId) -> Command {
    Command::Cancel(Cancel {
        request: RequestKey::None,
        job: JobRef::Id(job),
        reason: String::new(),
        rejects_approval: false,
    })
}

fn retry(target: RetryTarget) -> Retry {
    Retry { request: RequestKey::None, target, reason: String::new(), from: RetryFrom::Failure }
}

fn update(job: JobId, patch: JobPatch) -> Command {
    let JobOperation { request, job, expected_revision, reason } = on(job);
    Command::Update(Update { request, job, expected_revision, patch: Some(Box::new(patch)), reason })
}

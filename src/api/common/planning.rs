//! Plans the command of a request before it is proposed. In a dry run, the plan's reply takes the place of the commit, so the
//! same handler serves both.

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use prost::Message as _;
use raftsman_domain::{JobSpec, OnConflict, RequestId, Timestamp, WarningCode};
use raftsman_jobtracker::{Committed, on_behalf_of_caller};
use raftsman_protocol::{Reason, RpcError, pb, timestamp};
use raftsman_state_machine::planner::{Plan, PlanEffect, Trial, Work};
use raftsman_state_machine::schema::command::{JobRef, Trigger};
use raftsman_state_machine::schema::row::FinalState;
use raftsman_state_machine::{BaseError, Command, Envelope, ReadRows, Reply, StateMachine};
use tonic::Status;

use super::backend::{Backend, ReadCost, SnapshotReader};
use super::handler_support::storage_error;

/// The size of all plans in one response.
const PLANS_BYTES_MAX: usize = 1 << 20;

/// The backend of one request with one command.
pub(crate) struct Planning<'a> {
    backend: &'a dyn Backend,
    pub(crate) is_dry_run: bool,
    plans: Mutex<Vec<Plan>>,
    /// The large bulk request of which the command is a part.
    bulk_request: Option<RequestId>,
    repeats: Repeats,
}

/// Which plans are refused because they repeat work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeats {
    Allowed,
    /// The caller has confirmed the repeats. That does not cover work that is still executing.
    Confirmed,
    /// The caller has chosen one run, and so decides about its unknown outcome.
    RefusedForRun,
    Refused,
}

impl Repeats {
    pub(crate) fn unless_allowed(self, allow_repeat: bool) -> Repeats {
        if allow_repeat { Repeats::Confirmed } else { self }
    }

    /// Leaves only those warnings in need of a confirmation that refuse the request.
    pub(crate) fn confirm(self, plan: &mut Plan) {
        for warning in &mut plan.warnings {
            warning.needs_confirmation &= match self {
                Repeats::Allowed => false,
                Repeats::Confirmed => warning.code == WarningCode::StillExecuting,
                Repeats::RefusedForRun => warning.code != WarningCode::RepeatsUnknownOutcome,
                Repeats::Refused => true,
            };
        }
    }
}

/// Returns the error for a plan that needs a confirmation.
pub(crate) fn unconfirmed(plan: &Plan) -> Option<RpcError> {
    plan.unconfirmed_repeats().map(|problem| RpcError::not_applied(Reason::PreconditionFailed, problem))
}

impl<'a> Planning<'a> {
    pub(crate) fn new(backend: &'a dyn Backend, is_dry_run: bool) -> Planning<'a> {
        Planning {
            backend,
            is_dry_run,
            plans: Mutex::default(),
            bulk_request: None,
            repeats: Repeats::Allowed,
        }
    }

    pub(crate) fn with_repeats(self, repeats: Repeats) -> Planning<'a> {
        Planning { repeats, ..self }
    }

    pub(crate) fn in_bulk(self, bulk_request: Option<RequestId>) -> Planning<'a> {
        Planning { bulk_request, ..self }
    }

    /// Returns a dry run on the same backend.
    pub(crate) fn dry_run(&self) -> Planning<'a> {
        Planning::new(self.backend, true)
    }

    /// Returns the plan for the job at this position of the reply, if the command was planned.
    pub(crate) fn plan_at(&self, position: usize) -> Option<Plan> {
        self.plans.lock().get(position).cloned()
    }

    /// Returns the `plan` field of a response about one job.
    pub(crate) fn field(&self) -> Option<pb::Plan> {
        plan_field(self.plan_at(0).unwrap_or_default(), self.is_dry_run, 1)
    }

    /// Returns a job's revision after a command that creates the revision `new`. It becomes the ETag, so a dry run must not advance it.
    pub(crate) fn stored_revision(&self, new: u32) -> u32 {
        new - u32::from(self.is_dry_run)
    }

    async fn plan_and_commit(&self, envelope: Envelope) -> Result<Committed, Status> {
        let backend = self.backend;
        // The leader has applied everything that it has acknowledged, and the plan of a submit only adds warnings.
        let only_warns = matches!(envelope.command, Command::Submit(_)) && envelope.precondition.is_none();
        if self.is_dry_run || !backend.is_leader() && !only_warns {
            backend.catch_up(None).await?;
        }
        let mut trial = self.plan(&envelope)?;
        if !self.is_dry_run && trial.plans.iter().any(|plan| unconfirmed(plan).is_some()) {
            // A refusal is final, so it must not come from a leader that has been replaced.
            backend.catch_up(None).await?;
            trial = self.plan(&envelope)?;
            if let Some(error) = trial.plans.iter().find_map(unconfirmed) {
                return Err(error.into());
            }
        }
        let Trial { reply, plans } = trial;
        let done = if self.is_dry_run {
            Committed {
                index: 0,
                term: 0,
                replayed: matches!(reply, Reply::Duplicate(_)),
                reply: reply.original().clone(),
            }
        } else {
            self.commit_unplanned(envelope).await?
        };
        if !matches!(done.reply, Reply::Rejected(_)) {
            *self.plans.lock() = plans;
        }
        Ok(done)
    }

    fn plan(&self, envelope: &Envelope) -> Result<Trial, Status> {
        let now = self.backend.now();
        let trial = self.backend.read(|machine| plan_for_caller(machine, envelope.clone(), now));
        let mut trial = trial.map_err(|error| storage_error(&error))?;
        trial.plans.iter_mut().for_each(|plan| self.repeats.confirm(plan));
        Ok(trial)
    }

    fn commit_unplanned(&self, envelope: Envelope) -> BoxFuture<'_, Result<Committed, Status>> {
        self.backend.commit(Envelope { bulk_request: self.bulk_request.clone(), ..envelope })
    }

    /// Plain submits and the triggers of healthy periodic jobs are frequent and always start new work, so they are not planned.
    fn may_warn(&self, command: &Command) -> bool {
        let may_replace =
            |job: &JobSpec| job.on_conflict == OnConflict::Replace && job.extension.debounce.is_none();
        let is_periodic = |job: &JobRef| {
            let row = self
                .backend
                .with_state(|machine| machine.tables().job(machine.tables().resolve_job(job).ok()??).ok()?);
            row.is_some_and(|row| row.spec.is_periodic())
        };
        match command {
            Command::Submit(submit) => submit.jobs.iter().any(|job| job.is_periodic() || may_replace(job)),
            Command::Trigger(Trigger { operation, .. }) => {
                let summary = self.backend.with_state(|machine| {
                    machine.tables().run_summary(machine.tables().resolve_job(&operation.job).ok()??).ok()?
                });
                !is_periodic(&operation.job)
                    || summary.is_some_and(|it| {
                        it.recent.iter().any(|run| run.final_state != FinalState::Succeeded)
                    })
            }
            Command::Retry(_) | Command::Update(_) => true,
            _ => false,
        }
    }
}

/// Plans the command in the envelope that its proposal gets, so that scopes and approvers apply.
fn plan_for_caller(machine: &StateMachine, envelope: Envelope, now: Timestamp) -> Result<Trial, BaseError> {
    match on_behalf_of_caller(envelope) {
        Ok(envelope) => machine.tables().plan(&envelope, now),
        Err(rejection) => Ok(Trial { reply: Reply::Rejected(rejection), plans: Vec::new() }),
    }
}

impl Backend for Planning<'_> {
    fn now(&self) -> Timestamp {
        self.backend.now()
    }

    fn term(&self) -> u64 {
        self.backend.term()
    }

    fn is_leader(&self) -> bool {
        self.backend.is_leader()
    }

    fn is_being_created(&self) -> bool {
        self.backend.is_being_created()
    }

    fn lock(&self, cost: ReadCost, read: &mut dyn FnMut(&StateMachine)) {
        self.backend.lock(cost, read);
    }

    fn snapshot<'a>(&'a self, read: SnapshotReader<'a>) -> BoxFuture<'a, ()> {
        self.backend.snapshot(read)
    }

    fn catch_up(&self, index: Option<u64>) -> BoxFuture<'_, Result<(), Status>> {
        self.backend.catch_up(index)
    }

    fn commit(&self, envelope: Envelope) -> BoxFuture<'_, Result<Committed, Status>> {
        if self.is_dry_run || self.may_warn(&envelope.command) {
            Box::pin(self.plan_and_commit(envelope))
        } else {
            self.commit_unplanned(envelope)
        }
    }
}

/// Converts one of the `count` plans of a response. Warnings are kept in preference to items.
pub(crate) fn plan_field(plan: Plan, is_dry_run: bool, count: usize) -> Option<pb::Plan> {
    if !is_dry_run && plan.warnings.is_empty() {
        return None;
    }
    let (total, mut bytes) = (plan.items.len() + plan.warnings.len(), 0);
    let mut fits = |more: usize| {
        bytes += more;
        bytes <= PLANS_BYTES_MAX / count
    };
    let warnings = Vec::from_iter(
        plan.warnings.into_iter().map(pb::Warning::from).take_while(|it| fits(it.encoded_len())),
    );
    let items = Vec::from_iter(plan.items.into_iter().map(item).take_while(|it| fits(it.encoded_len())));
    let omitted = u32::try_from(total - items.len() - warnings.len()).unwrap_or(u32::MAX);
    Some(pb::Plan { items, warnings, omitted })
}

fn item((effect, work): (PlanEffect, Work)) -> pb::PlanItem {
    let effect = match effect {
        PlanEffect::Run => pb::PlanEffect::Run,
        PlanEffect::Keep => pb::PlanEffect::Keep,
        PlanEffect::Drop => pb::PlanEffect::Drop,
        PlanEffect::Repeat => pb::PlanEffect::Repeat,
        PlanEffect::MayRepeat => pb::PlanEffect::MayRepeat,
    };
    let Work { run, step, scheduled_time, count, checkpoints, conditional } = work;
    let (run_id, scheduled_time) =
        (run.map(|run| run.to_string()).unwrap_or_default(), scheduled_time.map(timestamp));
    pb::PlanItem { effect: effect.into(), run_id, step, scheduled_time, count, checkpoints, conditional }
}

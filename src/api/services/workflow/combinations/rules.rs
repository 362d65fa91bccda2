//! The rules that hold after every operation.

use std::fmt::Debug;

use raftsman_domain::{JobId, RunId, Scope, When};
use raftsman_protocol::pb;
use raftsman_state_machine::schema::reply::Push;
use raftsman_state_machine::schema::row::{ActiveRun, ActiveState};
use raftsman_state_machine::schema::workflow::StepState;
use raftsman_state_machine::{ReadRows, Tables};

use super::super::explainer::Explainer;
use super::super::subject::{Target, oldest_children};
use super::cluster::{Cluster, MINUTE, name};
use super::states::State;

impl Cluster {
    pub(super) fn require(&mut self, holds: bool, rule: &'static str, detail: impl Debug) {
        if !holds {
            self.faults.entry(rule).or_insert_with(|| format!("{detail:?}"));
        }
    }

    pub(super) fn check_rules(&mut self) {
        let violations = self.machine.check().unwrap();
        self.require(violations.is_empty(), "the invariants hold", violations);
        for (run, live) in self.active_runs() {
            self.check_run(run, &live);
        }
        for id in self.started.clone() {
            let row = self.machine.tables().workflow(id).unwrap();
            let state = row.and_then(|row| Some(row.step(&name("cleanup"))?.state));
            let is_lost = matches!(state, Some(StepState::Blocked | StepState::Cancelled));
            self.require(!is_lost || self.is_aborted, "started workflows clean up", state);
        }
    }

    fn check_run(&mut self, run: RunId, live: &ActiveRun) {
        let tables = self.machine.tables();
        let is_idle = live.execution().is_none() && oldest_children(tables, run).is_empty();
        let root = live.extension.child.as_ref().and_then(|link| tables.active_run(link.root).unwrap());
        let is_replaced = root.is_some_and(|root| root.superseded);
        let has_nothing_left = live.parent_state().and(live.extension.workflow).is_some_and(|id| {
            tables.workflow(id).unwrap().unwrap().halt.is_some()
                && tables.definition(id).unwrap().unwrap().steps.iter().all(|step| step.when == When::Success)
        });
        let explains_wait = |code: &String| {
            !matches!(
                code.as_str(),
                "step_approved" | "step_rejected" | "checkpoints" | "unread_signals" | "fixed_delay"
            )
        };
        self.require(!(is_idle && has_nothing_left), "a halted workflow without cleanup ends", run);
        self.require(
            !is_idle || self.causes(run).iter().any(explains_wait),
            "every wait is explained",
            &live.state,
        );
        let awaits_retry = live.retries > 0 && matches!(live.state, ActiveState::Waiting { .. });
        self.require(!(is_replaced && awaits_retry), "replaced work is not retried", run);
        if live.parked().is_some() {
            self.require(!self.causes(run).contains(&"retry_wait".to_owned()), "parking is not a retry", run);
        }
        let is_undecided = self.job(run.job).is_some_and(|job| job.suspended == Some(job.created));
        if self.step_of(run.job) == "review" && is_undecided && !live.despite_suspend {
            self.require(!live.is_too_late(self.now), "an approval ends at its deadline", run);
            self.require(!is_replaced, "replaced work cannot be approved", run);
        }
    }

    pub(super) fn check_push(&mut self, push: &Push) {
        let is_repeated =
            self.case.state == State::OutcomeUnknown && push.spec.kind.as_str() == "work" && push.attempt > 1;
        self.require(!is_repeated, "at-most-once work has one execution", push.run);
        if self.case.has_approval() && push.spec.kind.as_str() == "work" {
            let amount = &push.spec.params["amount"];
            self.require(self.approved.contains(amount), "only approved work runs", amount);
        }
    }

    /// For the job of an approval: the amount that its workflow's job shows, unless the explanation points to an older one.
    pub(super) fn amount_to_approve(&self, id: JobId) -> Option<String> {
        let child = self.job(id)?;
        let root =
            child.spec.extension.parent.as_ref().filter(|parent| parent.step.as_str() == "review")?.root;
        let is_warned = self.causes(root).iter().any(|code| code == "older_revision");
        let shown = if is_warned { child } else { self.job(root.job)? };
        shown.spec.params.get("amount").cloned()
    }

    /// Returns the codes of the run's explanation.
    pub(super) fn causes(&self, run: RunId) -> Vec<String> {
        self.causes_of(&Target::Run(run))
    }

    pub(super) fn causes_of(&self, target: &Target) -> Vec<String> {
        self.explain(target).into_iter().map(|cause| cause.code).collect()
    }

    pub(super) fn explain(&self, target: &Target) -> Vec<pb::Cause> {
        let tables = self.machine.tables();
        let mut subject = target.find(tables, &Scope::default()).unwrap().unwrap();
        subject.children = subject.run.iter().flat_map(|run| oldest_children(tables, run.id)).collect();
        let (load, indexes) = (tables.load_snapshot(), |read: &mut dyn FnMut(&Tables)| read(tables));
        let response = Explainer::new(tables, &load, &indexes, (self.now, MINUTE), false)
            .explain(&subject, "")
            .unwrap()
            .unwrap();
        response.causes
    }
}

//! Brings a job into each of its states, and names the reasons to wait that the API reports there.

use raftsman_domain::{Action, Breaker, GateHold, GateLimits, JobSpec, Labels, Millis, Rate};
use raftsman_jobtracker::health::wait_reasons::{WaitDetail, WaitExplainer, WaitExplanation};
use raftsman_protocol::pb::WaitReason;
use raftsman_state_machine::schema::command::{
    Dispatch, Drain, OfflineReason, PauseQueue, TrackerOffline, TrackerOnline, TrackerStopping,
};
use raftsman_state_machine::schema::extension::OnlineExtension;
use raftsman_state_machine::schema::gate::GateChange;
use raftsman_state_machine::{Command, GateCause, ReadRows, Reply, Tables};

use super::cluster::{Cluster, MINUTE, name, submit};
use super::operations::Operation;
use super::shapes::{Shape, Timing, gate};

dimension!(State:
    Ready, Executing, NotDue, RetryDelay, QueuedRetry, Suspended, ChildSuspended, Approval, GroupPaused, Offline,
    OtherKind, Drained, ShuttingDown, Labels, Sticky, GateMissing, GateHalted, GateTripped, GateOrder, GateConcurrency,
    GateTotalConcurrency, GateRate, GateTotalRate, Stopping, Dead, DeadAfterApproval, Succeeded,
    Parked, AwaitingSignal, SignalStep, OutcomeUnknown, Resubmitted, ProcessQuarantine,
);
dimension!(Reason:
    NotDue, Retry, NextOccurrence, Planning, Suspended, GroupPaused, NoTaskTracker, KindNotAccepted, Drained, SlotsBusy, GateTripped,
    Approval, AncestorSuspended, Labels, PinnedOffline, PinnedBusy, ShuttingDown, Sticky, GateMissing, GateHalted, GateOrder,
    GateConcurrency, GateTotalConcurrency, GateRate, GateTotalRate, Parked, Signal, CancelledRun, ProcessQuarantine,
);

/// It is longer than the time for which the alarms of a state are evaluated.
const PROBE_DELAY: Millis = Millis::from_secs(300);

impl State {
    /// The timing that the state needs.
    pub(super) fn timing(self) -> Option<Timing> {
        match self {
            State::NotDue | State::GateMissing => Some(Timing::Once),
            State::QueuedRetry => Some(Timing::Cron),
            _ => None,
        }
    }

    pub(super) fn needs_checkpoints(self) -> bool {
        matches!(self, State::Parked | State::AwaitingSignal | State::SignalStep | State::OutcomeUnknown)
    }

    pub(super) fn gate_limits(self) -> Option<GateLimits> {
        let (open, rate) = (GateLimits::default(), Some(Rate { count: 1, period: MINUTE, burst: Some(1) }));
        let ordered = GateLimits { ordered: true, hold: GateHold::Run, ..open };
        Some(match self {
            State::GateMissing | State::GateConcurrency => GateLimits { concurrency: Some(1), ..open },
            State::GateHalted => GateLimits { halt_on_failure: true, ..ordered },
            State::GateOrder => ordered,
            State::GateTripped => {
                GateLimits { breaker: Some(Breaker::new(2).with_probes(Some(PROBE_DELAY), None)), ..open }
            }
            State::GateTotalConcurrency => GateLimits { total_concurrency: Some(1), ..open },
            State::GateRate => GateLimits { rate, ..open },
            State::GateTotalRate => GateLimits { total_rate: rate, ..open },
            _ => return None,
        })
    }
}

impl Cluster {
    pub(super) fn reach_state(&mut self) {
        self.start_job();
        let (node_group, by, reason, session) = (name("trade"), String::new(), String::new(), self.session);
        match self.case.state {
            State::Executing => self.dispatch(),
            State::RetryDelay => self.perform(Operation::Throw),
            State::QueuedRetry => {
                self.finish(Action::ExecuteException);
                self.perform(Operation::Trigger);
                self.perform(Operation::Retry);
            }
            State::Suspended => self.perform(Operation::Suspend),
            State::ChildSuspended => self.perform(Operation::SuspendChild),
            State::GroupPaused => {
                _ = self.apply(Command::PauseQueue(PauseQueue { node_group, by, reason, until: None }))
            }
            State::Offline => {
                _ = self
                    .apply(Command::TrackerOffline(TrackerOffline { session, reason: OfflineReason::Silent }))
            }
            State::OtherKind => self.connect(vec![name("other")], Labels::new()),
            State::Drained => {
                _ = self.apply(Command::Drain(Drain {
                    node_group,
                    identity: name("worker"),
                    by,
                    reason,
                    leave: false,
                }))
            }
            State::ShuttingDown => {
                _ = self.apply(Command::TrackerStopping(TrackerStopping { session, stopping: true }))
            }
            State::GateMissing => {
                self.finish(Action::ExecuteException);
                self.change_gate(GateChange::Delete);
                self.perform(Operation::Retry);
            }
            State::Stopping => {
                self.dispatch();
                self.perform(Operation::Terminate);
            }
            State::Dead | State::DeadAfterApproval => self.finish(Action::ExecuteException),
            State::Succeeded => self.finish(Action::ExecuteSuccess),
            State::Parked => self.perform(Operation::Wait),
            State::AwaitingSignal => self.perform(Operation::Receive),
            State::OutcomeUnknown => {
                self.dispatch();
                self.connect(Vec::new(), Labels::new());
                self.finish(Action::ExecuteSuccess);
            }
            State::Resubmitted => {
                self.dispatch();
                self.perform(Operation::Cancel);
                self.perform(Operation::Submit);
                self.start_run();
                self.dispatch();
            }
            State::ProcessQuarantine => self.quarantine_process(),
            // The job's own fields make it wait.
            State::Ready
            | State::NotDue
            | State::Approval
            | State::SignalStep
            | State::Labels
            | State::Sticky
            | State::GateHalted
            | State::GateTripped
            | State::GateOrder
            | State::GateConcurrency
            | State::GateTotalConcurrency
            | State::GateRate
            | State::GateTotalRate => {}
        }
        // The rules do not hold before the upgrade.
        self.faults.retain(|_, _| self.case.first_level >= super::COMPOSITION);
    }

    /// Starts a run, behind another job if there is a gate.
    fn start_job(&mut self) {
        if let Some(limits) = self.case.state.gate_limits() {
            let failure = limits.breaker.map(|_| Action::ExecuteException);
            for _ in 0..limits.breaker.map_or(1, |breaker| breaker.failures) {
                let mut ahead = JobSpec::new(name("trade"), name("ahead"), name("ahead"));
                ahead.extension.gate = Some(gate());
                self.apply(submit(ahead));
                self.dispatch();
                self.complete(|_| failure.or(limits.halt_on_failure.then_some(Action::ExecuteFailed)));
            }
        }
        // An application cannot declare a job that belongs to job files.
        let is_in_code = self.case.operations.contains(&Operation::Undeclare);
        self.perform(if is_in_code { Operation::Replace } else { Operation::Apply });
        assert!(!self.jobs.is_empty(), "the job was refused: {:?}", self.case.job(0).check());
        self.start_run();
        if matches!(self.case.shape, Shape::Returned | Shape::ReturnedByStep) {
            self.dispatch();
            self.complete(|kind| (kind == "spawn").then_some(Action::ExecuteSuccess));
        }
    }

    /// Starts a suspected poison job in another node group of the TaskTracker's process.
    fn quarantine_process(&mut self) {
        let worker = self.machine.tables().tracker(&name("trade"), &name("worker")).unwrap().unwrap();
        self.apply(submit(JobSpec::new(name("media"), name("poison"), name("poison"))));
        for incarnation in 1..=3 {
            let reply = self.apply(Command::TrackerOnline(TrackerOnline {
                node_group: name("media"),
                identity: name("worker"),
                incarnation,
                capacity: 1,
                kinds: Vec::new(),
                held_executions: Vec::new(),
                extension: OnlineExtension {
                    process: worker.extension.process,
                    traits: worker.extension.traits,
                    ..OnlineExtension::default()
                },
                labels: None,
            }));
            let Reply::Online(session) = reply else { panic!("{reply:?}") };
            self.apply(Command::Dispatch(Dispatch { session, runs_max: 1, only: None }));
        }
    }

    fn start_run(&mut self) {
        match self.case.timing {
            Timing::Once | Timing::Repeat | Timing::Frequent | Timing::FixedDelay => {
                _ = self.apply(Command::Tick)
            }
            Timing::Cron | Timing::OnDemand => self.perform(Operation::Trigger),
        }
    }

    pub(super) fn reasons(&self) -> Vec<Reason> {
        let tables = self.machine.tables();
        let load = tables.load_snapshot();
        let indexes = |read: &mut dyn FnMut(&Tables)| read(tables);
        let explainer = WaitExplainer::new(tables, &load, &indexes);
        let jobs = self.active_runs().into_iter().map(|(run, _)| run.job).chain(self.jobs.iter().copied());
        jobs.filter_map(|job| explainer.explain(&tables.job_view(job).unwrap()?).unwrap())
            .map(reason)
            .collect()
    }
}

/// A new reason needs a variant of [`Reason`], and a [`State`] that reaches it.
fn reason(explanation: WaitExplanation) -> Reason {
    match explanation.detail {
        Some(WaitDetail::Approval) => Reason::Approval,
        Some(WaitDetail::HeldBy(_)) => Reason::AncestorSuspended,
        Some(WaitDetail::LabelsNotOffered(_)) => Reason::Labels,
        Some(WaitDetail::PinnedUnavailable(_)) => Reason::PinnedOffline,
        Some(WaitDetail::PinnedBusy) => Reason::PinnedBusy,
        Some(WaitDetail::ShuttingDown) => Reason::ShuttingDown,
        Some(WaitDetail::CancelledRun(_) | WaitDetail::OtherRun(_)) => Reason::CancelledRun,
        Some(WaitDetail::ProcessQuarantine(_)) => Reason::ProcessQuarantine,
        Some(WaitDetail::Parked) => Reason::Parked,
        Some(WaitDetail::Signal(_)) => Reason::Signal,
        Some(WaitDetail::Sticky) => Reason::Sticky,
        // The run is in the same state as one that waits for a slot, so every operation has the same result.
        Some(WaitDetail::Quarantine(_)) => Reason::SlotsBusy,
        Some(WaitDetail::Gate(wait)) => match wait.cause {
            GateCause::Missing => Reason::GateMissing,
            GateCause::Halted => Reason::GateHalted,
            GateCause::Tripped => Reason::GateTripped,
            GateCause::Order => Reason::GateOrder,
            GateCause::Concurrency(_) => Reason::GateConcurrency,
            GateCause::TotalConcurrency(_) => Reason::GateTotalConcurrency,
            GateCause::Rate(_) => Reason::GateRate,
            GateCause::TotalRate(_) => Reason::GateTotalRate,
        },
        None => match explanation.details.reason() {
            WaitReason::NotDue => Reason::NotDue,
            WaitReason::Retry => Reason::Retry,
            WaitReason::NextInstant => Reason::NextOccurrence,
            WaitReason::Planning => Reason::Planning,
            WaitReason::Suspended => Reason::Suspended,
            WaitReason::GroupPaused => Reason::GroupPaused,
            WaitReason::NoTasktracker => Reason::NoTaskTracker,
            WaitReason::KindNotTaken => Reason::KindNotAccepted,
            WaitReason::Drained => Reason::Drained,
            WaitReason::SlotsBusy => Reason::SlotsBusy,
            WaitReason::Unspecified => panic!("{:?} has no reason", explanation.sentence),
        },
    }
}

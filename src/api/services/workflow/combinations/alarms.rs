//! Work that needs a person raises an alarm that names the job, the cause and a command that releases it. This crosses
//! every shape of a job with every reason to wait. `tests/cli/problems.rs` runs such commands in a shell.

use std::collections::BTreeSet;

use raftsman_domain::{AlarmRule, GateLimits, KeyLimits, Millis, RunId};
use raftsman_jobtracker::alarm::offline::OfflineMonitor;
use raftsman_jobtracker::health::{Advice, Health, Problem};
use raftsman_state_machine::schema::command::{Cancel, JobRef, RequestKey, Terminate};
use raftsman_state_machine::schema::gate::GateChange;
use raftsman_state_machine::schema::level::NEWEST;
use raftsman_state_machine::schema::row::ActiveState;
use raftsman_state_machine::{Command, ReadRows, Tables};

use super::super::subject::Target;
use super::Case;
use super::cluster::{Cluster, MINUTE, name};
use super::shapes::{SHORT_INTERVAL, Shape, Timing, labels};
use super::states::{Reason, State};

/// Returns the rule that must report a wait, if any.
fn rule_for(reason: Reason, skips_occurrences: bool) -> Option<AlarmRule> {
    match reason {
        Reason::Approval => Some(AlarmRule::ApprovalPending),
        Reason::NoTaskTracker => Some(AlarmRule::NoTaskTracker),
        Reason::KindNotAccepted
        | Reason::Labels
        | Reason::PinnedOffline
        | Reason::ShuttingDown
        | Reason::GateMissing
        | Reason::GateTripped
        | Reason::GateHalted => Some(AlarmRule::JobBlocked),
        Reason::GateOrder
        | Reason::GateConcurrency
        | Reason::GateTotalConcurrency
        | Reason::GateRate
        | Reason::GateTotalRate => skips_occurrences.then_some(AlarmRule::JobBlocked),
        Reason::NotDue
        | Reason::Retry
        | Reason::Parked
        | Reason::CancelledRun
        | Reason::Signal
        | Reason::NextOccurrence
        | Reason::Planning
        | Reason::SlotsBusy
        | Reason::ProcessQuarantine
        | Reason::PinnedBusy
        | Reason::Sticky
        | Reason::Suspended
        | Reason::AncestorSuspended
        | Reason::GroupPaused
        | Reason::Drained => None,
    }
}

#[test]
fn every_wait_that_needs_a_person_raises_an_alarm_whose_command_releases_it() {
    let (mut codes, mut faults) = (BTreeSet::new(), Vec::new());
    for (shape, state) in
        Shape::ALL.iter().flat_map(|shape| State::ALL.iter().map(move |state| (*shape, *state)))
    {
        for timing in state.timing().map_or(vec![Timing::Once, Timing::Frequent], |only| vec![only]) {
            let case = Case {
                shape,
                timing,
                state,
                first_level: NEWEST,
                has_approvers: false,
                operations: Vec::new(),
            };
            let mut cluster = Cluster::new(case);
            codes.extend(cluster.check_alarms());
            faults.extend(
                cluster.faults.iter().map(|fault| format!("{shape:?} {state:?} {timing:?}: {fault:?}")),
            );
        }
    }
    assert!(faults.is_empty(), "{} faults: {:#?}", faults.len(), &faults[..faults.len().min(25)]);
    let expected = "awaiting_approval gate_concurrency gate_halted gate_missing gate_order gate_rate gate_total_concurrency \
                    gate_total_rate gate_tripped kind_not_accepted labels_not_offered no_tasktracker pinned_tasktracker_offline";
    assert_eq!(Vec::from_iter(codes).join(" "), expected, "the cases must reach every cause");
}

impl Cluster {
    /// Returns the codes of the waits that were reported and released.
    fn check_alarms(&mut self) -> Vec<&'static str> {
        self.reach_state();
        self.now = self.now + SHORT_INTERVAL;
        self.apply(Command::Tick);
        let skips = self.case.timing == Timing::Frequent;
        let expected: BTreeSet<AlarmRule> =
            self.reasons().into_iter().filter_map(|reason| rule_for(reason, skips)).collect();
        let mut monitor = OfflineMonitor::default();
        self.evaluate_for_two_minutes(&mut monitor);
        let mut raised = monitor.raised(&self.machine);
        // A failure, a halted key and a run that outlasts its interval raise alarms whatever else waits.
        let is_deliberate = matches!(self.case.state, State::Suspended | State::GroupPaused | State::Drained);
        // The alarm of a breaker is about its whole gate, and names the job that tripped the key.
        let is_tripped = self.case.state == State::GateTripped;
        let named = if is_tripped { "ahead" } else { "subject" };
        raised.retain(|(rule, text)| match rule {
            AlarmRule::JobFailed | AlarmRule::RunFailures => false,
            // A step whose gate is missing fails, and the cleanup step then waits for a slot.
            AlarmRule::StepFailed => self.case.state != State::GateMissing,
            // Only the job that an alarm names is spared its consequences. Those of others join the incident.
            AlarmRule::JobSlow if is_tripped => false,
            AlarmRule::JobSlow => {
                !skips || is_deliberate || !expected.iter().all(|rule| *rule == AlarmRule::NoTaskTracker)
            }
            AlarmRule::JobBlocked if is_tripped => expected.contains(rule),
            _ => !text.starts_with("job ahead "),
        });
        // The rule about node groups reports the lack of a TaskTracker.
        let own = expected.iter().copied().filter(|rule| *rule != AlarmRule::NoTaskTracker);
        let is_exact = raised.iter().map(|(rule, _)| *rule).eq(own);
        self.require(is_exact, "exactly the waits that need a person raise one alarm", (&expected, &raised));

        let mut problems = monitor.problems(&self.machine, self.now);
        problems.retain(|problem| problem.spec.task_id.as_str() == named && problem.waiting.is_some());
        problems.retain(|problem| problem.rule.is_some_and(|rule| expected.contains(&rule)));
        self.require(problems.is_empty() == expected.is_empty(), "the list of problems agrees", &expected);
        let Some(problem) = problems.first() else { return Vec::new() };
        let advice = self.advice(problem);
        let is_named = |(_, text): &(AlarmRule, String)| {
            text.starts_with(&format!("job {named} "))
                && text.contains(&problem.description)
                && text.ends_with(&advice.remedy())
        };
        self.require(
            raised.iter().all(is_named),
            "the alarm names the job, the cause and the command",
            &raised,
        );
        let gates = self.machine.tables().indexes().gates();
        let held = self
            .active_runs()
            .into_iter()
            .find(|(run, live)| is_tripped && gates.wait_of(*run, live).is_some());
        let target = held.map(|(run, _)| run).or(problem.child).or(problem.run).unwrap();
        let explained = self.explain(&Target::Run(target));
        let is_same = explained.iter().any(|cause| cause.advice == Some((&advice).into()));
        self.require(is_same, "the explanation gives the same advice", (&advice, explained));
        self.follow_advice(problem);
        self.remove_obstacles();
        self.finish(raftsman_domain::Action::ExecuteSuccess);
        self.evaluate_for_two_minutes(&mut monitor);
        let mut left = monitor.raised(&self.machine);
        left.retain(|(rule, _)| expected.contains(rule));
        self.require(left.is_empty(), "the alarm recovers", left);
        vec![problem.code.as_str()]
    }

    pub(super) fn evaluate_for_two_minutes(&mut self, monitor: &mut OfflineMonitor) {
        for _ in 0..3 {
            if let Some(command) = monitor.evaluate(&self.machine, self.now) {
                self.apply(command);
            }
            self.now = self.now + MINUTE + Millis::new(1);
        }
    }

    pub(super) fn advice(&self, problem: &Problem) -> Advice {
        let tables = self.machine.tables();
        let (load, indexes) = (tables.load_snapshot(), |read: &mut dyn FnMut(&Tables)| read(tables));
        Health::new(tables, &load, &indexes, self.now, MINUTE).advice(problem)
    }

    /// Fills in the placeholders of the problem's command, does what it does, and checks that the run no longer waits.
    fn follow_advice(&mut self, problem: &Problem) {
        let run = problem.child.or(problem.run).unwrap();
        let (request, reason, key) = (RequestKey::None, String::new(), Default::default());
        let limits = self.case.state.gate_limits().unwrap_or_default();
        let set = |limits| GateChange::Set { limits, expected_revision: None };
        let command = self
            .advice(problem)
            .command()
            .replace(" gate -g trade", "")
            .replace("rate <new limit>", "rate 100/s")
            .replace("<new limit>", "100");
        match command.split(' ').skip(1).collect::<Vec<_>>()[..] {
            ["gate", "release", "--key", "''", "--halted-by", run] => {
                self.change_gate(GateChange::ReleaseHalt { key, halted_by: run.parse().unwrap() })
            }
            ["gate", "release", "--key", "''", "--breaker"] => {
                self.change_gate(GateChange::ResetBreaker { key })
            }
            ["gate", "set", "--key", "''", option, value] => {
                let (concurrency, rate) = (value.parse().ok(), value.parse().ok());
                assert_eq!(option, if rate.is_some() { "--rate" } else { "--concurrency" });
                self.change_gate(GateChange::SetKey {
                    key,
                    limits: KeyLimits { concurrency, rate, weight: None },
                });
            }
            ["gate", "set", "<former", "options>"] => {
                self.change_gate(set(limits));
            }
            ["gate", "set", "--total-concurrency", count] => {
                self.change_gate(set(GateLimits { total_concurrency: Some(name(count)), ..limits }));
            }
            ["gate", "set", "--total-rate", rate] => {
                self.change_gate(set(GateLimits { total_rate: Some(name(rate)), ..limits }));
            }
            ["job", "terminate", run] => {
                self.apply(Command::Terminate(Terminate { request, run: name(run), reason, cleanup: false }));
                self.complete(|_| Some(raftsman_domain::Action::ExecuteFailed));
            }
            ["job", "cancel", job] => {
                _ = self.apply(Command::Cancel(Cancel {
                    request,
                    job: JobRef::Id(name(job)),
                    reason,
                    rejects_approval: false,
                }))
            }
            ["job", "approve", parent, step] => {
                let tables = self.machine.tables();
                let mut children =
                    tables.indexes().workflows().children_after(name(parent), RunId::default());
                let child = children.find(|child| self.step_of(child.job) == step).unwrap();
                drop(children);
                self.release(child.job, Command::Resume);
            }
            [
                "tasktracker",
                "run",
                "-g",
                "trade",
                ..,
                "--runner",
                "shell",
                "--command",
                "<your",
                "program>",
            ] => self.connect(Vec::new(), labels()),
            _ => panic!("{command} is unknown"),
        }
        self.apply(Command::Tick);
        self.dispatch();
        let state = self.machine.tables().active_run(run).unwrap().map(|live| live.state.clone());
        let waits = matches!(state, Some(ActiveState::Ready { .. } | ActiveState::Suspended { .. }));
        self.require(!waits, "the command releases the run", &command);
    }
}

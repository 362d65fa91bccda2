//! What a person should do next. Alarms, `doctor`, `job problems`, `job explain` and the console all show this advice.
//!
//! Following it never repeats work that has succeeded or whose outcome is unknown: `reruns` asks the planner before it
//! advises a command that starts work. The planner holds the state machine's read lock, so advice is computed only for
//! problems that are shown or sent.

mod action;
mod reruns;
mod waits;

use raftsman_domain::{JobId, RunId};
use raftsman_protocol::pb;
use raftsman_state_machine::{BaseError, ReadRows};

use super::{Cause, Condition, Health, Problem, ProblemCode};

pub use action::{Action, option};

/// One action, with the words that introduce its command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Advice {
    introduction: String,
    pub action: Action,
    /// The option that keeps a retry or trigger from repeating work when it is run later. It may be empty.
    guard: &'static str,
}

impl Advice {
    pub fn new(introduction: impl Into<String>, action: Action) -> Advice {
        Advice { introduction: introduction.into(), action, guard: "" }
    }

    pub fn inspect_job(job: JobId) -> Advice {
        Advice::new("see the details with", Action::ExplainJob(job))
    }

    fn inspect_run(run: RunId) -> Advice {
        Advice::new("see the details with", Action::Explain(run))
    }

    pub fn code(&self) -> &'static str {
        self.action.code()
    }

    pub fn command(&self) -> String {
        self.action.command(self.guard)
    }

    /// Returns one sentence that ends with the command.
    pub fn remedy(&self) -> String {
        format!("{} `{}`", self.introduction, self.command())
    }
}

impl From<&Advice> for pb::Advice {
    fn from(advice: &Advice) -> pb::Advice {
        advice.action.to_wire(advice.guard)
    }
}

/// If the disk cannot be read, these methods advise an explanation, which reports the error.
impl Health<'_> {
    pub fn advice(&self, problem: &Problem) -> Advice {
        let inspect = || problem.run.map_or_else(|| Advice::inspect_job(problem.job), Advice::inspect_run);
        self.specific_advice(problem).ok().flatten().unwrap_or_else(inspect)
    }

    /// Returns the advice for a run that has ended without success.
    pub fn advice_for_failure(&self, run: RunId) -> Advice {
        self.finished_run_advice(run).unwrap_or_else(|_| Advice::inspect_run(run))
    }

    /// Returns the advice for a run that waits.
    pub fn advice_for_waiting_run(&self, run: RunId) -> Advice {
        self.waiting_run_advice(run).ok().flatten().unwrap_or_else(|| Advice::inspect_run(run))
    }

    fn specific_advice(&self, problem: &Problem) -> Result<Option<Advice>, BaseError> {
        let Some(run) = problem.run else { return self.schedule_advice(problem) };
        if let (ProblemCode::GateTripped, Cause::Gate(group, _)) = (problem.code, &problem.cause)
            && let Some(gate) = problem.waiting.as_ref().and_then(|waiting| waiting.gate.as_ref())
        {
            return Ok(Some(Advice::for_trip(group, &gate.name, &gate.key)));
        }
        let live = self.rows.active_run(run)?;
        if live.is_none() || problem.code == ProblemCode::GateHalted && problem.child.is_none() {
            return Ok(match problem.waiting.as_ref().and_then(|waiting| waiting.gate.as_ref()) {
                Some(gate) if problem.code == ProblemCode::GateHalted => {
                    let halted_by = gate.run_ids.first().and_then(|id| id.parse().ok());
                    Some(self.release_key(&problem.spec.node_group, (&gate.name, &gate.key), halted_by))
                }
                _ if problem.condition == Condition::DeadlineMissed => None,
                _ => Some(self.finished_run_advice(run)?),
            });
        }
        let awaited = problem.awaited.map(|run| self.waiting_run_advice(run)).transpose()?.flatten();
        // Ending a timed wait early, or reading a log, does not help a run that is overdue.
        let obstacle =
            awaited.filter(|advice| !matches!(advice.action, Action::Trigger(_) | Action::Logs(_)));
        Ok(match problem.condition {
            Condition::StepFailed => {
                Some(Advice::new("wait for its other steps, or end them now with", Action::CleanUp(run)))
            }
            Condition::Slow if obstacle.is_some() => obstacle,
            Condition::Slow if live.is_some_and(|live| live.is_in_flight() || live.parked().is_some()) => {
                Some(Advice::new("check its log, or stop it with", Action::Terminate(run)))
            }
            Condition::DeadlineMissed => obstacle,
            _ => self.waiting_run_advice(problem.child.unwrap_or(run))?,
        })
    }

    fn schedule_advice(&self, problem: &Problem) -> Result<Option<Advice>, BaseError> {
        let job = problem.job;
        Ok(match problem.code {
            ProblemCode::HeldByRestore => Some(self.advice_for_suspension(job)?),
            ProblemCode::NotPlanned => Some(Advice::new("check the cluster with", Action::CheckCluster)),
            ProblemCode::NoWorkingDay => {
                problem.spec.extension.calendar.as_ref().map(|name| Advice::for_calendar(name.as_str()))
            }
            ProblemCode::Stale if self.rows.periodic(job)?.is_some_and(|row| row.active_runs == 0) => {
                self.advice_to_trigger(job, "start a run now with")?
            }
            _ => None,
        })
    }
}

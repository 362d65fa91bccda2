//! The jobs of the `checkpoints` and `at-most-once` workloads. A program is both the client's plan and the job's payload.

use fastrand::Rng;
use serde::{Deserialize, Serialize};

/// The name of all signals. The payload of each is the number of its round.
pub(super) const SIGNAL: &str = "next";
/// A client's first at-most-once job kills its TaskTracker, so that even a short test run loses an execution. A kill
/// disturbs all other workloads, so only one in this many jobs does.
const KILL_EVERY: usize = 16;

/// A job performs its rounds, and then the work that must not be repeated.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Program {
    pub(super) rounds: Vec<Round>,
    pub(super) protected: Option<ProtectedWork>,
    /// If true, the job is the only step of a workflow, and signals and retries go to the root.
    pub(super) is_step: bool,
}

/// In each round, the job stores a result, advances its cursor and receives a signal.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Round {
    /// How the execution ends after it has advanced the cursor.
    pub(super) interruption: Option<Interruption>,
    /// The client's pause before it sends the signal.
    pub(super) signal_after_ms: u64,
    /// If true, the client repeats the acknowledged signal with the same request id.
    pub(super) resends_signal: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Interruption {
    Exception,
    Snooze,
    Wait,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct ProtectedWork {
    pub(super) protection: Protection,
    pub(super) ms: u64,
    /// How the first run ends. A manual retry succeeds unless a fault interrupts it.
    pub(super) ending: Ending,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Protection {
    /// The job is submitted with `at_most_once`.
    JobOption,
    /// The job has retries, and marks its run after the last round.
    Mark,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Ending {
    Success,
    Exception,
    KillsTaskTracker,
}

impl Program {
    pub(super) fn resumable(rng: &mut Rng) -> Program {
        let rounds = (0..rng.u8(3..=8)).map(|_| random_round(rng)).collect();
        Program { rounds, protected: None, is_step: rng.u8(..3) == 0 }
    }

    /// `number` counts the client's earlier jobs.
    pub(super) fn at_most_once(number: usize, rng: &mut Rng) -> Program {
        let ending = match rng.u8(..3) {
            _ if number.is_multiple_of(KILL_EVERY) => Ending::KillsTaskTracker,
            0 => Ending::Exception,
            _ => Ending::Success,
        };
        // A job with the option may not wait, so it has no rounds.
        let (protection, rounds) = match rng.bool() {
            true => (Protection::JobOption, Vec::new()),
            false => (Protection::Mark, vec![random_round(rng)]),
        };
        let protected = Some(ProtectedWork { protection, ms: rng.u64(100..600), ending });
        Program { rounds, protected, is_step: rng.u8(..3) == 0 }
    }

    pub(super) fn has_job_option(&self) -> bool {
        self.protected.is_some_and(|work| work.protection == Protection::JobOption)
    }
}

fn random_round(rng: &mut Rng) -> Round {
    let interruptions = [Interruption::Exception, Interruption::Snooze, Interruption::Wait];
    Round {
        interruption: interruptions.get(rng.usize(..5)).copied(),
        // Signals without a pause queue up in the inbox, and the others tend to find the run parked.
        signal_after_ms: if rng.bool() { 0 } else { rng.u64(..300) },
        resends_signal: rng.u8(..3) == 0,
    }
}

//! The checker: evaluates the rules against the evidence of a test run. It is pure, reads no files or clocks,
//! and shares no code with Raftsman. Each rule, or group of related rules, has its own file.

mod agreed_log;
mod analysis;
mod assumptions;
mod at_least_once;
mod calendar;
mod cancel;
mod cancel_in_real_time;
mod command;
mod committed_executions;
mod coverage;
mod crashes;
mod drain;
mod durability;
mod evidence;
mod fail_store;
mod failure_detection;
mod fairness;
mod feedback;
mod fenced_effects;
mod final_answers;
mod finding;
mod idempotency;
mod interrupt_delivery;
mod linearizability;
mod liveness;
mod misfire;
mod model;
mod occurrences;
mod one_execution;
mod one_result;
mod operation;
mod overlap;
mod overload_recovery;
mod overload_rejections;
mod progress;
mod reads;
mod replay;
mod reply;
mod result_delivery;
#[cfg(test)]
mod self_tests;
mod start_times;
mod strict_serializability;
mod stuck_executions;
mod suspend;
mod trace;
mod values;

pub(crate) use analysis::Analysis;
pub(crate) use coverage::REPEATS;
pub(crate) use durability::ACKNOWLEDGED_SUBMITS;
pub(crate) use evidence::{CrashMarker, Evidence};
pub(crate) use finding::{Finding, Verdict};
pub(crate) use operation::{Operation, Outcome};
pub(crate) use overload_recovery::unrecovered_resources;
pub(crate) use trace::{End, Execution};
pub(crate) use values::{Id, RunRef, WallTime};

/// One rule: its code, its name, the guarantee that it checks, and the function that checks it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rule {
    pub(crate) id: &'static str,
    pub(crate) name: &'static str,
    pub(crate) guarantee: &'static str,
    evaluate: fn(&Analysis<'_>) -> Finding,
}

/// All rules, in the order of the table in README.md.
pub(crate) const RULES: &[Rule] = &[
    Rule {
        id: "A0",
        name: "complete evidence",
        guarantee: "the recorded evidence is complete and well-formed",
        evaluate: assumptions::evaluate,
    },
    Rule {
        id: "A1",
        name: "log agreement",
        guarantee: "all nodes applied the same commands, with the same replies and digests",
        evaluate: |analysis| analysis.log.evaluate(analysis.evidence),
    },
    Rule {
        id: "A2",
        name: "strict serializability",
        guarantee: "every response matches the log, and the log order respects real time",
        evaluate: strict_serializability::evaluate,
    },
    Rule {
        id: "A3",
        name: "linearizability",
        guarantee: "the operations on each job are linearizable, checked without the log",
        evaluate: linearizability::evaluate,
    },
    Rule {
        id: "B1",
        name: "durability",
        guarantee: "every acknowledged job is stored, and every stored job was submitted",
        evaluate: durability::evaluate,
    },
    Rule {
        id: "B2",
        name: "idempotency",
        guarantee: "a request takes effect once, even if it is retried on other nodes",
        evaluate: idempotency::evaluate,
    },
    Rule {
        id: "B3",
        name: "single result",
        guarantee: "a run finishes with exactly one completion, from its current execution",
        evaluate: one_result::evaluate,
    },
    Rule {
        id: "B4",
        name: "at least once",
        guarantee: "every acknowledged job is executed and finishes",
        evaluate: at_least_once::evaluate,
    },
    Rule {
        id: "B5",
        name: "feedback delivery",
        guarantee: "requested feedback is delivered for each run, and acknowledged only once handled",
        evaluate: feedback::evaluate,
    },
    Rule {
        id: "F1",
        name: "result delivery",
        guarantee: "a TaskTracker eventually reports the result of every finished execution",
        evaluate: result_delivery::evaluate,
    },
    Rule {
        id: "F2",
        name: "FailStore delivery",
        guarantee: "jobs saved in a JobClient's FailStore reach the cluster once and in order",
        evaluate: fail_store::evaluate,
    },
    Rule {
        id: "F3",
        name: "final answers",
        guarantee: "a result that a JobTracker calls accepted or stale has that reply in the log",
        evaluate: final_answers::evaluate,
    },
    Rule {
        id: "C1",
        name: "cancel in the log",
        guarantee: "no run of a job is dispatched after the job is cancelled",
        evaluate: cancel::evaluate_dispatches,
    },
    Rule {
        id: "C2",
        name: "cancel in real time",
        guarantee: "a run never starts if its cancel returned CANCELLED",
        evaluate: cancel_in_real_time::evaluate,
    },
    Rule {
        id: "C3",
        name: "cancel result",
        guarantee: "each cancel result matches the job's state in the log",
        evaluate: cancel::evaluate_results,
    },
    Rule {
        id: "C4",
        name: "interrupt delivery",
        guarantee: "after CANCEL_REQUESTED, the TaskTracker is asked to stop the execution",
        evaluate: interrupt_delivery::evaluate,
    },
    Rule {
        id: "C5",
        name: "suspend and delete",
        guarantee: "a deleted job is never dispatched, and a suspended job only on request",
        evaluate: suspend::evaluate,
    },
    Rule {
        id: "L1",
        name: "single execution",
        guarantee: "at most one execution can complete a run, and execution ids only increase",
        evaluate: one_execution::evaluate,
    },
    Rule {
        id: "L2",
        name: "committed executions",
        guarantee: "every observed execution was committed, was due and had a free slot",
        evaluate: committed_executions::evaluate,
    },
    Rule {
        id: "L3",
        name: "fencing",
        guarantee: "the fencing token blocks writes from older executions",
        evaluate: fenced_effects::evaluate,
    },
    Rule {
        id: "L4",
        name: "overlapping attempts",
        guarantee: "two attempts of a run overlap only if the older one could not be stopped",
        evaluate: overlap::evaluate,
    },
    Rule {
        id: "L5",
        name: "failure detection",
        guarantee: "a healthy TaskTracker keeps its executions, and a failed one loses them in time",
        evaluate: failure_detection::evaluate,
    },
    Rule {
        id: "L6",
        name: "drain",
        guarantee: "a draining TaskTracker takes no new jobs, finishes or returns its own, and exits",
        evaluate: drain::evaluate,
    },
    Rule {
        id: "L7",
        name: "no stuck executions",
        guarantee: "no run stays EXECUTING on a TaskTracker that lacks its execution",
        evaluate: stuck_executions::evaluate,
    },
    Rule {
        id: "K1",
        name: "cron occurrences",
        guarantee: "every occurrence of a cron job has exactly one final state",
        evaluate: occurrences::evaluate_cron,
    },
    Rule {
        id: "K2",
        name: "no early start",
        guarantee: "no run starts before it is due",
        evaluate: start_times::evaluate_early,
    },
    Rule {
        id: "K3",
        name: "late starts",
        guarantee: "a run starts late only because of a fault or a lack of free slots",
        evaluate: start_times::evaluate_late,
    },
    Rule {
        id: "K4",
        name: "misfire policy",
        guarantee: "missed occurrences follow the job's misfire policy",
        evaluate: misfire::evaluate,
    },
    Rule {
        id: "K5",
        name: "repeat occurrences",
        guarantee: "a job with a repeat count of n has n evenly spaced occurrences",
        evaluate: occurrences::evaluate_repeat,
    },
    Rule {
        id: "Q1",
        name: "reads",
        guarantee: "a read returns the job's actual state, and a list exactly the matching jobs",
        evaluate: reads::evaluate,
    },
    Rule {
        id: "O1",
        name: "overload rejections",
        guarantee: "excess requests are rejected promptly, with a retry delay",
        evaluate: overload_rejections::evaluate,
    },
    Rule {
        id: "O2",
        name: "fairness",
        guarantee: "a node group that floods the cluster does not delay the jobs of a quiet one",
        evaluate: fairness::evaluate,
    },
    Rule {
        id: "O3",
        name: "overload recovery",
        guarantee: "memory, open files and submit latency return to normal after a flood",
        evaluate: overload_recovery::evaluate,
    },
    Rule {
        id: "V1",
        name: "liveness",
        guarantee: "the cluster recovers after all faults are healed",
        evaluate: liveness::evaluate,
    },
    Rule {
        id: "V2",
        name: "progress",
        guarantee: "jobs run while a majority of nodes can reach each other and their disks",
        evaluate: progress::evaluate,
    },
    Rule {
        id: "X1",
        name: "coverage",
        guarantee: "the test run performed operations and executions in each language, and the requested faults",
        evaluate: coverage::evaluate,
    },
    Rule {
        id: "X2",
        name: "no crashes",
        guarantee: "no process panics or has an uncaught exception, and no node exits unexpectedly",
        evaluate: crashes::evaluate,
    },
];

/// A rule and its finding for one test run.
#[derive(Debug)]
pub(crate) struct RuleFinding {
    pub(crate) rule: Rule,
    pub(crate) finding: Finding,
}

/// Evaluates all rules on one test run. Returns the overall verdict and each rule's finding.
pub(crate) fn check(analysis: &Analysis<'_>) -> (Verdict, Vec<RuleFinding>) {
    let findings: Vec<RuleFinding> =
        RULES.iter().map(|rule| RuleFinding { rule: *rule, finding: (rule.evaluate)(analysis) }).collect();
    (Verdict::combine(findings.iter().map(|one| one.finding.verdict())), findings)
}

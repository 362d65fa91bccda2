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
mod durability;
mod evidence;
mod fail_store;
mod failure_detection;
mod fairness;
mod feedback;
mod fenced_effects;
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
mod reads;
mod replay;
mod reply;
mod result_delivery;
#[cfg(test)]
mod self_tests;
mod start_times;
mod strict_serializability;
mod suspend;
mod trace;
mod values;

pub(crate) use analysis::Analysis;
pub(crate) use evidence::{CrashMarker, Evidence};
pub(crate) use finding::{Finding, Verdict};
pub(crate) use operation::{Operation, Outcome};
pub(crate) use overload_recovery::left_by;
pub(crate) use trace::{End, Execution};
pub(crate) use values::{Id, RunRef, WallTime};

/// One rule: its code, its name, the guarantee that it checks, and the function that checks it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rule {
    pub(crate) id: &'static str,
    pub(crate) name: &'static str,
    pub(crate) promise: &'static str,
    judge: fn(&Analysis<'_>) -> Finding,
}

/// All rules, in the order of the table in README.md.
pub(crate) const RULES: &[Rule] = &[
    Rule {
        id: "A0",
        name: "complete evidence",
        promise: "the recorded evidence is complete and well-formed",
        judge: assumptions::judge,
    },
    Rule {
        id: "A1",
        name: "log agreement",
        promise: "all nodes applied the same commands, with the same replies and digests",
        judge: |case| case.log.judge(case.evidence),
    },
    Rule {
        id: "A2",
        name: "strict serializability",
        promise: "every response matches the log, and the log order respects real time",
        judge: strict_serializability::judge,
    },
    Rule {
        id: "A3",
        name: "linearizability",
        promise: "the operations on each job are linearizable, checked without the log",
        judge: linearizability::judge,
    },
    Rule {
        id: "B1",
        name: "durability",
        promise: "every acknowledged job is stored, and every stored job was submitted",
        judge: durability::judge,
    },
    Rule {
        id: "B2",
        name: "idempotency",
        promise: "a request takes effect once, even if it is retried on other nodes",
        judge: idempotency::judge,
    },
    Rule {
        id: "B3",
        name: "single result",
        promise: "a run finishes with exactly one completion, from its current execution",
        judge: one_result::judge,
    },
    Rule {
        id: "B4",
        name: "at least once",
        promise: "every acknowledged job is executed and finishes",
        judge: at_least_once::judge,
    },
    Rule {
        id: "B5",
        name: "feedback delivery",
        promise: "requested feedback is delivered for each run, and acknowledged only once handled",
        judge: feedback::judge,
    },
    Rule {
        id: "F1",
        name: "result delivery",
        promise: "a TaskTracker eventually reports the result of every finished execution",
        judge: result_delivery::judge,
    },
    Rule {
        id: "F2",
        name: "FailStore delivery",
        promise: "jobs saved in a JobClient's FailStore reach the cluster once and in order",
        judge: fail_store::judge,
    },
    Rule {
        id: "C1",
        name: "cancel in the log",
        promise: "no run of a job is dispatched after the job is cancelled",
        judge: cancel::judge_log,
    },
    Rule {
        id: "C2",
        name: "cancel in real time",
        promise: "a run never starts if its cancel returned CANCELLED",
        judge: cancel_in_real_time::judge,
    },
    Rule {
        id: "C3",
        name: "cancel result",
        promise: "each cancel result matches the job's state in the log",
        judge: cancel::judge_truth,
    },
    Rule {
        id: "C4",
        name: "interrupt delivery",
        promise: "after CANCEL_REQUESTED, the TaskTracker is asked to stop the execution",
        judge: interrupt_delivery::judge,
    },
    Rule {
        id: "C5",
        name: "suspend and delete",
        promise: "a deleted job is never dispatched, and a suspended job only on request",
        judge: suspend::judge,
    },
    Rule {
        id: "L1",
        name: "single execution",
        promise: "at most one execution can complete a run, and execution ids only increase",
        judge: one_execution::judge,
    },
    Rule {
        id: "L2",
        name: "committed executions",
        promise: "every observed execution was committed, was due and had a free slot",
        judge: committed_executions::judge,
    },
    Rule {
        id: "L3",
        name: "fencing",
        promise: "the fencing token blocks writes from older executions",
        judge: fenced_effects::judge,
    },
    Rule {
        id: "L4",
        name: "overlapping attempts",
        promise: "two attempts of a run overlap only if the older one could not be stopped",
        judge: overlap::judge,
    },
    Rule {
        id: "L5",
        name: "failure detection",
        promise: "a healthy TaskTracker keeps its executions, and a failed one loses them in time",
        judge: failure_detection::judge,
    },
    Rule {
        id: "K1",
        name: "cron occurrences",
        promise: "every occurrence of a cron job has exactly one final state",
        judge: occurrences::judge_cron,
    },
    Rule {
        id: "K2",
        name: "no early start",
        promise: "no run starts before it is due",
        judge: start_times::judge_early,
    },
    Rule {
        id: "K3",
        name: "late starts",
        promise: "a run starts late only because of a fault or a lack of free slots",
        judge: start_times::judge_late,
    },
    Rule {
        id: "K4",
        name: "misfire policy",
        promise: "missed occurrences follow the job's misfire policy",
        judge: misfire::judge,
    },
    Rule {
        id: "K5",
        name: "repeat occurrences",
        promise: "a job with a repeat count of n has n evenly spaced occurrences",
        judge: occurrences::judge_repeat,
    },
    Rule {
        id: "Q1",
        name: "reads",
        promise: "a read returns the job's actual state, and a list exactly the matching jobs",
        judge: reads::judge,
    },
    Rule {
        id: "O1",
        name: "overload rejections",
        promise: "excess requests are rejected promptly, with a retry delay",
        judge: overload_rejections::judge,
    },
    Rule {
        id: "O2",
        name: "fairness",
        promise: "a node group that floods the cluster does not delay the jobs of a quiet one",
        judge: fairness::judge,
    },
    Rule {
        id: "O3",
        name: "overload recovery",
        promise: "memory, open files and submit latency return to normal after a flood",
        judge: overload_recovery::judge,
    },
    Rule {
        id: "V1",
        name: "liveness",
        promise: "the cluster recovers after all faults are healed",
        judge: liveness::judge,
    },
    Rule {
        id: "X1",
        name: "coverage",
        promise: "the test run performed operations, executions and the requested faults",
        judge: coverage::judge,
    },
    Rule {
        id: "X2",
        name: "no crashes",
        promise: "no node panics or exits unexpectedly",
        judge: crashes::judge,
    },
];

/// A rule and its finding for one test run.
#[derive(Debug)]
pub(crate) struct RuleFinding {
    pub(crate) rule: Rule,
    pub(crate) finding: Finding,
}

/// Evaluates all rules on one test run. Returns the overall verdict and each rule's finding.
pub(crate) fn check(case: &Analysis<'_>) -> (Verdict, Vec<RuleFinding>) {
    let judged: Vec<RuleFinding> =
        RULES.iter().map(|rule| RuleFinding { rule: *rule, finding: (rule.judge)(case) }).collect();
    (Verdict::combine(judged.iter().map(|one| one.finding.verdict())), judged)
}

//! Rules K2 and K3: no run starts early, and every late start has a cause. Start times use the host's
//! monotonic clock, which no fault affects, anchored to the wall clock at the start of the test run.

use super::analysis::Analysis;
use super::command::JobType;
use super::finding::Finding;
use super::trace::Execution;
use super::values::Id;
use crate::history::format::{Exec, ExecEvent};

/// The measurement error. The start of the test run is recorded in milliseconds, and its two clocks are not
/// read atomically.
const CLOCK_ERROR_NS: i128 = 5_000_000;
/// How late a first attempt may start on a shared host, with free slots and without faults.
const LATE_NS: i128 = 1_500_000_000;
/// How long the effects of a fault may last, including an election and reclaims.
const RECOVERY_NS: u64 = 20_000_000_000;

pub(super) fn evaluate_early(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    for (exec, late) in start_delays(analysis) {
        finding.checked(1);
        if late < -CLOCK_ERROR_NS {
            let text = format!(
                "{} of {} started at {}, {:.3} ms before it was due",
                Id(exec.execution),
                exec.run,
                analysis.when(exec.t),
                ms(-late)
            );
            if clocks_of_a_majority_wrong(analysis, exec.t) {
                finding.doubt(text)
            } else {
                finding.violation(text)
            }
        }
    }
    finding
}

pub(super) fn evaluate_late(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let mut quiet = Vec::new();
    let mut near_faults = Vec::new();
    for (exec, late) in start_delays(analysis) {
        let Some(i) = analysis.trace.by_id.get(&Id(exec.execution)) else { continue };
        let execution = &analysis.trace.executions[*i];
        let scheduled = analysis.trace.jobs.get(&execution.run.job).is_some_and(|job| {
            job.spec().job_type != JobType::RealTime && !job.was_acted_on() && job.revisions.len() == 1
        });
        if execution.attempt > 1 || !scheduled {
            continue;
        }
        let due = exec.t.saturating_sub(u64::try_from(late).unwrap_or(0));
        finding.checked(1);
        if analysis.is_near_fault(due, exec.t, RECOVERY_NS) {
            near_faults.push(late);
            let faults_end = analysis.faults_end_after(due, RECOVERY_NS);
            if exec.t > faults_end.saturating_add(RECOVERY_NS) && slots_were_free(analysis, execution) {
                finding.violation(format!(
                    "{} of {} started at {}, {:.0} ms late, with free slots and no fault since {}",
                    execution.id,
                    execution.run,
                    analysis.when(exec.t),
                    ms(late),
                    analysis.when(faults_end)
                ));
            }
            continue;
        }
        quiet.push(late);
        if late > LATE_NS && slots_were_free(analysis, execution) {
            finding.violation(format!(
                "{} of {} started at {}, {:.0} ms late, with free slots and without a fault",
                execution.id,
                execution.run,
                analysis.when(exec.t),
                ms(late)
            ));
        }
    }
    for (name, delays) in [("healthy", &mut quiet), ("around faults", &mut near_faults)] {
        delays.sort_unstable();
        for (percent, statistic) in [(50, "median"), (99, "p99"), (100, "max")] {
            if let Some(late) = delays.get((delays.len().saturating_sub(1)) * percent / 100) {
                let late = usize::try_from((*late).max(0) / 1_000_000).unwrap_or(usize::MAX);
                finding.count(format!("ms late {name}, {statistic}"), late);
            }
        }
    }
    finding
}

/// Returns each start event and its delay in nanoseconds.
fn start_delays<'a>(analysis: &'a Analysis<'_>) -> impl Iterator<Item = (&'a Exec, i128)> {
    let begun = analysis.evidence.execs.iter().filter(|exec| exec.ev == ExecEvent::Begin);
    begun.filter_map(|exec| Some((exec, analysis.evidence.wall_ns(exec.t)? - i128::from(exec.due_ns))))
}

#[expect(clippy::cast_precision_loss, reason = "the value is only displayed")]
fn ms(ns: i128) -> f64 {
    ns as f64 / 1e6
}

/// Returns whether no dispatch filled a TaskTracker's last slot between the execution's due time and its
/// dispatch.
fn slots_were_free(analysis: &Analysis<'_>, execution: &Execution) -> bool {
    let mut others = analysis.trace.executions.iter().filter(|other| {
        let within = other.dispatched_at >= execution.due && other.dispatched <= execution.dispatched;
        within && other.id != execution.id
    });
    let (load, capacity) = execution.load;
    let full = |load: usize, capacity: u64| load as u64 >= capacity;
    !full(load, capacity) && others.all(|other| !full(other.load.0, other.load.1))
}

fn clocks_of_a_majority_wrong(analysis: &Analysis<'_>, t: u64) -> bool {
    let mut wrong: Vec<&String> = analysis
        .faults
        .iter()
        .filter(|fault| fault.kind.contains("clock") && fault.from <= t)
        .flat_map(|fault| {
            fault.targets.iter().filter(|target| analysis.evidence.info.nodes.contains(*target))
        })
        .collect();
    wrong.sort();
    wrong.dedup();
    wrong.len() * 2 > analysis.evidence.info.nodes.len()
}

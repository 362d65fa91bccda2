//! Rule K4: missed occurrences follow the job's misfire policy. They run once late, are skipped, or the
//! latest few are caught up; there is never an unbounded burst. An occurrence is missed if no tick came
//! within `misfire_after` of it.

use std::collections::{BTreeMap, BTreeSet};

use super::analysis::Analysis;
use super::command::Misfire;
use super::finding::Finding;
use super::values::{Id, WallTime};

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let mut runs: BTreeMap<Id, BTreeSet<i64>> = BTreeMap::new();
    for execution in &analysis.trace.executions {
        runs.entry(execution.run.job).or_default().insert(execution.due);
    }
    for (id, job) in &analysis.trace.jobs {
        // Manual runs are due when they are requested, and a new revision restarts the schedule.
        if !job.spec().is_periodic() || job.revisions.len() > 1 || job.was_acted_on() {
            continue;
        }
        let (submitted, _, spec) = &job.revisions[0];
        // Counts the missed occurrences that ran, by the tick that made them due.
        let mut late_runs: BTreeMap<u64, usize> = BTreeMap::new();
        for due in runs.get(id).into_iter().flatten() {
            let Some((index, now)) = analysis.trace.first_tick(*submitted, *due) else { continue };
            finding.checked(1);
            if now - due <= spec.misfire_after_ms.0 {
                continue;
            }
            finding.count("missed occurrences that ran late", 1);
            *late_runs.entry(index).or_default() += 1;
            if spec.misfire == Misfire::Skip {
                finding.violation(format!(
                    "{id} ran for {}, {} ms late, although its policy is to skip",
                    WallTime(*due),
                    now - due
                ));
            }
        }
        let limit = match spec.misfire {
            Misfire::RunOnceLate => 1,
            Misfire::Skip => 0,
            Misfire::CatchUp(n) => usize::try_from(n).unwrap_or(usize::MAX),
        };
        for (index, count) in late_runs.into_iter().filter(|(_, count)| *count > limit) {
            finding.violation(format!(
                "{id}: {count} missed occurrences ran after the tick at {index}; the limit is {limit}"
            ));
        }
    }
    finding
}

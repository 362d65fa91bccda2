//! Plans a backfill. Its scheduled times come from the caller, because the state machine does not evaluate schedules.

use raftsman_domain::{Timestamp, Warning, WarningCode};

use super::{Plan, PlanEffect, Work, some_of};
use crate::rules::backfills::CoveredTimes;
use crate::schema::row::JobRow;

/// A periodic job, with what has been done about its times.
#[derive(Debug)]
pub struct BackfillSource<'a> {
    pub job: &'a JobRow,
    pub covered: &'a CoveredTimes,
    /// The first occurrence without a run. If it has only just become due, it is about to get one.
    pub unsettled: Option<Timestamp>,
}

#[derive(Debug, Default)]
pub struct BackfillPlan {
    /// The times to run.
    pub times: Vec<Timestamp>,
    pub already_succeeded: u32,
    pub in_progress: u32,
    pub plan: Plan,
}

impl BackfillSource<'_> {
    /// Plans a backfill of all these times, or only of the `missing` ones.
    pub fn plan(&self, times: &[Timestamp], missing: bool) -> BackfillPlan {
        let (covered, mut result) = (self.covered, BackfillPlan::default());
        let [mut succeeded, mut in_doubt, mut started, mut unrecorded] = [const { Vec::new() }; 4];
        for &time in times {
            let is_active =
                covered.in_progress.contains(&time) || self.unsettled.is_some_and(|next| time >= next);
            let (effect, list) = if covered.has_succeeded(time) {
                result.already_succeeded += u32::from(missing);
                if missing { (PlanEffect::Keep, None) } else { (PlanEffect::Repeat, Some(&mut succeeded)) }
            } else if is_active && missing {
                result.in_progress += 1;
                (PlanEffect::Keep, None)
            } else if covered.in_doubt.contains(&time) {
                (PlanEffect::MayRepeat, Some(&mut in_doubt))
            } else if is_active || covered.partly_done.contains(&time) {
                (PlanEffect::MayRepeat, Some(&mut started))
            } else if covered.is_unrecorded(time) || missing && time < self.job.created {
                // An earlier job with the same task id may have taken its record with it.
                (PlanEffect::MayRepeat, Some(&mut unrecorded))
            } else {
                (PlanEffect::Run, None)
            };
            if let Some(list) = list {
                list.push(time);
            }
            result.times.extend((effect != PlanEffect::Keep).then_some(time));
            match result.plan.items.last_mut().filter(|(last, _)| *last == effect) {
                Some((_, work)) => work.count += 1,
                None => result.plan.items.push((effect, Work::of(None, Some(time)))),
            }
        }
        for (code, times, problem) in [
            (WarningCode::RepeatsSuccess, succeeded, "have succeeded and run again"),
            (
                WarningCode::RepeatsUnknownOutcome,
                in_doubt,
                "have an unknown outcome, so their work may be done twice",
            ),
            (
                WarningCode::RepeatsStartedWork,
                started,
                "are in progress or partly done; a backfill starts from nothing, whereas a retry continues",
            ),
            (
                WarningCode::HistoryIncomplete,
                unrecorded,
                "are older than the job's record of successes, and count as missing",
            ),
        ] {
            if !times.is_empty() {
                // No job has a record of the times before its creation.
                let is_expected = code == WarningCode::HistoryIncomplete
                    && !times.iter().any(|time| covered.is_unrecorded(*time));
                let message = format!("these scheduled times {problem}: {}", some_of(&times));
                result.plan.warnings.push(Warning::new(code, message).expected_if(is_expected));
            }
        }
        result
    }
}

//! Checks the guarantees after a simulation has healed and drained, by comparing the final tables with the
//! history of commits, acknowledgements and started executions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftsman_calendar::PreparedCron;
use raftsman_domain::{Action, JobId, JobType, Millis, MisfirePolicy, NodeGroup, RunId, Schedule, Timestamp};
use raftsman_state_machine::schema::row::{
    AttemptEnd, FinalState, GroupRow, HistoryRow, JobRow, Row, SkipReason,
};
use raftsman_state_machine::{Key, Order, ReadRows, RunState, StateMachine};

use super::coverage::RareEvent;
use super::history::{CheckFailure, ExecutionEnd, History, Revision};

/// The additional time in which a calendar job is planned again, even if an edit has made its first plan outdated.
const REPLANNED_WITHIN: Millis = Millis::from_secs(3);

/// The run history of one job.
type Runs = BTreeMap<u64, Arc<HistoryRow>>;

/// The counters of each node group, computed from the run histories.
type Groups = BTreeMap<NodeGroup, GroupRow>;

/// Checks that every accepted run has a final state and that the history explains that state.
///
/// # Errors
/// Returns the first violated guarantee.
pub(super) fn check(history: &mut History, machine: &StateMachine) -> Result<(), CheckFailure> {
    let found = machine.check().map_err(|error| error.to_string())?;
    if let Some(violation) = found.first() {
        return Err(format!("the tables violate an invariant: {violation}"));
    }
    let mut groups = Groups::new();
    let mut rare = Vec::new();
    let mut gone = Groups::new();
    for (id, revisions) in &history.jobs {
        if history.deleted.contains(id) {
            check_deleted(machine, *id)?;
            let group = revisions.last().map(|revision| revision.spec.node_group.clone());
            group.into_iter().for_each(|group| gone.entry(group).or_default().submitted += 1);
            continue;
        }
        let row = machine.tables().job(*id).map_err(|error| error.to_string())?;
        let row = row.ok_or_else(|| format!("job {id} was accepted and is unknown"))?;
        let runs = ended_runs(machine, *id)?;
        check_revisions(*id, &row, revisions, &runs)?;
        for (number, history_row) in &runs {
            let run = RunId { job: *id, number: *number };
            check_run(history, run, history_row, &mut rare)
                .map_err(|failure| format!("run {run}: {failure}"))?;
            tally(groups.entry(row.spec.node_group.clone()).or_default(), history, run, history_row);
        }
        for revision in revisions {
            let triggered =
                runs.keys().any(|number| history.was_triggered(RunId { job: *id, number: *number }));
            let checked = match revision.spec.extension.calendar {
                Some(_) => check_calendar_occurrences(history, (*id, revision), &runs, &mut rare),
                None => check_occurrences(*id, revision, &runs, triggered, &mut rare),
            };
            checked
                .and_then(|()| check_misfires(&history.ticks, revision, &runs))
                .map_err(|failure| format!("job {id} revision {}: {failure}", revision.number))?;
        }
        let group = groups.entry(row.spec.node_group.clone()).or_default();
        group.submitted += 1;
    }
    check_counters(&groups, &gone, machine)?;
    check_feedback(history, machine)?;
    let stale: u64 = history.stale;
    let counted: u64 = groups_of(machine)?.values().map(|row| row.stale).sum();
    if stale != counted {
        return Err(format!("{stale} results were stale, but the groups count {counted}"));
    }
    rare.into_iter().for_each(|(event, count)| history.counts.add(event, count));
    Ok(())
}

/// Checks that feedback was acknowledged or is pending for exactly the runs that requested it and were
/// executed or given up. The runs of deleted jobs are unknown, but their feedback still counts.
fn check_feedback(history: &History, machine: &StateMachine) -> Result<(), CheckFailure> {
    let mut unmatched = history.feedback_acked.clone();
    let (mut delivered, mut waiting) = (0, 0);
    let group = super::jobs::client_group();
    let page = machine
        .tables()
        .feedback(&group, None, Order::Oldest, None, usize::MAX)
        .map_err(|error| error.to_string())?;
    let pending: BTreeSet<RunId> = page.rows.iter().map(|(run, _)| *run).collect();
    for (id, revisions) in &history.jobs {
        if history.deleted.contains(id) {
            let before = unmatched.len();
            unmatched.retain(|run| run.job != *id);
            delivered += (before - unmatched.len()) as u64;
            waiting += pending.iter().filter(|run| run.job == *id).count() as u64;
            continue;
        }
        for (number, row) in &ended_runs(machine, *id)? {
            let run = RunId { job: *id, number: *number };
            let spec = revisions.iter().find(|revision| revision.number == row.revision);
            let wanted = spec.is_some_and(|revision| revision.spec.need_feedback);
            let ran = match row.final_state {
                FinalState::Succeeded | FinalState::Failed | FinalState::Dead => true,
                FinalState::Cancelled => row.executions > 0,
                FinalState::Skipped { .. } => false,
            };
            match (wanted && ran, unmatched.remove(&run)) {
                (true, false) if pending.contains(&run) => waiting += 1,
                (true, false) => {
                    return Err(format!(
                        "run {run} is {:?}, but its feedback is neither acknowledged nor pending",
                        row.final_state
                    ));
                }
                (false, true) => {
                    return Err(format!("run {run} had unexpected feedback in state {:?}", row.final_state));
                }
                (acked, _) => delivered += u64::from(acked),
            }
        }
    }
    let counted = machine.tables().feedback_groups().map_err(|error| error.to_string())?;
    let made: u64 = counted.iter().map(|(_, row)| row.created).sum();
    let acked: u64 = counted.iter().map(|(_, row)| row.acknowledged).sum();
    match unmatched.first() {
        Some(run) => Err(format!("run {run} had feedback but never ended")),
        None if (made, acked) != (delivered + waiting, delivered) => Err(format!(
            "{delivered} feedback items are acknowledged and {waiting} pending, but the counters \
             show {made} created and {acked} acknowledged"
        )),
        None => Ok(()),
    }
}

/// Checks that a deleted job is not visible.
fn check_deleted(machine: &StateMachine, job: JobId) -> Result<(), CheckFailure> {
    let known = machine.tables().job_view(job).map_err(|error| error.to_string())?;
    match known {
        Some(view) => Err(format!("job {job} was deleted and is {:?}", view.state)),
        None => Ok(()),
    }
}

/// Returns all runs of a job. Checks that none is active and that their numbers have no gaps.
pub(super) fn ended_runs(machine: &StateMachine, job: JobId) -> Result<Runs, CheckFailure> {
    let page =
        machine.tables().runs(job, Order::Oldest, None, usize::MAX).map_err(|error| error.to_string())?;
    let mut runs = Runs::new();
    for (expected, run) in (0..).zip(page.rows) {
        if run.id.number != expected {
            return Err(format!("run {job}/{expected} has no final state, but {} has one", run.id));
        }
        match run.state {
            RunState::Ended(row) => drop(runs.insert(expected, row)),
            RunState::Active(active) => return Err(format!("run {} never ended: {active:?}", run.id)),
        }
    }
    Ok(runs)
}

fn check_revisions(id: JobId, row: &JobRow, revisions: &[Revision], runs: &Runs) -> Result<(), CheckFailure> {
    let newest = revisions.last().map_or(0, |revision| revision.number);
    if row.revision != newest {
        return Err(format!("job {id} has revision {}, but {newest} was acknowledged", row.revision));
    }
    if row.next_number != runs.len() as u64 {
        return Err(format!(
            "job {id} has {} runs, but its next run number is {}",
            runs.len(),
            row.next_number
        ));
    }
    Ok(())
}

/// Checks that a run's history row matches its executions in the log.
pub(super) fn check_run(
    history: &History,
    run: RunId,
    row: &HistoryRow,
    rare: &mut Vec<(RareEvent, u64)>,
) -> Result<(), CheckFailure> {
    let ends: Vec<ExecutionEnd> =
        history.ends_of(run).map(|end| end.ok_or("an execution never ended")).collect::<Result<_, _>>()?;
    let counted: Vec<ExecutionEnd> =
        ends.iter().copied().filter(|end| *end != ExecutionEnd::Returned).collect();
    let reclaims = counted.iter().filter(|end| matches!(end, ExecutionEnd::Reclaimed(_))).count();
    let accepted =
        counted.iter().filter(|end| matches!(end, ExecutionEnd::Completed(_))).count() - history.parks(run);
    if row.executions as usize != counted.len() || row.reclaims as usize != reclaims {
        return Err(format!(
            "its row counts {} executions and {} reclaims, the log gave {ends:?}",
            row.executions, row.reclaims
        ));
    }
    let last = counted.last().copied();
    // Either the last result ended the run, or it caused a retry that something else ended.
    let retries = (row.retries + row.extension.free_retries) as usize;
    let ended_by_result = matches!(last, Some(ExecutionEnd::Completed(_))) && retries + 1 == accepted;
    if !ended_by_result && retries != accepted {
        return Err(format!("{retries} retries do not explain {ends:?}"));
    }
    let final_actions = |end: &ExecutionEnd| {
        matches!(end, ExecutionEnd::Completed(Action::ExecuteSuccess | Action::ExecuteFailed))
    };
    if counted.iter().rev().skip(1).any(final_actions) {
        return Err(format!("it continued after a final result: {ends:?}"));
    }
    let retained: Vec<AttemptEnd> = row.attempts.iter().map(|attempt| attempt.end).collect();
    let expected: Vec<AttemptEnd> = counted.iter().filter_map(attempt_end).collect();
    if !expected.ends_with(&retained) {
        return Err(format!("its attempts are {retained:?}, the log gave {expected:?}"));
    }
    check_final_state(history, run, row, last, rare)
}

fn attempt_end(end: &ExecutionEnd) -> Option<AttemptEnd> {
    match end {
        ExecutionEnd::Completed(action) => Some(AttemptEnd::Completed(*action)),
        ExecutionEnd::Reclaimed(reason) => Some(AttemptEnd::Reclaimed(*reason)),
        ExecutionEnd::Interrupted => Some(AttemptEnd::Interrupted),
        ExecutionEnd::Returned => None,
    }
}

fn check_final_state(
    history: &History,
    run: RunId,
    row: &HistoryRow,
    last: Option<ExecutionEnd>,
    rare: &mut Vec<(RareEvent, u64)>,
) -> Result<(), CheckFailure> {
    let succeeded = last == Some(ExecutionEnd::Completed(Action::ExecuteSuccess));
    if succeeded != (row.final_state == FinalState::Succeeded) {
        return Err(format!("it ended as {last:?}, but its final state is {:?}", row.final_state));
    }
    let is_sealed = history.no_more_attempts.contains(&run);
    let invalid = match (row.final_state, last) {
        (FinalState::Succeeded, _) => false,
        (FinalState::Failed, Some(ExecutionEnd::Completed(Action::ExecuteFailed))) => false,
        (FinalState::Failed, _) if is_sealed => false,
        (FinalState::Failed, Some(ExecutionEnd::Completed(action))) => {
            rare.push((RareEvent::RetriesSuperseded, 1));
            !action.is_retryable()
        }
        (FinalState::Failed, _) => row.executions == 0,
        (FinalState::Dead, Some(ExecutionEnd::Completed(action))) => {
            rare.push((RareEvent::DeadByRetries, 1));
            !action.is_retryable()
        }
        (FinalState::Dead, Some(ExecutionEnd::Reclaimed(_))) => {
            rare.push((RareEvent::DeadByReclaims, 1));
            false
        }
        (FinalState::Dead, Some(ExecutionEnd::Interrupted)) => {
            // A manual retry that a new revision cuts short returns to the dead queue.
            let is_replaced_retry = history.manual_retries.contains_key(&run)
                && (is_sealed || was_replaced_since_its_start(history, run));
            !(row.extension.outcome_unknown || is_replaced_retry)
        }
        (FinalState::Dead, _) => true,
        (FinalState::Cancelled, _) if history.withdrawn.contains(&run) => false,
        (FinalState::Cancelled, _) if super::failure_handlers::is_overtaken(history, run.job) => false,
        (FinalState::Cancelled, _) if history.children.contains_key(&run) => {
            !history.may_be_cancelled_by_root(run)
        }
        (FinalState::Cancelled, _) => !history.jobs[&run.job].iter().any(|revision| revision.until.is_some()),
        (FinalState::Skipped { reason, count, .. }, last) => {
            rare.push((skipped(reason), count));
            last.is_some()
        }
    };
    if invalid {
        Err(format!("it ended as {last:?}, but its final state is {:?}", row.final_state))
    } else {
        Ok(())
    }
}

/// Whether the run's job got a new revision after its last dispatch. A pause lets that happen while an interrupted run waits.
fn was_replaced_since_its_start(history: &History, run: RunId) -> bool {
    let last = history.executions_by_run.get(&run).and_then(|executions| executions.last());
    let newest = history.jobs.get(&run.job).and_then(|revisions| revisions.last());
    last.zip(newest)
        .is_some_and(|(last, newest)| newest.number > 1 && newest.from >= history.executions[last].since)
}

fn skipped(reason: SkipReason) -> RareEvent {
    match reason {
        SkipReason::PreviousStillActive | SkipReason::TooManyActive => RareEvent::SkippedPreviousActive,
        SkipReason::Misfired => RareEvent::SkippedMisfired,
        SkipReason::DeadlinePassed => RareEvent::SkippedDeadline,
        SkipReason::Superseded => RareEvent::Superseded,
        SkipReason::Suspended => RareEvent::SkippedSuspended,
    }
}

fn tally(group: &mut GroupRow, history: &History, run: RunId, row: &HistoryRow) {
    let ends: Vec<Option<ExecutionEnd>> = history.ends_of(run).collect();
    group.dispatched += ends.len() as u64;
    for end in ends.iter().flatten() {
        if let ExecutionEnd::Completed(action) = end {
            group.count_execution(*action);
        }
    }
    group.reclaimed += u64::from(row.reclaims);
    group.retried += u64::from(row.retries + row.extension.free_retries);
    group.retained += 1;
    match row.final_state {
        FinalState::Succeeded => group.succeeded += 1,
        FinalState::Failed => group.failed += 1,
        FinalState::Dead => group.dead += 1,
        FinalState::Cancelled => group.cancelled += 1,
        FinalState::Skipped { count, .. } => group.skipped += count,
    }
}

fn groups_of(machine: &StateMachine) -> Result<Groups, CheckFailure> {
    let mut groups = Groups::new();
    for name in super::jobs::GROUPS {
        let name = NodeGroup::new(name).expect("a short name");
        if let Some(Row::Group(row)) =
            machine.tables().get(&Key::Group(name.clone())).map_err(|error| error.to_string())?
        {
            groups.insert(name, *row);
        }
    }
    Ok(groups)
}

/// Checks that the groups' counters match a scan of the run histories.
fn check_counters(expected: &Groups, gone: &Groups, machine: &StateMachine) -> Result<(), CheckFailure> {
    for (name, row) in groups_of(machine)? {
        let counted = GroupRow { stale: 0, log_lines_dropped: 0, extension: Default::default(), ..row };
        let scanned = expected.get(&name).copied().unwrap_or_default();
        if let Some(gone) = gone.get(&name) {
            // The runs of deleted jobs can no longer be scanned.
            if counted.submitted != scanned.submitted + gone.submitted || counted.retained < scanned.retained
            {
                return Err(format!(
                    "group {name} counts {counted:?}, a scan gives {scanned:?} and {gone:?}"
                ));
            }
            continue;
        }
        if counted != scanned {
            return Err(format!("group {name} counts {counted:?}, a scan gives {scanned:?}"));
        }
    }
    Ok(())
}

/// A run that outlasts a replacement ends with a later revision than the one that scheduled it.
fn is_occurrence_of(row: &HistoryRow, revision: &Revision) -> bool {
    !row.manual
        && revision.number == if revision.spec.is_periodic() { row.schedule_revision } else { row.revision }
}

/// Returns the recorded occurrences of one revision in order, as `(first, last, count)`. A skipped range is
/// one element.
fn recorded_occurrences(revision: &Revision, runs: &Runs) -> Vec<(Timestamp, Timestamp, u64)> {
    let of_revision = runs.values().filter(|row| is_occurrence_of(row, revision));
    of_revision
        .map(|row| match row.final_state {
            FinalState::Skipped { last, count, .. } => (row.due, last, count),
            FinalState::Succeeded | FinalState::Failed | FinalState::Dead | FinalState::Cancelled => {
                (row.due, row.due, 1)
            }
        })
        .collect()
}

/// Checks that the run history has each occurrence of the calendar exactly once, from the start of the
/// revision to its end.
fn check_occurrences(
    id: JobId,
    revision: &Revision,
    runs: &Runs,
    triggered: bool,
    rare: &mut Vec<(RareEvent, u64)>,
) -> Result<(), CheckFailure> {
    let recorded = recorded_occurrences(revision, runs);
    let end = recorded.last().map_or(revision.from, |(_, last, _)| *last);
    let until = revision.until;
    match &revision.spec.schedule {
        // A trigger may have started the run before its due time.
        Schedule::RealTime | Schedule::TriggerTime(_) if triggered && recorded.len() == 1 => return Ok(()),
        Schedule::RealTime | Schedule::TriggerTime(_) => return check_one_shot(revision, &recorded),
        Schedule::Cron(cron) => {
            let calendar = PreparedCron::new(cron)
                .map_err(|invalid| format!("{invalid:?}"))?
                .anchored_at(revision.anchor);
            let most = recorded.len() * 2000 + 10_000;
            let expected = calendar.occurrences_between(revision.from, end, most);
            check_coverage(&expected, &recorded)?;
            if let Some(missed) = calendar.next_after(end, 1).first()
                && until.is_none_or(|until| *missed <= until)
            {
                return Err(format!(
                    "cron {:?}: {missed} was missed, it ended at {:?}",
                    cron.expression, revision.until
                ));
            }
            rare.push((RareEvent::CronOccurrences, expected.len() as u64));
        }
        Schedule::Repeat(repeat) => {
            let mut first = repeat.first.unwrap_or(revision.from).max(revision.from);
            let late = repeat.first.map_or(0, |given| first.since(given).get());
            if late > 0 {
                first = first - Millis::new(late % repeat.interval.get());
                if late > 60_000 || revision.keeps_first_time {
                    first = first + repeat.interval;
                }
            }
            if revision.may_keep_next_time {
                let latest = first + repeat.interval;
                first = recorded.first().map_or(latest, |(time, ..)| latest.min(*time));
            }
            let count = repeat.count.unwrap_or(u64::MAX);
            let grid = |number: u64| first + Millis::new(repeat.interval.get().saturating_mul(number));
            let all: u64 = recorded.iter().map(|(_, _, count)| count).sum();
            let expected: Vec<Timestamp> = (0..all).map(grid).collect();
            check_coverage(&expected, &recorded)?;
            // From level 20 on, only the occurrences that have got a run count. A skipped run has an error, and a range none.
            let has_run = |row: &HistoryRow| {
                !matches!(row.final_state, FinalState::Skipped { .. }) || !row.error.is_empty()
            };
            let used =
                runs.values().filter(|row| is_occurrence_of(row, revision) && has_run(row)).count() as u64;
            if used > count || all < count && until.is_none_or(|until| grid(all) <= until) {
                return Err(format!(
                    "repeat {id}: {all} of {count} occurrences were recorded until {:?}",
                    revision.until
                ));
            }
        }
    }
    rare.push((RareEvent::Occurrences, recorded.iter().map(|(_, _, count)| count).sum()));
    if revision.until.is_none() {
        rare.push((RareEvent::EndedByThemselves, 1));
    }
    Ok(())
}

/// Checks that the run history has exactly the occurrences that the calendar allows.
fn check_calendar_occurrences(
    history: &History,
    (id, revision): (JobId, &Revision),
    runs: &Runs,
    rare: &mut Vec<(RareEvent, u64)>,
) -> Result<(), CheckFailure> {
    let spec = &revision.spec;
    let (Schedule::Cron(cron), Some(name), Some(until)) =
        (&spec.schedule, &spec.extension.calendar, revision.until)
    else {
        return Err("a calendar job ended although its schedule has no end".into());
    };
    let recorded = recorded_occurrences(revision, runs);
    let end = recorded.last().map_or(revision.from, |(_, last, _)| *last).max(until - REPLANNED_WITHIN);
    let zone = jiff::tz::TimeZone::get(&cron.time_zone).map_err(|error| error.to_string())?;
    let prepared =
        PreparedCron::new(cron).map_err(|invalid| format!("{invalid:?}"))?.anchored_at(revision.from);
    let matching = prepared.occurrences_between(revision.from, end, 100_000);
    let (expected, excluded): (Vec<Timestamp>, Vec<Timestamp>) =
        matching.into_iter().partition(|time| history.is_working_time((id, revision), &zone, *time));
    rare.push((RareEvent::CalendarOccurrences, expected.len() as u64));
    rare.push((RareEvent::CalendarExclusions, excluded.len() as u64));
    check_coverage(&expected, &recorded).map_err(|failure| {
        let edits: Vec<String> = history.calendar_edits(name).map(|at| at.to_string()).collect();
        format!("{failure}; the job was processed until {until}, and its calendar changed at {edits:?}")
    })
}

/// Checks that, of the occurrences that were missed before the same tick, no more ran than the misfire policy
/// allows.
fn check_misfires(ticks: &[Timestamp], revision: &Revision, runs: &Runs) -> Result<(), CheckFailure> {
    let retained = match revision.spec.misfire {
        MisfirePolicy::RunOnceLate => 1,
        MisfirePolicy::Skip => 0,
        MisfirePolicy::CatchUp(n) => n,
    };
    if matches!(revision.spec.schedule, Schedule::RealTime | Schedule::TriggerTime(_)) {
        return Ok(());
    }
    let mut ran_late: BTreeMap<Timestamp, u32> = BTreeMap::new();
    for row in runs.values().filter(|row| is_occurrence_of(row, revision)) {
        let first = ticks.get(ticks.partition_point(|tick| *tick < row.due));
        let missed = first.filter(|tick| tick.since(row.due) > revision.spec.misfire_after);
        if let (Some(tick), false) = (missed, matches!(row.final_state, FinalState::Skipped { .. })) {
            *ran_late.entry(*tick).or_default() += 1;
        }
    }
    match ran_late.into_iter().find(|(_, ran)| *ran > retained) {
        Some((tick, ran)) => Err(format!(
            "{ran} misfired occurrences ran after the tick at {tick}; the policy is {:?}",
            revision.spec.misfire
        )),
        None => Ok(()),
    }
}

/// Checks that a one-shot job has one run that is not early, or none if the revision ended before it could
/// start.
fn check_one_shot(revision: &Revision, recorded: &[(Timestamp, Timestamp, u64)]) -> Result<(), CheckFailure> {
    let wanted = revision.spec.one_shot_due(revision.from).unwrap_or(revision.from);
    match recorded {
        // A debounced run may be older than its revision. Its due time is checked at each submit.
        [(due, _, 1)] if *due >= wanted || revision.spec.extension.debounce.is_some() => Ok(()),
        [] if revision.until.is_some() => Ok(()),
        other => Err(format!("a {} job due at {wanted} has the occurrences {other:?}", JobType::TriggerTime)),
    }
}

/// Checks that the recorded occurrences and ranges cover exactly the expected times.
fn check_coverage(
    expected: &[Timestamp],
    recorded: &[(Timestamp, Timestamp, u64)],
) -> Result<(), CheckFailure> {
    let mut left = expected;
    for (first, last, count) in recorded {
        let count = usize::try_from(*count).expect("the count fits in usize");
        let Some((these, rest)) = left.split_at_checked(count) else {
            return Err(format!(
                "{first} to {last} counts {count} occurrences, but the calendar has only {} left",
                left.len()
            ));
        };
        let (Some(begin), Some(end)) = (these.first(), these.last()) else {
            return Err(format!("the range from {first} to {last} has no occurrence"));
        };
        if (begin, end) != (first, last) {
            return Err(format!(
                "the run history has {count} from {first} to {last}, but the calendar has \
                 {begin} to {end}"
            ));
        }
        left = rest;
    }
    left.first().map_or(Ok(()), |missed| Err(format!("the occurrence at {missed} has no final state")))
}

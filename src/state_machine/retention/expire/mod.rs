//! Retention cleanup. Purges finished runs (by age, by count per group and by size), the remaining rows of deleted
//! jobs and purged workflows, job log lines, node events and audit records (by age and by size or count),
//! request ids, outbox rows, client sessions, offline TaskTrackers, unacknowledged feedback, time series (by age and by
//! count), recovered alarms and expired silences.
//!
//! Each command removes a bounded number of rows, and emits `Effect::MoreToExpire` if more remain.

mod audit_records;
mod batch_purge;
mod dead_runs;
mod deleted_job_runs;
mod kept_runs;
mod outbox_rows;
mod planned_purge;
mod range_deletes;
mod run_lines;
mod unused_trees;

use std::collections::BTreeMap;

use raftsman_domain::{ClientId, JobId, NodeGroup, Position, RequestId, RunId, Timestamp};

use super::oldest_runs::PURGE_BYTES_MAX;
use super::{deleted_children, remove_job_details};
use crate::ReadRows;
use crate::lifecycle::job_alarms::erasure::DeletedJobs;
use crate::lifecycle::node_history;
use crate::lifecycle::{active, alarm_queue, dead_queue, end, feedback};
use crate::schema::command::Purge;
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::level::{BATCH_PURGE, RANGE_PURGE, WORKFLOWS};
use crate::schema::limits::{ALARM_RETENTION, EXPIRE_MAX, EXPIRE_RANGE_RUNS_MAX};
use crate::schema::reply::Reply;
use crate::schema::row::Row;
use crate::schema::stats::minute_of;
use crate::tables::base_store::BaseError;
use crate::tables::job_log;
use crate::tables::transaction::Change;
use deleted_job_runs::IndexRemovals;
use kept_runs::log_end::LogEnds;

pub(crate) fn apply(change: &mut Change<'_>, plan: Option<&Purge>) -> Result<Reply, BaseError> {
    match plan {
        Some(plan) if planned_purge::purge(change, plan)? => {}
        Some(_) => {
            change.effect(Effect::PurgeHintUnusable);
            purge_finished_runs(change)?;
        }
        None => purge_finished_runs(change)?,
    }
    if change.tables_before().excess_history_bytes() > PURGE_BYTES_MAX {
        change.effect(Effect::MoreToExpire);
    }
    purge_deleted_jobs(change)?;
    unused_trees::purge(change)?;
    dead_runs::release_excess(change)?;
    purge_logs(change)?;
    kept_runs::sweep::purge(change)?;
    purge_request_ids(change)?;
    outbox_rows::purge(change)?;
    purge_client_sessions(change)?;
    purge_offline_trackers(change)?;
    purge_feedback(change)?;
    purge_time_series(change)?;
    purge_alarms(change)?;
    alarm_queue::purge(change)?;
    purge_silences(change)?;
    Ok(Reply::Done)
}

/// Purges job log lines, node events and audit records that exceed their age or size limits.
fn purge_logs(change: &mut Change<'_>) -> Result<(), BaseError> {
    let limits = *change.limits();
    let oldest = change.now() - limits.job_log_kept;
    let mut ends = LogEnds::default();
    let lines = job_log::purge_old(
        change,
        oldest,
        limits.job_log_bytes_max,
        EXPIRE_MAX,
        |change, run, lines, budget| ends.purge(change, run, lines, budget),
    )?;
    let oldest = change.now() - limits.node_events_kept;
    let events = node_history::purge_old(change, oldest, limits.node_events_max, EXPIRE_MAX)?;
    let oldest = change.now() - limits.audit_kept;
    let audit = audit_records::purge_old(change, oldest, limits.audit_max, EXPIRE_MAX)?;
    if !(lines && events && audit) {
        change.effect(Effect::MoreToExpire);
    }
    Ok(())
}

/// The state of one command's purge of finished runs.
struct RunPurge {
    /// How many more rows the command may remove.
    budget: usize,
    /// The jobs that may have lost their last run, each with the number of one purged run.
    jobs: BTreeMap<JobId, u64>,
    /// Whether any of the runs or jobs may have lines in the job log.
    have_lines: bool,
    /// Runs that may be removed by range deletes. `None` if range deletes are not used.
    range_candidates: Option<Vec<RunId>>,
    index_removals: IndexRemovals,
}

/// Purges finished runs group by group, so that a large group does not hide another group that is over its
/// limit.
fn purge_finished_runs(change: &mut Change<'_>) -> Result<(), BaseError> {
    if change.feature_level() >= BATCH_PURGE {
        return batch_purge::purge(change);
    }
    let mut purge = RunPurge::new();
    if change.feature_level() >= RANGE_PURGE {
        (purge.range_candidates, purge.budget) = (Some(Vec::new()), EXPIRE_RANGE_RUNS_MAX);
    }
    let too_old = change.now() - change.limits().finished_kept;
    let runs_max = change.limits().finished_runs_max;
    let dead_runs = change.indexes().dead_runs();
    for group in change.retained_runs().groups_to_purge(too_old, runs_max, dead_runs) {
        purge.purge_runs_before(change, &group, too_old, usize::MAX)?;
        let retained = change.group_row(&group)?.map_or(0, |row| row.retained) - dead_runs.count(&group);
        let too_many = usize::try_from(retained.saturating_sub(runs_max)).unwrap_or(usize::MAX);
        purge.purge_runs_before(change, &group, Timestamp::MAX, too_many)?;
    }
    if purge.budget == 0 {
        change.effect(Effect::MoreToExpire);
    }
    let others = range_deletes::purge_jobs(change, purge.range_candidates.take().unwrap_or_default(), None)?;
    let have_lines = purge.have_lines;
    purge.purge_individually(change, others, |_| have_lines)
}

impl RunPurge {
    fn new() -> RunPurge {
        RunPurge {
            budget: EXPIRE_MAX,
            jobs: BTreeMap::new(),
            have_lines: false,
            range_candidates: None,
            index_removals: IndexRemovals::default(),
        }
    }

    /// Purges up to `limit` of the group's oldest runs that ended before `end`.
    fn purge_runs_before(
        &mut self,
        change: &mut Change<'_>,
        group: &NodeGroup,
        end: Timestamp,
        limit: usize,
    ) -> Result<(), BaseError> {
        let (since, limit) = (change.retained_runs().since(group), limit.min(self.budget));
        if since >= end || limit == 0 {
            return Ok(());
        }
        let old = change.finished(group, since, end, limit)?;
        let runs: Vec<RunId> = old.iter().flat_map(|row| row.runs.iter().copied()).take(limit).collect();
        self.have_lines |= job_log::has_lines_in_range(change, &runs)?;
        let (mut left, mut purged, mut rest_since) = (limit, 0, None);
        let mut emptied = Vec::new();
        for mut row in old {
            let mut removed = 0;
            for run in row.runs.iter().take(left) {
                if !self.purge_run_log(change, *run)? {
                    break;
                }
                match &mut self.range_candidates {
                    Some(runs) if !run.is_whole() => runs.push(*run),
                    // Neither an end marker nor a run below the level of range deletes owns a tree.
                    Some(_) | None => {
                        change.delete(Key::History(*run))?;
                        self.jobs.insert(run.job, run.number);
                    }
                }
                // A job's end marker has its own row and does not count as a run.
                purged += u64::from(!run.is_whole());
                removed += 1;
            }
            row.runs.drain(..removed);
            left -= removed;
            let is_last = left == 0 || !row.runs.is_empty();
            let ended = row.at;
            if self.range_candidates.is_some() && row.runs.is_empty() {
                emptied.push(Key::Finished(group.clone(), row.at, row.first));
            } else {
                change.rewrite_finished(group, row)?;
            }
            if is_last {
                rest_since = Some(ended);
                break;
            }
        }
        range_deletes::delete_adjacent(change, &emptied, Key::clone, None)?;
        let rest_since = rest_since.map_or_else(|| change.first_finished(group, end), Ok)?;
        change.retained_runs().set_since(group, rest_since);
        if purged > 0 {
            change.count(group, |row| row.retained -= purged)?;
        }
        Ok(())
    }

    /// Purges runs whose log lines are already removed, and then every job that has no runs left.
    fn purge_individually(
        self,
        change: &mut Change<'_>,
        runs: Vec<RunId>,
        may_have_lines: impl Fn(JobId) -> bool,
    ) -> Result<(), BaseError> {
        let mut jobs = self.jobs;
        change.release_trees_of(&runs)?;
        for run in runs {
            change.delete(Key::History(run))?;
            jobs.insert(run.job, run.number);
        }
        // Check each job once, however many of its runs were purged.
        prefetch_jobs(change, &jobs)?;
        jobs.into_iter().try_for_each(|(job, purged_number)| {
            purge_job_if_empty(change, job, purged_number, may_have_lines(job))
        })
    }

    /// Purges the remaining rows of a deleted job. Returns false if the budget is used up first.
    fn purge_deleted_job(
        &mut self,
        change: &mut Change<'_>,
        job: JobId,
        group: &NodeGroup,
        deleted: &mut DeletedJobs,
    ) -> Result<bool, BaseError> {
        deleted.add_job(job);
        let (from, to) = (Key::History(RunId { job, number: 0 }), Key::History(RunId::of_whole(job)));
        for (key, row) in change.scan(&from, &to, self.budget)? {
            let (Key::History(run), Row::History(ended)) = (&key, row) else { continue };
            deleted.add_run(group, &ended);
            if !self.purge_run_log(change, *run)?
                || !deleted_children::delete(change, (*run, &ended), &mut self.budget)?
            {
                return Ok(false);
            }
            // A kept run no longer counts in any node group.
            let ended_in = if kept_runs::remove(change, *run)? {
                None
            } else if let Some(group) = dead_queue::remove(change, *run, ended.ended)? {
                Some(group)
            } else {
                Some(self.index_removals.remove(change, (*run, ended.ended), group)?)
            };
            change.release_tree_of(*run)?;
            change.delete(key)?;
            if let Some(group) = ended_in {
                change.count(&group, |row| row.retained -= 1)?;
            }
        }
        let job_entry = RunId::of_whole(job);
        self.budget -= job_log::purge(change, job_entry, Position::MIN, Position::MAX, self.budget)?;
        // If the budget is used up, the next command removes any remaining rows.
        Ok(self.budget > 0)
    }

    /// Purges the log lines of a run, but not those of its job. Returns false if the budget is used up first.
    fn purge_run_log(&mut self, change: &mut Change<'_>, run: RunId) -> Result<bool, BaseError> {
        if run.is_whole() {
            // Lines about the job itself are purged together with the job.
            self.budget = self.budget.saturating_sub(1);
            return Ok(true);
        }
        if self.have_lines {
            self.budget -= job_log::purge(change, run, Position::MIN, Position::MAX, self.budget)?;
        }
        let is_done = self.budget > 0;
        self.budget = self.budget.saturating_sub(1);
        Ok(is_done)
    }
}

/// Moves a run that finished before this command to the dead-run table, unless it is there. `group` is its job's node group.
pub(crate) fn protect_finished(
    change: &mut Change<'_>,
    group: &NodeGroup,
    run: RunId,
    ended: Timestamp,
) -> Result<(), BaseError> {
    if change.indexes().dead_runs().group_of(ended, run).is_some() {
        return Ok(());
    }
    let ended_in = IndexRemovals::default().remove(change, (run, ended), group)?;
    change.put_untyped(Key::DeadRun(ended_in, ended, run), Row::DeadRun)
}

fn all_groups(change: &Change<'_>) -> Result<Vec<NodeGroup>, BaseError> {
    let (from, to) = (Key::first_group(), Key::Client(ClientId(Position::MIN)));
    let groups = change.scan(&from, &to, usize::MAX)?.into_iter();
    Ok(groups.filter_map(|(key, _)| if let Key::Group(group) = key { Some(group) } else { None }).collect())
}

/// Prefetches the rows that decide whether these jobs can be purged.
fn prefetch_jobs(change: &Change<'_>, jobs: &BTreeMap<JobId, u64>) -> Result<(), BaseError> {
    change.prefetch(jobs.keys().map(|job| Key::Job(*job)))?;
    let task_key = |job: &JobId| {
        let job = change.job(*job).transpose()?;
        Some(job.map(|job| Key::TaskKey(job.spec.node_group.clone(), job.spec.task_id.clone())))
    };
    let mut task_keys: Vec<Key> = jobs.keys().filter_map(task_key).collect::<Result<_, _>>()?;
    // The children of a workflow share its task id.
    task_keys.dedup();
    change.prefetch(task_keys.into_iter())
}

/// Purges a job if it has ended and has no runs left. `purged_number` is the number of a run that was just
/// purged.
fn purge_job_if_empty(
    change: &mut Change<'_>,
    id: JobId,
    purged_number: u64,
    may_have_lines: bool,
) -> Result<(), BaseError> {
    let Some(job) = change.job(id)? else { return Ok(()) };
    if !active::had_only_run(&job.head(), purged_number) {
        let runs = |number| Key::History(RunId { job: id, number });
        if active::is_active(change, id)? || !change.scan(&runs(0), &runs(u64::MAX), 1)?.is_empty() {
            return Ok(());
        }
    }
    if change.find_job(&job.spec.node_group, &job.spec.task_id)? == Some(id) {
        change.delete(Key::TaskKey(job.spec.node_group.clone(), job.spec.task_id.clone()))?;
    }
    end::unmark_end(change, id, &job)?;
    let job_entry = RunId::of_whole(id);
    let (from, to) = (Key::JobLog(job_entry, Position::MIN), Key::JobLog(job_entry, Position::MAX));
    if may_have_lines && !change.scan(&from, &to, 1)?.is_empty() {
        change.put_deleted(id, job.spec.node_group.clone())?;
    }
    remove_job_details(change, id, &job)?;
    change.delete(Key::Job(id))
}

/// Purges the rows that deleted or purged jobs left behind.
fn purge_deleted_jobs(change: &mut Change<'_>) -> Result<(), BaseError> {
    let (from, to) = (Key::Deleted(JobId(Position::MIN)), Key::Deleted(JobId(Position::MAX)));
    let mut purge = RunPurge { have_lines: true, ..RunPurge::new() };
    let mut deleted = DeletedJobs::default();
    for (key, row) in change.scan(&from, &to, EXPIRE_MAX)? {
        let (Key::Deleted(job), Row::Deleted(group)) = (&key, row) else { continue };
        if !purge.purge_deleted_job(change, *job, &group, &mut deleted)? {
            change.effect(Effect::MoreToExpire);
            break;
        }
        change.delete(key)?;
    }
    deleted.erase_quotes(change)?;
    purge.index_removals.finish(change)
}

fn purge_request_ids(change: &mut Change<'_>) -> Result<(), BaseError> {
    let first = RequestId::new(" ").expect("a single space is a valid request id");
    let cutoff = change.now() - change.limits().request_window;
    let (from, to) = (Key::RequestAge(Timestamp::ZERO, first.clone()), Key::RequestAge(cutoff, first));
    let old = change.scan(&from, &to, EXPIRE_MAX)?;
    if old.len() == EXPIRE_MAX {
        change.effect(Effect::MoreToExpire);
    }
    for (key, _) in old {
        if let Key::RequestAge(_, request) = &key {
            change.delete(Key::Request(request.clone()))?;
        }
        change.delete(key)?;
    }
    Ok(())
}

/// Resumes the sweep where the previous command stopped, so that any number of sessions in use cannot hide an
/// expired one.
fn purge_client_sessions(change: &mut Change<'_>) -> Result<(), BaseError> {
    let cutoff = change.now() - change.limits().client_kept;
    let (from, to) = (Key::Client(change.clients_swept()), Key::Client(ClientId(Position::MAX)));
    let seen = change.scan(&from, &to, EXPIRE_MAX)?;
    let mut budget = EXPIRE_MAX;
    for (key, row) in &seen {
        let (Key::Client(client), Row::Client(row)) = (key, row) else { continue };
        if row.last_used < cutoff && !purge_client(change, *client, &mut budget)? {
            change.effect(Effect::MoreToExpire);
            return change.sweep_clients_from(*client);
        }
    }
    match seen.last() {
        Some((Key::Client(last), _)) if seen.len() == EXPIRE_MAX => change.sweep_clients_from(*last),
        Some(_) | None => change.sweep_clients_from(ClientId::default()),
    }
}

/// Purges a client session. Returns false if the budget is used up before all its stored responses are
/// removed.
fn purge_client(change: &mut Change<'_>, client: ClientId, budget: &mut usize) -> Result<bool, BaseError> {
    let next = ClientId::from_u64(client.as_u64().saturating_add(1));
    let (from, to) = (Key::SessionReply(client, 0), Key::SessionReply(next, 0));
    let responses = change.scan(&from, &to, *budget)?;
    *budget -= responses.len();
    responses.into_iter().try_for_each(|(response, _)| change.delete(response))?;
    if *budget == 0 {
        return Ok(false);
    }
    *budget -= 1;
    change.delete(Key::Client(client))?;
    Ok(true)
}

fn purge_offline_trackers(change: &mut Change<'_>) -> Result<(), BaseError> {
    let cutoff = change.now() - change.limits().offline_kept;
    let old: Vec<_> = change.indexes().offline_before(cutoff).take(EXPIRE_MAX).cloned().collect();
    for (_, group, identity) in old {
        // Its runs that are out of contact need the row.
        if change
            .tracker(&group, &identity)?
            .is_some_and(|row| change.indexes().executing_on(row.session) > 0)
        {
            continue;
        }
        let labels = Key::TrackerLabels(group.clone(), identity.clone());
        if change.feature_level() >= WORKFLOWS && change.has(&labels)? {
            change.delete(labels)?;
        }
        change.delete(Key::Tracker(group, identity))?;
    }
    Ok(())
}

/// Purges expired feedback across all groups, oldest first.
fn purge_feedback(change: &mut Change<'_>) -> Result<(), BaseError> {
    let cutoff = change.now() - change.limits().feedback_kept;
    let old = change.indexes().feedback_before(cutoff).take(EXPIRE_MAX);
    let old: Vec<(NodeGroup, RunId)> = old.map(|(group, run)| (group.clone(), run)).collect();
    if old.len() == EXPIRE_MAX {
        change.effect(Effect::MoreToExpire);
    }
    for (group, run) in old {
        let Some(row) = change.feedback_row(&group, run)? else { continue };
        feedback::remove(change, &group, run, &row)?;
        change.count_feedback(&group, |counts| counts.expired += 1)?;
    }
    Ok(())
}

/// Purges expired rows of the time series. If there are too many rows, the oldest minutes across all series
/// are purged too.
fn purge_time_series(change: &mut Change<'_>) -> Result<(), BaseError> {
    let cutoff = minute_of(change.now() - change.limits().stats_kept);
    let too_many = change.stats_rows().saturating_sub(change.limits().stats_rows_max);
    let too_many = usize::try_from(too_many).unwrap_or(usize::MAX);
    let mut oldest = Vec::new();
    // Read unexpired rows only if there are too many, because this function runs often while runs are being
    // purged.
    let end = if too_many == 0 { cutoff } else { Timestamp::MAX };
    for (from, to) in Key::first_stats(Timestamp::ZERO).iter().zip(&Key::first_stats(end)) {
        let keys = change.scan(from, to, EXPIRE_MAX)?.into_iter().map(|(key, _)| key);
        oldest.extend(keys.filter_map(|key| key.stats_minute().map(|minute| (minute, key))));
    }
    oldest.sort();
    let is_old = |(at, (minute, _)): &(usize, (Timestamp, Key))| *at < too_many || *minute < cutoff;
    let old = oldest.into_iter().enumerate().take(EXPIRE_MAX).take_while(is_old);
    let mut purged = 0;
    for (_, (_, key)) in old {
        change.delete_stats(key)?;
        purged += 1;
    }
    if purged == EXPIRE_MAX {
        change.effect(Effect::MoreToExpire);
    }
    Ok(())
}

/// Purges alarms that recovered long ago. A full scan is cheap because each rule has a bounded number of
/// subjects.
fn purge_alarms(change: &mut Change<'_>) -> Result<(), BaseError> {
    let cutoff = change.now() - ALARM_RETENTION;
    let (from, to) = Key::alarms();
    let rows = change.scan(&from, &to, usize::MAX)?;
    let is_old = |row: &Row| match row {
        Row::Alarm(row) => row.recovered.is_some_and(|at| at < cutoff),
        _ => false,
    };
    let mut old = rows.into_iter().filter(|(_, row)| is_old(row)).take(EXPIRE_MAX);
    old.try_for_each(|(key, row)| match row {
        // A silence can hold a recovery back for longer than an alarm is retained.
        Row::Alarm(row) if row.owes_recovery() => alarm_queue::evict(change, key).map(drop),
        _ => change.delete(key),
    })
}

fn purge_silences(change: &mut Change<'_>) -> Result<(), BaseError> {
    let (from, to) = Key::silences();
    let now = change.now();
    let is_over = |row: &Row| matches!(row, Row::Silence(row) if row.until <= now);
    let rows = change.scan(&from, &to, usize::MAX)?;
    let over = rows.into_iter().filter(|(_, row)| is_over(row)).take(EXPIRE_MAX);
    over.map(|(key, _)| key).try_for_each(|key| change.delete(key))
}

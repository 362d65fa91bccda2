//! Predicts which of the selected ids a bulk retry would run again, for the `--dry-run` of a viewer, who may not ask for a plan.
//!
//! It mirrors the server's checks, using the run history.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use raftsman_client::{ClientError, JobClient};
use raftsman_protocol::{Reason, pb};

use super::super::common::output::print_stderr;

/// The number of job histories that are read concurrently, to hide the round trips.
const IN_FLIGHT_MAX: usize = 32;
/// Runs in one page: the most that the server searches for a job's last dead run.
const PAGE_SIZE: i32 = 256;

/// Why a bulk retry would not run an id again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SkipReason {
    Retried,
    Dismissed,
    Active,
    NoDeadRun,
    NotFound,
}

/// The facts about a run that decide whether it can be retried.
struct RunSummary {
    is_active: bool,
    is_dead: bool,
    /// Set if the run itself records a retry or a dismissal.
    resolved: Option<SkipReason>,
    /// It is a manual run, and was not cancelled before it started.
    is_rerun: bool,
}

/// A job's runs by number, from the newest back to the oldest one that is needed.
type History = BTreeMap<u64, RunSummary>;

/// Returns the ids that a retry would run again, in their order, and reports the number of the others on stderr.
pub(super) async fn retriable(client: &JobClient, ids: &[String]) -> Result<Vec<String>, ClientError> {
    let mut by_job: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for id in ids {
        by_job.entry(id.split_once('/').map_or(id.as_str(), |(job, _)| job)).or_default().push(id);
    }
    let of_jobs = stream::iter(by_job).map(|(job, ids)| skips(client, job, ids));
    let skipped: Vec<(&str, SkipReason)> = of_jobs.buffer_unordered(IN_FLIGHT_MAX).try_concat().await?;
    let mut counts: BTreeMap<SkipReason, usize> = BTreeMap::new();
    for (_, skip) in &skipped {
        *counts.entry(*skip).or_default() += 1;
    }
    for (skip, count) in counts {
        print_stderr(format_args!("{count} would not be retried: {}", skip.description()));
    }
    let skipped: BTreeSet<&str> = skipped.into_iter().map(|(id, _)| id).collect();
    Ok(ids.iter().filter(|id| !skipped.contains(id.as_str())).cloned().collect())
}

/// Returns the ids of one job that a retry would skip or reject, each with the reason.
async fn skips<'a>(
    client: &JobClient,
    job: &str,
    ids: Vec<&'a str>,
) -> Result<Vec<(&'a str, SkipReason)>, ClientError> {
    let oldest = ids.iter().filter_map(|id| run_number(id)).min();
    let read = async {
        let history = history(client, job, oldest).await?;
        // The job type matters only if one run can affect another.
        let is_one_shot = history.len() > 1
            && matches!(client.get(job).await?.job_type(), pb::JobType::RealTime | pb::JobType::TriggerTime);
        Ok::<_, ClientError>((history, is_one_shot))
    };
    let (history, is_one_shot) = match read.await {
        Err(error) if error.reason() == Some(Reason::JobNotFound) => {
            return Ok(ids.into_iter().map(|id| (id, SkipReason::NotFound)).collect());
        }
        read => read?,
    };
    let last_dead = history.iter().rev().find(|(_, run)| run.is_dead).map(|(number, _)| *number);
    let has_active_run = history.values().any(|run| run.is_active);
    let skip = |id: &str| {
        let Some(number) = run_number(id).or(last_dead) else { return Some(SkipReason::NoDeadRun) };
        let Some(run) = history.get(&number) else { return Some(SkipReason::NotFound) };
        let was_rerun = is_one_shot && history.get(&(number + 1)).is_some_and(|next| next.is_rerun);
        let is_active = run.is_active || is_one_shot && has_active_run;
        run.resolved.or(was_rerun.then_some(SkipReason::Retried)).or(is_active.then_some(SkipReason::Active))
    };
    Ok(ids.into_iter().filter_map(|id| Some((id, skip(id)?))).collect())
}

/// Reads one page, and further ones until the run `oldest` is reached.
async fn history(client: &JobClient, job: &str, oldest: Option<u64>) -> Result<History, ClientError> {
    let target = Some(pb::list_runs_request::Target::JobId(job.to_owned()));
    let mut request =
        pb::ListRunsRequest { target, newest_first: true, page_size: PAGE_SIZE, ..Default::default() };
    let mut history = History::new();
    loop {
        let page = client.list_runs(request.clone()).await?;
        history
            .extend(page.runs.iter().filter_map(|run| Some((run_number(&run.run_id)?, RunSummary::of(run)))));
        let is_reached = |oldest| history.keys().next().is_some_and(|first| *first <= oldest);
        if page.next_page_token.is_empty() || oldest.is_none_or(is_reached) {
            return Ok(history);
        }
        request.page_token = page.next_page_token;
    }
}

fn run_number(id: &str) -> Option<u64> {
    id.split_once('/')?.1.parse().ok()
}

impl RunSummary {
    fn of(run: &pb::Run) -> RunSummary {
        let is_active = run.end_time.is_none();
        let retried = (!run.retried_by.is_empty()).then_some(SkipReason::Retried);
        RunSummary {
            is_active,
            is_dead: run.state() == pb::RunState::Dead,
            resolved: retried.or(run.dismissed.then_some(SkipReason::Dismissed)),
            is_rerun: run.manual && (is_active || !run.attempts.is_empty()),
        }
    }
}

impl SkipReason {
    fn description(self) -> &'static str {
        match self {
            SkipReason::Retried => "already retried",
            SkipReason::Dismissed => "dismissed",
            SkipReason::Active => "the run or its one-shot job is still active",
            SkipReason::NoDeadRun => "the job has no dead run",
            SkipReason::NotFound => "no longer exists",
        }
    }
}

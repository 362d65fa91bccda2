//! Executes an import plan: submits the jobs, records each row's outcome, and writes the report.

use std::cell::Cell;
use std::path::Path;

use futures_util::StreamExt as _;
use indicatif::{ProgressBar, ProgressStyle};

use super::super::Global;
use super::super::connect::jobs;
use super::super::failure::{Failure, Outcome};
use super::super::output::say;
use super::deleted::{Attempt, Earlier, check_earlier};
use super::preview::preview;
use super::report::{Done, Report};
use crate::client::{ClientError, JobClient, JobRef};
use crate::domain::{Clock, SystemClock, Timestamp};
use crate::import::{Carried, Note, Reason};
use crate::wire::{self, pb};

/// The number of concurrent requests. The cluster batches them into a few log entries.
const IN_FLIGHT_MAX: usize = 64;
/// 9999-01-01, the due time of the placeholder for a suspended job.
const END_OF_TIME_MS: u64 = 253_370_764_800_000;
/// How often one job can be deleted and imported again within the 24 hours for which the cluster remembers a request.
const REIMPORTS_MAX: u32 = 100;

/// Submits the planned jobs, unless this is a dry run, and prints the report. Fails if any row was skipped or
/// no row was found.
pub(super) async fn carry_out(global: &Global, mut report: Report, path: Option<&Path>) -> Outcome {
    if report.is_dry_run() && !report.is_empty() {
        preview(global, &mut report).await;
    }
    let outcome =
        if report.is_dry_run() || report.is_empty() { Ok(()) } else { submit(global, &mut report).await };
    if let Some(path) = path {
        write(path, &report)?;
    }
    report.print(global)?;
    outcome?;
    if report.is_empty() {
        let origin = report.origin().name;
        return Err(anyhow::anyhow!(
            "no {origin} jobs were found in the files; export the rows of its job tables"
        )
        .into());
    }
    match report.left() {
        0 => Ok(()),
        left => Err(anyhow::anyhow!("{left} rows were not imported; see the report for the reasons").into()),
    }
}

fn write(path: &Path, report: &Report) -> Outcome {
    let text = serde_json::to_string_pretty(&report.json()).expect("a JSON value can be serialized") + "\n";
    let told = |error| Failure::usage("--report", format!("{}: {error}", path.display()));
    std::fs::write(path, text).map_err(told)?;
    say(format!("report written to {}", path.display()));
    Ok(())
}

/// Submits the planned jobs concurrently. After a connection error no new submits start, but those in flight
/// are awaited so that the report includes them.
async fn submit(global: &Global, report: &mut Report) -> Outcome {
    let client = &global.connect.client().await?;
    let carried = report.carried();
    let bar = bar(carried.len());
    let (gone, from) = (&Cell::new(false), report.origin().name);
    let mut answers = futures_util::stream::iter(carried)
        .map(|(at, carried)| async move {
            if gone.get() { None } else { Some((at, one(client, &carried, from).await)) }
        })
        .buffer_unordered(IN_FLIGHT_MAX);
    let mut failed = None;
    while let Some(answer) = answers.next().await {
        bar.inc(1);
        match answer {
            Some((at, Ok(done))) => report.done(at, done),
            Some((_, Err(error))) => {
                gone.set(true);
                failed.get_or_insert(error);
            }
            None => {}
        }
    }
    bar.finish_and_clear();
    failed.map_or(Ok(()), |error| Err(error.into()))
}

/// Creates a progress bar on stderr. It is hidden if stderr is not a terminal.
fn bar(rows: usize) -> ProgressBar {
    let style = ProgressStyle::with_template("{bar:40} {pos}/{len} jobs  {per_sec}  {eta} left")
        .expect("the template is valid");
    ProgressBar::new(rows as u64).with_style(style)
}

/// The result of one submit.
enum Submitted {
    /// The job was accepted. `replayed` means that this is the stored response to an earlier import.
    Taken {
        job_id: String,
        replayed: bool,
    },
    /// An active job has the same task id.
    Exists {
        job_id: String,
    },
    /// The request id was used before with different content.
    Otherwise,
    /// The request is remembered, but its job was deleted since.
    Deleted,
    /// The request is remembered and its job is missing, for an unknown reason.
    Missing,
    Refused(Note),
}

/// Imports one job. An error means that the cluster was unavailable.
async fn one(client: &JobClient, carried: &Carried, from: &str) -> Result<Done, ClientError> {
    let job = carried.at(SystemClock.wall());
    // The cluster replays its first response to a request id, so each import after a deletion needs another id. The ids
    // form a fixed sequence, which keeps a repeated import idempotent.
    let later_ids = (1..=REIMPORTS_MAX).map(|number| format!("{}-again{number}", carried.request_id));
    for (deletions, request_id) in std::iter::once(carried.request_id.clone()).chain(later_ids).enumerate() {
        let attempt = Attempt { job: &job, deletions };
        let said = match carried.suspended {
            true => suspended(client, attempt, &request_id, from).await?,
            false => submitted_unless_deleted(client, job.clone(), request_id, attempt).await?,
        };
        return Ok(match said {
            Submitted::Deleted => continue,
            Submitted::Missing => Done::Missing,
            Submitted::Taken { job_id, replayed: false } => Done::Imported { job_id },
            Submitted::Taken { job_id, replayed: true } | Submitted::Exists { job_id } => {
                Done::There { job_id, note: None }
            }
            Submitted::Otherwise => {
                let told = "an earlier import used the same request id with different content";
                Done::There { job_id: String::new(), note: Some(Note::new(Reason::ImportedOtherwise, told)) }
            }
            Submitted::Refused(note) => Done::Refused(note),
        });
    }
    let problem =
        format!("the job was imported and deleted {REIMPORTS_MAX} times within 24 hours; try again tomorrow");
    Ok(Done::Refused(Note::new(Reason::ClusterRefused, problem)))
}

/// Imports a suspended job without letting it run. A placeholder that is due in the year 9999 is submitted,
/// suspended, and then replaced by the real job, which stays suspended. Each step is idempotent, so an
/// interrupted import resumes.
async fn suspended(
    client: &JobClient,
    attempt: Attempt<'_>,
    request_id: &str,
    from: &str,
) -> Result<Submitted, ClientError> {
    let never = pb::job::Schedule::TriggerTime(wire::timestamp(Timestamp::from_millis(END_OF_TIME_MS)));
    let stand_in = pb::Job { schedule: Some(never), ..attempt.job.clone() };
    let job_id = match submitted_unless_deleted(client, stand_in, format!("{request_id}-1"), attempt).await? {
        Submitted::Taken { job_id, .. } => job_id,
        other => return Ok(other),
    };
    let request = pb::SuspendRequest {
        target: Some(pb::suspend_request::Target::JobId(job_id)),
        reason: format!("it was suspended in {from}"),
        idempotency: idempotency(format!("{request_id}-2")),
        ..pb::SuspendRequest::default()
    };
    client.call(request, async |via, request| jobs(via).suspend(request).await).await?;
    let job = pb::Job { on_conflict: pb::OnConflict::Replace.into(), ..attempt.job.clone() };
    submitted(client, job, request_id.to_owned()).await
}

/// Submits `request`. If the response refers to an earlier import, checks that the imported job still exists.
async fn submitted_unless_deleted(
    client: &JobClient,
    request: pb::Job,
    request_id: String,
    attempt: Attempt<'_>,
) -> Result<Submitted, ClientError> {
    let said = submitted(client, request, request_id).await?;
    let earlier = match &said {
        Submitted::Taken { job_id, replayed: true } | Submitted::Exists { job_id } => {
            JobRef::Id(job_id.clone())
        }
        Submitted::Otherwise => JobRef::task(&attempt.job.node_group, attempt.job.task_id.clone()),
        Submitted::Taken { .. } | Submitted::Deleted | Submitted::Missing | Submitted::Refused(_) => {
            return Ok(said);
        }
    };
    Ok(match check_earlier(client, earlier, attempt).await? {
        Earlier::Deleted => Submitted::Deleted,
        Earlier::NotDeleted => said,
        Earlier::Unknown => Submitted::Missing,
    })
}

async fn submitted(client: &JobClient, job: pb::Job, request_id: String) -> Result<Submitted, ClientError> {
    let request = pb::SubmitRequest { jobs: vec![job], idempotency: idempotency(request_id) };
    let answer = match client.call(request, async |via, request| jobs(via).submit(request).await).await {
        Ok(answer) => answer,
        Err(ClientError::Refused(fault)) if fault.reason == wire::Reason::IdempotencyMismatch => {
            return Ok(Submitted::Otherwise);
        }
        Err(ClientError::Refused(fault)) => return Ok(refused(fault.reason.as_str(), &fault.message, &[])),
        Err(error) => return Err(error),
    };
    let replayed = answer.committed.is_some_and(|committed| committed.replayed);
    let result = answer.results.into_iter().next().unwrap_or_default();
    if let Some(refusal) = &result.refusal {
        return Ok(refused(&refusal.reason, &refusal.message, &refusal.violations));
    }
    let job_id = result.job_id.clone();
    Ok(match result.outcome() {
        pb::SubmitOutcome::Exists => Submitted::Exists { job_id },
        _ => Submitted::Taken { job_id, replayed },
    })
}

fn idempotency(request_id: String) -> Option<pb::Idempotency> {
    Some(pb::Idempotency { request_id, ..pb::Idempotency::default() })
}

fn refused(reason: &str, message: &str, violations: &[pb::FieldViolation]) -> Submitted {
    let fields: Vec<String> =
        violations.iter().map(|wrong| format!("{}: {}", wrong.field, wrong.problem)).collect();
    let message = if fields.is_empty() { message.to_owned() } else { fields.join("; ") };
    Submitted::Refused(Note::new(Reason::ClusterRefused, format!("{reason}: {message}")))
}

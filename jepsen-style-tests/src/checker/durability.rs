//! Rule B1: every job whose submit was acknowledged is in the log and can be read at the end. No job exists
//! that was not submitted, or whose submit definitely failed.

use std::collections::{BTreeMap, BTreeSet};

use super::operation::{ObservedJob, Operation, OperationResult, Outcome};
use super::reply::SubmitResult;
use super::values::Id;
use super::{Analysis, Finding};

/// The label of a count that `jst coverage` reports.
pub(crate) const ACKNOWLEDGED_SUBMITS: &str = "acknowledged submits";

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let last_reads = last_reads(analysis);
    let mut attempted: BTreeSet<String> = BTreeSet::new();
    for operation in &analysis.operations {
        if !operation.f.starts_with("submit") || operation.outcome == Outcome::Fail {
            continue;
        }
        attempted.extend(operation.task_ids());
        let (Outcome::Ok, OperationResult::Submitted(results)) = (operation.outcome, &operation.result)
        else {
            continue;
        };
        let tasks = operation.task_ids();
        if tasks.len() != results.len() {
            finding.violation(format!(
                "{} submitted {} jobs but received {} results",
                operation.req,
                tasks.len(),
                results.len()
            ));
            continue;
        }
        for (task, result) in tasks.iter().zip(results) {
            acknowledged(analysis, &mut finding, &last_reads, operation, task, result);
        }
    }
    check_final_lists(analysis, &mut finding);
    check_unsubmitted_jobs(analysis, &mut finding, &attempted);
    finding
}

/// Checks the unfiltered lists that were read after healing. Each must contain every job that was
/// acknowledged before its first page was requested.
fn check_final_lists(analysis: &Analysis<'_>, finding: &mut Finding) {
    let healed = analysis.evidence.info.healed_ns;
    let mut open: BTreeMap<String, (u64, BTreeSet<Id>)> = BTreeMap::new();
    for read in analysis.operations.iter().filter(|read| read.invoked >= healed && !read.is_stale_read()) {
        let OperationResult::Listed(page) = &read.result else { continue };
        let arguments =
            |name: &str| read.arguments.get(name).and_then(serde_json::Value::as_str).unwrap_or_default();
        let states = read.arguments.get("states").and_then(serde_json::Value::as_array);
        let filters = ["kind", "task_id_prefix", "job_type"].iter().any(|name| !arguments(name).is_empty());
        if filters || states.is_some_and(|states| !states.is_empty()) {
            continue;
        }
        let token = arguments("page_token");
        let begun = match token.is_empty() {
            true => Some((read.invoked, BTreeSet::new())),
            false => open.remove(token),
        };
        let Some((begun, mut listed)) = begun else { continue };
        listed.extend(page.jobs.iter().map(|job| job.id));
        if !page.next.is_empty() {
            open.insert(page.next.clone(), (begun, listed));
            continue;
        }
        finding.count("unfiltered lists", 1);
        for (id, req) in acknowledged_before(analysis, begun) {
            let deleted = analysis.trace.jobs.get(&id).is_some_and(|job| job.deleted.is_some());
            if !listed.contains(&id) && !deleted {
                finding.violation(format!(
                    "{req}: {id} was acknowledged but is missing from the list {}",
                    read.req
                ));
            }
        }
    }
}

fn acknowledged_before<'a>(analysis: &'a Analysis<'_>, t: u64) -> impl Iterator<Item = (Id, &'a str)> {
    let ended =
        analysis.operations.iter().filter(move |operation| operation.ended.is_some_and(|ended| ended < t));
    ended.flat_map(|operation| {
        let results = match &operation.result {
            OperationResult::Submitted(results) => results.as_slice(),
            _ => &[],
        };
        let accepted = results.iter().filter(|result| matches!(result, SubmitResult::Accepted(_)));
        accepted.filter_map(|result| Some((result.job()?, operation.req.as_str())))
    })
}

fn acknowledged(
    analysis: &Analysis<'_>,
    finding: &mut Finding,
    last_reads: &BTreeMap<Id, (u64, Option<&ObservedJob>)>,
    operation: &Operation,
    task: &str,
    result: &SubmitResult,
) {
    let Some(id) = result.job() else { return };
    finding.checked(1);
    finding.count(ACKNOWLEDGED_SUBMITS, 1);
    let logged = analysis.trace.jobs.get(&id);
    match logged {
        None if analysis.log.gaps().is_empty() && analysis.log.unreadable.is_empty() => {
            finding.violation(format!(
                "{}: {task} was acknowledged as {id}, which is not in the log",
                operation.req
            ));
        }
        Some(job) if job.spec().task_id != task => finding.violation(format!(
            "{}: {task} was acknowledged as {id}, which is {} in the log",
            operation.req,
            job.spec().task_id
        )),
        _ => {}
    }
    match last_reads.get(&id) {
        _ if logged.is_some_and(|job| job.deleted.is_some()) => finding.count("deleted later", 1),
        Some((_, Some(_))) => finding.count("read at the end", 1),
        Some((t, None)) => finding.violation(format!(
            "{}: {task} was acknowledged as {id} but was not found at {}",
            operation.req,
            analysis.when(*t)
        )),
        None => {
            finding.count("found only in the log, not read at the end", 1);
            if logged.is_none() {
                finding.doubt(format!("{}: {id} is neither in the log nor read at the end", operation.req));
            }
        }
    }
}

/// Returns the last read of each job after all faults were healed.
fn last_reads<'a>(analysis: &'a Analysis<'_>) -> BTreeMap<Id, (u64, Option<&'a ObservedJob>)> {
    let mut last = BTreeMap::new();
    let healed = analysis.evidence.info.healed_ns;
    for read in analysis.operations.iter().filter(|read| read.invoked >= healed && !read.is_stale_read()) {
        let t = read.ended.unwrap_or(read.invoked);
        match &read.result {
            OperationResult::Got(Some(job)) => {
                last.insert(job.id, (t, Some(job)));
            }
            OperationResult::Listed(page) => {
                last.extend(page.jobs.iter().map(|job| (job.id, (t, Some(job)))));
            }
            OperationResult::Got(None) => {
                let arguments = read.arguments.get("job_id").and_then(serde_json::Value::as_str);
                if let Some(id) = arguments.and_then(|id| id.parse().ok()) {
                    last.insert(id, (t, None));
                }
            }
            _ => {}
        }
    }
    last
}

fn check_unsubmitted_jobs(analysis: &Analysis<'_>, finding: &mut Finding, attempted: &BTreeSet<String>) {
    for (id, job) in &analysis.trace.jobs {
        let task = &job.revisions[0].2.task_id;
        if !attempted.contains(task) {
            finding
                .violation(format!("{id} ({task}) is in the log, but it was not submitted or was rejected"));
        }
    }
}

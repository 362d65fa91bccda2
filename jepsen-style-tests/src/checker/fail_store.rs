//! Rule F2: a submission that a JobClient reported as accepted or saved reaches the cluster exactly once,
//! despite any crash of the JobTrackers or the client. A submission without a result reaches it at most once.
//! If one submission to a FailStore starts after another has returned, it is later in the log.

use std::collections::BTreeMap;

use super::analysis::Analysis;
use super::finding::Finding;
use super::values::Id;
use crate::history::format::{Save, SaveEvent};

/// One submission, with its start time and its result.
#[derive(Debug)]
struct Submission<'a> {
    invoked: u64,
    completion: Option<&'a Save>,
}

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    if analysis.evidence.saves.is_empty() {
        return finding;
    }
    let mut jobs_of: BTreeMap<&str, Vec<Id>> = BTreeMap::new();
    for (id, job) in &analysis.trace.jobs {
        jobs_of.entry(job.revisions[0].2.task_id.as_str()).or_default().push(*id);
    }
    let complete = analysis.log.gaps().is_empty() && analysis.log.unreadable.is_empty();
    let mut clients: BTreeMap<&str, Vec<(Submission<'_>, Id)>> = BTreeMap::new();
    for ((client, task), submission) in submissions(analysis) {
        let jobs = jobs_of.get(task).map_or(&[][..], Vec::as_slice);
        let acknowledged = submission.completion.filter(|result| result.ev != SaveEvent::Failed);
        finding.checked(1);
        finding.count(outcome_name(&submission), 1);
        match (jobs, acknowledged) {
            ([id], _) => clients.entry(client).or_default().push((submission, *id)),
            ([], Some(result)) => {
                let text = format!(
                    "{client}: the submit of {task} returned {:?} at {}, but the job is not in the log",
                    result.ev,
                    analysis.when(result.t)
                );
                if complete { finding.violation(text) } else { finding.doubt(text) }
            }
            ([], None) => finding.count("unacknowledged and not in the log", 1),
            (several, _) => finding
                .violation(format!("{client}: {task} is in the log {} times: {several:?}", several.len())),
        }
    }
    if !analysis.evidence.saves.iter().any(|save| save.ev == SaveEvent::Saved) {
        finding.doubt("nothing was saved: the JobTrackers were never unavailable for long enough");
    }
    clients
        .into_iter()
        .for_each(|(client, submissions)| check_order(analysis, &mut finding, client, submissions));
    finding
}

fn outcome_name(submission: &Submission<'_>) -> &'static str {
    match submission.completion.map(|result| result.ev) {
        Some(SaveEvent::Committed) => "accepted",
        Some(SaveEvent::Saved) => "saved",
        Some(SaveEvent::Failed) => "failed",
        Some(SaveEvent::Invoke) | None => "without a result",
    }
}

fn submissions<'a>(analysis: &'a Analysis<'_>) -> BTreeMap<(&'a str, &'a str), Submission<'a>> {
    let mut all: BTreeMap<(&str, &str), Submission<'_>> = BTreeMap::new();
    for save in &analysis.evidence.saves {
        let of = (save.client.as_str(), save.task.as_str());
        match save.ev {
            SaveEvent::Invoke => drop(all.insert(of, Submission { invoked: save.t, completion: None })),
            SaveEvent::Committed | SaveEvent::Saved | SaveEvent::Failed => {
                if let Some(submission) = all.get_mut(&of) {
                    submission.completion = Some(save);
                }
            }
        }
    }
    all
}

/// Checks that a submission that started after another one returned is later in the log.
fn check_order(
    analysis: &Analysis<'_>,
    finding: &mut Finding,
    client: &str,
    mut all: Vec<(Submission<'_>, Id)>,
) {
    all.sort_by_key(|(submission, _)| submission.invoked);
    let mut completion: Vec<(u64, Id, &str)> = all
        .iter()
        .filter_map(|(submission, id)| {
            let result = submission.completion.filter(|result| result.ev != SaveEvent::Failed)?;
            Some((result.t, *id, result.task.as_str()))
        })
        .collect();
    completion.sort_unstable();
    let (mut next, mut latest) = (0, None::<(Id, &str)>);
    for (submission, id) in &all {
        while let Some((_, before, task)) = completion.get(next).filter(|(t, ..)| *t < submission.invoked) {
            latest = latest.max(Some((*before, *task)));
            next += 1;
        }
        if let Some((before, task)) = latest.filter(|(before, _)| before > id) {
            finding.violation(format!(
                "{client}: {task} was acknowledged before {id} was submitted at {}, but has the later \
                 id {before}",
                analysis.when(submission.invoked)
            ));
        }
    }
}

//! Rule Q1: a read returns the job as the model has it at the read's index. A list returns exactly the jobs
//! that match all its filters, page by page in id order. A stale read matches the index that it reports, and
//! that index never decreases on a JobTracker unless a fault affected the node in between.

use std::collections::BTreeMap;

use serde_json::Value;

use super::analysis::Analysis;
use super::finding::Finding;
use super::model::Model;
use super::operation::{ObservedJob, Operation, OperationResult, Page};
use super::reply::FinalState;
use super::values::Id;

/// The results so far of comparing reads with the model.
#[derive(Debug, Default)]
pub(crate) struct ReadComparison {
    pub(crate) gets: usize,
    pub(crate) pages: usize,
    pub(crate) filtered_pages: usize,
    pub(crate) jobs_listed: usize,
    pub(crate) wrong: Vec<String>,
    /// Maps each page token to the id after which its page starts.
    tokens: BTreeMap<String, Id>,
}

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let reads = &analysis.replay.reads;
    finding.checked(reads.gets + reads.pages);
    finding.count("jobs read", reads.gets);
    finding.count("pages listed", reads.pages);
    finding.count("of them with filters", reads.filtered_pages);
    finding.count("jobs listed", reads.jobs_listed);
    reads.wrong.iter().for_each(|wrong| finding.violation(wrong.clone()));
    monotonic(analysis, &mut finding);
    finding
}

/// Checks that the index of stale reads never decreases on a JobTracker that no fault affected.
fn monotonic(analysis: &Analysis<'_>, finding: &mut Finding) {
    for node in &analysis.evidence.info.nodes {
        let stale = analysis.operations.iter().filter(|read| read.is_read() && read.is_stale_read());
        let of_node = stale.filter(|read| read.node.as_ref() == Some(node));
        let mut ended: Vec<(u64, u64, u64, &str)> = of_node
            .filter_map(|read| Some((read.ended?, read.invoked, read.rdx?, read.req.as_str())))
            .collect();
        ended.sort_unstable();
        for pair in ended.windows(2) {
            let [(before, _, seen, first), (after, invoked, shown, second)] = *pair else { continue };
            let mut faults = analysis.faults.iter();
            let restarted = faults.any(|fault| fault.hits(node) && fault.overlaps(before, after));
            if invoked < before || restarted {
                continue;
            }
            finding.checked(1);
            finding.count("pairs of consecutive stale reads", 1);
            if shown < seen {
                finding.violation(format!(
                    "{second} through {node} reported index {shown} after {first} had reported {seen}"
                ));
            }
        }
    }
}

impl ReadComparison {
    /// Collects all page tokens in advance, because a token may be used before the replay reaches the page
    /// that returned it.
    pub(crate) fn of(operations: &[Operation]) -> ReadComparison {
        let pages = operations.iter().filter_map(|operation| match &operation.result {
            OperationResult::Listed(page) if !page.next.is_empty() => {
                Some((page.next.clone(), page.jobs.last()?.id))
            }
            _ => None,
        });
        ReadComparison { tokens: pages.collect(), ..ReadComparison::default() }
    }

    /// Compares a read with the model, which must be at the read's index.
    pub(crate) fn compare(&mut self, model: &Model, read: &Operation) {
        let wrong = match &read.result {
            OperationResult::Got(seen) => {
                self.gets += 1;
                compare_get(model, read, seen.as_ref())
            }
            OperationResult::Listed(page) => {
                self.pages += 1;
                self.jobs_listed += page.jobs.len();
                self.listed(model, read, page)
            }
            _ => None,
        };
        let message =
            wrong.map(|problem| format!("{} ({}) at index {:?}: {problem}", read.req, read.f, read.rdx));
        self.wrong.extend(message);
    }

    fn listed(&mut self, model: &Model, read: &Operation, page: &Page) -> Option<String> {
        let filter = Filter::of(&read.arguments);
        self.filtered_pages += usize::from(filter.is_selective());
        let token = read.arguments.get("page_token").and_then(Value::as_str).unwrap_or_default();
        let from = if token.is_empty() { Id(0) } else { *self.tokens.get(token)? };
        let to = page.jobs.last().map_or(Id(0), |job| job.id);
        let to = if page.next.is_empty() { Id(u64::MAX) } else { to };
        let mut shown = BTreeMap::new();
        for seen in &page.jobs {
            if shown.insert(seen.id, seen).is_some() {
                return Some(format!("{} appears twice on one page", seen.id));
            }
            if seen.id <= from {
                return Some(format!("{} appears on a page that starts after {from}", seen.id));
            }
            let wrong = compare_job(model, seen);
            if wrong.is_some() {
                return wrong;
            }
        }
        for (id, job) in model.jobs.range(from..).filter(|(id, _)| **id > from && **id <= to) {
            let listed = shown.contains_key(id);
            match filter.matches(model, *id, &job.spec) {
                Some(true) if !listed => return Some(format!("{id} matches but was not listed")),
                Some(false) if listed => return Some(format!("{id} was listed but does not match")),
                _ => {}
            }
        }
        None
    }
}

fn compare_get(model: &Model, read: &Operation, seen: Option<&ObservedJob>) -> Option<String> {
    let Some(seen) = seen else {
        let arguments = read.arguments.get("job_id").and_then(Value::as_str);
        let known = arguments.and_then(|id| id.parse().ok()).filter(|id| model.jobs.contains_key(id));
        return known.map(|id: Id| format!("{id} exists but was not found"));
    };
    compare_job(model, seen)
}

/// Describes how a job that was read differs from the model, if it does.
fn compare_job(model: &Model, seen: &ObservedJob) -> Option<String> {
    let Some(job) = model.jobs.get(&seen.id) else {
        return Some(format!("{} was returned but does not exist", seen.id));
    };
    let state = model.shown_state(seen.id)?;
    let shown = seen.name();
    // A finished job shows the state of one of its runs, and the protocol does not specify which.
    let both_ended = FinalState::from_name(state).is_some() && FinalState::from_name(&shown).is_some();
    let open = shown.is_empty() || (both_ended && job.spec.is_periodic());
    (shown != state && !open).then(|| format!("{} was returned as {shown} but is {state}", seen.id))
}

struct Filter<'a> {
    node_group: &'a str,
    kind: &'a str,
    prefix: &'a str,
    job_type: &'a str,
    states: Vec<String>,
}

impl Filter<'_> {
    fn of(arguments: &Value) -> Filter<'_> {
        let text = |name: &str| arguments.get(name).and_then(Value::as_str).unwrap_or_default();
        let states = arguments.get("states").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
        let states = states.iter().filter_map(Value::as_str);
        Filter {
            node_group: text("node_group"),
            kind: text("kind"),
            prefix: text("task_id_prefix"),
            states: states.map(|state| state.to_ascii_lowercase()).collect(),
            job_type: text("job_type"),
        }
    }

    fn is_selective(&self) -> bool {
        let texts = [self.kind, self.prefix, self.job_type];
        texts.iter().any(|text| !text.is_empty()) || !self.states.is_empty()
    }

    /// Returns `None` if the protocol does not specify which state the job shows.
    fn matches(&self, model: &Model, id: Id, spec: &super::command::Spec) -> Option<bool> {
        let names = (self.node_group.is_empty() || self.node_group == spec.node_group)
            && (self.kind.is_empty() || self.kind == spec.kind)
            && (self.job_type.is_empty() || self.job_type.eq_ignore_ascii_case(spec.job_type.name()))
            && spec.task_id.starts_with(self.prefix);
        if !names || self.states.is_empty() {
            return Some(names);
        }
        let state = model.shown_state(id)?;
        if spec.is_periodic() && FinalState::from_name(state).is_some() {
            return None;
        }
        Some(self.states.iter().any(|wanted| wanted == state))
    }
}

//! Rule A3: the operations on each job are linearizable. The rule uses only the clients' history, so it does
//! not depend on a correct log. For each job it searches for an order of operations that respects real time
//! and explains every result, allowing for the cluster's own transitions in between.
//!
//! The search uses just-in-time linearization (Lowe, 2017): an operation is forced to take effect only when
//! its response arrives.

mod job_state;

use std::collections::{BTreeMap, BTreeSet};

use super::analysis::Analysis;
use super::finding::Finding;
use super::operation::{Operation, OperationResult, Outcome};
use super::values::seconds;
use job_state::{KeyState, Op};

/// The maximum number of configurations that are explored per response. Beyond it, the job's verdict is
/// unknown.
const CONFIGURATIONS_MAX: usize = 200_000;
/// The maximum number of concurrent operations on one job, including those whose outcome stays unknown.
const OPEN_MAX: usize = 60;

/// The part of an operation that concerns one job.
#[derive(Clone, Debug)]
struct Call {
    req: String,
    invoked: u64,
    /// `None` if no response arrived.
    ended: Option<u64>,
    op: Op,
}

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    for (job, calls) in calls(analysis, &mut finding) {
        finding.checked(1);
        finding.count("jobs", 1);
        finding.count("operations", calls.len());
        match search(&calls) {
            SearchResult::Linearizable => {}
            SearchResult::None { stuck_at } => {
                finding.violation(explain(&job, &calls, stuck_at, analysis.evidence.info.started_ns));
            }
            SearchResult::TooComplex => finding.doubt(format!("{job}: too many orders to search")),
        }
    }
    finding
}

fn calls(analysis: &Analysis<'_>, finding: &mut Finding) -> BTreeMap<String, Vec<Call>> {
    let mut all: BTreeMap<String, Vec<Call>> = BTreeMap::new();
    let mut unsupported = BTreeSet::new();
    for operation in &analysis.operations {
        if operation.outcome == Outcome::Fail || operation.is_stale_read() {
            continue;
        }
        let tasks = operation.task_ids();
        for (i, task) in tasks.iter().enumerate() {
            match Op::of(operation, i) {
                Some(op) => all.entry(task.clone()).or_default().push(call(operation, op)),
                // These actions are not modelled here: a manual run revives a finished job, and a delete
                // erases it.
                None if ["retry", "suspend", "resume", "trigger", "delete"]
                    .contains(&operation.f.as_str()) =>
                {
                    unsupported.insert(task.clone());
                }
                None => {}
            }
        }
    }
    finding.count("jobs with manual actions, not checked", unsupported.len());
    all.retain(|task, _| !unsupported.contains(task));
    all
}

fn call(operation: &Operation, op: Op) -> Call {
    let ended = operation
        .ended
        .filter(|_| !matches!(operation.result, OperationResult::None | OperationResult::Unreadable(_)));
    Call { req: operation.req.clone(), invoked: operation.invoked, ended, op }
}

/// The result of the search for a linearization.
#[derive(Debug, PartialEq)]
enum SearchResult {
    Linearizable,
    /// No order explains the response of this call.
    None {
        stuck_at: usize,
    },
    TooComplex,
}

/// A possible state, and which of the open operations have taken effect in it.
type Configuration = (KeyState, u64);

fn search(calls: &[Call]) -> SearchResult {
    let mut edges: Vec<(u64, bool, usize)> = Vec::new();
    // Without a submit, a call that has no response cannot have had an effect. Each would still double the search.
    let may_exist = calls.iter().any(|call| matches!(call.op, Op::Submit { .. }));
    for (i, call) in calls.iter().enumerate().filter(|(_, call)| may_exist || call.ended.is_some()) {
        edges.push((call.invoked, false, i));
        edges.extend(call.ended.map(|ended| (ended, true, i)));
    }
    edges.sort_unstable();
    let mut slots: Vec<Option<usize>> = vec![None; OPEN_MAX];
    let mut configurations: BTreeSet<Configuration> = BTreeSet::from([(KeyState::default(), 0)]);
    for (_, is_response, i) in edges {
        if !is_response {
            let Some(slot) = slots.iter().position(Option::is_none) else { return SearchResult::TooComplex };
            slots[slot] = Some(i);
            continue;
        }
        let slot =
            slots.iter().position(|open| *open == Some(i)).expect("an invocation precedes its response");
        match linearize_slot(&configurations, slot, &slots, calls) {
            None => return SearchResult::TooComplex,
            Some(next) if next.is_empty() => return SearchResult::None { stuck_at: i },
            Some(next) => configurations = next,
        }
        slots[slot] = None;
    }
    SearchResult::Linearizable
}

/// All configurations in which the operation of this slot has taken effect.
fn linearize_slot(
    configurations: &BTreeSet<Configuration>,
    slot: usize,
    slots: &[Option<usize>],
    calls: &[Call],
) -> Option<BTreeSet<Configuration>> {
    let bit = 1 << slot;
    let mut seen = configurations.clone();
    let mut work: Vec<Configuration> = configurations.iter().copied().collect();
    let mut taken = BTreeSet::new();
    while let Some((state, effective)) = work.pop() {
        if effective & bit != 0 {
            taken.insert((state, effective & !bit));
            continue;
        }
        let open = slots.iter().enumerate().filter(|(slot, _)| effective & (1 << slot) == 0);
        let mut next: Vec<Configuration> =
            state.steps().into_iter().map(|state| (state, effective)).collect();
        for (slot, i) in open.filter_map(|(slot, i)| Some((slot, (*i)?))) {
            let after = state.after(&calls[i].op);
            next.extend(after.into_iter().map(|state| (state, effective | 1 << slot)));
        }
        work.extend(next.into_iter().filter(|configuration| seen.insert(*configuration)));
        if seen.len() > CONFIGURATIONS_MAX {
            return None;
        }
    }
    Some(taken)
}

fn explain(job: &str, calls: &[Call], stuck_at: usize, start_ns: u64) -> String {
    let stuck = &calls[stuck_at];
    let until = stuck.ended.unwrap_or(u64::MAX);
    let mut before: Vec<&Call> = calls.iter().filter(|call| call.invoked <= until).collect();
    before.sort_by_key(|call| call.invoked);
    let descriptions: Vec<String> = before
        .iter()
        .map(|call| {
            let end = call.ended.map_or("?".into(), |ended| seconds(ended, start_ns));
            format!("{} [{} .. {end}] {:?}", call.req, seconds(call.invoked, start_ns), call.op)
        })
        .collect();
    format!(
        "{job}: no order of these operations explains the response to {}: {}",
        stuck.req,
        descriptions.join("; ")
    )
}

#[cfg(test)]
mod tests {
    use super::job_state::ObservedState;
    use super::*;
    use crate::checker::reply::{CancelResult, FinalState, SubmitResult};
    use crate::checker::values::Id;

    const JOB: Id = Id::new(3, 0);

    fn call(invoked: u64, ended: impl Into<Option<u64>>, op: Op) -> Call {
        Call { req: format!("r{invoked}"), invoked, ended: ended.into(), op }
    }

    fn submit() -> Op {
        Op::Submit { periodic: false, replaces: false, result: Some(SubmitResult::Accepted(JOB)) }
    }

    fn cancel(result: CancelResult) -> Op {
        Op::Cancel { result: Some(result) }
    }

    fn finished(final_state: FinalState) -> Op {
        cancel(CancelResult::AlreadyFinished { job: JOB, final_state })
    }

    #[test]
    fn linearizable_histories_are_accepted() {
        let calls = [
            call(0, 10, submit()),
            call(20, 40, cancel(CancelResult::CancelRequested(JOB))),
            call(25, 50, finished(FinalState::Succeeded)),
            call(60, 70, Op::Get { seen: Some(ObservedState::Ended(JOB, FinalState::Succeeded)) }),
        ];
        assert_eq!(search(&calls), SearchResult::Linearizable);
        // A submit without a response may or may not have taken effect.
        let lost = Op::Submit { periodic: false, replaces: false, result: None };
        let seen = call(30, 40, cancel(CancelResult::Cancelled(JOB)));
        assert_eq!(search(&[call(0, None, lost.clone()), seen]), SearchResult::Linearizable);
        assert_eq!(
            search(&[call(0, None, lost), call(30, 40, cancel(CancelResult::NotFound))]),
            SearchResult::Linearizable
        );
    }

    #[test]
    fn a_submit_takes_the_key_of_a_stopping_job_and_waits_for_it() {
        let next = Id::new(9, 0);
        let again =
            Op::Submit { periodic: false, replaces: false, result: Some(SubmitResult::Accepted(next)) };
        let executing = |job| Op::Get { seen: Some(ObservedState::Executing(job)) };
        for (first, second, expected) in
            [(JOB, next, SearchResult::Linearizable), (next, JOB, SearchResult::None { stuck_at: 4 })]
        {
            let calls = [
                call(0, 1, submit()),
                call(2, 3, cancel(CancelResult::CancelRequested(JOB))),
                call(4, 5, again.clone()),
                call(6, 7, executing(first)),
                call(8, 9, executing(second)),
            ];
            assert_eq!(search(&calls), expected);
        }
    }

    #[test]
    fn lost_responses_do_not_prevent_a_verdict_on_a_job_that_was_never_submitted() {
        let lost = (0..100).map(|at| call(at, None, Op::Cancel { result: None }));
        for (result, expected) in [
            (CancelResult::NotFound, SearchResult::Linearizable),
            (CancelResult::Cancelled(JOB), SearchResult::None { stuck_at: 100 }),
        ] {
            assert_eq!(
                search(&Vec::from_iter(lost.clone().chain([call(200, 210, cancel(result))]))),
                expected
            );
        }
    }

    #[test]
    fn non_linearizable_histories_are_rejected() {
        let not_found = cancel(CancelResult::NotFound);
        assert_eq!(
            search(&[call(0, 10, submit()), call(20, 30, not_found.clone())]),
            SearchResult::None { stuck_at: 1 }
        );
        // A cancel that is concurrent with the submit may be ordered before it.
        assert_eq!(search(&[call(0, 25, submit()), call(20, 30, not_found)]), SearchResult::Linearizable);
        let cancelled = cancel(CancelResult::Cancelled(JOB));
        let requested = cancel(CancelResult::CancelRequested(JOB));
        assert_eq!(
            search(&[call(0, 1, submit()), call(2, 3, cancelled.clone()), call(4, 5, requested.clone())]),
            SearchResult::None { stuck_at: 2 }
        );
        assert_eq!(
            search(&[
                call(0, 1, submit()),
                call(2, 3, finished(FinalState::Dead)),
                call(4, 5, finished(FinalState::Failed))
            ]),
            SearchResult::None { stuck_at: 2 }
        );
        assert_eq!(
            search(&[
                call(0, 1, submit()),
                call(2, 3, cancelled),
                call(4, 5, Op::Get { seen: Some(ObservedState::Executing(JOB)) })
            ]),
            SearchResult::None { stuck_at: 2 }
        );
    }
}

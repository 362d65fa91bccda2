//! Pairs the invocations and completions of a history into operations, each with its request, times and
//! result.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::command::Spec;
use super::reply::{ActionResult, CancelResult, FinalState, SubmitResult};
use super::values::{Id, RunRef, WallTime};
use crate::cluster::language::Language;
use crate::history::format::{Event, EventKind};

#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub(crate) req: String,
    pub(crate) f: String,
    pub(crate) job: Option<String>,
    pub(crate) node: Option<String>,
    pub(crate) invoked: u64,
    /// `None` if the outcome is unknown. The operation then stays open forever.
    pub(crate) ended: Option<u64>,
    pub(crate) outcome: Outcome,
    /// The error that the client received or generated itself.
    pub(crate) failure: Option<Failure>,
    pub(crate) arguments: Value,
    pub(crate) result: OperationResult,
    pub(crate) pos: Option<u64>,
    pub(crate) rdx: Option<u64>,
    /// True if the response is the stored one of an earlier attempt.
    pub(crate) is_replayed: bool,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct Failure {
    /// The protocol's name for the error reason, such as `BUSY`.
    pub(crate) reason: String,
    /// How long the client should wait before it retries.
    pub(crate) retry_after_ms: Option<u64>,
    #[serde(skip)]
    pub(crate) at: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Ok,
    Fail,
    Unknown,
}

/// The result that a client received for an operation.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum OperationResult {
    /// The operation did not succeed, or its result is not checked.
    None,
    Submitted(Vec<SubmitResult>),
    Cancelled(CancelResult),
    Acted(ActionResult),
    Refused(String),
    Got(Option<ObservedJob>),
    Listed(Page),
    /// One page of a job's run history.
    RunHistoryPage(RunHistoryPage),
    Unreadable(String),
}

/// One page of a list.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Page {
    pub(crate) jobs: Vec<ObservedJob>,
    /// The token of the next page. It is empty on the last page.
    pub(crate) next: String,
}

/// One page of a job's run history.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RunHistoryPage {
    pub(crate) rows: Vec<HistoryRow>,
    /// True if this page is the entire history.
    pub(crate) is_complete: bool,
}

/// A run, or a range of skipped occurrences.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct HistoryRow {
    pub(crate) planned: Option<WallTime>,
    pub(crate) until: Option<WallTime>,
    pub(crate) state: String,
}

impl HistoryRow {
    pub(crate) fn covers(&self, due: i64) -> bool {
        let Some(WallTime(from)) = self.planned else { return false };
        (from..=self.until.map_or(from, |until| until.0)).contains(&due)
    }
}

/// A job as a read returned it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ObservedJob {
    pub(crate) id: Id,
    pub(crate) state: String,
    pub(crate) runs: Vec<ObservedRun>,
}

impl ObservedJob {
    /// Returns the state in lower case, without the protocol's prefix.
    pub(crate) fn name(&self) -> String {
        let state = self.state.to_ascii_lowercase();
        state.rsplit("state_").next().unwrap_or_default().to_owned()
    }

    pub(crate) fn final_state(&self) -> Option<FinalState> {
        FinalState::from_name(&self.state)
    }
}

/// A run as a read returned it.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub(crate) struct ObservedRun {
    #[serde(alias = "run_id", alias = "run")]
    pub(crate) id: RunRef,
    pub(crate) state: String,
}

impl Operation {
    pub(crate) fn is_mutation(&self) -> bool {
        !self.is_read()
    }

    pub(crate) fn is_read(&self) -> bool {
        matches!(self.f.as_str(), "get" | "list" | "heard")
    }

    /// Returns whether the read allowed stale data, which exempts it from the real-time order.
    pub(crate) fn is_stale_read(&self) -> bool {
        let consistency = self.arguments.get("consistency").and_then(Value::as_str);
        consistency.is_some_and(|name| name.to_ascii_lowercase().ends_with("stale"))
    }

    /// Returns the name of the client's language.
    pub(crate) fn language(&self) -> &str {
        self.arguments.get("language").and_then(Value::as_str).unwrap_or(Language::Rust.name())
    }

    /// Returns the node group, if the operation submits a single job.
    pub(crate) fn node_group(&self) -> Option<&str> {
        self.arguments.get("spec")?.get("node_group")?.as_str()
    }

    /// Returns the jobs of a submit.
    pub(crate) fn specs(&self) -> Result<Vec<Spec>, String> {
        let one = self.arguments.get("spec").map(std::slice::from_ref);
        let many = self.arguments.get("specs").and_then(Value::as_array).map(Vec::as_slice);
        let specs = one.or(many).unwrap_or_default().iter();
        specs.map(|spec| Spec::deserialize(spec).map_err(|why| format!("{}: {why}", self.req))).collect()
    }

    /// Returns the task ids that the operation refers to.
    pub(crate) fn task_ids(&self) -> Vec<String> {
        if let Some(job) = &self.job {
            return vec![job.clone()];
        }
        let one = self.arguments.get("spec").map(std::slice::from_ref);
        let many = self.arguments.get("specs").and_then(Value::as_array).map(Vec::as_slice);
        let specs = one.or(many).unwrap_or_default().iter();
        specs.filter_map(|spec| spec.get("task_id").and_then(Value::as_str).map(str::to_owned)).collect()
    }
}

/// Pairs invocations with completions. Also returns a description of each malformed event.
pub(crate) fn pair(history: &[Event]) -> (Vec<Operation>, Vec<String>) {
    let mut operations: Vec<Operation> = Vec::new();
    let mut open: BTreeMap<u64, usize> = BTreeMap::new();
    let mut retired: BTreeMap<u64, String> = BTreeMap::new();
    let mut problems = Vec::new();
    let mut events: Vec<&Event> = history.iter().collect();
    events.sort_by_key(|event| event.t);
    for event in events {
        let p = event.p;
        if event.kind == EventKind::Invoke {
            if let Some(why) = retired.get(&p) {
                problems.push(format!(
                    "process {p} invoked {} after {why} ended with an unknown outcome",
                    event.req
                ));
            }
            if let Some(&i) = open.get(&p) {
                problems.push(format!(
                    "process {p} invoked {} while {} was in flight",
                    event.req, operations[i].req
                ));
            }
            open.insert(p, operations.len());
            operations.push(invoked(event));
            continue;
        }
        let Some(i) = open.remove(&p) else {
            problems.push(format!("process {p} completed {} without invoking it", event.req));
            continue;
        };
        let operation = &mut operations[i];
        if operation.req != event.req {
            problems.push(format!("process {p} invoked {} but completed {}", operation.req, event.req));
            continue;
        }
        operation.ended = Some(event.t);
        operation.pos = event.pos;
        operation.rdx = event.rdx;
        operation.is_replayed = event.v["replayed"] == true;
        operation.node = event.node.clone().or(operation.node.take());
        operation.outcome = match event.kind {
            EventKind::Ok => Outcome::Ok,
            EventKind::Fail => Outcome::Fail,
            EventKind::Invoke | EventKind::Info => Outcome::Unknown,
        };
        if operation.outcome != Outcome::Ok {
            let reported = Failure::deserialize(&event.v).ok();
            operation.failure = reported.map(|failure| Failure { at: event.t, ..failure });
        }
        match operation.outcome {
            Outcome::Ok => operation.result = parse_result(operation, &event.v),
            Outcome::Unknown => {
                operation.ended = None;
                retired.insert(p, operation.req.clone());
            }
            Outcome::Fail => {}
        }
        if let OperationResult::Unreadable(why) = &operation.result {
            problems.push(format!("{}: {why}", operation.req));
        }
    }
    (operations, problems)
}

fn invoked(event: &Event) -> Operation {
    Operation {
        req: event.req.clone(),
        f: event.f.clone(),
        job: event.job.clone(),
        node: event.node.clone(),
        invoked: event.t,
        ended: None,
        outcome: Outcome::Unknown,
        failure: None,
        arguments: event.v.clone(),
        result: OperationResult::None,
        pos: None,
        rdx: None,
        is_replayed: false,
    }
}

fn parse_result(operation: &Operation, v: &Value) -> OperationResult {
    let of = v.get("answer").or_else(|| v.get("answers"));
    if let Some(refused) = of.and_then(|of| of.get("refused")) {
        let reason = refused.get("reason").and_then(Value::as_str).unwrap_or("?");
        // The API reports a conflict with an active job as an error, while the log has a separate result for
        // it.
        let holder = refused.get("job").and_then(|job| Id::deserialize(job).ok());
        return match holder.filter(|_| reason == "JOB_EXISTS") {
            Some(holder) => OperationResult::Submitted(vec![SubmitResult::Conflict(holder)]),
            None => OperationResult::Refused(reason.to_ascii_lowercase()),
        };
    }
    let read = match operation.f.as_str() {
        "submit" | "submit_batch" => of.ok_or("the result is missing".into()).and_then(submitted),
        "cancel" => of.ok_or("the result is missing".into()).and_then(|of| {
            CancelResult::deserialize(of)
                .map(OperationResult::Cancelled)
                .map_err(|why| format!("{why}: {of}"))
        }),
        "suspend" | "resume" | "trigger" | "delete" => {
            of.ok_or("the result is missing".into()).and_then(|of| {
                ActionResult::deserialize(of)
                    .map(OperationResult::Acted)
                    .map_err(|why| format!("{why}: {of}"))
            })
        }
        "get" => parse_get(v),
        "list" => listed(v),
        "runs" => run_history(&operation.arguments, v),
        _ => Ok(OperationResult::None),
    };
    read.unwrap_or_else(OperationResult::Unreadable)
}

fn submitted(of: &Value) -> Result<OperationResult, String> {
    let results = of.as_array().map_or(std::slice::from_ref(of), Vec::as_slice).iter();
    let results: Result<_, _> = results.map(SubmitResult::deserialize).collect();
    results.map(OperationResult::Submitted).map_err(|why| format!("{why}: {of}"))
}

fn parse_get(v: &Value) -> Result<OperationResult, String> {
    let job = match v.get("job") {
        None => return Err(format!("a read without `job`: {v}")),
        Some(Value::Null) => return Ok(OperationResult::Got(None)),
        Some(job) => job,
    };
    let mut seen = parse_job(job)?;
    let runs = v.get("runs").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default().iter();
    let runs: Result<Vec<_>, _> = runs.map(ObservedRun::deserialize).collect();
    seen.runs = runs.map_err(|why| why.to_string())?;
    Ok(OperationResult::Got(Some(seen)))
}

fn parse_job(job: &Value) -> Result<ObservedJob, String> {
    let id = job.get("job_id").or_else(|| job.get("id")).ok_or_else(|| format!("a job without id: {job}"))?;
    let id = Id::deserialize(id).map_err(|why| why.to_string())?;
    let state = job.get("state").and_then(Value::as_str).unwrap_or_default().to_owned();
    Ok(ObservedJob { id, state, runs: Vec::new() })
}

fn run_history(arguments: &Value, v: &Value) -> Result<OperationResult, String> {
    let rows = v.get("runs").and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default().iter();
    let rows: Result<Vec<_>, _> = rows.map(HistoryRow::deserialize).collect();
    let empty = |of: &Value, name: &str| of.get(name).and_then(Value::as_str).is_none_or(str::is_empty);
    let is_complete = empty(arguments, "page_token") && empty(v, "next_page_token");
    Ok(OperationResult::RunHistoryPage(RunHistoryPage {
        rows: rows.map_err(|why| why.to_string())?,
        is_complete,
    }))
}

fn listed(v: &Value) -> Result<OperationResult, String> {
    // A list of something else, such as runs.
    let Some(jobs) = v.get("jobs").and_then(Value::as_array) else { return Ok(OperationResult::None) };
    let jobs: Result<Vec<_>, _> = jobs.iter().map(parse_job).collect();
    let next = v.get("next_page_token").and_then(Value::as_str).unwrap_or_default().to_owned();
    Ok(OperationResult::Listed(Page { jobs: jobs?, next }))
}

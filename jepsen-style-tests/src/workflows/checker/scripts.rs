//! Places the requests and executions of each script in log order, and evaluates the rules for gates and calendars.

use std::collections::BTreeMap;

use super::calendar::{self, CalendarFindings};
use super::gates::{self, GateFindings};
use crate::checker::Finding;
use crate::workflows::evidence::WorkflowEvidence;
use crate::workflows::log_events::{End, LogEvent, LogEventKind};
use crate::workflows::plan::{Plan, WorkflowWorkload};
use crate::workflows::script::{Change, Script};

/// The events of one script, in log order.
pub(super) struct Timeline<'a> {
    pub(super) task: &'a str,
    pub(super) events: Vec<(&'a LogEvent, Event<'a>)>,
}

/// Jobs and requests are identified by their positions in the script.
#[derive(Clone, Copy)]
pub(super) enum Event<'a> {
    Request(usize, &'a Change),
    Start { job: usize, run: &'a str, due: i64 },
    End { job: usize, end: End },
    Plan { until: i64, is_accepted: bool },
}

/// Returns the code, name and finding of each rule.
pub(super) fn check(evidence: &WorkflowEvidence) -> Vec<(&'static str, &'static str, Finding)> {
    let mut by_task: BTreeMap<&str, Vec<(usize, &LogEvent)>> = BTreeMap::new();
    let mut gaps = Vec::new();
    let tasks = tasks_by_job(&evidence.log);
    for event in &evidence.log {
        let id = match &event.kind {
            LogEventKind::Request { id }
            | LogEventKind::Start { task: id, .. }
            | LogEventKind::End { task: id, .. } => id,
            LogEventKind::Plan { job, .. } => tasks.get(job.as_str()).copied().unwrap_or_default(),
            LogEventKind::Gap => {
                gaps.push(event.index);
                continue;
            }
        };
        if let Some((task, position)) = id.rsplit_once('-')
            && let Ok(position) = position.parse()
        {
            by_task.entry(task).or_default().push((position, event));
        }
    }
    let (mut log, mut checked) = (Finding::default(), Vec::new());
    let (mut of_gates, mut of_calendars) = (GateFindings::default(), CalendarFindings::default());
    for case in evidence.cases.iter().filter(|case| case.error.is_none()) {
        let (Plan::Gate { script, .. } | Plan::Calendar { script, .. }) = &case.plan else { continue };
        let events = by_task.get(case.task.as_str()).map(Vec::as_slice).unwrap_or_default();
        let Some(timeline) = timeline(&case.task, script, events, &gaps) else {
            log.count("scripts with gaps", 1);
            continue;
        };
        log.checked(1);
        checked.push(case.plan.workload());
        match case.plan {
            Plan::Gate { permits, .. } => gates::check(&timeline, permits.is_some(), &mut of_gates),
            Plan::Calendar { finished_until, .. } => {
                calendar::check(&timeline, finished_until, &mut of_calendars)
            }
            _ => {}
        }
    }
    for workload in [WorkflowWorkload::Gates, WorkflowWorkload::Calendar] {
        if evidence.workloads.contains(&workload) && !checked.contains(&workload) {
            log.doubt(format!("the exported log has no complete script of the workload {}", workload.name()));
        }
    }
    vec![
        ("G0", "exported scripts", log),
        ("G1", "gate concurrency", of_gates.concurrency),
        ("G2", "gate rates", of_gates.rate),
        ("G3", "key order", of_gates.order),
        ("G4", "quiet keys", of_gates.fairness),
        ("G5", "full limits", of_gates.recovery),
        ("H1", "calendar revisions", of_calendars.revisions),
        ("H2", "calendar occurrences", of_calendars.occurrences),
    ]
}

/// Returns the task id of each job that has started a run.
fn tasks_by_job(log: &[LogEvent]) -> BTreeMap<&str, &str> {
    let starts = log.iter().filter_map(|event| match &event.kind {
        LogEventKind::Start { task, run, .. } => Some((run.split_once('/')?.0, task.as_str())),
        _ => None,
    });
    starts.collect()
}

/// Returns `None` unless the exported log is complete for the duration of the script.
fn timeline<'a>(
    task: &'a str,
    script: &'a Script,
    logged: &[(usize, &'a LogEvent)],
    gaps: &[u64],
) -> Option<Timeline<'a>> {
    let event = |&(position, logged): &(usize, &'a LogEvent)| {
        let request = script.requests.get(position)?;
        let event = match &logged.kind {
            LogEventKind::Request { .. } => {
                request.log_index.map(|_| Event::Request(position, &request.change))?
            }
            LogEventKind::Start { run, due, .. } => Event::Start { job: position, run, due: *due },
            LogEventKind::End { end, .. } => Event::End { job: position, end: *end },
            &LogEventKind::Plan { until, is_accepted, .. } => Event::Plan { until, is_accepted },
            LogEventKind::Gap => return None,
        };
        Some((logged, event))
    };
    let events: Vec<_> = logged.iter().filter_map(event).collect();
    let found = events.iter().filter(|(_, event)| matches!(event, Event::Request(..))).count();
    let acknowledged = script.requests.iter().filter(|request| request.log_index.is_some()).count();
    let duration = events.first()?.0.index..=script.last_index;
    (found == acknowledged && !gaps.iter().any(|gap| duration.contains(gap)))
        .then_some(Timeline { task, events })
}

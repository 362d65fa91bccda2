//! Rules J0 to J5: the jobs of a set run as their applied definitions say.
//!
//! The TaskTrackers' observations show what ran. The log supplies only the position and the cluster time of each request.

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::{Finding, Id, WallTime};
use crate::workflows::evidence::{Event, Observation, WorkflowEvidence};
use crate::workflows::job_set::{Applied, Definition, Member, SetChange, SetRequest};
use crate::workflows::log_events::{LogEvent, LogEventKind};
use crate::workflows::plan::{Plan, WorkflowWorkload};
use crate::workflows::script::request_id;

#[derive(Debug, Default)]
struct Findings {
    occurrences: Finding,
    unchanged: Finding,
    counts: Finding,
    prunes: Finding,
    payloads: Finding,
}

/// An acknowledged request that concerns one member of a set.
#[derive(Clone, Copy)]
struct Edit<'a> {
    /// `None` if the request wrote nothing.
    logged: Option<&'a LogEvent>,
    /// `None` for a prune.
    applied: Option<(&'a Definition, &'a Applied)>,
}

/// One execution, as its TaskTracker saw it.
struct Execution<'a> {
    observation: &'a Observation,
    planned: i64,
    version: u32,
}

/// What is known about one member of a set.
struct History<'a> {
    task: String,
    edits: Vec<Edit<'a>>,
    executions: Vec<Execution<'a>>,
}

/// Returns the code, name and finding of each rule. `observed` has the observations of each task id.
pub(super) fn check(
    evidence: &WorkflowEvidence,
    observed: &BTreeMap<&str, Vec<&Observation>>,
) -> Vec<(&'static str, &'static str, Finding)> {
    let (log, mut exported, mut findings) =
        (RequestLog::of(&evidence.log), Finding::default(), Findings::default());
    for case in &evidence.cases {
        let Plan::JobSet(requests) = &case.plan else { continue };
        let Some(logged) = log.find_all(&case.task, requests) else {
            exported.count("sets with gaps", 1);
            continue;
        };
        exported.checked(1);
        let history = |member: Member| {
            let task = member.task_id(&case.task);
            let executions = executions(observed.get(task.as_str()).map(Vec::as_slice).unwrap_or_default());
            History { task, edits: edits(member, requests, &logged), executions }
        };
        let [cron, counted, once] = [Member::Cron, Member::Counted, Member::Once].map(history);
        // A schedule that survives its prune never ends, so this rule also applies to a set that its client gave up.
        if requests.iter().all(|request| request.response.is_some()) {
            prunes(&cron, &mut findings.prunes);
        }
        if case.error.is_some() {
            continue;
        }
        occurrences(&cron, &mut findings.occurrences);
        counts(&counted, &mut findings.counts);
        single_run(&once, &mut findings.unchanged);
        for history in [&cron, &counted, &once] {
            unchanged_applies(history, &mut findings.unchanged);
            payloads(history, &mut findings.payloads);
        }
    }
    if evidence.workloads.contains(&WorkflowWorkload::Schedules) && exported.checked == 0 {
        exported.doubt("the exported log has the requests of no job set");
    }
    vec![
        ("J0", "exported job sets", exported),
        ("J1", "applied occurrences", findings.occurrences),
        ("J2", "unchanged applies", findings.unchanged),
        ("J3", "total counts", findings.counts),
        ("J4", "pruned schedules", findings.prunes),
        ("J5", "applied payloads", findings.payloads),
    ]
}

/// J1: a definition is in force from just after its request until the next one, and each occurrence in that time has one run.
fn occurrences(cron: &History<'_>, finding: &mut Finding) {
    let task = &cron.task;
    for period in cron.periods() {
        let Some(definition) = period.definition else { continue };
        let every = i64::from(definition.period_ms);
        let mut runs = cron.runs_between(period.from, period.until);
        for time in (period.from / every + 1..=period.until / every).map(|number| number * every) {
            finding.checked(1);
            match runs.remove(&time) {
                None => finding.violation(format!("{task}: {} never ran", WallTime(time))),
                Some(ids) if ids.len() > 1 => {
                    finding.violation(format!("{task}: {} has the runs {ids:?}", WallTime(time)));
                }
                Some(_) => {}
            }
        }
        for (time, ids) in runs {
            finding
                .violation(format!("{task}: {ids:?} ran for {}, which is not an occurrence", WallTime(time)));
        }
    }
}

/// J4: no occurrence runs that is due after a prune and before the next apply, or before the first one.
fn prunes(cron: &History<'_>, finding: &mut Finding) {
    for period in cron.periods().iter().filter(|period| period.definition.is_none()) {
        finding.checked(1);
        for (time, ids) in cron.runs_between(period.from, period.until) {
            let (task, time) = (&cron.task, WallTime(time));
            finding.violation(format!("{task}: {ids:?} ran for {time}, when the job was not in its set"));
        }
    }
}

/// J3: the runs add up to the last count. Only new work or a new interval for a job that has ended starts a new count.
fn counts(counted: &History<'_>, finding: &mut Finding) {
    let mut totals: Vec<(&Definition, BTreeSet<&str>)> = Vec::new();
    for (definition, result) in counted.edits.iter().filter_map(|edit| edit.applied) {
        let is_edited = |before: &Definition| Definition { count: before.count, ..*definition } != *before;
        match totals.last_mut() {
            Some((before, jobs)) if !(result.outcome == "CREATED" && is_edited(before)) => {
                finding.count("counts continued by a new job", usize::from(result.outcome == "CREATED"));
                jobs.extend(result.job.as_deref());
                *before = definition;
            }
            Some(_) | None => totals.push((definition, result.job.as_deref().into_iter().collect())),
        }
    }
    for (definition, jobs) in totals {
        finding.checked(1);
        let runs = counted.runs(|execution| jobs.contains(execution.observation.job.as_str()));
        if runs.len() != definition.count as usize {
            finding.violation(format!(
                "{}: a count of {} had the runs {runs:?}",
                counted.task, definition.count
            ));
        }
    }
}

/// J2: a one-shot job runs once, however often it is applied.
fn single_run(once: &History<'_>, finding: &mut Finding) {
    finding.checked(1);
    let runs = once.runs(|_| true);
    if runs.len() != 1 {
        finding.violation(format!("{}: the one-shot job had the runs {runs:?}", once.task));
    }
}

/// J2: an unchanged definition neither creates nor updates a job.
fn unchanged_applies(history: &History<'_>, finding: &mut Finding) {
    for pair in history.edits.windows(2) {
        if let (Some((before, old)), Some((definition, result))) = (pair[0].applied, pair[1].applied)
            && before == definition
        {
            finding.checked(1);
            let is_other_job = result.job.is_some() && result.job != old.job;
            if !["UNCHANGED", "ENDED"].contains(&result.outcome.as_str()) || is_other_job {
                finding
                    .violation(format!("{}: an unchanged apply gave {result:?} after {old:?}", history.task));
            }
        }
    }
}

/// J5: an execution has the payload that was last applied to its job before the dispatch.
fn payloads(history: &History<'_>, finding: &mut Finding) {
    for Execution { observation, version, .. } in &history.executions {
        finding.checked(1);
        let execution = Id(observation.execution);
        let applied_up_to = |index: u64| {
            let earlier = history.edits.iter().filter(|edit| edit.logged.is_some_and(|it| it.index <= index));
            let mut applied = earlier.filter_map(|edit| edit.applied);
            applied
                .rfind(|(_, result)| result.job.as_ref() == Some(&observation.job))
                .map(|(definition, _)| definition.version)
        };
        // A request in the entry of the dispatch can precede or follow it.
        let allowed = [execution.index() - 1, execution.index()].map(applied_up_to);
        if !allowed.contains(&Some(*version)) {
            finding.violation(format!(
                "{}: execution {execution} of run {} had payload {version} instead of {:?}",
                history.task, observation.run, allowed[0]
            ));
        }
    }
}

/// The time after `from` up to and including `until`, in which a job had one definition or was not in its set.
struct Period<'a> {
    from: i64,
    until: i64,
    definition: Option<&'a Definition>,
}

impl<'a> History<'a> {
    fn periods(&self) -> Vec<Period<'a>> {
        let (mut periods, mut from, mut definition) = (Vec::new(), i64::MIN, None);
        for edit in &self.edits {
            let Some(logged) = edit.logged else { continue };
            periods.push(Period { from, until: logged.at, definition });
            (from, definition) = (logged.at, edit.applied.map(|(definition, _)| definition));
        }
        periods.push(Period { from, until: i64::MAX, definition });
        periods
    }

    fn runs(&self, is_wanted: impl Fn(&Execution<'_>) -> bool) -> BTreeSet<&'a str> {
        let wanted = self.executions.iter().filter(|execution| is_wanted(execution));
        wanted.map(|execution| execution.observation.run.as_str()).collect()
    }

    /// Returns the runs of each scheduled time after `from`, up to and including `until`.
    fn runs_between(&self, from: i64, until: i64) -> BTreeMap<i64, BTreeSet<&'a str>> {
        let mut runs: BTreeMap<i64, BTreeSet<&str>> = BTreeMap::new();
        for execution in self.executions.iter().filter(|it| from < it.planned && it.planned <= until) {
            runs.entry(execution.planned).or_default().insert(&execution.observation.run);
        }
        runs
    }
}

fn executions<'a>(observed: &[&'a Observation]) -> Vec<Execution<'a>> {
    let execution = |&observation: &&'a Observation| match observation.event {
        Event::Scheduled { planned, version } => Some(Execution { observation, planned, version }),
        _ => None,
    };
    observed.iter().filter_map(execution).collect()
}

fn edits<'a>(member: Member, requests: &'a [SetRequest], logged: &[Option<&'a LogEvent>]) -> Vec<Edit<'a>> {
    let edit = |(request, &logged): (&'a SetRequest, &Option<&'a LogEvent>)| {
        let results = &request.response.as_ref()?.results;
        let applied = match &request.change {
            SetChange::Apply(definitions) => {
                Some(definitions.iter().zip(results).find(|(definition, _)| definition.member == member)?)
            }
            SetChange::PruneCron if member == Member::Cron => None,
            SetChange::PruneCron => return None,
        };
        Some(Edit { logged, applied })
    };
    requests.iter().zip(logged).filter_map(edit).collect()
}

/// The first exported entry of each request id, and the places at which the export is incomplete.
struct RequestLog<'a> {
    requests: BTreeMap<&'a str, &'a LogEvent>,
    gaps: BTreeSet<u64>,
}

impl<'a> RequestLog<'a> {
    fn of(events: &'a [LogEvent]) -> RequestLog<'a> {
        let mut log = RequestLog { requests: BTreeMap::new(), gaps: BTreeSet::new() };
        for event in events {
            match &event.kind {
                LogEventKind::Request { id } => _ = log.requests.insert(id, event),
                LogEventKind::Gap => _ = log.gaps.insert(event.index),
                LogEventKind::Start { .. } | LogEventKind::End { .. } | LogEventKind::Plan { .. } => {}
            }
        }
        log
    }

    /// Returns the entry of each request that wrote something, or `None` if the export may lack one of them.
    fn find_all(&self, set: &str, requests: &[SetRequest]) -> Option<Vec<Option<&'a LogEvent>>> {
        let (mut found, mut previous) = (Vec::new(), 0);
        for (position, request) in requests.iter().enumerate() {
            let Some(response) = request.response.as_ref().filter(|response| response.log_index > 0) else {
                found.push(None);
                continue;
            };
            let logged = *self.requests.get(request_id(set, position).as_str())?;
            // The first copy of a repeated request may be in a gap.
            let mut gaps = self.gaps.range(previous..).take_while(|gap| **gap < logged.index);
            if response.was_replayed && gaps.next().is_some() {
                return None;
            }
            previous = logged.index;
            found.push(Some(logged));
        }
        Some(found)
    }
}

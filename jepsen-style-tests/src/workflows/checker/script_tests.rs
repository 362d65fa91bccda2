//! Gives the rules for gates and calendars valid histories, and faulty ones that they must reject.

use super::check;
use crate::checker::Verdict;
use crate::workflows::evidence::{Case, WorkflowEvidence};
use crate::workflows::log_events::{End, LogEvent, LogEventKind};
use crate::workflows::plan::Plan;
use crate::workflows::script::{Change, KEYS, Limits, Mode, QUIET, Rate, Script, request_id};

/// A history in which each event has its own log entry.
#[derive(Clone)]
struct History {
    script: Script,
    log: Vec<LogEvent>,
    now: i64,
}

impl History {
    fn new(first: Change) -> History {
        History { script: Script::new("name".into()), log: Vec::new(), now: 0 }.send(first)
    }

    /// Sets the gate and submits the jobs 1, 2 and so on with these keys. They have no automatic retries.
    fn gate(limits: Limits, keys: &[&str]) -> History {
        let submit = |key: &&str| Change::Submit { key: (*key).into(), ms: 1, failures: 0, is_doomed: true };
        keys.iter().map(submit).fold(History::new(Change::SetGate(limits)), History::send)
    }

    fn record(mut self, kind: LogEventKind) -> History {
        self.script.last_index += 1;
        self.log.push(LogEvent { index: self.script.last_index, at: self.now, kind });
        self
    }

    fn at(self, now: i64) -> History {
        History { now, ..self }
    }

    fn send(mut self, change: Change) -> History {
        let position = self.script.push(0, change);
        self.script.requests[position].log_index = Some(self.script.last_index + 1);
        self.record(LogEventKind::Request { id: request_id("task", position) })
    }

    /// Starts a new run that is due now.
    fn start(self, job: usize) -> History {
        let (run, due) = (format!("{job}/{}", self.log.len()), self.now);
        self.record(LogEventKind::Start { task: request_id("task", job), run, due })
    }

    fn end(self, job: usize, end: End) -> History {
        self.record(LogEventKind::End { task: request_id("task", job), end })
    }

    fn run(self, job: usize) -> History {
        self.start(job).end(job, End::Succeeded)
    }

    /// Returns the codes of the rules that are not valid.
    fn failures_as(self, plan: impl FnOnce(Script) -> Plan) -> Vec<&'static str> {
        let plan = plan(self.script);
        let workloads = vec![plan.workload()];
        let cases = vec![Case::new("task".into(), plan)];
        let findings =
            check(&WorkflowEvidence { workloads, cases, log: self.log, ..WorkflowEvidence::default() });
        let has_failed = |verdict| matches!(verdict, Verdict::Invalid | Verdict::Unknown);
        findings.iter().filter(|(.., finding)| has_failed(finding.verdict())).map(|(id, ..)| *id).collect()
    }

    fn failures(self) -> Vec<&'static str> {
        self.failures_as(|script| Plan::Gate { script, permits: None })
    }
}

const NONE: [&str; 0] = [];

#[test]
fn concurrency_is_checked_against_the_limits_in_force() {
    let limits = Limits { concurrency: Some(1), total_concurrency: Some(2), ..Limits::default() };
    let one = || History::gate(limits, &["a", "a", "b", "c"]).start(1);
    let raise = Change::Override { key: "a".into(), concurrency: Some(2) };
    let pause = Change::SetGate(Limits { total_concurrency: Some(0), ..limits });
    assert_eq!(one().start(3).end(1, End::Lost).start(2).failures(), NONE);
    assert_eq!(one().send(raise.clone()).start(2).failures(), NONE);
    assert_eq!(one().start(2).send(raise).failures(), ["G1"]);
    assert_eq!(one().start(3).start(4).failures(), ["G1"]);
    assert_eq!(one().send(pause).start(3).failures(), ["G1"]);
    assert_eq!(one().send(Change::Cancel(1)).start(2).failures(), ["G1"]);
    assert_eq!(one().send(Change::Delete(3)).start(3).failures(), ["G1"]);
}

#[test]
fn run_holds_its_permit_between_attempts() {
    let limits = Limits { mode: Mode::HoldRun, concurrency: Some(1), ..Limits::default() };
    let after = |end| History::gate(limits, &["a", "a"]).start(1).end(1, end);
    assert_eq!(after(End::Lost).run(1).start(2).failures(), NONE);
    assert_eq!(after(End::Lost).send(Change::Cancel(1)).start(2).failures(), NONE);
    assert_eq!(after(End::Returned).start(2).failures(), NONE);
    assert_eq!(after(End::Lost).start(2).failures(), ["G1"]);
}

#[test]
fn start_needs_a_token_of_its_key_and_of_the_gate() {
    let rate = Some(Rate { per_second: 10, burst: 2 });
    let (per_key, total) =
        (Limits { rate, ..Limits::default() }, Limits { total_rate: rate, ..Limits::default() });
    let burst = |limits| History::gate(limits, &["a", "a", "a", "b"]).start(1).start(2);
    assert_eq!(burst(per_key).start(4).at(100).start(3).failures(), NONE);
    assert_eq!(burst(per_key).at(99).start(3).failures(), ["G2"]);
    assert_eq!(burst(per_key).end(1, End::Lost).start(1).failures(), ["G2"]);
    assert_eq!(burst(total).start(4).failures(), ["G2"]);
}

#[test]
fn ordered_key_keeps_its_order_and_halts() {
    let gate = || History::gate(Limits { mode: Mode::Ordered, ..Limits::default() }, &["a", "a"]);
    let halted = || gate().start(1).end(1, End::Failed);
    assert_eq!(halted().send(Change::Release { key: "a".into() }).run(2).failures(), NONE);
    assert_eq!(halted().send(Change::Retry(1)).run(1).run(2).failures(), NONE);
    assert_eq!(gate().run(2).failures(), ["G3"]);
    assert_eq!(halted().run(2).failures(), ["G3"]);
    assert_eq!(halted().send(Change::Delete(1)).run(2).failures(), ["G3"]);
    assert_eq!(halted().send(Change::Retry(1)).run(2).failures(), ["G3"]);
}

#[test]
fn backlog_must_not_starve_a_quiet_key() {
    let gate = || History::gate(Limits::default(), &["a", "a", "a", QUIET]).run(1).run(2);
    assert_eq!(gate().run(4).run(3).failures(), NONE);
    assert_eq!(gate().run(3).run(4).failures(), ["G4"]);
}

#[test]
fn every_key_must_reach_its_limit_after_the_faults() {
    let gate =
        || History::gate(Limits { concurrency: Some(1), ..Limits::default() }, &KEYS).start(1).start(2);
    let full = |script| Plan::Gate { script, permits: Some(3) };
    assert_eq!(gate().start(3).failures_as(full), NONE);
    assert_eq!(gate().failures_as(full), ["G5"]);
}

#[test]
fn incomplete_log_proves_nothing() {
    let mut history = History::gate(Limits::default(), &["a"]).run(1);
    assert_eq!(history.clone().record(LogEventKind::Gap).failures(), ["G0"]);
    history.log.remove(1);
    assert_eq!(history.failures(), ["G0"]);
}

#[test]
fn occurrences_follow_the_revision_in_force() {
    let edit = |is_working| Change::SetCalendar { is_working };
    let failures = |seconds: &[i64]| {
        let edited = History::new(edit(true))
            .send(Change::SubmitCron)
            .at(2_000)
            .send(edit(false))
            .at(3_500)
            .send(edit(true));
        let history = seconds.iter().fold(edited, |history, second| history.at(second * 1_000).run(1));
        history.failures_as(|script| Plan::Calendar { script, finished_until: 4_000 })
    };
    assert_eq!(failures(&[1, 2, 4]), NONE);
    assert_eq!(failures(&[1, 2, 3, 4]), ["H1"]);
    assert_eq!(failures(&[1, 4]), ["H2"]);
    assert_eq!(failures(&[1, 2]), ["H2"]);
    assert_eq!(failures(&[1, 2, 4, 4]), ["H2"]);
}

#[test]
fn occurrences_that_were_not_planned_in_time_follow_the_revision_of_their_plan() {
    let edit = |is_working| Change::SetCalendar { is_working };
    let plan = |until, is_accepted| LogEventKind::Plan { job: "1".into(), until, is_accepted };
    // The calendar has a holiday from 1.5 s to 2.5 s. `in_holiday` is the plan in that time, if there is one.
    let failures = |in_holiday: Option<LogEventKind>, seconds: &[i64]| {
        let submitted = History::new(edit(true)).send(Change::SubmitCron).record(plan(10_000, true));
        let holiday = in_holiday.into_iter().fold(submitted.at(1_500).send(edit(false)), History::record);
        let edited = holiday.at(2_500).send(edit(true)).record(plan(12_000, true));
        let history = seconds.iter().fold(edited, |history, second| history.at(second * 1_000).run(1));
        history.failures_as(|script| Plan::Calendar { script, finished_until: 3_000 })
    };
    assert_eq!(failures(Some(plan(i64::MAX, true)), &[1, 3]), NONE);
    assert_eq!(failures(Some(plan(i64::MAX, true)), &[1, 2, 3]), ["H1"]);
    assert_eq!(failures(None, &[1, 2, 3]), NONE);
    assert_eq!(failures(None, &[1, 3]), ["H2"]);
    assert_eq!(failures(Some(plan(i64::MAX, false)), &[1, 3]), NONE);
    assert_eq!(failures(Some(plan(i64::MAX, false)), &[1, 2, 3]), NONE);
    assert_eq!(failures(Some(plan(i64::MAX, false)), &[1, 2]), ["H2"]);
}

//! Gives the rules for job sets a valid history, and mutations of it that they must reject.

use super::check;
use crate::checker::Verdict;
use crate::workflows::evidence::{Case, Event, Observation, WorkflowEvidence};
use crate::workflows::job_set::{Applied, Definition, Member, SetChange, SetRequest, SetResponse};
use crate::workflows::log_events::{LogEvent, LogEventKind};
use crate::workflows::plan::{Plan, WorkflowWorkload};
use crate::workflows::script::request_id;

const SET: &str = "set";
const ONCE: Definition = Definition { member: Member::Once, version: 0, period_ms: 0, count: 1 };

#[derive(Default)]
struct History {
    requests: Vec<SetRequest>,
    log: Vec<LogEvent>,
    observations: Vec<Observation>,
    error: Option<String>,
}

impl History {
    /// The cron job is edited at 2.5 s, pruned at 6 s and created again at 8.5 s. The count grows after its job has ended, and then new
    /// work starts a new count. Each request or dispatch has the entry whose index is its time.
    fn valid() -> History {
        let cron = |version, period_ms| Definition { member: Member::Cron, version, period_ms, count: 0 };
        let counted = |version, count| Definition { member: Member::Counted, version, period_ms: 400, count };
        let (first, edited, ended) = (cron(0, 1_000), cron(1, 2_000), (ONCE, "ENDED", "o"));
        let mut history = History::default();
        history
            .apply(500, &[(first, "CREATED", "a"), (counted(0, 1), "CREATED", "c"), (ONCE, "CREATED", "o")]);
        history.apply(0, &[(first, "UNCHANGED", "a"), (counted(0, 1), "ENDED", "c"), ended]);
        history.apply(2_500, &[(edited, "UPDATED", "a"), (counted(0, 2), "CREATED", "d"), ended]);
        history.send(6_000, SetChange::PruneCron, Vec::new());
        history.apply(8_500, &[(edited, "CREATED", "b"), (counted(1, 2), "CREATED", "e"), ended]);
        history.send(10_500, SetChange::PruneCron, Vec::new());
        history.run(Member::Once, "o/0", 500, 0);
        for (run, planned, version) in
            [("c/0", 500, 0), ("d/0", 2_500, 0), ("e/0", 8_500, 1), ("e/1", 8_900, 1)]
        {
            history.run(Member::Counted, run, planned, version);
        }
        history.run(Member::Cron, "a/0", 1_000, 0);
        history.run(Member::Cron, "a/1", 2_000, 0);
        for (run, planned) in [("a/2", 4_000), ("a/3", 6_000), ("b/0", 10_000)] {
            history.run(Member::Cron, run, planned, 1);
        }
        history
    }

    /// A time of 0 means that nothing was written.
    fn apply(&mut self, at: i64, jobs: &[(Definition, &str, &str)]) {
        let results =
            jobs.iter().map(|&(_, outcome, job)| Applied { outcome: outcome.into(), job: Some(job.into()) });
        self.send(at, SetChange::Apply(jobs.iter().map(|job| job.0).collect()), results.collect());
    }

    fn send(&mut self, at: i64, change: SetChange, results: Vec<Applied>) {
        let (index, id) = (at.cast_unsigned(), request_id(SET, self.requests.len()));
        self.log.extend((at > 0).then_some(LogEvent { index, at, kind: LogEventKind::Request { id } }));
        let response = Some(SetResponse { log_index: index, was_replayed: false, results });
        self.requests.push(SetRequest { delay_ms: 0, change, response });
    }

    fn run(&mut self, member: Member, run: &str, planned: i64, version: u32) {
        self.observations.push(Observation {
            t: 0,
            tasktracker: "w1".into(),
            task: member.task_id(SET),
            parent_run: String::new(),
            step: String::new(),
            index: 0,
            job: run[..1].into(),
            run: run.into(),
            execution: execution_at(planned + 10),
            event: Event::Scheduled { planned, version },
        });
    }

    fn forget(&mut self, run: &str) {
        self.observations.retain(|observation| observation.run != run);
    }

    fn observation(&mut self, run: &str) -> &mut Observation {
        self.observations.iter_mut().find(|observation| observation.run == run).unwrap()
    }

    fn response(&mut self, position: usize) -> &mut SetResponse {
        self.requests[position].response.as_mut().unwrap()
    }
}

fn execution_at(index: i64) -> u64 {
    format!("{index}.0").parse::<crate::checker::Id>().unwrap().0
}

/// Returns the codes of the rules that are not valid after a mutation.
fn failures(mutate: impl FnOnce(&mut History)) -> Vec<&'static str> {
    let mut history = History::valid();
    mutate(&mut history);
    let History { requests, log, observations, error } = history;
    let cases = vec![Case { error, ..Case::new(SET.into(), Plan::JobSet(requests)) }];
    let workloads = vec![WorkflowWorkload::Schedules];
    let findings =
        check(&WorkflowEvidence { workloads, cases, observations, log, ..WorkflowEvidence::default() });
    let has_failed = |verdict| matches!(verdict, Verdict::Invalid | Verdict::Unknown);
    findings.iter().filter(|(.., finding)| has_failed(finding.verdict())).map(|(id, ..)| *id).collect()
}

#[test]
fn valid_job_set_passes_even_if_a_run_executes_twice() {
    assert_eq!(failures(|_| {}), [""; 0]);
    assert_eq!(failures(|history| history.run(Member::Cron, "a/0", 1_000, 0)), [""; 0]);
}

#[test]
fn job_set_whose_requests_may_be_missing_is_inconclusive() {
    assert_eq!(failures(|history| drop(history.log.remove(1))), ["J0"]);
    let gap = || LogEvent { index: 2_000, at: 2_000, kind: LogEventKind::Gap };
    assert_eq!(failures(|history| history.log.push(gap())), [""; 0]);
    let replayed_after_gap = |history: &mut History| {
        history.log.push(gap());
        history.response(2).was_replayed = true;
    };
    assert_eq!(failures(replayed_after_gap), ["J0"]);
}

#[test]
fn lost_repeated_or_outdated_occurrence_is_rejected() {
    assert_eq!(failures(|history| history.forget("a/1")), ["J1"]);
    // This occurrence is due at the time of the prune.
    assert_eq!(failures(|history| history.forget("a/3")), ["J1"]);
    assert_eq!(failures(|history| history.run(Member::Cron, "a/9", 2_000, 0)), ["J1"]);
    assert_eq!(failures(|history| history.run(Member::Cron, "a/9", 3_000, 1)), ["J1"]);
}

#[test]
fn unchanged_apply_that_has_an_effect_is_rejected() {
    assert_eq!(failures(|history| history.run(Member::Once, "o/1", 1_500, 0)), ["J2"]);
    assert_eq!(failures(|history| history.forget("o/0")), ["J2"]);
    assert_eq!(failures(|history| history.response(1).results[0].outcome = "UPDATED".into()), ["J2"]);
    assert_eq!(failures(|history| history.response(1).results[0].job = Some("z".into())), ["J2"]);
    assert_eq!(failures(|history| history.response(4).results[2].job = None), [""; 0]);
}

#[test]
fn count_that_restarts_or_ends_early_is_rejected() {
    assert_eq!(failures(|history| history.run(Member::Counted, "d/1", 2_900, 0)), ["J3"]);
    assert_eq!(failures(|history| history.forget("e/1")), ["J3"]);
}

#[test]
fn run_of_a_pruned_schedule_is_rejected() {
    assert_eq!(failures(|history| history.run(Member::Cron, "a/4", 8_000, 1)), ["J4"]);
    let never_ends = |history: &mut History| {
        history.run(Member::Cron, "b/1", 12_000, 1);
        history.error = Some("job b is still WAITING".into());
    };
    assert_eq!(failures(never_ends), ["S1", "J4"]);
}

#[test]
fn payload_must_be_that_of_the_dispatch() {
    let with_version = |run: &'static str, planned, version| {
        move |history: &mut History| history.observation(run).event = Event::Scheduled { planned, version }
    };
    assert_eq!(failures(with_version("a/2", 4_000, 0)), ["J5"]);
    assert_eq!(failures(with_version("a/1", 2_000, 1)), ["J5"]);
    assert_eq!(failures(|history| history.observation("a/1").execution = execution_at(2_500)), [""; 0]);
    assert_eq!(failures(|history| history.observation("a/1").execution = execution_at(2_501)), ["J5"]);
}

//! The person on call, who follows the advice for every problem and for every unsuccessful run.
//!
//! Advice gets no permit from the ledger, so any repeat is a fault. Advised commands must be accepted, all work that can
//! finish must do so, and a schedule that then stops must raise an alarm.

use raftsman_domain::{RunId, Scope};
use raftsman_jobtracker::alarm::offline::OfflineMonitor;
use raftsman_jobtracker::health::{Action as Advised, Advice, Health, Search};
use raftsman_protocol::{pb, timestamp};
use raftsman_state_machine::schema::level::NEWEST;
use raftsman_state_machine::schema::row::FinalState;
use raftsman_state_machine::{BaseError, ReadRows, RunState, Tables};

use super::cluster::MINUTE;
use super::definition::{CLEANUP, Definition, Edit};
use super::examples::{hourly, pipeline, played};
use super::history::{Action, Choice, Event, History, Source};
use super::operator::bulk;
use super::requests::{Mode, Request, Response, block_on};
use super::scenario::Scenario;
use super::worker::{Ending, Entry};
use crate::common::backend::Backend as _;

pub(super) const RARE_CASES: &[&str] = &[
    "the advice backfill",
    "the advice check_outcome",
    "the advice retry",
    "the advice review",
    "the advice terminate",
    "a schedule stops",
    "a colleague makes up for a failure",
    "a colleague acts after the dry run",
    "a retry is cancelled",
    "outdated advice is refused",
    "failed work must finish",
];

/// Advice that needs more rounds than this goes in a circle.
const ROUNDS_MAX: usize = 40;
const ORIGIN: &str = "the advice";

impl Scenario {
    pub(super) fn take_the_shift(&mut self, history: &History) {
        // The other test checks this rule, which a dismissal would break.
        self.obligation = None;
        let sent = self.advice();
        self.follow_advice();
        self.resume();
        self.play(&[Event::Drain]);
        self.ledger.revoke_permits();
        self.settle();
        if !history.events.iter().any(gives_up_work) {
            self.check_failed_work();
        }
        self.follow_late(&sent);
        if self.operator.definition.hours.is_some() && self.cluster.is_active(self.operator.job) {
            let troubles =
                [Event::Start, Event::FailAt(0), Event::End(Ending::Snooze), Event::End(Ending::Loss)];
            self.stop_the_schedule(troubles[history.events.len() % troubles.len()]);
            self.settle();
        }
        self.share_a_failure(history);
    }

    /// Lets another run fail, and a colleague act before the person reads the message.
    fn share_a_failure(&mut self, history: &History) {
        let is_periodic = self.operator.definition.hours.is_some();
        self.play(&[
            if is_periodic { Event::NextHour } else { Event::Send(Action::Deploy(Edit::Input)) },
            Event::FailAt(0),
        ]);
        self.obligation = None;
        let (mut sent, newest) =
            (self.advice(), self.cluster.runs(self.operator.job).first().map(|run| run.id));
        sent.retain(|(run, advice)| *run == newest && advice.code() == "retry");
        if sent.is_empty() {
            return;
        }
        if history.events.len().is_multiple_of(3) {
            let ended = self.operator.runs(&self.cluster, |state| state.is_some());
            let position = ended.iter().position(|run| Some(*run) == newest).unwrap();
            let retry = Event::Send(Action::RetryRun(position, Choice::Continue));
            self.play(&[retry, Event::End(Ending::Snooze), Event::Send(Action::Cancel), Event::Drain]);
            let is_cancelled = matches!(&self.cluster.runs(self.operator.job)[0].state, RunState::Ended(row) if row.final_state == FinalState::Cancelled);
            if is_cancelled {
                self.report.reach("a retry is cancelled");
                if self.health(|health| health.open_failures(&Scope::default())).runs.is_empty() {
                    self.report.fault("cancelling a retry closes the failure", newest);
                }
            }
            return;
        }
        let resubmits = !is_periodic && history.source == Source::Code;
        self.play(&[
            Event::Send(if resubmits { Action::Deploy(Edit::Nothing) } else { Action::Trigger }),
            Event::Drain,
        ]);
        self.report.reach("a colleague makes up for a failure");
        let predicted = newest.map(|run| RunId { number: run.number + 1, ..run }).unwrap();
        let (run, advice) = &sent[0];
        if advice.command().contains("--if-safe")
            && self.cluster.runs(predicted.job).iter().any(|it| it.id == predicted)
        {
            self.report.reach("a colleague acts after the dry run");
            let request = self.request_for(*run, advice).unwrap();
            if block_on(request.send(&self.cluster, Mode::Planned(predicted))).is_accepted {
                self.report.fault("an outdated plan repeats the work of a colleague", advice);
            }
        }
        // The ledger counts a trigger or a resubmission as other work, but the colleague meant the same.
        if self.follow_late(&sent) {
            self.report.fault("outdated advice repeats the work of a colleague", &sent);
        }
    }

    /// Runs the retries of earlier messages, and returns whether any was accepted.
    fn follow_late(&mut self, sent: &[(Option<RunId>, Advice)]) -> bool {
        let mut has_acted = false;
        for (run, advice) in sent.iter().filter(|(_, advice)| advice.code() == "retry") {
            let request = self.request_for(*run, advice).unwrap();
            if self.send_advised(&request, advice).is_accepted {
                has_acted = true;
                self.play(&[Event::Drain]);
            } else {
                self.report.reach("outdated advice is refused");
            }
        }
        has_acted
    }

    /// Sends the request as the advised command does.
    fn send_advised(&mut self, request: &Request, advice: &Advice) -> Response {
        let trial = advice
            .command()
            .contains("--if-safe")
            .then(|| block_on(request.send(&self.cluster, Mode::DryRun)));
        let response = match trial {
            Some(trial) if !trial.plan.warnings.is_empty() => Response { is_accepted: false, ..trial },
            _ => block_on(request.send(&self.cluster, Mode::Real)),
        };
        self.report.transcript.push(format!("  {}\n    {response:?}", advice.remedy()));
        response
    }

    /// Follows advice and lets the worker succeed, until no advice is left.
    fn settle(&mut self) {
        for _ in 0..ROUNDS_MAX {
            let has_acted = self.follow_advice() || self.cluster.has_work();
            self.play(&[Event::Drain]);
            if !has_acted {
                let left = self.health(|health| Search::new(health, &Scope::default()).complete()).problems;
                if let Some(problem) = left.first() {
                    let advice = self.health(|health| Ok(health.advice(problem)));
                    self.report.fault("a problem outlasts its advice", (&problem.description, advice));
                }
                return;
            }
        }
        let advice = self.advice();
        self.report.fault("the advice never ends", advice);
    }

    /// Reads the advice again after each command, and returns whether there was any.
    fn follow_advice(&mut self) -> bool {
        let mut followed = Vec::new();
        while let Some((request, advice)) = self
            .advice()
            .into_iter()
            .filter(|(_, advice)| !followed.contains(advice))
            .find_map(|(run, advice)| Some((self.request_for(run, &advice)?, advice)))
        {
            let response = self.send_advised(&request, &advice);
            self.report.reach(&format!("{ORIGIN} {}", advice.code()));
            if !response.is_accepted {
                self.report.fault(format!("the advice {} is rejected", advice.code()), &response);
            }
            self.operator.backfills.extend(response.job);
            self.ledger.origins.extend(response.job.map(|job| (RunId { job, number: 0 }, ORIGIN)));
            self.note_retries(ORIGIN);
            followed.push(advice);
        }
        !followed.is_empty()
    }

    /// Returns the advice of `job problems` and `job explain`, each with the run that it is about.
    fn advice(&self) -> Vec<(Option<RunId>, Advice)> {
        let mut runs =
            Vec::from_iter(self.operator.all_jobs().into_iter().flat_map(|job| self.cluster.runs(job)));
        runs.retain(
            |run| matches!(&run.state, RunState::Ended(row) if row.final_state != FinalState::Succeeded),
        );
        self.health(|health| {
            let problems = Search::new(health, &Scope::default()).complete()?.problems;
            let listed = problems.iter().map(|problem| (problem.run, health.advice(problem)));
            Ok(listed
                .chain(runs.iter().map(|run| (Some(run.id), health.advice_for_failure(run.id))))
                .collect())
        })
    }

    /// A lost execution of this worker has always done its work. Where the advice leaves a choice, the person dismisses the run.
    fn request_for(&mut self, subject: Option<RunId>, advice: &Advice) -> Option<Request> {
        let wire = pb::Advice::from(advice);
        let retry = Request::Retry(pb::RetryRequest {
            run_id: wire.run_id,
            rerun_steps: wire.rerun,
            skip_steps: wire.steps,
            ..Default::default()
        });
        match &advice.action {
            Advised::Retry { .. } => Some(retry),
            Advised::CheckOutcome { steps, .. } if !steps.is_empty() => Some(retry),
            Advised::CheckOutcome { run, .. } | Advised::Dismiss(run) => bulk(pb::JobAct::Dismiss, &[run]),
            Advised::Review { run, .. } => {
                let dry_run = block_on(retry.send(&self.cluster, Mode::DryRun));
                if dry_run.is_accepted && dry_run.plan.warnings.is_empty() {
                    self.report.fault("the advice withholds a safe retry", advice);
                }
                bulk(pb::JobAct::Dismiss, &[run])
            }
            Advised::ExplainJob(newer) => {
                bulk(pb::JobAct::Dismiss, &[subject.filter(|run| run.job < *newer)?])
            }
            Advised::Terminate(run) | Advised::CleanUp(run) => {
                self.cluster.query(|tables| tables.active_run(*run)).filter(|live| live.stop.is_none())?;
                bulk(pb::JobAct::Terminate, &[run])
            }
            Advised::Trigger(job) => bulk(pb::JobAct::Trigger, &[job]),
            Advised::Resume(job) => bulk(pb::JobAct::Resume, &[job]),
            Advised::Backfill(job, range) => Some(Request::Backfill(pb::BackfillRequest {
                target: Some(pb::backfill_request::Target::JobId(job.to_string())),
                from_time: Some(timestamp(range.start)),
                to_time: Some(timestamp(range.end)),
                missing: true,
                ..Default::default()
            })),
            // The worker has free slots, and takes the run when it next polls.
            Advised::AddSlots(..) => None,
            _ if wire.code == "inspect" => None,
            other => panic!("no history gives a reason for {other:?}"),
        }
    }

    /// Checks by the worker's own record that each piece of work that failed has been done since.
    fn check_failed_work(&mut self) {
        let choices = ["review", "check_outcome", "terminate", "clean_up", "inspect"];
        if choices.iter().any(|code| self.report.reached.contains(&format!("{ORIGIN} {code}"))) {
            return;
        }
        let entries = &self.ledger.entries;
        for failed in
            entries.iter().filter(|it| it.ending == Ending::Failure && !it.work.step.starts_with(CLEANUP))
        {
            self.report.reach("failed work must finish");
            if !entries.iter().any(|it| it.work == failed.work && it.ending == Ending::Success) {
                self.report.fault("failed work never finishes", failed);
            }
        }
    }

    /// Lets the worker meet the same trouble for three intervals.
    fn stop_the_schedule(&mut self, trouble: Event) {
        let (mut monitor, first) = (OfflineMonitor::default(), self.ledger.entries.len());
        let before = self.alarms(&mut monitor);
        for _ in 0..3 * self.operator.definition.hours.unwrap_or(1) {
            self.play(&[Event::NextHour, trouble]);
        }
        let is_trouble = |entry: &Entry| entry.ending != Ending::Success;
        assert!(self.cluster.has_work() || self.ledger.entries[first..].iter().any(is_trouble));
        self.report.reach("a schedule stops");
        if self.alarms(&mut monitor).iter().all(|alarm| before.contains(alarm)) {
            self.report.fault("a schedule stops in silence", trouble);
        }
    }

    /// Evaluates the rules for a few minutes, and returns the texts of the raised alarms.
    fn alarms(&self, monitor: &mut OfflineMonitor) -> Vec<String> {
        for _ in 0..3 {
            let now = self.cluster.now() + MINUTE + MINUTE;
            self.cluster.wait_until(now);
            let command = monitor.evaluate(&self.cluster.fixture.lock().machine, now);
            self.cluster.apply(Vec::from_iter(command));
        }
        monitor.raised(&self.cluster.fixture.lock().machine).into_iter().map(|(_, text)| text).collect()
    }

    pub(super) fn health<T>(&self, read: impl FnOnce(&Health<'_>) -> Result<T, BaseError>) -> T {
        let now = self.cluster.now();
        self.cluster.query(|tables| {
            let (load, indexes) = (tables.load_snapshot(), |read: &mut dyn FnMut(&Tables)| read(tables));
            read(&Health::new(tables, &load, &indexes, now, MINUTE))
        })
    }
}

/// Whether the event can end work on purpose, or remove it from the job.
fn gives_up_work(event: &Event) -> bool {
    let gives_up = |action: &Action| {
        matches!(
            action,
            Action::Cancel
                | Action::Terminate
                | Action::Rollback
                | Action::RetryJob(Choice::Skip(_))
                | Action::RetryRun(_, Choice::Skip(_))
                | Action::Update(Edit::RemoveStep(_))
                | Action::Deploy(_)
        )
    };
    match event {
        Event::Send(action) | Event::Resend(action) => gives_up(action),
        Event::Race(action, rival) => gives_up(action) || gives_up(rival),
        _ => false,
    }
}

#[test]
fn retry_is_advised_only_while_it_is_safe() {
    let resumable = Definition { checkpoints: true, ..hourly() };
    for (job, change, expected) in [
        (Definition::default(), Action::Deploy(Edit::Input), "inspect"),
        (resumable, Action::Update(Edit::Input), "review"),
        (hourly(), Action::BackfillMissing(1), "inspect"),
        (hourly(), Action::Trigger, "check_outcome"),
        (pipeline(), Action::Update(Edit::Input), "retry"),
    ] {
        let mut scenario = played(NEWEST, Source::File, &job, &[Event::NextHour, Event::FailAt(0)]);
        let codes =
            |scenario: &Scenario| Vec::from_iter(scenario.advice().iter().map(|(_, advice)| advice.code()));
        assert_eq!(codes(&scenario), ["retry"; 2], "{job:?}");
        scenario.play(&[Event::Send(change)]);
        assert!(codes(&scenario).iter().all(|code| *code == expected), "{change:?}: {:?}", scenario.advice());
    }
}

#[test]
fn advice_makes_up_for_an_occurrence_once_after_a_second_failure() {
    for second_try in [Action::Trigger, Action::RetryJob(Choice::Continue)] {
        let events = [Event::NextHour, Event::FailAt(0), Event::Send(second_try), Event::FailAt(0)];
        let mut scenario = played(NEWEST, Source::File, &hourly(), &events);
        scenario.settle();
        let successes = scenario.ledger.entries.iter().filter(|entry| entry.ending == Ending::Success);
        assert_eq!(successes.count(), 1, "{second_try:?}: {:#?}", scenario.report.transcript);
    }
}

#[test]
fn plan_outlasts_an_occurrence_but_not_a_manual_run() {
    let between = [
        (Event::NextHour, true),
        (Event::Send(Action::Trigger), false),
        (Event::Send(Action::RetryJob(Choice::Continue)), false),
    ];
    for ((event, is_accepted), retries) in between.into_iter().flat_map(|it| [(it, true), (it, false)]) {
        let mut scenario = played(NEWEST, Source::File, &hourly(), &[Event::NextHour, Event::FailAt(0)]);
        let failed = scenario.cluster.runs(scenario.operator.job)[0].id;
        scenario.play(&[event, Event::Drain]);
        let request = if retries {
            Request::Retry(pb::RetryRequest { run_id: failed.to_string(), ..Default::default() })
        } else {
            let target = Some(pb::trigger_request::Target::JobId(failed.job.to_string()));
            Request::Trigger(pb::TriggerRequest { target, ..Default::default() })
        };
        let mode = Mode::Planned(RunId { number: failed.number + 1, ..failed });
        let response = block_on(request.send(&scenario.cluster, mode));
        assert_eq!(response.is_accepted, is_accepted, "{event:?}: {response:?}");
    }
}

#[test]
fn backfill_is_not_advised_for_the_times_of_an_older_schedule() {
    let events = [Event::NextHour, Event::NextHour, Event::NextHour, Event::Drain];
    let mut scenario = played(NEWEST, Source::File, &hourly(), &events);
    assert_eq!(scenario.advice()[0].1.code(), "backfill");
    scenario.play(&[Event::Send(Action::Deploy(Edit::Interval))]);
    assert_eq!(scenario.advice()[0].1.code(), "inspect");
}

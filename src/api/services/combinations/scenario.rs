//! Plays the events of a history, and passes what happens to the three rules.

use raftsman_protocol::pb;
use raftsman_state_machine::ReadRows;
use raftsman_state_machine::schema::level::CHECKPOINTS;
use raftsman_state_machine::schema::row::FinalState;

use super::Report;
use super::acceptance::{self, Obligation, Waivers};
use super::cluster::{Cluster, Disturbance, HOUR};
use super::definition::{Definition, Edit};
use super::history::{Action, Event, Source};
use super::ledger::Ledger;
use super::operator::{Call, Operator, bulk};
use super::predictions::Prediction;
use super::requests::{Mode, Response, block_on};
use super::worker::{Ending, Entry, Worker};
use crate::common::backend::Backend as _;

pub(super) struct Scenario {
    pub(super) cluster: Cluster,
    pub(super) operator: Operator,
    pub(super) ledger: Ledger,
    pub(super) last_response: Response,
    pub(super) worker: Worker,
    pub(super) obligation: Option<Obligation>,
    pub(super) waivers: Waivers,
    first_steps: Vec<String>,
    /// False at the levels whose releases had neither plans nor warnings.
    has_plans: bool,
    /// The last result of `future`, with the version of the cluster that it belongs to.
    known_future: ((u64, u64), Vec<Entry>),
    pub(super) report: Report,
}

impl Scenario {
    /// Creates a cluster and deploys the job.
    pub(super) fn new(level: u32, source: Source, first: Definition) -> Scenario {
        let cluster = Cluster::new(level);
        let mut scenario = Scenario {
            worker: Worker::new(&cluster, &first),
            cluster,
            first_steps: first.steps.clone(),
            operator: Operator::new(source, first),
            ledger: Ledger::default(),
            last_response: Response::default(),
            obligation: None,
            waivers: Waivers::default(),
            has_plans: level > CHECKPOINTS,
            known_future: Default::default(),
            report: Report::default(),
        };
        let call = scenario.operator.prepare(&scenario.cluster, Action::Deploy(Edit::Nothing)).unwrap();
        let response = block_on(call.request.send(&scenario.cluster, Mode::Real));
        assert!(response.is_accepted, "{response:?}");
        scenario.operator.learn(&call, &response);
        scenario.obligation =
            call.definition.clone().map(|definition| Obligation { request: call.name(), definition });
        scenario
    }

    pub(super) fn play(&mut self, events: &[Event]) {
        for &event in events {
            self.report.transcript.push(format!("  {event:?}"));
            match event {
                Event::Start => self.worker.start(&self.cluster),
                Event::End(ending) => self.worker.end(&self.cluster, ending),
                Event::FailAt(position) => self.worker.drain(&self.cluster, Some(position)),
                Event::Drain => self.worker.drain(&self.cluster, None),
                Event::NextHour => self.cluster.wait_for_next_hour(),
                Event::Expire => self.expire(),
                Event::Send(action) => self.send(action, None),
                Event::Resend(action) => self.send(action, Some(Disturbance::LeaderChange)),
                Event::Race(action, rival) => self.race(action, rival),
            }
            // The end of a run starts a retry if a file has edited its steps.
            let job = &self.operator.definition;
            if job.hours.is_none() && !job.steps.is_empty() && self.note_retries("an edit during a run") {
                self.report.reach("an edit during a run starts a retry");
            }
            for entry in std::mem::take(&mut self.worker.entries) {
                self.report.transcript.push(format!("    {entry:?}"));
                self.ledger.record(entry, &self.operator.definition, &mut self.report);
            }
        }
    }

    /// Lets all remaining work succeed, and checks that the last definition has run.
    pub(super) fn finish(mut self) -> Report {
        self.resume();
        self.play(&[Event::Drain]);
        match self.operator.definition.hours {
            None => self.check_obligation(),
            Some(hours) if self.cluster.is_active(self.operator.job) => {
                (0..hours).for_each(|_| self.cluster.wait_until(self.cluster.now() + HOUR));
                self.worker.drain(&self.cluster, None);
                acceptance::check_occurrence(
                    &self.operator.definition,
                    &self.worker.entries,
                    &mut self.report,
                );
            }
            Some(_) => {}
        }
        self.report
    }

    fn expire(&mut self) {
        let successes =
            || self.operator.runs(&self.cluster, |state| state == Some(FinalState::Succeeded)).len();
        let before = successes();
        self.cluster.expire();
        if successes() < before {
            self.report.reach("retention removes a success");
        }
    }

    /// Sends a request as a dry run and then in earnest, and compares the plan with the consequences.
    fn send(&mut self, action: Action, disturbance: Option<Disturbance>) {
        let Some(call) = self.operator.prepare(&self.cluster, action) else { return };
        let (version, old_job) = (self.cluster.version(), self.operator.job);
        let dry_run = self.has_plans.then(|| block_on(call.request.send(&self.cluster, Mode::DryRun)));
        if self.cluster.version() != version {
            self.report.fault(format!("the dry run of {} writes", call.name()), &dry_run);
        }
        let without =
            dry_run.as_ref().filter(|it| it.is_accepted && call.is_planned()).map(|_| self.future());
        let mode = if disturbance.is_some() { Mode::Keyed(version.0) } else { Mode::Real };
        *self.cluster.disturbance.lock() = disturbance;
        let response = block_on(call.request.send(&self.cluster, mode));
        let is_repeated = self.cluster.disturbance.lock().take().is_none() && mode != Mode::Real;
        if is_repeated {
            self.report.reach("a repeated request");
        }
        self.observe(&call, &response, dry_run.as_ref());
        if response.error.contains("--allow-repeat") {
            self.report.reach(&format!("{} is refused", call.name()));
        }
        let needs_confirmation =
            |it: &Response| it.plan.warnings.iter().any(|warning| warning.needs_confirmation);
        // A bulk dry run plans each id alone, so it does not see that two of them compete for the same work.
        if self.operator.has_competing_runs(&call, &response) {
            self.report.reach("the runs of a bulk retry may compete");
        } else if dry_run.as_ref().is_some_and(needs_confirmation) {
            if !response.error.contains("--allow-repeat") {
                self.report
                    .fault(format!("{} is not refused although its plan says so", call.name()), &response);
            }
        } else if let Some(dry_run) = &dry_run {
            let may_lack_plan =
                is_repeated && response.codes().iter().all(|code| dry_run.codes().contains(code));
            if dry_run.outcome != response.outcome
                || dry_run.plan.warnings != response.plan.warnings && !may_lack_plan
            {
                self.report.fault(format!("the dry run of {} has another result", call.name()), &response);
            } else if let Some(without) = &without {
                let with = &self.future();
                let (job, ledger) = (&self.operator.definition, &self.ledger);
                Prediction {
                    call: &call,
                    dry_run,
                    job,
                    ledger,
                    is_executing: self.worker.is_busy(),
                    without,
                    with,
                }
                .check(&mut self.report);
            }
        }
        if response.is_accepted {
            self.ledger.permit(&call, dry_run.as_ref(), &self.operator.definition);
        }
        if matches!(call.action, Action::Deploy(Edit::NodeGroup)) && self.operator.job != old_job {
            block_on(bulk(pb::JobAct::Cancel, &[old_job]).unwrap().send(&self.cluster, Mode::Real));
        }
        self.last_response = response;
    }

    fn race(&mut self, action: Action, rival: Action) {
        let [Some(call), Some(rival)] =
            [action, rival].map(|action| self.operator.prepare(&self.cluster, action))
        else {
            return;
        };
        *self.cluster.disturbance.lock() = Some(Disturbance::Rival(Box::new(rival.request.clone())));
        let response = block_on(call.request.send(&self.cluster, Mode::Real));
        *self.cluster.disturbance.lock() = None;
        let first = self.cluster.rival_response.lock().take().unwrap_or_default();
        for (call, response) in [(&rival, &first), (&call, &response)] {
            let plan = self.has_plans.then_some(response);
            self.observe(call, response, plan);
            if response.is_accepted {
                self.ledger.permit(call, plan, &self.operator.definition);
            }
        }
        if first.is_accepted {
            self.report.reach("a race");
        }
        if first.is_accepted && response.is_accepted {
            // The plan was made before the rival committed, so it cannot warn of the rival's work.
            self.ledger.permit(&call, None, &self.operator.definition);
            self.obligation.take_if(|_| matches!(call.action, Action::Update(_) | Action::Rollback));
        }
        self.last_response = response;
    }

    /// Takes note of the jobs, runs and definitions that a request has created. `planned` has its plan and warnings.
    fn observe(&mut self, call: &Call, response: &Response, planned: Option<&Response>) {
        self.report.transcript.push(format!("    {:?}", planned.unwrap_or(response)));
        if !response.is_accepted {
            return;
        }
        self.report.reach(call.name());
        planned.iter().flat_map(|it| it.codes()).for_each(|code| self.report.reach(code));
        if call.definition.is_some() && self.worker.is_busy() {
            self.report.reach("an edit during an execution");
        }
        self.update_obligation(call, response);
        self.ledger.note(call, response, &self.operator);
        self.operator.learn(call, response);
        let is_retry = matches!(call.action, Action::RetryJob(_) | Action::RetryRun(..) | Action::BulkRetry);
        // A file that edits only the steps of an ended workflow also continues its run.
        if is_retry || matches!(call.action, Action::Deploy(_)) && self.operator.definition.hours.is_none() {
            self.note_retries(call.name());
            if is_retry && self.operator.definition.steps != self.first_steps {
                self.report.reach("a retry follows an edit of the steps");
            }
        }
        if matches!(call.action, Action::Trigger | Action::BulkTrigger) {
            let newest = self.cluster.runs(self.operator.job).first().map(|run| (run.id, call.name()));
            self.ledger.origins.extend(newest);
        }
    }

    /// Tells the ledger which run each retry continues. Returns whether any retry is new.
    pub(super) fn note_retries(&mut self, origin: &'static str) -> bool {
        let known = self.ledger.originals.len();
        for (original, new) in self.operator.all_jobs().into_iter().flat_map(|job| self.cluster.retries(job))
        {
            self.ledger.originals.insert(new, original);
            self.ledger.origins.entry(new).or_insert(origin);
        }
        self.ledger.originals.len() > known
    }

    /// Returns the work that would succeed if no further request or occurrence came.
    fn future(&mut self) -> Vec<Entry> {
        let version = self.cluster.version();
        if self.known_future.0 != version {
            let mut worker = self.worker.clone();
            if self.cluster.has_work() {
                self.cluster.on_a_copy(|| {
                    self.resume();
                    worker.drain(&self.cluster, None);
                });
            }
            worker.entries.retain(|entry| entry.ending == Ending::Success);
            self.known_future = (version, worker.entries);
        }
        self.known_future.1.clone()
    }

    /// Resumes the suspended jobs, because a suspension only delays their work.
    pub(super) fn resume(&self) {
        for job in self.operator.all_jobs() {
            if self.cluster.query(|tables| tables.job(job)).is_some_and(|row| row.suspended.is_some()) {
                block_on(bulk(pb::JobAct::Resume, &[job]).unwrap().send(&self.cluster, Mode::Real));
            }
        }
    }
}

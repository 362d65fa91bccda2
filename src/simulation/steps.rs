//! The random steps of a simulation: client requests and injected faults.

use std::sync::Arc;

use raftsman_domain::{JobId, NodeGroup, Position, RunId, Schedule, TaskId};
use raftsman_state_machine::schema::command::{
    Cancel, JobOperation, JobRef, RaiseLevel, RequestKey, Retry, RetryFrom, RetryTarget, SetLimits, Submit,
    Terminate,
};
use raftsman_state_machine::schema::level::{FLOOR, NEWEST};
use raftsman_state_machine::schema::limits::Limits;
use raftsman_state_machine::{Command, LogEntry};

use super::cluster::NODES;
use super::coverage::RareEvent;
use super::history::CheckFailure;
use super::jobs;
use super::tracker::{Ms, RECLAIM_AFTER};
use super::workload::{Environment as _, WorkloadKind};
use super::world::{SKEW, SimEvent, World};

impl World {
    /// Advances time and then performs one random step.
    ///
    /// # Errors
    /// Returns the first violated guarantee.
    pub(super) fn step(&mut self) -> Result<(), CheckFailure> {
        let pause = match self.rng.between(0, 999) {
            0..=599 => self.rng.between(0, 40),
            600..=934 => self.rng.between(40, 250),
            935..=994 => self.rng.between(250, 1_000),
            _ => self.rng.between(1_200, 8_000),
        };
        self.run_until(self.now + pause)?;
        self.random_step()?;
        self.lead();
        Ok(())
    }

    fn random_step(&mut self) -> Result<(), CheckFailure> {
        match self.rng.between(0, 999) {
            0..=299 => self.submit(1),
            300..=339 => {
                let size = self.rng.between(2, 8);
                self.submit(size);
            }
            340..=459 => self.cancel(),
            460..=499 => self.terminate(),
            500..=539 => self.retry_manually(),
            540..=559 => self.kill_random_tracker(),
            560..=589 => self.freeze_tracker(),
            590..=609 => self.break_stream(),
            610..=649 => self.slow_stream(),
            650..=659 => self.drain_tracker()?,
            660..=669 => self.lose_leader(LeaderLoss::StepsDown),
            670..=679 => self.lose_leader(LeaderLoss::Dies),
            680..=689 => self.lose_leader(LeaderLoss::CutOff),
            690..=691 => self.lose_leader(LeaderLoss::PowerCut),
            692 => self.lose_leader(LeaderLoss::Outage),
            693..=712 => self.crash_follower(),
            713..=732 => self.jump_clock(),
            733..=742 => self.snapshot(),
            743..=842 => {
                let node = self.rng.below(NODES);
                self.cluster.replicas[node].seal();
            }
            843..=942 => {
                let node = self.rng.below(NODES);
                self.cluster.replicas[node].flush();
            }
            943..=982 => self.manage_job(),
            983..=992 => {
                // Drain a TaskTracker while a push may be in flight to it.
                self.submit(1);
                self.drain_tracker()?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Sets the first feature level and the cluster limits, and opens the client sessions.
    pub(super) fn prepare(&mut self) {
        let at = self.cluster.time(self.true_time());
        let commands = vec![Command::RaiseLevel(RaiseLevel { to: self.levels.first })];
        self.cluster.commit(Some(LogEntry::new(at, commands)));
        let reclaims_max = *self.rng.pick(&[1, 2, 5]);
        let limits = if self.has_shared_processes {
            self.process_limits()
        } else {
            Limits { reclaims_max, ..Limits::default() }
        };
        self.schedule_call(1, Command::SetLimits(SetLimits { limits, expected: None }), true);
        (0..super::calls::CLIENTS).for_each(|client| self.open_session(client));
    }

    /// Requests the newest feature level, unless the cluster has it. The request may be lost.
    pub(super) fn raise_level(&mut self) {
        if self.machine().feature_level() < NEWEST {
            self.schedule_call(1, Command::RaiseLevel(RaiseLevel { to: NEWEST }), false);
        }
    }

    fn submit(&mut self, size: u64) {
        match self.workload.kind {
            WorkloadKind::Workflows => return self.requests().submit_workflow(),
            WorkloadKind::Gates => return self.requests().submit_gated(size),
            WorkloadKind::Checkpoints => return self.requests().submit_resumable(),
            WorkloadKind::Plain => {}
        }
        let now = self.true_time();
        let mut jobs = jobs::batch(&mut self.rng, now, size);
        if self.has_failure_handlers && self.machine().feature_level() >= FLOOR {
            jobs.iter_mut()
                .for_each(|job| super::failure_handlers::add_fields(&mut self.rng, Arc::make_mut(job)));
        }
        let request = self.request_key();
        if self.rng.percent(20) {
            self.race_cancel(&jobs[0]);
        }
        if matches!(jobs[0].schedule, Schedule::Cron(_)) && self.rng.percent(30) {
            self.race_replace(&jobs[0]);
        }
        let delay = self.rng.between(1, 5);
        let has_key = request != RequestKey::None;
        self.schedule_call(delay, Command::Submit(Submit::new(request, jobs)), has_key);
    }

    /// Schedules a replacement with another expression, timed to race with the planning of the first.
    fn race_replace(&mut self, spec: &Arc<raftsman_domain::JobSpec>) {
        let jobs = vec![jobs::with_another_cron(&mut self.rng, spec)];
        let (request, delay) = (self.request_key(), self.rng.between(5, 1_500));
        let has_key = request != RequestKey::None;
        self.schedule_call(delay, Command::Submit(Submit::new(request, jobs)), has_key);
    }

    /// Schedules a cancel that arrives at about the job's due time.
    fn race_cancel(&mut self, spec: &Arc<raftsman_domain::JobSpec>) {
        let (group, task) = (spec.node_group.clone(), spec.task_id.clone());
        let due: Ms = match &spec.schedule {
            Schedule::TriggerTime(at) => at.since(self.true_time()).get(),
            Schedule::RealTime => 10,
            Schedule::Cron(_) | Schedule::Repeat(_) => self.rng.between(0, 5_000),
        };
        let delay = (due + self.rng.between(0, 60)).saturating_sub(20);
        self.cancel_at(delay, JobRef::Key(group, task));
    }

    fn cancel_at(&mut self, delay: Ms, job: JobRef) {
        let request = self.request_key();
        let has_key = request != RequestKey::None;
        self.schedule_call(
            delay,
            Command::Cancel(Cancel { request, job, reason: String::new(), rejects_approval: false }),
            has_key,
        );
    }

    fn cancel(&mut self) {
        let job = self.pick_job();
        self.cancel_at(2, job);
    }

    /// Suspends, resumes, triggers or deletes a job. A suspend is often followed by a trigger or a resume.
    fn manage_job(&mut self) {
        let job = self.pick_job();
        let choice = self.rng.between(0, 99);
        let of =
            |request| JobOperation { request, job: job.clone(), expected_revision: 0, reason: String::new() };
        let command = |choice: u64, operation: JobOperation| match choice {
            0..=59 => Command::suspend(operation),
            60..=74 => Command::Resume(operation),
            75..=89 => Command::trigger(operation),
            _ => Command::Delete(operation),
        };
        let mut steps = vec![(2, choice)];
        if choice < 60 {
            let soon = self.rng.between(5, 400);
            steps.extend(self.rng.percent(25).then_some((soon, 80)));
            let later = self.rng.between(200, 6_000);
            steps.extend(self.rng.percent(70).then_some((later, 60)));
        }
        for (delay, choice) in steps {
            let request = self.request_key();
            let has_key = request != RequestKey::None;
            self.schedule_call(delay, command(choice, of(request)), has_key);
        }
    }

    fn pick_job(&mut self) -> JobRef {
        let recent = self.calls.known.len().saturating_sub(30);
        match self.calls.known.get(recent..).filter(|known| !known.is_empty()) {
            _ if self.rng.percent(5) => JobRef::Id(JobId(Position::new(9_999_999, 0))),
            Some(known) => {
                let (job, group, task) = self.rng.pick(known).clone();
                if self.rng.percent(50) { JobRef::Id(job) } else { JobRef::Key(group, task) }
            }
            None => JobRef::Key(
                NodeGroup::new(jobs::GROUPS[0]).expect("a short name"),
                TaskId::new("nobody").expect("a short name"),
            ),
        }
    }

    fn terminate(&mut self) {
        let runs: Vec<RunId> = self.history.executing().collect();
        if !runs.is_empty() {
            let run = *self.rng.pick(&runs);
            let request = self.request_key();
            let has_key = request != RequestKey::None;
            self.schedule_call(
                2,
                Command::Terminate(Terminate { request, run, reason: String::new(), cleanup: false }),
                has_key,
            );
        }
    }

    fn retry_manually(&mut self) {
        if self.workload.kind == WorkloadKind::Checkpoints {
            return self.requests().retry_resumable();
        }
        if !self.calls.known.is_empty() {
            let (job, _, _) = self.rng.pick(&self.calls.known).clone();
            let target = match self.rng.percent(30) {
                true => RetryTarget::LastDead(JobRef::Id(job)),
                false => RetryTarget::Run(RunId { job, number: self.rng.between(0, 2) }),
            };
            let request = self.request_key();
            let has_key = request != RequestKey::None;
            self.schedule_call(
                2,
                Command::Retry(Retry { request, target, reason: String::new(), from: RetryFrom::Failure }),
                has_key,
            );
        }
    }

    fn kill_random_tracker(&mut self) {
        let number = self.rng.below(self.trackers.len());
        if self.trackers[number].alive {
            self.kill_tracker(number);
        }
    }

    /// Freezes a TaskTracker for a time that may be shorter or longer than the reclaim timeout.
    fn freeze_tracker(&mut self) {
        let random = self.rng.below(self.trackers.len());
        // Few executions are at most once, so a random choice would rarely leave one out of contact.
        let preferred = self.trackers.iter().position(|tracker| tracker.has_execution_that_continues());
        let number = preferred.unwrap_or(random);
        if self.trackers[number].alive && !self.is_frozen(number) {
            let shortest = if preferred.is_some() { RECLAIM_AFTER } else { 200 };
            let pause = self.rng.between(shortest, 3 * RECLAIM_AFTER);
            if pause > RECLAIM_AFTER + 1_000 {
                self.history.count_event(RareEvent::Zombies);
            }
            self.trackers[number].frozen_until = self.now + pause;
            self.after(pause, SimEvent::Thaw { tracker: number });
        }
    }

    fn any_stream(&mut self) -> Option<u64> {
        let open: Vec<u64> = self.trackers.iter().filter_map(|tracker| tracker.stream).collect();
        (!open.is_empty()).then(|| *self.rng.pick(&open))
    }

    fn break_stream(&mut self) {
        if let Some(stream) = self.any_stream() {
            let detection_delay_max = *self.rng.pick(&[5, 50, 2_000]);
            self.disconnect_stream(stream, detection_delay_max);
        }
    }

    fn slow_stream(&mut self) {
        let slow = self.rng.between(100, 3_500);
        if let Some(stream) = self.any_stream()
            && let Some(link) = self.links.get_mut(&stream)
        {
            link.slow = slow;
        }
    }

    fn drain_tracker(&mut self) -> Result<(), CheckFailure> {
        let number = self.rng.below(self.trackers.len());
        if self.is_frozen(number) {
            return Ok(());
        }
        self.with_tracker(number, |tracker, _, actions| tracker.drain(Ms::MAX, actions))
    }

    fn crash_follower(&mut self) {
        let leader = self.leader_term.as_ref().map(|leader_term| leader_term.node);
        let node = self.rng.below(NODES);
        if Some(node) != leader && self.cluster.replicas.iter().all(|replica| replica.up) {
            self.crash_node(node);
        }
    }

    fn crash_node(&mut self, node: usize) {
        self.history.count_event(RareEvent::Crashes);
        self.cluster.replicas[node].crash();
        let pause = self.rng.between(200, 4_000);
        self.after(pause, SimEvent::NodeUp { node });
    }

    /// Makes one node's clock jump and corrects the others, so that at most one is wrong.
    fn jump_clock(&mut self) {
        self.history.count_event(RareEvent::ClockJumps);
        for offset in &mut self.cluster.offsets {
            *offset = (*offset).clamp(-(SKEW as i64), SKEW as i64);
        }
        let by = *self.rng.pick(&[2_000, 60_000, 3_600_000]) as i64;
        let node = self.rng.below(NODES);
        self.cluster.offsets[node] = if self.rng.percent(60) { by } else { -by };
    }

    /// Installs another replica's state on a lagging replica.
    fn snapshot(&mut self) {
        let (from, to) = (self.rng.below(NODES), self.rng.below(NODES));
        let leader = self.leader_term.as_ref().map(|leader_term| leader_term.node);
        let [source, target] = [from, to].map(|node| &self.cluster.replicas[node]);
        let is_ahead = source.machine.read().applied_index() > target.machine.read().applied_index();
        if from != to && Some(to) != leader && source.up && target.up && is_ahead {
            self.history.count_event(RareEvent::Snapshots);
            self.cluster.replicas[to] = self.cluster.replicas[from].snapshot();
            let up_to = self.cluster.committed();
            self.after(1, SimEvent::Apply { node: to, up_to });
        }
    }

    /// Ends the leader's term. A prefix of its uncommitted proposals may still be committed without its
    /// knowledge.
    pub(super) fn lose_leader(&mut self, loss: LeaderLoss) {
        let Some(leader_term) = self.leader_term.take() else { return };
        self.history.count_event(RareEvent::LeaderChanges);
        let (node, mut end) = (leader_term.node, leader_term.end(self.monotonic()));
        if !end.uncommitted.is_empty() {
            self.history.count_event(RareEvent::LeaderChangesMidFlight);
        }
        for _ in 0..self.rng.below(end.uncommitted.len() + 1) {
            let entry = end.uncommitted.pop_front();
            self.history.count_event(RareEvent::ProposalsCommittedLater);
            let index = self.cluster.commit(entry);
            self.replicate(index, None);
        }
        self.history.counts.add(RareEvent::ProposalsLost, end.uncommitted.len() as u64);
        end.outcomes.into_iter().for_each(|(call, outcome)| self.send_outcome(call, outcome));
        self.break_all_streams(if loss == LeaderLoss::CutOff { 4_000 } else { 20 });
        if matches!(loss, LeaderLoss::Dies) && self.cluster.replicas.iter().all(|replica| replica.up) {
            self.crash_node(node);
        }
        if matches!(loss, LeaderLoss::PowerCut) {
            self.history.count_event(RareEvent::PowerCuts);
            let up: Vec<usize> = (0..NODES).filter(|node| self.cluster.replicas[*node].up).collect();
            up.into_iter().for_each(|node| self.crash_node(node));
        }
        let pause = match loss {
            LeaderLoss::StepsDown => self.rng.between(2, 30),
            LeaderLoss::Dies => self.rng.between(5, 700),
            LeaderLoss::CutOff => self.rng.between(500, 1_500),
            LeaderLoss::PowerCut => 500,
            LeaderLoss::Outage => self.rng.between(8_000, 90_000),
        };
        if loss == LeaderLoss::Outage {
            self.history.count_event(RareEvent::Outages);
        }
        self.after(pause, SimEvent::Elect);
    }

    fn break_all_streams(&mut self, detection_delay_max: Ms) {
        let open: Vec<u64> = self.links.keys().copied().collect();
        open.into_iter().for_each(|stream| self.disconnect_stream(stream, detection_delay_max));
    }
}

/// The reason why a leader's term ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LeaderLoss {
    StepsDown,
    Dies,
    /// The leader is partitioned, and neither it nor its TaskTrackers have noticed yet.
    CutOff,
    PowerCut,
    /// There is no leader for a long time.
    Outage,
}

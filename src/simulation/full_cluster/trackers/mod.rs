//! The TaskTrackers of the full-cluster simulation. They follow the session model in `simulation::tracker` and have
//! their own simulated streams to the leader.
//!
//! The SDK's code and the client port are not included. The path from a stream to the leader's loop mirrors
//! `rpc`.

pub(super) mod balancer;

use std::collections::VecDeque;

use raftsman_domain::{Action, ExecutionId, Millis, Outcome};
use raftsman_jobtracker::leader::{LeaderHandle, ToLeader, weight_of};
use raftsman_jobtracker::session_messages::{OUTBOX_MESSAGES_MAX, Outbox, ToTracker as Tells};
use raftsman_state_machine::schema::command::ReclaimReason;
use raftsman_state_machine::schema::reply::Push;
use tokio::sync::mpsc;

use super::super::coverage::RareEvent;
use super::super::history::{CheckFailure, ExecutionEnd};
use super::super::jobs;
use super::super::tracker::{
    FromTracker, Ms, RECLAIM_AFTER, STOP_GRACE, Stopping, ToTracker, Tracker, TrackerAction,
};
use super::super::tracker_messages::{convert_hello, to_leader_message, to_tracker_message};
use super::super::workload::Environment as _;
use super::world::{SimEvent, World};

/// The time after which a silent connection is considered dead.
pub(super) const KEEPALIVE: Ms = 3_000;
/// The retransmission delay during a partition.
const RETRANSMIT_DELAY: Ms = 200;

/// One open stream.
#[derive(Debug)]
pub(super) struct SessionStream {
    pub(super) tracker: usize,
    pub(super) host: usize,
    leader: LeaderHandle,
    outbox: Outbox,
    inbox: mpsc::Receiver<Tells>,
    to_leader: VecDeque<FromTracker>,
    to_tracker: VecDeque<ToTracker>,
    to_leader_at: Ms,
    to_tracker_at: Ms,
}

impl World {
    pub(super) fn with_tracker(
        &mut self,
        number: usize,
        item: impl FnOnce(&mut Tracker, Ms, &mut Vec<TrackerAction>),
    ) -> Result<(), CheckFailure> {
        if !self.trackers[number].alive {
            return Ok(());
        }
        let mut actions = Vec::new();
        item(&mut self.trackers[number], self.now, &mut actions);
        let mut actions = VecDeque::from(actions);
        while let Some(action) = actions.pop_front() {
            let mut more = Vec::new();
            self.perform(number, action, &mut more)?;
            actions.extend(more);
        }
        Ok(())
    }

    fn perform(
        &mut self,
        number: usize,
        action: TrackerAction,
        more: &mut Vec<TrackerAction>,
    ) -> Result<(), CheckFailure> {
        match action {
            TrackerAction::Open => self.open(number, more),
            TrackerAction::Close => {
                let stream = (self.links.iter()).find(|(_, link)| link.tracker == number).map(|(id, _)| *id);
                if let Some(stream) = stream {
                    self.after(2, SimEvent::Detached { stream });
                }
            }
            TrackerAction::Send(FromTracker::Completed(results)) if self.is_behind_balancer(number) => {
                self.send_through_balancer(number, results)
            }
            TrackerAction::Send(message) => self.send_to_leader(number, message),
            TrackerAction::Begin(push) => self.begin_execution(number, &push)?,
            TrackerAction::Interrupt(execution, why) => {
                match why {
                    Stopping::CutOff => self.history.count_event(RareEvent::SelfFenced),
                    Stopping::DrainTimeout => self.covered("executions interrupted at the drain timeout"),
                    Stopping::Ordered | Stopping::No => self.check_stop_during_drain(number, execution)?,
                }
                let start = self.trackers[number].start;
                if !self.ignores_stop.contains(&execution) {
                    let delay = self.rng.between(1, STOP_GRACE);
                    self.after(
                        delay,
                        SimEvent::Ended { tracker: number, start, execution, interrupted: true },
                    );
                }
            }
            TrackerAction::Leave => self.tracker_left(number),
        }
        Ok(())
    }

    fn open(&mut self, number: usize, more: &mut Vec<TrackerAction>) {
        if self.cut_until[number] > self.now {
            return;
        }
        // Two nodes may both believe that they lead, and either may be found first.
        let first = self.rng.below(self.hosts.len());
        let order = (0..self.hosts.len()).map(|host| (host + first) % self.hosts.len());
        let leads = |host: &usize| {
            let up = self.hosts[*host].up.as_ref();
            up.and_then(|up| up.tracker.leader())
                .filter(|_| self.is_discoverable(*host))
                .map(|leader| (*host, leader))
        };
        let Some((host, leader)) = order.into_iter().find_map(|host| leads(&host)) else { return };
        let (outbox, inbox) = mpsc::channel(OUTBOX_MESSAGES_MAX);
        self.streams += 1;
        let link = SessionStream {
            tracker: number,
            host,
            leader,
            outbox,
            inbox,
            to_leader: VecDeque::new(),
            to_tracker: VecDeque::new(),
            to_leader_at: 0,
            to_tracker_at: 0,
        };
        self.links.insert(self.streams, link);
        self.trackers[number].opened(self.now, self.streams, more);
    }

    fn send_to_leader(&mut self, number: usize, message: FromTracker) {
        let delay = self.rng.between(1, 4);
        let Some(stream) = self.trackers[number].stream else { return };
        let Some(link) = self.links.get_mut(&stream) else { return };
        link.to_leader_at = link.to_leader_at.max(self.now + delay);
        link.to_leader.push_back(message);
        let at = link.to_leader_at;
        self.at(at, SimEvent::ToLeader { stream });
    }

    /// Delivers the next message of a stream to the JobTracker.
    pub(super) fn deliver_to_leader(&mut self, stream: u64) {
        let Some(link) = self.links.get_mut(&stream) else { return };
        if self.cut_until[link.tracker] > self.now {
            return self.after(RETRANSMIT_DELAY, SimEvent::ToLeader { stream });
        }
        let Some(message) = link.to_leader.pop_front() else { return };
        let (leader, outbox, host, tracker) =
            (link.leader.clone(), link.outbox.clone(), link.host, link.tracker);
        let message = match message {
            FromTracker::Hello(hello) => {
                ToLeader::Hello { hello: convert_hello(hello, stream), outbox, stream }
            }
            message => {
                if let FromTracker::Heartbeat { sequence, .. } = &message {
                    self.acknowledge_heartbeat(host, outbox, *sequence);
                }
                let item = to_leader_message(message);
                let (queue, weight) = weight_of(&item);
                let permit = leader
                    .admission
                    .try_acquire(queue, weight)
                    .expect("the admission queues hold far more than the simulation sends");
                ToLeader::FromTracker { stream, message: item, permit }
            }
        };
        if leader.messages.send(message).is_err() {
            self.links.remove(&stream);
            self.after(2, SimEvent::Lost { tracker, stream });
        }
    }

    /// Acknowledges a heartbeat only after a majority confirms this node's leadership, as `rpc` does.
    fn acknowledge_heartbeat(&self, host: usize, outbox: Outbox, sequence: u64) {
        let Some(up) = self.hosts[host].up.as_ref() else { return };
        let raft = up.tracker.raft().clone();
        self.hosts[host].spawn(async move {
            if raft.confirm_lease_renewal().await.is_ok() {
                // The stream may have closed.
                let _ = outbox.try_send(Tells::HeartbeatAck(sequence));
            }
        });
    }

    /// Schedules the delivery of the leaders' outgoing messages.
    pub(super) fn collect_outboxes(&mut self) {
        let streams: Vec<u64> = self.links.keys().copied().collect();
        for stream in streams {
            while let Some(link) = self.links.get_mut(&stream)
                && let Ok(message) = link.inbox.try_recv()
            {
                let Some(message) = to_tracker_message(message) else { continue };
                let delay = self.rng.between(1, 4);
                let is_push = matches!(message, ToTracker::Push { .. }) && !self.healing;
                let copies = if is_push && self.rng.percent(2) { 2 } else { 1 };
                let link = self.links.get_mut(&stream).expect("the stream exists");
                link.to_tracker_at = link.to_tracker_at.max(self.now + delay);
                let (at, tracker) = (link.to_tracker_at, link.tracker);
                for _ in 0..copies {
                    link.to_tracker.push_back(message.clone());
                }
                for _ in 0..copies {
                    self.at(at, SimEvent::ToTracker { tracker, stream });
                }
            }
        }
    }

    pub(super) fn deliver_to_tracker(&mut self, number: usize, stream: u64) -> Result<(), CheckFailure> {
        if self.cut_until[number] > self.now {
            self.after(RETRANSMIT_DELAY, SimEvent::ToTracker { tracker: number, stream });
            return Ok(());
        }
        let Some(message) = self.links.get_mut(&stream).and_then(|link| link.to_tracker.pop_front()) else {
            return Ok(());
        };
        if let ToTracker::CompletedAck(answers) = &message {
            answers
                .iter()
                .try_for_each(|(execution, answer)| self.history.check_final_answer(*execution, *answer))?;
        }
        if self.trackers[number].alive && self.trackers[number].stream == Some(stream) {
            self.with_tracker(number, |tracker, now, actions| tracker.received(now, message, actions))?;
        }
        Ok(())
    }

    pub(super) fn detached(&mut self, stream: u64) {
        if let Some(link) = self.links.remove(&stream) {
            // The send fails if the term has ended, which has already dropped the stream.
            let _ = link.leader.messages.send(ToLeader::Detached { stream });
        }
    }

    /// Breaks the streams to a host whose process has ended.
    pub(super) fn break_streams(&mut self, host: usize, notifies_peer: bool) {
        let on_host = |link: &&SessionStream| link.host == host;
        let failure: Vec<(u64, usize)> = self
            .links
            .iter()
            .filter(|(_, link)| on_host(link))
            .map(|(id, link)| (*id, link.tracker))
            .collect();
        for (stream, tracker) in failure {
            self.links.remove(&stream);
            let delay = if notifies_peer { self.rng.between(1, 10) } else { KEEPALIVE };
            self.after(delay, SimEvent::Lost { tracker, stream });
        }
    }

    /// Starts user code.
    fn begin_execution(&mut self, number: usize, push: &Push) -> Result<(), CheckFailure> {
        let (tracker, start, execution) = (number, self.trackers[number].start, push.execution);
        self.check_start(number, push)?;
        self.history.begun.insert(execution);
        self.trace.record("begin", &[self.now, number as u64, execution.as_u64()]);
        // Executions are short after healing, so that the cluster drains in time even if many runs wait for
        // one slot.
        let long = match self.rng.between(0, 9) {
            0..=5 => self.rng.between(2, 100),
            _ if self.options.scenario.is_some() => self.options.longest_work,
            9 if !self.healing => self.rng.between(1_500, self.options.longest_work),
            _ => self.rng.between(100, 1_500),
        };
        if jobs::is_poison(&push.spec) {
            self.after(long.min(300), SimEvent::TrackerDies { tracker, start });
            return Ok(());
        }
        if self.rng.percent(3) && !self.healing {
            self.ignores_stop.insert(execution);
        }
        self.requests().start_job(tracker, push, long)?;
        if let Some(timeout) = push.spec.run_timeout {
            self.after(timeout.get(), SimEvent::TimedOut { tracker, start, execution });
        }
        Ok(())
    }

    /// Checks that the execution is committed and that no other healthy TaskTracker is running the same run.
    fn check_start(&self, number: usize, push: &Push) -> Result<(), CheckFailure> {
        let (run, execution) = (push.run, push.execution);
        let Some(known) = self.history.executions.get(&execution) else {
            return Err(format!("L2: execution {execution} of run {run} was started but never committed"));
        };
        if known.run != run {
            return Err(format!(
                "L2: execution {execution} belongs to run {} but was started for {run}",
                known.run
            ));
        }
        if known.end == Some(ExecutionEnd::Returned) {
            return Err(format!(
                "L2: execution {execution} of run {run} was started after it had been returned"
            ));
        }
        if self.is_stalled(number) {
            return Ok(());
        }
        for (other, tracker) in self.trackers.iter().enumerate().filter(|(other, _)| *other != number) {
            if let Some(older) = tracker.running_of(run).filter(|older| !self.may_overlap(other, *older)) {
                return Err(format!(
                    "L4: run {run} was started as {execution} while {older} was running on \
                     w{other}, which was not stalled"
                ));
            }
        }
        Ok(())
    }

    /// Returns whether an overlap is permitted: the process is dead or stalled, the user code ignores stop
    /// requests, or it was too slow to stop after its run timeout.
    fn may_overlap(&self, tracker: usize, execution: ExecutionId) -> bool {
        let timed_out = ExecutionEnd::Reclaimed(ReclaimReason::TimedOut);
        let end = self.history.executions.get(&execution).and_then(|execution| execution.end);
        !self.trackers[tracker].alive
            || self.is_stalled(tracker)
            || self.ignores_stop.contains(&execution)
            || end == Some(timed_out)
    }

    pub(super) fn is_frozen(&self, tracker: usize) -> bool {
        self.trackers[tracker].frozen_until > self.now
    }

    fn is_stalled(&self, tracker: usize) -> bool {
        self.is_frozen(tracker) || self.thawed[tracker] + RECLAIM_AFTER > self.now
    }

    pub(super) fn ended(
        &mut self,
        number: usize,
        start: u64,
        execution: ExecutionId,
        interrupted: bool,
    ) -> Result<(), CheckFailure> {
        let at = self.true_time();
        let process = &self.trackers[number];
        if !process.alive || process.start != start || !process.is_running(execution) {
            return Ok(());
        }
        let outcome = self.outcome(interrupted);
        let wrote = self.rng.percent(5);
        self.with_tracker(number, |tracker, _, actions| {
            if wrote {
                tracker.log_line(execution, at);
            }
            tracker.ended(execution, outcome, actions);
        })
    }

    fn outcome(&mut self, interrupted: bool) -> Outcome {
        let action = match self.rng.between(0, 99) {
            _ if interrupted => Action::ExecuteException,
            0..=64 => Action::ExecuteSuccess,
            65..=72 => Action::ExecuteFailed,
            73..=86 => Action::ExecuteLater,
            _ => Action::ExecuteException,
        };
        let requests_delay = action.is_retryable() && self.rng.percent(10);
        let retry_after = requests_delay.then(|| Millis::new(self.rng.between(0, 1_000)));
        Outcome { action, result: bytes::Bytes::new(), error: String::new(), retry_after }
    }

    pub(super) fn kill_tracker(&mut self, number: usize) {
        let stream = self.trackers[number].stream;
        self.trackers[number].die();
        self.backlogs[number].clear();
        // A crashed process resets its connections, but a crashed host does not.
        let delay = if self.rng.percent(70) { 3 } else { KEEPALIVE };
        if let Some(stream) = stream {
            self.after(delay, SimEvent::Detached { stream });
        }
        let delay = self.rng.between(100, 4_000);
        self.after(delay, SimEvent::Restart { tracker: number });
    }

    pub(super) fn restart_tracker(&mut self, number: usize) {
        if self.trackers[number].alive {
            return;
        }
        let keeps = self.healing || self.rng.percent(75);
        if self.trackers[number].unacked_count() > 0 {
            self.history.count_event(if keeps {
                RareEvent::UnackedAfterRestart
            } else {
                RareEvent::UnackedLost
            });
        }
        if self.is_tracker_drained(number) {
            self.covered("restarts of a drained TaskTracker");
        }
        self.trackers[number].restart(keeps);
    }

    pub(super) fn thaw_tracker(&mut self, number: usize) -> Result<(), CheckFailure> {
        if self.is_frozen(number) || self.trackers[number].frozen_until == 0 {
            return Ok(());
        }
        self.trackers[number].frozen_until = 0;
        self.thawed[number] = self.now;
        if self.rng.percent(50) {
            self.with_tracker(number, |tracker, now, actions| tracker.wake(now, actions))?;
        }
        for item in std::mem::take(&mut self.backlogs[number]) {
            self.handle_event(item)?;
        }
        Ok(())
    }
}

//! Drives the simulated TaskTrackers: it delivers their messages, performs their actions, and chooses how
//! long user code runs and how it ends. It also checks the guarantees that apply when user code starts.

use std::collections::VecDeque;

use raftsman_domain::{Action, ExecutionId, Millis, Outcome};
use raftsman_state_machine::schema::command::ReclaimReason;
use raftsman_state_machine::schema::reply::Push;

use super::coverage::RareEvent;
use super::history::{CheckFailure, ExecutionEnd};
use super::jobs;
use super::tracker::{
    FromTracker, Ms, RECLAIM_AFTER, STOP_GRACE, Stopping, ToTracker, Tracker, TrackerAction,
};
use super::workload::Environment as _;
use super::world::{SessionStream, SimEvent, World};

/// The maximum difference between cluster time and true time.
const CLOCK_SLACK: Millis = Millis::new(100);

impl World {
    pub(super) fn is_frozen(&self, tracker: usize) -> bool {
        self.trackers[tracker].frozen_until > self.now
    }

    pub(super) fn deliver_to_tracker(&mut self, event: SimEvent) -> Result<(), CheckFailure> {
        let (SimEvent::ToTracker { tracker, .. }
        | SimEvent::Lost { tracker, .. }
        | SimEvent::Ended { tracker, .. }
        | SimEvent::JobContinues { tracker, .. }) = &event
        else {
            return Ok(());
        };
        let tracker = *tracker;
        if self.is_frozen(tracker) {
            self.backlogs[tracker].push(event);
            return Ok(());
        }
        match event {
            SimEvent::ToTracker { stream, sent, message, .. }
                if self.trackers[tracker].alive && self.trackers[tracker].stream == Some(stream) =>
            {
                if matches!(message, ToTracker::Push { .. }) && sent + 500 < self.now {
                    self.history.count_event(RareEvent::LatePushes);
                }
                self.with_tracker(tracker, |tracker, now, actions| tracker.received(now, message, actions))?;
            }
            SimEvent::Lost { stream, .. } if self.trackers[tracker].stream == Some(stream) => {
                self.trackers[tracker].lost(self.now);
            }
            // The event belongs to a stream that the TaskTracker has abandoned.
            SimEvent::ToTracker { .. } | SimEvent::Lost { .. } => {}
            SimEvent::Ended { start, execution, interrupted, .. } => {
                let at = self.true_time();
                let process = &self.trackers[tracker];
                if process.alive && process.start == start && process.is_running(execution) {
                    let outcome = self.outcome(interrupted);
                    let wrote = self.rng.percent(5);
                    self.with_tracker(tracker, |tracker, _, actions| {
                        if wrote {
                            tracker.log_line(execution, at);
                        }
                        tracker.ended(execution, outcome, actions);
                    })?;
                }
            }
            SimEvent::JobContinues { job, .. } => self.requests().continue_job_code(job)?,
            _ => {}
        }
        Ok(())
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

    /// Runs one step of a TaskTracker if it is alive, and performs the resulting actions.
    pub(super) fn with_tracker(
        &mut self,
        number: usize,
        step: impl FnOnce(&mut Tracker, Ms, &mut Vec<TrackerAction>),
    ) -> Result<(), CheckFailure> {
        let mut actions = Vec::new();
        if self.trackers[number].alive {
            step(&mut self.trackers[number], self.now, &mut actions);
        }
        let mut todo: VecDeque<TrackerAction> = actions.into();
        while let Some(action) = todo.pop_front() {
            let mut more = Vec::new();
            self.perform(number, action, &mut more)?;
            todo.extend(more);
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
                let open =
                    self.links.iter().find(|(_, link)| link.tracker == number).map(|(stream, _)| *stream);
                if let Some(stream) = open {
                    self.after(2, SimEvent::Detached { stream });
                }
            }
            TrackerAction::Send(message) => self.send_to_leader(number, message),
            TrackerAction::Begin(push) => self.begin(number, &push)?,
            TrackerAction::Interrupt(execution, why) => {
                if why == Stopping::CutOff {
                    self.history.count_event(RareEvent::SelfFenced);
                } else if !self.history.may_be_stopped(execution, self.true_time() + CLOCK_SLACK) {
                    return Err(format!("execution {execution} was asked to stop without a reason"));
                }
                let start = self.trackers[number].start;
                if !self.ignores_stop.contains(&execution) {
                    let delay = self.rng.between(1, STOP_GRACE);
                    let ended = SimEvent::Ended { tracker: number, start, execution, interrupted: true };
                    self.after(delay, ended);
                }
            }
            TrackerAction::Leave => {
                self.history.count_event(RareEvent::Drains);
                self.trackers[number].die();
                let delay = self.rng.between(200, 3_000);
                self.after(delay, SimEvent::Restart { tracker: number });
            }
        }
        Ok(())
    }

    fn open(&mut self, number: usize, more: &mut Vec<TrackerAction>) {
        let Some(term) = self.leader_term.as_ref().map(|leader_term| leader_term.term) else { return };
        self.streams += 1;
        let link = SessionStream { tracker: number, term, to_tracker_at: 0, to_leader_at: 0, slow: 0 };
        self.links.insert(self.streams, link);
        self.trackers[number].opened(self.now, self.streams, more);
    }

    fn send_to_leader(&mut self, number: usize, message: FromTracker) {
        let delay = self.rng.between(1, 4);
        let Some(stream) = self.trackers[number].stream else { return };
        let Some(link) = self.links.get_mut(&stream) else { return };
        link.to_leader_at = link.to_leader_at.max(self.now) + delay;
        let at = link.to_leader_at;
        self.at(at, SimEvent::ToLeader { stream, message });
    }

    /// Starts user code.
    fn begin(&mut self, number: usize, push: &Push) -> Result<(), CheckFailure> {
        let (tracker, start, execution) = (number, self.trackers[number].start, push.execution);
        self.check_start(number, push)?;
        self.history.begun.insert(execution);
        let long = match self.rng.between(0, 9) {
            0..=5 => self.rng.between(2, 100),
            6..=8 => self.rng.between(100, 1_500),
            _ => self.rng.between(1_500, 8_000),
        };
        if jobs::is_poison(&push.spec) {
            self.after(long.min(300), SimEvent::Crash { tracker, start });
            return Ok(());
        }
        if self.begin_suspect(tracker, push) {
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
            return Err(format!("execution {execution} of run {run} was started but never committed"));
        };
        if known.run != run {
            return Err(format!(
                "execution {execution} belongs to run {} but was started for {run}",
                known.run
            ));
        }
        if matches!(known.end, Some(ExecutionEnd::Returned | ExecutionEnd::Interrupted)) {
            return Err(format!("execution {execution} of run {run} was started after it had been returned"));
        }
        if self.is_stalled(number) {
            // A stalled process may start a push that it received before it was declared offline.
            return Ok(());
        }
        for (other, tracker) in self.trackers.iter().enumerate().filter(|(other, _)| *other != number) {
            let same = tracker.running_of(run).filter(|older| !self.may_overlap(other, *older));
            if let Some(older) = same {
                return Err(format!(
                    "run {run} was started as {execution} while {older} was running on \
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

    /// Returns whether the process is frozen or was frozen recently.
    fn is_stalled(&self, tracker: usize) -> bool {
        self.is_frozen(tracker) || self.thawed[tracker] + RECLAIM_AFTER > self.now
    }

    /// Kills the TaskTracker's process. Its TaskTrackers restart one after another.
    pub(super) fn kill_tracker(&mut self, number: usize) {
        self.end_process(number).into_iter().for_each(|number| self.crash_tracker(number));
    }

    fn crash_tracker(&mut self, number: usize) {
        let stream = self.trackers[number].stream;
        self.trackers[number].die();
        self.backlogs[number].clear();
        // A crashed process resets its connections, but a crashed host does not.
        if let Some(stream) = stream.filter(|_| self.rng.percent(70)) {
            self.after(3, SimEvent::Detached { stream });
        }
        let delay = self.restart_delay(number);
        self.after(delay, SimEvent::Restart { tracker: number });
    }

    pub(super) fn restart(&mut self, number: usize) {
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
        self.trackers[number].restart(keeps);
    }

    pub(super) fn thaw(&mut self, number: usize) -> Result<(), CheckFailure> {
        if self.is_frozen(number) || self.trackers[number].frozen_until == 0 {
            return Ok(());
        }
        self.trackers[number].frozen_until = 0;
        self.thawed[number] = self.now;
        if self.rng.percent(50) {
            self.with_tracker(number, |tracker, now, actions| tracker.wake(now, actions))?;
        }
        for event in std::mem::take(&mut self.backlogs[number]) {
            self.deliver_to_tracker(event)?;
        }
        Ok(())
    }
}

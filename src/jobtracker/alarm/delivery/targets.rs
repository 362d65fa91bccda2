//! The loop that follows the targets and starts their rounds of delivery.
//!
//! One scan of the alarm rows serves all targets, and runs outside the async runtime. A scan considers only targets
//! whose last round ended before it began, so it sees every delivery that they have recorded.
//!
//! Reading the alarms takes a snapshot of the rows, which makes a busy node write its buffer to disk early. A scan
//! therefore reads them only if a target is ready and this node is the leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use raftsman_domain::{AlarmTarget, Timestamp};
use raftsman_state_machine::BaseError;
use raftsman_state_machine::schema::target::TargetFormat;
use tokio::task::{self, JoinError, JoinSet};

use super::notification::Notification;
use super::round::Round;
use super::schedule::Schedule;
use super::stored_state::{StoredSettings, cluster_alarms};
use super::{AlarmView, route};
use crate::JobTracker;
use crate::node_state::alarm_targets::{self, Target};

/// The maximum time between scans. Nothing wakes the loop when a silence expires, a reminder is due, or another
/// node changes a target.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The minimum time between scans, so that many wake-ups share one.
const SCAN_GAP: Duration = Duration::from_millis(100);

/// Starts the delivery of notifications, which runs until the node stops.
pub(in crate::alarm) fn start(tracker: &JobTracker) {
    tokio::spawn(run(tracker.clone()));
}

async fn run(tracker: JobTracker) {
    let mut changed = tracker.alarms().changed.subscribe();
    let poll_interval = POLL_INTERVAL.min(tracker.options().alarms.evaluate_every);
    let mut targets = Targets::default();
    let mut rounds = JoinSet::new();
    loop {
        let scan = Scan {
            tracker: &tracker,
            is_leader: tracker.leader().is_some(),
            time: tracker.now(),
            now: tracker.clock().monotonic(),
        };
        let due = tokio::select! {
            () = tracker.stopping().cancelled() => return,
            due = targets.find_due(&scan) => due,
        };
        match due {
            Ok(due) => targets.start_rounds(&tracker, due, &mut rounds),
            // A disk failure here also fails the next log entry, which stops the node.
            Err(error) => raftsman_log::warn!(%error, "failed to read alarms for their notifications"),
        }
        let delay = targets.next_due(scan.now).map_or(poll_interval, |due| {
            poll_interval.min(due.saturating_duration_since(tracker.clock().monotonic()))
        });
        let gap = tokio::time::sleep(SCAN_GAP);
        tokio::select! {
            () = tracker.stopping().cancelled() => return,
            _ = changed.changed() => {}
            () = tokio::time::sleep(delay) => {}
            Some(ended) = rounds.join_next_with_id() => targets.end_round(ended),
        }
        tokio::select! {
            () = tracker.stopping().cancelled() => return,
            () = gap => {}
        }
        while let Some(ended) = rounds.try_join_next_with_id() {
            targets.end_round(ended);
        }
    }
}

/// The inputs of one scan, besides the rows.
struct Scan<'a> {
    tracker: &'a JobTracker,
    is_leader: bool,
    time: Timestamp,
    now: Instant,
}

impl Scan<'_> {
    /// Returns the alarms that this node sends: the cluster's if it is the leader, and its local ones.
    async fn alarms(&self, stored: &StoredSettings) -> Result<Vec<Arc<AlarmView>>, BaseError> {
        let mut alarms =
            if self.is_leader { cluster_alarms(self.tracker, self.time).await? } else { Vec::new() };
        alarms.extend(self.tracker.local_alarms(&stored.silences));
        Ok(alarms.into_iter().map(Arc::new).collect())
    }
}

#[derive(Default)]
struct Targets {
    stored: StoredSettings,
    states: BTreeMap<AlarmTarget, TargetState>,
    /// The cluster time of the previous scan, or zero before the first one.
    scanned: Timestamp,
}

struct TargetState {
    target: Arc<Target>,
    /// The cluster time of the last scan that did not see the target with its current route. It is zero for a
    /// target that exists when the node starts, which therefore gets the notifications that it has missed.
    since: Timestamp,
    schedule: Schedule,
    /// The task of the round in progress.
    round: Option<task::Id>,
}

/// The notifications to send now, per target.
type Due = Vec<(AlarmTarget, Vec<Notification>)>;

impl Targets {
    async fn find_due(&mut self, scan: &Scan<'_>) -> Result<Due, BaseError> {
        let options = &scan.tracker.options().alarms;
        self.stored.refresh(scan.tracker, scan.time).await?;
        self.update(alarm_targets::all(options, self.stored.targets.clone()), self.stored.time);
        let statistics = &scan.tracker.alarms().statistics;
        statistics.lock().retain(|name, _| self.states.contains_key(name));
        let is_ready = |state: &TargetState| state.round.is_none() && state.schedule.is_ready(scan.now);
        let mut all_due = Due::new();
        if !self.states.values().any(is_ready) {
            return Ok(all_due);
        }
        let alarms = scan.alarms(&self.stored).await?;
        for (name, state) in self.states.iter_mut().filter(|(_, state)| is_ready(state)) {
            let pending = alarms.iter().filter_map(|alarm| {
                let pending = route::pending(&state.target, state.since, alarm, options, scan.time)?;
                Some(Notification { alarm: Arc::clone(alarm), pending, log: Vec::new() })
            });
            let pending: Vec<Notification> = pending.collect();
            if pending.is_empty() && state.schedule.has_failures() {
                statistics.lock().entry(name.clone()).or_default().error = None;
            }
            // An outage raises many alarms within seconds, so wait and send them in one email.
            let mail = options.mail.as_ref().filter(|_| state.target.settings.format == TargetFormat::Mail);
            let due =
                state.schedule.select(pending, mail.map_or(Duration::ZERO, |mail| mail.batch), scan.now);
            if !due.is_empty() || state.schedule.has_due_email(scan.now) {
                all_due.push((name.clone(), due));
            }
        }
        Ok(all_due)
    }

    /// Adds, changes and removes targets. A target whose round is in progress is left to a later scan.
    fn update(&mut self, current: Vec<Target>, time: Timestamp) {
        let since = std::mem::replace(&mut self.scanned, time);
        self.states
            .retain(|name, state| state.round.is_some() || current.iter().any(|target| target.name == *name));
        for target in current {
            let Some(state) = self.states.get_mut(&target.name) else {
                let (name, target) = (target.name.clone(), Arc::new(target));
                self.states
                    .insert(name, TargetState { target, since, schedule: Schedule::default(), round: None });
                continue;
            };
            if state.round.is_none() && *state.target != target {
                if state.target.settings.route != target.settings.route {
                    state.since = since;
                }
                state.target = Arc::new(target);
                state.schedule.reset();
            }
        }
    }

    fn start_rounds(&mut self, tracker: &JobTracker, all_due: Due, rounds: &mut JoinSet<Schedule>) {
        for (name, due) in all_due {
            let Some(state) = self.states.get_mut(&name) else { continue };
            let (target, schedule) = (Arc::clone(&state.target), state.schedule.clone());
            state.round =
                Some(rounds.spawn(Round { tracker: tracker.clone(), target, schedule }.run(due)).id());
        }
    }

    fn end_round(&mut self, ended: Result<(task::Id, Schedule), JoinError>) {
        let id = ended.as_ref().map_or_else(JoinError::id, |(id, _)| *id);
        let Some(state) = self.states.values_mut().find(|state| state.round == Some(id)) else { return };
        state.round = None;
        if let Ok((_, schedule)) = ended {
            state.schedule = schedule;
        }
    }

    fn next_due(&self, now: Instant) -> Option<Instant> {
        let idle = self.states.values().filter(|state| state.round.is_none());
        idle.filter_map(|state| state.schedule.next_due(now)).min()
    }
}

impl JobTracker {
    /// Makes this node apply a change to the stored targets now instead of at its next scan.
    pub fn reload_targets(&self) {
        self.alarms().wake_targets();
    }
}

#[cfg(test)]
mod tests {
    use raftsman_state_machine::schema::target::{TargetRoute, TargetRow, WriteOnly};

    use super::*;
    use crate::node_state::alarm_targets::Origin;

    fn stored(name: &str) -> Target {
        let settings = TargetRow {
            format: TargetFormat::Webhook,
            url: WriteOnly::default(),
            secret: WriteOnly::default(),
            recipients: Vec::new(),
            route: TargetRoute::default(),
        };
        Target { name: name.parse().unwrap(), settings, origin: Origin::Stored }
    }

    #[test]
    fn target_that_exists_at_the_start_is_owed_earlier_alarms() {
        let mut targets = Targets::default();
        targets.update(vec![stored("first")], Timestamp::from_millis(5_000));
        targets.update(vec![stored("first"), stored("second")], Timestamp::from_millis(9_000));
        let since: Vec<u64> = targets.states.values().map(|state| state.since.as_millis()).collect();
        assert_eq!(since, [0, 5_000]);
    }
}

//! Builds the next log entry from the queued commands, a tick if anything is due, and piggybacked dispatches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use raftsman_dispatch::{Event, Intent, Load, RoutedDemand};
use raftsman_domain::{Action, ExecutionId, JobSpec, Kind, NodeGroup, SessionId, Timestamp};
use raftsman_state_machine::schema::command::{Complete, Dispatch, Reclaim, Return, RunClass};
use raftsman_state_machine::schema::row::JobRow;
use raftsman_state_machine::views::next_children::NextChildren;
use raftsman_state_machine::{
    BaseError, Command, Envelope, Indexes, LogEntry, ProcessHold, ReadRows, StateMachine,
};

use super::LeaderState;
use super::proposal::{BuiltEntry, InFlightEntry, Origin};
use super::quarantine_stalls::QuarantineStalls;
use crate::leader::IN_FLIGHT_MAX;
use crate::leader::admission::backlog_pacing::JOBS_PER_ENTRY;
use crate::leader::admission::controller::AdmissionQueue;
use crate::leader::admission::queues::{Pacing, group_of};

/// When many runs become due together, only this many are dispatched in the same entry as the tick, and the
/// rest in the next entry. Each one may need a disk read, which blocks the leader's loop.
const PREDICTED_DUE_MAX: usize = 32;
/// The children that follow are predicted only for commands with at most this many results. Larger batches mean that
/// the next entry follows at once anyway.
const PREDICTED_RESULTS_MAX: usize = 8;

impl LeaderState {
    /// Builds the next entry with the timestamp `at`, or returns `None` if there is nothing to propose.
    pub fn build_entry(&mut self, now: Instant, at: Timestamp) -> Option<BuiltEntry> {
        self.finish_leaving();
        self.update_pauses();
        self.update_process_holds(at);
        if self.is_backing_off(now) {
            return None;
        }
        self.queue_group_stats(at);
        if !self.stats.awaits_tracker_samples(at) {
            self.release_samples();
        }
        let jobs_max = self.isolation.jobs_max(now);
        let mut taken = self.take_commands(at, jobs_max, jobs_max.is_none());
        if !self.ticking && self.next_due.is_some_and(|due| due <= at) {
            self.ticking = true;
            taken.push((Command::Tick.into(), Origin::Tick));
            taken.extend(
                self.burst_pacing.overtake().map(|it| (Command::Overtake(it).into(), Origin::Internal)),
            );
        }
        let mut expected = self.predict_ready(now, at, &taken);
        taken.extend(self.dispatches(now, jobs_max));
        // Without a next entry, a throttled submission would wait for ever.
        if taken.is_empty() && jobs_max.is_some() && self.entries_in_flight == 0 {
            taken = self.take_commands(at, jobs_max, true);
            expected = self.predict_ready(now, at, &taken);
            taken.extend(self.dispatches(now, jobs_max));
        }
        if taken.is_empty() {
            return None;
        }
        self.entries_in_flight += 1;
        self.queues.end_entry(submits_per_entry(jobs_max));
        self.record_activity(now, &taken);
        let freed_groups = self.groups_freed_by(&taken);
        let (commands, origins): (_, Vec<Origin>) = taken.into_iter().unzip();
        let received =
            origins.iter().filter_map(Origin::received).min().unwrap_or_else(tokio::time::Instant::now);
        Some((
            LogEntry { at, commands },
            InFlightEntry { origins, received, built: now, expected, freed_groups },
        ))
    }

    /// Takes queued commands. `jobs_max` is the limit that isolates node groups from each other.
    fn take_commands(
        &mut self,
        at: Timestamp,
        jobs_max: Option<u32>,
        fills_empty_entry: bool,
    ) -> Vec<(Envelope, Origin)> {
        let (roster, machine) = (self.dispatcher.roster(), &self.machine);
        // Throttling submissions gains their own group nothing if none of its runs can start.
        let has_backlog = |group: &NodeGroup| {
            roster.sessions(group).next().is_some() && {
                let machine = machine.read();
                let indexes = machine.tables().indexes();
                indexes.unblocked_runs(group) > 0 && !indexes.is_paused(group)
            }
        };
        let mut taken = self.queues.take_entry(Pacing {
            applies_to: |group: &NodeGroup| jobs_max.is_some() || has_backlog(group),
            jobs_per_entry: submits_per_entry(jobs_max),
            fills_empty_entry,
        });
        self.hold_for_plans(at, &mut taken);
        taken
    }

    fn record_activity(&mut self, now: Instant, taken: &[(Envelope, Origin)]) {
        for (Envelope { command, .. }, origin) in taken {
            let group = match origin {
                Origin::Dispatch { session, .. } => self.dispatcher.roster().group_of(*session),
                _ => group_of(command),
            };
            if let Some(group) = group {
                self.isolation.record_activity(now, group);
            }
        }
    }

    /// Returns the groups in which the commands free slots without a session's message, as a reclaim after a timeout or a
    /// result without a session does. If the run ends there, nothing else prompts a dispatch.
    fn groups_freed_by(&self, taken: &[(Envelope, Origin)]) -> BTreeSet<NodeGroup> {
        let mut ended: Vec<&ExecutionId> = Vec::new();
        for (Envelope { command, .. }, _) in
            taken.iter().filter(|(_, origin)| !matches!(origin, Origin::Completed { .. }))
        {
            if let Command::Reclaim(Reclaim { executions, .. }) | Command::Return(Return { executions, .. }) =
                command
            {
                ended.extend(executions);
            } else if let Command::Complete(complete) = command {
                ended.extend(complete.results.iter().map(|result| &result.execution));
            }
        }
        let machine = self.machine.read();
        let indexes = machine.tables().indexes();
        let sessions =
            ended.into_iter().filter_map(|execution| indexes.session(indexes.execution(*execution)?.1));
        sessions.map(|(group, _)| group.clone()).collect()
    }

    /// Queues the node groups' statistics once a minute. They are not urgent, so they have the lowest
    /// priority.
    fn queue_group_stats(&mut self, at: Timestamp) {
        if !self.stats.is_due(at) {
            return;
        }
        match self.stats.take_samples(at, &self.machine.read()) {
            Ok(commands) => {
                commands.into_iter().for_each(|stats| {
                    self.queues.push(AdmissionQueue::Log, Command::Stats(stats), Origin::Internal);
                });
            }
            // A disk failure here also fails the next entry, which stops the node.
            Err(error) => {
                raftsman_log::error!(%error, "failed to collect node group statistics for this minute")
            }
        }
    }

    /// Predicts which runs the entry's commands make ready and which slots they free, so that the same entry
    /// can dispatch them. A workflow is never dispatched, but its children are. A routed or gated run waits for the next entry,
    /// when the tables show who may take it.
    fn predict_ready(
        &mut self,
        now: Instant,
        at: Timestamp,
        taken: &[(Envelope, Origin)],
    ) -> Vec<(NodeGroup, Kind, usize)> {
        let mut expected: BTreeMap<(NodeGroup, Kind), usize> = BTreeMap::new();
        let (mut first_children, mut released) = (Vec::new(), Vec::new());
        let mut expect = |spec: &JobSpec| {
            if spec.is_workflow() {
                first_children.extend(NextChildren::at_start_of(spec));
            } else if spec.extension.route.is_none() && spec.extension.gate.is_none() {
                *expected.entry((spec.node_group.clone(), spec.kind.clone())).or_default() += 1;
            }
        };
        for (Envelope { command, .. }, origin) in taken {
            if let Command::Submit(submit) = command {
                let at_once =
                    submit.jobs.iter().filter(|spec| spec.one_shot_due(at).is_some_and(|due| due <= at));
                at_once.for_each(|spec| expect(spec));
            }
            if let Command::Tick = command {
                // A disk failure here also fails the entry, which stops the node.
                self.due_jobs(at).unwrap_or_default().iter().for_each(|job| expect(&job.spec));
            }
            if let Command::Complete(complete) = command {
                released.extend(self.children_released_by(complete));
            }
            if let Origin::Completed { session, executions, .. } = origin {
                let (session, executions) = (*session, executions.clone());
                self.dispatcher.step(now, Event::Freed { session, executions });
                self.mark_dirty_group_of(session);
            }
        }
        for NextChildren { node_group, kind, count } in first_children.into_iter().chain(released) {
            *expected.entry((node_group, kind)).or_default() += count;
        }
        let expected: Vec<_> =
            expected.into_iter().map(|((group, kind), count)| (group, kind, count)).collect();
        for (group, kind, count) in &expected {
            self.expected.add(group, kind, *count);
            self.dirty.insert(group.clone());
        }
        expected
    }

    fn children_released_by(&self, complete: &Complete) -> Vec<NextChildren> {
        let machine = self.machine.read();
        let tables = machine.tables();
        if complete.results.len() > PREDICTED_RESULTS_MAX || tables.indexes().workflows().parents().is_empty()
        {
            return Vec::new();
        }
        let successes =
            complete.results.iter().filter(|result| result.outcome.action == Action::ExecuteSuccess);
        // A disk failure here also fails the entry, which stops the node.
        successes
            .flat_map(|result| tables.children_released_by(result.execution).unwrap_or_default())
            .collect()
    }

    /// Returns the first jobs that have a run due by `at`.
    fn due_jobs(&self, at: Timestamp) -> Result<Vec<Arc<JobRow>>, BaseError> {
        let machine = self.machine.read();
        let tables = machine.tables();
        let due = tables.indexes().due_within(at, PREDICTED_DUE_MAX, machine.feature_level());
        due.into_iter().filter_map(|waiter| tables.job(waiter.job()).transpose()).collect()
    }

    fn dispatches(&mut self, now: Instant, jobs_max: Option<u32>) -> Vec<(Envelope, Origin)> {
        if self.dirty.is_empty() || !self.deliveries.pauses.is_empty() {
            return Vec::new();
        }
        let dirty = std::mem::take(&mut self.dirty);
        self.settle_quarantine();
        let mut suspects = Vec::new();
        let mut with_suspects = BTreeSet::new();
        let mut plain = Vec::new();
        let mut routed = Vec::new();
        {
            let machine = Arc::clone(&self.machine);
            let machine = machine.read();
            let indexes = machine.tables().indexes();
            // A paused group becomes dirty again when it is resumed.
            for group in dirty.into_iter().filter(|group| !indexes.is_paused(group)) {
                let with_suspect = indexes.ready(&group).filter(|it| it.has_suspects());
                // Only these runs need the load of every TaskTracker in the group.
                if with_suspect.is_some() || RoutedDemand::exists(indexes, &group) {
                    self.count_executing(now, &machine, &group);
                    if self.dispatcher.roster().free(&group) == 0 {
                        continue;
                    }
                }
                let demand = RoutedDemand::of(self.dispatcher.roster(), indexes, &group);
                let mut ready =
                    self.expected.estimate_ready(self.dispatcher.roster(), indexes, &group, &demand);
                if let Some(queue) = with_suspect {
                    if let Some(suspect) = self.quarantine(&machine, &group, queue) {
                        suspects.push(suspect);
                        self.count_executing(now, &machine, &group);
                    }
                    for (kind, count) in queue.suspect_counts() {
                        ready.entry(kind.clone()).and_modify(|ready| *ready = ready.saturating_sub(count));
                    }
                    with_suspects.extend(self.dispatcher.roster().sessions(&group));
                }
                // The results of the dispatches in flight make the group dirty again.
                let reserved = self.dispatcher.roster().reserved(&group);
                let runs_max = jobs_max.map_or(u32::MAX, |jobs| jobs.saturating_sub(reserved));
                routed.extend(self.dispatcher.assign_routed(demand.at_most(runs_max)));
                let quarantining = self.quarantining.get(&group).copied();
                plain.extend(self.dispatcher.assign(&group, ready, runs_max, |session| {
                    Some(load(indexes, session, quarantining, &self.stalls, &self.process_holds))
                }));
            }
        }
        let dispatch = |intent| match intent {
            Intent::Dispatch { session, runs_max } => {
                let origin = Origin::Dispatch { session, requested: runs_max };
                let only = with_suspects.contains(&session).then_some(RunClass::Ordinary);
                Some((Command::Dispatch(Dispatch { session, runs_max, only }).into(), origin))
            }
            Intent::Offline { .. }
            | Intent::Terminate { .. }
            | Intent::Reclaim { .. }
            | Intent::Redispatch { .. } => None,
        };
        suspects.into_iter().chain(plain.into_iter().chain(routed).filter_map(dispatch)).collect()
    }

    /// Refreshes the dispatcher's execution counts from the tables, which may be ahead of the replies that
    /// the leader has processed.
    fn count_executing(&mut self, now: Instant, machine: &StateMachine, group: &NodeGroup) {
        let sessions: Vec<SessionId> = self.dispatcher.roster().sessions(group).collect();
        for session in sessions {
            let Load { executing, slots } = load(
                machine.tables().indexes(),
                session,
                self.quarantining.get(group).copied(),
                &self.stalls,
                &self.process_holds,
            );
            self.dispatcher.step(now, Event::Synced { session, executing, slots });
        }
    }
}

fn submits_per_entry(jobs_max: Option<u32>) -> usize {
    jobs_max.map_or(JOBS_PER_ENTRY, |jobs| jobs as usize / IN_FLIGHT_MAX)
}

/// Reads a session's load from the tables. `quarantining` is the session of its group to which a suspected poison job is being
/// dispatched. A TaskTracker that runs such a job receives no other runs, unless that stalls them for too long.
/// Neither do the other node groups of its process.
fn load(
    indexes: &Indexes,
    session: SessionId,
    quarantining: Option<SessionId>,
    stalls: &QuarantineStalls,
    holds: &BTreeMap<SessionId, ProcessHold>,
) -> Load {
    let is_quarantined =
        indexes.has_suspect(session) && !stalls.is_lifted(session) || quarantining == Some(session);
    Load {
        executing: indexes.executing_on(session),
        slots: if is_quarantined || holds.contains_key(&session) { 0 } else { indexes.slots(session) },
    }
}

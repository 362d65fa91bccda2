//! Finds the gated runs that TaskTrackers may start. `Dispatch` and the leader use the same rules, so the leader never
//! asks for a run that the state machine would not start.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftsman_domain::{NodeGroup, Rate, SessionId, Timestamp};

use super::GateState;
use super::key::Turn;
use super::lane::{Lane, Need, Target};
use crate::index::active::Indexes;
use crate::index::ready::ReadyRank;
use crate::index::routes::Demand;
use crate::schema::command::RunClass;
use crate::schema::gate::TokenBucket;

impl Indexes {
    /// Returns the gated runs that the session would start next: each gate chooses fairly among its keys, and the choices
    /// compete by priority and due time. The list ends after `max` runs, or where an earlier start could change the choice.
    pub fn next_gated_runs(&self, session: SessionId, only: Option<RunClass>, max: usize) -> Vec<ReadyRank> {
        let Some((group, _)) = self.session(session) else { return Vec::new() };
        let accepts =
            |lane: &Lane| lane.is_dispatched_with(only) && !self.takers(group, lane, &[session]).is_empty();
        let (mut best, mut runner_up) = (None, None::<ReadyRank>);
        for gate in self.open_gates(group) {
            let Some(mut rank) = gate.next_run(accepts) else { continue };
            if best.is_none_or(|(best, _)| rank < best) {
                let Some((replaced, _)) = best.replace((rank, gate)) else { continue };
                rank = replaced;
            }
            runner_up = Some(runner_up.map_or(rank, |other| other.min(rank)));
        }
        let runs = best.and_then(|(_, gate)| gate.independent_runs(accepts)).into_iter().flatten();
        runs.take_while(|rank| runner_up.is_none_or(|other| *rank < other)).take(max).collect()
    }

    /// Estimates how many gated runs these sessions may start, except suspected poison jobs. No demand exceeds
    /// `runs_max`, and at least one run of each can start.
    pub fn gated_demand(&self, group: &NodeGroup, sessions: &[SessionId], runs_max: usize) -> Vec<Demand> {
        let mut demands = Vec::new();
        for gate in self.open_gates(group) {
            let Some(row) = gate.row() else { continue };
            let mut lanes: Vec<_> = gate
                .open_lanes()
                .filter(|(lane, _)| lane.is_dispatched_with(Some(RunClass::Ordinary)))
                .collect();
            // The gate's last permits go to the keys whose turn it is, whichever TaskTrackers serve them.
            lanes.sort_by_key(|(_, turns)| turns.first());
            let (mut permits, mut tokens) =
                (gate.free_permits(), known_tokens(&row.bucket, row.limits.total_rate));
            for (lane, turns) in lanes {
                let needs_permit = lane.need(row.limits.hold).takes_place();
                let max = runs_max.min(tokens).min(if needs_permit { permits } else { usize::MAX });
                let sessions = if max > 0 { self.takers(group, lane, sessions) } else { Vec::new() };
                if sessions.is_empty() {
                    continue;
                }
                let runs = gate.count_startable(lane, turns, max);
                tokens -= runs;
                permits -= if needs_permit { runs } else { 0 };
                demands.push(Demand { runs, sessions });
            }
        }
        demands
    }

    /// A lower bound for the number of ready runs of a node group that no gate holds back.
    pub fn unblocked_runs(&self, group: &NodeGroup) -> usize {
        let ungated = self.ready(group).map_or(0, |ready| ready.len() - ready.gated());
        let of_gate = |gate: &GateState| {
            let turns: usize = gate.open_lanes().map(|(_, turns)| turns.len()).sum();
            turns.min(gate.free_permits().max(1))
        };
        ungated + self.open_gates(group).map(of_gate).sum::<usize>()
    }

    /// The number of executions that the gates of a node group would let start at `now`, if there were enough TaskTrackers.
    pub(crate) fn startable_gated_runs(&self, group: &NodeGroup, now: Timestamp) -> usize {
        self.open_gates(group).map(|gate| gate.startable(now)).sum()
    }

    fn open_gates(&self, group: &NodeGroup) -> impl Iterator<Item = &GateState> {
        let gates = self.gates();
        gates.with_runs.get(group).into_iter().flatten().filter_map(move |name| gates.get(group, name))
    }

    /// Returns those of the sessions that may take the runs of a lane.
    fn takers(&self, group: &NodeGroup, lane: &Lane, sessions: &[SessionId]) -> Vec<SessionId> {
        let chosen = match &lane.target {
            Target::Any => None,
            Target::Pinned(identity) => Some(identity),
            Target::Sticky(bucket) => match self.bucket_owner(group, &lane.required, *bucket) {
                Some(owner) => Some(owner),
                None => return Vec::new(),
            },
        };
        let may_take = |session: &SessionId| {
            let Some((_, identity)) = self.session(*session) else { return false };
            let member = self.trackers.get(group, identity);
            chosen.is_none_or(|chosen| chosen == identity)
                && member.is_some_and(|member| member.is_available() && member.meets(&lane.required))
        };
        sessions.iter().copied().filter(may_take).collect()
    }
}

impl GateState {
    /// Returns the gate's next runs, as far as no start among them affects a later one. They belong to different keys of
    /// one lane, their turns tie, and the gate's totals allow all of them.
    fn independent_runs(&self, accepts: impl Fn(&Lane) -> bool) -> Option<impl Iterator<Item = ReadyRank>> {
        let (row, (lane, first)) = (self.row()?, self.next_lane(&accepts)?);
        let other_lane = self.next_lane(|other| other != lane && accepts(other)).map(|(_, turn)| turn);
        let needs_permit = lane.need(row.limits.hold).takes_place();
        let permits = if needs_permit { self.free_permits() } else { usize::MAX };
        let is_next =
            move |turn: &&Turn| turn.ties_with(first) && other_lane.is_none_or(|other| *turn < other);
        let allowed = permits.min(known_tokens(&row.bucket, row.limits.total_rate));
        Some(self.turns(lane).take_while(is_next).take(allowed).map(Turn::rank))
    }

    /// Counts the runs of a lane that the limits of their keys let start, up to `max`.
    fn count_startable(&self, lane: &Arc<Lane>, turns: &BTreeSet<Turn>, max: usize) -> usize {
        // Every open key can start at least one run.
        if turns.len() >= max {
            return max;
        }
        let (limits, mut count) = (self.limits(), 0);
        for key in turns.iter().filter_map(|turn| self.keys.get(&turn.key)) {
            let bucket = key.row.as_ref().map(|row| row.bucket).unwrap_or_default();
            let tokens = known_tokens(&bucket, limits.rate_of(&key.limits()));
            let needs_permit = lane.need(limits.hold) == Need::PermitAndToken;
            let permits = if needs_permit { key.free_permits(&limits) } else { usize::MAX };
            let probes = if key.holding_trip(&limits).is_some() { 1 } else { usize::MAX };
            count += key.count_ready(lane, (max - count).min(tokens).min(permits).min(probes));
        }
        count
    }
}

/// The tokens that a bucket had when it was last written. A bucket that is not throttled allows at least one start.
pub(super) fn known_tokens(bucket: &TokenBucket, rate: Option<Rate>) -> usize {
    rate.map_or(usize::MAX, |rate| bucket.stored_tokens(rate).max(1) as usize)
}

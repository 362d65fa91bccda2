//! Explains why a job is waiting, both as structured data and as a human-readable sentence.

use std::cell::RefCell;
use std::collections::BTreeMap;

use crate::domain::{Kind, NodeGroup, Timestamp};
use crate::machine::row::{Hold, LiveRun, LiveState};
use crate::machine::{BaseError, Busy, JobView, Rows, RunState, RunView};
use crate::wire::{pb, timestamp};

/// One reason for waiting, in both forms.
#[derive(Clone, Debug)]
pub(super) struct Waits {
    pub(super) told: pb::Waiting,
    pub(super) sentence: String,
}

impl Waits {
    fn new(reason: pb::WaitReason, sentence: String) -> Waits {
        Waits { told: pb::Waiting { reason: reason.into(), ..pb::Waiting::default() }, sentence }
    }

    fn since(mut self, at: Timestamp) -> Waits {
        self.told.since_time = Some(timestamp(at));
        self
    }

    fn until(mut self, at: Timestamp) -> Waits {
        self.told.until_time = Some(timestamp(at));
        self
    }
}

/// Computes why jobs wait. Many rows of a page share a reason, so the reason for ready runs is cached by node
/// group and kind.
pub(super) struct Reasons<'a> {
    rows: &'a Rows<'a>,
    busy: &'a Busy,
    ready: RefCell<BTreeMap<(NodeGroup, Kind), Waits>>,
}

impl<'a> Reasons<'a> {
    /// `busy` must hold the index counts from the moment at which `rows` was taken.
    pub(super) fn new(rows: &'a Rows<'a>, busy: &'a Busy) -> Reasons<'a> {
        Reasons { rows, busy, ready: RefCell::default() }
    }

    /// Returns the reason that blocks the job's next execution, or `None` if the job is running or has ended.
    pub(super) fn of(&self, view: &JobView) -> Result<Option<Waits>, BaseError> {
        let live = match &view.run {
            Some(RunView { state: RunState::Live(live), .. }) => Some(live),
            Some(_) | None => None,
        };
        if let Some(since) = view.row.suspended {
            return Ok(Some(suspended(view, live.map(|live| &live.state), since)));
        }
        let Some(live) = live else { return Ok(between_runs(view)) };
        Ok(match &live.state {
            LiveState::Executing { .. } => None,
            LiveState::Waiting { .. } if live.is_queued() => {
                let sentence = "this retry starts when the earlier runs of its job have ended".to_owned();
                Some(Waits::new(pb::WaitReason::Retry, sentence))
            }
            LiveState::Waiting { until } if live.executions > 0 => {
                let sentence = format!("its next retry is at {until}");
                Some(Waits::new(pb::WaitReason::Retry, sentence).until(*until))
            }
            LiveState::Waiting { until } => {
                Some(Waits::new(pb::WaitReason::NotDue, format!("it is due at {until}")).until(*until))
            }
            LiveState::Ready { .. } => Some(self.ready(live)?),
            LiveState::Suspended { .. } => {
                let sentence = "it is held while its job is suspended".to_owned();
                Some(Waits::new(pb::WaitReason::Suspended, sentence))
            }
        })
    }

    fn ready(&self, live: &LiveRun) -> Result<Waits, BaseError> {
        let place = (live.node_group.clone(), live.kind.clone());
        if let Some(reason) = self.ready.borrow().get(&place) {
            return Ok(reason.clone());
        }
        let reason = why_ready(self.rows, self.busy, live)?;
        self.ready.borrow_mut().insert(place, reason.clone());
        Ok(reason)
    }
}

fn suspended(view: &JobView, live: Option<&LiveState>, since: Timestamp) -> Waits {
    let then = match live {
        Some(LiveState::Executing { .. }) => "running executions continue, but no scheduled run starts",
        Some(LiveState::Ready { .. } | LiveState::Waiting { .. }) => "only manually started runs execute",
        Some(LiveState::Suspended { .. }) | None => "no run starts",
    };
    let sentence = format!("it has been suspended since {since}: {then} until `raftsman job resume {}`", view.id);
    Waits::new(pb::WaitReason::Suspended, sentence).since(since)
}

/// Returns the reason for a recurring job that has no active run.
fn between_runs(view: &JobView) -> Option<Waits> {
    Some(match view.periodic.as_ref()?.next_instant() {
        Some(at) => Waits::new(pb::WaitReason::NextInstant, format!("its next scheduled time is {at}")).until(at),
        None => Waits::new(pb::WaitReason::Planning, "its next scheduled times are being planned".to_owned()),
    })
}

fn why_ready(rows: &Rows<'_>, busy: &Busy, live: &LiveRun) -> Result<Waits, BaseError> {
    let group = &live.node_group;
    let mut online = rows.trackers_of(group, busy)?;
    online.retain(|tracker| tracker.row.is_online());
    if let Some(Hold { since, by, reason }) = rows.paused(group)? {
        let who = if by.is_empty() { String::new() } else { format!(" by {by}") };
        let why = if reason.is_empty() { String::new() } else { format!(": {reason}") };
        let sentence = format!("node group {group} has been paused since {since}{who}{why}");
        let mut paused = Waits::new(pb::WaitReason::GroupPaused, sentence).since(since);
        (paused.told.by, paused.told.comment) = (by.to_string(), reason.to_string());
        return Ok(paused);
    }
    if online.is_empty() {
        let sentence = format!("no TaskTracker of node group {group} is online");
        return Ok(Waits::new(pb::WaitReason::NoTasktracker, sentence));
    }
    let able: Vec<_> =
        online.iter().filter(|t| t.row.kinds.is_empty() || t.row.kinds.contains(&live.kind)).collect();
    if able.is_empty() {
        let sentence = format!("no TaskTracker of node group {group} accepts kind {}", live.kind);
        return Ok(Waits::new(pb::WaitReason::KindNotTaken, sentence));
    }
    if able.iter().all(|t| t.row.drained.is_some()) {
        let sentence = format!("every TaskTracker of node group {group} that could run it is drained");
        return Ok(Waits::new(pb::WaitReason::Drained, sentence));
    }
    let (slots, used) =
        able.iter().fold((0, 0), |(slots, used), t| (slots + t.row.slots() as usize, used + t.executing));
    let ready = busy.ready(group);
    let ahead = ready.map(|runs| format!(", {runs} runs are ready")).unwrap_or_default();
    let sentence = format!("{used} of {slots} slots of node group {group} are busy{ahead}");
    let mut waits = Waits::new(pb::WaitReason::SlotsBusy, sentence);
    (waits.told.slots, waits.told.busy_slots) = (slots as u64, used as u64);
    waits.told.ready_runs = ready.map_or(0, |runs| runs as u64);
    Ok(waits)
}

//! Explains why a job is waiting, both as structured data and as a human-readable sentence.
//!
//! Releases returned these sentences in JSON, and tests/released/ compares some of them exactly.
//! `protocol/display_texts.rs` rewords those for display.

use std::cell::RefCell;
use std::collections::BTreeMap;

use crate::domain::{Kind, NodeGroup, Timestamp};
use crate::protocol::{pb, timestamp};
use crate::state_machine::schema::row::{ActiveRun, ActiveState, Hold};
use crate::state_machine::{BaseError, JobView, LoadSnapshot, Rows, RunState, RunView};

/// One reason for waiting, in both forms.
#[derive(Clone, Debug)]
pub(crate) struct WaitExplanation {
    pub(crate) details: pb::Waiting,
    pub(crate) sentence: String,
}

impl WaitExplanation {
    fn new(reason: pb::WaitReason, sentence: String) -> WaitExplanation {
        WaitExplanation { details: pb::Waiting { reason: reason.into(), ..pb::Waiting::default() }, sentence }
    }

    fn since(mut self, at: Timestamp) -> WaitExplanation {
        self.details.since_time = Some(timestamp(at));
        self
    }

    fn until(mut self, at: Timestamp) -> WaitExplanation {
        self.details.until_time = Some(timestamp(at));
        self
    }
}

/// Computes why jobs wait. Many rows of a page share a reason, so the reason for ready runs is cached by node
/// group and kind.
pub(crate) struct WaitExplainer<'a> {
    rows: &'a Rows<'a>,
    busy: &'a LoadSnapshot,
    ready: RefCell<BTreeMap<(NodeGroup, Kind), WaitExplanation>>,
}

impl<'a> WaitExplainer<'a> {
    /// `busy` must hold the index counts from the moment at which `rows` was taken.
    pub(crate) fn new(rows: &'a Rows<'a>, busy: &'a LoadSnapshot) -> WaitExplainer<'a> {
        WaitExplainer { rows, busy, ready: RefCell::default() }
    }

    /// Returns the reason that blocks the job's next execution, or `None` if the job is running or has ended.
    pub(crate) fn explain(&self, view: &JobView) -> Result<Option<WaitExplanation>, BaseError> {
        let active = match &view.run {
            Some(RunView { state: RunState::Active(active), .. }) => Some(active),
            Some(_) | None => None,
        };
        if let Some(since) = view.row.suspended {
            return Ok(Some(suspended(view, active.map(|active| &active.state), since)));
        }
        let Some(active) = active else { return Ok(between_runs(view)) };
        Ok(match &active.state {
            ActiveState::Executing { .. } => None,
            ActiveState::Waiting { .. } if active.is_queued() => {
                let sentence = "this retry starts when the earlier runs of its job have ended".to_owned();
                Some(WaitExplanation::new(pb::WaitReason::Retry, sentence))
            }
            ActiveState::Waiting { until } if active.executions > 0 => {
                let sentence = format!("its next retry is at {until}");
                Some(WaitExplanation::new(pb::WaitReason::Retry, sentence).until(*until))
            }
            ActiveState::Waiting { until } => Some(
                WaitExplanation::new(pb::WaitReason::NotDue, format!("it is due at {until}")).until(*until),
            ),
            ActiveState::Ready { .. } => Some(self.ready(active)?),
            ActiveState::Suspended { .. } => {
                let sentence = "it is held while its job is suspended".to_owned();
                Some(WaitExplanation::new(pb::WaitReason::Suspended, sentence))
            }
        })
    }

    fn ready(&self, active: &ActiveRun) -> Result<WaitExplanation, BaseError> {
        let cache_key = (active.node_group.clone(), active.kind.clone());
        if let Some(reason) = self.ready.borrow().get(&cache_key) {
            return Ok(reason.clone());
        }
        let reason = why_ready(self.rows, self.busy, active)?;
        self.ready.borrow_mut().insert(cache_key, reason.clone());
        Ok(reason)
    }
}

fn suspended(view: &JobView, active: Option<&ActiveState>, since: Timestamp) -> WaitExplanation {
    let effect = match active {
        Some(ActiveState::Executing { .. }) => "running executions continue, but no scheduled run starts",
        Some(ActiveState::Ready { .. } | ActiveState::Waiting { .. }) => "only manually started runs execute",
        Some(ActiveState::Suspended { .. }) | None => "nothing of it runs",
    };
    let sentence = format!("it is suspended since {since}: {effect} until `raftsman job resume {}`", view.id);
    WaitExplanation::new(pb::WaitReason::Suspended, sentence).since(since)
}

/// Returns the reason for a recurring job that has no active run.
fn between_runs(view: &JobView) -> Option<WaitExplanation> {
    Some(match view.periodic.as_ref()?.next_scheduled_time() {
        Some(at) => {
            WaitExplanation::new(pb::WaitReason::NextInstant, format!("its next instant is {at}")).until(at)
        }
        None => WaitExplanation::new(
            pb::WaitReason::Planning,
            "its next scheduled times are being planned".to_owned(),
        ),
    })
}

fn why_ready(rows: &Rows<'_>, busy: &LoadSnapshot, active: &ActiveRun) -> Result<WaitExplanation, BaseError> {
    let group = &active.node_group;
    let mut online = rows.trackers_of(group, busy)?;
    online.retain(|tracker| tracker.row.is_online());
    if let Some(Hold { since, by, reason }) = rows.paused(group)? {
        let paused_by = if by.is_empty() { String::new() } else { format!(" by {by}") };
        let why = if reason.is_empty() { String::new() } else { format!(": {reason}") };
        let sentence = format!("node group {group} is paused since {since}{paused_by}{why}");
        let mut paused = WaitExplanation::new(pb::WaitReason::GroupPaused, sentence).since(since);
        (paused.details.by, paused.details.comment) = (by.to_string(), reason.to_string());
        return Ok(paused);
    }
    if online.is_empty() {
        let sentence = format!("no TaskTracker of node group {group} is online");
        return Ok(WaitExplanation::new(pb::WaitReason::NoTasktracker, sentence));
    }
    let capable: Vec<_> =
        online.iter().filter(|t| t.row.kinds.is_empty() || t.row.kinds.contains(&active.kind)).collect();
    if capable.is_empty() {
        let sentence = format!("no TaskTracker of node group {group} accepts kind {}", active.kind);
        return Ok(WaitExplanation::new(pb::WaitReason::KindNotTaken, sentence));
    }
    if capable.iter().all(|t| t.row.drained.is_some()) {
        let sentence = format!("every TaskTracker of node group {group} that could run it is drained");
        return Ok(WaitExplanation::new(pb::WaitReason::Drained, sentence));
    }
    let (slots, used) =
        capable.iter().fold((0, 0), |(slots, used), t| (slots + t.row.slots() as usize, used + t.executing));
    let ready = busy.ready(group);
    let ahead = ready.map(|runs| format!("; ready runs: {runs}")).unwrap_or_default();
    let sentence = format!("{used} of {slots} slots of node group {group} are busy{ahead}");
    let mut explanation = WaitExplanation::new(pb::WaitReason::SlotsBusy, sentence);
    (explanation.details.slots, explanation.details.busy_slots) = (slots as u64, used as u64);
    explanation.details.ready_runs = ready.map_or(0, |runs| runs as u64);
    Ok(explanation)
}

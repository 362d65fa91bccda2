//! Indexes which TaskTrackers share a process, and derives which of them a quarantine holds back.
//!
//! A suspected poison job may crash its whole process, so the process's TaskTrackers in other node groups get no runs while it
//! executes. The hold is always limited, because the suspect may be waiting for one of their jobs.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_domain::{Millis, RunId, SessionId, Timestamp};

use super::active::Indexes;
use crate::schema::limits::Limits;
use crate::schema::row::TrackerRow;

/// The longest hold. It equals the default of `quarantine_stall_max`, and applies even if that is unlimited.
const HOLD_MAX: Millis = Millis::from_secs(60);

/// A quarantine, as the other node groups of its process see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessHold {
    pub suspect: RunId,
    /// When the hold ends even if the suspect is still executing.
    pub until: Timestamp,
}

/// The online sessions of each process that has a number.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ProcessIndex(BTreeMap<u64, BTreeSet<SessionId>>);

impl ProcessIndex {
    pub(super) fn insert(&mut self, row: &TrackerRow) {
        if row.extension.process != 0 && row.is_online() {
            self.0.entry(row.extension.process).or_default().insert(row.session);
        }
    }

    pub(super) fn remove(&mut self, row: &TrackerRow) {
        let Some(sessions) = self.0.get_mut(&row.extension.process) else { return };
        sessions.remove(&row.session);
        if sessions.is_empty() {
            self.0.remove(&row.extension.process);
        }
    }
}

impl Limits {
    /// How long a quarantine holds back the other node groups of its process.
    pub(crate) fn process_hold_max(&self) -> Millis {
        match self.extension.quarantine_stall_max {
            Millis::ZERO => HOLD_MAX,
            limit => limit.min(HOLD_MAX),
        }
    }
}

impl Indexes {
    /// The other online sessions of the session's process.
    pub fn neighbours(&self, session: SessionId) -> impl Iterator<Item = SessionId> {
        let sessions = self.tracker_of(session).and_then(|row| self.processes.0.get(&row.extension.process));
        sessions.into_iter().flatten().copied().filter(move |other| *other != session)
    }

    /// Returns the sessions that are held back at `now`, each with the hold that ends last.
    pub fn process_holds(&self, now: Timestamp, limits: &Limits) -> BTreeMap<SessionId, ProcessHold> {
        let mut holds = BTreeMap::new();
        for (holder, _) in self.suspects() {
            let Some(hold) = self.hold_by(holder, now, limits) else { continue };
            for session in self.neighbours_in_other_groups(holder) {
                let known: &mut ProcessHold = holds.entry(session).or_insert(hold);
                if known.until < hold.until {
                    *known = hold;
                }
            }
        }
        holds
    }

    /// Whether [`Indexes::process_holds`] contains the session.
    pub(crate) fn is_held_back(&self, session: SessionId, now: Timestamp, limits: &Limits) -> bool {
        self.suspects().next().is_some()
            && self
                .neighbours_in_other_groups(session)
                .any(|other| self.hold_by(other, now, limits).is_some())
    }

    pub fn tracker_of(&self, session: SessionId) -> Option<&TrackerRow> {
        let (group, identity) = self.session(session)?;
        self.trackers.get(group, identity)?.row.as_deref()
    }

    fn hold_by(&self, holder: SessionId, now: Timestamp, limits: &Limits) -> Option<ProcessHold> {
        let suspect = self.suspect_on(holder)?;
        let until = self.tracker_of(holder)?.extension.holds_since? + limits.process_hold_max();
        (now < until).then_some(ProcessHold { suspect, until })
    }

    fn neighbours_in_other_groups(&self, session: SessionId) -> impl Iterator<Item = SessionId> {
        let group_of = |session| self.session(session).map(|(group, _)| group);
        let own = group_of(session);
        self.neighbours(session).filter(move |other| group_of(*other) != own)
    }
}

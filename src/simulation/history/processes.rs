//! Checks that a process gets no run of another node group while a suspected poison job holds it back.

use raftsman_domain::{Millis, SessionId, Timestamp};
use raftsman_state_machine::schema::reply::Push;

use super::{CheckFailure, History};
use crate::coverage::RareEvent;

const HOLD_MAX: Millis = Millis::from_secs(60);
/// A suspect that starts within this time after a hold does not begin another one.
const PAUSE_BETWEEN_HOLDS: Millis = Millis::from_secs(1);

impl History {
    pub(super) fn check_process(&mut self, session: SessionId, push: &Push) -> Result<(), CheckFailure> {
        let (process, is_suspect) = (self.sessions[&session].process, is_suspect(push));
        if process == 0 {
            return Ok(());
        }
        if let Some(until) = self.hold_on(session) {
            if self.now < until {
                return Err(format!(
                    "session {session} was given run {} although it is held until {until}",
                    push.run
                ));
            }
            self.count_event(if is_suspect {
                RareEvent::SuspectsAfterHold
            } else {
                RareEvent::StartsAfterHold
            });
        }
        if is_suspect {
            self.count_event(RareEvent::ProcessQuarantines);
            let online = self.identities.values().map(|session| &self.sessions[session]);
            let of_process = online.filter(|it| it.process == process && !it.is_offline);
            let latest = of_process.filter_map(|it| it.holds_since).max();
            let shared = latest.filter(|since| self.now < *since + self.hold_max() + PAUSE_BETWEEN_HOLDS);
            self.sessions.get_mut(&session).expect("it was found above").holds_since =
                shared.or(Some(self.now));
        }
        Ok(())
    }

    /// Returns when the holds end, or have ended, of the suspects that the session's process executes for other node groups.
    pub(super) fn hold_on(&self, session: SessionId) -> Option<Timestamp> {
        let own = self.sessions.get(&session).filter(|own| own.process != 0)?;
        let suspects =
            self.current.values().map(|execution| &self.executions[execution]).filter(|it| it.is_suspect);
        let holders = suspects.map(|suspect| &self.sessions[&suspect.session]);
        let holders = holders.filter(|holder| holder.process == own.process && holder.group != own.group);
        holders.filter_map(|holder| Some(holder.holds_since? + self.hold_max())).max()
    }

    fn hold_max(&self) -> Millis {
        if self.quarantine_stall_max.is_zero() { HOLD_MAX } else { self.quarantine_stall_max.min(HOLD_MAX) }
    }
}

/// The seeds with processes write no checkpoints, so every reclaim counts.
pub(super) fn is_suspect(push: &Push) -> bool {
    push.reclaims >= 2
}

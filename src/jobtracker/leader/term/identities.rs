//! Decides which process gets an identity.
//!
//! A new process replaces the identity's session, and that session's executions start again at once. The leader therefore admits it
//! only if the previous process appears to be gone.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use raftsman_domain::{Identity, NodeGroup, SessionId};
use raftsman_state_machine::{BaseError, ReadRows};

use super::LeaderState;
use super::proposal::PendingSession;
use super::sessions::send;
use crate::session_messages::{Hello, SessionRejection, ToTracker};

/// The time that a live process gets to reconnect, counted from its last message or the start of the term.
const RECONNECT_GRACE: Duration = Duration::from_secs(2);

/// A hello's node group, identity, start number and stream.
type Claim = (NodeGroup, Identity, u64, u64);

#[derive(Debug, Default)]
pub(super) struct Identities {
    /// The hellos that were admitted, but that the tables may not show yet.
    in_flight: BTreeSet<Claim>,
    /// The hellos that wait for the previous process to reconnect or stay silent, by stream.
    pub(super) waiting: BTreeMap<u64, PendingSession>,
    /// When a rival of each session was first rejected.
    contested: BTreeMap<SessionId, Instant>,
}

impl Identities {
    pub(super) fn release(&mut self, pending: &PendingSession) {
        self.in_flight.remove(&claim(&pending.hello, pending.hello.start, pending.stream));
    }

    fn has_rival_in_flight(&self, hello: &Hello) -> bool {
        let mut claims = self.in_flight.range(claim(hello, 0, 0)..=claim(hello, u64::MAX, u64::MAX));
        claims.any(|(_, _, start, _)| *start != hello.start)
    }
}

fn claim(hello: &Hello, start: u64, stream: u64) -> Claim {
    (hello.node_group.clone(), hello.identity.clone(), start, stream)
}

enum Admission {
    Admit,
    Wait,
    Reject { holder: SessionId },
}

impl LeaderState {
    pub(super) fn handle_hello(&mut self, now: Instant, pending: PendingSession) -> Result<(), BaseError> {
        match self.admission(now, &pending.hello)? {
            Admission::Admit => {
                self.identities.in_flight.insert(claim(&pending.hello, pending.hello.start, pending.stream));
                self.propose_online(pending)?;
            }
            Admission::Wait => {
                self.identities.waiting.insert(pending.stream, pending);
            }
            Admission::Reject { holder } => {
                self.identities.contested.entry(holder).or_insert(now);
                send(&pending.outbox, ToTracker::Rejected(SessionRejection::IdentityInUse));
            }
        }
        Ok(())
    }

    pub(super) fn retry_waiting_hellos(&mut self, now: Instant) {
        let roster = self.dispatcher.roster();
        self.identities.contested.retain(|session, _| roster.silence(now, *session).is_some());
        for pending in std::mem::take(&mut self.identities.waiting).into_values() {
            // A disk failure here closes the stream. It also fails the next hello, which stops the node.
            let _ = self.handle_hello(now, pending);
        }
    }

    fn admission(&self, now: Instant, hello: &Hello) -> Result<Admission, BaseError> {
        let (machine, roster) = (self.machine.read(), self.dispatcher.roster());
        let known = machine.tables().tracker(&hello.node_group, &hello.identity)?;
        let rival =
            known.filter(|row| row.is_online() && row.incarnation != hello.start).map(|row| row.session);
        if let Some(holder) = rival.filter(|session| roster.is_attached(*session)) {
            return Ok(Admission::Reject { holder });
        }
        let may_be_working = |session: &SessionId| {
            let executions = || machine.tables().indexes().executions_of(*session);
            // Only the successor of a process can have one of its results.
            let is_successor = executions().any(|execution| hello.unacknowledged.contains(&execution));
            !is_successor && executions().next().is_some()
        };
        if let Some(holder) = rival.filter(may_be_working)
            && let Some(silence) = roster.silence(now, holder)
        {
            // A message after a rival's hello shows that two processes run, so a new hello does not suggest a crash.
            if self.identities.contested.get(&holder).is_some_and(|since| *since + silence < now) {
                return Ok(Admission::Reject { holder });
            }
            if silence < RECONNECT_GRACE {
                return Ok(Admission::Wait);
            }
        }
        Ok(if self.identities.has_rival_in_flight(hello) { Admission::Wait } else { Admission::Admit })
    }
}

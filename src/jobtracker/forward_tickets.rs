//! Tracks the client addresses of requests that another JobTracker forwards.
//!
//! The forwarding JobTracker announces a ticket and the client's address on the peer port, which only
//! JobTrackers use. The request then arrives on the client port and presents that ticket.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// How long a ticket is valid. The request follows its announcement immediately.
const TICKET_TTL: Duration = Duration::from_secs(10);
/// More than the expected number of requests in flight. At the limit, the oldest ticket is evicted.
const TICKETS_MAX: usize = 1_000;

/// The announced tickets whose requests have not arrived yet.
#[derive(Debug, Default)]
pub struct ForwardTickets(Mutex<BTreeMap<u64, (Instant, IpAddr)>>);

impl ForwardTickets {
    pub(super) fn expect(&self, ticket: u64, from: IpAddr) {
        self.expect_at(Instant::now(), ticket, from);
    }

    fn expect_at(&self, now: Instant, ticket: u64, from: IpAddr) {
        let mut tickets = self.0.lock();
        tickets.retain(|_, (at, _)| now.duration_since(*at) < TICKET_TTL);
        if tickets.len() >= TICKETS_MAX
            && let Some(oldest) = tickets.iter().min_by_key(|(_, (at, _))| *at).map(|(ticket, _)| *ticket)
        {
            tickets.remove(&oldest);
        }
        tickets.insert(ticket, (now, from));
    }

    /// Returns the client address that was announced for `ticket`. Each ticket can be used once.
    pub fn take(&self, ticket: u64) -> Option<IpAddr> {
        self.take_at(Instant::now(), ticket)
    }

    fn take_at(&self, now: Instant, ticket: u64) -> Option<IpAddr> {
        let (at, from) = self.0.lock().remove(&ticket)?;
        (now.duration_since(at) < TICKET_TTL).then_some(from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticket_is_single_use_and_expires() {
        let (announced, from, now) = (ForwardTickets::default(), IpAddr::from([10, 0, 0, 9]), Instant::now());
        announced.expect_at(now, 7, from);
        let take = |ticket| announced.take_at(now, ticket);
        assert_eq!([take(8), take(7), take(7)], [None, Some(from), None]);
        announced.expect_at(now, 9, from);
        assert_eq!(announced.take_at(now + TICKET_TTL, 9), None);
        (0..2 * TICKETS_MAX as u64).for_each(|ticket| announced.expect_at(now, ticket, from));
        assert_eq!(announced.0.lock().len(), TICKETS_MAX);
    }
}

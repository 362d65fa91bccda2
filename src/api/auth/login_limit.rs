//! Limits the rate of failed logins from each address.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use axum::http::HeaderMap;
use parking_lot::Mutex;
use raftsman_jobtracker::JobTracker;
use raftsman_net::http_guard;
use raftsman_protocol::{Reason, RpcError};
use tokio::time::Instant;

/// An address with this many failed logins is blocked until its window ends.
const FAILURES_MAX: u32 = 10;
const FAILURE_WINDOW: Duration = Duration::from_secs(60);
/// The maximum number of addresses whose failed logins are tracked.
const ADDRESSES_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(crate) struct LoginLimit(Mutex<BTreeMap<IpAddr, (Instant, u32)>>);

impl LoginLimit {
    pub(crate) fn check(
        &self,
        tracker: &JobTracker,
        from: Option<IpAddr>,
        headers: &HeaderMap,
    ) -> Result<(), RpcError> {
        if from.is_none_or(|from| self.may_try(from)) {
            return Ok(());
        }
        let mut text =
            format!("too many failed logins ({FAILURES_MAX} within a minute); wait a minute and try again");
        if http_guard::is_forwarded(headers) && tracker.options().trusted_proxies.is_empty() {
            text += ". All clients of a proxy share this limit unless it is in listen.trusted_proxies";
        }
        Err(RpcError::not_applied(Reason::Busy, text).retry_after(FAILURE_WINDOW))
    }

    pub(crate) fn count_failure(&self, from: Option<IpAddr>) {
        if let Some(from) = from {
            self.0.lock().entry(from).or_insert((Instant::now(), 0)).1 += 1;
        }
    }

    fn may_try(&self, from: IpAddr) -> bool {
        let mut failures = self.0.lock();
        failures.retain(|_, (since, _)| since.elapsed() < FAILURE_WINDOW);
        match failures.get(&from) {
            Some((_, count)) => *count < FAILURES_MAX,
            None => failures.len() < ADDRESSES_MAX,
        }
    }
}

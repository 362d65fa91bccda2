//! Resolves host names under a timeout of their own, separate from the connect timeout.
//!
//! A lookup runs in its own task, so it finishes even if the caller's deadline passes, and concurrent callers share it. While a
//! lookup is slow, a recent result is used instead (stale-while-revalidate), so calls with short deadlines succeed on a retry.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt as _, Shared};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

/// glibc waits 5 s for each unresponsive name server and uses at most three.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a caller waits for a fresh result when it could use a recent one.
const FRESH_RESULT_WAIT: Duration = Duration::from_millis(100);
/// Older results are not used, because the address may have been reassigned.
const RESULT_AGE_MAX: Duration = Duration::from_secs(30);

type LookupResult = Result<Vec<SocketAddr>, String>;
type Lookup = fn(String) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>>;

/// A DNS resolver. Clones share their lookups and results.
#[derive(Clone)]
pub(super) struct Resolver {
    lookup: Lookup,
    names: Arc<Mutex<ResolverState>>,
}

#[derive(Default)]
struct ResolverState {
    in_flight: BTreeMap<String, Shared<BoxFuture<'static, LookupResult>>>,
    recent: BTreeMap<String, (Instant, Vec<SocketAddr>)>,
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Resolver").finish_non_exhaustive()
    }
}

impl Resolver {
    /// Uses the resolver of the operating system.
    pub(super) fn system() -> Resolver {
        Resolver::with(|address| async move { Ok(tokio::net::lookup_host(address).await?.collect()) }.boxed())
    }

    pub(super) fn with(lookup: Lookup) -> Resolver {
        Resolver { lookup, names: Arc::default() }
    }

    /// Returns the socket addresses of `host:port`.
    ///
    /// # Errors
    /// Fails if the lookup fails or times out.
    pub(super) async fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        if let Ok(literal) = address.parse() {
            return Ok(vec![literal]);
        }
        let (lookup, recent) = {
            let mut names = self.names.lock();
            names.recent.retain(|_, (at, _)| at.elapsed() < RESULT_AGE_MAX);
            let recent = names.recent.get(address).map(|(_, found)| found.clone());
            let lookup = names.in_flight.entry(address.to_owned()).or_insert_with(|| self.start(address));
            (lookup.clone(), recent)
        };
        let found = match recent {
            Some(recent) => timeout(FRESH_RESULT_WAIT, lookup).await.unwrap_or(Ok(recent)),
            None => lookup.await,
        };
        found.map_err(io::Error::other)
    }

    fn start(&self, address: &str) -> Shared<BoxFuture<'static, LookupResult>> {
        let (resolver, address) = (self.clone(), address.to_owned());
        let task = tokio::spawn(async move {
            let found = match timeout(LOOKUP_TIMEOUT, (resolver.lookup)(address.clone())).await {
                Ok(found) => found.map_err(|error| error.to_string()),
                Err(_) => Err(format!("the DNS lookup of {address} timed out after {LOOKUP_TIMEOUT:?}")),
            };
            let mut names = resolver.names.lock();
            names.in_flight.remove(&address);
            match &found {
                Ok(found) => names.recent.insert(address, (Instant::now(), found.clone())),
                Err(_) => names.recent.remove(&address),
            };
            found
        });
        task.map(|joined| joined.unwrap_or_else(|error| Err(error.to_string()))).boxed().shared()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU16, Ordering};

    use super::*;

    #[tokio::test]
    async fn a_recent_result_is_used_only_while_the_lookup_hangs() {
        static LOOKUPS: AtomicU16 = AtomicU16::new(0);
        let resolver = Resolver::with(|_| match LOOKUPS.fetch_add(1, Ordering::Relaxed) + 1 {
            port @ (1 | 2) => std::future::ready(Ok(vec![SocketAddr::from(([127, 0, 0, 1], port))])).boxed(),
            _ => std::future::pending().boxed(),
        });
        for port in [1, 2, 2, 2] {
            assert_eq!(resolver.resolve("n1.test:5870").await.unwrap()[0].port(), port);
        }
        assert_eq!(LOOKUPS.load(Ordering::Relaxed), 3, "the hanging lookup is shared");
    }
}

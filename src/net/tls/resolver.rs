//! Resolves host names, and uses a host's last good addresses while its lookup fails or is slow.
//!
//! Every connection starts a lookup or joins the one in flight, so a new answer takes effect as soon as DNS gives it. A lookup runs
//! in its own task and under its own timeout, so it finishes even if the caller's deadline passes. The last answer never expires,
//! because an outage of DNS has no time limit. TLS verifies the host name whichever address is used.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt as _, Shared};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout, timeout_at};

use super::dial::host;

/// glibc waits 5 s for each unresponsive name server and uses at most three.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);
/// A lookup that takes longer is slow, and its callers use the last answer.
const FRESH_ANSWER_WAIT: Duration = Duration::from_millis(100);
/// An answer of at most this age is hardly ever outdated. JobTrackers keep the answers for their members younger.
const RECENT_ANSWER_AGE_MAX: Duration = Duration::from_secs(15);
/// The wait if the last answer is recent. A failover opens several connections in a row, and takes about 25 ms in all.
const RECENT_ANSWER_WAIT: Duration = Duration::from_millis(2);
/// The number of hosts whose answers are kept. A process connects to the members of a few clusters at most.
const HOSTS_MAX: usize = 1024;

type LookupResult = Result<Vec<SocketAddr>, String>;
type Lookup = fn(String) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>>;
type Answers = Arc<Mutex<BTreeMap<String, Answer>>>;

/// A DNS resolver. Clones share their lookups and answers.
#[derive(Clone)]
pub(super) struct Resolver {
    lookup: Lookup,
    /// By `host:port`.
    in_flight: Arc<Mutex<BTreeMap<String, PendingLookup>>>,
    /// By host, so that an answer for one port of a JobTracker also serves its other port.
    answers: Answers,
}

#[derive(Clone)]
struct PendingLookup {
    started: Instant,
    result: Shared<BoxFuture<'static, LookupResult>>,
}

/// The last good answer for a host.
#[derive(Clone)]
struct Answer {
    addresses: Vec<SocketAddr>,
    received: Instant,
    /// Whether the latest lookup failed slowly. Callers then do not wait for the next one.
    is_dns_unresponsive: bool,
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Resolver").finish_non_exhaustive()
    }
}

impl Resolver {
    /// Uses the resolver of the operating system. The whole process shares the answers, so that a client that is created during an
    /// outage knows them too.
    pub(super) fn system() -> Resolver {
        static ANSWERS: LazyLock<Answers> = LazyLock::new(Answers::default);
        let lookup: Lookup =
            |address| async move { Ok(tokio::net::lookup_host(address).await?.collect()) }.boxed();
        Resolver { answers: Arc::clone(&ANSWERS), ..Resolver::with(lookup) }
    }

    pub(super) fn with(lookup: Lookup) -> Resolver {
        Resolver { lookup, in_flight: Arc::default(), answers: Arc::default() }
    }

    /// Returns the socket addresses of `host:port`.
    ///
    /// # Errors
    /// Fails if the lookup fails or times out, and no earlier lookup of the host has succeeded.
    pub(super) async fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        if let Ok(literal) = address.parse() {
            return Ok(vec![literal]);
        }
        let last = self.last_answer(address);
        let pending =
            self.in_flight.lock().entry(address.to_owned()).or_insert_with(|| self.start(address)).clone();
        let Some(last) = last else { return pending.result.await.map_err(io::Error::other) };
        if last.is_dns_unresponsive {
            return Ok(last.addresses);
        }
        let is_recent = last.received.elapsed() < RECENT_ANSWER_AGE_MAX;
        let wait = if is_recent { RECENT_ANSWER_WAIT } else { FRESH_ANSWER_WAIT };
        match timeout_at(pending.started + wait, pending.result).await {
            Ok(Ok(fresh)) => Ok(fresh),
            Ok(Err(_)) | Err(_) => Ok(last.addresses),
        }
    }

    /// Returns the last answer for the host of `address`, with the port of `address`.
    fn last_answer(&self, address: &str) -> Option<Answer> {
        let port = address.rsplit_once(':')?.1.parse().ok()?;
        let mut answer = self.answers.lock().get(host(address))?.clone();
        for found in &mut answer.addresses {
            found.set_port(port);
        }
        Some(answer)
    }

    fn start(&self, address: &str) -> PendingLookup {
        let (resolver, address, started) = (self.clone(), address.to_owned(), Instant::now());
        let task = tokio::spawn(async move {
            let found = match timeout(LOOKUP_TIMEOUT, (resolver.lookup)(address.clone())).await {
                Ok(Ok(found)) if found.is_empty() => Err(format!("DNS has no address for {address}")),
                Ok(found) => found.map_err(|error| error.to_string()),
                Err(_) => Err(format!("the DNS lookup of {address} timed out after {LOOKUP_TIMEOUT:?}")),
            };
            resolver.record(host(&address), &found, started);
            resolver.in_flight.lock().remove(&address);
            found
        });
        let result = task.map(|joined| joined.unwrap_or_else(|error| Err(error.to_string())));
        PendingLookup { started, result: result.boxed().shared() }
    }

    fn record(&self, host: &str, found: &LookupResult, started: Instant) {
        let mut answers = self.answers.lock();
        let Ok(addresses) = found else {
            if let Some(last) = answers.get_mut(host) {
                last.is_dns_unresponsive = started.elapsed() > FRESH_ANSWER_WAIT;
            }
            return;
        };
        let answer =
            Answer { addresses: addresses.clone(), received: Instant::now(), is_dns_unresponsive: false };
        answers.insert(host.to_owned(), answer);
        if answers.len() > HOSTS_MAX
            && let Some(oldest) = answers.values().map(|answer| answer.received).min()
        {
            answers.retain(|_, answer| answer.received > oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::sync::atomic::{AtomicU8, Ordering};

    use super::*;

    fn answer(last_byte: u8) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        ready(Ok(vec![SocketAddr::from(([127, 0, 0, last_byte], 5870))])).boxed()
    }

    fn failure() -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        ready(Err(io::Error::other("the name server is down"))).boxed()
    }

    async fn first_address(resolver: &Resolver, address: &str) -> String {
        resolver.resolve(address).await.unwrap()[0].to_string()
    }

    #[tokio::test]
    async fn the_last_answer_is_used_while_the_lookup_hangs() {
        static LOOKUPS: AtomicU8 = AtomicU8::new(0);
        let resolver = Resolver::with(|_| match LOOKUPS.fetch_add(1, Ordering::Relaxed) + 1 {
            number @ (1 | 2) => answer(number),
            _ => pending().boxed(),
        });
        for expected in ["127.0.0.1:5870", "127.0.0.2:5870", "127.0.0.2:5870", "127.0.0.2:5870"] {
            assert_eq!(first_address(&resolver, "n1.test:5870").await, expected);
        }
        assert_eq!(LOOKUPS.load(Ordering::Relaxed), 3, "the hanging lookup is shared");
    }

    #[tokio::test]
    async fn the_last_answer_outlasts_failed_lookups_until_there_is_a_new_one() {
        static LOOKUPS: AtomicU8 = AtomicU8::new(0);
        let resolver = Resolver::with(|_| match LOOKUPS.fetch_add(1, Ordering::Relaxed) + 1 {
            number @ (1 | 5) => answer(number),
            3 => ready(Ok(Vec::new())).boxed(),
            _ => failure(),
        });
        for last_byte in [1, 1, 1, 1, 5, 5] {
            assert_eq!(first_address(&resolver, "n1.test:5870").await, format!("127.0.0.{last_byte}:5870"));
        }
    }

    #[tokio::test]
    async fn an_answer_serves_every_port_of_its_host_and_no_other_host() {
        let resolver =
            Resolver::with(|address| if address == "n1.test:5870" { answer(1) } else { failure() });
        first_address(&resolver, "n1.test:5870").await;
        assert_eq!(first_address(&resolver, "n1.test:5871").await, "127.0.0.1:5871");
        let error = resolver.resolve("n2.test:5870").await.unwrap_err();
        assert_eq!(error.to_string(), "the name server is down");
    }
}

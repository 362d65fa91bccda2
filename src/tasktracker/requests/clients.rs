//! The HTTP clients of the request runner, and the rule for reusing connections.
//!
//! A TLS handshake costs more CPU time than the rest of a call, so connections are reused. A server may close an idle
//! connection just as a request is written to it, and the client cannot know whether that request arrived. An ordinary
//! request is then sent again on a new connection. An at-most-once request always gets a new connection, and is never
//! sent again.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use raftsman_net::http_client::{ProxyPolicy, Trust, client, is_localhost, pooling_client};
use reqwest::{Client, ClientBuilder, Request, Response, Url};
use tokio::time::Instant;
use tower::util::MapRequestLayer;

use crate::JobContext;

/// The connect timeout, including the name lookup and the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Load balancers and NAT gateways drop idle connections without notice, usually after a minute or more.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// A connection that was already closed fails within a round trip. After this time, the server was probably working.
const STALE_WITHIN: Duration = Duration::from_secs(3);
const USER_AGENT: &str = concat!("raftsman/", env!("CARGO_PKG_VERSION"));

tokio::task_local! {
    /// Whether the pool had no idle connection for the current request.
    static HAS_CONNECTED: Cell<bool>;
}

/// Whether a request may reach its server twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Delivery {
    AtLeastOnce,
    AtMostOnce,
}

/// The properties of a URL that need different clients: only TLS needs trusted certificates, and no proxy is used for the
/// local host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Transport {
    has_tls: bool,
    is_local: bool,
}

#[derive(Debug)]
pub(super) struct Clients {
    trust: Trust,
    by_transport: Mutex<BTreeMap<Transport, Sender>>,
}

/// Sends requests over one transport.
#[derive(Clone, Debug)]
pub(super) struct Sender {
    /// `None` if connections must not be reused.
    pooling: Option<Client>,
    /// Opens a connection for each request.
    connecting: Client,
}

impl Clients {
    pub(super) fn new(trust: Trust) -> Clients {
        Clients { trust, by_transport: Mutex::default() }
    }

    /// Creates the clients for a URL, so that unusable certificates are reported at startup.
    pub(super) fn prepare(&self, url: &Url) -> Result<(), String> {
        self.for_url(url, Delivery::AtLeastOnce).map(drop)
    }

    pub(super) fn for_url(&self, url: &Url, delivery: Delivery) -> Result<Sender, String> {
        let transport = Transport { has_tls: url.scheme() == "https", is_local: is_localhost(url) };
        let mut senders = self.by_transport.lock();
        let sender = match senders.get(&transport).cloned() {
            Some(sender) => sender,
            None => {
                let sender = Sender::new(url, &self.trust).map_err(|error| format!("{error:#}"))?;
                senders.insert(transport, sender.clone());
                sender
            }
        };
        Ok(match delivery {
            Delivery::AtLeastOnce => sender,
            Delivery::AtMostOnce => Sender { pooling: None, ..sender },
        })
    }
}

impl Sender {
    fn new(url: &Url, trust: &Trust) -> anyhow::Result<Sender> {
        let build = |builder: ClientBuilder| {
            let builder = builder.connect_timeout(CONNECT_TIMEOUT).user_agent(USER_AGENT);
            builder.retry(reqwest::retry::never()).build()
        };
        let pooling = pooling_client(url, trust, ProxyPolicy::Environment)?
            .pool_idle_timeout(IDLE_TIMEOUT)
            .connector_layer(MapRequestLayer::new(note_connect));
        let connecting = client(url, trust, ProxyPolicy::Environment)?;
        Ok(Sender { pooling: Some(build(pooling)?), connecting: build(connecting)? })
    }

    pub(super) async fn send(&self, request: Request, context: &JobContext) -> reqwest::Result<Response> {
        if let Some(pooling) = &self.pooling {
            let copy = request.try_clone().expect("the body is not a stream");
            let started = Instant::now();
            let attempt = async {
                let sent = pooling.execute(copy).await;
                (sent, HAS_CONNECTED.with(Cell::get))
            };
            let (sent, has_connected) = HAS_CONNECTED.scope(Cell::new(false), attempt).await;
            let is_broken = sent.as_ref().is_err_and(|error| error.is_request() && !error.is_connect());
            if !is_broken || has_connected || started.elapsed() > STALE_WITHIN {
                return sent;
            }
            context
                .biz_logger()
                .warn(format_args!("the server closed a reused connection; sending the request again"));
        }
        self.connecting.execute(request).await
    }
}

/// Runs in the request's own task when the pool starts to open a connection.
fn note_connect<T>(destination: T) -> T {
    let _outside_a_request = HAS_CONNECTED.try_with(|has_connected| has_connected.set(true)).is_err();
    destination
}

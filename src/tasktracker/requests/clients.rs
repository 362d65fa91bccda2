//! The HTTP clients of the request runner, and the rule for reusing connections.
//!
//! A TLS handshake costs more CPU time than the rest of a call, so connections are reused. A server may close an idle
//! connection just as a request is written to it, and the client cannot know whether that request arrived. An ordinary
//! request is then sent again on a new connection. An at-most-once request always gets a new connection, and is never
//! sent again.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raftsman_net::http_client::{
    ProxyPolicy, Trust, client, is_localhost, is_unreadable_response, pooling_client,
};
use reqwest::{Client, ClientBuilder, Request, Response, Url};
use tokio::time::Instant;
use tower::util::MapFutureLayer;

use crate::JobContext;

/// The connect timeout, including the name lookup and the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Load balancers and NAT gateways drop idle connections without notice, usually after a minute or more.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// A connection that was already closed fails within a round trip. After this time, the server was probably working.
const STALE_WITHIN: Duration = Duration::from_secs(3);

tokio::task_local! {
    static CONNECTION: Arc<Mutex<Connection>>;
}

/// The connection that the pool has given to a request.
#[derive(Clone, Copy, Debug)]
enum Connection {
    Reused { since: Instant },
    New,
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
            builder.connect_timeout(CONNECT_TIMEOUT).retry(reqwest::retry::never()).build()
        };
        let pooling = pooling_client(url, trust, ProxyPolicy::Environment)?
            .pool_idle_timeout(IDLE_TIMEOUT)
            .connector_layer(MapFutureLayer::new(watch_connect));
        let connecting = client(url, trust, ProxyPolicy::Environment)?;
        Ok(Sender { pooling: Some(build(pooling)?), connecting: build(connecting)? })
    }

    pub(super) async fn send(&self, request: Request, context: &JobContext) -> reqwest::Result<Response> {
        if let Some(pooling) = &self.pooling {
            let copy = request.try_clone().expect("the body is not a stream");
            let connection = Arc::new(Mutex::new(Connection::Reused { since: Instant::now() }));
            let sent = CONNECTION.scope(Arc::clone(&connection), async { pooling.execute(copy).await }).await;
            let is_closed = sent.as_ref().is_err_and(|error| {
                error.is_request() && !error.is_connect() && !is_unreadable_response(error)
            });
            let may_be_stale =
                matches!(*connection.lock(), Connection::Reused { since } if since.elapsed() <= STALE_WITHIN);
            if !(is_closed && may_be_stale) {
                return sent;
            }
            context
                .biz_logger()
                .warn(format_args!("the server closed a reused connection; sending the request again"));
        }
        self.connecting.execute(request).await
    }
}

/// Records which connection a request gets after the pool has started to open one for it. If another connection becomes idle
/// first, the pool hands that out, and finishes connecting in a task of its own. The change of task therefore tells that, and
/// when, the request got a reused connection.
fn watch_connect<F: Future>(connect: F) -> impl Future<Output = F::Output> {
    let mut waiting = CONNECTION.try_with(Arc::clone).ok();
    async move {
        let mut connect = pin!(connect);
        poll_fn(|context| {
            let polled = connect.as_mut().poll(context);
            if CONNECTION.try_with(|_| ()).is_ok() {
                if let Some(connection) = waiting.take_if(|_| polled.is_ready()) {
                    *connection.lock() = Connection::New;
                }
            } else if let Some(connection) = waiting.take() {
                *connection.lock() = Connection::Reused { since: Instant::now() };
            }
            polled
        })
        .await
    }
}

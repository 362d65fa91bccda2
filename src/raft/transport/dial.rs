//! Opens connections to other JobTrackers: TCP with or without TLS, or a substitute in tests and the
//! simulation.
//!
//! A dial returns a byte stream or an error within its timeout. "Connection refused" is a distinct error,
//! because fast failover treats it as proof that a process has exited.

use std::fmt;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use hyper_util::rt::TokioIo;
use raftsman_net::tls::Dialer;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::codegen::{Service, http::Uri};

/// A host that takes longer counts as unresponsive, and is retried later.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A bidirectional byte stream.
pub trait Socket: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Socket for T {}

pub type DialFuture = Pin<Box<dyn Future<Output = Result<Box<dyn Socket>, DialError>> + Send>>;

/// Connects to `host:port`.
pub trait Dial: fmt::Debug + Send + Sync + 'static {
    fn dial(&self, address: &str) -> DialFuture;

    /// Looks the host up ahead of a call whose deadline should not include DNS. The dial that follows reports a failure.
    fn resolve(&self, _address: &str) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
}

/// An error while connecting to a peer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DialError {
    /// The host is reachable, but no process listens on the port.
    #[error("{0} refused the connection")]
    Refused(String),
    #[error("connecting to {address} timed out after {timeout:?}")]
    Timeout { address: String, timeout: Duration },
    #[error("connecting to {address} failed: {reason}")]
    Failed { address: String, reason: String },
}

impl DialError {
    pub fn from_io(address: &str, error: &io::Error) -> DialError {
        match error.kind() {
            io::ErrorKind::ConnectionRefused => DialError::Refused(address.to_owned()),
            _ => DialError::Failed { address: address.to_owned(), reason: error.to_string() },
        }
    }
}

/// Plaintext TCP.
#[derive(Clone, Copy, Debug, Default)]
pub struct TcpDial;

impl Dial for TcpDial {
    fn dial(&self, address: &str) -> DialFuture {
        TlsDial(Dialer::plain()).dial(address)
    }
}

/// TCP, with TLS if the dialer is configured for it.
#[derive(Clone, Debug)]
pub struct TlsDial(pub Dialer);

impl Dial for TlsDial {
    fn dial(&self, address: &str) -> DialFuture {
        let (dialer, address) = (self.0.clone(), address.to_owned());
        Box::pin(async move {
            match dialer.connect(&address, CONNECT_TIMEOUT).await {
                Ok(socket) => Ok(Box::new(socket) as Box<dyn Socket>),
                Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                    Err(DialError::Timeout { address, timeout: CONNECT_TIMEOUT })
                }
                Err(error) => Err(DialError::from_io(&address, &error)),
            }
        })
    }

    fn resolve(&self, address: &str) -> BoxFuture<'static, ()> {
        let (dialer, address) = (self.0.clone(), address.to_owned());
        Box::pin(async move { drop(dialer.resolve(&address).await) })
    }
}

/// Adapts a dialer and an address to tonic's connector interface.
#[derive(Clone, Debug)]
pub(crate) struct Connector {
    dial: Arc<dyn Dial>,
    address: Arc<str>,
}

impl Connector {
    pub(crate) fn new(dial: Arc<dyn Dial>, address: &str) -> Connector {
        Connector { dial, address: address.into() }
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Box<dyn Socket>>;
    type Error = DialError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, DialError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), DialError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let dialing = self.dial.dial(&self.address);
        Box::pin(async move { dialing.await.map(TokioIo::new) })
    }
}

//! Opens connections to JobTrackers: TCP, with TLS on top depending on the mode.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;
use tonic::codegen::{Service, http::Uri};

use super::files::Reloadable;
use super::handshake_error::{describe, is_not_tls};
use super::resolver::Resolver;
use super::{Files, Mode, TlsError, provider, roots};

/// An outgoing connection, in plain text or TLS.
pub(crate) type Outgoing = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// The JobTracker is reachable, but the connection does not meet the security requirements. A retry does not
/// help.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct ConnectionSecurityError(String);

/// Opens outgoing connections. Clones share their state.
#[derive(Clone, Debug)]
pub struct Dialer(Arc<DialerConfig>);

#[derive(Debug)]
struct DialerConfig {
    /// `None` connects in plain text.
    tls: Option<Reloadable<ClientConfig>>,
    /// Whether to fall back to plain text if the server does not support TLS.
    falls_back: bool,
    /// Whether the connection carries a token, which must not be exposed on the network.
    secret: bool,
    resolver: Resolver,
}

impl Dialer {
    pub fn plain() -> Dialer {
        Dialer(Arc::new(DialerConfig {
            tls: None,
            falls_back: true,
            secret: false,
            resolver: Resolver::system(),
        }))
    }

    /// Creates a dialer. With `secret`, it allows plain text only to loopback addresses.
    ///
    /// # Errors
    /// Fails if the files cannot be loaded.
    pub fn of(mode: Mode, files: &Files, secret: bool) -> Result<Dialer, TlsError> {
        Dialer::with(mode, secret, || Reloadable::new(files.clone(), config))
    }

    /// Creates a dialer for peer ports. On reload, a certificate that peers would reject does not replace one
    /// that they accept.
    ///
    /// # Errors
    /// Fails if the files cannot be loaded.
    #[cfg(feature = "server")]
    pub fn for_peers(mode: Mode, files: &Files) -> Result<Dialer, TlsError> {
        Dialer::with(mode, false, || Reloadable::verified(files.clone(), config, super::verify::as_client))
    }

    /// Whether connections begin with a TLS handshake.
    #[doc(hidden)]
    pub fn uses_tls(&self) -> bool {
        self.0.tls.is_some()
    }

    /// Returns the certificate in use, or `None` if the dialer connects in plain text.
    #[cfg(feature = "server")]
    pub fn certificate(&self) -> Option<super::ActiveCertificate> {
        self.0.tls.as_ref().map(Reloadable::in_use)
    }

    fn with(
        mode: Mode,
        secret: bool,
        load: impl FnOnce() -> Result<Reloadable<ClientConfig>, TlsError>,
    ) -> Result<Dialer, TlsError> {
        let tls = match mode {
            Mode::Off | Mode::Allow => None,
            Mode::Prefer | Mode::Require => Some(load()?),
        };
        Ok(Dialer(Arc::new(DialerConfig {
            tls,
            falls_back: mode != Mode::Require,
            secret,
            resolver: Resolver::system(),
        })))
    }

    /// Resolves the host, so that a later connection does not wait for DNS.
    ///
    /// # Errors
    /// Fails if the lookup fails or times out.
    pub async fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        self.0.resolver.resolve(address).await
    }

    /// Connects to `address`. `within` limits the TCP and TLS handshakes; the DNS lookup before them has its
    /// own timeout.
    ///
    /// # Errors
    /// Fails if the connection cannot be established or does not meet the security requirements.
    pub async fn connect(&self, address: &str, within: Duration) -> io::Result<Outgoing> {
        let resolved = self.resolve(address).await?;
        tokio::time::timeout(within, self.handshake(address, &resolved)).await.unwrap_or_else(|_| {
            let problem = format!("{address} did not accept a connection within {within:?}");
            Err(io::Error::new(io::ErrorKind::TimedOut, problem))
        })
    }

    async fn handshake(&self, address: &str, resolved: &[SocketAddr]) -> io::Result<Outgoing> {
        let tcp = open(resolved).await?;
        let Some(tls) = &self.0.tls else { return self.plain_text(address, tcp) };
        let name = ServerName::try_from(host(address).to_owned()).map_err(|_| {
            io::Error::other(format!("{address:?} does not contain a valid host name or IP address for TLS"))
        })?;
        match TlsConnector::from(tls.current()).connect(name, tcp).await {
            Ok(secure) => Ok(Either::Right(Box::new(secure))),
            // Fall back only after a non-TLS response. A closed connection may just be a JobTracker that is
            // stopping.
            Err(error) if self.0.falls_back && is_not_tls(&error) => {
                self.plain_text(address, open(resolved).await?)
            }
            Err(error) => {
                let reason = describe(&error);
                Err(io::Error::new(
                    error.kind(),
                    ConnectionSecurityError(format!("TLS handshake with {address} failed: {reason}")),
                ))
            }
        }
    }

    fn plain_text(&self, address: &str, tcp: TcpStream) -> io::Result<Outgoing> {
        self.check_plain_text_allowed(address, tcp.peer_addr()?.ip())?;
        Ok(Either::Left(tcp))
    }

    /// Rejects a plain-text connection that would carry a token to a non-loopback address.
    fn check_plain_text_allowed(&self, address: &str, to: IpAddr) -> io::Result<()> {
        if !self.0.secret || to.to_canonical().is_loopback() {
            return Ok(());
        }
        let reason = format!("a token is not sent to {address} in plain text; use TLS");
        Err(io::Error::new(io::ErrorKind::PermissionDenied, ConnectionSecurityError(reason)))
    }
}

/// Returns the host part of an address, without the brackets of an IPv6 address.
pub(super) fn host(address: &str) -> &str {
    let host = match address.strip_prefix('[') {
        Some(rest) => rest.split_once(']').map_or(rest, |(host, _)| host),
        None if address.matches(':').count() > 1 => address,
        None => address.split_once(':').map_or(address, |(host, _)| host),
    };
    host.trim_end_matches('.')
}

async fn open(resolved: &[SocketAddr]) -> io::Result<TcpStream> {
    let tcp = TcpStream::connect(resolved).await?;
    tcp.set_nodelay(true)?;
    Ok(tcp)
}

fn config(files: &Files) -> Result<ClientConfig, TlsError> {
    let invalid = |error: rustls::Error| TlsError::Unfit(error.to_string());
    let config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(invalid)?
        .with_root_certificates(roots(&files.trust())?);
    let mut config = match files.chain_and_key()? {
        None => config.with_no_client_auth(),
        Some((chain, key)) => config.with_client_auth_cert(chain, key).map_err(invalid)?,
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config)
}

/// Adapts a dialer and an address to tonic's connector interface.
#[derive(Clone, Debug)]
pub struct Connector {
    pub dialer: Dialer,
    pub address: Arc<str>,
    /// See [`Dialer::connect`]. tonic's own connect timeout would include the DNS lookup.
    pub within: Duration,
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Outgoing>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let Connector { dialer, address, within } = self.clone();
        Box::pin(async move { dialer.connect(&address, within).await.map(TokioIo::new) })
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_slow_lookup_does_not_count_against_the_connect_timeout() {
        const WITHIN: Duration = Duration::from_secs(1);
        let resolver = Resolver::with(|address| {
            let found = address.replace("slow.test", "127.0.0.1").parse().unwrap();
            tokio::time::sleep(WITHIN + WITHIN / 5).map(move |()| Ok(vec![found])).boxed()
        });
        let dialer = Dialer(Arc::new(DialerConfig { tls: None, falls_back: true, secret: false, resolver }));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("slow.test:{}", listener.local_addr().unwrap().port());
        dialer.connect(&address, WITHIN).await.expect("the connection succeeds after the lookup");
    }

    #[test]
    fn token_requires_tls_except_on_loopback() {
        let dialer =
            |secret| Dialer::of(Mode::Off, &Files::default(), secret).expect("plain text needs no files");
        let to = |secret, ip: &str| {
            dialer(secret).check_plain_text_allowed("n1:5870", ip.parse().expect("the address is valid"))
        };
        for near in ["127.0.0.1", "127.9.9.9", "::1", "::ffff:127.0.0.1"] {
            assert!(to(true, near).is_ok(), "{near}");
        }
        for far in ["10.0.0.1", "0.0.0.0", "fe80::1", "::ffff:10.0.0.1"] {
            let error = to(true, far).expect_err(far).to_string();
            assert_eq!(error, "a token is not sent to n1:5870 in plain text; use TLS");
            assert!(to(false, far).is_ok(), "plain text is allowed without a token");
        }
    }
}

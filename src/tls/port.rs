//! What a listener takes: TLS, plain text, or both, told apart by the first byte.
//!
//! The handshake is part of a connection's first read, so that nobody who is slow holds up the next one; whoever gives a
//! connection its time gives it for both.

use std::io;
use std::mem;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use rustls::ServerConfig;
use rustls::server::WebPkiClientVerifier;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

use super::files::Made;
use super::names::KnownPeers;
use super::why::why;
use super::{Files, Mode, Names, TlsError, Trust, provider, roots};
use crate::refusals::{self, Refusals};

/// How a TLS connection begins.
const HANDSHAKE: u8 = 0x16;
/// How HTTP/2 in plain text begins.
const HTTP_2: &[u8] = b"PRI";
/// For who speaks plain HTTP/1 where TLS is required.
const USE_HTTPS: &[u8] = b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n\
    this port speaks TLS only; use https\n";
/// The same in HTTP/2: empty SETTINGS, then GOAWAY with INADEQUATE_SECURITY and the words.
const USE_TLS: &[u8] =
    b"\0\0\0\x04\0\0\0\0\0\0\0\x20\x07\0\0\0\0\0\0\0\0\0\0\0\0\x0cthis port speaks TLS only";

/// What a listener takes; clones are the same.
#[derive(Clone, Debug)]
pub struct Port(Option<Arc<Tls>>);

#[derive(Debug)]
struct Tls {
    requires: bool,
    config: Made<ServerConfig>,
    refusals: Arc<Refusals>,
}

impl Port {
    /// Plain text only.
    pub fn plain() -> Port {
        Port(None)
    }

    /// A port for anybody who trusts this side's certificate.
    ///
    /// # Errors
    /// If the files are of no use.
    pub fn of(mode: Mode, files: &Files, refusals: Arc<Refusals>) -> Result<Port, TlsError> {
        Port::with(mode, refusals, || Made::of(files.clone(), |files| config(files, None)))
    }

    /// The same for a server that speaks HTTP/1 alone.
    ///
    /// # Errors
    /// If the files are of no use.
    pub fn of_http_1(mode: Mode, files: &Files, refusals: Arc<Refusals>) -> Result<Port, TlsError> {
        let make = |files: &Files| {
            let mut config = config(files, None)?;
            config.alpn_protocols = vec![b"http/1.1".to_vec()];
            Ok(config)
        };
        Port::with(mode, refusals, || Made::of(files.clone(), make))
    }

    /// A port for those who show a certificate of the same authority for one of these names.
    ///
    /// # Errors
    /// If the files are of no use.
    pub fn for_peers(
        mode: Mode,
        files: &Files,
        names: Names,
        refusals: Arc<Refusals>,
    ) -> Result<Port, TlsError> {
        Port::with(mode, refusals, || Made::of(files.clone(), move |files| config(files, Some(&names))))
    }

    /// The same for a JobTracker that its peers call at `address`. A certificate that they would reject does not replace one
    /// that they accept.
    ///
    /// # Errors
    /// If the files cannot be loaded.
    #[cfg(feature = "server")]
    pub(crate) fn for_peers_at(
        address: Option<String>,
        mode: Mode,
        files: &Files,
        names: Names,
        refusals: Arc<Refusals>,
    ) -> Result<Port, TlsError> {
        let make = move |files: &Files| config(files, Some(&names));
        let verify = move |files: &Files| super::verify::as_server(files, address.as_deref());
        Port::with(mode, refusals, || Made::verified(files.clone(), make, verify))
    }

    /// None if it takes plain text only.
    #[cfg(feature = "server")]
    pub(crate) fn certificate(&self) -> Option<super::InUse> {
        self.0.as_ref().map(|tls| tls.config.in_use())
    }

    fn with(
        mode: Mode,
        refusals: Arc<Refusals>,
        load: impl FnOnce() -> Result<Made<ServerConfig>, TlsError>,
    ) -> Result<Port, TlsError> {
        if mode == Mode::Off {
            return Ok(Port::plain());
        }
        let config = load()?;
        Ok(Port(Some(Arc::new(Tls { requires: mode == Mode::Require, config, refusals }))))
    }

    pub fn incoming(&self, tcp: TcpStream, from: SocketAddr) -> Incoming {
        Incoming(match &self.0 {
            None => Stage::Open(Either::Left(tcp)),
            Some(tls) => Stage::New { tcp, from, tls: Arc::clone(tls) },
        })
    }
}

fn config(files: &Files, peers: Option<&Names>) -> Result<ServerConfig, TlsError> {
    let unfit = |error: &dyn std::fmt::Display| TlsError::Unfit(error.to_string());
    let (chain, key) = files
        .own()?
        .ok_or_else(|| TlsError::Unfit("a port that speaks TLS needs a certificate and its key".into()))?;
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| unfit(&error))?;
    let config = match peers {
        None => config.with_no_client_auth(),
        Some(names) => {
            let ca = files.ca.clone().ok_or_else(|| {
                TlsError::Unfit("JobTrackers know each other by an authority; give its file".into())
            })?;
            let issued =
                WebPkiClientVerifier::builder_with_provider(Arc::new(roots(&Trust::File(ca))?), provider())
                    .build()
                    .map_err(|error| unfit(&error))?;
            config.with_client_cert_verifier(Arc::new(KnownPeers { issued, names: names.clone() }))
        }
    };
    let mut config = config.with_single_cert(chain, key).map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => {
            TlsError::Unfit("the key is not that of the certificate".into())
        }
        error => unfit(&error),
    })?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(config)
}

/// What is spoken on a connection, in plain text or in TLS.
type Opened = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// One connection that was accepted.
#[derive(Debug)]
pub struct Incoming(Stage);

#[derive(Debug)]
enum Stage {
    Open(Opened),
    New { tcp: TcpStream, from: SocketAddr, tls: Arc<Tls> },
    Greeting { greeting: Greeting, from: SocketAddr, tls: Arc<Tls> },
    Refused,
}

struct Greeting(Box<tokio_rustls::Accept<TcpStream>>);

impl std::fmt::Debug for Greeting {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Greeting")
    }
}

impl Incoming {
    /// Ready when it is known what is spoken.
    fn poll_open(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            match &mut self.0 {
                Stage::Open(_) => return Poll::Ready(Ok(())),
                Stage::Refused => return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into())),
                Stage::New { tcp, .. } => {
                    let mut first = [0; HTTP_2.len()];
                    let mut first = ReadBuf::new(&mut first);
                    ready!(tcp.poll_peek(context, &mut first))?;
                    let Stage::New { tcp, from, tls } = mem::replace(&mut self.0, Stage::Refused) else {
                        unreachable!("it was matched")
                    };
                    self.0 = match first.filled() {
                        [HANDSHAKE, ..] => {
                            let greeting = TlsAcceptor::from(tls.config.now()).accept(tcp);
                            Stage::Greeting { greeting: Greeting(Box::new(greeting)), from, tls }
                        }
                        [] => Stage::Open(Either::Left(tcp)),
                        _ if !tls.requires => Stage::Open(Either::Left(tcp)),
                        first => {
                            send_away(&tcp, if first == HTTP_2 { USE_TLS } else { USE_HTTPS });
                            tls.refusals.note(Some(from.ip()), "plain_text", "this port speaks TLS only");
                            Stage::Refused
                        }
                    };
                }
                Stage::Greeting { greeting, from, tls } => {
                    match ready!(Pin::new(&mut greeting.0).poll(context)) {
                        Ok(secure) => self.0 = Stage::Open(Either::Right(Box::new(secure))),
                        Err(error) => {
                            tls.refusals.note(Some(from.ip()), refusals::HANDSHAKE, why(&error));
                            self.0 = Stage::Refused;
                            return Poll::Ready(Err(error));
                        }
                    }
                }
            }
        }
    }
}

impl Incoming {
    fn poll_opened(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Pin<&mut Opened>>> {
        ready!(self.poll_open(context))?;
        let Stage::Open(open) = &mut self.0 else { unreachable!("it is open") };
        Poll::Ready(Ok(Pin::new(open)))
    }
}

/// The last words fit into the connection's buffer. What was sent is read first: else the close would take them back.
fn send_away(tcp: &TcpStream, words: &[u8]) {
    let mut sent = [0; 4096];
    while tcp.try_read(&mut sent).is_ok_and(|read| read > 0) {}
    if let Err(error) = tcp.try_write(words) {
        tracing::debug!(%error, "a connection is gone already");
    }
}

impl AsyncRead for Incoming {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_opened(context))?.poll_read(context, buffer)
    }
}

impl AsyncWrite for Incoming {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.get_mut().poll_opened(context))?.poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_opened(context))?.poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().0 {
            Stage::Open(open) => Pin::new(open).poll_shutdown(context),
            Stage::New { tcp, .. } => Pin::new(tcp).poll_shutdown(context),
            Stage::Greeting { .. } | Stage::Refused => Poll::Ready(Ok(())),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.get_mut().poll_opened(context))?.poll_write_vectored(context, bytes)
    }

    /// Both kinds take many pieces at once.
    fn is_write_vectored(&self) -> bool {
        true
    }
}

//! Accepts TLS, plain text or both on a listener, distinguished by the first byte.
//!
//! The handshake runs as part of a connection's first read, so a slow client does not block the accept loop.
//! A timeout on that read covers the handshake too.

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

use super::files::Reloadable;
use super::handshake_error::describe;
use super::names::PeerVerifier;
use super::{Files, Mode, Names, TlsError, Trust, provider, roots};
use crate::rejection_log::{self, RejectionLog};

/// The first byte of a TLS handshake.
const HANDSHAKE: u8 = 0x16;
/// The start of the plain-text HTTP/2 preface.
const HTTP_2: &[u8] = b"PRI";
/// The response to plain-text HTTP/1 on a port that requires TLS.
const USE_HTTPS: &[u8] = b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n\
    this port speaks TLS only; use https\n";
/// The message for plain-text HTTP/2 on a port that requires TLS.
const USE_TLS: &[u8] = b"this port speaks TLS only";

/// The TLS configuration of a listener. Clones share their state.
#[derive(Clone, Debug)]
pub struct Port(Option<Arc<Tls>>);

#[derive(Debug)]
struct Tls {
    is_required: bool,
    config: Reloadable<ServerConfig>,
    rejections: Arc<RejectionLog>,
}

impl Port {
    /// Creates a port that accepts only plain text.
    pub fn plain() -> Port {
        Port(None)
    }

    /// Creates a port that does not require client certificates. On reload, a certificate that has expired or is not
    /// valid yet does not replace a valid one.
    ///
    /// # Errors
    /// Fails if the files cannot be loaded.
    pub fn of(mode: Mode, files: &Files, rejections: Arc<RejectionLog>) -> Result<Port, TlsError> {
        #[cfg(feature = "cli")]
        let verify = super::expiry::check_dates;
        // The SDK alone has no parser for the dates.
        #[cfg(not(feature = "cli"))]
        let verify = |_: &Files| Ok::<(), TlsError>(());
        Port::with(mode, rejections, || {
            Reloadable::verified(files.clone(), |files| config(files, None), verify)
        })
    }

    /// Like [`Port::of`], for a server that supports only HTTP/1.
    ///
    /// # Errors
    /// Fails if the files cannot be loaded.
    pub fn of_http_1(mode: Mode, files: &Files, rejections: Arc<RejectionLog>) -> Result<Port, TlsError> {
        let make = |files: &Files| {
            let mut config = config(files, None)?;
            config.alpn_protocols = vec![b"http/1.1".to_vec()];
            Ok(config)
        };
        Port::with(mode, rejections, || Reloadable::new(files.clone(), make))
    }

    /// Creates a port with mutual TLS. A client must present a certificate from the configured CA for one of
    /// `names`.
    ///
    /// # Errors
    /// Fails if the files cannot be loaded.
    pub fn for_peers(
        mode: Mode,
        files: &Files,
        names: Names,
        rejections: Arc<RejectionLog>,
    ) -> Result<Port, TlsError> {
        Port::with(mode, rejections, || {
            Reloadable::new(files.clone(), move |files| config(files, Some(&names)))
        })
    }

    /// Like [`Port::for_peers`], for a JobTracker that its peers reach at `address`. On reload, a certificate
    /// that they would reject does not replace one that they accept.
    ///
    /// # Errors
    /// Fails if the files cannot be loaded.
    #[cfg(feature = "server")]
    pub fn for_peers_at(
        address: Option<String>,
        mode: Mode,
        files: &Files,
        names: Names,
        rejections: Arc<RejectionLog>,
    ) -> Result<Port, TlsError> {
        let make = move |files: &Files| config(files, Some(&names));
        let verify = move |files: &Files| super::verify::as_server(files, address.as_deref());
        Port::with(mode, rejections, || Reloadable::verified(files.clone(), make, verify))
    }

    /// Returns the certificate in use, or `None` if the port accepts only plain text.
    #[cfg(feature = "server")]
    pub fn certificate(&self) -> Option<super::ActiveCertificate> {
        self.0.as_ref().map(|tls| tls.config.in_use())
    }

    fn with(
        mode: Mode,
        rejections: Arc<RejectionLog>,
        load: impl FnOnce() -> Result<Reloadable<ServerConfig>, TlsError>,
    ) -> Result<Port, TlsError> {
        if mode == Mode::Off {
            return Ok(Port::plain());
        }
        let config = load()?;
        Ok(Port(Some(Arc::new(Tls { is_required: mode == Mode::Require, config, rejections }))))
    }

    /// Wraps an accepted TCP connection. Any TLS handshake runs on its first read or write.
    pub fn incoming(&self, tcp: TcpStream, from: SocketAddr) -> Incoming {
        Incoming(match &self.0 {
            None => Stage::Open(Either::Left(tcp)),
            Some(tls) => Stage::New { tcp, from, tls: Arc::clone(tls) },
        })
    }
}

fn config(files: &Files, peers: Option<&Names>) -> Result<ServerConfig, TlsError> {
    let invalid = |error: &dyn std::fmt::Display| TlsError::Unfit(error.to_string());
    let (chain, key) = files
        .chain_and_key()?
        .ok_or_else(|| TlsError::Unfit("a TLS port needs a certificate and its key".into()))?;
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| invalid(&error))?;
    let config = match peers {
        None => config.with_no_client_auth(),
        Some(names) => {
            let ca = files.ca.clone().ok_or_else(|| {
                TlsError::Unfit(
                    "the peer port needs a CA to verify other JobTrackers; set tls.ca_file".into(),
                )
            })?;
            let ca_verifier =
                WebPkiClientVerifier::builder_with_provider(Arc::new(roots(&Trust::File(ca))?), provider())
                    .build()
                    .map_err(|error| invalid(&error))?;
            config.with_client_cert_verifier(Arc::new(PeerVerifier { ca_verifier, names: names.clone() }))
        }
    };
    let mut config = config.with_single_cert(chain, key).map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => {
            TlsError::Unfit("the key does not match the certificate".into())
        }
        error => invalid(&error),
    })?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(config)
}

/// An established connection, in plain text or TLS.
type Opened = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// An accepted connection.
#[derive(Debug)]
pub struct Incoming(Stage);

#[derive(Debug)]
enum Stage {
    Open(Opened),
    New { tcp: TcpStream, from: SocketAddr, tls: Arc<Tls> },
    Handshake { handshake: Handshake, from: SocketAddr, tls: Arc<Tls> },
    Rejected,
}

struct Handshake(Box<tokio_rustls::Accept<TcpStream>>);

impl std::fmt::Debug for Handshake {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Handshake")
    }
}

impl Incoming {
    /// Returns `Ready` once the protocol is detected and any handshake is complete.
    fn poll_open(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            match &mut self.0 {
                Stage::Open(_) => return Poll::Ready(Ok(())),
                Stage::Rejected => return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into())),
                Stage::New { tcp, .. } => {
                    let mut first = [0; HTTP_2.len()];
                    let mut first = ReadBuf::new(&mut first);
                    ready!(tcp.poll_peek(context, &mut first))?;
                    let Stage::New { tcp, from, tls } = mem::replace(&mut self.0, Stage::Rejected) else {
                        unreachable!("the stage was just matched as `New`")
                    };
                    self.0 = match first.filled() {
                        [HANDSHAKE, ..] => {
                            let handshake = TlsAcceptor::from(tls.config.current()).accept(tcp);
                            Stage::Handshake { handshake: Handshake(Box::new(handshake)), from, tls }
                        }
                        [] => Stage::Open(Either::Left(tcp)),
                        _ if !tls.is_required => Stage::Open(Either::Left(tcp)),
                        first => {
                            let response =
                                if first == HTTP_2 { use_tls_frames() } else { USE_HTTPS.to_vec() };
                            send_rejection(&tcp, &response);
                            tls.rejections.note(Some(from.ip()), "plain_text", "this port speaks TLS only");
                            Stage::Rejected
                        }
                    };
                }
                Stage::Handshake { handshake, from, tls } => {
                    match ready!(Pin::new(&mut handshake.0).poll(context)) {
                        Ok(secure) => self.0 = Stage::Open(Either::Right(Box::new(secure))),
                        Err(error) => {
                            tls.rejections.note(Some(from.ip()), rejection_log::HANDSHAKE, describe(&error));
                            self.0 = Stage::Rejected;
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
        let Stage::Open(open) = &mut self.0 else { unreachable!("`poll_open` succeeded") };
        Poll::Ready(Ok(Pin::new(open)))
    }
}

/// Returns the response to plain-text HTTP/2 on a port that requires TLS: an empty SETTINGS frame, then GOAWAY
/// with INADEQUATE_SECURITY and a message.
fn use_tls_frames() -> Vec<u8> {
    const SETTINGS: u8 = 0x04;
    const GOAWAY: u8 = 0x07;
    const LAST_STREAM_ID: [u8; 4] = [0; 4];
    const INADEQUATE_SECURITY: [u8; 4] = [0, 0, 0, 0x0c];
    let payload = [LAST_STREAM_ID.as_slice(), INADEQUATE_SECURITY.as_slice(), USE_TLS].concat();
    [http_2_frame(SETTINGS, &[]), http_2_frame(GOAWAY, &payload)].concat()
}

/// Encodes a frame without flags on stream 0 (RFC 9113, section 4.1).
fn http_2_frame(frame_type: u8, payload: &[u8]) -> Vec<u8> {
    let [.., high, middle, low] = payload.len().to_be_bytes();
    let mut frame = vec![high, middle, low, frame_type, 0, 0, 0, 0, 0];
    frame.extend_from_slice(payload);
    frame
}

/// Sends a final response, which fits into the socket buffer. Pending input is read first, because closing
/// with unread data would reset the connection and discard the response.
fn send_rejection(tcp: &TcpStream, response: &[u8]) {
    let mut sent = [0; 4096];
    while tcp.try_read(&mut sent).is_ok_and(|read| read > 0) {}
    if let Err(error) = tcp.try_write(response) {
        raftsman_log::debug!(%error, "cannot send the rejection; the connection is already closed");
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
            Stage::Handshake { .. } | Stage::Rejected => Poll::Ready(Ok(())),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.get_mut().poll_opened(context))?.poll_write_vectored(context, bytes)
    }

    /// Both plain-text and TLS streams support vectored writes.
    fn is_write_vectored(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn goaway_frame_declares_the_length_of_its_payload() {
        let frames = use_tls_frames();
        let (settings, goaway) = frames.split_at(9);
        let (header, payload) = goaway.split_at(9);
        assert_eq!(settings, b"\0\0\0\x04\0\0\0\0\0");
        assert_eq!(header, b"\0\0\x21\x07\0\0\0\0\0");
        assert_eq!(payload, b"\0\0\0\0\0\0\0\x0cthis port speaks TLS only");
        assert_eq!(usize::from(header[2]), payload.len());
    }
}

//! An accepted connection, which is closed if its request head does not arrive in time or if it is evicted.
//!
//! The head is the header block of the first HTTP/1 request, or the HTTP/2 preface. After that, HTTP/2 pings
//! detect dead connections.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;
use tonic::transport::server::Connected;

use super::limiter::{Activity, ConnectionPermit, UploadGuard};
use crate::tls::Incoming;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const END_OF_HEAD: &[u8] = b"\r\n\r\n";

/// A connection that holds a permit from the connection limiter.
#[derive(Debug)]
pub struct Connection {
    incoming: Incoming,
    from: SocketAddr,
    /// `None` once the head has been read.
    head: Option<PendingHead>,
    permit: ConnectionPermit,
}

impl Connection {
    pub(super) fn new(
        incoming: Incoming,
        from: SocketAddr,
        permit: ConnectionPermit,
        head_timeout: Duration,
    ) -> Connection {
        let head = Some(PendingHead {
            scanner: HeadScanner::default(),
            until: Box::pin(tokio::time::sleep(head_timeout)),
        });
        Connection { incoming, from, head, permit }
    }
}

/// The connection details that are attached to each request.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    /// The client's address: that of the connection, or the one that a trusted proxy reported.
    pub from: SocketAddr,
    pub(super) activity: Activity,
}

impl ConnectionInfo {
    /// Marks a request as waiting for its body. At the connection limit, a connection with only stalled
    /// uploads can be evicted.
    pub fn upload(&self) -> UploadGuard {
        self.activity.upload()
    }
}

#[derive(Debug)]
struct PendingHead {
    scanner: HeadScanner,
    until: Pin<Box<Sleep>>,
}

/// Scans the first bytes of a connection for the end of the head.
#[derive(Debug, Default)]
struct HeadScanner {
    bytes: usize,
    /// Whether all bytes so far match the HTTP/2 preface.
    preface: bool,
    /// How many bytes of `END_OF_HEAD` have just been matched.
    matched: usize,
}

impl HeadScanner {
    /// Consumes `bytes` and returns whether the head or the preface is complete.
    fn read(&mut self, bytes: &[u8]) -> bool {
        if self.bytes == 0 {
            self.preface = true;
        }
        for byte in bytes {
            self.preface &= PREFACE.get(self.bytes) == Some(byte);
            self.bytes += 1;
            if self.preface {
                if self.bytes == PREFACE.len() {
                    return true;
                }
                continue;
            }
            self.matched = match () {
                () if *byte == END_OF_HEAD[self.matched] => self.matched + 1,
                () if *byte == END_OF_HEAD[0] => 1,
                () => 0,
            };
            if self.matched == END_OF_HEAD.len() {
                return true;
            }
        }
        false
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let connection = self.get_mut();
        if connection.permit.activity.poll_evicted(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        let before = buffer.filled().len();
        let Poll::Ready(read) = Pin::new(&mut connection.incoming).poll_read(context, buffer) else {
            if let Some(head) = &mut connection.head {
                ready!(head.until.as_mut().poll(context));
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            return Poll::Pending;
        };
        if let Some(head) = &mut connection.head {
            if head.scanner.read(&buffer.filled()[before..]) {
                connection.head = None;
            } else if head.until.as_mut().poll(context).is_ready() {
                // The timeout also applies to a client that trickles bytes (Slowloris).
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
        }
        Poll::Ready(read)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().incoming).poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().incoming).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().incoming).poll_shutdown(context)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().incoming).poll_write_vectored(context, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.incoming.is_write_vectored()
    }
}

impl Connected for Connection {
    type ConnectInfo = ConnectionInfo;

    fn connect_info(&self) -> ConnectionInfo {
        ConnectionInfo { from: self.from, activity: self.permit.activity.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complete_after(bytes: &[u8], piece: usize) -> Option<usize> {
        let mut scanner = HeadScanner::default();
        bytes.chunks(piece).position(|chunk| scanner.read(chunk)).map(|chunks| (chunks + 1) * piece)
    }

    #[test]
    fn head_ends_at_empty_line_and_preface_at_its_last_byte() {
        let request = b"GET /livez HTTP/1.1\r\nhost: n1\r\n\r\n";
        assert_eq!(complete_after(request, 1), Some(request.len()));
        assert_eq!(complete_after(request, request.len()), Some(request.len()));
        assert_eq!(complete_after(&request[..request.len() - 1], 1), None);
        assert_eq!(complete_after(PREFACE, 1), Some(PREFACE.len()));
        assert_eq!(
            complete_after(&PREFACE[..PREFACE.len() - 1], 1),
            None,
            "the empty line inside the preface does not end it"
        );
        assert_eq!(
            complete_after(b"PRI /x HTTP/1.1\r\n\r\n", 1),
            Some(19),
            "an HTTP/1 request that starts like the preface"
        );
        assert_eq!(complete_after(b"a\r\r\n\r\n", 1), Some(6));
        assert_eq!(complete_after(b"\r\n\r", 1), None);
    }
}

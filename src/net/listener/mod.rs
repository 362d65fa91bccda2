//! Accepts connections up to a limit, and closes those that send no request.
//!
//! A permit is acquired before each connection is accepted. When none is free, the connection that has been
//! idle longest is evicted, provided that it has been idle long enough. If all are in use, new connections
//! wait in the listen backlog. Idle connections are therefore left alone below the limit and never lock out
//! active clients. When the process runs out of file descriptors, the listener backs off instead of spinning.

mod connection;
mod limiter;
mod proxies;
mod request_tracking;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::Stream;
use futures_util::stream::unfold;
use tokio::net::{TcpListener, TcpStream};

use crate::tls::Port;

pub use connection::{Connection, ConnectionInfo};
pub use limiter::{ConnectionLimiter, UploadGuard};
pub use proxies::{Network, client_address};
pub use request_tracking::TrackedService;

/// How long the listener waits after the system lacked the resources to accept a connection.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// Returns the stream of accepted connections, within the limit. The stream never ends or yields an error,
/// because either would stop the server. A connection is closed if it does not send a complete request head
/// or the HTTP/2 preface within `head_timeout`.
pub fn accept(
    listener: TcpListener,
    port: Port,
    limiter: ConnectionLimiter,
    head_timeout: Duration,
) -> impl Stream<Item = io::Result<Connection>> {
    unfold((listener, port, limiter), move |(listener, port, limiter)| async move {
        let permit = limiter.acquire().await;
        let (tcp, from) = next(&listener).await;
        // tonic does not set TCP_NODELAY on listeners that it did not bind, which would add 43 ms to each
        // small response.
        if let Err(error) = tcp.set_nodelay(true) {
            raftsman_log::debug!(%error, "cannot set TCP_NODELAY; the connection is already closed");
        }
        let incoming = port.incoming(tcp, from);
        Some((Ok(Connection::new(incoming, from, permit, head_timeout)), (listener, port, limiter)))
    })
}

async fn next(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    let mut warned = false;
    loop {
        match listener.accept().await {
            Ok(accepted) => return accepted,
            Err(error) if is_connection_error(&error) => {}
            Err(error) => {
                if !warned {
                    raftsman_log::warn!(%error, "cannot accept connections; see open_files in `raftsman help alarms`");
                    warned = true;
                }
                tokio::time::sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

/// Returns whether the error affects only one connection, which failed before it was accepted.
fn is_connection_error(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, Interrupted};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset | Interrupted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_per_connection_errors_skip_the_backoff() {
        assert!(is_connection_error(&io::ErrorKind::ConnectionAborted.into()));
        let too_many_files = io::Error::from_raw_os_error(rustix::io::Errno::MFILE.raw_os_error());
        assert!(!is_connection_error(&too_many_files));
    }
}

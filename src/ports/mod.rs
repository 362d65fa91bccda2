//! Accepts connections up to a limit, and closes those that send no request.
//!
//! A permit is acquired before each connection is accepted. When none is free, the connection that has been
//! idle longest is evicted, provided that it has been idle long enough. If all are in use, new connections
//! wait in the listen backlog. Idle connections are therefore left alone below the limit and never lock out
//! active clients. When the process runs out of file descriptors, the listener backs off instead of spinning.

mod calls;
mod connection;
mod places;
mod proxies;

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::Stream;
use futures_util::stream::unfold;
use tokio::net::{TcpListener, TcpStream};

pub use calls::Counted;
pub use connection::{Connection, Origin};
pub use places::{Places, Upload};
pub use proxies::{Network, client_address};

use crate::tls::Port;

/// How long the listener waits after the system lacked the resources to accept a connection.
const REST: Duration = Duration::from_millis(100);

/// Returns the stream of accepted connections, within the limit. The stream never ends or yields an error,
/// because either would stop the server. A connection is closed if it does not send a complete request head
/// or the HTTP/2 preface within `head_timeout`.
pub fn accept(
    listener: TcpListener,
    port: Port,
    places: Places,
    head_within: Duration,
) -> impl Stream<Item = io::Result<Connection>> {
    unfold((listener, port, places), move |(listener, port, places)| async move {
        let place = places.take().await;
        let (tcp, from) = next(&listener).await;
        // tonic does not set TCP_NODELAY on listeners that it did not bind, which would add 43 ms to each
        // small response.
        if let Err(error) = tcp.set_nodelay(true) {
            tracing::debug!(%error, "cannot set TCP_NODELAY; the connection is already closed");
        }
        let incoming = port.incoming(tcp, from);
        Some((Ok(Connection::new(incoming, from, place, head_within)), (listener, port, places)))
    })
}

async fn next(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    let mut told = false;
    loop {
        match listener.accept().await {
            Ok(accepted) => return accepted,
            Err(error) if is_gone(&error) => {}
            Err(error) => {
                if !told {
                    tracing::warn!(%error, "cannot accept connections; see open_files in `raftsman help alarms`");
                    told = true;
                }
                tokio::time::sleep(REST).await;
            }
        }
    }
}

/// Returns whether the error affects only one connection, which failed before it was accepted.
fn is_gone(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, Interrupted};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset | Interrupted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_that_is_gone_is_no_reason_to_rest() {
        assert!(is_gone(&io::ErrorKind::ConnectionAborted.into()));
        let too_many_files = io::Error::from_raw_os_error(rustix::io::Errno::MFILE.raw_os_error());
        assert!(!is_gone(&too_many_files));
    }
}

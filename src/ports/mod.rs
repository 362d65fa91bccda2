//! The connections that a port takes: no more than it has places for, and none that says nothing.
//!
//! A place is taken before a connection is accepted. When none is left, whoever has had no call for longest, and for long
//! enough, gives way; while all are in use, who comes waits in the listener's queue. So idle connections cost nothing as long
//! as there is room, and never keep out those who have something to say. When the process has no file descriptor left the
//! listener rests instead of trying again at once. Not here: what is served on a connection.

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

/// How long the listener rests when the system has nothing left to accept a connection with.
const REST: Duration = Duration::from_millis(100);

/// Connections as they come, within the limits. It never ends and gives no error, since either would end the server. One
/// that has not sent a complete head of a request, or HTTP/2's preface, within `head_within` is closed.
pub fn accept(
    listener: TcpListener,
    port: Port,
    places: Places,
    head_within: Duration,
) -> impl Stream<Item = io::Result<Connection>> {
    unfold((listener, port, places), move |(listener, port, places)| async move {
        let place = places.take().await;
        let (tcp, from) = next(&listener).await;
        // tonic ignores its own nodelay for listeners that it did not bind: 43 ms for each small answer.
        if let Err(error) = tcp.set_nodelay(true) {
            tracing::debug!(%error, "a connection is gone already");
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
                    tracing::warn!(%error, "no connection can be accepted; see open_files in `raftsman help alarms`");
                    told = true;
                }
                tokio::time::sleep(REST).await;
            }
        }
    }
}

/// Whether only this one connection failed, before it was accepted.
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

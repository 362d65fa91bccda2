//! Chooses ports for tests that need an address before a server listens on it, or an address without a server.

use std::net::SocketAddr;

use tokio::net::TcpSocket;

/// Returns an address with a free port on `ip`. On Linux, the port is reserved until this process exits.
///
/// The reservation is a socket with `SO_REUSEADDR` that is bound and never listens. Other binds to port 0 avoid
/// its port, and connections to it are refused. A listener that also sets `SO_REUSEADDR`, as a JobTracker does,
/// can bind the port any number of times. Other systems do not allow that, so the port is released there.
///
/// Each call keeps one file descriptor open, and a process may be limited to 1,024 of them.
pub fn reserve(ip: &str) -> SocketAddr {
    let any_port = SocketAddr::new(ip.parse().expect("the IP address is valid"), 0);
    let socket = if any_port.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
    let socket = socket.expect("a socket can be opened");
    socket.set_reuseaddr(true).expect("SO_REUSEADDR can be set");
    socket.bind(any_port).expect("the address has a free port");
    let address = socket.local_addr().expect("the socket is bound");
    if cfg!(target_os = "linux") {
        std::mem::forget(socket);
    }
    address
}

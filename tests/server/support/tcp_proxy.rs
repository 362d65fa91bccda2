//! TCP proxies between clients and JobTrackers. A test closes them to make every JobTracker unreachable for
//! the clients.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// A TCP proxy that forwards connections to one JobTracker while it is open.
pub(crate) struct TcpProxy {
    pub(crate) address: SocketAddr,
    upstream: watch::Sender<Option<SocketAddr>>,
    open: Arc<watch::Sender<bool>>,
}

impl TcpProxy {
    pub(crate) async fn new(open: &Arc<watch::Sender<bool>>) -> TcpProxy {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has a free port");
        let address = listener.local_addr().expect("the listener is bound");
        let upstream = watch::Sender::new(None);
        tokio::spawn(accept_connections(listener, upstream.subscribe(), open.subscribe()));
        TcpProxy { address, upstream, open: Arc::clone(open) }
    }

    pub(crate) fn forward_to(&self, jobtracker: SocketAddr) {
        self.upstream.send_replace(Some(jobtracker));
        self.open.send_replace(true);
    }
}

async fn accept_connections(
    listener: TcpListener,
    upstream: watch::Receiver<Option<SocketAddr>>,
    open: watch::Receiver<bool>,
) {
    loop {
        let Ok((client, _)) = listener.accept().await else { return };
        // A connection that arrives while the proxy is closed is dropped.
        let jobtracker = upstream.borrow().filter(|_| *open.borrow());
        if let Some(jobtracker) = jobtracker {
            tokio::spawn(forward(client, jobtracker, open.clone()));
        }
    }
}

async fn forward(mut client: TcpStream, jobtracker: SocketAddr, mut open: watch::Receiver<bool>) {
    let Ok(mut server) = TcpStream::connect(jobtracker).await else { return };
    tokio::select! {
        // When either side disconnects, the other connection is closed too.
        _ = tokio::io::copy_bidirectional(&mut client, &mut server) => {}
        _ = open.wait_for(|open| !open) => {}
    }
}

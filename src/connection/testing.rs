//! Fake JobTrackers for the tests of the SDK's crates.

use std::net::SocketAddr;

use raftsman_protocol::pb;
use raftsman_protocol::pb::leadership_service_server::LeadershipService;
use tokio::net::TcpSocket;
use tokio::sync::watch;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::WatchStream;
use tonic::transport::server::{Router, TcpIncoming};
use tonic::{Request, Response, Status};

use crate::Address;

/// The leadership that a fake JobTracker publishes to its subscribers, and its number of subscriptions.
#[derive(Clone, Debug, Default)]
pub struct FakeLeadership(pub watch::Sender<pb::SubscribeResponse>, pub watch::Sender<u64>);

impl FakeLeadership {
    pub fn new() -> FakeLeadership {
        FakeLeadership::default()
    }

    pub fn announce(&self, leader: SocketAddr, term: u64) {
        let leader = pb::JobTrackerAddress { client_address: leader.to_string(), ..Default::default() };
        let leadership =
            pb::subscribe_response::Leadership::Available(pb::Available { leader: Some(leader), term });
        self.0.send_replace(pb::SubscribeResponse { leadership: Some(leadership), ..Default::default() });
    }
}

impl LeadershipService for FakeLeadership {
    type SubscribeStream = std::pin::Pin<
        Box<dyn tokio_stream::Stream<Item = Result<pb::SubscribeResponse, Status>> + Send + 'static>,
    >;
    async fn subscribe(
        &self,
        _: Request<pb::SubscribeRequest>,
    ) -> Result<Response<Self::SubscribeStream>, Status> {
        self.1.send_modify(|subscriptions| *subscriptions += 1);
        Ok(Response::new(Box::pin(WatchStream::new(self.0.subscribe()).map(Ok))))
    }
}

/// A server on a free loopback port. It has its own runtime, so dropping it is like killing a process.
#[derive(Debug)]
pub struct FakeServer {
    pub address: SocketAddr,
    threads: Option<tokio::runtime::Runtime>,
}

impl FakeServer {
    pub async fn start(make: impl FnOnce(SocketAddr) -> Router + Send + 'static) -> FakeServer {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.bind("127.0.0.1:0".parse().expect("an address")).expect("a free port");
        FakeServer::start_on(socket, make).await
    }

    /// Starts listening on a socket that is already bound.
    pub async fn start_on(
        socket: TcpSocket,
        make: impl FnOnce(SocketAddr) -> Router + Send + 'static,
    ) -> FakeServer {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let threads = builder.worker_threads(1).enable_all().build().expect("the runtime starts");
        let bound = threads.spawn(async move {
            let listener = socket.listen(1024).expect("the socket is bound");
            let address = listener.local_addr().expect("the socket is bound");
            let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
            tokio::spawn(make(address).serve_with_incoming(incoming));
            address
        });
        FakeServer { address: bound.await.expect("the server starts"), threads: Some(threads) }
    }

    /// Makes the server unresponsive, with its connections still open, until the returned sender is dropped.
    pub fn freeze(&self) -> std::sync::mpsc::Sender<()> {
        let (thaw, frozen) = std::sync::mpsc::channel();
        let threads = self.threads.as_ref().expect("the runtime exists until drop");
        threads.spawn(async move { frozen.recv() });
        thaw
    }

    pub fn address(&self) -> Address {
        Address::parse(&self.address.to_string()).expect("a socket address is valid")
    }
}

impl Drop for FakeServer {
    fn drop(&mut self) {
        if let Some(threads) = self.threads.take() {
            threads.shutdown_background();
        }
    }
}

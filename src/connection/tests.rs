//! Tests the cluster connection against fake JobTrackers that implement only the leadership service.

use std::net::SocketAddr;

use tokio::net::TcpSocket;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::WatchStream;
use tonic::transport::server::{Router, TcpIncoming};
use tonic::{Request, Response, Status};

use super::*;
use pb::leadership_service_server::{LeadershipService, LeadershipServiceServer};

/// The leadership that a fake JobTracker publishes to its subscribers, and its number of subscriptions.
#[derive(Clone, Debug)]
pub(crate) struct FakeLeadership(pub(crate) watch::Sender<pb::SubscribeResponse>, watch::Sender<u64>);

impl FakeLeadership {
    pub(crate) fn new() -> FakeLeadership {
        FakeLeadership(watch::Sender::new(pb::SubscribeResponse::default()), watch::Sender::new(0))
    }

    pub(crate) fn announce(&self, leader: SocketAddr, term: u64) {
        let leader = pb::JobTrackerAddress { client_address: leader.to_string(), ..Default::default() };
        let leadership =
            pb::subscribe_response::Leadership::Available(pb::Available { leader: Some(leader), term });
        self.0.send_replace(pb::SubscribeResponse { leadership: Some(leadership), ..Default::default() });
    }
}

/// Returns a configuration without TLS or a token.
fn plain_config(addresses: impl IntoIterator<Item = Address>) -> ConnectConfig {
    ConnectConfig { addresses: addresses.into_iter().collect(), dialer: Dialer::plain(), token: Token::None }
}

#[tonic::async_trait]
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
pub(crate) struct FakeServer {
    pub(crate) address: SocketAddr,
    threads: Option<tokio::runtime::Runtime>,
}

impl FakeServer {
    pub(crate) async fn start(make: impl FnOnce(SocketAddr) -> Router + Send + 'static) -> FakeServer {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.bind("127.0.0.1:0".parse().expect("an address")).expect("a free port");
        FakeServer::start_on(socket, make).await
    }

    /// Starts listening on a socket that is already bound.
    pub(crate) async fn start_on(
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
    fn freeze(&self) -> std::sync::mpsc::Sender<()> {
        let (thaw, frozen) = std::sync::mpsc::channel();
        let threads = self.threads.as_ref().expect("the runtime exists until drop");
        threads.spawn(async move { frozen.recv() });
        thaw
    }

    pub(crate) fn address(&self) -> Address {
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

struct FakeNode {
    server: FakeServer,
    leadership: FakeLeadership,
}

impl FakeNode {
    async fn start() -> FakeNode {
        let leadership = FakeLeadership::new();
        let service = LeadershipServiceServer::new(leadership.clone());
        let server =
            FakeServer::start(move |_| tonic::transport::Server::builder().add_service(service)).await;
        FakeNode { server, leadership }
    }

    fn address(&self) -> Address {
        self.server.address()
    }
}

async fn wait_for_view(
    connection: &ClusterConnection,
    condition: impl Fn(&ClusterView) -> bool,
) -> ClusterView {
    let mut view = connection.watch();
    let found = tokio::time::timeout(Duration::from_secs(20), view.wait_for(|view| condition(view))).await;
    found.expect("the condition holds within 20 s").expect("the connection is open").clone()
}

fn leads(node: &FakeNode) -> impl Fn(&ClusterView) -> bool {
    let address = node.address();
    move |view| view.target.as_ref().is_some_and(|target| target.leads && target.address == address)
}

#[tokio::test]
async fn leader_is_found_through_any_jobtracker_and_highest_term_wins() {
    let (n1, n2) = (FakeNode::start().await, FakeNode::start().await);
    n1.leadership.announce(n2.server.address, 3);
    let connection = ClusterConnection::open(plain_config([n1.address()]), 1);
    wait_for_view(&connection, leads(&n2)).await;
    n2.leadership.announce(n2.server.address, 3);
    n1.leadership.announce(n1.server.address, 4);
    wait_for_view(&connection, leads(&n1)).await;
    n2.leadership.announce(n2.server.address, 2);
    n2.leadership.announce(n2.server.address, 5);
    assert_eq!(wait_for_view(&connection, leads(&n2)).await.leader.unwrap().term, 5);
}

#[tokio::test]
async fn dead_leader_is_replaced_immediately() {
    let (n1, n2) = (FakeNode::start().await, FakeNode::start().await);
    n1.leadership.announce(n2.server.address, 3);
    n2.leadership.announce(n2.server.address, 3);
    let connection = ClusterConnection::open(plain_config([n1.address(), n2.address()]), 1);
    wait_for_view(&connection, leads(&n2)).await;
    drop(n2);
    let address = n1.address();
    let view = wait_for_view(&connection, |view| {
        view.target.as_ref().is_some_and(|target| target.address == address)
    })
    .await;
    assert!(!view.target.unwrap().leads, "the follower is used until a new leader is known");
    n1.leadership.announce(n1.server.address, 4);
    wait_for_view(&connection, leads(&n1)).await;
}

#[tokio::test]
async fn connection_reported_broken_is_reestablished() {
    let n1 = FakeNode::start().await;
    n1.leadership.announce(n1.server.address, 1);
    let connection = ClusterConnection::open(plain_config([n1.address()]), 1);
    let first = wait_for_view(&connection, leads(&n1)).await.target.unwrap();
    connection.report_broken(&first);
    let second =
        wait_for_view(&connection, |view| view.target.as_ref().is_some_and(|target| !target.is_same(&first)))
            .await;
    connection.report_broken(&first);
    assert!(
        connection.target().await.is_same(second.target.as_ref().unwrap()),
        "a stale report must not close the new connection"
    );
}

#[tokio::test]
async fn unresponsive_connection_fails_its_callers_and_is_replaced() {
    let (n1, n2) = (FakeNode::start().await, FakeNode::start().await);
    n1.leadership.announce(n1.server.address, 1);
    n2.leadership.announce(n1.server.address, 1);
    let connection = ClusterConnection::open(plain_config([n1.address(), n2.address()]), 1);
    let target = wait_for_view(&connection, leads(&n1)).await.target.unwrap();
    let _thaw = n1.server.freeze();
    let waited = tokio::time::timeout(Duration::from_secs(60), target.monitor(std::future::pending::<()>()));
    let lost = waited.await.expect("the unresponsive server is detected").expect_err("the wait fails");
    assert!(crate::protocol::is_connection_lost(&lost), "{lost}");
    assert_eq!(connection.target().await.address, n2.address());
}

#[tokio::test]
async fn healthy_connection_survives_a_long_wait() {
    let n1 = FakeNode::start().await;
    n1.leadership.announce(n1.server.address, 1);
    let connection = ClusterConnection::open(plain_config([n1.address()]), 1);
    let target = wait_for_view(&connection, leads(&n1)).await.target.unwrap();
    let mut subscriptions_seen = n1.leadership.1.subscribe();
    let twice = target.monitor(subscriptions_seen.wait_for(|subscriptions| *subscriptions == 3));
    drop(twice.await.expect("the connection stays open").expect("the node is running"));
    assert!(connection.target().await.is_same(&target));
}

#[tokio::test]
async fn dropping_the_handle_closes_its_connections() {
    let n1 = FakeNode::start().await;
    n1.leadership.announce(n1.server.address, 1);
    let connection = ClusterConnection::open(plain_config([n1.address()]), 1);
    wait_for_view(&connection, leads(&n1)).await;
    drop(connection);
    n1.leadership.0.closed().await;
}

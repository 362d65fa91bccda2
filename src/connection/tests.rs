//! Tests the cluster connection against fake JobTrackers that implement only the leadership service.

use pb::leadership_service_server::LeadershipServiceServer;
use raftsman_net::tls::{Files, Mode};

use super::testing::{FakeLeadership, FakeServer};
use super::*;

/// Returns a configuration without TLS or a token.
fn plain_config(addresses: impl IntoIterator<Item = Address>) -> ConnectConfig {
    ConnectConfig { addresses: addresses.into_iter().collect(), dialer: Dialer::plain(), token: Token::None }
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
    assert!(raftsman_protocol::is_connection_lost(&lost), "{lost}");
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

/// Behind a load balancer with its own certificate, every advertised address fails like this for as long as the program runs.
#[tokio::test]
async fn address_that_fails_the_tls_handshake_is_tried_less_often_while_another_works() {
    let untrusted = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let n1 = FakeNode::start().await;
    n1.leadership.announce(untrusted.local_addr().unwrap(), 1);
    let dialer = Dialer::of(Mode::Prefer, &Files::default(), false).unwrap();
    let started = tokio::time::Instant::now();
    let connection = ClusterConnection::open(ConnectConfig { dialer, ..plain_config([n1.address()]) }, 1);
    for _ in 0..5 {
        let attempt = tokio::time::timeout(Duration::from_secs(20), untrusted.accept()).await;
        drop(attempt.expect("the address is tried again"));
    }
    assert!(started.elapsed() >= Duration::from_millis(100 + 200 + 400 + 800), "{:?}", started.elapsed());
    assert_eq!(connection.target().await.address, n1.address());
}

//! Tests clusters whose network is not a plain LAN: tunnels, high-latency peers, and members that stop or are
//! cloned.

use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use futures_util::future::join_all;
use raftsman::client::JobClient;
use raftsman::jobtracker::NodeOptions;
use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::raft::RaftConfig;
use raftsman_test_kit::{process, wait};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::support::cluster::Cluster;
use crate::support::dynamic_client::{DynamicClient, text};
use crate::support::process_cluster::{Node, Processes};
use crate::support::sdk::Double;

async fn job_count(cluster: &Cluster) -> usize {
    let listed = cluster.jobs(0).await.list_jobs(pb::ListJobsRequest::default()).await;
    listed.expect("the jobs are listed").into_inner().jobs.len()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_ignores_an_advertised_address_that_leads_to_another_cluster() {
    const JOBS: usize = 20;
    let other = Cluster::of(1).await;
    let taken = other.nodes[0].client_addr().to_string();
    let remote = Cluster::with(1, |options| options.advertise_client = Some(taken.clone())).await;
    let client = JobClient::builder().addresses(remote.nodes[0].client_addr().to_string());
    let client = client
        .node_group("trade")
        .request_timeout(wait::TIMEOUT)
        .connect()
        .await
        .expect("the client connects");
    for number in 0..JOBS as u64 {
        client.submit(Double { number }).await.expect("the job is accepted");
    }
    assert_eq!((job_count(&remote).await, job_count(&other).await), (JOBS, 0));
    remote.stop().await;
    other.stop().await;
}

const ROUND_TRIP: Duration = Duration::from_millis(150);

/// Forwards connections to `target`, and adds [`ROUND_TRIP`] to each exchange.
async fn distant_proxy(listener: TcpListener, target: SocketAddr) {
    while let Ok((near, _)) = listener.accept().await {
        let Ok(far) = TcpStream::connect(target).await else { continue };
        for socket in [&near, &far] {
            socket.set_nodelay(true).expect("the socket is open");
        }
        let ((near_in, near_out), (far_in, far_out)) = (near.into_split(), far.into_split());
        tokio::spawn(delay(near_in, far_out));
        tokio::spawn(delay(far_in, near_out));
    }
}

async fn delay(mut source: OwnedReadHalf, mut sink: OwnedWriteHalf) {
    let (sender, mut chunks) = mpsc::channel::<(Instant, Vec<u8>)>(1_024);
    tokio::spawn(async move {
        while let Some((due, chunk)) = chunks.recv().await {
            tokio::time::sleep_until(due).await;
            if sink.write_all(&chunk).await.is_err() {
                return;
            }
        }
    });
    let mut buffer = vec![0; 1 << 16];
    while let Ok(read @ 1..) = source.read(&mut buffer).await {
        if sender.send((Instant::now() + ROUND_TRIP / 2, buffer[..read].to_vec())).await.is_err() {
            return;
        }
    }
}

/// Starts three nodes that are [`ROUND_TRIP`] apart, and returns them with the request that makes them a cluster.
async fn distant_nodes(change: impl Fn(&mut NodeOptions)) -> (Cluster, pb::InitRequest) {
    let mut proxies = Vec::new();
    for _ in 0..3 {
        proxies.push(TcpListener::bind("127.0.0.1:0").await.expect("a free port"));
    }
    let addresses: Vec<String> =
        proxies.iter().map(|proxy| proxy.local_addr().expect("the listener is bound").to_string()).collect();
    let cluster = Cluster::uninitialised_with(3, |n, mut options| {
        options.advertise_peer = Some(addresses[n].clone());
        change(&mut options);
        options
    })
    .await;
    for (proxy, node) in proxies.into_iter().zip(&cluster.nodes) {
        tokio::spawn(distant_proxy(proxy, node.peer_addr()));
    }
    (cluster, pb::InitRequest { addresses, ..Default::default() })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_token_works_at_once_on_distant_followers() {
    let (cluster, init) = distant_nodes(|options| options.tokens = true).await;
    let founder = (0..3).min_by_key(|node| cluster.nodes[*node].raft().id()).expect("there are nodes");
    let created = ClusterServiceClient::new(cluster.channel(founder).await).init(init).await;
    let first = created.expect("the cluster is created").into_inner().token;
    let assert_accepted = async |token: &str| {
        let clients = [0, 1, 2].map(|node| DynamicClient::new(&cluster, node, token));
        join_all(clients.iter().map(|client| client.ok("GetCaller", json!({})))).await;
    };
    assert_accepted(&first).await;
    let admin = DynamicClient::new(&cluster, founder, &first);
    let viewer = admin.ok("CreateToken", json!({ "name": "viewer", "role": "VIEWER" })).await;
    assert_accepted(&text(&viewer["secret"])).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_default_timers_work_between_distant_peers() {
    let (cluster, init) = distant_nodes(|options| options.raft = RaftConfig::default()).await;
    let mut admin = ClusterServiceClient::new(cluster.channel(0).await);
    admin.init(init).await.expect("the cluster is created");

    let client = JobClient::builder().addresses(cluster.nodes[0].client_addr().to_string());
    let client = client
        .node_group("trade")
        .request_timeout(wait::TIMEOUT)
        .connect()
        .await
        .expect("the client connects");
    client.submit(Double { number: 1 }).await.expect("the job is committed");
    // A linearizable read succeeds only if a majority acknowledges a heartbeat in time.
    wait::until_async("a linearizable read", async || cluster.nodes[0].raft().linearize(wait::TIMEOUT).await)
        .await;

    let round_trip = wait::until_async("a measured round trip", async || {
        let status = admin.status(pb::StatusRequest {}).await.expect("the node responds").into_inner();
        status.nodes.iter().find_map(|node| node.round_trip)
    })
    .await;
    assert!(Duration::try_from(round_trip).expect("the duration is positive") >= ROUND_TRIP);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_not_transferred_to_a_follower_that_is_stopping() {
    // With the long timers of a test cluster, the follower's last heartbeat still counts as recent.
    let cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    let raft = cluster.nodes[leader].raft();
    let mut followers: Vec<_> = cluster.nodes.iter().filter(|node| node.raft().id() != raft.id()).collect();
    followers.sort_by_key(|node| node.raft().id());
    let (stopping, live) = (followers[0], followers[1]);
    // Among followers with equal logs, the lowest id is preferred.
    wait::until_async("both followers to catch up", async || {
        raft.best_successor() == Some(stopping.raft().id())
            && raft.metrics().time_since_ack.contains_key(&live.raft().id())
    })
    .await;

    // The first step of a shutdown. The node keeps replicating while its calls drain.
    stopping.raft().transfer_before_shutdown().await;
    assert_eq!(raft.live_successor().await, Some(live.raft().id()));
    stopping.shutdown().await;
    let mut admin = ClusterServiceClient::new(cluster.channel(leader).await);
    let named = pb::TransferLeaderRequest { node: stopping.name().into(), term: 0 };
    let rejected = admin.transfer_leader(named).await.expect_err("the target has stopped");
    assert!(rejected.message().contains("cannot transfer the leadership to"), "{rejected}");
    raft.transfer_before_shutdown().await;
    assert_eq!(raft.metrics().leader, Some(live.raft().id()));
    cluster.stop().await;
}

#[tokio::test]
async fn a_copied_data_directory_does_not_displace_the_running_member() {
    let mut processes = Processes::new();
    let [n1, n2, copy] = ["n1", "n2", "copy"].map(|name| Node::on(name, "127.0.0.1"));
    processes.start(&n1).await;
    processes.start(&n2).await;
    let at_n1 = format!("--addr {} --request-timeout 60s", n1.client);
    processes.succeed(&format!("cluster init --join {},{} {at_n1}", n1.peer, n2.peer));
    processes.succeed(&format!("job submit echo {at_n1}"));
    processes.kill(&n2);
    let copied =
        process::output(Command::new("cp").arg("-a").args([processes.path("n2"), processes.path("copy")]));
    assert!(copied.status.success(), "{copied:?}");
    processes.start(&n2).await;
    let is_up_at = |processes: &Processes, node: &Node| {
        let members = processes.rows(&format!("cluster status {at_n1}"));
        members.iter().any(|member| member["peer_address"] == *node.peer && member["health"] == "up")
    };
    wait::until_async("n2 to be up", async || is_up_at(&processes, &n2)).await;

    processes.start(&copy).await;
    wait::until_async("the copy to exit or join", async || {
        processes.has_exited(&copy) || is_up_at(&processes, &copy)
    })
    .await;
    let log = processes.log(&copy);
    assert!(log.contains(&format!("is already running at {}", n2.peer)), "{log}");
    processes.succeed(&format!("job submit echo {at_n1}"));
    assert!(is_up_at(&processes, &n2));
}

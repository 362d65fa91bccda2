//! Tests requests that arrive through a reverse proxy on the same host. They never count as local, and they
//! are attributed to the original client if the proxy is trusted.

use raftsman::jobtracker::NodeOptions;

use crate::support::cluster::Cluster;
use crate::support::raw_http::{HttpResponse, JSON, send};

async fn uninitialised(change: impl Fn(NodeOptions) -> NodeOptions) -> Cluster {
    Cluster::uninitialised_with(1, |_, options| change(NodeOptions { tokens: true, ..options })).await
}

fn trusting(proxy: &str, options: NodeOptions) -> NodeOptions {
    NodeOptions { trusted_proxies: vec![proxy.parse().expect("the network is valid")], ..options }
}

async fn init(cluster: &Cluster, header: &str) -> HttpResponse {
    send(cluster.nodes[0].client_addr(), "POST /v1/cluster/init", &format!("{JSON}{header}"), b"{}").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forwarded_request_cannot_initialise_the_cluster() {
    let cluster = uninitialised(|options| trusting("127.0.0.1", options)).await;
    for header in [
        "x-forwarded-for: 192.0.2.1",
        "x-forwarded-for: 127.0.0.1",
        "x-forwarded-proto: https",
        "x-real-ip: 192.0.2.1",
        "forwarded: for=192.0.2.1",
        "via: 1.1 proxy",
    ] {
        assert_eq!(init(&cluster, &format!("{header}\r\n")).await.status, 401, "{header}");
    }
    assert_eq!(init(&cluster, "").await.status, 200);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn init_over_loopback_can_be_turned_off() {
    let cluster = uninitialised(|options| NodeOptions { init_from_loopback: false, ..options }).await;
    assert_eq!(init(&cluster, "").await.status, 401);
    let secret = std::fs::read_to_string(cluster.nodes[0].options().data_dir.join("admin-token"));
    let header =
        format!("authorization: Bearer {}\r\n", secret.expect("the node has written its token").trim());
    assert_eq!(init(&cluster, &header).await.status, 200);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_logins_count_for_each_client_only_behind_a_trusted_proxy() {
    for (proxy, other_client) in [("127.0.0.0/8", 204), ("192.0.2.99", 429)] {
        let cluster = uninitialised(|options| trusting(proxy, options)).await;
        let token = init(&cluster, "").await.json()["token"].as_str().expect("the first token").to_owned();
        let login = async |forwarded_for: &str, token: &str| {
            let header = format!("x-forwarded-for: {forwarded_for}\r\n");
            send(cluster.nodes[0].client_addr(), "POST /login", &header, token.as_bytes()).await.status
        };
        for forged in 0..10 {
            assert_eq!(login(&format!("198.51.100.{forged}, 192.0.2.1"), "wrong").await, 401);
        }
        assert_eq!(login("192.0.2.1", &token).await, 429);
        assert_eq!(login("192.0.2.2", &token).await, other_client, "trusting {proxy}");
        cluster.stop().await;
    }
}

//! Tests the health checks and metrics on the client port.

use raftsman::domain::Millis;
use raftsman_test_kit::wait;

use crate::support::cluster::Cluster;
use crate::support::raw_http::get_text;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_is_live_immediately_and_ready_once_it_has_a_leader() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let options = raftsman::jobtracker::NodeOptions::on_loopback("n1", dir.path());
    let (node, port) = raftsman::jobtracker::JobTracker::start(options).await.expect("the node starts");
    tokio::spawn(raftsman::api::serve(node.clone(), port));
    assert_eq!(get_text(node.client_addr(), "/livez").await.0, "HTTP/1.1 200 OK");
    assert!(
        get_text(node.client_addr(), "/readyz").await.0.starts_with("HTTP/1.1 503"),
        "the node has no cluster yet"
    );
    node.shutdown().await;

    let cluster = Cluster::of(1).await;
    cluster.leader().await;
    assert_eq!(get_text(cluster.nodes[0].client_addr(), "/readyz").await.0, "HTTP/1.1 200 OK");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn grpc_health_watch_reports_readiness_and_shutdown() {
    use tonic_health::ServingStatus;
    use tonic_health::pb::HealthCheckRequest;
    use tonic_health::pb::health_client::HealthClient;

    // The shutdown would never finish within the deadline if it waited for the watcher.
    let cluster = Cluster::with(1, |options| options.drain = 10 * wait::TIMEOUT).await;
    cluster.leader().await;
    let address = format!("http://{}", cluster.nodes[0].client_addr());
    let endpoint = tonic::transport::Endpoint::from_shared(address).expect("an address");
    let mut client = HealthClient::new(endpoint.connect().await.expect("the node accepts connections"));
    let request = HealthCheckRequest { service: "raftsman.v1.JobService".into() };
    let mut states = client.watch(request).await.expect("the service is known").into_inner();
    let mut serving = async || {
        wait::within("a health status", states.message()).await.ok().flatten().map(|state| state.status)
    };
    while serving().await.expect("the stream continues") != ServingStatus::Serving as i32 {}
    // The node re-evaluates its readiness every second. If that repeated the unchanged status, the repetition
    // would precede `NotServing` in the stream.
    let node = &cluster.nodes[0];
    let reevaluated = node.now() + Millis::new(1_500);
    wait::until_async("the next readiness evaluation", async || node.now() >= reevaluated).await;
    wait::within("the shutdown", node.shutdown()).await;
    assert_eq!([serving().await, serving().await], [Some(ServingStatus::NotServing as i32), None]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metric_names_match_the_golden_file() {
    let cluster = Cluster::of(1).await;
    cluster.leader().await;
    let request = raftsman::protocol::pb::SubmitRequest {
        jobs: vec![crate::support::raw_grpc::job("t1")],
        idempotency: None,
    };
    cluster.jobs(0).await.submit(request).await.expect("the job is accepted");
    let (_, body) = get_text(cluster.nodes[0].client_addr(), "/metrics").await;
    let mut names: Vec<&str> = body.lines().filter_map(|line| line.strip_prefix("# TYPE ")).collect();
    names.retain(|name| name.starts_with("raftsman_"));
    names.sort_unstable();
    expect_test::expect_file!["metrics.txt"].assert_eq(&names.join("\n"));
    // Every exported metric is documented in docs/reference/metrics.md with the same type.
    for exported in names {
        let known = raftsman::jobtracker::metrics::METRICS.iter();
        let mut known = known.map(|metric| format!("{} {}", metric.name, metric.kind));
        assert!(known.any(|known| known == exported), "{exported} is not in METRICS");
    }
    assert!(body.contains("raftsman_jobs_submitted_total{node_group=\"trade\"} 1"), "{body}");
    cluster.stop().await;
}

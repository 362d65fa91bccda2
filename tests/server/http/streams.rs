//! Tests the Server-Sent Events streams of the HTTP API and how a client resumes them.

use std::net::SocketAddr;

use raftsman_test_kit::wait;
use serde_json::Value;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use crate::support::cluster::Cluster;
use crate::support::raw_http::{get, job, open, post};

/// Reads the events of a stream as they arrive.
struct EventReader {
    socket: TcpStream,
    text: String,
}

impl EventReader {
    async fn open(address: SocketAddr, path: &str, last: &str) -> EventReader {
        let headers = if last.is_empty() { String::new() } else { format!("last-event-id: {last}\r\n") };
        EventReader {
            socket: open(address, &format!("GET {path}"), &headers, b"").await,
            text: String::new(),
        }
    }

    /// Returns the id and the data of the next event that has data.
    async fn next(&mut self) -> (String, Value) {
        wait::within("an event", async {
            loop {
                while let Some((event, rest)) = self.text.clone().split_once("\n\n") {
                    rest.clone_into(&mut self.text);
                    let field = |name: &str| {
                        event.lines().find_map(|line| line.strip_prefix(name)).map(str::to_owned)
                    };
                    if let Some(data) = field("data: ") {
                        let id = field("id: ").unwrap_or_default();
                        return (id, serde_json::from_str(&data).expect("data is JSON"));
                    }
                }
                let mut piece = vec![0; 4096];
                let read = self.socket.read(&mut piece).await.expect("the connection is open");
                assert!(read > 0, "the stream ended");
                self.text += &String::from_utf8_lossy(&piece[..read]).replace('\r', "");
            }
        })
        .await
    }

    /// Returns the event id and the task ids of the next batch of log entries.
    async fn lines(&mut self) -> (String, Vec<String>) {
        wait::within("log entries", async {
            loop {
                let (id, data) = self.next().await;
                let lines = data["entries"].as_array().expect("there are entries");
                let lines: Vec<String> = lines.iter().map(|line| line["task_id"].to_string()).collect();
                if !lines.is_empty() {
                    return (id, lines);
                }
            }
        })
        .await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn job_log_stream_resumes_after_a_disconnect() {
    let cluster = Cluster::of(3).await;
    let at = |node: usize| cluster.nodes[node].client_addr();
    let mut events = EventReader::open(at(0), "/v1/logs/tail?filter.node_group=trade", "").await;
    let (first, _) = events.next().await;
    assert!(!first.is_empty());
    post(at(1), "/v1/jobs", &job("t1")).await;
    let (last, lines) = events.lines().await;
    assert_eq!(lines, [r#""t1""#]);
    drop(events);
    post(at(1), "/v1/jobs", &job("t2")).await;
    let mut events = EventReader::open(at(2), "/v1/logs/tail?filter.node_group=trade", &last).await;
    assert_eq!(events.lines().await.1, [r#""t2""#]);
    let rejected = get(at(0), "/v1/logs/tail?token=x").await;
    assert_eq!(rejected.reason(), (400, "PAGE_TOKEN_INVALID".into()));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_log_stream_resumes_after_the_last_received_entry() {
    let cluster = Cluster::of(1).await;
    let address = cluster.nodes[0].client_addr();
    post(address, "/v1/jobs", &job("t1")).await;
    let path = "/v1/cluster/log?from_index=1&follow=true";
    let mut events = EventReader::open(address, path, "").await;
    let (first, entry) = events.next().await;
    drop(events);
    let mut events = EventReader::open(address, path, &first).await;
    let index = |entry: &Value| entry["index"].as_u64().expect("an entry has its index");
    assert_eq!(index(&events.next().await.1), index(&entry) + 1);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_without_a_majority_reports_that_no_leader_is_known() {
    let cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    let mut events = EventReader::open(cluster.nodes[leader].client_addr(), "/v1/leadership", "").await;
    while events.next().await.1["available"].is_null() {}
    for node in cluster.nodes.iter().enumerate().filter(|(number, _)| *number != leader) {
        node.1.shutdown().await;
    }
    let event = events.next().await.1;
    assert!(event["unavailable"].is_object(), "{event}");
    let status = get(cluster.nodes[leader].client_addr(), "/v1/cluster").await.json();
    assert!(status["cluster_id"].is_string() && status["leader_id"].is_null(), "{status}");
    cluster.stop().await;
}

//! Tests which CAs `tasktracker run --runner http` trusts when it connects to its URL.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;

use raftsman_test_kit::{Process, process};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::json;

use crate::support::child_process::raftsman;
use crate::support::cluster::Cluster;
use crate::support::raw_http::{get, post};

/// Responds with 200 to every request without a body, with the certificate `shop` of this directory. Returns its URL.
fn https_service(directory: &Path) -> String {
    let certificate = CertificateDer::from_pem_file(directory.join("shop.pem")).expect("the file exists");
    let key = PrivateKeyDer::from_pem_file(directory.join("shop-key.pem")).expect("the file exists");
    let config = ServerConfig::builder_with_provider(raftsman_net::tls::provider());
    let config = config
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions")
        .with_no_client_auth();
    let config =
        Arc::new(config.with_single_cert(vec![certificate], key).expect("the key matches the certificate"));
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("https://{}/", listener.local_addr().expect("the listener is bound"));
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let session = ServerConnection::new(Arc::clone(&config)).expect("the configuration is valid");
            let mut stream = StreamOwned::new(session, socket);
            let (mut head, mut byte) = (Vec::new(), [0]);
            while !head.ends_with(b"\r\n\r\n") && stream.read_exact(&mut byte).is_ok() {
                head.extend(byte);
            }
            let _fails_if_untrusted = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n");
        }
    });
    url
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_runner_trusts_the_system_and_the_ca_file_unless_it_has_its_own() {
    let home = tempfile::tempdir().expect("a temporary directory");
    for line in [
        "ca create --directory right",
        "cert create shop 127.0.0.1 --directory right",
        "ca create --directory wrong",
    ] {
        let output = process::output(raftsman().arg("tls").args(line.split(' ')).current_dir(home.path()));
        assert!(output.status.success(), "{line}");
    }
    let url = https_service(&home.path().join("right"));
    let cluster = Cluster::of(1).await;
    let address = cluster.nodes[0].client_addr();
    for (group, system, flags, expected) in [
        ("system", "right", "--ca-file wrong/ca.pem", "SUCCEEDED"),
        ("shared", "wrong", "--ca-file right/ca.pem", "SUCCEEDED"),
        ("own", "wrong", "--url-ca-file right/ca.pem", "SUCCEEDED"),
        ("pinned", "right", "--url-ca-file wrong/ca.pem", "DEAD"),
    ] {
        let line = format!("tasktracker run -g {group} --runner http --url {url} --addr {address} {flags}");
        let mut command = raftsman();
        command
            .args(line.split(' '))
            .env("SSL_CERT_FILE", format!("{system}/ca.pem"))
            .current_dir(home.path());
        let _runner = Process::spawn("the TaskTracker", &mut command);
        let job =
            json!({ "task_id": "t1", "node_group": group, "kind": "ship", "retry": { "retries_max": 0 } });
        post(address, "/v1/jobs", &job).await;
        let ended = get(address, &format!("/v1/groups/{group}/tasks/t1?wait=60s")).await.json();
        assert_eq!(ended["job"]["state"], expected, "{group}: {ended}");
    }
    cluster.stop().await;
}

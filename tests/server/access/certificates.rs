//! Tests certificate validation, certificate renewal, and the certificates of nodes that join a cluster
//! later.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use raftsman_test_kit::wait;
use rcgen::{CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, Issuer, KeyPair};
use serde_json::Value;

use crate::support::process_cluster::{Node, Processes};

/// A directory with a CA.
fn with_ca() -> Processes {
    let processes = Processes::new();
    processes.succeed("tls ca create");
    processes
}

/// A node with TLS on both ports and a certificate for its own address.
fn node(processes: &Processes, name: &str, ip: &str) -> Node {
    node_with_names(processes, name, ip, "")
}

fn node_with_names(processes: &Processes, name: &str, ip: &str, more_names: &str) -> Node {
    processes.succeed(&format!("tls cert create {name} {ip} {more_names} --days 30"));
    let flags = format!(
        "--set tls.client_mode=require --set tls.peer_mode=require --set tls.ca_file=ca.pem \
         --set tls.cert_file={name}.pem --set tls.key_file={name}-key.pem"
    );
    Node { flags, ..Node::on(name, ip) }
}

/// Starts the nodes with the same `--join` and makes them a cluster. Returns the flags that reach it.
async fn start_cluster(processes: &mut Processes, nodes: &mut [Node]) -> String {
    let join = nodes.iter().map(|node| node.peer.as_str()).collect::<Vec<_>>().join(",");
    for node in &mut *nodes {
        node.flags += &format!(" --join {join}");
        processes.start(node).await;
    }
    let cli_flags = format!("--addr {} --ca-file ca.pem --request-timeout 60s", nodes[0].client);
    eventually(processes, &format!("cluster init {cli_flags}")).await;
    cli_flags
}

/// Repeats a command whose calls between the nodes can time out on a busy machine.
async fn eventually(processes: &Processes, arguments: &str) {
    wait::until_async(arguments, async || {
        let output = processes.run(arguments);
        if output.status.success() {
            Ok(())
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into_owned())
        }
    })
    .await;
}

/// Replaces a node's files with a certificate for 127.0.0.1 that lacks clientAuth, as public CAs issue them.
fn issue_for_servers_only(processes: &Processes, name: &str) {
    issue(processes, name, |params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]);
}

fn issue(processes: &Processes, name: &str, adjust: impl FnOnce(&mut CertificateParams)) {
    let ca_key = fs::read_to_string(processes.path("ca-key.pem")).expect("the CA exists");
    let mut ca = CertificateParams::default();
    ca.distinguished_name = DistinguishedName::new();
    ca.distinguished_name.push(DnType::CommonName, "Raftsman authority");
    let issuer = Issuer::new(ca, KeyPair::from_pem(&ca_key).expect("the key is valid"));
    let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).expect("the address is valid");
    adjust(&mut params);
    let key = KeyPair::generate().expect("a key");
    let certificate = params.signed_by(&key, &issuer).expect("the certificate is signed");
    fs::write(processes.path(&format!("{name}.pem")), certificate.pem()).expect("the file is writable");
    fs::write(processes.path(&format!("{name}-key.pem")), key.serialize_pem()).expect("the file is writable");
}

fn findings(processes: &Processes, cli_flags: &str, check: &str) -> Vec<Value> {
    let mut findings = processes.rows(&format!("doctor {cli_flags}"));
    findings.retain(|finding| finding["check"] == check);
    findings
}

/// The days left of the first node's certificate, as doctor reads them from the metric.
fn days_left(processes: &Processes, cli_flags: &str) -> Option<u32> {
    let finding =
        findings(processes, cli_flags, "certificate").into_iter().find(|finding| finding["of"] == "n1")?;
    finding["found"].as_str()?.split(' ').find_map(|word| word.parse().ok())
}

#[tokio::test]
async fn a_renewed_certificate_is_loaded_once_its_key_has_the_right_permissions() {
    let mut processes = with_ca();
    let mut nodes = [node(&processes, "n1", "127.0.0.1")];
    let cli_flags = start_cluster(&mut processes, &mut nodes).await;
    processes.succeed("tls cert create renewed 127.0.0.1 --days 90");
    let chmod =
        |path, mode| fs::set_permissions(path, Permissions::from_mode(mode)).expect("the test owns the file");
    chmod(processes.path("renewed-key.pem"), 0o644);
    for (from, to) in [("renewed-key.pem", "n1-key.pem"), ("renewed.pem", "n1.pem")] {
        fs::rename(processes.path(from), processes.path(to)).expect("the file exists");
    }
    wait::until_async("doctor to report the key file", async || {
        !findings(&processes, &cli_flags, "TLS files").is_empty()
    })
    .await;
    assert!(
        matches!(days_left(&processes, &cli_flags), Some(28..=30)),
        "the old certificate is still served"
    );

    chmod(processes.path("n1-key.pem"), 0o600);
    wait::until_async("the renewed certificate", async || {
        matches!(days_left(&processes, &cli_flags), Some(88..=90))
    })
    .await;
    assert_eq!(findings(&processes, &cli_flags, "TLS files"), [Value::Null; 0]);
}

#[tokio::test]
async fn a_certificate_without_client_auth_is_reported_and_does_not_replace_the_working_one() {
    let mut processes = with_ca();
    let mut nodes = ["n1", "n2"].map(|name| node(&processes, name, "127.0.0.1"));
    let cli_flags = start_cluster(&mut processes, &mut nodes).await;
    let [n1, n2] = &mut nodes;
    issue_for_servers_only(&processes, "n1");
    wait::until_async("the certificate to be reported", async || {
        !findings(&processes, &cli_flags, "TLS files").is_empty() && processes.log(n1).contains("clientAuth")
    })
    .await;
    assert!(processes.fail(&format!("config validate {}", n1.settings())).contains("clientAuth"));

    // n1 needs new connections to the restarted n2, and makes them with its previous certificate.
    let is_connected = |processes: &Processes| {
        let directions = findings(processes, &cli_flags, "connection");
        directions.len() == 2 && directions.iter().all(|direction| direction["state"] == "ok")
    };
    processes.kill(n2);
    processes.start(n2).await;
    wait::until_async("the nodes to connect", async || is_connected(&processes)).await;

    processes.kill(n1);
    processes.start(n1).await;
    assert!(processes.has_exited(n1) && processes.log(n1).contains("clientAuth"), "{}", processes.log(n1));
    processes.succeed("tls cert create peer 127.0.0.1");
    n1.flags += " --set tls.peer_cert_file=peer.pem --set tls.peer_key_file=peer-key.pem";
    processes.start(n1).await;
    wait::until_async("the nodes to connect", async || is_connected(&processes)).await;
    assert_eq!(findings(&processes, &cli_flags, "TLS files"), [Value::Null; 0]);
}

#[test]
fn config_validate_loads_the_tls_files() {
    let processes = with_ca();
    let single = node(&processes, "n1", "127.0.0.1");
    let validate = format!("config validate {} --join {}", single.settings(), single.peer);
    assert!(!processes.succeed(&validate).contains("warning"));
    let elsewhere = processes.succeed(&format!("{validate} --advertise n9.test:5871"));
    assert!(elsewhere.contains("not issued for n9.test"), "{elsewhere}");
    for setting in ["ca_file", "cert_file", "key_file", "peer_ca_file"] {
        let missing = format!("{validate} --set tls.{setting}=missing.pem");
        assert!(processes.fail(&missing).contains("missing.pem"), "{setting}");
        processes.succeed(&format!("{missing} --skip-tls-files"));
    }
    assert!(
        processes.fail(&format!("{validate} --set tls.peer_cert_file=n1.pem")).contains("tls.peer_key_file")
    );
    issue_for_servers_only(&processes, "n1");
    assert!(processes.succeed(&validate).contains("clientAuth"), "a single node gets only a warning");
}

/// Starts a cluster of two and a third node, each on a host of its own. Only the third has all hosts in its `--join`.
#[cfg(target_os = "linux")]
async fn cluster_and_newcomer(processes: &mut Processes, flags_of_n2: &str) -> (String, Node) {
    let mut nodes = [node(processes, "n1", "127.0.0.1"), node(processes, "n2", "127.0.0.2")];
    nodes[1].flags += flags_of_n2;
    let cli_flags = start_cluster(processes, &mut nodes).await;
    let mut n3 = node(processes, "n3", "127.0.0.3");
    n3.flags += &format!(" --join {},{},{}", nodes[0].peer, nodes[1].peer, n3.peer);
    processes.start(&n3).await;
    (cli_flags, n3)
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_node_on_a_new_host_can_call_its_peers_and_lead() {
    let mut processes = with_ca();
    let (cli_flags, n3) = cluster_and_newcomer(&mut processes, "").await;
    processes.succeed(&format!("cluster add {} {cli_flags}", n3.peer));
    processes.succeed(&format!("cluster promote n3 {cli_flags}"));
    wait::until_async("all nodes to connect", async || {
        let directions = findings(&processes, &cli_flags, "connection");
        directions.len() == 6 && directions.iter().all(|direction| direction["state"] == "ok")
    })
    .await;
    wait::until_async("n3 to become the leader", async || {
        processes.run(&format!("cluster transfer-leader --to n3 {cli_flags}")).status.success()
    })
    .await;
    processes.succeed(&format!("job submit echo {cli_flags}"));
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn add_fails_with_the_reason_if_a_member_rejects_the_new_certificate() {
    let mut processes = with_ca();
    let (cli_flags, n3) =
        cluster_and_newcomer(&mut processes, " --set tls.peer_names=127.0.0.1,127.0.0.2").await;
    let reason = processes.fail(&format!("cluster add {} {cli_flags}", n3.peer));
    assert!(reason.contains("n3 cannot call n2") && reason.contains("tls.peer_names"), "{reason}");
    assert_eq!(processes.rows(&format!("cluster status {cli_flags}")).len(), 2);
}

/// A node as the manual sets it up: its certificate also has the name that all JobTrackers share.
#[cfg(target_os = "linux")]
fn node_with_shared_name(processes: &Processes, file: &str, ip: &str) -> Node {
    const MANUAL: &str = include_str!("../../../docs/operations/cluster.md");
    let setting = MANUAL.lines().find_map(|line| line.strip_prefix("peer_names = [\""));
    let shared = setting.and_then(|rest| rest.split('"').next()).expect("the manual sets peer_names");
    let mut node = node_with_names(processes, file, ip, shared);
    node.flags += &format!(" --set tls.peer_names={shared} --set raft.election_timeout_min=2s");
    node
}

#[cfg(target_os = "linux")]
async fn cluster_with_shared_name(processes: &mut Processes) -> (String, [Node; 3]) {
    let mut nodes =
        [1, 2, 3].map(|n| node_with_shared_name(processes, &format!("n{n}"), &format!("127.0.0.{n}")));
    let cli_flags = start_cluster(processes, &mut nodes).await;
    (cli_flags, nodes)
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_running_leader_is_replaced_and_a_member_that_missed_it_follows_the_new_node() {
    let mut processes = with_ca();
    let (_, [n1, n2, n3]) = cluster_with_shared_name(&mut processes).await;
    let cli_flags = format!("--addr {} --ca-file ca.pem --request-timeout 60s", n2.client);
    eventually(&processes, &format!("cluster transfer-leader --to n1 {cli_flags}")).await;
    let mut n4 = node_with_shared_name(&processes, "n4", "127.0.0.4");
    n4.flags += &format!(" --join {},{},{}", n2.peer, n3.peer, n4.peer);
    processes.start(&n4).await;
    processes.kill(&n3);
    eventually(&processes, &format!("cluster replace n1 {} --yes {cli_flags}", n4.peer)).await;
    processes.kill(&n1);
    eventually(&processes, &format!("cluster transfer-leader --to n4 {cli_flags}")).await;

    // n3 has never heard of n4, which cannot commit without it.
    processes.kill(&n2);
    processes.start(&n3).await;
    processes
        .succeed(&format!("job submit echo --addr {} --ca-file ca.pem --request-timeout 60s", n4.client));
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_node_rejoins_at_a_new_address() {
    let mut processes = with_ca();
    let (cli_flags, [n1, n2, n3]) = cluster_with_shared_name(&mut processes).await;
    eventually(&processes, &format!("cluster transfer-leader --to n3 {cli_flags}")).await;
    processes.kill(&n3);
    let mut moved = node_with_shared_name(&processes, "moved", "127.0.0.13");
    moved.flags += &format!(" --join {},{},{}", n1.peer, n2.peer, moved.peer);
    processes.start(&Node { name: n3.name, data: n3.data, ..moved }).await;
    processes.kill(&n2);
    processes.succeed(&format!("job submit echo {cli_flags}"));
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_certificate_without_the_shared_name_stays_out_of_the_peer_port() {
    let mut processes = with_ca();
    let mut nodes = [node_with_shared_name(&processes, "n1", "127.0.0.1")];
    let cli_flags = start_cluster(&mut processes, &mut nodes).await;
    let mut worker = node(&processes, "worker", "127.0.0.2");
    worker.flags += &format!(" --join {},{}", nodes[0].peer, worker.peer);
    processes.start(&worker).await;
    let reason = processes.fail(&format!("cluster add {} {cli_flags}", worker.peer));
    assert!(reason.contains("worker cannot call n1"), "{reason}");
}

#[tokio::test]
async fn doctor_names_the_issuer_as_the_problem_of_a_certificate_from_another_ca() {
    let mut processes = with_ca();
    let other = with_ca();
    fs::copy(other.path("ca.pem"), processes.path("other-ca.pem")).expect("the CA exists");
    let mut nodes = [node(&processes, "n1", "127.0.0.1")];
    nodes[0].flags = nodes[0].flags.replace("tls.ca_file=ca.pem", "tls.ca_file=other-ca.pem");
    let cli_flags = start_cluster(&mut processes, &mut nodes).await;
    let [finding] = &findings(&processes, &cli_flags, "certificate")[..] else {
        panic!("one node, one finding")
    };
    let found = finding["found"].as_str().expect("the value is text");
    assert!(found.contains("not issued by a CA in") && !found.contains("days"), "{finding}");
    assert_eq!(finding["state"], "wrong");
}

#[tokio::test]
async fn a_certificate_outside_its_dates_does_not_replace_the_one_that_clients_accept() {
    let mut processes = with_ca();
    let mut nodes = [node(&processes, "n1", "127.0.0.1")];
    let cli_flags = start_cluster(&mut processes, &mut nodes).await;
    for year in [2001, 3001] {
        issue(&processes, "n1", |params| {
            params.not_before = rcgen::date_time_ymd(year, 1, 1);
            params.not_after = rcgen::date_time_ymd(year, 2, 1);
        });
        wait::until_async("the certificate to be reported", async || {
            processes.succeed(&format!("group list {cli_flags}"));
            processes.log(&nodes[0]).contains(&format!("valid only from {year}"))
        })
        .await;
    }
}

#[tokio::test]
async fn an_expired_certificate_raises_an_alarm() {
    let mut processes = with_ca();
    let mut n1 = node(&processes, "n1", "127.0.0.1");
    n1.flags = n1.flags.replace(" --set tls.peer_mode=require", "");
    issue(&processes, "n1", |params| params.not_after = rcgen::date_time_ymd(2001, 1, 1));
    processes.start(&n1).await;
    wait::until_async("the alarm", async || processes.log(&n1).contains("alarm: a TLS certificate")).await;
}

//! Tests enabling TLS and tokens on a running cluster with a rolling restart, without affecting any job.
//! Requests that are rejected afterwards have no side effects.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use raftsman::client::JobClient;
use raftsman::net::tls::Mode;
use raftsman::tasktracker::TaskTracker;
use raftsman::{Access, JobContext, JobResult};
use raftsman_test_kit::{Log, Node, Process, Signal, node, process, wait};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{AlertDescription, ClientConfig, RootCertStore};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::TlsConnector;
use tokio_util::sync::CancellationToken;

use crate::support::child_process::raftsman;
use crate::support::http_client::http_builder;
use crate::support::sdk::Double;

/// Three JobTracker processes, each with a certificate for its own address.
struct TlsCluster {
    home: TempDir,
    nodes: [Node; 3],
    processes: [Option<Process>; 3],
}

impl TlsCluster {
    fn new() -> TlsCluster {
        let home = tempfile::tempdir().expect("a temporary directory");
        let nodes = ["n1", "n2", "n3"].map(Node::new);
        for arguments in [vec!["ca", "create"], vec!["cert", "create", "n1.example", "127.0.0.1"]] {
            let created = process::output(raftsman().arg("tls").args(arguments).current_dir(home.path()));
            assert!(created.status.success(), "{}", String::from_utf8_lossy(&created.stderr));
        }
        TlsCluster { home, nodes, processes: [None, None, None] }
    }

    fn addresses(&self) -> String {
        node::addresses(&self.nodes)
    }

    /// Starts a node with these TLS and authentication modes. A running node first gets SIGTERM, as in a
    /// rolling restart.
    fn restart(&mut self, n: usize, mode: &str, auth: &str) {
        if let Some(mut old) = self.processes[n].take() {
            old.signal(Signal::TERM);
            assert!(old.wait().success());
        }
        let mut command = self.nodes[n].command(env!("CARGO_BIN_EXE_raftsman"), self.home.path());
        command.args(["--join", &node::peers(&self.nodes)]);
        for (key, value) in [
            ("client_mode", mode),
            ("peer_mode", mode),
            ("ca_file", "ca.pem"),
            ("cert_file", "n1.example.pem"),
            ("key_file", "n1.example-key.pem"),
        ] {
            command.args(["--set", &format!("tls.{key}={value}")]);
        }
        command.args(["--set", &format!("auth.mode={auth}")]);
        let process = Process::try_spawn(Log::at(self.log(n)), &mut command);
        self.processes[n] = Some(process.expect("the binary is built"));
    }

    fn log(&self, n: usize) -> std::path::PathBuf {
        self.home.path().join(format!("n{}.log", n + 1))
    }

    /// Runs a command against the cluster, and returns whether it succeeded and its output.
    fn run_cli(&self, arguments: &str) -> (bool, String) {
        let mut command = raftsman();
        command.args(arguments.split(' ')).args(["--addr", &self.addresses()]);
        if !arguments.contains("--request-timeout") {
            command.args(["--request-timeout", "60s"]);
        }
        let output = process::output(command.current_dir(self.home.path()));
        (
            output.status.success(),
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        )
    }

    /// Waits until all three nodes are up and one of them is the leader.
    async fn wait_until_healthy(&self, tls: &str) {
        wait::until_async("three healthy nodes", async || {
            let (is_up, output) = self.run_cli(&format!("cluster status -o json{tls}"));
            let is_healthy = is_up
                && output.matches(r#""health": "up""#).count() == 3
                && output.contains(r#""role": "leader""#);
            is_healthy.then_some(()).ok_or(output)
        })
        .await;
    }

    fn logs(&self) -> String {
        (0..3).map(|n| std::fs::read_to_string(self.log(n)).unwrap_or_default()).collect()
    }
}

async fn double(_ctx: JobContext, job: Double) -> JobResult<u64> {
    Ok(job.number * 2)
}

fn prefer(home: &Path) -> Access {
    Access::new().tls(Mode::Prefer).ca_file(home.join("ca.pem"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn tls_and_tokens_are_turned_on_by_rolling_restarts_and_no_job_fails() {
    let mut nodes = TlsCluster::new();
    (0..3).for_each(|n| nodes.restart(n, "off", "off"));
    let (created, output) = nodes.run_cli("cluster init");
    assert!(created, "{output}\n{}", nodes.logs());
    // The tokens are created before authentication is required.
    for (file, arguments) in [
        ("admin", "auth create ops --role admin -o id"),
        ("client", "auth create shop --role submitter -g trade --kind double -o id"),
        ("tracker", "auth create w1 --role tasktracker -g trade -o id"),
    ] {
        let (done, secret) = nodes.run_cli(arguments);
        assert!(done, "{secret}");
        std::fs::write(nodes.home.path().join(file), secret.lines().next().expect("the secret is printed"))
            .expect("the file is writable");
    }
    let stop = CancellationToken::new();
    let tracker = TaskTracker::builder("trade")
        .addresses(nodes.addresses())
        .access(prefer(nodes.home.path()).token_file(nodes.home.path().join("tracker")))
        .register(double)
        .run_until(stop.clone().cancelled_owned());
    let tracker = tokio::spawn(tracker);
    let client = JobClient::builder()
        .addresses(nodes.addresses())
        .access(prefer(nodes.home.path()).token_file(nodes.home.path().join("client")));
    let client = client.node_group("trade").connect().await.expect("the client connects");
    let (is_stopping, (done, mut seen)) = (Arc::new(AtomicBool::new(false)), watch::channel(0));
    let load = {
        let is_stopping = Arc::clone(&is_stopping);
        tokio::spawn(async move {
            while !is_stopping.load(Ordering::Relaxed) {
                let number = *done.borrow();
                let doubled: u64 = client
                    .submit(Double { number })
                    .await
                    .expect("the job is accepted")
                    .result()
                    .await
                    .expect("the job succeeds");
                assert_eq!(doubled, number * 2);
                done.send_replace(number + 1);
            }
        })
    };
    for (mode, auth) in [("allow", "off"), ("prefer", "off"), ("require", "off"), ("require", "token")] {
        for n in 0..3 {
            nodes.restart(n, mode, auth);
            nodes.wait_until_healthy(" --tls prefer --ca-file ca.pem --token-file admin").await;
        }
    }
    let before = *seen.borrow();
    let has_continued =
        wait::within("ten more jobs", seen.wait_for(|done| *done >= before + 10)).await.is_ok();
    assert!(has_continued, "{}", nodes.logs());
    is_stopping.store(true, Ordering::Relaxed);
    load.await.expect("no job failed");
    stop.cancel();
    wait::within("the TaskTracker to stop", tracker)
        .await
        .expect("the task does not panic")
        .expect("the TaskTracker drains");

    // An operator who has lost every token can create one on a JobTracker's host.
    let (done, secret) = nodes.run_cli("auth recover --data-dir n1 -o id --tls require --ca-file ca.pem");
    assert!(done, "{secret}");
    let (_, output) = nodes.run_cli("auth list --tls require --ca-file ca.pem");
    assert!(output.contains("[UNAUTHENTICATED]"), "{output}");
    // Plain-text requests are now rejected with an error that names the fix.
    let (_, output) = nodes.run_cli("cluster status --request-timeout 5s");
    assert!(output.contains("TLS"), "{output}");
    let plain = crate::support::http_client::http()
        .get(format!("http://{}/livez", nodes.nodes[0].client))
        .send()
        .await
        .expect("the node responds");
    assert_eq!(plain.status(), 400);
    assert_eq!(plain.text().await.expect("the body is readable"), "this port speaks TLS only; use https\n");
    let logs = nodes.logs();
    assert!(logs.contains("refused") && logs.contains("plain_text"), "{logs}");
}

/// Sends bytes without TLS and waits until the node closes the connection.
async fn plain(address: &str, bytes: &[u8]) {
    let exchange = async {
        let mut socket = TcpStream::connect(address).await.expect("the node accepts connections");
        // The node may close the connection before it has read everything.
        let _ = socket.write_all(bytes).await;
        let _ = socket.read_to_end(&mut Vec::new()).await;
    };
    wait::within("the port to close a plain-text connection", exchange).await;
}

/// Connects to the first node's peer port and returns the TLS alert with which the node rejects the client. The
/// client presents the certificate of `identity`, or none.
///
/// In TLS 1.3, the alert arrives after the client's handshake has finished. An HTTP client would be queueing its
/// request at that moment, and hyper may then never complete the request. This client sends no application data,
/// so the node closes a socket without unread input, which causes no TCP reset.
async fn peer_port_alert(nodes: &TlsCluster, identity: Option<&TlsCluster>) -> AlertDescription {
    let ca = CertificateDer::from_pem_file(nodes.home.path().join("ca.pem")).expect("the CA exists");
    let mut roots = RootCertStore::empty();
    roots.add(ca).expect("the CA is valid");
    let config = ClientConfig::builder_with_provider(raftsman_net::tls::provider());
    let config = config.with_safe_default_protocol_versions().expect("ring supports the default versions");
    let config = config.with_root_certificates(roots);
    let config = match identity {
        None => config.with_no_client_auth(),
        Some(owner) => {
            let home = owner.home.path();
            let certificate =
                CertificateDer::from_pem_file(home.join("n1.example.pem")).expect("the file exists");
            let key = PrivateKeyDer::from_pem_file(home.join("n1.example-key.pem")).expect("the file exists");
            config.with_client_auth_cert(vec![certificate], key).expect("the key matches the certificate")
        }
    };
    let exchange = async {
        let socket = TcpStream::connect(&nodes.nodes[0].peer).await?;
        let name = ServerName::try_from("127.0.0.1").expect("the address is valid");
        let mut stream = TlsConnector::from(Arc::new(config)).connect(name, socket).await?;
        stream.read_u8().await
    };
    let result = wait::within("the peer port to respond", exchange).await;
    let error = result.expect_err("the peer port rejects the client");
    match error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>()) {
        Some(rustls::Error::AlertReceived(alert)) => *alert,
        _ => panic!("the connection ended without a TLS alert: {error:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_requests_change_nothing_and_do_not_flood_the_log() {
    const ROUNDS: usize = 20;
    let mut nodes = TlsCluster::new();
    nodes.restart(0, "require", "token");
    let tls = "-o json --tls require --ca-file ca.pem";
    let (created, output) = nodes.run_cli(&format!("cluster init --join {} {tls}", nodes.nodes[0].peer));
    assert!(created, "{output}\n{}", nodes.logs());
    // Human-readable notes follow the JSON.
    let created = serde_json::Deserializer::from_str(&output).into_iter::<Value>().next();
    let created = created.expect("the command prints a result").expect("the JSON is valid");
    let admin = created["token"].as_str().expect("the result has the first token");

    let ca = std::fs::read(nodes.home.path().join("ca.pem")).expect("the CA exists");
    let ca = reqwest::Certificate::from_pem(&ca).expect("the certificate is valid");
    let client = http_builder().tls_certs_only([ca]).build().expect("the client settings are valid");
    // These certificates have the same names but another CA.
    let other_ca = TlsCluster::new();
    let url = format!("https://{}", nodes.nodes[0].client);
    let send = async |token: &str, path: &str, body: String| {
        let request = client.post(format!("{url}{path}")).header("content-type", "application/json");
        let request = if token.is_empty() { request } else { request.bearer_auth(token) };
        let response = request.body(body).send().await.expect("the node responds");
        (response.status().as_u16(), response.text().await.expect("the body is readable"))
    };
    let token = async |request: Value| {
        let (status, created) = send(admin, "/v1/access/tokens", request.to_string()).await;
        assert_eq!(status, 200, "{created}");
        let created: Value = serde_json::from_str(&created).expect("the JSON is valid");
        created["secret"].as_str().expect("the response has the secret").to_owned()
    };
    let viewer = token(json!({ "name": "v", "role": "VIEWER" })).await;
    let shop = json!({ "name": "s", "role": "SUBMITTER", "node_groups": ["trade"], "kinds": ["echo"] });
    let shop = token(shop).await;
    let short = token(json!({ "name": "e", "role": "SUBMITTER", "lifetime": "0.001s" })).await;
    let revoked = token(json!({ "name": "r", "role": "SUBMITTER" })).await;
    let id = revoked.split('_').nth(1).expect("a token has an id");
    let revoke = client.delete(format!("{url}/v1/access/tokens/{id}")).bearer_auth(admin);
    assert_eq!(revoke.send().await.expect("the node responds").status(), 200);

    let job =
        |group: &str, kind: &str| json!({ "task_id": "t", "node_group": group, "kind": kind }).to_string();
    let jobs_and_index = || async {
        let seen =
            client.get(format!("{url}/v1/jobs")).bearer_auth(admin).send().await.expect("the node responds");
        let seen: Value = serde_json::from_str(&seen.text().await.expect("the body is readable"))
            .expect("the JSON is valid");
        let applied = seen["read"]["read_index"].as_u64().expect("the response has a read index");
        (seen["jobs"].as_array().map(Vec::len), applied)
    };
    assert_eq!(send(admin, "/v1/jobs", job("trade", "echo")).await.0, 200);
    let (jobs, applied) = jobs_and_index().await;
    let lines = nodes.logs().lines().count();
    for _ in 0..ROUNDS {
        for (token, body, status) in [
            ("", job("trade", "echo"), 401),
            ("rft_no_token", job("trade", "echo"), 401),
            (&short, job("trade", "echo"), 401),
            (&revoked, job("trade", "echo"), 401),
            (&viewer, job("trade", "echo"), 403),
            (&shop, job("stock", "echo"), 403),
            (&shop, job("trade", "payroll"), 403),
            (&shop, "{\"task_id\":".into(), 400),
            (&shop, job("trade", &"x".repeat(5 << 20)), 413),
        ] {
            let (actual, output) = send(token, "/v1/jobs", body).await;
            assert_eq!(actual, status, "{output}");
        }
        plain(&nodes.nodes[0].client, b"POST /v1/jobs HTTP/1.1\r\nhost: x\r\n\r\n").await;
        plain(&nodes.nodes[0].peer, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await;
        // Next come a client that does not trust the CA, and a client without a certificate on the peer port.
        let without_ca = http_builder().tls_certs_only([]).build().expect("the client settings are valid");
        let untrusted = without_ca.get(&url).send().await.expect_err("the client trusts no CA");
        assert!(!untrusted.is_timeout(), "{untrusted:?}");
        assert_eq!(peer_port_alert(&nodes, None).await, AlertDescription::CertificateRequired);
        // All generated CAs have the same name, so rustls finds an issuer and reports a bad signature as
        // `DecryptError`. A verifier that also compares key identifiers would report `UnknownCA`.
        let alert = peer_port_alert(&nodes, Some(&other_ca)).await;
        assert!(matches!(alert, AlertDescription::DecryptError | AlertDescription::UnknownCA), "{alert:?}");
    }
    let (jobs_after, applied_after) = jobs_and_index().await;
    assert_eq!(jobs_after, jobs);
    // The cluster still writes its own entries, for example to record the use of a token.
    assert!(applied_after < applied + ROUNDS as u64, "{applied_after} after {applied}");
    let lines_after = nodes.logs().lines().count();
    assert!(lines_after < lines + ROUNDS, "{}", nodes.logs());
}

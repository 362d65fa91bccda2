//! Tests enabling TLS and tokens on a running cluster with a rolling restart, without affecting any job.
//! Requests that are rejected afterwards have no side effects.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use raftsman::client::JobClient;
use raftsman::net::tls::Mode;
use raftsman::tasktracker::TaskTracker;
use raftsman::{Access, JobContext, JobResult};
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

use crate::access_control::http_builder;
use crate::sdk::Double;

/// Far longer than any exchange with a JobTracker takes on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Three JobTracker processes, each with a certificate for its own address.
struct TlsCluster {
    home: TempDir,
    /// The client port and the peer port of each node.
    ports: [[u16; 2]; 3],
    processes: [Option<Child>; 3],
}

fn raftsman() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftsman"));
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("RAFTSMAN_")) {
        command.env_remove(name);
    }
    command
}

impl TlsCluster {
    fn new() -> TlsCluster {
        let home = tempfile::tempdir().expect("it can be done");
        let port = || crate::ports::reserve("127.0.0.1").port();
        let ports = [(); 3].map(|()| [port(), port()]);
        for words in [vec!["ca", "create"], vec!["cert", "create", "n1.example", "127.0.0.1"]] {
            let made =
                raftsman().arg("tls").args(words).current_dir(home.path()).output().expect("it can be done");
            assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        }
        TlsCluster { home, ports, processes: [None, None, None] }
    }

    fn addresses(&self, port: usize) -> String {
        self.ports.map(|ports| format!("127.0.0.1:{}", ports[port])).join(",")
    }

    /// Starts one anew with these modes of TLS and of who is asked: SIGTERM, as in a rolling restart.
    fn restart(&mut self, n: usize, mode: &str, auth: &str) {
        if let Some(mut old) = self.processes[n].take() {
            let id = rustix::process::Pid::from_child(&old);
            rustix::process::kill_process(id, rustix::process::Signal::TERM).expect("it can be done");
            assert!(old.wait().expect("it can be done").success());
        }
        let [client, peer] = self.ports[n].map(|port| format!("127.0.0.1:{port}"));
        let mut command = raftsman();
        command.args(["jobtracker", "--node-name", &format!("n{}", n + 1)]);
        command.args(["--data-dir", &format!("n{}", n + 1), "--join", &self.addresses(1)]);
        command.args(["--listen-client", &client, "--listen-peer", &peer]);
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
        let log =
            std::fs::File::options().append(true).create(true).open(self.log(n)).expect("it can be done");
        let process = command.current_dir(self.home.path()).stdout(Stdio::null()).stderr(log).spawn();
        self.processes[n] = Some(process.expect("it can be done"));
    }

    fn log(&self, n: usize) -> std::path::PathBuf {
        self.home.path().join(format!("n{}.log", n + 1))
    }

    /// What a command says, with the words of a client that knows the authority.
    fn ask(&self, words: &str) -> (bool, String) {
        let mut command = raftsman();
        command.args(words.split(' ')).args(["--addr", &self.addresses(0), "--patience", "5s"]);
        let said = command.current_dir(self.home.path()).output().expect("it can be done");
        (said.status.success(), String::from_utf8_lossy(&[said.stdout, said.stderr].concat()).into_owned())
    }

    /// Until all three follow the same leader.
    async fn agree(&self, tls: &str) {
        let live = async {
            loop {
                let (is_up, said) = self.ask(&format!("cluster status -o json{tls}"));
                if is_up
                    && said.matches(r#""health": "up""#).count() == 3
                    && said.contains(r#""role": "leader""#)
                {
                    return;
                }
                tokio::task::yield_now().await;
            }
        };
        let agreed = tokio::time::timeout(Duration::from_secs(60), live).await;
        assert!(agreed.is_ok(), "{}\n{}", self.ask(&format!("cluster status{tls}")).1, self.logs());
    }

    fn logs(&self) -> String {
        (0..3).map(|n| std::fs::read_to_string(self.log(n)).unwrap_or_default()).collect()
    }
}

impl Drop for TlsCluster {
    fn drop(&mut self) {
        for process in self.processes.iter_mut().flatten() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

async fn double(_ctx: JobContext, job: Double) -> JobResult<u64> {
    Ok(job.number * 2)
}

fn prefer(home: &Path) -> Access {
    Access::new().tls(Mode::Prefer).ca_file(home.join("ca.pem"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tls_and_tokens_are_turned_on_by_rolling_restarts_and_no_job_fails() {
    let mut nodes = TlsCluster::new();
    (0..3).for_each(|n| nodes.restart(n, "off", "off"));
    let (made, said) = nodes.ask("cluster init");
    assert!(made, "{said}\n{}", nodes.logs());
    // Tokens are given out while nobody asks for them.
    for (file, words) in [
        ("admin", "auth create ops --role admin -o id"),
        ("client", "auth create shop --role submitter -g trade --kind double -o id"),
        ("tracker", "auth create w1 --role tasktracker -g trade -o id"),
    ] {
        let (done, secret) = nodes.ask(words);
        assert!(done, "{secret}");
        std::fs::write(nodes.home.path().join(file), secret.lines().next().expect("it can be done"))
            .expect("it can be done");
    }
    let stop = CancellationToken::new();
    let tracker = TaskTracker::builder("trade")
        .addresses(nodes.addresses(0))
        .access(prefer(nodes.home.path()).token_file(nodes.home.path().join("tracker")))
        .register(double)
        .run_until(stop.clone().cancelled_owned());
    let tracker = tokio::spawn(tracker);
    let client = JobClient::builder()
        .addresses(nodes.addresses(0))
        .access(prefer(nodes.home.path()).token_file(nodes.home.path().join("client")));
    let client = client.node_group("trade").connect().await.expect("it can be done");
    let (over, (done, mut seen)) = (Arc::new(AtomicBool::new(false)), watch::channel(0));
    let load = {
        let over = Arc::clone(&over);
        tokio::spawn(async move {
            while !over.load(Ordering::Relaxed) {
                let number = *done.borrow();
                let doubled: u64 = client
                    .submit(Double { number })
                    .await
                    .expect("it can be done")
                    .result()
                    .await
                    .expect("it can be done");
                assert_eq!(doubled, number * 2);
                done.send_replace(number + 1);
            }
        })
    };
    for (mode, auth) in [("allow", "off"), ("prefer", "off"), ("require", "off"), ("require", "token")] {
        for n in 0..3 {
            nodes.restart(n, mode, auth);
            nodes.agree(" --tls prefer --ca-file ca.pem --token-file admin").await;
        }
    }
    let before = *seen.borrow();
    let went_on = seen.wait_for(|done| *done >= before + 10).await.is_ok();
    assert!(went_on, "{}", nodes.logs());
    over.store(true, Ordering::Relaxed);
    load.await.expect("no job failed");
    stop.cancel();
    tracker.await.expect("it can be done").expect("it can be done");

    // Whoever lost every token makes one on a JobTracker's own machine.
    let (done, secret) = nodes.ask("auth recover --data-dir n1 -o id --tls require --ca-file ca.pem");
    assert!(done, "{secret}");
    let (_, said) = nodes.ask("auth list --tls require --ca-file ca.pem");
    assert!(said.contains("[UNAUTHENTICATED]"), "{said}");
    // Now nothing is said in plain text, and who tries is told what to do.
    let (_, said) = nodes.ask("cluster status");
    assert!(said.contains("TLS"), "{said}");
    let plain = crate::access_control::http()
        .get(format!("http://127.0.0.1:{}/livez", nodes.ports[0][0]))
        .send()
        .await
        .expect("it can be done");
    assert_eq!(plain.status(), 400);
    assert_eq!(plain.text().await.expect("it can be done"), "this port speaks TLS only; use https\n");
    let logs = nodes.logs();
    assert!(logs.contains("refused") && logs.contains("plain_text"), "{logs}");
}

/// Bytes in plain text, as a stranger sends them.
async fn plain(port: u16, bytes: &[u8]) {
    let exchange = async {
        let mut socket = TcpStream::connect(("127.0.0.1", port)).await.expect("it listens");
        // It may hang up in the middle.
        let _ = socket.write_all(bytes).await;
        let _ = socket.read_to_end(&mut Vec::new()).await;
    };
    tokio::time::timeout(TIMEOUT, exchange).await.expect("the port closes a plain-text connection");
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
    let config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let config = config.with_safe_default_protocol_versions().expect("ring supports the default versions");
    let config = config.with_root_certificates(roots);
    let config = match identity {
        None => config.with_no_client_auth(),
        Some(owner) => {
            let home = owner.home.path();
            let certificate = CertificateDer::from_pem_file(home.join("n1.example.pem")).expect("it exists");
            let key = PrivateKeyDer::from_pem_file(home.join("n1.example-key.pem")).expect("it exists");
            config.with_client_auth_cert(vec![certificate], key).expect("the key matches the certificate")
        }
    };
    let exchange = async {
        let socket = TcpStream::connect(("127.0.0.1", nodes.ports[0][1])).await?;
        let name = ServerName::try_from("127.0.0.1").expect("the address is valid");
        let mut stream = TlsConnector::from(Arc::new(config)).connect(name, socket).await?;
        stream.read_u8().await
    };
    let result = tokio::time::timeout(TIMEOUT, exchange).await.expect("the peer port responds in time");
    let error = result.expect_err("the peer port rejects the client");
    match error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>()) {
        Some(rustls::Error::AlertReceived(alert)) => *alert,
        _ => panic!("the connection ended without a TLS alert: {error:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_refused_changes_nothing_and_fills_no_log() {
    const ROUNDS: usize = 20;
    let mut nodes = TlsCluster::new();
    nodes.restart(0, "require", "token");
    let tls = "-o json --tls require --ca-file ca.pem";
    let (made, said) = nodes.ask(&format!("cluster init --join 127.0.0.1:{} {tls}", nodes.ports[0][1]));
    assert!(made, "{said}\n{}", nodes.logs());
    // Words for people come after it.
    let made = serde_json::Deserializer::from_str(&said).into_iter::<Value>().next();
    let made = made.expect("it says something").expect("it is JSON");
    let admin = made["token"].as_str().expect("it is the first");

    let ca = std::fs::read(nodes.home.path().join("ca.pem")).expect("it was made");
    let ca = reqwest::Certificate::from_pem(&ca).expect("it is one");
    let client = http_builder().tls_certs_only([ca]).build().expect("it can be done");
    // The same names, by another authority.
    let elsewhere = TlsCluster::new();
    let url = format!("https://127.0.0.1:{}", nodes.ports[0][0]);
    let ask = async |token: &str, path: &str, body: String| {
        let request = client.post(format!("{url}{path}")).header("content-type", "application/json");
        let request = if token.is_empty() { request } else { request.bearer_auth(token) };
        let answer = request.body(body).send().await.expect("it answers");
        (answer.status().as_u16(), answer.text().await.expect("it says why"))
    };
    let token = async |about: Value| {
        let (status, made) = ask(admin, "/v1/access/tokens", about.to_string()).await;
        assert_eq!(status, 200, "{made}");
        let made: Value = serde_json::from_str(&made).expect("it is JSON");
        made["secret"].as_str().expect("it is told").to_owned()
    };
    let viewer = token(json!({ "name": "v", "role": "VIEWER" })).await;
    let shop = json!({ "name": "s", "role": "SUBMITTER", "node_groups": ["trade"], "kinds": ["echo"] });
    let shop = token(shop).await;
    let short = token(json!({ "name": "e", "role": "SUBMITTER", "lifetime": "0.001s" })).await;
    let revoked = token(json!({ "name": "r", "role": "SUBMITTER" })).await;
    let id = revoked.split('_').nth(1).expect("it has an id");
    let revoke = client.delete(format!("{url}/v1/access/tokens/{id}")).bearer_auth(admin);
    assert_eq!(revoke.send().await.expect("it answers").status(), 200);

    let job =
        |group: &str, kind: &str| json!({ "task_id": "t", "node_group": group, "kind": kind }).to_string();
    let kept = || async {
        let seen = client.get(format!("{url}/v1/jobs")).bearer_auth(admin).send().await.expect("it answers");
        let seen: Value =
            serde_json::from_str(&seen.text().await.expect("it can be read")).expect("it is JSON");
        let applied = seen["read"]["read_index"].as_u64().expect("it tells");
        (seen["jobs"].as_array().map(Vec::len), applied)
    };
    assert_eq!(ask(admin, "/v1/jobs", job("trade", "echo")).await.0, 200);
    let (jobs, applied) = kept().await;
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
            let (is, said) = ask(token, "/v1/jobs", body).await;
            assert_eq!(is, status, "{said}");
        }
        plain(nodes.ports[0][0], b"POST /v1/jobs HTTP/1.1\r\nhost: x\r\n\r\n").await;
        plain(nodes.ports[0][1], b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await;
        // A client that knows another authority, and one without a certificate at the port of JobTrackers.
        let stranger = http_builder().tls_certs_only([]).build().expect("it can be done");
        let untrusted = stranger.get(&url).send().await.expect_err("it trusts no CA");
        assert!(!untrusted.is_timeout(), "{untrusted:?}");
        assert_eq!(peer_port_alert(&nodes, None).await, AlertDescription::CertificateRequired);
        // All generated CAs have the same name, so rustls finds an issuer and reports a bad signature as
        // `DecryptError`. A verifier that also compares key identifiers would report `UnknownCA`.
        let alert = peer_port_alert(&nodes, Some(&elsewhere)).await;
        assert!(matches!(alert, AlertDescription::DecryptError | AlertDescription::UnknownCA), "{alert:?}");
    }
    let (jobs_after, applied_after) = kept().await;
    assert_eq!(jobs_after, jobs);
    // The cluster's own entries, such as that a token was used, come all the same.
    assert!(applied_after < applied + ROUNDS as u64, "{applied_after} after {applied}");
    let lines_after = nodes.logs().lines().count();
    assert!(lines_after < lines + ROUNDS, "{}", nodes.logs());
}

//! Tests both sides of a connection, with certificates from a CA that each test creates.

use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_util::either::Either;

use super::ca::{self, CertificatePaths};
use super::testing::TestCa;
use super::*;
use crate::rejection_log::RejectionLog;

pub(super) fn certificate(names: &[&str]) -> CertificateDer<'static> {
    let test_ca = TestCa::new();
    let files = test_ca.files(names);
    CertificateDer::from_pem_file(files.cert.expect("a certificate was issued"))
        .expect("the certificate is valid PEM")
}

/// Sends `hello` through `dialer` to an echo server on `port`. Returns whether the connection used TLS, or
/// the error.
async fn echo(port: Port, dialer: Dialer) -> Result<bool, String> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let served = tokio::spawn(async move {
        // A client that falls back to plain text connects twice.
        loop {
            let (tcp, from) = listener.accept().await.unwrap();
            let mut incoming = port.incoming(tcp, from);
            tokio::spawn(async move {
                let mut received = [0; 5];
                if incoming.read_exact(&mut received).await.is_ok() {
                    // Respond to any other input as an HTTP server would.
                    let response = if &received == b"hello" {
                        &received[..]
                    } else {
                        b"HTTP/1.1 400 Bad Request\r\n\r\n"
                    };
                    incoming.write_all(response).await.unwrap();
                    incoming.flush().await.unwrap();
                }
            });
        }
    });
    let exchange = async {
        let mut outgoing =
            dialer.connect(&address, Duration::from_secs(60)).await.map_err(|error| error.to_string())?;
        let problem = |error: std::io::Error| error.to_string();
        outgoing.write_all(b"hello").await.map_err(problem)?;
        outgoing.flush().await.map_err(problem)?;
        let mut back = [0; 5];
        outgoing.read_exact(&mut back).await.map_err(problem)?;
        // Any other response is a plain-text rejection.
        let is_secure = matches!(outgoing, Either::Right(_));
        if &back == b"hello" { Ok(is_secure) } else { Err(String::from_utf8_lossy(&back).into_owned()) }
    };
    let result = exchange.await;
    served.abort();
    result
}

#[tokio::test]
async fn adjacent_tls_modes_interoperate() {
    let test_ca = TestCa::new();
    let files = test_ca.files(&["127.0.0.1"]);
    let modes = [Mode::Off, Mode::Allow, Mode::Prefer, Mode::Require];
    let mut table = String::new();
    for here in modes {
        for there in modes {
            let names = Names::of(["127.0.0.1:5871"]);
            let port = Port::for_peers(there, &files, names, Arc::default()).unwrap();
            let result = echo(port, Dialer::of(here, &files, false).unwrap()).await;
            let result = result.map_or("-", |secure| if secure { "TLS" } else { "plain" });
            table += &format!("{here:?} calls {there:?}: {result}\n");
        }
    }
    expect_test::expect![[r#"
        Off calls Off: plain
        Off calls Allow: plain
        Off calls Prefer: plain
        Off calls Require: -
        Allow calls Off: plain
        Allow calls Allow: plain
        Allow calls Prefer: plain
        Allow calls Require: -
        Prefer calls Off: plain
        Prefer calls Allow: TLS
        Prefer calls Prefer: TLS
        Prefer calls Require: TLS
        Require calls Off: -
        Require calls Allow: TLS
        Require calls Prefer: TLS
        Require calls Require: TLS
    "#]]
    .assert_eq(&table);
}

#[tokio::test]
async fn untrusted_server_is_reported_without_plain_text_fallback() {
    let (ours, theirs) = (TestCa::new(), TestCa::new());
    let here = ours.files(&["127.0.0.1"]);
    let rejections = Arc::new(RejectionLog::default());
    let port = |files: &Files| Port::of(Mode::Allow, files, Arc::clone(&rejections)).unwrap();
    let call = |files: &Files| Dialer::of(Mode::Prefer, files, false).unwrap();
    let other_name = ours.files(&["n2.example"]);
    let wrong = [
        echo(port(&here), call(&theirs.trusted())).await.unwrap_err(),
        echo(port(&other_name), call(&ours.trusted())).await.unwrap_err(),
    ];
    let reasons = wrong.map(|text| text.split_once(": ").expect("the error has a reason").1.to_owned());
    expect_test::expect![[r#"
        its certificate was issued by an untrusted CA; specify that CA's certificate file
        its certificate is for n2.example, not for 127.0.0.1"#]]
    .assert_eq(&reasons.join("\n"));
    assert_eq!(echo(port(&here), call(&ours.trusted())).await, Ok(true));
}

#[tokio::test]
async fn only_certificates_with_a_jobtrackers_name_pass_the_peer_port() {
    let (ours, theirs) = (TestCa::new(), TestCa::new());
    let here = ours.files(&["127.0.0.1"]);
    let rejections = Arc::new(RejectionLog::default());
    let port = || {
        let names = Names::of(["n1.example", "127.0.0.1"]);
        Port::for_peers(Mode::Require, &here, names, Arc::clone(&rejections)).unwrap()
    };
    let call = |files: &Files| Dialer::of(Mode::Require, files, false).unwrap();
    assert_eq!(echo(port(), call(&ours.files(&["n1.example"]))).await, Ok(true));
    let foreign = Files { ca: ours.trusted().ca, ..theirs.files(&["n1.example"]) };
    for client in [ours.trusted(), ours.files(&["worker.example"]), foreign] {
        echo(port(), call(&client)).await.expect_err("the client is not a JobTracker");
    }
    assert_eq!(rejections.counts(), [("handshake", 3)]);
}

#[tokio::test]
async fn token_may_be_sent_in_plain_text_on_loopback() {
    // Tests connect only to loopback, where plain text is allowed.
    let secret = Dialer::of(Mode::Off, &Files::default(), true).unwrap();
    assert_eq!(echo(Port::plain(), secret).await, Ok(false));
}

#[test]
fn certificate_is_valid_for_the_requested_days() {
    let test_ca = TestCa::new();
    let files = test_ca.files(&["n1"]);
    let leaf = CertificateDer::from_pem_file(files.cert.unwrap()).unwrap();
    let trust = |test_ca: &TestCa| Trust::File(test_ca.trusted().ca.unwrap());
    let lasts = days_valid(&leaf, &[], &trust(&test_ca)).unwrap();
    assert!([Some(9), Some(10)].contains(&lasts), "{lasts:?}");
    assert_eq!(
        days_valid(&leaf, &[], &trust(&TestCa::new())).unwrap(),
        None,
        "a different CA must not validate it"
    );
}

#[tokio::test]
async fn byte_order_marks_are_ignored() {
    let (test_ca, other_ca) = (TestCa::new(), TestCa::new());
    let files = test_ca.files(&["127.0.0.1"]);
    let marked = |path: &std::path::Path| format!("\u{feff}{}", std::fs::read_to_string(path).unwrap());
    let [ca, cert, key] = [&files.ca, &files.cert, &files.key].map(|path| path.as_deref().unwrap());
    std::fs::write(ca, marked(&other_ca.trusted().ca.unwrap()) + &marked(ca)).unwrap();
    for path in [cert, key] {
        std::fs::write(path, marked(path)).unwrap();
    }
    let port = Port::of(Mode::Require, &files, Arc::default()).unwrap();
    assert_eq!(echo(port, Dialer::of(Mode::Require, &files, false).unwrap()).await, Ok(true));
}

#[test]
fn unusable_files_are_named_in_the_error() {
    let test_ca = TestCa::new();
    let (one, two) = (test_ca.files(&["n1"]), test_ca.files(&["n2"]));
    let port =
        |files: &Files| Port::of(Mode::Allow, files, Arc::default()).map(drop).unwrap_err().to_string();
    let mixed = Files { key: two.key.clone(), ..one.clone() };
    assert_eq!(port(&mixed), "the key does not match the certificate");
    assert_eq!(port(&Files { key: None, ..one.clone() }), TlsError::Half.to_string());
    assert!(
        port(&Files { cert: two.key, ..one.clone() })
            .contains("n2-key.pem: the file contains no PEM certificate")
    );
    let key = one.key.clone().unwrap();
    std::fs::set_permissions(&key, std::os::unix::fs::PermissionsExt::from_mode(0o644)).unwrap();
    assert!(
        port(&one).ends_with("n1-key.pem: the key file is world-readable; run chmod 600 or 640 on it"),
        "{}",
        port(&one)
    );
}

#[test]
fn certificate_names_must_be_valid_hosts() {
    let test_ca = TestCa::new();
    let sign = |name: &str| {
        let (ca, to) = (
            CertificatePaths::named(test_ca.0.path(), "ca"),
            CertificatePaths::named(test_ca.0.path(), "new"),
        );
        ca::sign(&ca, &to, &[name.to_owned()], 1).map_err(|error| error.to_string())
    };
    for wrong in ["a b", "", "n1:5870", "https://n1"] {
        assert!(sign(wrong).unwrap_err().ends_with("is not a valid host name or IP address"), "{wrong}");
    }
    sign("*.jobs.example").unwrap();
}

#[test]
fn expiry_of_the_issuing_ca_counts_and_that_of_another_does_not() {
    let directory = tempfile::tempdir().unwrap();
    let [old, own, node] = ["old", "own", "n1"].map(|name| CertificatePaths::named(directory.path(), name));
    ca::create(&old, 2).unwrap();
    ca::create(&own, 20).unwrap();
    ca::sign(&own, &node, &["n1".to_owned()], 90).unwrap();
    std::fs::write(&own.cert, [&old, &own].map(|ca| std::fs::read(&ca.cert).unwrap()).concat()).unwrap();
    let leaf = CertificateDer::from_pem_file(node.cert).unwrap();
    let days = days_valid(&leaf, &[], &Trust::File(own.cert)).unwrap();
    assert!(matches!(days, Some(18..=20)), "{days:?}");
}

#[test]
fn no_key_is_written_beside_an_existing_certificate() {
    let test_ca = TestCa::new();
    let paths = CertificatePaths::named(test_ca.0.path(), "ca");
    std::fs::remove_file(&paths.key).unwrap();
    assert!(ca::create(&paths, 1).is_err() && !paths.key.exists());
}

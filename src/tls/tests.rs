//! Tests both sides of a connection, with certificates from a CA that each test creates.

use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_util::either::Either;

use super::authority::{self, Pair};
use super::*;
use crate::refusals::Refusals;

/// A temporary CA and the certificates that it has issued.
pub(crate) struct Authority(TempDir);

impl Authority {
    pub(crate) fn new() -> Authority {
        let directory = tempfile::tempdir().expect("a directory");
        authority::create(&Pair::named(directory.path(), "ca"), 30).expect("the CA can be created");
        Authority(directory)
    }

    /// Issues a certificate for these names and returns its files.
    pub(crate) fn files(&self, names: &[&str]) -> Files {
        let to = Pair::named(self.0.path(), &names[0].replace(':', "-"));
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        authority::sign(&Pair::named(self.0.path(), "ca"), &to, &names, 10).expect("a certificate");
        Files { ca: Some(self.0.path().join("ca.pem")), cert: Some(to.cert), key: Some(to.key) }
    }

    /// Returns the files for a side that trusts this CA and has no certificate.
    pub(crate) fn trusted(&self) -> Files {
        Files { ca: Some(self.0.path().join("ca.pem")), ..Files::default() }
    }
}

pub(super) fn certificate(names: &[&str]) -> CertificateDer<'static> {
    let authority = Authority::new();
    let files = authority.files(names);
    CertificateDer::from_pem_file(files.cert.expect("a certificate was issued")).expect("the certificate is valid PEM")
}

/// Sends `hello` through `dialer` to an echo server on `port`. Returns whether the connection used TLS, or
/// the error.
async fn greet(port: Port, dialer: Dialer) -> Result<bool, String> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let served = tokio::spawn(async move {
        // A client that falls back to plain text connects twice.
        loop {
            let (tcp, from) = listener.accept().await.unwrap();
            let mut incoming = port.incoming(tcp, from);
            tokio::spawn(async move {
                let mut heard = [0; 5];
                if incoming.read_exact(&mut heard).await.is_ok() {
                    // Respond to any other input as an HTTP server would.
                    let answer =
                        if &heard == b"hello" { &heard[..] } else { b"HTTP/1.1 400 Bad Request\r\n\r\n" };
                    incoming.write_all(answer).await.unwrap();
                    incoming.flush().await.unwrap();
                }
            });
        }
    });
    let asked = async {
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
    let said = asked.await;
    served.abort();
    said
}

#[tokio::test]
async fn each_step_of_a_rolling_restart_understands_the_one_before_and_the_one_after() {
    let authority = Authority::new();
    let files = authority.files(&["127.0.0.1"]);
    let modes = [Mode::Off, Mode::Allow, Mode::Prefer, Mode::Require];
    let mut table = String::new();
    for here in modes {
        for there in modes {
            let names = Names::of(["127.0.0.1:5871"]);
            let port = Port::for_peers(there, &files, names, Arc::default()).unwrap();
            let said = greet(port, Dialer::of(here, &files, false).unwrap()).await;
            let said = said.map_or("-", |secure| if secure { "TLS" } else { "plain" });
            table += &format!("{here:?} calls {there:?}: {said}\n");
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
async fn who_is_not_trusted_is_told_why_and_never_called_in_plain_text() {
    let (ours, theirs) = (Authority::new(), Authority::new());
    let here = ours.files(&["127.0.0.1"]);
    let refusals = Arc::new(Refusals::default());
    let port = |files: &Files| Port::of(Mode::Allow, files, Arc::clone(&refusals)).unwrap();
    let call = |files: &Files| Dialer::of(Mode::Prefer, files, false).unwrap();
    let other_name = ours.files(&["n2.example"]);
    let wrong = [
        greet(port(&here), call(&theirs.trusted())).await.unwrap_err(),
        greet(port(&other_name), call(&ours.trusted())).await.unwrap_err(),
    ];
    let why = wrong.map(|text| text.split_once(": ").expect("the error has a reason").1.to_owned());
    expect_test::expect![[r#"
        its certificate was issued by an untrusted CA; specify that CA's certificate file
        its certificate is for n2.example, not for 127.0.0.1"#]]
    .assert_eq(&why.join("\n"));
    assert_eq!(greet(port(&here), call(&ours.trusted())).await, Ok(true));
}

#[tokio::test]
async fn only_certificates_with_a_jobtrackers_name_pass_the_peer_port() {
    let (ours, theirs) = (Authority::new(), Authority::new());
    let here = ours.files(&["127.0.0.1"]);
    let refusals = Arc::new(Refusals::default());
    let port = || {
        let names = Names::of(["n1.example", "127.0.0.1"]);
        Port::for_peers(Mode::Require, &here, names, Arc::clone(&refusals)).unwrap()
    };
    let call = |files: &Files| Dialer::of(Mode::Require, files, false).unwrap();
    assert_eq!(greet(port(), call(&ours.files(&["n1.example"]))).await, Ok(true));
    let foreign = Files { ca: ours.trusted().ca, ..theirs.files(&["n1.example"]) };
    for stranger in [ours.trusted(), ours.files(&["worker.example"]), foreign] {
        greet(port(), call(&stranger)).await.expect_err("the client is not a JobTracker");
    }
    assert_eq!(refusals.counts(), [("handshake", 3)]);
}

#[tokio::test]
async fn a_secret_is_kept_from_plain_text_beyond_this_machine() {
    // Tests connect only to loopback, where plain text is allowed.
    let secret = Dialer::of(Mode::Off, &Files::default(), true).unwrap();
    assert_eq!(greet(Port::plain(), secret).await, Ok(false));
}

#[test]
fn a_certificate_lasts_as_long_as_it_was_made_for() {
    let authority = Authority::new();
    let files = authority.files(&["n1"]);
    let shown = CertificateDer::from_pem_file(files.cert.unwrap()).unwrap();
    let trust = |authority: &Authority| Trust::File(authority.trusted().ca.unwrap());
    let lasts = lasts_for(&shown, &[], &trust(&authority)).unwrap();
    assert!([Some(9), Some(10)].contains(&lasts), "{lasts:?}");
    assert_eq!(lasts_for(&shown, &[], &trust(&Authority::new())).unwrap(), None, "a different CA must not validate it");
}

#[test]
fn files_that_are_of_no_use_are_named() {
    let authority = Authority::new();
    let (one, two) = (authority.files(&["n1"]), authority.files(&["n2"]));
    let port =
        |files: &Files| Port::of(Mode::Allow, files, Arc::default()).map(drop).unwrap_err().to_string();
    let mixed = Files { key: two.key.clone(), ..one.clone() };
    assert_eq!(port(&mixed), "the key does not match the certificate");
    assert_eq!(port(&Files { key: None, ..one.clone() }), TlsError::Half.to_string());
    assert!(port(&Files { cert: two.key, ..one.clone() }).contains("n2-key.pem: the file contains no PEM certificate"));
    let key = one.key.clone().unwrap();
    std::fs::set_permissions(&key, std::os::unix::fs::PermissionsExt::from_mode(0o644)).unwrap();
    assert!(
        port(&one).ends_with("n1-key.pem: the key file is world-readable; run chmod 600 or 640 on it"),
        "{}",
        port(&one)
    );
}

#[test]
fn a_certificate_is_for_names_that_somebody_could_call() {
    let authority = Authority::new();
    let sign = |name: &str| {
        let (ca, to) = (Pair::named(authority.0.path(), "ca"), Pair::named(authority.0.path(), "new"));
        authority::sign(&ca, &to, &[name.to_owned()], 1).map_err(|error| error.to_string())
    };
    for wrong in ["a b", "", "n1:5870", "https://n1"] {
        assert!(sign(wrong).unwrap_err().ends_with("is not a valid host name or IP address"), "{wrong}");
    }
    sign("*.jobs.example").unwrap();
}

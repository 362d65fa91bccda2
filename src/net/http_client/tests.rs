//! Tests the connection handling and certificate verification of the outgoing HTTP client.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::testing::{ca_file, https_service, testdata};
use super::*;

fn url(text: &str) -> Url {
    text.parse().unwrap()
}

#[test]
fn localhost_is_recognized_by_name_and_address() {
    let here =
        ["http://127.0.0.1/", "http://127.9.9.9:80/", "https://[::1]:1/", "http://[::ffff:127.0.0.1]/"];
    for here in here.into_iter().chain(["http://localhost:8080/x", "http://a.localhost/"]) {
        assert!(is_localhost(&url(here)), "{here}");
    }
    for elsewhere in ["http://example.com/", "http://localhost.example.com/", "http://192.0.2.1/"] {
        assert!(!is_localhost(&url(elsewhere)), "{elsewhere}");
    }
}

/// Two requests to a server that supports keep-alive use two connections, and each sends `Connection: close`.
#[tokio::test]
async fn each_call_has_a_connection_of_its_own() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = url(&format!("http://{}/", listener.local_addr().unwrap()));
    let client = client(&url, &Trust::System, ProxyPolicy::Environment).unwrap().build().unwrap();
    for _ in 0..2 {
        let served = async {
            let (mut socket, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                socket.read_buf(&mut request).await.unwrap();
            }
            socket.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok").await.unwrap();
            (socket, String::from_utf8(request).unwrap())
        };
        let ((_open, request), response) = tokio::join!(served, client.get(url.clone()).send());
        assert_eq!(response.unwrap().text().await.unwrap(), "ok");
        assert!(request.contains("connection: close"), "{request}");
    }
}

#[tokio::test]
async fn an_https_service_is_called_if_its_certificate_is_trusted() {
    // Trusting the CA works. Trusting the server's own certificate does not, because it is not a CA.
    for (file, accepted) in [(ca_file(), true), (testdata("localhost.pem"), false)] {
        let trust = Trust::File(file);
        let (address, served) = https_service();
        let url = url(&format!("https://localhost:{}/", address.port()));
        let client = client(&url, &trust, ProxyPolicy::Environment).unwrap().build().unwrap();
        assert_eq!(client.get(url).send().await.is_ok(), accepted, "{trust:?}");
        assert_eq!(
            tokio::task::spawn_blocking(|| served.join().unwrap()).await.unwrap(),
            accepted,
            "{trust:?}"
        );
    }
}

#[test]
fn a_file_without_certificates_is_named() {
    let of = |name: &str| {
        let trust = Trust::File(testdata(name));
        format!("{:#}", client(&url("https://localhost/"), &trust, ProxyPolicy::Never).unwrap_err())
    };
    let none = of("localhost.key.pem");
    assert!(none.contains("localhost.key.pem: the file contains no PEM certificate"), "{none}");
    assert!(of("missing.pem").contains("missing.pem: "), "{}", of("missing.pem"));
}

//! An HTTPS test server on loopback that serves one request. Its certificates are in `testdata` and are valid
//! until 2120.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};

/// Returns the file of the CA that signed the server's certificate.
pub fn ca_file() -> PathBuf {
    testdata("ca.pem")
}

pub fn testdata(name: &str) -> PathBuf {
    [env!("CARGO_MANIFEST_DIR"), "http_client/testdata", name].iter().collect()
}

/// Serves one request with status 200 and the body `ok`. The thread returns whether a request arrived after
/// the handshake.
pub fn https_service() -> (SocketAddr, JoinHandle<bool>) {
    https_service_with("HTTP/1.1 200 OK\r\ncontent-length: 2\r\nconnection: close\r\n\r\nok")
}

/// Like [`https_service`], but sends this response. It then closes the socket without `close_notify`.
pub fn https_service_with(response: &'static str) -> (SocketAddr, JoinHandle<bool>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("the listener is bound");
    let config = server_config();
    let served = std::thread::spawn(move || {
        let (socket, _) = listener.accept().expect("a client connects");
        let session = ServerConnection::new(Arc::new(config)).expect("the configuration is valid");
        let mut stream = StreamOwned::new(session, socket);
        let (mut request, mut buffer) = (Vec::new(), [0; 4096]);
        while !request.windows(4).any(|end| end == b"\r\n\r\n") {
            match stream.read(&mut buffer) {
                Ok(read @ 1..) => request.extend_from_slice(&buffer[..read]),
                Ok(0) | Err(_) => return false,
            }
        }
        stream.write_all(response.as_bytes()).is_ok()
    });
    (address, served)
}

/// Returns an acceptor with the same certificate, for a test that scripts its own server.
pub fn tls_acceptor() -> tokio_rustls::TlsAcceptor {
    Arc::new(server_config()).into()
}

fn server_config() -> ServerConfig {
    let certificate =
        CertificateDer::from_pem_file(testdata("localhost.pem")).expect("the test certificate exists");
    let key = PrivateKeyDer::from_pem_file(testdata("localhost.key.pem")).expect("the test key exists");
    ServerConfig::builder_with_provider(crate::tls::provider())
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions")
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key)
        .expect("the key matches the certificate")
}

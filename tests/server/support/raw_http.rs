//! Sends HTTP requests over a plain socket, so that a test controls every header.

use std::net::SocketAddr;

use raftsman_test_kit::wait;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Sends a GET request, and returns the status line and the body.
pub(crate) async fn get_text(address: SocketAddr, path: &str) -> (String, String) {
    let mut socket = tokio::net::TcpStream::connect(address).await.expect("the node accepts connections");
    let request = format!("GET {path} HTTP/1.1\r\nhost: raftsman\r\nconnection: close\r\n\r\n");
    socket.write_all(request.as_bytes()).await.expect("the socket is writable");
    let mut response = String::new();
    wait::within("the response", socket.read_to_string(&mut response)).await.expect("the node responds");
    let (head, body) = response.split_once("\r\n\r\n").expect("a head and a body");
    (head.lines().next().unwrap_or_default().to_owned(), body.to_owned())
}

/// The status code, headers and body of an HTTP response.
pub(crate) struct HttpResponse {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: String,
}

impl HttpResponse {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {}", self.body))
    }

    pub(crate) fn reason(&self) -> (u16, String) {
        let reason = self.json()["error"]["details"][0]["reason"].as_str().unwrap_or_default().to_owned();
        (self.status, reason)
    }
}

pub(crate) async fn open(address: SocketAddr, line: &str, headers: &str, body: &[u8]) -> TcpStream {
    let mut socket = TcpStream::connect(address).await.expect("the node accepts connections");
    let length = if body.is_empty() { String::new() } else { format!("content-length: {}\r\n", body.len()) };
    let head = format!("{line} HTTP/1.1\r\nhost: n1\r\nconnection: close\r\n{headers}{length}\r\n");
    socket.write_all(&[head.as_bytes(), body].concat()).await.expect("the socket is writable");
    socket
}

pub(crate) async fn send(address: SocketAddr, line: &str, headers: &str, body: &[u8]) -> HttpResponse {
    let mut socket = open(address, line, headers, body).await;
    let mut response = String::new();
    wait::within("the response", socket.read_to_string(&mut response)).await.expect("the response is UTF-8");
    let (head, body) = response.split_once("\r\n\r\n").expect("a head and a body");
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a status");
    HttpResponse { status, head: head.to_lowercase(), body: body.to_owned() }
}

pub(crate) const JSON: &str = "content-type: application/json\r\n";

pub(crate) async fn get(address: SocketAddr, path: &str) -> HttpResponse {
    send(address, &format!("GET {path}"), "", b"").await
}

pub(crate) async fn post(address: SocketAddr, path: &str, body: &Value) -> HttpResponse {
    send(address, &format!("POST {path}"), JSON, body.to_string().as_bytes()).await
}

pub(crate) fn job(task: &str) -> Value {
    json!({ "task_id": task, "node_group": "trade", "kind": "echo", "payload": { "order": 7 } })
}

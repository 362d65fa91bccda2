//! Calls a JobTracker's probes, metrics and HTTP API.

use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;

use raftsman_test_kit::wait;

pub(crate) fn leads(node: &str) -> bool {
    let metrics = get(node, "/metrics").expect("/metrics responds");
    metrics.lines().any(|line| line == "raftsman_raft_is_leader 1")
}

pub(crate) fn status(node: &str, path: &str) -> u16 {
    let response = get(node, path).unwrap_or_else(|error| panic!("{path} did not respond: {error}"));
    response.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("the response has a status line")
}

pub(crate) fn json(node: &str, path: &str) -> serde_json::Value {
    parse(path, get(node, path))
}

pub(crate) fn post(node: &str, path: &str, body: &serde_json::Value) -> serde_json::Value {
    let body = body.to_string();
    let rest = format!("content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    parse(path, send(node, &format!("POST {path}"), &rest))
}

fn parse(path: &str, response: io::Result<String>) -> serde_json::Value {
    let response = response.unwrap_or_else(|error| panic!("{path} did not respond: {error}"));
    let body = response.split_once("\r\n\r\n").filter(|(head, _)| head.starts_with("HTTP/1.1 200"));
    body.and_then(|(_, body)| serde_json::from_str(body).ok()).unwrap_or_else(|| panic!("{path}: {response}"))
}

fn get(node: &str, path: &str) -> io::Result<String> {
    send(node, &format!("GET {path}"), "\r\n")
}

/// Returns the whole response, including its status line. `rest` follows the common headers.
fn send(node: &str, target: &str, rest: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(node)?;
    stream.set_read_timeout(Some(wait::TIMEOUT))?;
    stream
        .write_all(format!("{target} HTTP/1.1\r\nhost: {node}\r\nconnection: close\r\n{rest}").as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}

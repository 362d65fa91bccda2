//! Tests the request runner against servers that each test starts on loopback.

mod allow_list;
mod calls;
mod expectations;
mod secrets;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use parking_lot::Mutex;
use raftsman_domain::{Action, BizLogLevel, Outcome};
use raftsman_protocol::pb;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::context::StopSignal;
use crate::journal::Journal;
use crate::workflow::WorkflowLink;

/// A request as a server received it.
#[derive(Clone, Debug)]
struct Received {
    /// The number of its connection, from 0.
    connection: usize,
    method: String,
    target: String,
    headers: BTreeMap<String, String>,
    body: String,
}

enum Reply {
    Text(String),
    /// Sends this text, which may be empty, and keeps the connection open.
    Stall(String),
    Close,
}

/// An HTTP server with keep-alive, which records each request before it replies.
struct Server {
    address: SocketAddr,
    state: Arc<ServerState>,
    _accepting: AbortOnDropHandle<()>,
}

struct ServerState {
    reply: Box<dyn Fn(&Received) -> Reply + Send + Sync>,
    received: Mutex<Vec<Received>>,
    arrived: Notify,
}

impl Server {
    async fn start(reply: impl Fn(&Received) -> Reply + Send + Sync + 'static) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let state = Arc::new(ServerState {
            reply: Box::new(reply),
            received: Mutex::default(),
            arrived: Notify::new(),
        });
        let shared = Arc::clone(&state);
        let accepting = tokio::spawn(async move {
            for connection in 0..usize::MAX {
                let (socket, _) = listener.accept().await.unwrap();
                tokio::spawn(serve(BufReader::new(socket), connection, Arc::clone(&shared)));
            }
        });
        Server { address, state, _accepting: AbortOnDropHandle::new(accepting) }
    }

    fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    fn received(&self) -> Vec<Received> {
        self.state.received.lock().clone()
    }

    fn last(&self) -> Received {
        self.received().pop().expect("a request has arrived")
    }

    /// Returns a runner that may call this server.
    fn runner(&self) -> RequestRunner {
        RequestRunner::new(&allowing(&[self.url("/")])).unwrap()
    }
}

impl Received {
    fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(String::as_str)
    }
}

async fn serve(mut socket: BufReader<TcpStream>, connection: usize, state: Arc<ServerState>) -> Option<()> {
    loop {
        let mut lines = Vec::new();
        loop {
            let mut line = String::new();
            socket.read_line(&mut line).await.ok()?;
            if line.trim().is_empty() {
                break;
            }
            lines.push(line);
        }
        let start: Vec<String> = lines.first()?.split(' ').map(str::to_owned).collect();
        let mut headers = BTreeMap::new();
        for line in &lines[1..] {
            let (name, value) = line.split_once(':')?;
            // A repeated header must not hide an earlier value from the test.
            headers.entry(name.to_lowercase()).or_insert_with(String::new).push_str(value.trim());
        }
        let mut body = vec![0_u8; headers.get("content-length").map_or(0, |length| length.parse().unwrap())];
        socket.read_exact(&mut body).await.ok()?;
        let (method, target, body) = (start[0].clone(), start[1].clone(), String::from_utf8(body).unwrap());
        let received = Received { connection, method, target, headers, body };
        let reply = (state.reply)(&received);
        state.received.lock().push(received);
        state.arrived.notify_one();
        match reply {
            Reply::Text(text) => socket.write_all(text.as_bytes()).await.ok()?,
            Reply::Stall(text) => {
                socket.write_all(text.as_bytes()).await.ok()?;
                std::future::pending::<()>().await;
            }
            Reply::Close => return None,
        }
    }
}

/// `headers` is empty or ends in a line break.
fn reply(status: u16, headers: &str, body: &str) -> Reply {
    Reply::Text(format!("HTTP/1.1 {status} x\r\n{headers}content-length: {}\r\n\r\n{body}", body.len()))
}

fn allowing(prefixes: &[String]) -> RequestOptions {
    RequestOptions {
        allowed: prefixes.to_vec(),
        allows_loopback: false,
        credentials: Vec::new(),
        signing_keys: Vec::new(),
        trust: Trust::System,
    }
}

fn push() -> pb::JobPush {
    pb::JobPush {
        execution: 1,
        run_id: "5.0/1".into(),
        task_id: "t1".into(),
        attempt: 1,
        ..Default::default()
    }
}

fn with_params(params: &[(&str, &str)]) -> pb::JobPush {
    let params = params.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    pb::JobPush { params, ..push() }
}

fn at_most_once() -> pb::JobPush {
    pb::JobPush { at_most_once: Some(true), ..push() }
}

fn context_of(push: pb::JobPush) -> JobContext {
    let journal = Arc::new(Journal::new(Arc::new(SystemClock), BizLogLevel::Debug));
    let link = WorkflowLink::in_memory("w1", Arc::default());
    JobContext::new(Arc::new(push), Arc::new(StopSignal::default()), journal, None, link)
}

async fn run_in(runner: &RequestRunner, context: JobContext, request: Value) -> Outcome {
    crate::runner::outcome(runner.run(context, request.to_string().into()).await)
}

async fn run(runner: &RequestRunner, push: pb::JobPush, request: Value) -> Outcome {
    run_in(runner, context_of(push), request).await
}

async fn get(runner: &RequestRunner, url: String) -> Outcome {
    run(runner, push(), json!({ "url": url })).await
}

#[track_caller]
fn assert_failure(outcome: &Outcome, action: Action, parts: &[&str]) {
    assert_eq!(outcome.action, action, "{}", outcome.error);
    for part in parts {
        assert!(outcome.error.contains(part), "{part:?} is not in {:?}", outcome.error);
    }
}

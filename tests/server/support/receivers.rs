//! HTTP and SMTP servers on loopback that receive alarm notifications.

use std::sync::{Arc, Mutex};

use axum::body::Bytes;
use axum::http::{HeaderMap, StatusCode};
use raftsman_test_kit::wait;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

/// The credential in the URL of every HTTP receiver.
pub(crate) const URL_TOKEN: &str = "t0ken-in-the-path";

/// The messages that have arrived at a receiver, in order.
#[derive(Clone)]
pub(crate) struct Inbox<T>(Arc<Mutex<Vec<T>>>);

impl<T: Clone> Inbox<T> {
    pub(crate) fn new() -> Inbox<T> {
        Inbox(Arc::default())
    }

    pub(crate) fn add(&self, message: T) {
        self.0.lock().expect("the lock is not poisoned").push(message);
    }

    pub(crate) fn all(&self) -> Vec<T> {
        self.0.lock().expect("the lock is not poisoned").clone()
    }

    pub(crate) async fn wait_for(&self, description: &str, is_wanted: impl Fn(&T) -> bool) -> T {
        wait::until_async(description, async || self.all().into_iter().find(&is_wanted)).await
    }
}

/// A request that has arrived at an HTTP receiver.
#[derive(Clone, Debug)]
pub(crate) struct Post {
    pub(crate) body: Value,
    pub(crate) is_signed: bool,
}

/// Starts a receiver that responds with the status that `status` chooses for the body. Returns its URL.
pub(crate) async fn http_receiver(status: fn(&Value) -> StatusCode) -> (String, Inbox<Post>) {
    let inbox = Inbox::new();
    let received = inbox.clone();
    let receive = move |headers: HeaderMap, body: Bytes| {
        let body: Value = serde_json::from_slice(&body).expect("the body is JSON");
        let status = status(&body);
        received.add(Post { body, is_signed: headers.contains_key("x-raftsman-signature") });
        std::future::ready((status, if status == StatusCode::OK { "ok" } else { "" }))
    };
    let app = axum::Router::new().route(&format!("/{URL_TOKEN}"), axum::routing::post(receive));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let url = format!("http://{}/{URL_TOKEN}", listener.local_addr().expect("the listener is bound"));
    tokio::spawn(async move { axum::serve(listener, app).await });
    (url, inbox)
}

/// Starts an SMTP server that never greets its first connection, always rejects `gone@`, and defers `grey@` once.
/// Returns its port and the accepted recipients of each email.
pub(crate) async fn unreliable_smtp_server() -> (u16, Inbox<Vec<String>>) {
    let inbox = Inbox::new();
    let received = inbox.clone();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let port = listener.local_addr().expect("the listener is bound").port();
    tokio::spawn(async move {
        let _stalled = listener.accept().await;
        while let Ok((socket, _)) = listener.accept().await {
            tokio::spawn(smtp_session(socket, received.clone()));
        }
    });
    (port, inbox)
}

async fn smtp_session(socket: TcpStream, inbox: Inbox<Vec<String>>) -> std::io::Result<()> {
    let (reader, mut writer) = socket.into_split();
    let mut lines = BufReader::new(reader).lines();
    let mut recipients = Vec::new();
    writer.write_all(b"220 mail.example\r\n").await?;
    while let Some(line) = lines.next_line().await? {
        let reply = match line.strip_prefix("RCPT TO:").map(|address| address.trim_matches(['<', '>'])) {
            Some("gone@example.com") => "550 no such user\r\n",
            Some("grey@example.com") if inbox.all().is_empty() => "451 try again later\r\n",
            Some(address) => {
                recipients.push(address.to_owned());
                "250 ok\r\n"
            }
            None if line == "DATA" => {
                writer.write_all(b"354 continue\r\n").await?;
                while lines.next_line().await?.is_some_and(|line| line != ".") {}
                inbox.add(std::mem::take(&mut recipients));
                "250 ok\r\n"
            }
            None => "250 ok\r\n",
        };
        writer.write_all(reply.as_bytes()).await?;
    }
    Ok(())
}

/// Starts an SMTP server without STARTTLS that accepts only the user `ann` with the password `right`. Returns its
/// port and the commands that it receives.
pub(crate) async fn smtp_server_with_login() -> (u16, Inbox<String>) {
    let inbox = Inbox::new();
    let received = inbox.clone();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let port = listener.local_addr().expect("the listener is bound").port();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            tokio::spawn(login_session(socket, received.clone()));
        }
    });
    (port, inbox)
}

async fn login_session(socket: TcpStream, inbox: Inbox<String>) -> std::io::Result<()> {
    let (reader, mut writer) = socket.into_split();
    let mut lines = BufReader::new(reader).lines();
    writer.write_all(b"220 mail.example\r\n").await?;
    while let Some(line) = lines.next_line().await? {
        inbox.add(line.clone());
        let reply = match line.as_str() {
            "AUTH PLAIN AGFubgByaWdodA==" => "235 welcome\r\n",
            "DATA" => {
                writer.write_all(b"354 continue\r\n").await?;
                while lines.next_line().await?.is_some_and(|line| line != ".") {}
                "250 ok\r\n"
            }
            other if other.starts_with("AUTH") => "535 bad credentials\r\n",
            other if other.starts_with("EHLO") => "250-mail.example\r\n250 AUTH PLAIN\r\n",
            _ => "250 ok\r\n",
        };
        writer.write_all(reply.as_bytes()).await?;
    }
    Ok(())
}

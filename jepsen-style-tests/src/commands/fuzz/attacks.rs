//! The kinds of malformed traffic that `jst fuzz` sends to a port. Each attack ends within seconds and closes
//! its connections.

use std::time::Duration;

use anyhow::Context as _;
use fastrand::Rng;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::Target;
use super::calls::{self, ResponseCounts};
use super::frames;
use crate::cluster::access::plain_channel;

/// How long to wait for a response. Most attacks get none.
const LISTEN: Duration = Duration::from_millis(50);
/// How long idle and slow connections stay open.
const LINGER: Duration = Duration::from_secs(2);
/// The number of streams that one attack opens and resets.
const STREAMS: u32 = 10_000;
/// The number of idle connections.
const IDLE: usize = 200;
/// An attack normally takes a few seconds. This limit ends it if the node hangs.
const ATTACK_TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Attack {
    Noise,
    OtherProtocol,
    RandomFrames,
    MalformedMessage,
    Calls,
    TooLarge,
    Streams,
    Slow,
    Idle,
    Metadata,
}

impl Attack {
    pub(super) const ALL: [Attack; 10] = [
        Attack::Noise,
        Attack::OtherProtocol,
        Attack::RandomFrames,
        Attack::MalformedMessage,
        Attack::Calls,
        Attack::TooLarge,
        Attack::Streams,
        Attack::Slow,
        Attack::Idle,
        Attack::Metadata,
    ];

    /// Runs the attack against one port.
    ///
    /// # Errors
    /// If the attack does not finish within [`ATTACK_TIMEOUT`].
    pub(super) async fn launch(self, target: &Target, random: &mut Rng) -> anyhow::Result<ResponseCounts> {
        let responses = timeout(ATTACK_TIMEOUT, self.send_traffic(target, random)).await;
        responses.with_context(|| format!("the attack {self:?} did not finish within {ATTACK_TIMEOUT:?}"))
    }

    /// Only the responses to complete calls are counted, because the node may close any other connection.
    async fn send_traffic(self, target: &Target, random: &mut Rng) -> ResponseCounts {
        let mut responses = ResponseCounts::default();
        let method = *random.choice(target.methods).expect("a port has methods");
        let address = &target.address;
        match self {
            Attack::Noise => {
                let noise = frames::bytes(random, 4000);
                send(address, &[&noise]).await;
            }
            Attack::OtherProtocol => other_protocol(address, random).await,
            Attack::RandomFrames => {
                let mut data = [frames::PREFACE.to_vec(), frames::settings()].concat();
                (0..random.usize(1..60)).for_each(|_| data.extend(frames::any_frame(random)));
                send(address, &[&data]).await;
            }
            Attack::MalformedMessage => malformed_message(address, method, random).await,
            Attack::Calls => {
                let channel = plain_channel(address);
                for method in target.methods {
                    calls::call(channel.clone(), method, random, &mut responses).await;
                }
            }
            Attack::TooLarge => {
                let bytes = random.usize(4 << 20..6 << 20);
                calls::too_large(plain_channel(address), method, bytes, &mut responses).await;
            }
            Attack::Streams => streams(address, method).await,
            Attack::Slow => slow(address, method).await,
            Attack::Idle => idle(address).await,
            Attack::Metadata => metadata(address, method, random).await,
        }
        responses
    }
}

/// Opens a connection, writes the parts and briefly reads the response.
async fn send(address: &str, parts: &[&[u8]]) {
    let Ok(mut socket) = TcpStream::connect(address).await else { return };
    for part in parts {
        if !matches!(timeout(LINGER, socket.write_all(part)).await, Ok(Ok(()))) {
            return;
        }
    }
    let mut response = [0; 4096];
    while let Ok(Ok(1..)) = timeout(LISTEN, socket.read(&mut response)).await {}
}

async fn other_protocol(address: &str, random: &mut Rng) {
    let long = format!("GET /{} HTTP/1.1\r\nhost: x\r\n\r\n", "a".repeat(random.usize(0..100_000)));
    let fields = format!("GET /metrics HTTP/1.1\r\n{}\r\n", "x: y\r\n".repeat(random.usize(0..3000)));
    let body = b"POST /healthz HTTP/1.1\r\nhost: x\r\ncontent-length: 99999999999\r\n\r\nabc".to_vec();
    let hello = [&[0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc][..], &frames::bytes(random, 500)].concat();
    let data = [long.into_bytes(), fields.into_bytes(), body, hello];
    send(address, &[random.choice(&data).expect("four")]).await;
}

/// Sends a valid call whose message is truncated, has an undeclared compression, or has a wrong length.
async fn malformed_message(address: &str, method: &str, random: &mut Rng) {
    let body = frames::message(random, 2);
    let length = u32::try_from(body.len()).expect("small");
    let claims = *random.choice(&[length, length + 1, 0, 4 << 20, u32::MAX]).expect("five");
    let message = frames::grpc_message(random.u8(0..3), claims, &body);
    let headers = frames::frame(frames::HEADERS, 4, 1, &frames::call_headers(method, &[]));
    let data = frames::frame(frames::DATA, random.u8(0..2), 1, &message);
    send(address, &[frames::PREFACE, &frames::settings(), &headers, &data]).await;
}

/// Opens a stream and resets it, ten thousand times on one connection.
async fn streams(address: &str, method: &str) {
    let Ok(socket) = TcpStream::connect(address).await else { return };
    let (mut from, mut to) = socket.into_split();
    // Discard the node's output, because backpressure would otherwise stop the attack.
    let reader = tokio::spawn(async move {
        let mut response = vec![0; 64 << 10];
        while let Ok(1..) = from.read(&mut response).await {}
    });
    let begin = [frames::PREFACE, &frames::settings()].concat();
    let mut open = to.write_all(&begin).await.is_ok();
    for first in (0..STREAMS).step_by(100) {
        let batch: Vec<u8> =
            (first..first + 100).flat_map(|n| frames::opened_and_reset(2 * n + 1, method)).collect();
        open = open && matches!(timeout(LINGER, to.write_all(&batch)).await, Ok(Ok(())));
    }
    reader.abort();
}

/// Sends a call one byte at a time, and never completes it.
async fn slow(address: &str, method: &str) {
    let Ok(mut socket) = TcpStream::connect(address).await else { return };
    let headers = frames::frame(frames::HEADERS, 4, 1, &frames::call_headers(method, &[]));
    let all = [frames::PREFACE, &frames::settings(), &headers].concat();
    let pause = LINGER / u32::try_from(all.len()).expect("the request has a few hundred bytes");
    for byte in all {
        if socket.write_all(&[byte]).await.is_err() {
            return;
        }
        sleep(pause).await;
    }
}

/// Opens connections that send nothing, or only a part of the preface.
async fn idle(address: &str) {
    let mut open = Vec::new();
    for n in 0..IDLE {
        let Ok(mut socket) = TcpStream::connect(address).await else { break };
        if n % 2 == 0 {
            // The node may already have closed the connection.
            let _ = socket.write_all(&frames::PREFACE[..n % frames::PREFACE.len()]).await;
        }
        open.push(socket);
    }
    sleep(LINGER).await;
}

/// Sends a header field of up to 1 MiB, or thousands of small ones.
async fn metadata(address: &str, method: &str, random: &mut Rng) {
    let long = vec![b'v'; random.usize(1..1 << 20)];
    let many: Vec<(&str, &[u8])> = vec![("x-many", b"value".as_slice()); random.usize(1..5000)];
    let fields = if random.bool() { vec![("x-long", long.as_slice())] } else { many };
    let headers = frames::long_headers(1, &frames::call_headers(method, &fields));
    send(address, &[frames::PREFACE, &frames::settings(), &headers]).await;
}

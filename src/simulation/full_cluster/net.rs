//! The simulated network between the JobTrackers: TCP-like connections underneath the real tonic stack.
//!
//! Bytes stay in order within one direction of a connection, but not across connections. A lost segment is
//! retransmitted, which delays everything behind it. Data on a cut path arrives after the path heals, if both
//! ends are still open. A killed process closes its connections, but a host that loses power sends nothing.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use futures_util::Stream;
use parking_lot::Mutex;
use raftsman_raft::{Dial, DialError, DialFuture, Socket};
use raftsman_storage::simulated_disk::Crash;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::Connected;

use super::super::rng::Rng;
use super::super::tracker::Ms;
use super::trace::Trace;

/// The connect timeout, as in the real TCP connector.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of bytes in flight in one direction.
const BYTES_IN_FLIGHT_MAX: usize = 1 << 20;
/// The retransmission delay for a segment that was lost or hit a cut path.
const RETRANSMIT_DELAY: Ms = 200;

/// The conditions of the network path from one host to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct NetworkPath {
    pub(super) cut: bool,
    /// Whether the connections that the first host opens are cut, in both directions.
    pub(super) firewalled: bool,
    pub(super) delay: (Ms, Ms),
    pub(super) loss_percent: u64,
}

impl NetworkPath {
    pub(super) const GOOD: NetworkPath =
        NetworkPath { cut: false, firewalled: false, delay: (1, 2), loss_percent: 0 };
}

#[derive(Debug)]
enum Packet {
    Open,
    Opened,
    Refused,
    Data(Bytes),
    Close,
}

/// One end of a connection.
#[derive(Debug, Default)]
struct ConnectionEnd {
    host: usize,
    inbox: BytesMut,
    /// The packets in flight to this end, in order.
    in_flight: VecDeque<Packet>,
    bytes_in_flight: usize,
    arrives_at: Ms,
    opened: bool,
    refused: bool,
    /// Whether the other end has closed the connection.
    ended: bool,
    /// Whether this end has been dropped.
    dropped: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl ConnectionEnd {
    fn wake(&mut self) {
        self.reader.take().into_iter().chain(self.writer.take()).for_each(Waker::wake);
    }
}

#[derive(Debug)]
struct Listener {
    host: usize,
    waiting: VecDeque<u64>,
    waker: Option<Waker>,
}

#[derive(Debug)]
struct State {
    now: Ms,
    rng: Rng,
    paths: Vec<Vec<NetworkPath>>,
    powered: Vec<bool>,
    queue: BTreeMap<(Ms, u64), (u64, usize)>,
    sequence: u64,
    connections: BTreeMap<u64, [ConnectionEnd; 2]>,
    next: u64,
    /// The number of handshakes completed since the last call of [`Net::take_established`].
    established: usize,
    listeners: BTreeMap<String, Listener>,
    trace: Trace,
}

/// The simulated network. Clones share the same state.
#[derive(Clone, Debug)]
pub(super) struct Net(Arc<Mutex<State>>);

impl Net {
    pub(super) fn new(hosts: usize, seed: u64, trace: Trace) -> Net {
        Net(Arc::new(Mutex::new(State {
            now: 0,
            rng: Rng::new(seed),
            paths: vec![vec![NetworkPath::GOOD; hosts]; hosts],
            powered: vec![true; hosts],
            queue: BTreeMap::new(),
            sequence: 0,
            connections: BTreeMap::new(),
            next: 1,
            established: 0,
            listeners: BTreeMap::new(),
            trace,
        })))
    }

    pub(super) fn set_path(&self, from: usize, to: usize, path: NetworkPath) {
        self.0.lock().paths[from][to] = path;
    }

    pub(super) fn path(&self, from: usize, to: usize) -> NetworkPath {
        self.0.lock().paths[from][to]
    }

    /// Returns the number of connections established since the last call.
    pub(super) fn take_established(&self) -> usize {
        std::mem::take(&mut self.0.lock().established)
    }

    /// Delivers all packets that are due by `now`.
    pub(super) fn deliver(&self, now: Ms) {
        let mut state = self.0.lock();
        state.now = now;
        while let Some(next) = state.queue.first_entry().filter(|next| next.key().0 <= now) {
            let (connection, side) = next.remove();
            state.arrive(connection, side);
        }
    }

    /// Starts listening on a host's address.
    pub(super) fn listen(&self, host: usize, address: &str) -> Incoming {
        let listener = Listener { host, waiting: VecDeque::new(), waker: None };
        let mut state = self.0.lock();
        state.powered[host] = true;
        state.listeners.insert(address.to_owned(), listener);
        Incoming { net: self.clone(), address: address.to_owned() }
    }

    /// Closes a host's listener and connections after its process ended.
    pub(super) fn down(&self, host: usize, how: Crash) {
        let mut state = self.0.lock();
        state.listeners.retain(|_, listener| listener.host != host);
        state.powered[host] = how == Crash::Killed;
        let ours: Vec<(u64, usize)> = (state.connections.iter())
            .flat_map(|(id, ends)| (0..2).filter(|side| ends[*side].host == host).map(|side| (*id, side)))
            .collect();
        for (id, side) in ours {
            state.leave(id, side, how == Crash::Killed);
        }
    }

    pub(super) fn dialer(&self, host: usize) -> Arc<dyn Dial> {
        Arc::new(Dialer { net: self.clone(), host })
    }
}

impl State {
    fn send(&mut self, connection: u64, to: usize, packet: Packet) {
        let Some(ends) = self.connections.get_mut(&connection) else { return };
        let path = self.paths[ends[1 - to].host][ends[to].host];
        let lost = self.rng.percent(path.loss_percent);
        let delay = self.rng.between(path.delay.0, path.delay.1) + if lost { RETRANSMIT_DELAY } else { 0 };
        let end = &mut ends[to];
        end.arrives_at = end.arrives_at.max(self.now + delay);
        end.in_flight.push_back(packet);
        let at = end.arrives_at;
        self.schedule(at, connection, to);
    }

    fn schedule(&mut self, at: Ms, connection: u64, to: usize) {
        self.sequence += 1;
        self.queue.insert((at, self.sequence), (connection, to));
    }

    fn arrive(&mut self, connection: u64, to: usize) {
        let Some(ends) = self.connections.get_mut(&connection) else { return };
        let (from_host, host) = (ends[1 - to].host, ends[to].host);
        if self.paths[from_host][host].cut || self.paths[ends[0].host][ends[1].host].firewalled {
            let at = self.now + RETRANSMIT_DELAY;
            return self.schedule(at, connection, to);
        }
        let Some(packet) = ends[to].in_flight.pop_front() else { return };
        if !self.powered[host] {
            return;
        }
        self.trace.record("net", &[self.now, connection, to as u64, packet_number(&packet)]);
        match packet {
            Packet::Open => self.accept(connection, host),
            Packet::Opened => {
                ends[to].opened = true;
                self.established += usize::from(!ends[to].dropped);
            }
            Packet::Refused => ends[to].refused = true,
            Packet::Close => ends[to].ended = true,
            Packet::Data(bytes) => {
                ends[to].bytes_in_flight -= bytes.len();
                if ends[to].dropped {
                    // This end is closed, so respond as a TCP reset would.
                    return self.send(connection, 1 - to, Packet::Close);
                }
                ends[to].inbox.extend_from_slice(&bytes);
            }
        }
        if let Some(ends) = self.connections.get_mut(&connection) {
            ends.iter_mut().for_each(ConnectionEnd::wake);
        }
    }

    fn accept(&mut self, connection: u64, host: usize) {
        let listener = self.listeners.values_mut().find(|listener| listener.host == host);
        match listener {
            Some(listener) => {
                listener.waiting.push_back(connection);
                listener.waker.take().into_iter().for_each(Waker::wake);
                self.send(connection, 0, Packet::Opened);
            }
            None => self.send(connection, 0, Packet::Refused),
        }
    }

    /// Closes one end of a connection.
    fn leave(&mut self, connection: u64, side: usize, notifies_peer: bool) {
        let Some(ends) = self.connections.get_mut(&connection) else { return };
        if ends[side].dropped {
            return;
        }
        ends[side].dropped = true;
        ends[side].reader = None;
        ends[side].writer = None;
        if ends[1 - side].dropped {
            self.connections.remove(&connection);
        } else if notifies_peer {
            self.send(connection, 1 - side, Packet::Close);
        }
    }
}

fn packet_number(packet: &Packet) -> u64 {
    match packet {
        Packet::Open => 0,
        Packet::Opened => 1,
        Packet::Refused => 2,
        Packet::Data(_) => 3,
        Packet::Close => 4,
    }
}

#[derive(Debug)]
struct Dialer {
    net: Net,
    host: usize,
}

impl Dial for Dialer {
    fn dial(&self, address: &str) -> DialFuture {
        let (net, host, address) = (self.net.clone(), self.host, address.to_owned());
        Box::pin(async move {
            let Some(to) = host_of(&address) else {
                return Err(DialError::Failed { address, reason: "no such host".into() });
            };
            let connecting = SimSocket { net: net.clone(), connection: net.open(host, to), side: 0 };
            match tokio::time::timeout(CONNECT_TIMEOUT, connecting.opened()).await {
                Err(_) => Err(DialError::Timeout { address, timeout: CONNECT_TIMEOUT }),
                Ok(false) => Err(DialError::Refused(address)),
                Ok(true) => Ok(Box::new(connecting) as Box<dyn Socket>),
            }
        })
    }
}

/// Returns a host's address. Host 0 is `10.0.0.1:5871`.
pub(super) fn address_of(host: usize) -> String {
    format!("10.0.0.{}:5871", host + 1)
}

fn host_of(address: &str) -> Option<usize> {
    let host = address.strip_prefix("10.0.0.")?.strip_suffix(":5871")?;
    host.parse::<usize>().ok()?.checked_sub(1)
}

impl Net {
    fn open(&self, from: usize, to: usize) -> u64 {
        let mut state = self.0.lock();
        let id = state.next;
        state.next += 1;
        let end = |host| ConnectionEnd { host, ..ConnectionEnd::default() };
        state.connections.insert(id, [end(from), end(to)]);
        state.send(id, 1, Packet::Open);
        id
    }
}

/// The socket for one end of a simulated connection.
#[derive(Debug)]
pub(super) struct SimSocket {
    net: Net,
    connection: u64,
    side: usize,
}

impl SimSocket {
    /// Waits for the handshake and returns whether the connection was accepted.
    async fn opened(&self) -> bool {
        std::future::poll_fn(|context| {
            let mut state = self.net.0.lock();
            let Some(ends) = state.connections.get_mut(&self.connection) else { return Poll::Ready(false) };
            let end = &mut ends[self.side];
            match (end.opened, end.refused || end.ended) {
                (_, true) => Poll::Ready(false),
                (true, false) => Poll::Ready(true),
                (false, false) => {
                    end.reader = Some(context.waker().clone());
                    Poll::Pending
                }
            }
        })
        .await
    }
}

impl Drop for SimSocket {
    fn drop(&mut self) {
        self.net.0.lock().leave(self.connection, self.side, true);
    }
}

impl Connected for SimSocket {
    type ConnectInfo = ();

    fn connect_info(&self) {}
}

impl AsyncRead for SimSocket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut state = self.net.0.lock();
        let Some(ends) = state.connections.get_mut(&self.connection) else { return Poll::Ready(Ok(())) };
        let end = &mut ends[self.side];
        if end.inbox.is_empty() && !end.ended {
            end.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        let length = end.inbox.len().min(buffer.remaining());
        buffer.put_slice(&end.inbox[..length]);
        end.inbox.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for SimSocket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let mut state = self.net.0.lock();
        let other = 1 - self.side;
        let Some(ends) = state.connections.get_mut(&self.connection) else {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        };
        if ends[self.side].ended {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if ends[other].bytes_in_flight >= BYTES_IN_FLIGHT_MAX {
            ends[self.side].writer = Some(context.waker().clone());
            return Poll::Pending;
        }
        ends[other].bytes_in_flight += bytes.len();
        state.send(self.connection, other, Packet::Data(Bytes::copy_from_slice(bytes)));
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.net.0.lock();
        state.send(self.connection, 1 - self.side, Packet::Close);
        Poll::Ready(Ok(()))
    }
}

/// The stream of accepted connections.
#[derive(Debug)]
pub(super) struct Incoming {
    net: Net,
    address: String,
}

impl Stream for Incoming {
    type Item = io::Result<SimSocket>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<io::Result<SimSocket>>> {
        let mut state = self.net.0.lock();
        let Some(listener) = state.listeners.get_mut(&self.address) else { return Poll::Ready(None) };
        match listener.waiting.pop_front() {
            Some(connection) => {
                Poll::Ready(Some(Ok(SimSocket { net: self.net.clone(), connection, side: 1 })))
            }
            None => {
                listener.waker = Some(context.waker().clone());
                Poll::Pending
            }
        }
    }
}

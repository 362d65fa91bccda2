//! A test network that can be partitioned. A partition drops traffic silently, like an unplugged cable,
//! instead of refusing connections.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use parking_lot::Mutex;
use raftsman_storage::NodeId;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;

use super::super::transport::dial::{Dial, DialError, DialFuture, Socket, TcpDial};

/// The set of isolated nodes, and the node id at each address.
#[derive(Debug)]
pub(super) struct TestNetwork {
    isolated: watch::Sender<BTreeSet<NodeId>>,
    addresses: Mutex<BTreeMap<String, NodeId>>,
}

impl TestNetwork {
    pub(super) fn new() -> Arc<TestNetwork> {
        Arc::new(TestNetwork { isolated: watch::channel(BTreeSet::new()).0, addresses: Mutex::default() })
    }

    pub(super) fn register(&self, address: &str, node: NodeId) {
        self.addresses.lock().insert(address.to_owned(), node);
    }

    pub(super) fn isolate(&self, node: NodeId) {
        self.isolated.send_if_modified(|isolated| isolated.insert(node));
    }

    pub(super) fn heal(&self) {
        self.isolated.send_modify(BTreeSet::clear);
    }

    fn is_partitioned(&self, ends: [NodeId; 2]) -> bool {
        let isolated = self.isolated.borrow();
        ends.iter().any(|end| isolated.contains(end))
    }
}

/// One node's dialer on the test network.
#[derive(Clone, Debug)]
pub(super) struct PartitionDial {
    pub(super) from: NodeId,
    pub(super) network: Arc<TestNetwork>,
}

impl Dial for PartitionDial {
    fn dial(&self, address: &str) -> DialFuture {
        let to = self.network.addresses.lock().get(address).copied();
        let (this, address) = (self.clone(), address.to_owned());
        Box::pin(async move {
            let to = to.ok_or_else(|| DialError::Refused(address.clone()))?;
            let ends = [this.from, to];
            if this.network.is_partitioned(ends) {
                let timeout = std::time::Duration::from_secs(1);
                tokio::time::sleep(timeout).await;
                return Err(DialError::Timeout { address, timeout });
            }
            let socket = TcpDial.dial(&address).await?;
            Ok(Box::new(PartitionSocket { socket, ends, network: this.network, heals: None })
                as Box<dyn Socket>)
        })
    }
}

/// A connection that drops all traffic during a partition. It is reset when the partition heals, because
/// bytes were lost.
struct PartitionSocket {
    socket: Box<dyn Socket>,
    ends: [NodeId; 2],
    network: Arc<TestNetwork>,
    heals: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

impl fmt::Debug for PartitionSocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PartitionSocket").field("ends", &self.ends).finish_non_exhaustive()
    }
}

impl PartitionSocket {
    fn poll_partition(&mut self, context: &mut Context<'_>) -> Option<Poll<io::Result<()>>> {
        if self.heals.is_none() && self.network.is_partitioned(self.ends) {
            let (mut isolated, ends) = (self.network.isolated.subscribe(), self.ends);
            self.heals = Some(Box::pin(async move {
                let healed = |isolated: &BTreeSet<NodeId>| ends.iter().all(|end| !isolated.contains(end));
                drop(isolated.wait_for(healed).await);
            }));
        }
        let heals = self.heals.as_mut()?;
        Some(heals.as_mut().poll(context).map(|()| Err(io::ErrorKind::ConnectionReset.into())))
    }
}

impl AsyncRead for PartitionSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.poll_partition(context) {
            Some(cut) => cut,
            None => Pin::new(&mut self.socket).poll_read(context, into),
        }
    }
}

impl AsyncWrite for PartitionSocket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.poll_partition(context) {
            Some(Poll::Pending) => Poll::Ready(Ok(bytes.len())),
            Some(Poll::Ready(healed)) => Poll::Ready(healed.map(|()| 0)),
            None => Pin::new(&mut self.socket).poll_write(context, bytes),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

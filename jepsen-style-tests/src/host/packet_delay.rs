//! Delays packets on kernels without netem. The router queues the packets to this process, which releases
//! them later.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use fastrand::Rng;
use nfq::{Message, Queue, Verdict};

use crate::host::system_command::run;
use crate::host::timestamps::monotonic_ns;

/// Each delay has its own queue. A process that starts meanwhile inherits the socket, which keeps the queue bound.
static NEXT_QUEUE: AtomicU16 = AtomicU16::new(0);
/// How long the loop sleeps when it is idle. It must poll, because the queue has neither a receive timeout
/// nor a file descriptor to wait on. A blocking receive would hold back due packets and miss the stop signal.
const IDLE_SLEEP: Duration = Duration::from_micros(300);

/// Each packet waits `base_ms` and up to `jitter_ms` more, so packets overtake one another.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Delay {
    pub(crate) base_ms: u64,
    pub(crate) jitter_ms: u64,
    pub(crate) seed: u64,
}

/// A packet delay that is in effect.
#[derive(Debug)]
pub(crate) struct ActiveDelay {
    stop: Arc<AtomicBool>,
    rules: Vec<Vec<String>>,
}

impl Delay {
    /// Delays all packets from and to these hosts. Call this in the router's namespace.
    ///
    /// # Errors
    /// If the host does not support this.
    pub(crate) async fn start(self, hosts: &[String]) -> anyhow::Result<ActiveDelay> {
        let mut queue = Queue::open().context("cannot open the packet queue")?;
        let number = NEXT_QUEUE.fetch_add(1, Ordering::Relaxed);
        queue.bind(number).context("cannot bind the packet queue")?;
        queue.set_nonblocking(true);
        let stop = Arc::new(AtomicBool::new(false));
        let ending = Arc::clone(&stop);
        std::thread::Builder::new().name("delay".into()).spawn(move || self.serve(queue, &ending))?;
        let mut delaying = ActiveDelay { stop, rules: Vec::new() };
        for host in hosts {
            for side in ["-i", "-o"] {
                let rule = [
                    "FORWARD",
                    side,
                    host,
                    "-j",
                    "NFQUEUE",
                    "--queue-num",
                    &number.to_string(),
                    "--queue-bypass",
                ];
                let rule: Vec<String> = rule.map(str::to_owned).into();
                change("-A", &rule).await?;
                delaying.rules.push(rule);
            }
        }
        Ok(delaying)
    }

    #[expect(clippy::disallowed_methods, reason = "a dedicated thread that polls a socket may sleep")]
    fn serve(self, mut queue: Queue, stop: &AtomicBool) {
        let mut rng = Rng::with_seed(self.seed);
        let mut held: BinaryHeap<Reverse<DelayedPacket>> = BinaryHeap::new();
        let mut number = 0;
        while !stop.load(Ordering::SeqCst) || !held.is_empty() {
            let mut busy = false;
            while let Ok(message) = queue.recv() {
                let wait_us = self.base_ms * 1000 + rng.u64(..=self.jitter_ms * 1000);
                number += 1;
                held.push(Reverse(DelayedPacket {
                    until_ns: monotonic_ns() + wait_us * 1000,
                    number,
                    message,
                }));
                busy = true;
            }
            while held.peek().is_some_and(|first| first.0.until_ns <= monotonic_ns()) {
                if let Some(Reverse(DelayedPacket { mut message, .. })) = held.pop() {
                    message.set_verdict(Verdict::Accept);
                    // If the destination no longer exists, the packet is simply lost.
                    let _ = queue.verdict(message);
                }
                busy = true;
            }
            if !busy {
                std::thread::sleep(IDLE_SLEEP);
            }
        }
    }
}

impl ActiveDelay {
    /// Stops delaying new packets. The queued packets are still delivered.
    ///
    /// # Errors
    /// If the rules cannot be removed.
    pub(crate) async fn stop(mut self) -> anyhow::Result<()> {
        for rule in std::mem::take(&mut self.rules) {
            change("-D", &rule).await?;
        }
        Ok(())
    }
}

impl Drop for ActiveDelay {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
    }
}

async fn change(how: &str, rule: &[String]) -> anyhow::Result<()> {
    let argv: Vec<&str> =
        ["iptables", "-t", "mangle", how].into_iter().chain(rule.iter().map(String::as_str)).collect();
    run(&argv).await.map(drop)
}

/// A queued packet and the time of its release.
struct DelayedPacket {
    until_ns: u64,
    number: u64,
    message: Message,
}

impl Ord for DelayedPacket {
    fn cmp(&self, other: &DelayedPacket) -> std::cmp::Ordering {
        (self.until_ns, self.number).cmp(&(other.until_ns, other.number))
    }
}

impl PartialOrd for DelayedPacket {
    fn partial_cmp(&self, other: &DelayedPacket) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for DelayedPacket {
    fn eq(&self, other: &DelayedPacket) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for DelayedPacket {}

//! Replaces `packet_delay` on systems other than Linux, which have no netfilter queue.

#![expect(dead_code, clippy::unused_async, reason = "it has the interface of the module for Linux")]

#[derive(Clone, Copy, Debug)]
pub(crate) struct Delay {
    pub(crate) base_ms: u64,
    pub(crate) jitter_ms: u64,
    pub(crate) seed: u64,
}

#[derive(Debug)]
pub(crate) struct ActiveDelay;

impl Delay {
    pub(crate) async fn start(self, _hosts: &[String]) -> anyhow::Result<ActiveDelay> {
        anyhow::bail!("delaying packets needs Linux")
    }
}

impl ActiveDelay {
    pub(crate) async fn stop(self) -> anyhow::Result<()> {
        Ok(())
    }
}

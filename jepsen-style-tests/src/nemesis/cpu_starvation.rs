//! Starves a JobTracker of CPU time, so that it keeps running but does everything late.

use anyhow::Context as _;

use super::Injection;
use crate::host::cpu_limit::CpuLimit;

/// The CPU limit, in percent of one core.
const SHARE: u32 = 10;

pub(super) async fn run(injection: &Injection) {
    let (node, label) = injection.target().await;
    let cpu = CpuLimit::of(&node.throttle);
    let begin = async {
        let pid = node.pid().await.context("the JobTracker is not running")?;
        cpu.limit(pid, SHARE)
    };
    let end = async { cpu.free() };
    let detail = format!("{label}: {SHARE} % of a core");
    injection.inject(detail, vec![node.name.clone()], begin, end).await;
}

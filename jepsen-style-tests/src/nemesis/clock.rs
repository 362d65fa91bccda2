//! Makes the wall clock of one JobTracker jump, and resets it later.

use super::Injection;
use crate::host::clock_skew::offset;

/// The possible offsets, in seconds.
const JUMPS: [i64; 6] = [1, -1, 30, -30, 3600, -3600];

pub(super) async fn run(injection: &Injection) {
    let (node, label) = injection.target().await;
    let jump = JUMPS[injection.variant(JUMPS.len())];
    let begin = async { offset(&node, jump) };
    let end = async { offset(&node, 0) };
    injection.inject(format!("{label}: {jump:+} s"), vec![node.name.clone()], begin, end).await;
}

//! Tracks the waits that have not returned, because a run that is parked by a timer does not wake up for a signal.
//!
//! A timer that is over lets the receives of other tasks go first. If it wins a `select!` instead, the run fails.

use std::time::Duration;

use tokio::task;

use super::ending::pause_while;
use crate::JobContext;

pub(super) const RACE_ADVICE: &str =
    "a run has one wait at a time, so to race a signal against a timer, use `receive` with a timeout";
/// How long the branch of a call that has ended may continue before a wait does. It can fail the job or win a race.
pub(super) const HEAD_START: Duration = Duration::from_millis(50);
/// The limit of the pause for open receives. It ends a deadlock.
const RECEIVE_PAUSE_MAX: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Waits {
    open: Vec<WaitKind>,
    timers_ended: usize,
    has_warned: bool,
    /// Whether a receive was dropped after a concurrent timer had ended.
    pub(super) has_dropped_receive: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum WaitKind {
    Timer,
    /// It has the task of its caller, or `None` for a process of a script.
    Receive(Option<task::Id>),
}

/// A wait that is listed until it is dropped.
pub(crate) struct OpenWait {
    context: JobContext,
    kind: WaitKind,
    timers_ended_before: usize,
    has_ended: bool,
}

impl Waits {
    /// Whether a job that returns now has preferred a timer to a signal, which may have arrived first.
    pub(super) fn has_receive_lost(&self) -> bool {
        self.has_dropped_receive || self.timers_ended > 0 && self.has_receive()
    }

    fn has_receive(&self) -> bool {
        self.open.iter().any(|kind| *kind != WaitKind::Timer)
    }
}

impl OpenWait {
    pub(crate) fn new(context: &JobContext, kind: WaitKind) -> OpenWait {
        let mut waits = context.stop.checkpoints.state().waits.lock();
        waits.open.push(kind);
        if waits.open.len() > 1 && !waits.has_warned {
            waits.has_warned = true;
            context.biz_logger().warn(format_args!(
                "the run has concurrent waits; {RACE_ADVICE}; to race two signals, give them one name"
            ));
        }
        OpenWait { context: context.clone(), kind, timers_ended_before: waits.timers_ended, has_ended: false }
    }

    pub(super) async fn end(mut self) {
        self.has_ended = true;
        if self.kind == WaitKind::Timer {
            let waits = &self.context.stop.checkpoints.state().waits;
            let own = [WaitKind::Timer, WaitKind::Receive(task::try_id())];
            let has_other_receive = || waits.lock().open.iter().any(|kind| !own.contains(kind));
            if has_other_receive() {
                pause_while(has_other_receive, RECEIVE_PAUSE_MAX).await;
                tokio::time::sleep(HEAD_START).await;
            }
            waits.lock().timers_ended += 1;
        }
    }
}

impl Drop for OpenWait {
    fn drop(&mut self) {
        let mut waits = self.context.stop.checkpoints.state().waits.lock();
        if let Some(index) = waits.open.iter().position(|kind| *kind == self.kind) {
            waits.open.swap_remove(index);
        }
        if self.kind != WaitKind::Timer && !self.has_ended && waits.timers_ended > self.timers_ended_before {
            waits.has_dropped_receive = true;
        }
    }
}

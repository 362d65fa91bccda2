//! Runs a wait, a receive or a snooze until it is over or has parked the run. `wait_order` orders concurrent ones.

use std::time::Duration;

use parking_lot::MutexGuard;
use pb::CheckpointKind as Kind;
use pb::write_checkpoint_request::Operation;
use raftsman_protocol::{duration, pb};

use super::calls::{describe, in_background, request};
use super::ending::{TICK, pause_while};
use super::receive_any::signals_problem;
use super::wait_order::{HEAD_START, WaitOrder};
use super::{OnceScope, Purpose, SignalTimeout};
use crate::{JobContext, JobResult};

const IDLE_WARNING: &str = "the run parks for its remaining waits; if they have lost a race, cancel them, or do the later work in `once`";
/// How long a wait pauses for one concurrent `once`. The limit ends a deadlock.
const ONCE_PAUSE_MAX: Duration = Duration::from_secs(600);
/// A job without a checkpoint call for this long, or for a quarter of its timeout, needs its remaining waits.
const IDLE_TIME: Duration = Duration::from_secs(5);

/// A wait that is listed until it is dropped.
pub(crate) struct OpenWait {
    context: JobContext,
    name: String,
    operation: Operation,
    timers_ended_before: usize,
    has_ended: bool,
}

impl OpenWait {
    pub(crate) fn new(context: &JobContext, name: &str, operation: Operation) -> OpenWait {
        let mut order = context.stop.checkpoints.state().waits.lock();
        order.open.push((name.into(), operation.clone()));
        order.note_activity(TICK);
        let timers_ended_before = order.timers_ended;
        OpenWait {
            context: context.clone(),
            name: name.into(),
            operation,
            timers_ended_before,
            has_ended: false,
        }
    }

    pub(crate) fn receive(
        context: &JobContext,
        name: &str,
        signal: String,
        timeout: Option<Duration>,
    ) -> OpenWait {
        let timeout = timeout.map(|timeout| duration(timeout.into()));
        OpenWait::new(context, name, Operation::Receive(pb::ReceiveSignal { signal, timeout }))
    }

    /// Fails the run if the list of signals is invalid.
    pub(crate) fn receive_any(
        context: &JobContext,
        name: &str,
        signals: Vec<String>,
        timeout: Option<Duration>,
    ) -> JobResult<OpenWait> {
        if let Some(problem) = signals_problem(&signals) {
            return Err(context.checkpoints().reject(format!("checkpoint {name:?}: {problem}")));
        }
        let first = signals[0].clone();
        // The signals are listed first, so that no concurrent request has the lead alone.
        context.checkpoints().state.waits.lock().choices.insert(name.into(), signals);
        Ok(OpenWait::receive(context, name, first, timeout))
    }

    /// Gives concurrent waits this long to begin.
    #[cfg(feature = "cli")]
    pub(crate) fn delay_request(&self, delay: Duration) {
        self.order().note_activity(delay);
    }

    /// Whether a concurrent wait has ended before this one.
    pub(crate) fn is_preceded(&self) -> bool {
        self.context.checkpoints().is_preceded(&self.name)
    }

    /// Returns the checkpoint that has ended the wait.
    pub(crate) async fn finish(&mut self) -> JobResult<pb::Checkpoint> {
        let ended = self.finish_or_park().await?;
        self.has_ended = true;
        self.order().note_return(&self.name);
        match &self.operation {
            Operation::Receive(receive) if ended.timed_out => {
                let signals = self.order().choices.get(&self.name).map(|signals| signals.join(" or "));
                let signal = signals.unwrap_or_else(|| receive.signal.clone());
                return Err(SignalTimeout { name: self.name.clone(), signal }.into());
            }
            Operation::Receive(_) => {}
            _ => self.order().timers_ended += 1,
        }
        Ok(ended)
    }

    async fn finish_or_park(&self) -> JobResult<pb::Checkpoint> {
        let checkpoints = self.context.checkpoints();
        OnceScope::current_name().map_or(Ok(()), |once| Err(self.reject(&once)))?;
        match self.operation {
            Operation::Snooze(_) => {}
            Operation::Receive(_) => {
                // The first claim reads the stored checkpoints, on which the other members depend.
                checkpoints.claim(&self.name, Kind::Signal).await?;
                let members = self.order().members(&self.name, &self.operation);
                for (name, _) in &members[1..] {
                    checkpoints.claim(name, Kind::Signal).await?;
                }
            }
            _ => _ = checkpoints.claim(&self.name, Kind::Wait).await?,
        }
        loop {
            checkpoints.state.check()?;
            let has_turn = self.order().has_turn(&self.name, self.idle_time());
            let ended = self.order().outcome(&self.name).cloned();
            if let Some(ended) = ended.filter(|_| has_turn) {
                return Ok(ended);
            }
            checkpoints.check_job_is_running()?;
            if self.is_preceded() {
                checkpoints.check_can_start(Purpose::Progress)?;
            }
            if !matches!(self.operation, Operation::Snooze(_)) {
                checkpoints.check_was_not_told()?;
            }
            self.pause_for_once().await?;
            if !(has_turn && self.send_if_due().await?) {
                tokio::time::sleep(TICK).await;
            }
        }
    }

    /// A parked run could not store the result of a running `once`.
    async fn pause_for_once(&self) -> JobResult {
        let names = &self.context.checkpoints().state.names;
        let Some(once) = names.lock().running_once() else { return Ok(()) };
        // The winner of a race may work for any length of time.
        if !self.is_preceded() && !pause_while(|| names.lock().is_running(&once), ONCE_PAUSE_MAX).await {
            return Err(self.reject(&once));
        }
        self.order().note_activity(HEAD_START);
        Ok(())
    }

    /// Sends all pending waits or the level check that precedes them, and returns whether it did.
    async fn send_if_due(&self) -> JobResult<bool> {
        if !self.order().is_request_due(self.idle_time()) {
            return Ok(false);
        }
        in_background(Box::pin(send_pending(self.context.clone(), self.idle_time()))).await
    }

    fn idle_time(&self) -> Duration {
        let timeout = self.context.push.run_timeout.and_then(|timeout| Duration::try_from(timeout).ok());
        timeout.map_or(IDLE_TIME, |timeout| IDLE_TIME.min(timeout / 4))
    }

    fn reject(&self, once: &str) -> anyhow::Error {
        self.context.checkpoints().reject_wait(&describe(&self.name, &self.operation), once)
    }

    fn order(&self) -> MutexGuard<'_, WaitOrder> {
        self.context.stop.checkpoints.state().waits.lock()
    }
}

impl Drop for OpenWait {
    fn drop(&mut self) {
        let mut order = self.order();
        if let Some(index) =
            order.open.iter().position(|(name, operation)| *name == self.name && *operation == self.operation)
        {
            order.open.remove(index);
        }
        if !self.has_ended
            && order.timers_ended > self.timers_ended_before
            && order.is_uncompared_receive(&self.name, &self.operation)
        {
            order.has_dropped_receive = true;
        }
        order.choices.remove(&self.name);
    }
}

async fn send_pending(context: JobContext, idle_time: Duration) -> JobResult<bool> {
    let checkpoints = context.checkpoints();
    let order = || checkpoints.state.waits.lock();
    let is_due = || order().is_request_due(idle_time);
    // The lock is fair, so queueing behind a call that is not being polled would block every later call.
    let Ok(_turn) = checkpoints.state.turn.try_write() else { return Ok(false) };
    checkpoints.store_dropped_results().await?;
    checkpoints.check_job_is_running()?;
    checkpoints.state.check()?;
    let has_once = checkpoints.state.names.lock().running_once().is_some();
    let (pending, are_preceded) = {
        let order = order();
        (order.pending(), order.are_pending_preceded())
    };
    let Some(((name, operation), others)) = pending.split_first().filter(|_| !has_once && is_due()) else {
        return Ok(false);
    };
    let keep_running = are_preceded && !order().may_park(idle_time);
    if are_preceded && !keep_running {
        context.biz_logger().warn(IDLE_WARNING);
    }
    let concurrent_waits = others.iter().map(|(name, operation)| request(name, operation.clone())).collect();
    let all =
        pb::WriteCheckpointRequest { concurrent_waits, keep_running, ..request(name, operation.clone()) };
    let response = checkpoints.send(&describe(name, operation), all).await?;
    order().record(&pending, response);
    Ok(true)
}

//! Receives the first of several signals.
//!
//! Each signal is an ordinary `receive` checkpoint, called a member, and all members are sent as concurrent waits. The lead
//! member has the name of the call and its timeout. The others are called `NAME:SIGNAL`. A pending member takes a signal or
//! parks the run only while it is in a request, so the losers are closed by never sending them again.

use std::collections::BTreeSet;
use std::marker::PhantomData;
use std::pin::Pin;
use std::time::Duration;

use raftsman_domain::checkpoint::name_problem;
use serde::de::DeserializeOwned;

use super::OpenWait;
use crate::{JobContext, JobResult};

/// A wait for the first of several signals, whose payload is a `T`. See [`JobContext::receive_any`].
#[derive(Debug)]
#[must_use = "no signal is received until this is awaited"]
pub struct ReceiveAny<T> {
    context: JobContext,
    signals: Vec<String>,
    name: Option<String>,
    timeout: Option<Duration>,
    payload: PhantomData<fn() -> T>,
}

/// The signal that [`JobContext::receive_any`] has received.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Received<T> {
    /// The signal's name.
    pub signal: String,
    /// The signal's decoded payload.
    pub payload: T,
}

impl<T> ReceiveAny<T> {
    pub(super) fn new(context: JobContext, signals: Vec<String>) -> ReceiveAny<T> {
        ReceiveAny { context, signals, name: None, timeout: None, payload: PhantomData }
    }

    /// Names the checkpoint that stores the outcome. A loop needs a new name each time. Default: the signals' names, sorted
    /// and joined by `+`.
    pub fn name(self, name: impl Into<String>) -> ReceiveAny<T> {
        ReceiveAny { name: Some(name.into()), ..self }
    }

    /// Returns a [`SignalTimeout`](crate::SignalTimeout) if none of the signals has arrived this long after the run's first
    /// call. Default: 366 days.
    pub fn timeout(self, timeout: Duration) -> ReceiveAny<T> {
        ReceiveAny { timeout: Some(timeout), ..self }
    }
}

impl<T: DeserializeOwned + 'static> IntoFuture for ReceiveAny<T> {
    type Output = JobResult<Received<T>>;
    type IntoFuture = Pin<Box<dyn Future<Output = JobResult<Received<T>>> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        let name = self.name.unwrap_or_else(|| name_of_signals(&self.signals));
        let context = self.context;
        // A `select!` may drop the future without ever polling it.
        let open = OpenWait::receive_any(&context, &name, self.signals, self.timeout);
        Box::pin(async move {
            let winner = open?.finish().await?;
            Ok(Received { payload: context.decode_checkpoint(&name, &winner.value)?, signal: winner.signal })
        })
    }
}

/// Returns the default name of the call that receives the first of these signals.
pub(crate) fn name_of_signals(signals: &[String]) -> String {
    let mut sorted = signals.to_vec();
    sorted.sort();
    sorted.join("+")
}

/// Returns the name of a member other than the lead.
pub(super) fn member_name(name: &str, signal: &str) -> String {
    format!("{name}:{signal}")
}

/// Describes a mistake in the list of signals.
pub(super) fn signals_problem(signals: &[String]) -> Option<String> {
    let mut seen = BTreeSet::new();
    for signal in signals {
        if let Some(problem) = name_problem(signal) {
            return Some(format!("the signal name {signal:?} {problem}"));
        }
        if !seen.insert(signal) {
            return Some(format!("the signal {signal:?} is listed twice"));
        }
    }
    signals.is_empty().then(|| "receive_any needs at least one signal".into())
}

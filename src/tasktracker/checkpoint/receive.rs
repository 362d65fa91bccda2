//! The builder for receiving a signal, and the error for its timeout.

use std::marker::PhantomData;
use std::pin::Pin;
use std::time::Duration;

use serde::de::DeserializeOwned;

use super::OpenWait;
use crate::{JobContext, JobResult};

/// A wait for a signal whose payload is a `T`. See [`JobContext::receive`].
#[derive(Debug)]
#[must_use = "the signal is not received until this is awaited"]
pub struct Receive<T> {
    context: JobContext,
    signal: String,
    name: Option<String>,
    timeout: Option<Duration>,
    payload: PhantomData<fn() -> T>,
}

/// No signal arrived in time. Detect it with `error.is::<SignalTimeout>()`. If the runner returns it, the run fails
/// permanently, because every later execution would get the same error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("checkpoint {name:?} timed out while waiting for the signal {signal:?}")]
#[non_exhaustive]
pub struct SignalTimeout {
    /// The checkpoint's name.
    pub name: String,
    /// The signal's name. The names of several signals are joined by ` or `.
    pub signal: String,
}

impl<T> Receive<T> {
    pub(super) fn new(context: JobContext, signal: String) -> Receive<T> {
        Receive { context, signal, name: None, timeout: None, payload: PhantomData }
    }

    /// Names the checkpoint that stores the payload. A loop needs a new name each time. Default: the signal's name.
    pub fn name(self, name: impl Into<String>) -> Receive<T> {
        Receive { name: Some(name.into()), ..self }
    }

    /// Returns a [`SignalTimeout`] if no signal has arrived this long after the run's first call. Default: 366 days.
    pub fn timeout(self, timeout: Duration) -> Receive<T> {
        Receive { timeout: Some(timeout), ..self }
    }
}

impl<T: DeserializeOwned + 'static> IntoFuture for Receive<T> {
    type Output = JobResult<T>;
    type IntoFuture = Pin<Box<dyn Future<Output = JobResult<T>> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        let name = self.name.unwrap_or_else(|| self.signal.clone());
        let context = self.context;
        // A `select!` may drop the future without ever polling it.
        let mut open = OpenWait::receive(&context, &name, self.signal, self.timeout);
        Box::pin(async move {
            let received = open.finish().await?;
            context.decode_checkpoint(&name, &received.value)
        })
    }
}

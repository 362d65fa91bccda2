//! Waits for a condition by polling, with a pause between polls and a deadline.
//!
//! A description completes the sentence "timed out waiting for ...", such as "a leader" or "the job to finish".
//! The functions panic at the deadline. [`Wait`] returns an error instead, and accepts other limits.
//! Asynchronous waits use tokio's clock, so they take no real time when that clock is paused.

use std::fmt::{self, Debug, Display};
use std::panic::Location;
use std::time::{Duration, Instant};

/// The default deadline. It is far longer than any wait takes with an unoptimised build on a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(120);
/// Pauses double from the first value to the second, so that short waits end promptly and long ones are cheap.
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// Blocks until `poll` returns `true`, `Some` or `Ok`, and returns the value.
#[track_caller]
pub fn until<C: Condition>(description: &str, poll: impl FnMut() -> C) -> C::Value {
    or_panic(Wait::new(description).until(poll), Location::caller())
}

/// Waits until `poll` returns `true`, `Some` or `Ok`, and returns the value.
#[track_caller]
pub fn until_async<C: Condition>(
    description: &str,
    poll: impl AsyncFnMut() -> C,
) -> impl Future<Output = C::Value> {
    let caller = Location::caller();
    async move { or_panic(Wait::new(description).until_async(poll).await, caller) }
}

/// Awaits one future under the default deadline.
#[track_caller]
pub fn within<T>(description: &str, future: impl Future<Output = T>) -> impl Future<Output = T> {
    let caller = Location::caller();
    // Without the box, each enclosing future would hold another copy of this one on the stack.
    let future = Box::pin(future);
    async move { or_panic(Wait::new(description).within(future).await, caller) }
}

/// A wait with its own limits, which returns an error at the deadline.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Wait<'a> {
    description: &'a str,
    timeout: Duration,
    pause_max: Duration,
}

impl<'a> Wait<'a> {
    pub fn new(description: &'a str) -> Wait<'a> {
        Wait { description, timeout: TIMEOUT, pause_max: PAUSE_MAX }
    }

    /// Replaces [`TIMEOUT`].
    pub fn timeout(self, timeout: Duration) -> Wait<'a> {
        Wait { timeout, ..self }
    }

    /// Sets the longest pause between polls. The default is 100 ms and the minimum is 1 ms.
    pub fn pause_max(self, pause_max: Duration) -> Wait<'a> {
        Wait { pause_max: pause_max.max(PAUSE_MIN), ..self }
    }

    /// Like [`until`]. It polls at least once, and it cannot interrupt a poll that blocks.
    #[expect(clippy::disallowed_methods, reason = "this is the shared wait, and it runs in real time")]
    pub fn until<C: Condition>(self, mut poll: impl FnMut() -> C) -> Result<C::Value, TimedOut> {
        let started = Instant::now();
        let mut pause = PAUSE_MIN;
        loop {
            match poll().into_result() {
                Ok(value) => return Ok(value),
                Err(last_error) if started.elapsed() >= self.timeout => return Err(self.error(last_error)),
                Err(_) => std::thread::sleep(pause),
            }
            pause = self.pause_max.min(pause * 2);
        }
    }

    /// Like [`until_async`]. The deadline also cancels a poll that is still pending.
    pub async fn until_async<C: Condition>(
        self,
        mut poll: impl AsyncFnMut() -> C,
    ) -> Result<C::Value, TimedOut> {
        let mut last_error = None;
        let polling = Box::pin(async {
            let mut pause = PAUSE_MIN;
            loop {
                match poll().await.into_result() {
                    Ok(value) => return value,
                    Err(error) => last_error = error,
                }
                tokio::time::sleep(pause).await;
                pause = self.pause_max.min(pause * 2);
            }
        });
        let result = tokio::time::timeout(self.timeout, polling).await;
        result.map_err(|_| self.error(last_error))
    }

    /// Like [`within`].
    pub async fn within<T>(self, future: impl Future<Output = T>) -> Result<T, TimedOut> {
        tokio::time::timeout(self.timeout, future).await.map_err(|_| self.error(None))
    }

    fn error(self, last_error: Option<String>) -> TimedOut {
        let detail = last_error.map(|error| format!("; the last poll returned {error}")).unwrap_or_default();
        TimedOut(format!("timed out after {:?} waiting for {}{detail}", self.timeout, self.description))
    }
}

/// The result of one poll: a `bool`, an `Option`, or a `Result` whose last error is reported at the deadline.
pub trait Condition {
    type Value;

    /// Returns the value if the condition holds, and otherwise the reason, if there is one.
    fn into_result(self) -> Result<Self::Value, Option<String>>;
}

impl Condition for bool {
    type Value = ();

    fn into_result(self) -> Result<(), Option<String>> {
        self.then_some(()).ok_or(None)
    }
}

impl<T> Condition for Option<T> {
    type Value = T;

    fn into_result(self) -> Result<T, Option<String>> {
        self.ok_or(None)
    }
}

impl<T, E: Debug> Condition for Result<T, E> {
    type Value = T;

    fn into_result(self) -> Result<T, Option<String>> {
        self.map_err(|error| Some(format!("{error:?}")))
    }
}

/// A wait reached its deadline.
#[derive(Debug)]
pub struct TimedOut(String);

impl Display for TimedOut {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl std::error::Error for TimedOut {}

fn or_panic<T>(result: Result<T, TimedOut>, caller: &Location<'_>) -> T {
    match result {
        Ok(value) => value,
        Err(error) => panic!("{caller}: {error}"),
    }
}

//! Retries a call until it succeeds or its deadline passes. Each attempt sends the same request, over another
//! connection or to a new leader if necessary, so the call must be idempotent.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Response, Status};

use super::ClientError;
use crate::link::{Backoff, Line, Link, Target, View};
use crate::wire::{Certainty, Fault, Reason, is_connection_lost, pb};

/// The gRPC channel for one call. It passes the call's deadline to the JobTracker.
pub type Via = InterceptedService<Line, UntilDeadline>;

/// An interceptor that sets each request's gRPC timeout to the time remaining until the deadline.
#[derive(Clone, Copy, Debug)]
pub struct UntilDeadline(Instant);

impl Interceptor for UntilDeadline {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        request.set_timeout(self.0.saturating_duration_since(Instant::now()));
        Ok(request)
    }
}

fn via(target: &Target, deadline: Instant) -> Via {
    InterceptedService::new(target.channel.clone(), UntilDeadline(deadline))
}

/// The JobTracker that a call is sent to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Whom {
    Leader,
    /// The first configured JobTracker that is connected, for reads of its local state.
    Asked,
}

impl Whom {
    /// Routes a stale read to the configured JobTracker and any other read to the leader.
    pub(super) fn of(consistency: i32) -> Whom {
        if consistency == i32::from(pb::Consistency::Stale) { Whom::Asked } else { Whom::Leader }
    }
}

#[derive(Debug)]
pub(super) struct Caller {
    pub(super) link: Link,
    /// The time limit of a call, including retries.
    pub(super) patience: Duration,
}

impl Caller {
    pub(super) fn deadline(&self) -> Instant {
        Instant::now() + self.patience
    }

    /// Retries `call` at the leader until it succeeds, fails permanently or reaches `deadline`.
    ///
    /// # Errors
    /// The variant shows whether any attempt may have been applied.
    pub(super) async fn call<T, Calling>(
        &self,
        deadline: Instant,
        call: impl FnMut(Via) -> Calling,
    ) -> Result<T, ClientError>
    where
        Calling: Future<Output = Result<Response<T>, Status>>,
    {
        self.call_for(Whom::Leader, deadline, call).await
    }

    pub(super) async fn call_for<T, Calling>(
        &self,
        whom: Whom,
        deadline: Instant,
        call: impl FnMut(Via) -> Calling,
    ) -> Result<T, ClientError>
    where
        Calling: Future<Output = Result<Response<T>, Status>>,
    {
        self.call_until(whom, deadline, None, call).await
    }

    /// Like `call_for`, but an error with the reason `gives_up_on` is returned without a retry.
    pub(super) async fn call_until<T, Calling>(
        &self,
        whom: Whom,
        deadline: Instant,
        gives_up_on: Option<Reason>,
        call: impl FnMut(Via) -> Calling,
    ) -> Result<T, ClientError>
    where
        Calling: Future<Output = Result<Response<T>, Status>>,
    {
        self.call_unless(whom, deadline, |error| gives_up_on.is_some() && error.reason() == gives_up_on, call)
            .await
    }

    /// Like `call_for`, but `gives_up` selects retryable errors that are returned without a retry.
    pub(super) async fn call_unless<T, Calling>(
        &self,
        whom: Whom,
        deadline: Instant,
        gives_up: impl Fn(&ClientError) -> bool,
        mut call: impl FnMut(Via) -> Calling,
    ) -> Result<T, ClientError>
    where
        Calling: Future<Output = Result<Response<T>, Status>>,
    {
        let mut backoff = Backoff::seeded(fastrand::u64(..));
        let mut maybe_done = false;
        loop {
            let fault = match timeout_at(deadline, self.target(whom)).await {
                Ok(target) => match self.attempt(&target, deadline, call(via(&target, deadline))).await {
                    Ok(answer) => return Ok(answer),
                    Err(fault) => fault,
                },
                Err(_) => self.nobody(),
            };
            if !fault.reason.is_retryable() {
                return Err(refused(fault, maybe_done));
            }
            maybe_done |= fault.certainty == Certainty::Unknown;
            let pause = fault.retry_after.unwrap_or_else(|| backoff.next_delay());
            let error = if maybe_done { ClientError::Unknown(fault) } else { ClientError::NotDone(fault) };
            if Instant::now() + pause >= deadline || gives_up(&error) {
                return Err(error);
            }
            self.pause(pause).await;
        }
    }

    async fn target(&self, whom: Whom) -> Target {
        match whom {
            Whom::Leader => self.link.target().await,
            Whom::Asked => self.link.asked().await,
        }
    }

    async fn attempt<T>(
        &self,
        target: &Target,
        deadline: Instant,
        calling: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, Fault> {
        let answered = tokio::select! {
            answered = timeout_at(deadline, async { target.hear(calling).await? }) => answered,
            // A follower forwards the call to the current leader, so only a call sent to the leader is
            // abandoned.
            () = self.another_leads(target), if target.leads => {
                // The old leader may only be paused, and may still apply the request.
                return Err(Fault::unknown(Reason::OutcomeUnknown, "the leader changed"));
            }
        };
        match answered {
            Ok(Ok(response)) => Ok(response.into_inner()),
            Ok(Err(status)) => {
                if is_connection_lost(&status) {
                    self.link.broken(target);
                }
                Err(status.into())
            }
            Err(_) => {
                Err(Fault::unknown(Reason::DeadlineExceeded, format!("no response within {:?}", self.patience)))
            }
        }
    }

    /// Completes when a leader other than `current` is directly reachable.
    pub(super) async fn another_leads(&self, asked: &Target) {
        let other =
            |view: &View| view.target.as_ref().is_some_and(|target| target.leads && !target.is_same(asked));
        // This cannot fail, because `self` owns the connection and therefore the sender.
        let _ = self.link.watch().wait_for(other).await;
    }

    /// Sleeps for `pause`, or until the leader or the connection changes.
    pub(super) async fn pause(&self, pause: Duration) {
        let mut view = self.link.watch();
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            _ = view.changed() => {}
        }
    }

    pub(super) fn nobody(&self) -> Fault {
        let addresses: Vec<String> = self.link.addresses().iter().map(ToString::to_string).collect();
        let message = format!("no JobTracker is reachable at {}", addresses.join(", "));
        Fault::not_applied(Reason::NoJobTracker, message)
    }
}

/// Converts a permanent error. The outcome is unknown if the rejection does not rule out that an earlier
/// attempt was applied, as when the cluster has purged the sequence number.
fn refused(fault: Fault, maybe_done: bool) -> ClientError {
    let maybe_done = maybe_done || fault.certainty == Certainty::Unknown;
    let says_nothing = matches!(fault.reason, Reason::ClientUnknown | Reason::Internal);
    if fault.reason == Reason::SequenceForgotten || (says_nothing && maybe_done) {
        ClientError::Unknown(fault)
    } else {
        ClientError::Refused(fault)
    }
}

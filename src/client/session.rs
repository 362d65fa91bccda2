//! The client session. It is opened by the first mutating call and gives each such call a sequence number,
//! which lets the cluster deduplicate retries.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use pb::job_service_client::JobServiceClient;
use raftsman_connection::Backoff;
use raftsman_domain::Identity;
use raftsman_protocol::{Reason, pb};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};
use tonic::{Response, Status};

use super::ClientError;
use super::retry::{ATTEMPT_TIME_MIN, CallChannel, RetryingCaller, Route};

/// The maximum number of calls in flight, even if the cluster's window is larger. Further calls would only
/// queue at the server.
const IN_FLIGHT_MAX: u32 = 64;
/// How many times one call may open a new client session.
const REOPENS_MAX: u32 = 2;

#[derive(Debug)]
pub(super) struct Sequences {
    identity: Identity,
    /// The lock is held while a session is being opened, so that concurrent calls share one session.
    session: tokio::sync::Mutex<Option<Arc<Session>>>,
}

#[derive(Debug)]
struct Session {
    client_id: String,
    window: Arc<Semaphore>,
    /// The last sequence number that was assigned.
    last: AtomicU64,
}

/// A sequence number for one mutating call. It occupies a slot in the session's window until it is dropped.
#[derive(Debug)]
pub(super) struct Ticket {
    session: Arc<Session>,
    sequence: u64,
    _permit: OwnedSemaphorePermit,
}

impl Sequences {
    pub(super) fn identity(&self) -> &Identity {
        &self.identity
    }

    pub(super) fn new(identity: Identity) -> Sequences {
        Sequences { identity, session: tokio::sync::Mutex::new(None) }
    }

    pub(super) async fn take(
        &self,
        caller: &RetryingCaller,
        deadline: Instant,
    ) -> Result<Ticket, ClientError> {
        self.take_after_busy(caller, deadline, None).await
    }

    /// Reuses the sequence number that was `rejected` with BUSY, unless other calls have moved too far past it.
    async fn take_after_busy(
        &self,
        caller: &RetryingCaller,
        deadline: Instant,
        rejected: Option<&pb::Idempotency>,
    ) -> Result<Ticket, ClientError> {
        let session = self.session(caller, deadline).await?;
        let permits = timeout_at(deadline, Arc::clone(&session.window).acquire_owned()).await;
        let permits = permits
            .map_err(|_| ClientError::NotDone(caller.unsent_error()))?
            .expect("the window is never closed");
        let is_recent = |key: &&pb::Idempotency| {
            key.client_id == session.client_id
                && session.last.load(Ordering::Relaxed) < key.sequence + u64::from(IN_FLIGHT_MAX)
        };
        let sequence = match rejected.filter(is_recent) {
            Some(key) => key.sequence,
            None => session.last.fetch_add(1, Ordering::Relaxed) + 1,
        };
        Ok(Ticket { session, sequence, _permit: permits })
    }

    /// Discards a session that the cluster no longer has, so that the next call opens a new one.
    pub(super) async fn discard_session(&self, client_id: &str) {
        let mut session = self.session.lock().await;
        if session.as_ref().is_some_and(|session| session.client_id == client_id) {
            *session = None;
        }
    }

    async fn session(&self, caller: &RetryingCaller, deadline: Instant) -> Result<Arc<Session>, ClientError> {
        let session = timeout_at(deadline, self.session.lock()).await;
        let mut session = session.map_err(|_| ClientError::NotDone(caller.unsent_error()))?;
        if let Some(session) = &*session {
            return Ok(Arc::clone(session));
        }
        let opened = self.open(caller, deadline).await?;
        Ok(Arc::clone(session.insert(opened)))
    }

    async fn open(&self, caller: &RetryingCaller, deadline: Instant) -> Result<Arc<Session>, ClientError> {
        let request = pb::OpenClientRequest {
            identity: self.identity.as_str().into(),
            start_number: fastrand::u64(1..),
        };
        let open = |via| {
            let request = request.clone();
            async move { JobServiceClient::new(via).open_client(request).await }
        };
        // An extra session is harmless, and the caller's request has not been sent yet, so the outcome is not
        // unknown.
        let opened = caller.call(deadline, open).await.map_err(|error| match error {
            ClientError::Unknown(rpc_error) => ClientError::NotDone(rpc_error),
            other => other,
        })?;
        let permits =
            usize::try_from(opened.window.clamp(1, IN_FLIGHT_MAX)).expect("the window is clamped to 64");
        let (client_id, window) = (opened.client_id, Arc::new(Semaphore::new(permits)));
        Ok(Arc::new(Session { client_id, window, last: AtomicU64::new(0) }))
    }
}

impl Ticket {
    pub(super) fn idempotency(&self) -> pb::Idempotency {
        pb::Idempotency {
            client_id: self.session.client_id.clone(),
            sequence: self.sequence,
            request_id: String::new(),
        }
    }
}

/// Makes a mutating call with its own sequence number, and opens a new client session if the current one has
/// expired. Also returns the idempotency key, if one was assigned.
///
/// A call that was rejected with BUSY and definitely not applied releases its ticket while it waits, so that it
/// does not block other calls. It takes a new sequence number only if those calls could push its old one out of
/// the cluster's deduplication window.
pub(super) async fn mutate<T, Calling>(
    caller: &RetryingCaller,
    sequences: &Sequences,
    (route, deadline): (Route, Instant),
    call: impl Fn(CallChannel, Option<pb::Idempotency>) -> Calling,
) -> (Result<T, ClientError>, Option<pb::Idempotency>)
where
    Calling: Future<Output = Result<Response<T>, Status>>,
{
    let mut backoff = Backoff::seeded(fastrand::u64(..));
    let mut rejected = None;
    loop {
        let (result, key) =
            mutate_unless_busy(caller, sequences, (route, deadline), rejected.as_ref(), &call).await;
        let pause = match &result {
            Err(ClientError::NotDone(rpc_error)) if rpc_error.reason == Reason::Busy => {
                rpc_error.retry_after.unwrap_or_else(|| backoff.next_delay())
            }
            _ => return (result, key),
        };
        if Instant::now() + pause + ATTEMPT_TIME_MIN >= deadline {
            return (result, key);
        }
        rejected = key;
        caller.pause(pause).await;
    }
}

/// Whether the cluster rejected a call with BUSY and definitely did not apply it.
pub(super) fn is_busy(error: &ClientError) -> bool {
    matches!(error, ClientError::NotDone(rpc_error) if rpc_error.reason == Reason::Busy)
}

/// Like [`mutate`], but returns at once if the error [`is_busy`]. `rejected` is the key of an earlier try.
pub(super) async fn mutate_unless_busy<T, Calling>(
    caller: &RetryingCaller,
    sequences: &Sequences,
    (route, deadline): (Route, Instant),
    rejected: Option<&pb::Idempotency>,
    call: impl Fn(CallChannel, Option<pb::Idempotency>) -> Calling,
) -> (Result<T, ClientError>, Option<pb::Idempotency>)
where
    Calling: Future<Output = Result<Response<T>, Status>>,
{
    let mut reopens = 0;
    loop {
        let ticket = match sequences.take_after_busy(caller, deadline, rejected).await {
            Ok(ticket) => ticket,
            Err(error) => return (Err(error), None),
        };
        let key = ticket.idempotency();
        let result = caller.call_unless(route, deadline, is_busy, |via| call(via, Some(key.clone()))).await;
        match result {
            Err(ClientError::Refused(rpc_error))
                if rpc_error.reason == Reason::ClientUnknown && reopens < REOPENS_MAX =>
            {
                reopens += 1;
                sequences.discard_session(&key.client_id).await;
            }
            result => return (result, Some(key)),
        }
    }
}

//! The TaskTracker's end of the socket, which passes a script's requests to its job context.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use parking_lot::Mutex;
use raftsman_domain::Timestamp;
use raftsman_protocol::pb::write_checkpoint_request::Operation;
use raftsman_protocol::{duration, pb, timestamp};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::{UnixListener, UnixStream};

use super::{Connection, OnceEnd, Request, socket_path};
use crate::checkpoint::{Once, OpenWait, Purpose};
use crate::{JobContext, JobResult, SignalTimeout};

/// The most concurrent commands of one script. Each takes a file descriptor, and further ones wait in the backlog.
const CONNECTIONS_MAX: usize = 256;
/// How long a wait gives the processes of concurrent waits to start.
const WAIT_DELAY: Duration = Duration::from_millis(250);
const CALLER_LOST: &str =
    "`raftsman checkpoint` was killed or sent an unknown request, so the script was stopped";

#[derive(Debug)]
pub(crate) struct CheckpointServer {
    /// `None` if the temporary directory is unusable, which affects only scripts that use checkpoints.
    listener: Option<UnixListener>,
    /// The processes whose calls have not ended.
    callers: Mutex<BTreeSet<i32>>,
}

/// The reason why a script must be killed.
#[derive(Debug)]
pub(crate) struct Halted {
    pub(crate) error: anyhow::Error,
    /// The command waits for its response as long as this is open.
    _caller: Option<Connection>,
}

/// The script has killed a wait that had lost a race, which is no reason to stop it.
#[derive(Debug, thiserror::Error)]
#[error("the wait was cancelled")]
struct WaitCancelled;

impl CheckpointServer {
    pub(crate) fn listen(directory: &str) -> CheckpointServer {
        let listener = socket_path(directory).and_then(|(path, _directory)| UnixListener::bind(path)).ok();
        CheckpointServer { listener, callers: Mutex::default() }
    }

    pub(crate) fn has_open_call(&self, pid: i32) -> bool {
        self.callers.lock().contains(&pid)
    }

    /// Serves requests until the script must not continue. Its running `once` commands may finish first.
    ///
    /// Also returns the other open calls, whose commands report a lost TaskTracker if they outlive this value.
    pub(crate) async fn serve(&self, context: &JobContext) -> (Halted, impl Sized) {
        let Some(listener) = &self.listener else { return std::future::pending().await };
        let mut calls = FuturesUnordered::new();
        loop {
            tokio::select! {
                accepted = listener.accept(), if calls.len() < CONNECTIONS_MAX => match accepted {
                    Ok((stream, _)) => calls.push(Box::pin(self.serve_caller(stream, context))),
                    Err(error) => return (cannot_accept(&error), calls),
                },
                Some(served) = calls.next() => if let Some(halted) = served {
                    return (halted, calls);
                },
            }
        }
    }

    async fn serve_caller(&self, stream: UnixStream, context: &JobContext) -> Option<Halted> {
        let pid = stream.peer_cred().ok().and_then(|peer| peer.pid());
        self.callers.lock().extend(pid);
        let halted = serve_connection(stream, context).await;
        self.callers.lock().retain(|caller| Some(*caller) != pid);
        halted
    }
}

fn cannot_accept(error: &io::Error) -> Halted {
    Halted { error: anyhow!("cannot accept a connection from `raftsman checkpoint`: {error}"), _caller: None }
}

async fn serve_connection(stream: UnixStream, context: &JobContext) -> Option<Halted> {
    let mut caller = Connection(BufReader::new(stream));
    // The loser of a race can be killed before it has sent its request.
    if caller.0.fill_buf().await.is_ok_and(<[u8]>::is_empty) && context.checkpoints().has_ordered_waits() {
        return None;
    }
    let response = perform(&mut caller, context).await;
    if context.checkpoints().has_job_failed() {
        // The first failure decides the outcome, and this caller must not continue.
        return std::future::pending().await;
    }
    let error = match response {
        Ok(value) => caller.send(&value).await.context(CALLER_LOST).err()?,
        Err(error) if error.is::<WaitCancelled>() => return None,
        Err(error) => error,
    };
    // A call that a stop has rejected must not block the calls of the `once` commands that still run.
    context.checkpoints().delay_stop().await;
    context.checkpoints().settle().await;
    Some(Halted { error, _caller: Some(caller) })
}

async fn perform(caller: &mut Connection, context: &JobContext) -> JobResult<Option<Bytes>> {
    let checkpoints = context.checkpoints();
    let purpose = |cleanup| if cleanup { Purpose::Cleanup } else { Purpose::Progress };
    Ok(match caller.receive().await.context(CALLER_LOST)? {
        Request::Once { name, cleanup } => once(caller, context, &name, purpose(cleanup)).await?,
        Request::Save { name, value, cleanup } => {
            checkpoints.save(&name, value, purpose(cleanup)).await.map(|()| None)?
        }
        Request::Load { name } => checkpoints.load(&name).await?,
        Request::Wait { name, time } => {
            let open = OpenWait::new(context, &name, Operation::Wait(duration(time.into())));
            wait(caller, context, open).await.map(|_| None)?
        }
        Request::WaitUntil { name, unix_ms } => {
            let until = Operation::WaitUntil(timestamp(Timestamp::from_millis(unix_ms)));
            wait(caller, context, OpenWait::new(context, &name, until)).await.map(|_| None)?
        }
        Request::Receive { name, signal, timeout, default } => {
            match wait(caller, context, OpenWait::receive(context, &name, signal, timeout)).await {
                Err(error) if error.is::<SignalTimeout>() && default.is_some() => default,
                received => Some(received?.value),
            }
        }
        Request::ReceiveAny { name, signals, timeout, default } => {
            let open = OpenWait::receive_any(context, &name, signals, timeout)?;
            match wait(caller, context, open).await {
                Err(error) if error.is::<SignalTimeout>() && default.is_some() => default,
                received => {
                    let pb::Checkpoint { signal, value, .. } = received?;
                    Some([signal.as_bytes(), b"\n", &value[..]].concat().into())
                }
            }
        }
        Request::MayCancel { name } => {
            (checkpoints.is_preceded(&name) && context.stop.cause().is_none()).then(Bytes::new)
        }
        Request::Snooze { delay } => context.snooze(delay).await?,
        Request::AtMostOnce => context.at_most_once().await.map(|()| None)?,
        Request::IsDraining => context.is_draining().then(Bytes::new),
        Request::Key { name } => Some(format!("{}\n", context.checkpoint_key(&name)).into()),
        Request::Invalid { problem } => {
            return Err(checkpoints.reject(format!("invalid call of `raftsman checkpoint`: {problem}")));
        }
        Request::WaitInsideOnce { name } => return Err(checkpoints.reject_wait("wait", &name)),
    })
}

async fn wait(
    caller: &mut Connection,
    context: &JobContext,
    mut open: OpenWait,
) -> JobResult<pb::Checkpoint> {
    open.delay_request(WAIT_DELAY);
    let finished = tokio::select! {
        biased;
        _closed = caller.0.fill_buf() => None,
        finished = open.finish() => Some(finished),
    };
    match finished {
        // The exit of the script has decided the outcome.
        None | Some(Err(_)) if context.checkpoints().has_job_ended() => std::future::pending().await,
        Some(finished) => finished,
        None if open.is_preceded() => Err(WaitCancelled.into()),
        None => Err(anyhow!(CALLER_LOST)),
    }
}

async fn once(
    caller: &mut Connection,
    context: &JobContext,
    name: &str,
    purpose: Purpose,
) -> JobResult<Option<Bytes>> {
    let was_signalled = context.stop.has_spread();
    let checkpoints = context.checkpoints();
    let running = match checkpoints.begin_once(name, purpose).await? {
        Once::Stored(value) => return Ok(Some(value)),
        Once::Running(running) => running,
    };
    caller.send(&None::<Bytes>).await.context(CALLER_LOST)?;
    match caller.receive().await.context(CALLER_LOST)? {
        // The signal of a stop has reached the command, so its exit code does not count.
        OnceEnd::Succeeded { .. } if context.stop.has_spread() && !was_signalled => Ok(None),
        OnceEnd::Succeeded { stdout } => running.store(stdout).await.map(Some),
        OnceEnd::Failed => Ok(None),
        OnceEnd::TooMuchOutput { bytes } => checkpoints.check_size(name, bytes).map(|()| None),
        OnceEnd::WroteItemsOrSteps => Err(checkpoints.reject_output_in(name)),
    }
}

//! How a JobClient is to be, and what it is made of.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use tokio_util::task::AbortOnDropHandle;

use super::batches::Batches;
use super::caller::Caller;
use super::counters::Tally;
use super::fail_store::{Keeper, replay};
use super::limiter::Limiter;
use super::sequences::Sequences;
use super::submitter::Submitter;
use super::{ClientError, FailStoreOptions, Inner, JobClient};
use crate::domain::{FieldError, Identity};
use crate::link::{self, Access, Link, identity};
use crate::wire::Reason;

/// How long a call may take with all its repetitions: longer than any election.
const PATIENCE_DEFAULT: Duration = Duration::from_secs(30);
/// How long the leader is waited for when another one answered first: that one may be cut off, and would keep a call for long.
const LEADER_WITHIN: Duration = Duration::from_millis(100);

/// Says how a JobClient is to be.
#[derive(Debug, Default)]
#[must_use = "nothing is connected before connect"]
pub struct JobClientBuilder {
    addresses: Option<String>,
    access: Access,
    identity: Option<String>,
    node_group: String,
    patience: Option<Duration>,
    fail_store: Option<FailStoreOptions>,
    submit_limit: Option<(u32, Duration)>,
}

impl JobClientBuilder {
    /// `host:port` of some JobTrackers, with commas between; else RAFTSMAN_ADDR, else `127.0.0.1:5870`.
    pub fn addresses(mut self, list: impl Into<String>) -> JobClientBuilder {
        self.addresses = Some(list.into());
        self
    }

    /// How to speak to them: TLS, and whom to trust.
    pub fn access(mut self, access: Access) -> JobClientBuilder {
        self.access = access;
        self
    }

    /// A name for people, 1 to 64 printable characters. Else the one that the FailStore's directory keeps, else a new one.
    pub fn identity(mut self, identity: impl Into<String>) -> JobClientBuilder {
        self.identity = Some(identity.into());
        self
    }

    /// The node group of submits that name none.
    pub fn node_group(mut self, node_group: impl Into<String>) -> JobClientBuilder {
        self.node_group = node_group.into();
        self
    }

    /// How long a call may take with all its repetitions; 30 s unless told.
    pub fn patience(mut self, patience: Duration) -> JobClientBuilder {
        self.patience = Some(patience);
        self
    }

    /// Saves what no JobTracker answers for, in a directory or as [`FailStoreOptions`] say, and sends it as soon as one
    /// does. What the directory holds from an earlier process is sent first. Off unless it is asked for.
    pub fn fail_store(mut self, options: impl Into<FailStoreOptions>) -> JobClientBuilder {
        self.fail_store = Some(options.into());
        self
    }

    /// The most jobs that leave this client in a second, and how long what comes too fast may wait before it is refused
    /// with SUBMIT_LIMITED. Off unless it is asked for; LTS's was 500 batches and 100 ms.
    pub fn submit_limit(mut self, jobs_per_second: u32, wait_at_most: Duration) -> JobClientBuilder {
        self.submit_limit = Some((jobs_per_second, wait_at_most));
        self
    }

    /// Starts to connect and waits until a JobTracker answers; with a FailStore it does not wait.
    ///
    /// # Errors
    /// If the configuration is wrong, or no JobTracker answers within the patience.
    pub async fn connect(self) -> Result<JobClient, ClientError> {
        let saves = self.fail_store.is_some();
        let client = self.open()?;
        if saves {
            return Ok(client);
        }
        let caller = &client.0.caller;
        let reached = tokio::select! {
            biased;
            reached = tokio::time::timeout_at(caller.deadline(), caller.link.target()) => reached,
            fault = caller.link.refused() => {
                let unreached = fault.reason == Reason::NoJobTracker;
                return Err(if unreached { ClientError::NotDone(fault) } else { ClientError::Refused(fault) });
            }
        };
        let first = reached.map_err(|_| ClientError::NotDone(caller.nobody()))?;
        if !first.leads {
            let mut view = caller.link.watch();
            let leads = view.wait_for(|view| view.target.as_ref().is_some_and(|target| target.leads));
            let _there_may_be_none = tokio::time::timeout(LEADER_WITHIN, leads).await.is_err();
        }
        Ok(client)
    }

    /// Starts to connect; calls wait for it.
    ///
    /// # Errors
    /// If the configuration is wrong.
    pub fn open(self) -> Result<JobClient, ClientError> {
        let way = link::way(self.addresses.as_deref(), self.access)?;
        let start_number = fastrand::u64(1..);
        let limiter = limiter(self.submit_limit)?;
        let directory = self.fail_store.as_ref().map(|options| options.directory.clone());
        let tally = Arc::new(Tally::default());
        let keeper = self.fail_store.map(|options| Keeper::open(options, Arc::clone(&tally))).transpose()?;
        let fresh = || Identity::new(format!("client-{start_number:016x}")).expect("23 printable characters");
        let identity = match (self.identity, directory) {
            (Some(given), _) => Identity::new(given)?,
            (None, Some(directory)) => identity(&directory, fresh)?,
            (None, None) => fresh(),
        };
        let patience = self.patience.unwrap_or(PATIENCE_DEFAULT);
        let caller = Arc::new(Caller { link: Link::open(way, start_number), patience });
        let sequences = Arc::new(Sequences::new(identity.clone()));
        // What waits in the FailStore keeps its sequence for days, so other calls must not use up the window of sequences
        // that the cluster remembers.
        let own = keeper.is_some().then(|| Arc::new(Sequences::new(identity)));
        let of_submits = own.unwrap_or_else(|| Arc::clone(&sequences));
        let replaying = keeper.clone().map(|keeper| {
            let replaying = replay(keeper, Arc::clone(&caller), Arc::clone(&of_submits));
            AbortOnDropHandle::new(tokio::spawn(replaying))
        });
        let (shared, of_submits) = (Arc::clone(&caller), Arc::clone(&of_submits));
        let batches = Arc::new(Batches { caller: shared, sequences: of_submits, keeper, tally });
        let submitter = Submitter::start(Arc::clone(&batches));
        Ok(JobClient(Arc::new(Inner {
            caller,
            sequences,
            batches,
            submitter,
            limiter,
            _replaying: replaying,
            node_group: self.node_group,
            start_number,
            task_ids: AtomicU64::new(0),
        })))
    }
}

fn limiter(limit: Option<(u32, Duration)>) -> Result<Option<Limiter>, ClientError> {
    match limit {
        Some((0, _)) => Err(FieldError::new("submit_limit", "is 0; give at least 1 job a second").into()),
        Some((jobs_per_second, wait_at_most)) => Ok(Some(Limiter::new(jobs_per_second, wait_at_most))),
        None => Ok(None),
    }
}

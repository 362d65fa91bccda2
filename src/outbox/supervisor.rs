//! Runs the drain of each outbox while this node is the leader, connects again after a failure, and publishes the state.

use std::convert::Infallible;
use std::time::Duration;

use raftsman_api::outbox::OutboxSubmitter;
use raftsman_jobtracker::leader::LeaderHandle;
use raftsman_jobtracker::{JobTracker, OutboxOptions, OutboxSource, OutboxState, OutboxStatus};

use crate::DEVELOPMENT_CLAIM;
use crate::database::{Database, Driver, in_time};
use crate::drain::{Drain, DrainError, Outbox};
use crate::mysql::MySql;
use crate::postgres::Postgres;
use crate::table::DatabaseError;

/// The pause after a failure. One connection per second is no load, and jobs wait for it.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How often a follower checks its URL, so that `doctor` finds a mistake before a failover does.
const STANDBY_INTERVAL: Duration = Duration::from_secs(10);

/// Starts a task for each of the node's outboxes. The tasks end when the node stops.
pub fn start(tracker: &JobTracker) {
    for options in &tracker.options().outboxes {
        let supervisor = Supervisor { tracker: tracker.clone(), options: options.clone() };
        tokio::spawn(tracker.stopping().clone().run_until_cancelled_owned(supervisor.run()));
    }
}

struct Supervisor {
    tracker: JobTracker,
    options: OutboxOptions,
}

impl Supervisor {
    async fn run(self) {
        let mut leaders = self.tracker.watch_leader();
        loop {
            let leader = leaders.borrow_and_update().clone();
            self.update(|status| (status.state, status.survey) = (OutboxState::Standby, None));
            let role = async {
                match leader {
                    Some(leader) => self.lead(leader).await,
                    None => self.stand_by().await,
                }
            };
            // A change of the term drops the drain, with every row that it has read.
            tokio::select! {
                never = role => match never {},
                changed = leaders.changed() => if changed.is_err() { return },
            }
        }
    }

    async fn stand_by(&self) -> Infallible {
        loop {
            match self.database().await {
                Ok(_) => self.set_state(OutboxState::Standby),
                Err(error) => self.set_unreachable(&error),
            }
            tokio::time::sleep(STANDBY_INTERVAL).await;
        }
    }

    async fn lead(&self, leader: LeaderHandle) -> Infallible {
        let submitter = OutboxSubmitter::new(&self.tracker, leader, &self.options);
        loop {
            match self.connect_and_drain(&submitter).await {
                DrainError::Database(error) => self.set_unreachable(&error),
                DrainError::Cluster(reason) => {
                    raftsman_log::info!(outbox = %self.options.name, reason, "draining the outbox was interrupted");
                }
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    async fn connect_and_drain(&self, submitter: &OutboxSubmitter) -> DrainError {
        let cluster = match &self.options.source {
            OutboxSource::Development(_) => Some(DEVELOPMENT_CLAIM.to_owned()),
            OutboxSource::File(_) => self.tracker.raft().identity().cluster(),
        };
        let Some(cluster) = cluster else { return DrainError::Cluster("the cluster has no id yet".into()) };
        let outbox = Outbox {
            name: &self.options.name,
            cluster,
            submitter,
            report: &|state, survey| {
                self.set_state(state);
                self.update(|status| status.survey = survey);
            },
            count: &|rows| self.update(|status| status.submitted += rows),
        };
        let drained = async {
            let Database { driver, tls } = self.database().await?;
            Ok(match driver {
                Driver::Postgres(config) => {
                    Drain::new(in_time(Postgres::connect(&config, tls.as_ref())).await?, outbox).run().await
                }
                Driver::MySql(options) => {
                    Drain::new(in_time(MySql::connect(&options, tls.as_ref())).await?, outbox).run().await
                }
            })
        };
        drained.await.unwrap_or_else(DrainError::Database)
    }

    async fn database(&self) -> Result<Database, DatabaseError> {
        match self.options.source.clone() {
            OutboxSource::Development(url) => Database::from_url(url.reveal()),
            OutboxSource::File(path) => tokio::task::spawn_blocking(move || Database::from_file(&path))
                .await
                .map_err(|error| DatabaseError::of(&error))?,
        }
    }

    fn set_unreachable(&self, error: &DatabaseError) {
        let attempts = self.update(|status| {
            status.survey = None;
            if let OutboxState::Unreachable { attempts, .. } = status.state {
                attempts.saturating_add(1)
            } else {
                1
            }
        });
        self.set_state(OutboxState::Unreachable { error: error.to_string(), attempts });
    }

    /// Logs the state if it differs from the previous one.
    fn set_state(&self, state: OutboxState) {
        let (outbox, previous) =
            (&self.options.name, self.update(|status| std::mem::replace(&mut status.state, state.clone())));
        match (&state, &previous) {
            (OutboxState::Unreachable { error, .. }, OutboxState::Unreachable { error: last, .. })
                if error == last => {}
            _ if state == previous => {}
            (OutboxState::Standby, _) => {}
            (OutboxState::Draining, _) => raftsman_log::info!(%outbox, "draining the outbox"),
            (OutboxState::Unreachable { error, .. }, _) => {
                raftsman_log::warn!(%outbox, error, "cannot drain the outbox")
            }
            (OutboxState::Claimed(cluster), _) => {
                raftsman_log::warn!(%outbox, cluster, "another cluster has claimed the outbox; see `raftsman outbox claim --help`");
            }
        }
    }

    fn update<T>(&self, change: impl FnOnce(&mut OutboxStatus) -> T) -> T {
        change(self.tracker.outboxes().lock().entry(self.options.name.clone()).or_default())
    }
}

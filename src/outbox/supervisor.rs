//! Keeps each outbox connected, and publishes its state. The leader drains the table, and a follower checks that it could.
//!
//! No connection lasts much longer than [`RECONNECT_INTERVAL`], because a server that has been replaced may keep responding.

use std::convert::Infallible;
use std::time::Duration;

use raftsman_api::outbox::OutboxSubmitter;
use raftsman_jobtracker::{JobTracker, OutboxOptions, OutboxSource, OutboxState, OutboxStatus};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::DEVELOPMENT_CLAIM;
use crate::database::in_time;
use crate::drain::{Drain, DrainError, Outbox};
use crate::source::{self, Files, Reading};
use crate::table::{DatabaseError, NO_ROW, Table};

/// How long a move of the database behind the same host name can go unnoticed.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(60);
/// The leader's pause after a failure. One connection per second is no load, and jobs wait for it.
const LEADER_RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// A follower's pause after a failure. No job waits for it.
const FOLLOWER_RETRY_INTERVAL: Duration = Duration::from_secs(5);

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

/// What earlier connections with the same files have shown.
#[derive(Default)]
struct History {
    files: Files,
    /// The position in the URL of the host that last worked.
    host: usize,
    handshakes_fail_since: Option<Instant>,
}

impl Supervisor {
    async fn run(self) {
        let (mut leaders, mut history) = (self.tracker.watch_leader(), History::default());
        loop {
            let leader = leaders.borrow_and_update().clone();
            let submitter = leader.map(|leader| OutboxSubmitter::new(&self.tracker, leader, &self.options));
            self.update(|status| (status.state, status.survey) = (OutboxState::Connecting, None));
            // A change of the term drops the drain, with every row that it has read.
            tokio::select! {
                never = self.keep_connecting(submitter.as_ref(), &mut history) => match never {},
                changed = leaders.changed() => if changed.is_err() { return },
            }
        }
    }

    /// Only the leader has a submitter.
    async fn keep_connecting(
        &self,
        submitter: Option<&OutboxSubmitter>,
        history: &mut History,
    ) -> Infallible {
        let retry_interval =
            if submitter.is_some() { LEADER_RETRY_INTERVAL } else { FOLLOWER_RETRY_INTERVAL };
        loop {
            let reading = source::read(&self.options.source).await;
            if reading.files != history.files {
                if history.files != Files::default() {
                    raftsman_log::info!(outbox = %self.options.name, "the outbox's URL or CA file has changed; connecting again");
                }
                *history = History { files: reading.files.clone(), ..History::default() };
            }
            let result = self.connect_and_work(&reading, submitter, &mut history.host).await;
            let failing_since = history.handshakes_fail_since.take().unwrap_or_else(Instant::now);
            let pause = match result {
                Ok(pause) => pause,
                Err(DrainError::Database(DatabaseError { text, is_aborted_handshake: true })) => {
                    history.handshakes_fail_since = Some(failing_since);
                    self.set_unreachable(format!(
                        "{text}; attempts become rarer until the URL's file changes or is touched"
                    ));
                    retry_interval.max(handshake_pause(failing_since.elapsed()))
                }
                Err(DrainError::Database(error)) => {
                    self.set_unreachable(error.text);
                    retry_interval
                }
                Err(DrainError::Cluster(reason)) => {
                    raftsman_log::info!(outbox = %self.options.name, reason, "draining the outbox was interrupted");
                    retry_interval
                }
            };
            source::wait_for_change(&self.options.source, &reading.files, pause).await;
        }
    }

    /// Returns the pause before the next connection.
    async fn connect_and_work(
        &self,
        reading: &Reading,
        submitter: Option<&OutboxSubmitter>,
        host: &mut usize,
    ) -> Result<Duration, DrainError> {
        let database = reading.database.as_ref().map_err(DatabaseError::clone)?;
        let mut table = database.connect(host).await?;
        let work = async {
            // These change nothing. They fail without the privileges that the first row would need.
            in_time(table.delete(&[NO_ROW])).await?;
            in_time(table.delay(&[NO_ROW], "")).await?;
            match submitter {
                Some(submitter) => self.lead(&mut *table, submitter, &reading.files).await,
                None => self.stand_by(&mut *table).await,
            }
        };
        let result = work.await;
        if result.is_err() {
            table.cancel().await;
        }
        table.close().await;
        result
    }

    async fn stand_by(&self, table: &mut dyn Table) -> Result<Duration, DrainError> {
        match (in_time(table.claim()).await?, self.cluster()) {
            (Some(holder), Some(cluster)) if holder != cluster => {
                self.set_state(OutboxState::Claimed(holder));
                Ok(FOLLOWER_RETRY_INTERVAL)
            }
            (_, cluster) => {
                self.set_state(OutboxState::Standby);
                Ok(if cluster.is_some() { RECONNECT_INTERVAL } else { FOLLOWER_RETRY_INTERVAL })
            }
        }
    }

    async fn lead(
        &self,
        table: &mut dyn Table,
        submitter: &OutboxSubmitter,
        files: &Files,
    ) -> Result<Duration, DrainError> {
        let cluster =
            self.cluster().ok_or_else(|| DrainError::Cluster("the cluster has no id yet".into()))?;
        // A new volume has lost the targets of alarms too, so the log may be all that the operator sees.
        if let OutboxState::Claimed(holder) = self.update(|status| status.state.clone()) {
            self.log_claim(&holder);
        }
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
        let reconnect = CancellationToken::new();
        let timer = async {
            source::wait_for_change(&self.options.source, files, RECONNECT_INTERVAL).await;
            reconnect.cancel();
            std::future::pending::<Infallible>().await
        };
        tokio::select! {
            drained = Drain::new(table, outbox).run(&reconnect) => drained.map(|()| Duration::ZERO),
            never = timer => match never {},
        }
    }

    /// Returns what this cluster writes into a claim.
    fn cluster(&self) -> Option<String> {
        match &self.options.source {
            OutboxSource::Development(_) => Some(DEVELOPMENT_CLAIM.to_owned()),
            OutboxSource::File(_) => self.tracker.raft().identity().cluster(),
        }
    }

    fn set_unreachable(&self, error: String) {
        let attempts = self.update(|status| {
            status.survey = None;
            if let OutboxState::Unreachable { attempts, .. } = status.state {
                attempts.saturating_add(1)
            } else {
                1
            }
        });
        self.set_state(OutboxState::Unreachable { error, attempts });
    }

    /// Logs the state if it differs from the previous one.
    fn set_state(&self, state: OutboxState) {
        let (outbox, previous) =
            (&self.options.name, self.update(|status| std::mem::replace(&mut status.state, state.clone())));
        match (&state, &previous) {
            (OutboxState::Unreachable { error, .. }, OutboxState::Unreachable { error: last, .. })
                if error == last => {}
            _ if state == previous => {}
            (OutboxState::Connecting | OutboxState::Standby, _) => {}
            (OutboxState::Draining, _) => raftsman_log::info!(%outbox, "draining the outbox"),
            (OutboxState::Unreachable { error, .. }, _) => {
                raftsman_log::warn!(%outbox, error, "cannot drain the outbox")
            }
            (OutboxState::Claimed(holder), _) => self.log_claim(holder),
        }
    }

    fn log_claim(&self, cluster: &str) {
        let command = match &self.options.source {
            OutboxSource::Development(_) => "raftsman outbox claim --dev --url-file FILE".to_owned(),
            OutboxSource::File(path) => format!("raftsman outbox claim --url-file {}", path.display()),
        };
        raftsman_log::warn!(
            outbox = %self.options.name,
            cluster,
            command,
            "the outbox is not drained, because another cluster has claimed it; if that cluster is gone, run the command"
        );
    }

    fn update<T>(&self, change: impl FnOnce(&mut OutboxStatus) -> T) -> T {
        change(self.tracker.outboxes().lock().entry(self.options.name.clone()).or_default())
    }
}

/// MySQL blocks a host after 100 aborted handshakes in a row, so the pause grows with the time for which they have failed.
fn handshake_pause(failing_for: Duration) -> Duration {
    failing_for / 5
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_year_of_failed_handshakes_stays_below_the_limit_of_mysql() {
        let next = |time: &Duration| Some(*time + LEADER_RETRY_INTERVAL.max(handshake_pause(*time)));
        let attempts = std::iter::successors(Some(Duration::ZERO), next)
            .take_while(|time| *time < Duration::from_hours(365 * 24));
        assert!(attempts.take(100).count() < 100);
    }
}

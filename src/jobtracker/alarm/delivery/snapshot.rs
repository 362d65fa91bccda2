//! One view of the cluster's jobs and TaskTrackers, from which notifications get their causes and details.

use raftsman_domain::{JobId, NodeGroup, RunId};
use raftsman_state_machine::{BaseError, LoadSnapshot, ReadRows, Rows};

use super::AlarmOptions;
use crate::JobTracker;
use crate::health::{Health, IndexReader, Problem};

pub(super) struct Snapshot<'a> {
    pub(super) rows: &'a Rows<'a>,
    pub(super) load: &'a LoadSnapshot,
    pub(super) indexes: IndexReader<'a>,
    pub(super) health: &'a Health<'a>,
    pub(super) options: &'a AlarmOptions,
}

/// Calls `read` with a snapshot of the node's tables. Returns `None` if the disk hangs.
pub(super) async fn read<T: Send + 'static>(
    tracker: &JobTracker,
    read: impl FnOnce(&Snapshot<'_>) -> T + Send + 'static,
) -> Option<T> {
    let reader = tracker.clone();
    let task = async move {
        let with_rows = |rows: &Rows<'_>, load| {
            let indexes = reader.index_reader();
            let health = reader.health(rows, &load, &indexes);
            read(&Snapshot {
                rows,
                load: &load,
                indexes: &indexes,
                health: &health,
                options: &reader.options().alarms,
            })
        };
        reader.read_rows(|machine| machine.tables().load_snapshot(), with_rows).await
    };
    tracker.unless_disk_stalls(task).await
}

impl Snapshot<'_> {
    /// Returns the problems of a job, the most urgent first.
    pub(super) fn problems(&self, id: JobId) -> Result<Vec<Problem>, BaseError> {
        let Some(job) = self.rows.job(id)? else { return Ok(Vec::new()) };
        Ok(self.health.assess(id, &job, self.rows.periodic(id)?.as_deref())?.problems)
    }

    /// Returns the job at the top of the run's tree.
    pub(super) fn root_job(&self, run: RunId) -> Result<JobId, BaseError> {
        let job = self.rows.job(run.job)?;
        Ok(job.and_then(|job| Some(job.spec.extension.parent.as_ref()?.root.job)).unwrap_or(run.job))
    }

    /// Whether a TaskTracker of the group is online and has not begun to shut down by itself.
    pub(super) fn has_tasktracker(&self, group: &NodeGroup) -> Result<bool, BaseError> {
        let trackers = self.rows.trackers_of(group, self.load)?;
        Ok(trackers
            .iter()
            .any(|it| it.row.is_online() && (it.row.drained.is_some() || !it.row.is_draining())))
    }
}

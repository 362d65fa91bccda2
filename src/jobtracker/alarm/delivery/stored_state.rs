//! Reads the replicated state that delivery needs, without waiting for a disk that hangs. Such a node still sends its local
//! alarms, with the targets and silences that it read last.

use raftsman_domain::{AlarmTarget, Timestamp};
use raftsman_state_machine::schema::target::TargetRow;
use raftsman_state_machine::{BaseError, ReadRows, Rows, StateMachine};

use super::queue::Queue;
use crate::JobTracker;
use crate::alarm::view::{self, SilenceView};
use crate::node_state::alarm_targets::{Origin, Target};

/// The stored targets and silences, as of the last read that finished.
#[derive(Default)]
pub(super) struct StoredSettings {
    pub(super) targets: Vec<(AlarmTarget, TargetRow)>,
    pub(super) silences: Vec<SilenceView>,
    /// The targets for which reports of runs are waiting.
    pub(super) with_reports: Vec<AlarmTarget>,
    /// The cluster time of the tables at that read.
    pub(super) time: Timestamp,
}

impl StoredSettings {
    pub(super) async fn refresh(&mut self, tracker: &JobTracker, now: Timestamp) -> Result<(), BaseError> {
        let read = move |machine: &StateMachine| -> Result<StoredSettings, BaseError> {
            let tables = machine.tables();
            let (targets, mut with_reports) = (tables.targets()?, Vec::new());
            for (name, _) in targets.iter().filter(|(_, target)| target.route.extension.reports) {
                with_reports.extend(tables.reports(name)?.map(|_| name.clone()));
            }
            Ok(StoredSettings {
                targets,
                with_reports,
                silences: view::silences(tables, now)?,
                time: machine.now(),
            })
        };
        let reader = tracker.clone();
        match tracker.unless_disk_stalls(async move { reader.read(read) }).await {
            Some(current) => *self = current?,
            None => self.silences.retain(|silence| silence.until > now),
        }
        Ok(())
    }
}

/// Returns the replicated queue, or an empty one while the disk is stalled. A later scan or the next leader sends it.
pub(super) async fn cluster_queue(tracker: &JobTracker, now: Timestamp) -> Result<Queue, BaseError> {
    let reader = tracker.clone();
    let read = async move {
        reader.read_rows(|_| (), |rows: &Rows<'_>, ()| Queue::read(rows, &reader.options().alarms, now)).await
    };
    Ok(tracker.unless_disk_stalls(read).await.transpose()?.unwrap_or_default())
}

/// Whether a stored target is known to have been deleted or changed.
pub(super) async fn has_changed(tracker: &JobTracker, target: &Target) -> bool {
    if target.origin != Origin::Stored {
        return false;
    }
    let (reader, name) = (tracker.clone(), target.name.clone());
    let read = async move { reader.read(|machine| machine.tables().target(&name)) };
    matches!(tracker.unless_disk_stalls(read).await, Some(Ok(row)) if row.as_deref() != Some(&target.settings))
}

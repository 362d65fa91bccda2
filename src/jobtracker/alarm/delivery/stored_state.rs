//! Reads the replicated state that delivery needs, without waiting for a disk that hangs. Such a node still sends its local
//! alarms, with the targets and silences that it read last.

use raftsman_domain::{AlarmTarget, Timestamp};
use raftsman_state_machine::schema::target::TargetRow;
use raftsman_state_machine::{BaseError, Rows, StateMachine};

use crate::JobTracker;
use crate::alarm::view::{self, AlarmView, SilenceView};

/// The stored targets and silences, as of the last read that finished.
#[derive(Default)]
pub(super) struct StoredSettings {
    pub(super) targets: Vec<(AlarmTarget, TargetRow)>,
    pub(super) silences: Vec<SilenceView>,
    /// The cluster time of the tables at that read.
    pub(super) time: Timestamp,
}

impl StoredSettings {
    pub(super) async fn refresh(&mut self, tracker: &JobTracker, now: Timestamp) -> Result<(), BaseError> {
        let read = move |machine: &StateMachine| -> Result<StoredSettings, BaseError> {
            let tables = machine.tables();
            Ok(StoredSettings {
                targets: tables.targets()?,
                silences: view::silences(tables, now)?,
                time: machine.now(),
            })
        };
        let reader = tracker.clone();
        match tracker.unless_disk_stalls(async move { reader.read(read) }).await {
            Some(current) => *self = current?,
            None => self.silences.retain(|silence| silence.row.until > now),
        }
        Ok(())
    }
}

/// Returns the replicated alarms, or none while the disk is stalled. A later scan or the next leader sends them.
pub(super) async fn cluster_alarms(
    tracker: &JobTracker,
    now: Timestamp,
) -> Result<Vec<AlarmView>, BaseError> {
    let reader = tracker.clone();
    let read =
        async move { reader.read_rows(|_| (), |rows: &Rows<'_>, ()| reader.alarms_of(rows, now)).await };
    Ok(tracker.unless_disk_stalls(read).await.transpose()?.map(|(alarms, _)| alarms).unwrap_or_default())
}

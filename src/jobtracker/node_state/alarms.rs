//! The alarms that exist only on this node, and the signal that wakes the notification targets.

use std::collections::{BTreeMap, BTreeSet};

#[cfg(feature = "server")]
use parking_lot::Mutex;
#[cfg(feature = "server")]
use raftsman_domain::AlarmTarget;
use raftsman_domain::{AlarmRule, AlarmSubject};
use raftsman_state_machine::schema::alarm::AlarmRow;
use tokio::sync::watch;

use super::alarm_options::AlarmOptions;
#[cfg(feature = "server")]
use super::alarm_targets::DeliveryStats;
use super::local_alarms::LocalAlarms;

/// Identifies an alarm by its rule and subject.
pub(crate) type AlarmKey = (AlarmRule, AlarmSubject);
pub(crate) type AlarmRows = BTreeMap<AlarmKey, AlarmRow>;

/// A node's in-memory alarm state.
#[derive(Debug)]
pub(crate) struct Alarms {
    /// A change wakes the task that saves them.
    pub(crate) local: watch::Sender<LocalAlarms>,
    /// Recent copies of the local alarms of the other members.
    #[cfg(feature = "server")]
    pub(crate) of_members: Mutex<BTreeMap<raftsman_storage::NodeId, LocalAlarms>>,
    /// On a follower, a recent copy of the leader's delivery errors by target.
    #[cfg(feature = "server")]
    pub(crate) leader_errors: Mutex<BTreeMap<String, String>>,
    /// On the leader, the raised alarms whose condition did not hold at the last evaluation.
    pub(crate) recovering: watch::Sender<BTreeSet<AlarmKey>>,
    /// Changes whenever a target may have a notification to send.
    pub(crate) changed: watch::Sender<u64>,
    #[cfg(feature = "server")]
    pub(crate) statistics: Mutex<BTreeMap<AlarmTarget, DeliveryStats>>,
}

impl Alarms {
    pub(crate) fn new(options: &AlarmOptions) -> Alarms {
        #[cfg(not(feature = "server"))]
        let _ = options;
        Alarms {
            local: watch::Sender::new(LocalAlarms::default()),
            recovering: watch::Sender::new(BTreeSet::new()),
            #[cfg(feature = "server")]
            of_members: Mutex::default(),
            #[cfg(feature = "server")]
            leader_errors: Mutex::default(),
            changed: watch::Sender::new(0),
            #[cfg(feature = "server")]
            statistics: Mutex::new(
                options.targets().into_iter().map(|name| (name, DeliveryStats::default())).collect(),
            ),
        }
    }

    pub(crate) fn wake_targets(&self) {
        self.changed.send_modify(|count| *count += 1);
    }
}

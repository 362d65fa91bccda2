//! The metrics of pauses and suspended schedules.

use std::collections::BTreeMap;

use metrics::gauge;
use raftsman_domain::{NodeGroup, Timestamp};
use raftsman_state_machine::schema::row::Hold;
use raftsman_state_machine::{BaseError, Rows};

use super::{GROUPS_MAX, seconds};

#[derive(Debug, Default)]
pub(super) struct PauseMetrics {
    now: Timestamp,
    pauses: Vec<Pause>,
    suspended_schedules: BTreeMap<NodeGroup, u64>,
}

#[derive(Debug)]
struct Pause {
    scope: &'static str,
    /// Empty for a pause of the whole cluster.
    node_group: String,
    hold: Hold,
}

impl PauseMetrics {
    pub(super) fn read(
        rows: &Rows<'_>,
        now: Timestamp,
        suspended_schedules: BTreeMap<NodeGroup, u64>,
    ) -> Result<PauseMetrics, BaseError> {
        let of_cluster = |scope| move |hold| Pause { scope, node_group: String::new(), hold };
        let mut own = rows.own_pauses()?;
        // The oldest pauses are the most likely to be forgotten.
        own.sort_by_key(|(_, hold)| hold.since);
        own.truncate(GROUPS_MAX);
        let own = own.into_iter().map(|(group, hold)| Pause {
            scope: "group",
            node_group: group.to_string(),
            hold,
        });
        let pauses = own
            .chain(rows.all_groups_pause()?.map(of_cluster("all_groups")))
            .chain(rows.all_alarms_silence(now)?.map(of_cluster("all_alarms")));
        Ok(PauseMetrics { now, pauses: pauses.collect(), suspended_schedules })
    }

    pub(super) fn record(self) {
        for Pause { scope, node_group, hold } in self.pauses {
            if let Some(until) = hold.until() {
                gauge!("raftsman_pause_end_timestamp_seconds", "scope" => scope, "node_group" => node_group.clone())
                    .set(seconds(until.as_millis()));
            }
            let labels = [
                ("scope", scope.to_owned()),
                ("node_group", node_group),
                ("by", hold.by),
                ("reason", hold.reason),
            ];
            gauge!("raftsman_paused_seconds", &labels).set(seconds(self.now.since(hold.since).get()));
        }
        for (position, (group, count)) in self.suspended_schedules.into_iter().enumerate() {
            let label = if position < GROUPS_MAX { group.to_string() } else { "other".to_owned() };
            gauge!("raftsman_suspended_schedules", "node_group" => label).increment(count as f64);
        }
    }
}

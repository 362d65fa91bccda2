//! Delays the next tick of a burst of occurrences while the TaskTrackers are busy with the runs of the previous one.
//!
//! Ticks that follow each other at once would use the CPU that the first runs need, and the new rows would leave the write
//! buffer before their runs start. `docs/decisions/schedules.md` explains why the delay skips no run.

use std::collections::BTreeMap;
use std::time::Duration;

use raftsman_domain::{Millis, NodeGroup, Timestamp};
use raftsman_state_machine::Tables;
use raftsman_state_machine::schema::command::Overtake;
use raftsman_state_machine::schema::limits::{BURST_DELAY_MAX, DUE_PER_ENTRY_MAX};

/// A node group with this many ready runs can fill the slots that become free while the next tick is committed.
const READY_MIN: usize = DUE_PER_ENTRY_MAX / 4;
/// A pause lasts at most this many times as long as the tick before it. Runs that need longer are limited by their
/// TaskTrackers and not by the cluster, so they gain nothing from it.
const PAUSE_IN_TICKS: u64 = 8;

#[derive(Debug)]
pub(super) struct BurstPacing {
    pause: Option<Pause>,
    /// The due time of each node group's burst that has been delayed and has occurrences left.
    delayed: BTreeMap<NodeGroup, Timestamp>,
}

#[derive(Debug)]
struct Pause {
    until: Timestamp,
    node_groups: Vec<(NodeGroup, (i32, Timestamp))>,
    /// The number of waiting runs and occurrences when the pause began. A change ends it, because a new one may be urgent.
    waiting: usize,
}

impl BurstPacing {
    /// A new leader cannot know whether its predecessor has delayed a burst, so it assumes that.
    pub(super) fn recover(tables: &Tables) -> BurstPacing {
        BurstPacing { pause: None, delayed: tables.unfinished_bursts() }
    }

    /// Decides on a pause after a tick that took this long to commit.
    pub(super) fn on_tick(&mut self, tables: &Tables, took: Duration) {
        self.delayed.retain(|group, due| tables.has_waiting_until(group, *due));
        self.pause = tables.deferrable_burst(READY_MIN).map(|burst| {
            self.delayed.extend(burst.node_groups.iter().map(|(group, (_, due))| (group.clone(), *due)));
            let tick_ms = Millis::from(took).get().max(1);
            let pause_end = tables.meta().now + Millis::new(tick_ms * (1 + PAUSE_IN_TICKS));
            // The remaining ticks must end in time, even if they take twice as long as this one.
            let ticks_left = burst.occurrences.div_ceil(DUE_PER_ENTRY_MAX) as u64;
            let latest =
                burst.due + Millis::new(BURST_DELAY_MAX.get().saturating_sub(2 * tick_ms * ticks_left));
            Pause {
                until: pause_end.min(latest).min(burst.next_due.unwrap_or(Timestamp::MAX)),
                node_groups: burst.node_groups,
                waiting: tables.indexes().waiting(),
            }
        });
    }

    /// Returns the command that must follow each tick, so that nothing waits for the rest of a delayed burst.
    pub(super) fn overtake(&self) -> Option<Overtake> {
        (!self.delayed.is_empty()).then(|| Overtake { bursts: self.delayed.clone() })
    }

    /// Returns when to propose the next tick. It must be called after every entry.
    pub(super) fn next_tick(&mut self, tables: &Tables) -> Option<Timestamp> {
        let indexes = tables.indexes();
        self.pause.take_if(|pause| {
            pause.waiting != indexes.waiting()
                || !pause
                    .node_groups
                    .iter()
                    .all(|(group, rank)| indexes.keeps_trackers_busy(group, *rank, READY_MIN))
        });
        match &self.pause {
            Some(pause) => Some(indexes.next_timer().map_or(pause.until, |timer| timer.min(pause.until))),
            None => indexes.next_due(),
        }
    }
}

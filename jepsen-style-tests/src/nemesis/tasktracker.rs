//! Injects faults into TaskTrackers: kills, pauses that turn them into zombies, partitions and duplicate
//! identities.

use std::sync::Arc;
use std::time::Duration;

use rustix::process::Signal;

use super::partition::{close, open};
use super::{Injection, names, outcome, told};
use crate::cluster::tasktracker::Tracker;
use crate::cluster::topology::TWIN;
use crate::host::network::{both_ways, one_way};

fn one(strike: &Injection) -> &Arc<Tracker> {
    let trackers = &strike.cluster.trackers;
    &trackers[strike.variant(trackers.len())]
}

/// How long a TaskTracker is partitioned before a kill: long enough for some executions to finish, but too
/// short for self-fencing.
const CUT_BEFORE: Duration = Duration::from_secs(4);

/// Kills a TaskTracker. One kill in three follows a partition, so that the process dies with unacknowledged
/// results.
pub(super) async fn kill(strike: &Injection) {
    let tracker = one(strike);
    if strike.plan.measure.is_multiple_of(3) {
        let name = vec![tracker.name.clone()];
        let ways = both_ways(&name, &names(&strike.cluster.nodes));
        let cut = strike.cluster.faults.open("tracker-cut", "before it is killed".into(), name);
        let begun = close(strike, &ways).await;
        cut.start(outcome("tracker-cut", &begun));
        tokio::time::sleep(CUT_BEFORE).await;
        let kill = async {
            tracker.kill().await?;
            let opened = open(strike, &ways).await;
            cut.stop(outcome("tracker-cut", &opened), &told(&opened));
            opened
        };
        strike.between("after a partition".into(), vec![tracker.name.clone()], kill, tracker.start()).await;
        return;
    }
    strike.between(String::new(), vec![tracker.name.clone()], tracker.kill(), tracker.start()).await;
}

pub(super) async fn power(strike: &Injection) {
    let tracker = one(strike);
    strike.between(String::new(), vec![tracker.name.clone()], tracker.lose_power(), tracker.start()).await;
}

pub(super) async fn pause(strike: &Injection) {
    let tracker = one(strike);
    let send = |signal| async move {
        tracker.signal(signal).await;
        Ok(())
    };
    strike.between(String::new(), vec![tracker.name.clone()], send(Signal::STOP), send(Signal::CONT)).await;
}

pub(super) async fn cut(strike: &Injection) {
    let tracker = vec![one(strike).name.clone()];
    let all = names(&strike.cluster.nodes);
    let (detail, ways) = match strike.plan.measure % 4 {
        0 => ("from all JobTrackers", both_ways(&tracker, &all)),
        1 => ("from the leader", both_ways(&tracker, &[strike.cluster.leader().await.name.clone()])),
        2 => ("inbound packets dropped", one_way(&all, &tracker)),
        _ => ("outbound packets dropped", one_way(&tracker, &all)),
    };
    strike.between(detail.into(), tracker, close(strike, &ways), open(strike, &ways)).await;
}

pub(super) async fn twin(strike: &Injection) {
    let twin = &strike.cluster.twin;
    let detail = "a second process with the identity w1";
    strike.between(detail.into(), vec![TWIN.into()], twin.start(), twin.stop()).await;
}

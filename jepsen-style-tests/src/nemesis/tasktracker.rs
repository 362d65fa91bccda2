//! Injects faults into TaskTrackers: kills, pauses that turn them into zombies, partitions and duplicate
//! identities.

use std::sync::Arc;
use std::time::Duration;

use rustix::process::Signal;

use super::partition::{close, open};
use super::{Injection, error_text, names, outcome};
use crate::cluster::tasktracker::Tracker;
use crate::host::network::{both_directions, one_direction};

fn one(injection: &Injection) -> &Arc<Tracker> {
    let trackers = &injection.cluster.trackers;
    &trackers[injection.variant(trackers.len())]
}

/// How long a TaskTracker is partitioned before a kill: long enough for some executions to finish, but too
/// short for self-fencing.
const CUT_BEFORE: Duration = Duration::from_secs(4);

/// Kills a TaskTracker. One kill in three follows a partition, so that the process dies with unacknowledged
/// results.
pub(super) async fn kill(injection: &Injection) {
    let tracker = one(injection);
    if injection.plan.measure.is_multiple_of(3) {
        let name = vec![tracker.name.clone()];
        let directions = both_directions(&name, &names(&injection.cluster.nodes));
        let cut = injection.cluster.faults.open("tracker-cut", "before it is killed".into(), name);
        let begun = close(injection, &directions).await;
        cut.start(outcome("tracker-cut", &begun));
        tokio::time::sleep(CUT_BEFORE).await;
        let kill = async {
            tracker.kill().await?;
            let opened = open(injection, &directions).await;
            cut.stop(outcome("tracker-cut", &opened), &error_text(&opened));
            opened
        };
        injection.inject("after a partition".into(), vec![tracker.name.clone()], kill, tracker.start()).await;
        return;
    }
    injection.inject(String::new(), vec![tracker.name.clone()], tracker.kill(), tracker.start()).await;
}

pub(super) async fn power(injection: &Injection) {
    let tracker = one(injection);
    injection.inject(String::new(), vec![tracker.name.clone()], tracker.lose_power(), tracker.start()).await;
}

pub(super) async fn pause(injection: &Injection) {
    let tracker = one(injection);
    let send = |signal| async move {
        tracker.signal(signal).await;
        Ok(())
    };
    injection.inject(String::new(), vec![tracker.name.clone()], send(Signal::STOP), send(Signal::CONT)).await;
}

pub(super) async fn cut(injection: &Injection) {
    let tracker = vec![one(injection).name.clone()];
    let all = names(&injection.cluster.nodes);
    let (detail, directions) = match injection.plan.measure % 4 {
        0 => ("from all JobTrackers", both_directions(&tracker, &all)),
        1 => ("from the leader", both_directions(&tracker, &[injection.cluster.leader().await.name.clone()])),
        2 => ("inbound packets dropped", one_direction(&all, &tracker)),
        _ => ("outbound packets dropped", one_direction(&tracker, &all)),
    };
    injection
        .inject(detail.into(), tracker, close(injection, &directions), open(injection, &directions))
        .await;
}

pub(super) async fn twin(injection: &Injection) {
    let twin = &injection.cluster.twins[injection.variant(injection.cluster.twins.len())];
    let detail = format!("a second process with the identity {}", one(injection).name);
    injection.inject(detail, vec![twin.name.clone()], twin.start(), twin.stop()).await;
}

//! Partitions the network by silently dropping packets between hosts, including those of open connections.

use std::time::Duration;

use tokio::time::timeout;

use super::{Injection, names};
use crate::cluster::topology::{CLIENTS, TRACKERS};
use crate::host::network::{Direction, both_directions, one_direction};

/// How long a flapping link is down, and then up.
const FLAP: Duration = Duration::from_millis(500);

pub(super) async fn run(injection: &Injection) {
    let (node, label) = injection.target().await;
    let alone = vec![node.name.clone()];
    let others: Vec<String> =
        names(&injection.cluster.nodes).into_iter().filter(|name| *name != node.name).collect();
    let [half, rest] = [owned(&[TRACKERS[0], CLIENTS[0]]), owned(&[TRACKERS[1], TRACKERS[2], CLIENTS[1]])];
    let (variant, directions) = match injection.variant(7) {
        0 => ("isolated from the other JobTrackers", both_directions(&alone, &others)),
        1 => ("alone", {
            let all_hosts = [others, half, rest].concat();
            both_directions(&alone, &all_hosts)
        }),
        2 => ("with half of the clients", {
            let [ours, theirs] = [[alone.clone(), half].concat(), [others, rest].concat()];
            both_directions(&ours, &theirs)
        }),
        3 => ("inbound packets dropped", one_direction(&others, &alone)),
        4 => ("outbound packets dropped", one_direction(&alone, &others)),
        5 => ("isolated from the other JobTrackers together with one TaskTracker", {
            let tracker = owned(&[TRACKERS[injection.plan.measure as usize % TRACKERS.len()]]);
            both_directions(&[alone.clone(), tracker].concat(), &others)
        }),
        _ => (
            "bridge: reaches only one peer, which reaches all others",
            both_directions(&alone, &others[..others.len() - 1]),
        ),
    };
    let detail = format!("{label}: {variant}");
    injection.inject(detail, alone, close(injection, &directions), open(injection, &directions)).await;
}

/// Repeatedly disconnects and reconnects a JobTracker until the fault ends.
pub(super) async fn flap(injection: &Injection) {
    let (node, label) = injection.target().await;
    let alone = vec![node.name.clone()];
    let others: Vec<String> =
        names(&injection.cluster.nodes).into_iter().filter(|name| *name != node.name).collect();
    let directions = both_directions(&alone, &others);
    let flapping = async {
        let mut over = std::pin::pin!(injection.hold());
        loop {
            close(injection, &directions).await?;
            let ended = timeout(FLAP, &mut over).await.is_ok();
            open(injection, &directions).await?;
            if ended || timeout(FLAP, &mut over).await.is_ok() {
                return Ok(());
            }
        }
    };
    injection.record_while(format!("{label}: off and on every {FLAP:?}"), alone, flapping).await;
}

pub(super) async fn close(injection: &Injection, directions: &[Direction]) -> anyhow::Result<()> {
    injection.cluster.network.close(directions).await
}

pub(super) async fn open(injection: &Injection, directions: &[Direction]) -> anyhow::Result<()> {
    injection.cluster.network.open(directions).await
}

fn owned(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

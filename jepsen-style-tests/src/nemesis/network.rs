//! Degrades the network by dropping or delaying some packets.

use super::{Injection, names};
use crate::cluster::topology::{CLIENTS, TRACKERS};
use crate::host::network::{Direction, both_directions};
use crate::host::packet_delay::Delay;

/// Returns the directions to and from one JobTracker or all of them, and the names of those nodes.
fn directions(injection: &Injection) -> (Vec<Direction>, Vec<String>) {
    let nodes = names(&injection.cluster.nodes);
    let some = match injection.variant(4) {
        3 => nodes.clone(),
        number => vec![nodes[number].clone()],
    };
    let others = TRACKERS.iter().chain(&CLIENTS).map(|name| (*name).to_owned());
    let all_hosts: Vec<String> = nodes.into_iter().chain(others).collect();
    let directions = both_directions(&some, &all_hosts).into_iter().filter(|(from, to)| from != to).collect();
    (directions, some)
}

pub(super) async fn lose(injection: &Injection) {
    let (directions, targets) = directions(injection);
    let percent = u8::try_from(1 + injection.plan.measure % 30).expect("at most 30");
    let network = &injection.cluster.network;
    let detail = format!("{percent} % of the packets");
    injection.inject(detail, targets, network.lose(&directions, percent), network.lose(&directions, 0)).await;
}

pub(super) async fn delay(injection: &Injection) {
    let (_, targets) = directions(injection);
    let base_ms = u64::from(5 + injection.plan.measure * 2);
    let delay = Delay { base_ms, jitter_ms: base_ms / 2, seed: injection.plan.measure.into() };
    let detail = format!("{base_ms} to {} ms each way", base_ms + delay.jitter_ms);
    let running = tokio::sync::Mutex::new(None);
    let begin = async {
        *running.lock().await = Some(delay.start(&targets).await?);
        Ok(())
    };
    let end = async {
        match running.lock().await.take() {
            Some(delaying) => delaying.stop().await,
            None => Ok(()),
        }
    };
    injection.inject(detail, targets.clone(), begin, end).await;
}

pub(super) async fn degrade_balancer(injection: &Injection) {
    let balancer = injection.cluster.balancer.as_ref().expect("a test run with this nemesis has a balancer");
    let (begin, end) = (async { balancer.degrade() }, async { balancer.heal() });
    injection.inject("lost responses and delayed requests".into(), Vec::new(), begin, end).await;
}

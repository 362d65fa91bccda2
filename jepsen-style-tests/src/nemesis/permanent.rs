//! The faults of the liveness mode. They leave a majority of JobTrackers that reach each other and their
//! disks, and last until fault injection ends. Rule V2 requires jobs to run meanwhile.

use std::time::Duration;

use fastrand::Rng;
use raftsman_test_kit::sync_delay::HANGS;

use super::disk::SyncDelays;
use super::{Injection, Nemesis, names};
use crate::generator::schedule::{FaultTarget, PlannedFault};
use crate::history::format::SLOW_DISKS;
use crate::host::network::Direction;

const SCENARIOS: usize = 4;
const LEADER: usize = 0;

/// Returns the fault of a liveness test. If the seed makes all disks slow, each sync takes `sync_ms`.
pub(crate) fn plan(seed: u64, hold: Duration, sync_ms: u32) -> PlannedFault {
    let (variant, measure) = ((seed % 1_000_000) as usize, sync_ms / 10 - 1);
    PlannedFault {
        nemesis: Nemesis::Permanent,
        at: Duration::ZERO,
        hold,
        aim: FaultTarget::Leader,
        variant,
        measure,
    }
}

pub(super) async fn run(injection: &Injection) {
    let cluster = &injection.cluster;
    let (leader, label) = injection.target().await;
    let mut nodes = cluster.nodes.clone();
    nodes.sort_by_key(|node| node.name != leader.name);
    let (scenario, names) = (Scenario::draw(&injection.plan, nodes.len()), names(&nodes));
    let cuts: Vec<Direction> =
        scenario.cuts.iter().map(|(from, to)| (names[*from].clone(), names[*to].clone())).collect();
    let begin = async {
        for (node, delays) in &scenario.disks {
            delays.apply(&nodes[*node])?;
        }
        for node in &scenario.killed {
            nodes[*node].kill().await?;
        }
        cluster.network.close(&cuts).await
    };
    let end = async {
        cluster.network.open(&cuts).await?;
        nodes.iter().try_for_each(|node| SyncDelays::default().apply(node))?;
        for node in &scenario.killed {
            nodes[*node].start().await?;
        }
        Ok(())
    };
    let detail = format!("{}: {} is {label}{}", scenario.name, leader.name, scenario.describe(&names));
    println!("  {detail}");
    injection.inject(detail, names, begin, end).await;
}

/// The faults, by the position of each node. The faulty minority comes first and starts with the leader.
#[derive(Debug, Default)]
struct Scenario {
    name: &'static str,
    killed: Vec<usize>,
    disks: Vec<(usize, SyncDelays)>,
    cuts: Vec<(usize, usize)>,
}

impl Scenario {
    fn draw(plan: &PlannedFault, nodes: usize) -> Scenario {
        let minority = 0..nodes / 2;
        let mut scenario = Scenario::default();
        match plan.variant % SCENARIOS {
            0 => {
                scenario.name = "leader with a stalled disk";
                scenario.disks.push((LEADER, SyncDelays::variant(plan.variant / SCENARIOS, HANGS)));
            }
            1 => {
                scenario.name = SLOW_DISKS;
                let delay = Duration::from_millis(10) * (plan.measure + 1);
                scenario.disks.extend((0..nodes).map(|node| (node, SyncDelays { log: delay, state: delay })));
                scenario.killed.push(LEADER);
            }
            2 => {
                scenario.name = "leader without a majority";
                scenario.killed.extend(minority.skip(1));
                // Of five nodes, the leader keeps its link to one whose vote the others need.
                scenario.cuts = match nodes {
                    3 => vec![(1, LEADER), (2, LEADER)],
                    _ => (3..nodes).flat_map(|node| [(LEADER, node), (node, LEADER)]).collect(),
                };
            }
            _ => {
                scenario.name = "faulty minority";
                let mut rng = Rng::with_seed(plan.variant as u64);
                for node in minority {
                    let delay = [Duration::ZERO, Duration::from_millis(500), HANGS][rng.usize(..3)];
                    scenario.disks.push((node, SyncDelays::variant(rng.usize(..), delay)));
                    let directions = (node + 1..nodes).flat_map(|other| [(node, other), (other, node)]);
                    scenario.cuts.extend(directions.filter(|_| rng.u8(..3) == 0));
                }
            }
        }
        scenario
    }

    fn describe(&self, names: &[String]) -> String {
        let killed = self.killed.iter().map(|node| format!("; {} is killed", names[*node]));
        let disks = self.disks.iter().map(|(node, delays)| format!("; {} {delays}", names[*node]));
        let cuts =
            self.cuts.iter().map(|(from, to)| format!("; {} cannot send to {}", names[*from], names[*to]));
        killed.chain(disks).chain(cuts).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_scenario_leaves_a_healthy_majority() {
        for (seed, nodes) in (0..200).flat_map(|seed| [(seed, 3), (seed, 5)]) {
            let scenario = Scenario::draw(&plan(seed, Duration::ZERO, 1_000), nodes);
            let hanging =
                scenario.disks.iter().filter(|(_, disk)| disk.log.max(disk.state) > Duration::from_secs(1));
            let cut = scenario.cuts.iter().map(|(from, to)| from.min(to));
            let mut faulty = hanging.map(|(node, _)| node).chain(cut).chain(&scenario.killed);
            assert!(faulty.all(|node| *node < nodes / 2), "{scenario:?}");
        }
    }
}

//! Generates the fault schedule from the seed before the test run starts. A target such as the leader is
//! resolved only when the fault starts.
//!
//! Faults on the same track run one after another, and faults on different tracks overlap. For example, a
//! JobTracker can be down while the network is slow and a TaskTracker is paused. All faults that make a
//! JobTracker unavailable share one track, so a majority stays available unless the fault deliberately
//! targets it.

use std::time::Duration;

use fastrand::Rng;

use crate::nemesis::Nemesis;

/// The mean gap between consecutive faults on a track.
const GAP_MEAN_S: f64 = 2.0;
/// The longest gap.
const GAP_MAX_S: f64 = 15.0;
/// If kills are enabled, this many in ten faults are kills once each nemesis has had its turn. Every other
/// feature must tolerate the loss of the leader.
const KILLS: u8 = 5;
const FIRST: Duration = Duration::from_millis(500);

/// The nodes that a fault affects, if it has a choice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultTarget {
    Leader,
    /// The JobTracker with this index.
    One(usize),
    All,
}

/// One fault in the schedule.
#[derive(Clone, Debug)]
pub(crate) struct PlannedFault {
    pub(crate) nemesis: Nemesis,
    pub(crate) at: Duration,
    pub(crate) hold: Duration,
    pub(crate) aim: FaultTarget,
    /// Selects a variant of the fault.
    pub(crate) variant: usize,
    /// The intensity from 0 to 99, for faults that have one.
    pub(crate) measure: u32,
}

/// A group of faults that never overlap each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FaultTrack {
    JobTrackers,
    TaskTrackers,
    Network,
    Clients,
}

impl FaultTrack {
    pub(crate) const ALL: [FaultTrack; 4] =
        [FaultTrack::JobTrackers, FaultTrack::TaskTrackers, FaultTrack::Network, FaultTrack::Clients];
}

/// Returns the faults of one test run, in time order.
pub(crate) fn schedule(seed: u64, nemeses: &[Nemesis], time: Duration) -> Vec<PlannedFault> {
    let mut plans = Vec::new();
    for (number, track) in FaultTrack::ALL.into_iter().enumerate() {
        let on_track: Vec<Nemesis> =
            nemeses.iter().copied().filter(|nemesis| nemesis.track() == Some(track)).collect();
        if !on_track.is_empty() {
            let mut rng = Rng::with_seed(seed.wrapping_mul(31).wrapping_add(number as u64));
            plans.extend(schedule_track(&mut rng, &on_track, time));
        }
    }
    plans.sort_by_key(|plan| plan.at);
    plans
}

fn schedule_track(rng: &mut Rng, nemeses: &[Nemesis], time: Duration) -> Vec<PlannedFault> {
    let mut plans = Vec::new();
    let mut at = FIRST + gap(rng);
    // Use each nemesis once before choosing at random, so that even a short test run has them all.
    let mut order: Vec<Nemesis> = nemeses.to_vec();
    rng.shuffle(&mut order);
    while at < time {
        let nemesis = order.pop().unwrap_or_else(|| {
            let kill = nemeses.contains(&Nemesis::Kill) && rng.u8(..10) < KILLS;
            if kill { Nemesis::Kill } else { nemeses[rng.usize(..nemeses.len())] }
        });
        let (shortest, longest) = nemesis.hold_ms();
        let hold = Duration::from_millis(rng.u64(shortest..=longest));
        let aim = match rng.u8(..10) {
            0..=5 => FaultTarget::Leader,
            7.. if nemesis == Nemesis::Kill => FaultTarget::Leader,
            6 if nemesis.may_hit_all() => FaultTarget::All,
            _ => FaultTarget::One(rng.usize(..3)),
        };
        let plan =
            PlannedFault { nemesis, at, hold, aim, variant: rng.usize(..1000), measure: rng.u32(..100) };
        at += hold + gap(rng);
        plans.push(plan);
    }
    plans
}

fn gap(rng: &mut Rng) -> Duration {
    let gap = -(1.0 - rng.f64()).ln() * GAP_MEAN_S;
    Duration::from_secs_f64(gap.min(GAP_MAX_S))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_determines_the_schedule() {
        let of = |seed| format!("{:?}", schedule(seed, Nemesis::ALL, Duration::from_secs(60)));
        assert_eq!(of(7), of(7));
        assert_ne!(of(7), of(8));
    }

    #[test]
    fn long_schedule_has_every_nemesis_and_no_overlap_within_a_track() {
        let plans = schedule(3, Nemesis::ALL, Duration::from_secs(3600));
        for track in FaultTrack::ALL {
            let on_track: Vec<&PlannedFault> =
                plans.iter().filter(|plan| plan.nemesis.track() == Some(track)).collect();
            assert!(on_track.windows(2).all(|pair| pair[0].at + pair[0].hold <= pair[1].at));
        }
        for nemesis in Nemesis::ALL.iter().filter(|nemesis| nemesis.track().is_some()) {
            assert!(plans.iter().any(|plan| plan.nemesis == *nemesis), "{nemesis:?}");
        }
    }
}

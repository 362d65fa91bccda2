//! Estimates the network round trip to each other voter.
//!
//! The estimate is the minimum of the latest samples, which leaves out connection set-up and short stalls.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use raftsman_storage::NodeId;

/// One sample is taken per second, so the estimate follows a route change within this many seconds.
const SAMPLES_MAX: usize = 5;
/// The minimum number of samples for an estimate, because the first one includes the TCP and TLS handshakes.
const SAMPLES_MIN: usize = 2;

/// The latest samples of each peer that responds.
#[derive(Debug, Default)]
pub(crate) struct RoundTrips(BTreeMap<NodeId, VecDeque<Duration>>);

impl RoundTrips {
    pub(crate) fn record(&mut self, peer: NodeId, sample: Duration) {
        let samples = self.0.entry(peer).or_default();
        if samples.len() == SAMPLES_MAX {
            samples.pop_front();
        }
        samples.push_back(sample);
    }

    pub(crate) fn retain(&mut self, is_member: impl Fn(&NodeId) -> bool) {
        self.0.retain(|peer, _| is_member(peer));
    }

    pub(crate) fn to(&self, peer: NodeId) -> Option<Duration> {
        self.0.get(&peer).filter(|samples| samples.len() >= SAMPLES_MIN)?.iter().min().copied()
    }

    /// The estimate for the most distant peer; zero if there is none.
    pub(crate) fn longest(&self) -> Duration {
        self.0.keys().filter_map(|peer| self.to(*peer)).max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_ignores_outliers_and_follows_a_lasting_change() {
        let mut round_trips = RoundTrips::default();
        let estimates = [450, 20, 900, 150, 150, 150, 150].map(|ms| {
            round_trips.record(2, Duration::from_millis(ms));
            round_trips.longest().as_millis()
        });
        assert_eq!(estimates, [0, 20, 20, 20, 20, 20, 150]);
    }
}

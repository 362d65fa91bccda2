//! Exponential backoff with jitter. The first retries come within milliseconds, so that a failover is fast.
//! Later delays grow, so that an unavailable cluster is not flooded.

use std::time::Duration;

/// The upper bound of the first delay.
const FIRST_MS: u64 = 4;
/// The maximum delay. It bounds how long a recovered JobTracker goes unnoticed.
const LONGEST_MS: u64 = 250;

/// A doubling delay with jitter; the same seed gives the same delays.
#[derive(Debug)]
pub struct Backoff {
    random: fastrand::Rng,
    upper_ms: u64,
}

impl Backoff {
    /// Starts with a delay of 1 to 4 ms.
    pub fn seeded(seed: u64) -> Backoff {
        Backoff { random: fastrand::Rng::with_seed(seed), upper_ms: FIRST_MS }
    }

    /// Returns a random delay between 25% and 100% of the current bound, and then doubles the bound.
    pub fn next_delay(&mut self) -> Duration {
        let delay = self.random.u64(self.upper_ms / 4..=self.upper_ms);
        self.upper_ms = (self.upper_ms * 2).min(LONGEST_MS);
        Duration::from_millis(delay)
    }

    /// Restores the initial delay. Call it after a success.
    pub fn reset(&mut self) {
        self.upper_ms = FIRST_MS;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_start_at_milliseconds_grow_and_stay_below_a_quarter_second() {
        for seed in 0..50 {
            let mut backoff = Backoff::seeded(seed);
            let delays: Vec<u64> = (0..20).map(|_| backoff.next_delay().as_millis() as u64).collect();
            assert!((1..=4).contains(&delays[0]), "seed {seed}: {delays:?}");
            assert!(delays.iter().all(|ms| *ms <= LONGEST_MS), "seed {seed}: {delays:?}");
            assert!(delays[10..].iter().all(|ms| *ms >= LONGEST_MS / 4), "seed {seed}: {delays:?}");
            backoff.reset();
            assert!(backoff.next_delay().as_millis() <= 4);
        }
    }

    #[test]
    fn the_same_seed_gives_the_same_delays() {
        let delays = |seed| {
            std::iter::repeat_with({
                let mut backoff = Backoff::seeded(seed);
                move || backoff.next_delay()
            })
        };
        assert!(delays(7).take(10).eq(delays(7).take(10)));
        assert!(delays(7).take(10).ne(delays(8).take(10)));
    }
}

//! Chooses the seeds of a generated test. This is not part of the test kit, so that the tests of the state machine
//! need no tokio.
//!
//! | Environment | Seeds |
//! |---|---|
//! | Nothing | The seeds that the test names |
//! | `RAFTSMAN_SEEDS=sample`, which `make test` sets for some tests | Every 13th of them |
//! | `RAFTSMAN_SEEDS=5000` | That many, from the test's first seed or from `RAFTSMAN_SEED` |
//! | `RAFTSMAN_SEED=7` | Only that seed |

use std::iter::StepBy;
use std::ops::Range;

/// Tests derive choices from the remainders of a seed, and this prime divides none of their divisors.
const SAMPLE_STEP: usize = 13;

/// The seeds that a test must run.
#[derive(Debug)]
pub struct Seeds {
    chosen: Range<u64>,
    step: usize,
    default_count: u64,
}

impl Seeds {
    /// Returns the seeds that the environment selects for a test that normally runs `default`.
    pub fn select(default: Range<u64>) -> Seeds {
        let variable = |name| std::env::var(name).ok().filter(|text| !text.is_empty());
        let (seed, count) = (variable("RAFTSMAN_SEED"), variable("RAFTSMAN_SEEDS"));
        Seeds::from_settings(default, seed.as_deref(), count.as_deref())
    }

    pub fn iter(&self) -> StepBy<Range<u64>> {
        self.chosen.clone().step_by(self.step)
    }

    pub fn count(&self) -> u64 {
        (self.chosen.end - self.chosen.start).div_ceil(self.step as u64)
    }

    /// Returns whether there are at least as many seeds as by default. Only then must the test reach its rare cases.
    pub fn are_complete(&self) -> bool {
        self.count() >= self.default_count
    }

    fn from_settings(default: Range<u64>, seed: Option<&str>, count: Option<&str>) -> Seeds {
        let default_count = default.end - default.start;
        let seed = seed.map(|text| number("RAFTSMAN_SEED must be a number", text));
        let (chosen, step) = match (seed, count) {
            (Some(seed), None | Some("sample")) => (seed..seed + 1, 1),
            (None, None) => (default, 1),
            (None, Some("sample")) => (default, SAMPLE_STEP),
            (_, Some(count)) => {
                let first = seed.unwrap_or(default.start);
                (first..first + number("RAFTSMAN_SEEDS must be a number or `sample`", count), 1)
            }
        };
        assert!(!chosen.is_empty(), "RAFTSMAN_SEEDS must be at least 1");
        Seeds { chosen, step, default_count }
    }
}

fn number(rule: &str, text: &str) -> u64 {
    text.parse().unwrap_or_else(|_| panic!("{rule}, not {text:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(seed: Option<&str>, count: Option<&str>) -> (Vec<u64>, bool) {
        let seeds = Seeds::from_settings(10..40, seed, count);
        assert_eq!(seeds.count(), seeds.iter().count() as u64);
        (seeds.iter().collect(), seeds.are_complete())
    }

    #[test]
    fn only_the_default_number_of_seeds_or_more_is_complete() {
        assert_eq!(select(None, None), ((10..40).collect(), true));
        assert_eq!(select(None, Some("50")), ((10..60).collect(), true));
        assert_eq!(select(None, Some("sample")), (vec![10, 23, 36], false));
        assert_eq!(select(None, Some("2")), (vec![10, 11], false));
    }

    #[test]
    fn one_seed_is_replayed_also_under_make_test() {
        assert_eq!(select(Some("7"), None), (vec![7], false));
        assert_eq!(select(Some("7"), Some("sample")), (vec![7], false));
        assert_eq!(select(Some("7"), Some("2")), (vec![7, 8], false));
    }

    #[test]
    fn a_setting_that_would_run_nothing_is_rejected() {
        for (seed, count) in [(None, Some("0")), (None, Some("many")), (Some("-1"), None)] {
            assert!(std::panic::catch_unwind(|| select(seed, count)).is_err(), "{seed:?} {count:?}");
        }
    }
}

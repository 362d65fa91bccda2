//! Chooses the feature levels of a seed. Three seeds out of five run at the newest level, as a new cluster does. The
//! other two start at the level of a release, and one of them is raised to the newest level partway.

use raftsman_state_machine::schema::level::NEWEST;

/// The highest feature level of each release.
const RELEASED: [u32; 6] = [1, 6, 11, 16, 17, 18];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LevelPlan {
    pub(super) first: u32,
    /// The percentage of the steps after which an operator raises the level to the newest one.
    pub(super) raise_at_percent: Option<usize>,
}

impl LevelPlan {
    /// Returns the plan of a seed whose workload needs at least the level `required`.
    pub(super) fn of(seed: u64, required: u32) -> LevelPlan {
        // The high bits of a seed select its workload.
        let number = seed as u32 as usize;
        let (round, released) = (number / 5, RELEASED.into_iter().filter(|level| *level >= required));
        let released: Vec<u32> = released.collect();
        match (number % 5, round.checked_rem(released.len()).map(|index| released[index])) {
            (3, Some(first)) => LevelPlan { first, raise_at_percent: None },
            (4, Some(first)) => {
                // The second term gives a level another percentage each time that it comes round.
                let percent = [50, 25, 75][(round + round / RELEASED.len()) % 3];
                LevelPlan { first, raise_at_percent: Some(percent) }
            }
            _ => LevelPlan { first: NEWEST, raise_at_percent: None },
        }
    }

    /// Returns the level at which the seed must end.
    pub(super) fn last(self) -> u32 {
        if self.raise_at_percent.is_some() { NEWEST } else { self.first }
    }
}

#[test]
fn thirty_seeds_keep_and_raise_every_released_level() {
    let levels: Vec<_> =
        (0..30).map(|seed| LevelPlan::of(seed, 1)).map(|plan| (plan.first, plan.last())).collect();
    for level in RELEASED {
        assert!(levels.contains(&(level, level)) && levels.contains(&(level, NEWEST)), "level {level}");
    }
    assert!(levels.iter().filter(|(first, _)| *first == NEWEST).count() >= 18);
}

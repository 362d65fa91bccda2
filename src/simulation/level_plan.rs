//! Chooses the feature levels of a seed. Three seeds out of five run at the newest level, as a new cluster does. The
//! other two start at the level of the previous release, and one of them is raised to the newest level partway.

use raftsman_state_machine::schema::level::{FLOOR, NEWEST};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LevelPlan {
    pub(super) first: u32,
    /// The percentage of the steps after which an operator raises the level to the newest one.
    pub(super) raise_at_percent: Option<usize>,
}

impl LevelPlan {
    pub(super) fn of(seed: u64) -> LevelPlan {
        // The high bits of a seed select its workload.
        let number = seed as u32 as usize;
        match number % 5 {
            3 => LevelPlan { first: FLOOR, raise_at_percent: None },
            4 => LevelPlan { first: FLOOR, raise_at_percent: Some([50, 25, 75][number / 5 % 3]) },
            _ => LevelPlan { first: NEWEST, raise_at_percent: None },
        }
    }

    /// Returns the level at which the seed must end.
    pub(super) fn last(self) -> u32 {
        if self.raise_at_percent.is_some() { NEWEST } else { self.first }
    }
}

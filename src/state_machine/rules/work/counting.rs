//! Decides what uses up the count of a repeat job.

use raftsman_domain::JobSpec;

use crate::schema::level::Rule;
use crate::tables::row_reader::Rows;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Counting {
    /// Only the occurrences that get a run count.
    #[default]
    Runs,
    /// Skipped occurrences count too.
    Occurrences,
}

impl Counting {
    pub(crate) fn of(level: u32, spec: &JobSpec) -> Counting {
        let is_default =
            Rule::SkippedOccurrencesDoNotCount.applies_at(level) && !spec.extension.counts_skipped;
        if is_default || spec.extension.count_runs { Counting::Runs } else { Counting::Occurrences }
    }
}

impl Rows<'_> {
    pub fn counting(&self, spec: &JobSpec) -> Counting {
        Counting::of(self.meta().feature_level, spec)
    }
}

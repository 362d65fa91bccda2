//! The result of one rule. Any violation makes the verdict invalid. Otherwise, anything that could not be
//! checked makes it unknown.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The maximum number of stored examples. All violations are counted.
const EXAMPLES_MAX: usize = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Verdict {
    Valid,
    /// The test run had nothing for this rule to check.
    NotExercised,
    Unknown,
    Invalid,
}

impl Verdict {
    /// Returns the worst verdict of the exercised rules, or unknown if no rule was exercised.
    pub(crate) fn combine(verdicts: impl IntoIterator<Item = Verdict>) -> Verdict {
        verdicts
            .into_iter()
            .filter(|verdict| *verdict != Verdict::NotExercised)
            .max()
            .unwrap_or(Verdict::Unknown)
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Finding {
    /// The number of items that the rule checked.
    pub(crate) checked: u64,
    pub(crate) counts: BTreeMap<String, u64>,
    pub(crate) violations: u64,
    pub(crate) examples: Vec<String>,
    pub(crate) doubts: Vec<String>,
}

impl Finding {
    pub(crate) fn checked(&mut self, n: usize) {
        self.checked += n as u64;
    }

    pub(crate) fn count(&mut self, label: impl Into<String>, n: usize) {
        *self.counts.entry(label.into()).or_default() += n as u64;
    }

    pub(crate) fn violation(&mut self, example: impl Into<String>) {
        self.violations += 1;
        if self.examples.len() < EXAMPLES_MAX {
            self.examples.push(example.into());
        }
    }

    /// Records why something could not be checked.
    pub(crate) fn doubt(&mut self, why: impl Into<String>) {
        let why = why.into();
        if !self.doubts.contains(&why) && self.doubts.len() < EXAMPLES_MAX {
            self.doubts.push(why);
        }
    }

    pub(crate) fn verdict(&self) -> Verdict {
        if self.violations > 0 {
            Verdict::Invalid
        } else if !self.doubts.is_empty() {
            Verdict::Unknown
        } else if self.checked == 0 {
            Verdict::NotExercised
        } else {
            Verdict::Valid
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn combined_verdict_is_the_worst_of_the_exercised_rules() {
        let combine = |verdicts: &[Verdict]| Verdict::combine(verdicts.iter().copied());
        use Verdict::{Invalid, NotExercised, Unknown, Valid};
        assert_eq!(combine(&[Valid, Unknown, Invalid]), Invalid);
        assert_eq!(combine(&[Valid, Unknown, NotExercised]), Unknown);
        assert_eq!(combine(&[]), Unknown);
        assert_eq!(combine(&[NotExercised]), Unknown);
        assert_eq!(combine(&[Valid, NotExercised, Valid]), Valid);
    }
}

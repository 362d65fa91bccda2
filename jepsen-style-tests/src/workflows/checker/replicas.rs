//! Rules U1 and U2: all JobTrackers have the same tables after every entry, even while they run different releases.

use std::collections::BTreeSet;

use crate::checker::Finding;
use crate::workflows::evidence::WorkflowEvidence;

/// Returns the code, name and finding of each rule.
pub(super) fn check(evidence: &WorkflowEvidence) -> [(&'static str, &'static str, Finding); 2] {
    [("U1", "digest agreement", agreement(evidence)), ("U2", "mixed releases", mixed_releases(evidence))]
}

fn agreement(evidence: &WorkflowEvidence) -> Finding {
    let mut finding = Finding::default();
    for (index, by_node) in evidence.digests.iter().filter(|(_, by_node)| by_node.len() > 1) {
        finding.checked(1);
        if by_node.values().collect::<BTreeSet<_>>().len() > 1 {
            finding.violation(format!("the digests after entry {index} differ: {by_node:?}"));
        }
    }
    finding
}

/// Checks that U1 has compared the two releases, and that the upgrade has raised the feature level.
fn mixed_releases(evidence: &WorkflowEvidence) -> Finding {
    let mut finding = Finding::default();
    let Some(upgrade) = &evidence.upgrade else { return finding };
    for (_, by_node) in evidence.digests.iter().filter(|(index, _)| upgrade.mixed_entries.contains(index)) {
        let has_both = by_node.contains_key(&upgrade.first_node) && by_node.contains_key(&upgrade.last_node);
        finding.checked(usize::from(has_both));
    }
    if finding.checked == 0 {
        finding.doubt("no entry has a digest from both releases");
    }
    if upgrade.level < upgrade.level_max {
        finding.violation(format!(
            "the upgrade ended at feature level {} instead of {}",
            upgrade.level, upgrade.level_max
        ));
    }
    finding
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::Verdict::{self, Invalid, Unknown, Valid};
    use crate::workflows::evidence::Upgrade;

    /// Returns the verdicts of U1 and U2 for a cluster in which only entry 2 was applied by both releases.
    fn verdicts(digests: &[(u64, &str, &str)], level: u32) -> [Verdict; 2] {
        let (first_node, last_node) = ("n1".into(), "n3".into());
        let upgrade = Some(Upgrade { first_node, last_node, mixed_entries: 2..3, level, level_max: 18 });
        let mut evidence = WorkflowEvidence { upgrade, ..WorkflowEvidence::default() };
        for &(index, node, digest) in digests {
            evidence.digests.entry(index).or_default().insert(node.into(), digest.into());
        }
        check(&evidence).map(|(.., finding)| finding.verdict())
    }

    #[test]
    fn releases_must_be_compared_and_agree() {
        assert_eq!(verdicts(&[(2, "n1", "a"), (2, "n3", "a")], 18), [Valid, Valid]);
        assert_eq!(verdicts(&[(2, "n1", "a"), (2, "n3", "b")], 18), [Invalid, Valid]);
        assert_eq!(verdicts(&[(2, "n1", "a"), (2, "n2", "a")], 18), [Valid, Unknown]);
        assert_eq!(verdicts(&[(3, "n1", "a"), (3, "n3", "a")], 18), [Valid, Unknown]);
    }

    #[test]
    fn upgrade_must_reach_the_newest_level() {
        assert_eq!(verdicts(&[(2, "n1", "a"), (2, "n3", "a")], 17), [Valid, Invalid]);
    }
}

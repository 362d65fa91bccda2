//! Rule L3: the external store never accepts a write for a run from an older execution than one it has
//! already accepted. A zombie TaskTracker may attempt such a write.

use std::collections::BTreeMap;

use super::analysis::Analysis;
use super::finding::Finding;
use super::values::Id;

pub(super) fn evaluate(analysis: &Analysis<'_>) -> Finding {
    let mut finding = Finding::default();
    let mut highest: BTreeMap<&str, u64> = BTreeMap::new();
    let mut effects: Vec<_> = analysis.evidence.effects.iter().collect();
    effects.sort_by_key(|effect| effect.t);
    for effect in effects {
        finding.checked(1);
        let before = highest.get(effect.run.as_str()).copied().unwrap_or(0);
        let token = effect.execution;
        match (effect.accepted, token >= before) {
            (true, false) => finding.violation(format!(
                "an effect of {} by {} was accepted at {} after one by {}",
                effect.run,
                Id(token),
                analysis.when(effect.t),
                Id(before)
            )),
            (true, true) => finding.count("accepted", 1),
            (false, false) => finding.count("rejected as stale", 1),
            (false, true) => finding.violation(format!(
                "an effect of {} by {} was rejected at {}, although no newer one had been accepted",
                effect.run,
                Id(token),
                analysis.when(effect.t)
            )),
        }
        if effect.accepted {
            highest.insert(&effect.run, token.max(before));
        }
    }
    finding
}

//! Bounds the number of gates that have their own series in the Prometheus metrics.

use std::cmp::Reverse;

use raftsman_state_machine::{GateUsage, StateMachine};

/// The value of both labels for all remaining gates.
const OTHER: &str = "other";

/// The values of one gate's series.
#[derive(Clone, Debug, Default)]
pub(crate) struct GateSample {
    pub(crate) node_group: String,
    pub(crate) gate: String,
    pub(crate) usage: GateUsage,
    pub(crate) total_concurrency: Option<u32>,
}

/// Copies the counters of all gates. It visits no key, so it is quick enough to run while writers wait.
pub(crate) fn sample_gates(machine: &StateMachine) -> Vec<GateSample> {
    let gates = machine.tables().indexes().gates().all();
    gates
        .map(|(group, name, state)| GateSample {
            node_group: group.to_string(),
            gate: name.to_string(),
            usage: state.usage(),
            total_concurrency: state.row().and_then(|row| row.limits.total_concurrency),
        })
        .collect()
}

/// Returns up to `limit` gates under their own names, and the sum of the rest. Gates with halted or tripped keys come
/// first, so that alerts can name them. The others are chosen by name, which keeps their series stable between scrapes.
pub(crate) fn with_bounded_labels(mut gates: Vec<GateSample>, limit: usize) -> Vec<GateSample> {
    if gates.len() <= limit {
        return gates;
    }
    gates.sort_by_cached_key(|it| {
        let is_named_other = it.node_group == OTHER && it.gate == OTHER;
        (
            is_named_other,
            Reverse(it.usage.halted_keys + it.usage.tripped_keys > 0),
            it.node_group.clone(),
            it.gate.clone(),
        )
    });
    let mut other = GateSample { node_group: OTHER.into(), gate: OTHER.into(), ..GateSample::default() };
    for GateSample { usage, .. } in gates.drain(limit..) {
        other.usage.permits += usage.permits;
        other.usage.ready_runs += usage.ready_runs;
        other.usage.active_keys += usage.active_keys;
        other.usage.halted_keys += usage.halted_keys;
        other.usage.tripped_keys += usage.tripped_keys;
        other.usage.next_probe = other.usage.next_probe.into_iter().chain(usage.next_probe).min();
    }
    gates.push(other);
    gates
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn halted_gates_keep_their_labels_and_the_rest_is_summed() {
        let gates = [("a", 0), ("b", 0), ("c", 0), ("d", 1)].map(|(name, halted_keys)| GateSample {
            gate: name.into(),
            usage: GateUsage { permits: 3, halted_keys, ..GateUsage::default() },
            ..GateSample::default()
        });
        let shown = with_bounded_labels(gates.to_vec(), 2);
        let shown: Vec<_> = shown.iter().map(|it| (it.gate.as_str(), it.usage.permits)).collect();
        assert_eq!(shown, [("d", 3), ("a", 3), ("other", 6)]);
    }
}

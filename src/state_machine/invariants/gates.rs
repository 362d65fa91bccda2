//! The invariants of gates. Concurrency limits are not among them, because a limit may be lowered below its current use;
//! the tests check limits at each start instead.

use std::collections::BTreeSet;

use super::{AllRows, Violation};
use crate::lifecycle::manual_run;
use crate::schema::breaker;
use crate::schema::key::Key;
use crate::schema::row::Row;
use crate::tables::state::Tables;

/// A run that has begun has its gate, and an ordered key has at most one such run. A run that has not begun has the gate
/// and key of its job, which an on-demand job can take from a param of the run.
pub(super) fn runs_match_their_gates(tables: &Tables, rows: &AllRows, violations: &mut Vec<Violation>) {
    let mut begun = BTreeSet::new();
    for (run, live) in &rows.active {
        let gate = live.extension.gate.as_deref();
        let row = gate.and_then(|gate| tables.indexes().gates().get(&live.node_group, &gate.name)?.row());
        let overrides = live.extension.overrides.as_deref();
        let wanted = rows.spec_of(run.job, live).and_then(|spec| manual_run::gate_of(spec, overrides));
        let problem = match (gate, row) {
            _ if live.executions == 0 => {
                if gate.map(|it| (&it.name, &it.key)) == wanted.as_ref().map(|it| (&it.name, &it.key)) {
                    continue;
                }
                "it has not begun, but its gate or key differs from that of its job"
            }
            (Some(_), None) => "it has begun, but its gate does not exist",
            (Some(gate), Some(row))
                if row.limits.ordered && !begun.insert((&live.node_group, &gate.name, &gate.key)) =>
            {
                "another run of its ordered key has begun too"
            }
            _ => continue,
        };
        violations.push(Violation::Run(*run, problem.into()));
    }
}

/// The meta row counts the gates, and only a gate that exists has overrides or halts. The index gives every other key
/// row an expiry once its key has no runs.
pub(super) fn key_rows_belong_to_gates(tables: &Tables, rows: &AllRows, violations: &mut Vec<Violation>) {
    let gates = rows.gates.keys().filter(|key| matches!(key, Key::Gate(..))).count() as u64;
    let counted = u64::from(tables.meta().extension.gates);
    if counted != gates {
        violations.push(Violation::Gates(format!("{counted} gates are counted, but {gates} exist")));
    }
    for (key, row) in &rows.gates {
        if let (Key::GateKey(id), Row::GateKey(row)) = (key, row)
            && (row.halted_by.is_some() || !row.limits.is_empty())
            && !rows.gates.contains_key(&Key::Gate(id.node_group.clone(), id.gate.clone()))
        {
            violations.push(Violation::Gates(format!("{id:?} has an override or a halt, but no gate")));
        }
    }
}

/// A run that a breaker would prefer as a probe has retries left, so that a failed probe cannot end it.
pub(super) fn preferred_probes_can_retry(rows: &AllRows, violations: &mut Vec<Violation>) {
    for (run, live) in rows.active.iter().filter(|(_, live)| live.extension.can_retry) {
        if rows.spec_of(run.job, live).is_some_and(|spec| !breaker::can_retry(spec, live.retries)) {
            violations.push(Violation::Run(*run, "it is marked as able to retry, but it cannot".into()));
        }
    }
}

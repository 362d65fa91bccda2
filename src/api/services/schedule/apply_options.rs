//! Validates the parts of an `ApplyJobs` call that surround its jobs: renames, fallback gates and a dry run's assumptions.

use std::collections::BTreeMap;
use std::sync::Arc;

use raftsman_domain::gate::limits::GATES_MAX;
use raftsman_domain::{FieldError, TaskId, Timestamp};
use raftsman_protocol::gate::parse_gate_definition;
use raftsman_protocol::pb;
use raftsman_state_machine::Key;
use raftsman_state_machine::schema::calendar::CalendarRow;
use raftsman_state_machine::schema::gate::GateRow;
use raftsman_state_machine::schema::job_set::DefinitionExtension;
use raftsman_state_machine::schema::row::Row;
use tonic::Status;

use super::parse_owner;
use crate::common::handler_support::invalid_argument;
use crate::services::calendar::set_command;

pub(super) fn extension(wanted: &pb::JobDefinition, violations: &mut Vec<FieldError>) -> DefinitionExtension {
    let mut extension = DefinitionExtension { suspended: wanted.suspended, ..DefinitionExtension::default() };
    match Some(&wanted.renamed_from).filter(|task| !task.is_empty()).map(TaskId::new).transpose() {
        Ok(task) => extension.renamed_from = task,
        Err(error) => violations.push(FieldError::new("renamed_from", error.problem)),
    }
    if wanted.fallback_gates.len() > GATES_MAX as usize {
        let problem = format!("has {} gates; at most {GATES_MAX} are allowed", wanted.fallback_gates.len());
        violations.push(FieldError::new("fallback_gates", problem));
    }
    match wanted.fallback_gates.iter().map(parse_gate_definition).collect() {
        Ok(gates) => extension.fallback_gates = gates,
        Err(errors) => violations.extend(under("fallback_gates", errors)),
    }
    extension
}

/// Returns the rows that a dry run sees instead of the stored ones.
pub(super) fn assumed_rows(request: &pb::ApplyJobsRequest) -> Result<BTreeMap<Key, Row>, Status> {
    let mut rows = BTreeMap::new();
    for pb::Gate { node_group, name, limits, declared, job_set, .. } in request.assumed_gates.iter().cloned()
    {
        let (group, name, limits) = parse_gate_definition(&pb::GateDefinition { node_group, name, limits })
            .map_err(|errors| invalid_argument(under("assumed_gates", errors)))?;
        let mut row = GateRow { declared, ..GateRow::new(limits) };
        row.extension.owner = parse_owner(&job_set)?.map(|set| (set, limits));
        rows.insert(Key::Gate(group, name), Row::Gate(Arc::new(row)));
    }
    for calendar in &request.assumed_calendars {
        let set = set_command(calendar)?;
        let row = CalendarRow::next(None, Timestamp::ZERO, set.calendar.unwrap_or_default());
        rows.insert(Key::Calendar(set.name), Row::Calendar(Arc::new(row)));
    }
    if !request.dry_run && !rows.is_empty() {
        let problem = "is false, but the request assumes gates or calendars; create them first";
        return Err(invalid_argument(vec![FieldError::new("dry_run", problem)]));
    }
    Ok(rows)
}

fn under(field: &str, errors: Vec<FieldError>) -> Vec<FieldError> {
    errors.into_iter().map(|error| error.under(field)).collect()
}

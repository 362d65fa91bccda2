//! `GateService`: reads gates from the indexes and proposes an operator's changes. Any JobTracker serves these calls,
//! because commands are forwarded to the leader.

use raftsman_domain::presentation::error_line;
use raftsman_domain::{FieldError, GateKey, GateName, NodeGroup, RunId};
use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_protocol::gate::{gate_limits_from_pb, gate_limits_to_pb, key_limits_from_pb, key_limits_to_pb};
use raftsman_protocol::pb::gate_service_server::GateService;
use raftsman_protocol::{Reason, RpcError, parse_id, pb, timestamp};
use raftsman_state_machine::schema::gate::{ChangeGate, GateChange};
use raftsman_state_machine::{Command, GateState, KeyStatus, StateMachine, TopKeysSearch, TripStatus};
use tonic::{Request, Response, Status};

use super::dispatch_controls::propose_switch;
use super::schedule::parse_owner;
use crate::auth::middleware::check_group;
use crate::common::handler_support::{commit_info, invalid_argument, read, read_rows};
use crate::common::idempotency::IdempotencyKey;

/// The length of each list of keys. The lists are built while writers wait, so they must stay short.
const KEYS_DEFAULT: usize = 10;
const KEYS_MAX: usize = 1000;
/// The number of keys that a search visits before it lets writers proceed.
const KEYS_PER_STEP: usize = 4096;

pub(crate) struct GateHandler(pub(crate) JobTracker);

impl GateService for GateHandler {
    async fn list_gates(
        &self,
        request: Request<pb::ListGatesRequest>,
    ) -> Result<Response<pb::ListGatesResponse>, Status> {
        let named = Some(request.get_ref().node_group.as_str()).filter(|group| !group.is_empty());
        let wanted = named.map(NodeGroup::new).transpose().map_err(invalid_field)?;
        if let Some(group) = named {
            check_group(&self.0, &request, group)?;
        }
        let scope = CallerContext::scope();
        let is_listed = |group: &NodeGroup| {
            scope.has_group(group) && wanted.as_ref().is_none_or(|wanted| wanted == group)
        };
        let list = |machine: &StateMachine| {
            let listed = machine.tables().indexes().gates().all().filter(|(group, ..)| is_listed(group));
            Ok(listed.map(|(group, name, state)| gate(group, name, state)).collect::<Vec<_>>())
        };
        let (mut gates, read) = read(&self.0, request.get_ref().consistency, list).await?;
        gates.sort_by(|a, b| (&a.node_group, &a.name).cmp(&(&b.node_group, &b.name)));
        Ok(Response::new(pb::ListGatesResponse { gates, read }))
    }

    async fn get_gate(
        &self,
        request: Request<pb::GetGateRequest>,
    ) -> Result<Response<pb::GetGateResponse>, Status> {
        let request = request.into_inner();
        let (group, name) = parse_gate(&request.node_group, &request.name)?;
        let key = request.key.map(GateKey::new).transpose().map_err(invalid_field)?;
        let mut search = TopKeysSearch::new(parse_keys_max(request.keys_max)?);
        let mut step = |machine: &StateMachine| {
            let Some(state) = machine.tables().indexes().gates().get(&group, &name) else {
                let text = format!(
                    "node group {group} has no gate {name}; list its gates with `raftsman gate list -g {group}`"
                );
                return Err(RpcError::not_applied(Reason::GateNotFound, text));
            };
            let top = search.step(state, KEYS_PER_STEP);
            Ok(top
                .map(|top| (gate(&group, &name, state), top, key.as_ref().map(|key| state.key_status(key)))))
        };
        let (mut found, read) = read(&self.0, request.consistency, |machine| Ok(step(machine))).await?;
        let (gate, top, key) = loop {
            if let Some(found) = found? {
                break found;
            }
            tokio::task::yield_now().await;
            found = self.0.read(&mut step);
        };
        let statuses = |keys: &[KeyStatus]| keys.iter().map(key_status).collect();
        Ok(Response::new(pb::GetGateResponse {
            gate: Some(gate),
            busiest_keys: statuses(&top.busiest),
            most_delayed_keys: statuses(&top.most_delayed),
            halted_keys: statuses(&top.halted),
            overridden_keys: statuses(&top.overridden),
            key: key.as_ref().map(key_status),
            read,
            tripped_keys: statuses(&top.tripped),
        }))
    }

    async fn set_gate(
        &self,
        request: Request<pb::SetGateRequest>,
    ) -> Result<Response<pb::SetGateResponse>, Status> {
        let mut request = request.into_inner();
        let retry = IdempotencyKey::of(request.idempotency.take(), "set_gate", &request)?;
        let gate = parse_gate(&request.node_group, &request.name)?;
        let change = set_change(&request)?;
        let (changed, committed) = self.change(&retry, gate, change).await?;
        Ok(Response::new(pb::SetGateResponse { changed, committed }))
    }

    async fn set_gate_key(
        &self,
        request: Request<pb::SetGateKeyRequest>,
    ) -> Result<Response<pb::SetGateKeyResponse>, Status> {
        let mut request = request.into_inner();
        let retry = IdempotencyKey::of(request.idempotency.take(), "set_gate_key", &request)?;
        let gate = parse_gate(&request.node_group, &request.name)?;
        let key = GateKey::new(&request.key).map_err(invalid_field)?;
        let limits = key_limits_from_pb(&request.limits.unwrap_or_default()).map_err(invalid_limits)?;
        limits.check().map_err(invalid_limits)?;
        let (changed, committed) = self.change(&retry, gate, GateChange::SetKey { key, limits }).await?;
        Ok(Response::new(pb::SetGateKeyResponse { changed, committed }))
    }

    async fn release_gate_key(
        &self,
        request: Request<pb::ReleaseGateKeyRequest>,
    ) -> Result<Response<pb::ReleaseGateKeyResponse>, Status> {
        let mut request = request.into_inner();
        let retry = IdempotencyKey::of(request.idempotency.take(), "release_gate_key", &request)?;
        let gate = parse_gate(&request.node_group, &request.name)?;
        let key = GateKey::new(&request.key).map_err(invalid_field)?;
        let change = if request.halted_by_run_id.is_empty() {
            if request.breaker { GateChange::ResetBreaker { key } } else { GateChange::Release { key } }
        } else if request.breaker {
            let problem = "cannot be combined with breaker, which never lifts a halt; remove one of them";
            return Err(invalid_field(FieldError::new("halted_by_run_id", problem)));
        } else {
            let halted_by = parse_id("halted_by_run_id", &request.halted_by_run_id).map_err(invalid_field)?;
            GateChange::ReleaseHalt { key, halted_by }
        };
        let (changed, committed) = self.change(&retry, gate, change).await?;
        Ok(Response::new(pb::ReleaseGateKeyResponse { changed, committed }))
    }

    async fn delete_gate(
        &self,
        request: Request<pb::DeleteGateRequest>,
    ) -> Result<Response<pb::DeleteGateResponse>, Status> {
        let mut request = request.into_inner();
        let retry = IdempotencyKey::of(request.idempotency.take(), "delete_gate", &request)?;
        let gate = parse_gate(&request.node_group, &request.name)?;
        let change = match parse_owner(&request.job_set)? {
            None => GateChange::Delete,
            Some(set) => {
                let users = |machine: &StateMachine| machine.gate_users();
                let (is_named, _) =
                    read_rows(&self.0, pb::Consistency::Linearizable.into(), users, |rows, users| {
                        users.is_named(rows, &gate)
                    })
                    .await?;
                GateChange::Prune { set, is_named }
            }
        };
        let (_, committed) = self.change(&retry, gate, change).await?;
        Ok(Response::new(pb::DeleteGateResponse { committed }))
    }
}

impl GateHandler {
    /// Commits a change and returns whether it had any effect.
    async fn change(
        &self,
        retry: &IdempotencyKey,
        (node_group, name): (NodeGroup, GateName),
        change: GateChange,
    ) -> Result<(bool, Option<pb::Committed>), Status> {
        let command = Command::ChangeGate(ChangeGate { node_group, name, change }.into());
        let (done, changed) = propose_switch(&self.0, retry, command).await?;
        Ok((changed, commit_info(&done)))
    }
}

pub(super) fn set_change(request: &pb::SetGateRequest) -> Result<GateChange, Status> {
    let limits = gate_limits_from_pb(&request.limits.clone().unwrap_or_default()).map_err(invalid_limits)?;
    match (parse_owner(&request.job_set)?, request.expected_revision) {
        (None, expected_revision) => Ok(GateChange::Set { limits, expected_revision }),
        (Some(set), None) => Ok(GateChange::Apply { set, limits, take_over: request.take_over }),
        (Some(_), Some(_)) => Err(invalid_field(FieldError::new(
            "expected_revision",
            "cannot be combined with job_set; remove one of them",
        ))),
    }
}

pub(super) fn parse_gate(group: &str, name: &str) -> Result<(NodeGroup, GateName), Status> {
    let name = GateName::new(name).map_err(|error| FieldError::new("name", error.problem));
    match (NodeGroup::new(group), name) {
        (Ok(group), Ok(name)) => Ok((group, name)),
        (group, name) => Err(invalid_argument(group.err().into_iter().chain(name.err()).collect())),
    }
}

fn parse_keys_max(requested: i32) -> Result<usize, Status> {
    match usize::try_from(requested) {
        Ok(0) => Ok(KEYS_DEFAULT),
        Ok(count) if count <= KEYS_MAX => Ok(count),
        Ok(_) | Err(_) => {
            let problem = format!("is {requested}; must be between 0 and {KEYS_MAX}");
            Err(invalid_field(FieldError::new("keys_max", problem)))
        }
    }
}

fn invalid_field(error: FieldError) -> Status {
    invalid_argument(vec![error])
}

fn invalid_limits(errors: Vec<FieldError>) -> Status {
    invalid_argument(errors.into_iter().map(|error| error.under("limits")).collect())
}

pub(super) fn gate(group: &NodeGroup, name: &GateName, state: &GateState) -> pb::Gate {
    let (row, usage) = (state.row(), state.usage());
    pb::Gate {
        node_group: group.to_string(),
        name: name.to_string(),
        limits: row.map(|row| gate_limits_to_pb(&row.limits)),
        revision: row.map_or(0, |row| row.revision),
        declared: row.is_some_and(|row| row.declared),
        job_set: row.and_then(|row| row.job_set()).map(ToString::to_string).unwrap_or_default(),
        overridden: row.is_some_and(|row| row.is_overridden()),
        permits: usage.permits,
        ready_runs: usage.ready_runs,
        active_runs: usage.active_runs,
        active_keys: usage.active_keys,
        halted_keys: usage.halted_keys,
        overridden_keys: usage.overridden_keys,
        throttled_until_time: usage.throttled_until.map(timestamp),
        tripped_keys: usage.tripped_keys,
    }
}

fn key_status(status: &KeyStatus) -> pb::GateKeyStatus {
    pb::GateKeyStatus {
        key: status.key.to_string(),
        permits: status.permits,
        concurrency: status.concurrency.map(|limit| i32::try_from(limit).unwrap_or(i32::MAX)),
        ready_runs: status.ready_runs,
        oldest_due_time: status.oldest_due.map(timestamp),
        holder_run_ids: status.holders.iter().map(RunId::to_string).collect(),
        halted_by_run_id: status.halted_by.map(|run| run.to_string()).unwrap_or_default(),
        throttled_until_time: status.throttled_until.map(timestamp),
        limits: (!status.limits.is_empty()).then(|| key_limits_to_pb(&status.limits)),
        breaker: status.trip.as_ref().map(breaker_status),
    }
}

fn breaker_status(trip: &TripStatus) -> pb::BreakerStatus {
    pb::BreakerStatus {
        trip_time: Some(timestamp(trip.at)),
        next_probe_time: trip.next_probe.map(timestamp),
        probe_run_id: trip.probe.map(|run| run.to_string()).unwrap_or_default(),
        gave_up: trip.next_probe.is_none(),
        last_error: error_line(&trip.error),
    }
}

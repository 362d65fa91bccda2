//! The calls and measurements that the scenarios of gates share.

use raftsman::JobClient;
use raftsman::client::Submit;
use raftsman::protocol::pb::gate_service_client::GateServiceClient;
use raftsman::protocol::{pb, read_timestamp};

use crate::support::scenario::Scenario;

/// The number of runs in a large backlog. The benchmarks measure a million.
pub(super) const BACKLOG: u64 = 2_000;

/// Declares a gate.
pub(super) fn gate(name: &str, key: &str, limits: pb::GateLimits) -> pb::JobGate {
    pb::JobGate { name: name.into(), key: key.into(), limits: Some(limits), key_from_item: false }
}

pub(super) fn concurrency(limit: i32) -> pb::GateLimits {
    pb::GateLimits { concurrency: Some(limit), ..Default::default() }
}

pub(super) async fn read_gate(client: &JobClient, group: &str, name: &str, key: &str) -> pb::GetGateResponse {
    let (node_group, name, key) = (group.into(), name.into(), Some(key.into()));
    let request = pb::GetGateRequest { node_group, name, key, ..Default::default() };
    let get = async |via, request| GateServiceClient::new(via).get_gate(request).await;
    client.read(request, get).await.expect("the gate exists")
}

impl Scenario<'_> {
    pub(super) fn gated(&self, kind: &str, gate: &pb::JobGate) -> Submit {
        let job = pb::Job { kind: kind.into(), gate: Some(gate.clone()), ..Default::default() };
        self.client.submit_job(job).node_group(self.group)
    }

    /// A job that keeps its permit until the runner is released.
    pub(super) fn holding(&self, gate: &pb::JobGate) -> Submit {
        self.gated("work", gate).param("hold", "0")
    }

    /// Submits a job and returns its id.
    pub(super) async fn accepted(&self, job: Submit) -> String {
        job.await.expect("the job is accepted").id().to_owned()
    }

    pub(super) async fn submit_many(&self, count: u64, job: impl Fn() -> Submit) -> Vec<String> {
        let jobs = self.client.submit_all((0..count).map(|_| job())).await;
        jobs.into_iter().map(|job| job.expect("the job is accepted").id().to_owned()).collect()
    }

    pub(super) async fn key_status(&self, gate: &pb::JobGate) -> pb::GateKeyStatus {
        read_gate(&self.client, self.group, &gate.name, &gate.key).await.key.expect("the key was requested")
    }

    /// Waits until the key has these numbers of permits and ready runs.
    pub(super) async fn until_key_has(&self, gate: &pb::JobGate, permits: u64, ready_runs: u64) {
        let has_them = async || {
            let status = self.key_status(gate).await;
            (status.permits, status.ready_runs) == (permits, ready_runs)
        };
        self.until("a key's permits and ready runs", has_them).await;
    }

    /// Waits for the success of these jobs or runs, and returns all their attempts.
    pub(super) async fn attempts_of(&self, ids: &[String]) -> Vec<pb::Attempt> {
        let mut attempts = Vec::new();
        for id in ids {
            attempts.extend(self.ends_as(id, pb::RunState::Succeeded).await.attempts);
        }
        attempts
    }
}

pub(super) fn millis(time: Option<prost_types::Timestamp>) -> u64 {
    read_timestamp(time.expect("the time is set")).expect("the time is valid").as_millis()
}

/// Returns the largest number of half-open intervals that overlap.
pub(super) fn peak(intervals: &[(u64, u64)]) -> usize {
    let open_at = |time: u64| intervals.iter().filter(|(start, end)| (*start..*end).contains(&time)).count();
    intervals.iter().map(|(start, _)| open_at(*start)).max().unwrap_or(0)
}

/// Returns the largest number of attempts that were dispatched and unfinished at the same cluster time.
pub(super) fn peak_of(attempts: &[pb::Attempt]) -> usize {
    peak(&Vec::from_iter(attempts.iter().map(|it| (millis(it.dispatch_time), millis(it.end_time)))))
}

//! Runs the planning and writing of `apply` and `job export` against a state machine in memory.

use std::cell::RefCell;

use futures_util::FutureExt as _;
use raftsman_api::services::InMemoryCluster;
use raftsman_domain::{Millis, Timestamp};
use raftsman_protocol::pb;

use super::super::changes::Changes;
use super::super::cluster::Cluster;
use super::super::export::is_pruned;
use super::super::plan::{self, MissingSecret, SetFlags};
use super::super::read::JobFiles;
use super::super::{ExportArgs, FileFormat};
use crate::common::failure::Failure;
use crate::common::output::spool::Spool;

/// Stored jobs of this level have no renames, declared suspensions or hashes of their work. Tests write them, and upgrade.
pub(super) const STORED_LEVEL: u32 = raftsman_domain::level::HISTORY_BYTES;
pub(super) const NEWEST_LEVEL: u32 = InMemoryCluster::NEWEST_LEVEL;
pub(super) const DAY: Millis = Millis::from_secs(86_400);
/// Longer than retention keeps an ended job.
pub(super) const MONTH: Millis = Millis::from_secs(31 * 86_400);

pub(super) struct TestCluster(RefCell<InMemoryCluster>, pb::GetCallerResponse);

impl TestCluster {
    /// The time starts at 2030-01-01T00:00:00Z.
    pub(super) fn at_level(level: u32) -> TestCluster {
        let mut cluster = InMemoryCluster::new(Timestamp::from_millis(1_893_456_000_000));
        cluster.raise_level(level);
        TestCluster(cluster.into(), pb::GetCallerResponse::default())
    }

    pub(super) fn state(&self) -> std::cell::RefMut<'_, InMemoryCluster> {
        self.0.borrow_mut()
    }

    pub(super) fn fork(&self) -> TestCluster {
        self.fork_as(self.1.clone())
    }

    /// The copy only reports the caller's rights and scope, and does not enforce them.
    pub(super) fn fork_as(&self, caller: pb::GetCallerResponse) -> TestCluster {
        TestCluster(self.state().fork().into(), caller)
    }

    pub(super) fn plan<'a>(&self, files: &'a JobFiles, flags: &SetFlags) -> Result<Changes<'a>, Failure> {
        Changes::plan(self, files, plan::steps(files, MissingSecret::Fail)?, flags).now_or_never().unwrap()
    }

    /// Returns the refusals or the failure as text.
    pub(super) fn write(&self, changes: &mut Changes<'_>) -> Result<(), String> {
        if !changes.is_refused() {
            changes.check_rights().map_err(|failure| failure.message())?;
            changes
                .write(self, String::new())
                .now_or_never()
                .unwrap()
                .map_err(|failure| failure.message())?;
        }
        if changes.is_refused() { Err(refusals(changes).join("\n")) } else { Ok(()) }
    }

    /// Returns the export of all active jobs and members of sets, and its warnings.
    pub(super) fn export(&self) -> (String, Vec<String>) {
        let mut jobs = self.state().jobs();
        jobs.retain(|job| job.end_time.is_none() || !job.job_set.is_empty());
        jobs.retain(|job| !is_pruned(self, job).now_or_never().unwrap());
        let mut spool = Spool::default();
        jobs.iter().for_each(|job| spool.push(&prost::Message::encode_to_vec(job)).unwrap());
        let export =
            ExportArgs::default().documents(self, &spool, FileFormat::Yaml).now_or_never().unwrap().unwrap();
        let warnings = export.warnings.records().map(|warning| String::from_utf8(warning.unwrap()).unwrap());
        (std::io::read_to_string(export.text.reader()).unwrap(), warnings.collect())
    }

    /// Changes the limits of a gate in the node group `g`, as an operator does.
    pub(super) fn override_gate(&self, name: &str, limits: pb::GateLimits) {
        let request = pb::SetGateRequest {
            node_group: "g".into(),
            name: name.into(),
            limits: Some(limits),
            ..Default::default()
        };
        assert_eq!(self.state().set_gate(&request), None);
    }
}

pub(super) fn refusals(changes: &Changes<'_>) -> Vec<String> {
    let of_jobs = changes.steps.iter().filter_map(|step| {
        Some(format!("{}: {:?}", step.definition.job.task_id, step.result.refusal.as_ref()?))
    });
    of_jobs.chain(changes.conflicts.clone()).collect()
}

impl Cluster for TestCluster {
    async fn caller(&self) -> Result<pb::GetCallerResponse, Failure> {
        Ok(self.1.clone())
    }

    async fn revisions(&self, job_id: &str) -> Result<Vec<pb::Revision>, Failure> {
        Ok(self.state().revisions(job_id.parse().unwrap()))
    }

    async fn gates(&self) -> Result<Vec<pb::Gate>, Failure> {
        Ok(self.state().gates())
    }

    async fn calendars(&self) -> Result<Vec<pb::Calendar>, Failure> {
        Ok(self.state().calendars())
    }

    async fn calendar(&self, name: &str) -> Result<pb::Calendar, Failure> {
        Ok(self.state().calendars().into_iter().find(|calendar| calendar.name == name).unwrap())
    }

    async fn list_job_set(&self, request: pb::ListJobSetRequest) -> Result<pb::ListJobSetResponse, Failure> {
        Ok(self.state().list_job_set(&request))
    }

    async fn apply_jobs(&self, mut request: pb::ApplyJobsRequest) -> Result<pb::ApplyJobsResponse, Failure> {
        if self.state().level() == STORED_LEVEL {
            // The commands of that level have no fallback gates.
            request.jobs.iter_mut().for_each(|job| job.fallback_gates.clear());
        }
        Ok(self.state().apply_jobs(&request))
    }

    async fn prune_jobs(&self, request: pb::PruneJobsRequest) -> Result<pb::PruneJobsResponse, Failure> {
        Ok(self.state().prune_jobs(request))
    }

    async fn set_gate(&self, request: pb::SetGateRequest) -> Result<pb::SetGateResponse, Failure> {
        response(self.state().set_gate(&request))
    }

    async fn delete_gate(&self, request: pb::DeleteGateRequest) -> Result<pb::DeleteGateResponse, Failure> {
        response(self.state().delete_gate(&request))
    }

    async fn set_calendar(
        &self,
        request: pb::SetCalendarRequest,
    ) -> Result<pb::SetCalendarResponse, Failure> {
        response(self.state().set_calendar(&request))
    }

    async fn delete_calendar(
        &self,
        request: pb::DeleteCalendarRequest,
    ) -> Result<pb::DeleteCalendarResponse, Failure> {
        response(self.state().delete_calendar(&request))
    }
}

fn response<T: Default>(rejection: Option<String>) -> Result<T, Failure> {
    rejection.map_or_else(|| Ok(T::default()), |text| Err(Failure::Conflict(text)))
}

//! Checks that a cluster supports a request before it is sent, because an older JobTracker ignores the fields that it
//! does not know.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use raftsman_domain::level::{SECRET_PAYLOADS, V0_1_3};
use raftsman_protocol::gate::{BREAKERS, BREAKERS_LEVEL, GATE_FIELDS, declares_breaker, uses_gate_fields};
use raftsman_protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman_protocol::pb::schedule_service_client::ScheduleServiceClient;
use raftsman_protocol::workflow::{
    STEP_OPTIONS, STEP_OPTIONS_LEVEL, uses_step_options, uses_workflow_fields,
};
use raftsman_protocol::{Reason, RpcError, pb};
use tokio::time::Instant;

use super::{ClientError, JobClient};

/// The feature level of job sets, run overrides, and a job's description, owner, tags and notification policy.
const JOB_SETS: u32 = 8;
/// The feature level of steps, shards, labels and sticky keys.
pub(super) const WORKFLOWS: u32 = 9;
/// The feature level of gates, debouncing, calendars, start and end times, and spread.
pub(super) const GATES: u32 = 10;
/// The feature level of on-demand jobs, of stopping a workflow with its cleanup steps, and of the options of a step.
pub(super) const COMPOSITION: u32 = STEP_OPTIONS_LEVEL;
/// The feature level of checkpoints, signals, at-most-once jobs and fixed delays.
pub(super) const CHECKPOINTS: u32 = pb::Job::CHECKPOINTS_LEVEL;
/// The feature level of dry runs.
pub(super) const PLANS: u32 = 17;

/// What a client has learned about its cluster's feature level.
#[derive(Debug, Default)]
pub(super) struct KnownLevel {
    /// The highest level seen. A cluster's level never decreases.
    level: AtomicU32,
    /// Whether the token may not read the cluster's status, as is the case for a scoped token.
    is_hidden: AtomicBool,
    /// Whether the token may not open a session either, as is the case for a scoped viewer.
    is_unreadable: AtomicBool,
}

/// Returns the level that the job needs, if it is [`WORKFLOWS`] or a later one. A client session reports those levels.
pub(super) fn level_of_job(job: &pb::Job) -> Option<u32> {
    if job.secret_payload() {
        return Some(SECRET_PAYLOADS);
    }
    if job.closes_failures_on_success() {
        return Some(V0_1_3);
    }
    if declares_breaker(job) {
        return Some(BREAKERS_LEVEL);
    }
    if job.uses_level_18_fields() {
        return Some(pb::Job::LEVEL_18);
    }
    if job.uses_checkpoint_fields() {
        return Some(CHECKPOINTS);
    }
    if job.uses_health_fields() {
        return Some(pb::Job::HEALTH_LEVEL);
    }
    if job.on_demand() || uses_step_options(&job.steps) {
        return Some(COMPOSITION);
    }
    if uses_gate_fields(job) { Some(GATES) } else { uses_workflow_fields(job).then_some(WORKFLOWS) }
}

/// Returns the highest result of [`level_of_job`].
pub(super) fn level_of_jobs(jobs: &[pb::Job]) -> Option<u32> {
    jobs.iter().filter_map(level_of_job).max()
}

/// Returns the error for a request that needs a level that [`level_of_job`] returned.
pub(super) fn unsupported(needed: u32) -> RpcError {
    match needed {
        SECRET_PAYLOADS.. => {
            level_too_low(&format!("close_failures, {} and {BREAKERS}", pb::Job::SECRET_PAYLOADS))
        }
        pb::Job::LEVEL_18 => level_too_low(pb::Job::LEVEL_18_FIELDS),
        CHECKPOINTS.. => level_too_low(pb::Job::CHECKPOINT_FIELDS),
        pb::Job::HEALTH_LEVEL => level_too_low(pb::Job::HEALTH_FIELDS),
        COMPOSITION.. => level_too_low(&format!("on-demand jobs and {STEP_OPTIONS}")),
        GATES.. => level_too_low(GATE_FIELDS),
        _ => level_too_low("workflows, shards, labels and sticky keys"),
    }
}

pub(super) fn level_too_low(feature: &str) -> RpcError {
    let text = format!(
        "the cluster's feature level is too low for {feature}; upgrade all JobTrackers, then run \
         `raftsman cluster finish-upgrade`"
    );
    RpcError::not_applied(Reason::NodeBehind, text)
}

impl JobClient {
    /// Checks that the cluster would not drop a field of these jobs.
    ///
    /// A client with a FailStore must accept jobs while the cluster cannot be asked. It saves those that need the level
    /// [`WORKFLOWS`] or a later one, and checks again before it sends them.
    pub(super) async fn require_job_support(&self, jobs: &[pb::Job]) -> Result<(), ClientError> {
        match (&self.0.batches.fail_store, level_of_jobs(jobs)) {
            (None, Some(needed)) => self.require_session_level(needed, self.0.caller.deadline()).await,
            (None, None) => self.require_metadata_support(jobs).await,
            (Some(fail_store), Some(needed)) if fail_store.stats().waiting_jobs == 0 => {
                match self.require_session_level(needed, Instant::now() + fail_store.save_after()).await {
                    Err(ClientError::NotDone(_)) => Ok(()),
                    checked => checked,
                }
            }
            (Some(_), _) => Ok(()),
        }
    }

    /// An older JobTracker rejects the paths that it does not know, but it would drop a calendar under the path `cron`
    /// and a gate or a condition under the path `steps`.
    pub(super) async fn require_update_support(&self, values: &pb::Job) -> Result<(), ClientError> {
        if values.secret_payload() {
            return self.require_feature_level(SECRET_PAYLOADS, pb::Job::SECRET_PAYLOADS).await;
        }
        if values.closes_failures_on_success() {
            return self.require_feature_level(V0_1_3, "close_failures").await;
        }
        if declares_breaker(values) {
            return self.require_feature_level(BREAKERS_LEVEL, BREAKERS).await;
        }
        if values.uses_level_18_fields() {
            return self.require_feature_level(pb::Job::LEVEL_18, pb::Job::LEVEL_18_FIELDS).await;
        }
        if values.uses_checkpoint_fields() {
            return self.require_feature_level(CHECKPOINTS, pb::Job::CHECKPOINT_FIELDS).await;
        }
        if values.uses_health_fields() {
            return self.require_feature_level(pb::Job::HEALTH_LEVEL, pb::Job::HEALTH_FIELDS).await;
        }
        if uses_step_options(&values.steps) {
            return self.require_feature_level(COMPOSITION, STEP_OPTIONS).await;
        }
        if !uses_gate_fields(values) {
            return Ok(());
        }
        self.require_feature_level(GATES, GATE_FIELDS).await
    }

    /// Fails with NODE_BEHIND if the cluster has not reached a level, which must be [`WORKFLOWS`] or a later one.
    pub(super) async fn require_session_level(
        &self,
        needed: u32,
        deadline: Instant,
    ) -> Result<(), ClientError> {
        match self.0.batches.sequences.has_level(&self.0.caller, deadline, needed).await? {
            true => Ok(()),
            false => Err(ClientError::Refused(unsupported(needed))),
        }
    }

    /// Checks that the cluster would not drop the description, owner, tags or notification policy of these jobs.
    #[doc(hidden)]
    pub async fn require_metadata_support(&self, jobs: &[pb::Job]) -> Result<(), ClientError> {
        if !jobs.iter().any(pb::Job::has_metadata) {
            return Ok(());
        }
        self.require_feature_level(JOB_SETS, "a job's description, owner, tags and notification policy").await
    }

    /// Checks that the cluster would not ignore overrides and run the job with its usual input.
    #[doc(hidden)]
    pub async fn require_overrides_support(&self) -> Result<(), ClientError> {
        self.require_feature_level(JOB_SETS, "run overrides").await
    }

    /// Fails with NODE_BEHIND if the cluster has not reached the level that `feature` needs.
    #[doc(hidden)]
    pub async fn require_feature_level(&self, needed: u32, feature: &str) -> Result<(), ClientError> {
        if self.has_feature_level(needed).await? {
            Ok(())
        } else {
            Err(ClientError::Refused(level_too_low(feature)))
        }
    }

    /// Like [`JobClient::require_feature_level`], for a read. It passes if the token cannot learn the level, so the caller must
    /// also check the response.
    pub(super) async fn require_level_to_read(&self, needed: u32, feature: &str) -> Result<(), ClientError> {
        let is_unreadable = &self.0.known_level.is_unreadable;
        if is_unreadable.load(Ordering::Relaxed) {
            return Ok(());
        }
        match self.require_feature_level(needed, feature).await {
            Err(error) if error.reason() == Some(Reason::PermissionDenied) => {
                is_unreadable.store(true, Ordering::Relaxed);
                Ok(())
            }
            checked => checked,
        }
    }

    #[doc(hidden)]
    pub async fn has_feature_level(&self, needed: u32) -> Result<bool, ClientError> {
        match self.supports(needed).await {
            // Only reads were sent, so nothing can have been applied.
            Err(ClientError::Unknown(rpc_error)) => Err(ClientError::NotDone(rpc_error)),
            result => result,
        }
    }

    pub(super) async fn supports(&self, needed: u32) -> Result<bool, ClientError> {
        let (caller, known) = (&self.0.caller, &self.0.known_level);
        if known.level.load(Ordering::Relaxed) >= needed || caller.recording.is_some() {
            return Ok(true);
        }
        if !known.is_hidden.load(Ordering::Relaxed) {
            let call = |via| async move { ClusterServiceClient::new(via).status(pb::StatusRequest {}).await };
            match caller.call(caller.deadline(), call).await {
                Ok(status) => {
                    known.level.fetch_max(status.feature_level, Ordering::Relaxed);
                    return Ok(status.feature_level >= needed);
                }
                Err(error) if error.reason() == Some(Reason::PermissionDenied) => {
                    known.is_hidden.store(true, Ordering::Relaxed);
                }
                Err(error) => return Err(error),
            }
        }
        if needed >= WORKFLOWS {
            return self.0.batches.sequences.has_level(caller, caller.deadline(), needed).await;
        }
        self.leader_has_schedule_service().await
    }

    /// A leader with the schedule service knows the fields of its level, and rejects them itself until the upgrade is
    /// finished. Any job id serves for the question, because a missing job is also an answer from that service.
    async fn leader_has_schedule_service(&self) -> Result<bool, ClientError> {
        let call = |via| async move {
            let target = Some(pb::list_revisions_request::Target::JobId("1.0".into()));
            let request = pb::ListRevisionsRequest { target, ..Default::default() };
            ScheduleServiceClient::new(via).list_revisions(request).await
        };
        let Err(error) = self.0.caller.call(self.0.caller.deadline(), call).await else { return Ok(true) };
        match error.reason() {
            Some(Reason::JobNotFound) => Ok(true),
            // A JobTracker restricts the calls that it does not know to admins.
            Some(Reason::Unsupported | Reason::PathUnknown | Reason::PermissionDenied) => Ok(false),
            _ => Err(error),
        }
    }
}

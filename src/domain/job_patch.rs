//! A partial update of a job.
//!
//! A patch overwrites only the fields that it sets, so concurrent updates of different fields do not undo
//! each other. It cannot change the task id, which identifies the job, or options that apply only to the
//! submit.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::extension::{Extension as _, PatchExtension};
use super::{
    Backoff, ContentType, DstRule, FieldError, JobSpec, Kind, Millis, MisfirePolicy, NodeGroup, Schedule,
    SecretParams, Timestamp,
};

/// The fields to change in a job. `None` leaves a field unchanged, and `Some(None)` clears an optional field.
/// Fields are stored by position.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobPatch {
    /// Moves the job to another node group.
    pub node_group: Option<NodeGroup>,
    pub kind: Option<Kind>,
    pub content_type: Option<ContentType>,
    pub payload: Option<Bytes>,
    /// Replaces all params. Params that are not listed are removed.
    pub params: Option<BTreeMap<String, String>>,
    pub priority: Option<i32>,
    pub schedule: Option<SchedulePatch>,
    pub retries_max: Option<u32>,
    pub backoff: Option<Backoff>,
    pub run_timeout: Option<Option<Millis>>,
    pub start_deadline: Option<Option<Millis>>,
    pub rely_on_previous_cycle: Option<bool>,
    pub misfire: Option<MisfirePolicy>,
    pub misfire_after: Option<Millis>,
    pub need_feedback: Option<bool>,
    pub submit_node_group: Option<Option<NodeGroup>>,
    /// Replaces all secret params. The field requires feature level 4 and is encoded separately from the
    /// others.
    #[serde(skip)]
    pub secret_params: Option<SecretParams>,
    #[serde(skip)]
    pub extension: PatchExtension,
}

/// Changes a schedule without changing the job type. Variants are stored by position, so only append new
/// ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SchedulePatch {
    RealTime,
    TriggerTime(Timestamp),
    Cron { expression: Option<String>, time_zone: Option<String>, dst: Option<DstRule> },
    Repeat { interval: Option<Millis>, count: Option<Option<u64>>, first: Option<Option<Timestamp>> },
}

/// The reason why a patch cannot be applied to a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PatchError {
    /// The patch's schedule belongs to a different job type.
    TypeDiffers,
    /// The patched job would be invalid.
    Wrong(Vec<FieldError>),
}

impl JobPatch {
    /// Returns the patch that sets every updatable field to its value in `spec`. The secret params stay unchanged,
    /// because the revision history does not retain their values.
    pub fn restoring(spec: &JobSpec) -> JobPatch {
        JobPatch {
            node_group: Some(spec.node_group.clone()),
            kind: Some(spec.kind.clone()),
            content_type: Some(spec.content_type.clone()),
            payload: Some(spec.payload.clone()),
            params: Some(spec.params.clone()),
            priority: Some(spec.priority),
            schedule: Some(SchedulePatch::restoring(&spec.schedule)),
            retries_max: Some(spec.retry.retries_max),
            backoff: Some(spec.retry.backoff),
            run_timeout: Some(spec.run_timeout),
            start_deadline: Some(spec.start_deadline),
            rely_on_previous_cycle: Some(spec.rely_on_previous_cycle),
            misfire: Some(spec.misfire),
            misfire_after: Some(spec.misfire_after),
            need_feedback: Some(spec.need_feedback),
            submit_node_group: Some(spec.submit_node_group.clone()),
            secret_params: None,
            extension: PatchExtension::restoring(&spec.extension),
        }
    }

    /// Returns the patch without the extension fields that need a later feature level than `level`.
    #[doc(hidden)]
    pub fn limited_to_level(mut self, level: u32) -> JobPatch {
        self.extension.clear_levels(level + 1..);
        self
    }

    /// The lowest feature level that knows all extension fields of the patch and of its steps; 0 if it uses none.
    pub fn level(&self) -> u32 {
        let steps = self.extension.workflow.iter().flatten().map(|workflow| workflow.level());
        let gate = self.extension.gate.iter().flatten().map(|gate| gate.level());
        steps.chain(gate).fold(self.extension.level(), u32::max)
    }

    /// Returns a copy of `job` with the patch applied.
    ///
    /// # Errors
    /// Fails if the patch changes the job type, would reveal a secret payload, or if the result fails `JobSpec::check`.
    pub fn applied_to(&self, job: &JobSpec) -> Result<JobSpec, PatchError> {
        if self.reveals_payload_of(job) {
            return Err(PatchError::Wrong(vec![JobPatch::revealed_payload_error()]));
        }
        let mut job = job.clone();
        if let Some(patch) = &self.schedule {
            patch.apply_to(&mut job.schedule)?;
        }
        set(&mut job.node_group, self.node_group.as_ref());
        set(&mut job.kind, self.kind.as_ref());
        set(&mut job.content_type, self.content_type.as_ref());
        set(&mut job.payload, self.payload.as_ref());
        set(&mut job.params, self.params.as_ref());
        set(&mut job.secret_params, self.secret_params.as_ref());
        set(&mut job.priority, self.priority.as_ref());
        set(&mut job.retry.retries_max, self.retries_max.as_ref());
        set(&mut job.retry.backoff, self.backoff.as_ref());
        set(&mut job.run_timeout, self.run_timeout.as_ref());
        set(&mut job.start_deadline, self.start_deadline.as_ref());
        set(&mut job.rely_on_previous_cycle, self.rely_on_previous_cycle.as_ref());
        set(&mut job.misfire, self.misfire.as_ref());
        set(&mut job.misfire_after, self.misfire_after.as_ref());
        set(&mut job.need_feedback, self.need_feedback.as_ref());
        set(&mut job.submit_node_group, self.submit_node_group.as_ref());
        self.extension.apply_to(&mut job.extension);
        job.check().map_err(PatchError::Wrong)?;
        Ok(job)
    }
}

fn set<T: Clone>(field: &mut T, value: Option<&T>) {
    if let Some(value) = value {
        *field = value.clone();
    }
}

impl SchedulePatch {
    fn restoring(schedule: &Schedule) -> SchedulePatch {
        match schedule {
            Schedule::RealTime => SchedulePatch::RealTime,
            Schedule::TriggerTime(at) => SchedulePatch::TriggerTime(*at),
            Schedule::Cron(cron) => SchedulePatch::Cron {
                expression: Some(cron.expression.clone()),
                time_zone: Some(cron.time_zone.clone()),
                dst: Some(cron.dst),
            },
            Schedule::Repeat(repeat) => SchedulePatch::Repeat {
                interval: Some(repeat.interval),
                count: Some(repeat.count),
                first: Some(repeat.first),
            },
        }
    }

    fn apply_to(&self, schedule: &mut Schedule) -> Result<(), PatchError> {
        match (self, schedule) {
            (SchedulePatch::RealTime, Schedule::RealTime) => {}
            (SchedulePatch::TriggerTime(new), Schedule::TriggerTime(at)) => *at = *new,
            (SchedulePatch::Cron { expression, time_zone, dst }, Schedule::Cron(cron)) => {
                set(&mut cron.expression, expression.as_ref());
                set(&mut cron.time_zone, time_zone.as_ref());
                set(&mut cron.dst, dst.as_ref());
            }
            (SchedulePatch::Repeat { interval, count, first }, Schedule::Repeat(repeat)) => {
                set(&mut repeat.interval, interval.as_ref());
                set(&mut repeat.count, count.as_ref());
                set(&mut repeat.first, first.as_ref());
            }
            (
                SchedulePatch::RealTime
                | SchedulePatch::TriggerTime(_)
                | SchedulePatch::Cron { .. }
                | SchedulePatch::Repeat { .. },
                _,
            ) => return Err(PatchError::TypeDiffers),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Children, CronSchedule, FanOut, Identity, Owner, Route, SpawnTarget, Tag, TaskId};

    fn cron() -> JobSpec {
        let name = "any";
        let mut job =
            JobSpec::new(NodeGroup::new(name).unwrap(), TaskId::new(name).unwrap(), Kind::new(name).unwrap());
        let (expression, time_zone) = ("0 0 2 * * ?".into(), "Asia/Shanghai".into());
        job.schedule = Schedule::Cron(CronSchedule { expression, time_zone, dst: DstRule::SkipFirst });
        job
    }

    #[test]
    fn unset_fields_are_unchanged() {
        let hourly = "0 0 * * * ?".to_owned();
        let schedule = SchedulePatch::Cron { expression: Some(hourly.clone()), time_zone: None, dst: None };
        let patch = JobPatch { schedule: Some(schedule), retries_max: Some(3), ..JobPatch::default() };
        let mut expected = cron();
        expected.retry.retries_max = 3;
        if let Schedule::Cron(cron) = &mut expected.schedule {
            cron.expression = hourly;
        }
        assert_eq!(patch.applied_to(&cron()), Ok(expected));
        assert_eq!(JobPatch::default().applied_to(&cron()), Ok(cron()));
    }

    #[test]
    fn restoring_undoes_changes_except_those_of_secret_params() {
        let mut changed = cron();
        let (expression, time_zone) = ("@hourly".into(), "UTC".into());
        changed.schedule = Schedule::Cron(CronSchedule { expression, time_zone, dst: DstRule::Auto });
        changed.run_timeout = Some(Millis::from_secs(5));
        changed.extension.description = "Sends the report".into();
        changed.extension.owner = Some(Owner::new("finance").unwrap());
        changed.extension.tags = vec![Tag::new("daily").unwrap()];
        changed.extension.notify.failures_in_a_row = 3;
        assert_eq!(JobPatch::restoring(&changed).applied_to(&cron()).as_ref(), Ok(&changed));
        changed.secret_params = SecretParams::new([("key".to_owned(), "rotated".to_owned())].into());
        let expected = JobSpec { secret_params: changed.secret_params.clone(), ..cron() };
        assert_eq!(JobPatch::restoring(&cron()).applied_to(&changed), Ok(expected));
    }

    #[test]
    fn parameters_can_be_cleared() {
        let mut job = cron();
        job.params = [("a".to_owned(), "b".to_owned())].into();
        let patch = JobPatch { params: Some(BTreeMap::new()), ..JobPatch::default() };
        assert_eq!(patch.applied_to(&job), Ok(cron()));
    }

    #[test]
    fn type_change_and_invalid_result_are_rejected() {
        let at = Some(SchedulePatch::TriggerTime(Timestamp::ZERO));
        let patch = JobPatch { schedule: at, ..JobPatch::default() };
        assert_eq!(patch.applied_to(&cron()), Err(PatchError::TypeDiffers));
        let patch = JobPatch { run_timeout: Some(Some(Millis::ZERO)), ..JobPatch::default() };
        let Err(PatchError::Wrong(errors)) = patch.applied_to(&cron()) else {
            panic!("a timeout of 0 ms must be rejected")
        };
        assert_eq!(errors[0].field, "run_timeout");
        let patch = JobPatch { need_feedback: Some(true), ..JobPatch::default() };
        let Err(PatchError::Wrong(errors)) = patch.applied_to(&cron()) else {
            panic!("feedback needs a group")
        };
        assert_eq!(errors[0].field, "submit_node_group");
    }

    #[test]
    fn restoring_covers_sharding_and_routes_but_keeps_a_pin() {
        let mut sharded = cron();
        sharded.extension.sharding = Some(Box::new(FanOut::of(Children::Shards(2))));
        sharded.extension.may_spawn = vec![SpawnTarget { kind: sharded.kind.clone(), node_group: None }];
        let labels = [("gpu".to_owned(), "a100".to_owned())].into();
        sharded.extension.route = Route { labels, sticky_key: Some("acme".into()), pin: None }.unless_empty();
        assert_eq!(JobPatch::restoring(&sharded).applied_to(&cron()).as_ref(), Ok(&sharded));
        assert_eq!(JobPatch::restoring(&cron()).applied_to(&sharded), Ok(cron()));
        assert_eq!(JobPatch::restoring(&cron()).limited_to_level(8).extension.level(), 8);
        let mut pinned = cron();
        pinned.extension.route = Route { pin: Identity::new("a").ok(), ..Route::default() }.unless_empty();
        assert_eq!(JobPatch::restoring(&cron()).applied_to(&pinned).as_ref(), Ok(&pinned));
    }
}

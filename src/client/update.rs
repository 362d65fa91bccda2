//! The builder for a job update, and its result type.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use raftsman_domain::{CloseFailures, Millis, NotifyPolicy, ReportOn, Timestamp};
use raftsman_protocol::{duration, pb, timestamp};

use super::GateLimits;

/// A partial update of a job. Fields that are not set keep their values.
///
/// ```
/// use raftsman::client::JobUpdate;
/// let update = JobUpdate::new().priority(1).clear_params().expect_revision(3);
/// ```
#[derive(Clone, Debug, Default, PartialEq)]
pub struct JobUpdate {
    job: pb::Job,
    paths: Vec<String>,
    expected_revision: u64,
    reason: String,
}

/// The result of an update. Only `Updated` means that the job changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpdateResult {
    /// The job was updated and now has this revision.
    Updated { job_id: String, revision: u64 },
    /// The job is at revision `current` instead of the expected one. LTS returned DELETE_OR_RUNNING.
    RevisionConflict { job_id: String, current: u64 },
    /// The job had already finished.
    AlreadyFinished { job_id: String, finished_as: pb::JobState },
    /// The job does not exist.
    NotFound,
    /// The job cannot move, because this active job in the target node group has the same task id.
    KeyTaken { holder_job_id: String },
}

impl JobUpdate {
    /// Returns an update with no fields set.
    pub fn new() -> JobUpdate {
        JobUpdate::default()
    }

    /// Applies the update only if the job is at this revision. Default: 0, which disables the check.
    #[must_use]
    pub fn expect_revision(self, revision: u64) -> JobUpdate {
        JobUpdate { expected_revision: revision, ..self }
    }

    /// Sets the reason that the job log shows. Default: empty.
    #[must_use]
    pub fn reason(self, reason: impl Into<String>) -> JobUpdate {
        JobUpdate { reason: reason.into(), ..self }
    }

    /// Updates any field by its protobuf path, such as `retry.retries_max`. `set` writes the new value.
    #[must_use]
    pub fn field(mut self, path: &str, set: impl FnOnce(&mut pb::Job)) -> JobUpdate {
        set(&mut self.job);
        self.paths.push(path.to_owned());
        self
    }

    /// Moves the job to another node group.
    #[must_use]
    pub fn node_group(self, node_group: impl Into<String>) -> JobUpdate {
        self.field("node_group", |job| job.node_group = node_group.into())
    }

    #[must_use]
    pub fn payload(self, payload: impl Into<Bytes>) -> JobUpdate {
        self.field("payload", |job| job.payload = payload.into())
    }

    /// Replaces all parameters. Parameters that are not in `params` are removed.
    #[must_use]
    pub fn params(self, params: BTreeMap<String, String>) -> JobUpdate {
        self.field("params", |job| job.params = params)
    }

    #[must_use]
    pub fn clear_params(self) -> JobUpdate {
        self.params(BTreeMap::new())
    }

    /// Sets the priority. Jobs with smaller values run first.
    #[must_use]
    pub fn priority(self, priority: i32) -> JobUpdate {
        self.field("priority", |job| job.priority = Some(priority))
    }

    /// Sets the due time of a job that has a trigger time.
    #[must_use]
    pub fn trigger_time(self, at: Timestamp) -> JobUpdate {
        self.field("trigger_time", |job| {
            job.schedule = Some(pb::job::Schedule::TriggerTime(timestamp(at)));
        })
    }

    /// Sets the expression of a cron job. Its time zone and daylight saving rule do not change.
    #[must_use]
    pub fn cron(self, expression: impl Into<String>) -> JobUpdate {
        self.cron_field("cron.expression", |cron| cron.expression = expression.into())
    }

    /// Sets the business calendar of a cron job. Its shift does not change.
    #[must_use]
    pub fn calendar(self, name: impl Into<String>) -> JobUpdate {
        self.cron_field("cron.calendar", |cron| cron.calendar = name.into())
    }

    /// Sets the shift of a cron job in working days. 0 removes it.
    #[must_use]
    pub fn shift(self, days: i32) -> JobUpdate {
        self.cron_field("cron.shift", |cron| cron.shift = Some(days))
    }

    /// Removes the calendar and the shift of a cron job.
    #[must_use]
    pub fn no_calendar(self) -> JobUpdate {
        self.calendar("").shift(0)
    }

    /// Sets the time before which a cron or repeat job has no occurrence. `None` removes it.
    #[must_use]
    pub fn start_time(self, at: impl Into<Option<Timestamp>>) -> JobUpdate {
        self.field("start_time", |job| job.start_time = at.into().map(timestamp))
    }

    /// Sets the time from which a cron or repeat job has no occurrence. `None` removes it.
    #[must_use]
    pub fn end_time(self, at: impl Into<Option<Timestamp>>) -> JobUpdate {
        self.field("end_time", |job| job.end_time = at.into().map(timestamp))
    }

    /// Sets the spread of a cron or repeat job. `None` removes it.
    #[must_use]
    pub fn spread(self, spread: impl Into<Option<Duration>>) -> JobUpdate {
        self.field("spread", |job| job.spread = spread.into().map(|spread| duration(spread.into())))
    }

    /// Replaces the gate of the runs that have not begun. The key and the declared limits are removed, unless this update
    /// sets them too.
    #[must_use]
    pub fn gate(self, name: impl Into<String>) -> JobUpdate {
        self.field("gate", |job| job.gate.get_or_insert_default().name = name.into())
    }

    /// Sets the gate key of the runs that have not begun.
    #[must_use]
    pub fn gate_key(self, key: impl Into<String>) -> JobUpdate {
        self.field("gate.key", |job| job.gate.get_or_insert_default().key = key.into())
    }

    /// Sets the limits with which the job declares its gate.
    #[must_use]
    pub fn gate_limits(self, limits: GateLimits) -> JobUpdate {
        self.field("gate.limits", |job| job.gate.get_or_insert_default().limits = Some(limits.into()))
    }

    /// Removes the job's gate. The gate itself is kept.
    #[must_use]
    pub fn no_gate(mut self) -> JobUpdate {
        self.paths.retain(|path| !path.starts_with("gate."));
        self.field("gate", |job| job.gate = None)
    }

    /// Sets the interval of a repeat job. Its total number of runs does not change.
    #[must_use]
    pub fn every(self, interval: Duration) -> JobUpdate {
        let interval = u64::try_from(interval.as_millis()).unwrap_or(u64::MAX);
        self.repeat_field("repeat.interval", |repeat| repeat.interval = Some(duration(Millis::new(interval))))
    }

    /// Sets whether the interval of a repeat job counts from the end of the previous run.
    #[must_use]
    pub fn fixed_delay(self, enabled: bool) -> JobUpdate {
        self.repeat_field("repeat.fixed_delay", |repeat| repeat.fixed_delay = Some(enabled))
    }

    /// Sets whether the count of a repeat job leaves out skipped occurrences.
    #[must_use]
    pub fn count_runs(self, enabled: bool) -> JobUpdate {
        self.repeat_field("repeat.count_runs", |repeat| repeat.count_runs = Some(enabled))
    }

    /// Sets or removes the kind of the job's failure handler.
    #[must_use]
    pub fn failure_handler(self, kind: Option<&str>) -> JobUpdate {
        self.field("failure_handler", |job| job.failure_handler = kind.map(str::to_owned))
    }

    /// Sets or removes the job's own limit on reclaims.
    #[must_use]
    pub fn reclaims_max(self, reclaims: Option<u32>) -> JobUpdate {
        self.field("reclaims_max", |job| job.reclaims_max = reclaims.map(super::step::wire_count))
    }

    /// Sets what closes the failures of a cron or repeat job.
    #[must_use]
    pub fn close_failures(self, policy: CloseFailures) -> JobUpdate {
        self.field("close_failures", |job| job.set_close_failures(super::submit::wire_close_failures(policy)))
    }

    /// Sets whether the payload is secret. Turning that off needs a new payload in the same update.
    #[must_use]
    pub fn secret_payload(self, enabled: bool) -> JobUpdate {
        self.field("secret_payload", |job| job.secret_payload = Some(enabled))
    }

    /// Sets whether each run gets at most one execution.
    #[must_use]
    pub fn at_most_once(self, enabled: bool) -> JobUpdate {
        self.field("at_most_once", |job| job.at_most_once = Some(enabled))
    }

    #[must_use]
    pub fn retries(self, retries_max: u32) -> JobUpdate {
        self.field("retry.retries_max", |job| {
            job.retry.get_or_insert_default().retries_max = i32::try_from(retries_max).unwrap_or(i32::MAX);
        })
    }

    /// Delivers the results of later runs to a JobClient that listens for `group`. Running executions keep
    /// their old setting.
    #[must_use]
    pub fn feedback_to(self, group: impl Into<String>) -> JobUpdate {
        let update = self.field("submit_node_group", |job| job.submit_node_group = group.into());
        update.field("need_feedback", |job| job.need_feedback = true)
    }

    /// Disables feedback for the job.
    #[must_use]
    pub fn no_feedback(self) -> JobUpdate {
        self.field("need_feedback", |job| job.need_feedback = false)
    }

    /// Sets the description. An empty text removes it.
    #[must_use]
    pub fn description(self, description: impl Into<String>) -> JobUpdate {
        self.field("description", |job| job.description = description.into())
    }

    /// Sets the owner. An empty name removes it.
    #[must_use]
    pub fn owner(self, owner: impl Into<String>) -> JobUpdate {
        self.field("owner", |job| job.owner = owner.into())
    }

    /// Replaces all tags.
    #[must_use]
    pub fn tags(self, tags: impl IntoIterator<Item = impl Into<String>>) -> JobUpdate {
        self.field("tags", |job| job.tags = tags.into_iter().map(Into::into).collect())
    }

    /// Replaces the notification policy. It removes [`JobUpdate::finish_within`] and [`JobUpdate::report_on`], unless
    /// this update sets them too.
    #[must_use]
    pub fn notify(self, policy: NotifyPolicy) -> JobUpdate {
        self.field("notify", |job| {
            let pb::NotifyPolicy { finish_within, report_on, .. } = job.notify.unwrap_or_default();
            job.notify = Some(pb::NotifyPolicy { finish_within, report_on, ..policy.into() });
        })
    }

    /// Sets which runs send a report. `None` turns reports off.
    #[must_use]
    pub fn report_on(self, runs: Option<ReportOn>) -> JobUpdate {
        self.field("notify.report_on", |job| {
            job.notify.get_or_insert_default().report_on = runs.map(|runs| pb::ReportOn::from(runs).into());
        })
    }

    /// Sets how long after its scheduled time each run must have finished. `None` removes the limit.
    #[must_use]
    pub fn finish_within(self, limit: Option<Duration>) -> JobUpdate {
        self.field("notify.finish_within", |job| {
            job.notify.get_or_insert_default().finish_within = limit.map(|limit| duration(limit.into()));
        })
    }

    /// Keeps the schedule fields that earlier calls have set.
    fn cron_field(self, path: &str, set: impl FnOnce(&mut pb::CronSchedule)) -> JobUpdate {
        self.field(path, |job| {
            let mut cron = match job.schedule.take() {
                Some(pb::job::Schedule::Cron(cron)) => cron,
                Some(_) | None => pb::CronSchedule::default(),
            };
            set(&mut cron);
            job.schedule = Some(pb::job::Schedule::Cron(cron));
        })
    }

    fn repeat_field(self, path: &str, set: impl FnOnce(&mut pb::RepeatSchedule)) -> JobUpdate {
        self.field(path, |job| {
            let mut repeat = match job.schedule.take() {
                Some(pb::job::Schedule::Repeat(repeat)) => repeat,
                Some(_) | None => pb::RepeatSchedule::default(),
            };
            set(&mut repeat);
            job.schedule = Some(pb::job::Schedule::Repeat(repeat));
        })
    }

    pub(super) fn request(&self) -> pb::UpdateRequest {
        pb::UpdateRequest {
            dry_run: false,
            job: Some(self.job.clone()),
            update_mask: Some(prost_types::FieldMask { paths: self.paths.clone() }),
            expected_revision: self.expected_revision,
            reason: self.reason.clone(),
            ..pb::UpdateRequest::default()
        }
    }
}

pub(super) fn update_result(response: pb::UpdateResponse) -> UpdateResult {
    let (outcome, finished_as) = (response.outcome(), response.finished_as());
    let (job_id, revision) = (response.job_id, response.revision);
    match outcome {
        pb::UpdateOutcome::Updated => UpdateResult::Updated { job_id, revision },
        pb::UpdateOutcome::RevisionConflict => UpdateResult::RevisionConflict { job_id, current: revision },
        pb::UpdateOutcome::AlreadyFinished => UpdateResult::AlreadyFinished { job_id, finished_as },
        pb::UpdateOutcome::KeyTaken => UpdateResult::KeyTaken { holder_job_id: response.holder_job_id },
        pb::UpdateOutcome::NotFound | pb::UpdateOutcome::Unspecified => UpdateResult::NotFound,
    }
}

#[cfg(test)]
mod tests {
    use pb::job::Schedule;

    use super::*;

    /// Losing the count would make the job repeat indefinitely.
    #[test]
    fn schedule_setters_keep_previously_set_fields() {
        let count = |job: &mut pb::Job| {
            let first_time = Some(timestamp(Timestamp::from_millis(5_000)));
            let repeat = pb::RepeatSchedule { count: Some(3), first_time, ..Default::default() };
            job.schedule = Some(Schedule::Repeat(repeat));
        };
        let update = JobUpdate::new().field("repeat.count", count).every(Duration::from_secs(60));
        let Some(Schedule::Repeat(repeat)) = update.job.schedule else {
            panic!("expected a repeat schedule")
        };
        assert_eq!((repeat.count, repeat.first_time.is_some()), (Some(3), true));
        assert_eq!(repeat.interval, Some(duration(Millis::from_secs(60))));

        let zone = |job: &mut pb::Job| {
            let cron = pb::CronSchedule { time_zone: "Asia/Shanghai".into(), ..pb::CronSchedule::default() };
            job.schedule = Some(Schedule::Cron(cron));
        };
        let update = JobUpdate::new().field("cron.time_zone", zone).cron("@daily");
        let Some(Schedule::Cron(cron)) = update.job.schedule else { panic!("expected a cron schedule") };
        assert_eq!((cron.expression.as_str(), cron.time_zone.as_str()), ("@daily", "Asia/Shanghai"));
    }

    #[test]
    fn metadata_setters_name_their_fields_in_the_mask() {
        let policy = NotifyPolicy { failures_in_a_row: 3, ..NotifyPolicy::default() };
        let update = JobUpdate::new().description("Sends invoices").owner("").tags(["eu"]).notify(policy);
        assert_eq!(update.paths, ["description", "owner", "tags", "notify"]);
        assert_eq!(update.job.tags, ["eu"]);
        assert_eq!(update.job.notify.and_then(|notify| notify.failures_in_a_row), Some(3));
    }

    #[test]
    fn finish_within_survives_a_later_notification_policy() {
        let update =
            JobUpdate::new().finish_within(Some(Duration::from_secs(60))).notify(NotifyPolicy::default());
        assert_eq!(update.paths, ["notify.finish_within", "notify"]);
        let limit = update.job.notify.and_then(|notify| notify.finish_within);
        assert_eq!(limit, Some(duration(Millis::from_secs(60))));
    }
}

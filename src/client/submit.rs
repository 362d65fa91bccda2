//! The builder for one job. It has one method per option, and submits the job when it is awaited.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use raftsman_connection::current_trace;
use raftsman_domain::{
    Backoff, Clock as _, CloseFailures, CronSchedule, DstRule, FieldError, Millis, MisfirePolicy,
    NotifyPolicy, OnConflict, OnFailure, RepeatSchedule, ReportOn, RetryPolicy, Schedule, SystemClock,
    Timestamp,
};
use raftsman_protocol::payload::{StableOrder, encode};
use raftsman_protocol::workflow::{TOLERATE_ALL, on_failure_to_pb};
use raftsman_protocol::{JSON, Payload, RpcError, duration, json, parse_job, pb, timestamp};

use super::step::wire_count;
use super::{ClientError, GateLimits, JobClient, JobHandle, NextSubmit, Step};

/// Constructors for common retry policies. Pass the result to [`Submit::retry`].
#[derive(Debug)]
pub struct Retry;

impl Retry {
    /// Retries up to `retries` times, with LTS's default delay of 30 s.
    pub fn times(retries: u32) -> RetryPolicy {
        RetryPolicy { retries_max: retries, ..RetryPolicy::default() }
    }

    /// Retries up to `retries` times, with a fixed `delay`.
    pub fn fixed(retries: u32, delay: Duration) -> RetryPolicy {
        RetryPolicy { retries_max: retries, backoff: Backoff::Fixed(delay.into()) }
    }

    /// Retries up to `retries` times with exponential backoff: 1 s, 2 s, 4 s and so on, up to one hour.
    /// Jitter shortens each delay by up to 20%.
    pub fn exponential(retries: u32) -> RetryPolicy {
        let (initial, max) = (Millis::from_secs(1), Millis::from_secs(3600));
        RetryPolicy {
            retries_max: retries,
            backoff: Backoff::Exponential { initial, max, jitter_percent: 20 },
        }
    }
}

/// A job that has not been submitted yet. Set its options, then await it to submit it.
#[derive(Clone, Debug)]
#[must_use = "the job is not submitted until this is awaited"]
pub struct Submit {
    client: JobClient,
    /// Boxed, because every builder method moves `self`.
    job: Box<pb::Job>,
    invalid: Option<FieldError>,
    request_id: Option<String>,
    /// Sorts a typed payload if the job turns out to be periodic.
    order: Option<StableOrder>,
}

impl Submit {
    pub(super) fn typed<P: Payload>(client: JobClient, payload: &P) -> Submit {
        let json = encode(payload);
        let invalid = json
            .as_ref()
            .err()
            .map(|error| FieldError::new("payload", format!("cannot be encoded as JSON: {error}")));
        let submit = Submit::raw(client, P::KIND.into(), json.unwrap_or_default().into());
        let submit = if P::AT_MOST_ONCE { submit.at_most_once() } else { submit };
        let submit = if P::SECRET_PAYLOAD { submit.secret_payload() } else { submit };
        let submit =
            if P::HAS_FAILURE_HANDLER { submit.failure_handler(P::failure_handler_kind()) } else { submit };
        Submit { invalid, order: Some(StableOrder::of::<P>()), ..submit.content_type(JSON) }
    }

    pub(super) fn raw(client: JobClient, kind: String, payload: Bytes) -> Submit {
        Submit::from_job(client, pb::Job { kind, payload, ..Default::default() })
    }

    pub(super) fn from_job(client: JobClient, job: pb::Job) -> Submit {
        let mut job = Box::new(job);
        if job.node_group.is_empty() {
            job.node_group = client.default_node_group();
        }
        if job.trace.is_none() {
            job.trace = current_trace();
        }
        Submit { client, job, invalid: None, request_id: None, order: None }
    }

    pub(super) fn job(&self) -> &pb::Job {
        &self.job
    }

    pub(super) fn client(&self) -> &JobClient {
        &self.client
    }

    /// Returns the paths of the payload's sets.
    pub(super) fn unordered_arrays(&self) -> Vec<String> {
        self.order.map(|order| order.unordered_arrays(&self.job.payload)).unwrap_or_default()
    }

    pub(super) fn has_request_id(&self) -> bool {
        self.request_id.is_some()
    }

    /// Returns the job to send, with a generated task id if none was set.
    pub(super) fn into_job(mut self) -> Result<Box<pb::Job>, ClientError> {
        if let Some(invalid) = self.invalid {
            return Err(invalid.into());
        }
        if let (Some(order), Some(pb::job::Schedule::Cron(_) | pb::job::Schedule::Repeat(_))) =
            (self.order, &self.job.schedule)
        {
            self.job.payload = order.sort(&self.job.payload).into();
        }
        if self.job.task_id.is_empty() {
            if self.job.debounce.is_some() {
                let problem = "is required with debounce, because only submits with the same task id merge";
                return Err(FieldError::new("task_id", problem).into());
            }
            self.job.task_id = self.request_id.unwrap_or_else(|| self.client.generate_task_id());
        }
        Ok(self.job)
    }

    /// Returns the job as the text for the column `job` of an outbox, instead of submitting it. Insert it in your own
    /// transaction, and the cluster submits it after the commit.
    ///
    /// This contacts no JobTracker, so a client from [`JobClientBuilder::open`](super::JobClientBuilder::open) works during an
    /// outage. Middleware does not run. The text contains the job's secrets.
    ///
    /// # Errors
    /// If the job is invalid. Only the cluster checks cron expressions, time zones, gates, calendars and task ids that are taken.
    pub fn outbox_json(self) -> Result<String, ClientError> {
        let job = self.into_job()?;
        parse_job((*job).clone(), SystemClock.wall())
            .map_err(|errors| ClientError::Refused(RpcError::invalid_fields(errors)))?;
        Ok(json::job_request(&job))
    }

    /// Sets your own id for the job. It is unique among the active jobs of the node group. Default: a
    /// generated id.
    #[doc(alias("job_id", "jobId", "message_id", "unique_key"))]
    pub fn task_id(mut self, task_id: impl Into<String>) -> Submit {
        self.job.task_id = task_id.into();
        self
    }

    /// Sets the idempotency key of the submit, which is also the default task id. For 24 hours (`request_window`), the same
    /// job with the same key returns the first response, from any process and even after the job has finished. Such a
    /// job is never saved in the FailStore.
    #[doc(alias = "idempotency_key")]
    pub fn request_id(mut self, request_id: impl Into<String>) -> Submit {
        self.request_id = Some(request_id.into());
        self
    }

    /// Sets the node group whose TaskTrackers run the job. Default: the client's node group.
    #[doc(alias("queue", "queue_name"))]
    pub fn node_group(mut self, node_group: impl Into<String>) -> Submit {
        self.job.node_group = node_group.into();
        self
    }

    /// Sets the payload's media type. Default: JSON for a typed payload, and none for a raw one.
    pub fn content_type(mut self, content_type: impl Into<String>) -> Submit {
        self.job.content_type = content_type.into();
        self
    }

    /// Adds a parameter for the runner, replacing any earlier value of the same name.
    #[doc(alias("params", "meta", "metadata"))]
    pub fn param(mut self, name: impl Into<String>, value: impl Into<String>) -> Submit {
        self.job.params.insert(name.into(), value.into());
        self
    }

    /// Adds a parameter that only the runner can read. The API and the console do not show its value.
    pub fn secret_param(mut self, name: impl Into<String>, value: impl Into<String>) -> Submit {
        self.job.secret_params.insert(name.into(), value.into());
        self
    }

    /// Requests feedback: the result of each run is delivered to a JobClient that listens for `group` with
    /// [`JobClient::listen`]. Default: no feedback.
    #[doc(alias = "feedback_group")]
    pub fn feedback_to(mut self, group: impl Into<String>) -> Submit {
        (self.job.submit_node_group, self.job.need_feedback) = (group.into(), true);
        self
    }

    /// Sets the priority. Jobs with smaller values run first. Default: 100.
    pub fn priority(mut self, priority: i32) -> Submit {
        self.job.priority = Some(priority);
        self
    }

    /// Runs the job once, no earlier than `at`.
    #[doc(alias("at", "eta", "enqueue_at", "scheduled_at"))]
    pub fn run_at(self, at: Timestamp) -> Submit {
        self.schedule(Schedule::TriggerTime(at))
    }

    /// Runs the job once, no earlier than `delay` after the cluster receives it.
    #[doc(alias("delay", "countdown", "enqueue_in"))]
    pub fn run_in(self, delay: Duration) -> Submit {
        self.wire_schedule(pb::job::Schedule::TriggerDelay(duration(delay.into())))
    }

    /// Runs the job at each occurrence of a cron expression in `time_zone`, with the automatic daylight
    /// saving rule. Use [`Submit::schedule`] to choose another rule.
    #[doc(alias("pattern", "time_zone", "tz"))]
    pub fn cron(self, expression: impl Into<String>, time_zone: impl Into<String>) -> Submit {
        let (expression, time_zone) = (expression.into(), time_zone.into());
        self.schedule(Schedule::Cron(CronSchedule { expression, time_zone, dst: DstRule::Auto }))
    }

    /// Runs the job every `interval`, `count` times in total. A `count` of `None` repeats indefinitely.
    #[doc(alias("every", "interval", "periodic"))]
    pub fn repeat(self, interval: Duration, count: Option<u64>) -> Submit {
        self.schedule(Schedule::Repeat(RepeatSchedule { interval: interval.into(), count, first: None }))
    }

    /// With [`Submit::repeat`], counts each interval from the end of the previous run.
    pub fn fixed_delay(self) -> Submit {
        self.with_repeat("repeat.fixed_delay", |repeat| repeat.fixed_delay = Some(true))
    }

    /// With [`Submit::repeat`], lets skipped occurrences use up the count too.
    pub fn no_count_runs(self) -> Submit {
        self.with_repeat("repeat.count_runs", |repeat| repeat.count_runs = Some(false))
    }

    /// With [`Submit::repeat`], tells each run how many came before it. Skipped occurrences do not use up the count.
    pub fn count_runs(self) -> Submit {
        self.with_repeat("repeat.count_runs", |repeat| repeat.count_runs = Some(true))
    }

    /// Sets the schedule, replacing any earlier one. Default: the job runs once, immediately.
    pub fn schedule(self, schedule: Schedule) -> Submit {
        self.wire_schedule(schedule.into())
    }

    /// Leaves out the occurrences of a cron job that fall on the non-working days of a business calendar.
    pub fn calendar(self, name: impl Into<String>) -> Submit {
        self.with_cron("cron.calendar", |cron| cron.calendar = name.into())
    }

    /// With a calendar, moves each occurrence to the Nth working day on or after its date, or on or before it if `days` is
    /// negative. From -31 to 31. Default: 0, which moves nothing.
    pub fn shift(self, days: i32) -> Submit {
        self.with_cron("cron.shift", |cron| cron.shift = Some(days))
    }

    /// Leaves out the occurrences of a cron or repeat job before `at`.
    pub fn start_time(mut self, at: Timestamp) -> Submit {
        self.job.start_time = Some(timestamp(at));
        self
    }

    /// Leaves out the occurrences of a cron or repeat job at or after `at`. The job ends after its last run.
    pub fn end_time(mut self, at: Timestamp) -> Submit {
        self.job.end_time = Some(timestamp(at));
        self
    }

    /// Stores the job without a schedule. Each [`JobClient::trigger`] starts a run, and runs may overlap.
    pub fn on_demand(mut self) -> Submit {
        self.job.on_demand = Some(true);
        self
    }

    /// Delays every occurrence of a cron or repeat job by a fixed offset below `spread`, which is derived from the job id.
    pub fn spread(mut self, spread: Duration) -> Submit {
        self.job.spread = Some(duration(spread.into()));
        self
    }

    /// Starts the job's runs only when this gate of its node group allows it. The gate must exist, unless
    /// [`Submit::gate_limits`] declares it.
    pub fn gate(mut self, name: impl Into<String>) -> Submit {
        self.job.gate.get_or_insert_default().name = name.into();
        self
    }

    /// Sets the value to which the gate's limits per key apply, such as a customer id. Default: the empty key.
    pub fn gate_key(mut self, key: impl Into<String>) -> Submit {
        self.job.gate.get_or_insert_default().key = key.into();
        self
    }

    /// Declares the gate. It is created if it does not exist, and otherwise takes these limits unless an operator has set
    /// its limits.
    pub fn gate_limits(mut self, limits: GateLimits) -> Submit {
        self.job.gate.get_or_insert_default().limits = Some(limits.into());
        self
    }

    /// Merges submits with the same task id, which must be set, into one run that has the newest payload. The run is due
    /// `delay` after the latest submit, and at most ten times `delay` after the first.
    pub fn debounce(mut self, delay: Duration) -> Submit {
        self.job.debounce.get_or_insert_default().delay = Some(duration(delay.into()));
        self
    }

    /// With [`Submit::debounce`], makes the run due at most `max_wait` after the first submit.
    pub fn debounce_at_most(mut self, max_wait: Duration) -> Submit {
        self.job.debounce.get_or_insert_default().max_wait = Some(duration(max_wait.into()));
        self
    }

    /// Sets the retry policy for failed executions. See [`Retry`] for common policies.
    #[doc(alias(
        "retries",
        "max_retries",
        "maxRetries",
        "attempts",
        "max_attempts",
        "backoff",
        "retry_delay",
        "min_backoff",
        "max_backoff"
    ))]
    pub fn retry(mut self, retry: RetryPolicy) -> Submit {
        self.job.retry = Some(retry.into());
        self
    }

    /// Gives each run at most one execution. If that is lost or interrupted, the run becomes DEAD with an unknown
    /// outcome. The job can neither have retries nor wait.
    pub fn at_most_once(mut self) -> Submit {
        self.job.at_most_once = Some(true);
        self
    }

    /// Sends the payload, and those of any steps, only to the executing TaskTracker. No read returns or searches them, but
    /// params, results, errors and logs stay visible.
    pub fn secret_payload(mut self) -> Submit {
        self.job.secret_payload = Some(true);
        self
    }

    /// Sets how long one execution may run before it is asked to stop.
    #[doc(alias("timeout", "job_timeout", "time_limit"))]
    pub fn run_timeout(mut self, timeout: Duration) -> Submit {
        self.job.run_timeout = Some(duration(timeout.into()));
        self
    }

    /// Skips a run that has not started within `deadline` after its due time.
    #[doc(alias("ttl", "max_age", "expires"))]
    pub fn start_deadline(mut self, deadline: Duration) -> Submit {
        self.job.start_deadline = Some(duration(deadline.into()));
        self
    }

    /// Sets whether an occurrence is skipped while an earlier run of the job is still active. Default: true.
    pub fn rely_on_previous_cycle(mut self, rely: bool) -> Submit {
        self.job.rely_on_previous_cycle = Some(rely);
        self
    }

    /// Sets the policy for occurrences that are later than [`Submit::misfire_after`] allows.
    pub fn misfire(mut self, policy: MisfirePolicy) -> Submit {
        self.job.misfire = Some(policy.into());
        self
    }

    /// Sets how late an occurrence may become due before it counts as a misfire.
    pub fn misfire_after(mut self, threshold: Duration) -> Submit {
        self.job.misfire_after = Some(duration(threshold.into()));
        self
    }

    /// Sets the behaviour if an active job with the same task id exists in the node group.
    #[doc(alias("unique", "unique_opts", "deduplication"))]
    pub fn on_conflict(mut self, on_conflict: OnConflict) -> Submit {
        self.job.on_conflict = pb::OnConflict::from(on_conflict).into();
        self
    }

    /// Describes what the job is for, in at most 1,024 bytes. Default: no description.
    pub fn description(mut self, description: impl Into<String>) -> Submit {
        self.job.description = description.into();
        self
    }

    /// Sets the person or team that is responsible for the job. Default: no owner.
    pub fn owner(mut self, owner: impl Into<String>) -> Submit {
        self.job.owner = owner.into();
        self
    }

    /// Adds a tag for searching and for routing notifications. A job has at most 16 tags.
    #[doc(alias = "tags")]
    pub fn tag(mut self, tag: impl Into<String>) -> Submit {
        self.job.tags.push(tag.into());
        self
    }

    /// Sets the kind of the job that the cluster creates for each run that fails, is terminated or misses its start deadline.
    /// Default: the handler of [`Payload::HAS_FAILURE_HANDLER`], if any.
    pub fn failure_handler(mut self, kind: impl Into<String>) -> Submit {
        self.job.failure_handler = Some(kind.into());
        self
    }

    /// Sets how often a run may lose its TaskTracker and start again. It can only lower the cluster's `reclaims_max`.
    pub fn reclaims_max(mut self, reclaims: u32) -> Submit {
        self.job.reclaims_max = Some(wire_count(reclaims));
        self
    }

    /// Sets what closes the failures of a cron or repeat job.
    pub fn close_failures(mut self, policy: CloseFailures) -> Submit {
        self.job.set_close_failures(wire_close_failures(policy));
        self
    }

    /// Sets the conditions that raise an alarm for the job. Default: a failed run and the recovery from it notify.
    pub fn notify(mut self, policy: NotifyPolicy) -> Submit {
        let pb::NotifyPolicy { finish_within, report_on, .. } = self.job.notify.unwrap_or_default();
        self.job.notify = Some(pb::NotifyPolicy { finish_within, report_on, ..policy.into() });
        self
    }

    /// Makes these runs send the end of their log to the targets that ask for reports.
    pub fn report_on(mut self, runs: ReportOn) -> Submit {
        self.job.notify.get_or_insert_default().set_report_on(runs.into());
        self
    }

    /// Notifies when a run has not finished this long after its scheduled time.
    pub fn finish_within(mut self, limit: Duration) -> Submit {
        self.job.notify.get_or_insert_default().finish_within = Some(duration(limit.into()));
        self
    }

    /// Adds a step, which makes the job a workflow.
    pub fn step(mut self, step: Step) -> Submit {
        self.job.steps.push(step.into());
        self
    }

    /// Sets what happens to the other steps when one fails. Default: independent steps continue.
    pub fn on_failure(mut self, on_failure: OnFailure) -> Submit {
        self.job.on_failure = on_failure_to_pb(on_failure).into();
        self
    }

    /// Splits each run into a fixed number of children, from 1 to 1,000,000.
    pub fn shards(mut self, shards: u32) -> Submit {
        self.job.sharding = Some(pb::job::Sharding::Shards(wire_count(shards)));
        self
    }

    /// Splits each run into as many children as there are eligible TaskTrackers when it starts.
    pub fn auto_shards(mut self) -> Submit {
        self.job.sharding = Some(pb::job::Sharding::AutoShards(true));
        self
    }

    /// Executes each run once on every eligible TaskTracker.
    pub fn broadcast(mut self) -> Submit {
        self.job.sharding = Some(pb::job::Sharding::Broadcast(true));
        self
    }

    /// Limits the active children of a sharded or broadcast job, from 1 to 4,096. Default: 1,024.
    pub fn parallel(mut self, children: u32) -> Submit {
        self.job.parallel = Some(wire_count(children));
        self
    }

    /// Sets how many children of a sharded or broadcast job may end without success before the run fails. Default: 0.
    pub fn tolerate(mut self, children: u32) -> Submit {
        self.job.tolerate = wire_count(children);
        self
    }

    /// Lets a run of a sharded or broadcast job succeed even if all its children fail.
    pub fn tolerate_all(mut self) -> Submit {
        self.job.tolerate = TOLERATE_ALL;
        self
    }

    /// Adds a label that a TaskTracker must have to execute the job. A job requires at most 8 labels.
    pub fn label(mut self, name: impl Into<String>, value: impl Into<String>) -> Submit {
        self.job.labels.insert(name.into(), value.into());
        self
    }

    /// Runs jobs with the same key and labels on the same TaskTracker while it is online.
    pub fn sticky_key(mut self, key: impl Into<String>) -> Submit {
        self.job.sticky_key = key.into();
        self
    }

    /// Allows the job's executions to return steps of this kind in the job's own node group.
    pub fn may_spawn(self, kind: impl Into<String>) -> Submit {
        self.may_spawn_in(kind, "")
    }

    /// Allows the job's executions to return steps of this kind in `node_group`.
    pub fn may_spawn_in(mut self, kind: impl Into<String>, node_group: impl Into<String>) -> Submit {
        self.job.may_spawn.push(pb::SpawnTarget { kind: kind.into(), node_group: node_group.into() });
        self
    }

    /// Sets the W3C trace context that is passed to the runner. Default: that of the job that submits this one, if any.
    pub fn trace(mut self, traceparent: impl Into<String>, tracestate: impl Into<String>) -> Submit {
        self.job.trace =
            Some(pb::TraceContext { traceparent: traceparent.into(), tracestate: tracestate.into() });
        self
    }

    /// Keeps an earlier calendar, shift and fixed delay, so that the order of the calls does not matter.
    fn wire_schedule(mut self, schedule: pb::job::Schedule) -> Submit {
        match self.job.schedule.replace(schedule) {
            Some(pb::job::Schedule::Cron(old)) if !old.calendar.is_empty() || old.shift.is_some() => self
                .with_cron("cron.calendar", |cron| (cron.calendar, cron.shift) = (old.calendar, old.shift)),
            Some(pb::job::Schedule::Repeat(old)) => {
                let submit = if old.fixed_delay() { self.fixed_delay() } else { self };
                match old.count_runs {
                    Some(true) => submit.count_runs(),
                    Some(false) => submit.no_count_runs(),
                    None => submit,
                }
            }
            Some(_) | None => self,
        }
    }

    fn with_repeat(mut self, field: &'static str, change: impl FnOnce(&mut pb::RepeatSchedule)) -> Submit {
        let unfinished = || pb::job::Schedule::Repeat(pb::RepeatSchedule::default());
        if let pb::job::Schedule::Repeat(repeat) = self.job.schedule.get_or_insert_with(unfinished) {
            change(repeat);
        } else {
            let problem = "applies only to repeat jobs; remove it from this job";
            self.invalid = Some(FieldError::new(field, problem));
        }
        self
    }

    fn with_cron(mut self, field: &'static str, change: impl FnOnce(&mut pb::CronSchedule)) -> Submit {
        let unfinished = || pb::job::Schedule::Cron(pb::CronSchedule::default());
        if let pb::job::Schedule::Cron(cron) = self.job.schedule.get_or_insert_with(unfinished) {
            change(cron);
        } else {
            self.invalid = Some(FieldError::new(field, "applies only to cron jobs; remove it from this job"));
        }
        self
    }
}

pub(super) fn wire_close_failures(policy: CloseFailures) -> pb::CloseFailures {
    match policy {
        CloseFailures::Manually => pb::CloseFailures::Manually,
        CloseFailures::OnSuccess => pb::CloseFailures::OnSuccess,
    }
}

impl IntoFuture for Submit {
    type Output = Result<JobHandle, ClientError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Result<JobHandle, ClientError>> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let (client, request_id) = (self.client.clone(), self.request_id.clone());
            let job = self.into_job()?;
            if client.0.middleware.0.is_empty() {
                return client.submit_one(job, request_id).await;
            }
            Box::pin(NextSubmit::first(client, request_id).submit(*job)).await
        })
    }
}

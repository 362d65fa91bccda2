//! Sends the scripts of the `gates` and `calendar` workloads, and waits for their ends.

use std::time::Duration;

use anyhow::Context as _;
use jiff::ToSpan as _;
use raftsman::protocol::pb;
use raftsman::protocol::pb::calendar_service_client::CalendarServiceClient;
use raftsman::protocol::pb::gate_service_client::GateServiceClient;
use raftsman::protocol::pb::job_service_client::JobServiceClient;
use tokio::time::sleep;

use super::{POLL_INTERVAL, Phase, WorkflowClient, idempotency};
use crate::cluster::access::Channel;
use crate::generator::spec::{self, GROUP, JobBehavior, Kind, duration_ms, in_ms, ns_of};
use crate::workflows::jobs::without_skips;
use crate::workflows::script::{Change, Limits, Mode, Rate, Script, request_id};

impl WorkflowClient {
    /// Sends a gate's script and waits until its runs have ended. If `permits` is set, the jobs are cancelled once they
    /// hold that many.
    pub(super) async fn follow_gate(
        &self,
        task: &str,
        script: &mut Script,
        permits: Option<u32>,
    ) -> anyhow::Result<()> {
        self.send_all(task, script).await?;
        if let Some(permits) = permits {
            self.wait_for_gate(task, script, |gate| gate.permits >= u64::from(permits)).await?;
            for job in (0..script.requests.len()).rev() {
                if matches!(script.requests[job].change, Change::Submit { .. }) {
                    self.append(task, script, Change::Cancel(job)).await?;
                }
            }
        }
        self.wait_for_gate(task, script, |gate| gate.active_runs == 0 && gate.halted_keys == 0).await
    }

    /// Sends a calendar's script, waits for an occurrence after its last edit, and cancels the job. Returns the time in
    /// milliseconds up to which all runs have finished.
    pub(super) async fn follow_calendar(&self, task: &str, script: &mut Script) -> anyhow::Result<i64> {
        self.send_all(task, script).await?;
        let job = script.requests.iter().position(|request| matches!(request.change, Change::SubmitCron));
        let (job, edited_ns) = (job.context("the script submits no job")?, ns_of(&in_ms(0)));
        loop {
            let target = Some(pb::list_runs_request::Target::Task(task_key(task, job)));
            let request = pb::ListRunsRequest { target, page_size: 1_000, ..Default::default() };
            let runs = call!(self, JobServiceClient.list_runs(request)).runs;
            let finished = runs.iter().take_while(|run| run.end_time.is_some());
            let finished_ns = finished.filter_map(|run| run.planned_time.as_ref()).map(ns_of).max();
            if let Some(finished_ns) = finished_ns.filter(|ns| *ns > edited_ns) {
                self.append(task, script, Change::Cancel(job)).await?;
                script.last_index =
                    script.requests.iter().filter_map(|request| request.log_index).max().unwrap_or(0);
                return Ok(finished_ns / 1_000_000);
            }
            anyhow::ensure!(
                self.phase() != Phase::TimedOut,
                "no run finished after the calendar's last edit"
            );
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Releases halted keys until the gate meets the condition.
    async fn wait_for_gate(
        &self,
        task: &str,
        script: &mut Script,
        is_reached: impl Fn(&pb::Gate) -> bool,
    ) -> anyhow::Result<()> {
        loop {
            let request = pb::GetGateRequest {
                node_group: GROUP.into(),
                name: script.name.clone(),
                ..Default::default()
            };
            let response = call!(self, GateServiceClient.get_gate(request));
            let gate = response.gate.unwrap_or_default();
            if is_reached(&gate) {
                script.last_index = response.read.context("the response has no log position")?.read_index;
                return Ok(());
            }
            anyhow::ensure!(
                self.phase() != Phase::TimedOut,
                "the gate is stuck after all faults were healed: {gate:?}"
            );
            for halted in response.halted_keys {
                self.append(task, script, Change::Release { key: halted.key }).await?;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn send_all(&self, task: &str, script: &mut Script) -> anyhow::Result<()> {
        for position in 0..script.requests.len() {
            sleep(Duration::from_millis(script.requests[position].delay_ms)).await;
            self.send(task, script, position).await?;
        }
        Ok(())
    }

    async fn append(&self, task: &str, script: &mut Script, change: Change) -> anyhow::Result<()> {
        let position = script.push(0, change);
        self.send(task, script, position).await
    }

    async fn send(&self, task: &str, script: &mut Script, position: usize) -> anyhow::Result<()> {
        let change = script.requests[position].change.clone();
        let committed = self.commit((task, position), script.name.clone(), change.clone()).await;
        let committed = committed.with_context(|| format!("{change:?} failed"))?;
        script.requests[position].log_index = committed.map(|committed| committed.log_index);
        Ok(())
    }

    /// Returns `None` if the request had no effect on its job.
    async fn commit(
        &self,
        (task, position): (&str, usize),
        name: String,
        change: Change,
    ) -> anyhow::Result<Option<pb::Committed>> {
        let (id, node_group) = (request_id(task, position), GROUP.to_owned());
        let idempotency = idempotency(id.clone());
        Ok(match change {
            Change::SetGate(limits) => {
                let limits = Some(gate_limits(limits));
                let request =
                    pb::SetGateRequest { node_group, name, limits, idempotency, ..Default::default() };
                call!(self, GateServiceClient.set_gate(request)).committed
            }
            Change::Override { key, concurrency } => {
                let concurrency = concurrency.map(u32::cast_signed);
                let limits = Some(pb::KeyLimits { concurrency, ..Default::default() });
                let request = pb::SetGateKeyRequest { node_group, name, key, limits, idempotency };
                call!(self, GateServiceClient.set_gate_key(request)).committed
            }
            Change::Release { key } => {
                let request =
                    pb::ReleaseGateKeyRequest { node_group, name, key, idempotency, ..Default::default() };
                call!(self, GateServiceClient.release_gate_key(request)).committed
            }
            Change::Submit { key, ms, failures, is_doomed } => {
                let (failures, retries_max) = if is_doomed { (u32::MAX, 0) } else { (failures, 100) };
                let mut job = spec::job(id, Kind::Fail, JobBehavior { ms, failures });
                let backoff = Some(pb::retry_policy::Backoff::Fixed(duration_ms(50)));
                job.retry = Some(pb::RetryPolicy { retries_max, backoff });
                job.gate = Some(pb::JobGate { name, key, ..Default::default() });
                call!(
                    self,
                    JobServiceClient.submit_job(pb::SubmitJobRequest {
                        dry_run: false,
                        job: Some(job),
                        idempotency
                    })
                )
                .committed
            }
            Change::SubmitCron => {
                let job = Some(cron_job(id, name));
                call!(
                    self,
                    JobServiceClient.submit_job(pb::SubmitJobRequest { dry_run: false, job, idempotency })
                )
                .committed
            }
            Change::SetCalendar { is_working } => {
                let days = days_around_today(is_working);
                let request = pb::SetCalendarRequest { name, days, idempotency, ..Default::default() };
                call!(self, CalendarServiceClient.set_calendar(request)).committed
            }
            Change::Cancel(job) => {
                let target = Some(pb::cancel_request::Target::Task(task_key(task, job)));
                let request = pb::CancelRequest { target, idempotency, ..Default::default() };
                let response = call!(self, JobServiceClient.cancel(request));
                let effective = [pb::CancelOutcome::Cancelled, pb::CancelOutcome::CancelRequested];
                response.committed.filter(|_| effective.contains(&response.outcome()))
            }
            Change::Delete(job) => {
                let target = Some(pb::delete_request::Target::Task(task_key(task, job)));
                let request = pb::DeleteRequest { target, idempotency, ..Default::default() };
                let response = call!(self, JobServiceClient.delete(request));
                response.committed.filter(|_| response.outcome() == pb::DeleteOutcome::Deleted)
            }
            Change::Retry(job) => {
                let Some(run_id) = self.first_run(task_key(task, job)).await? else { return Ok(None) };
                let request = pb::RetryRequest { run_id, idempotency, ..Default::default() };
                let response = call!(self, JobServiceClient.retry(request));
                response.committed.filter(|_| response.outcome() == pb::RetryOutcome::Accepted)
            }
        })
    }

    /// Returns `None` if the job was deleted or has expired.
    async fn first_run(&self, task: pb::TaskKey) -> anyhow::Result<Option<String>> {
        let request = pb::ListRunsRequest {
            target: Some(pb::list_runs_request::Target::Task(task)),
            ..Default::default()
        };
        let list = |channel: Channel, request| async move {
            JobServiceClient::new(channel).list_runs(request).await
        };
        match self.call(request, list).await {
            Ok(response) => Ok(response.runs.into_iter().next().map(|run| run.run_id)),
            Err(status) if status.code() == tonic::Code::NotFound => Ok(None),
            Err(status) => Err(status.into()),
        }
    }
}

fn task_key(task: &str, job: usize) -> pb::TaskKey {
    pb::TaskKey { node_group: GROUP.into(), task_id: request_id(task, job) }
}

fn gate_limits(limits: Limits) -> pb::GateLimits {
    let text = |rate: Option<Rate>| rate.map(|rate| format!("{}/s", rate.per_second)).unwrap_or_default();
    let burst = |rate: Option<Rate>| rate.map(|rate| rate.burst.cast_signed());
    let hold = if limits.mode == Mode::HoldExecution { pb::GateHold::Execution } else { pb::GateHold::Run };
    pb::GateLimits {
        concurrency: limits.concurrency.map(u32::cast_signed),
        total_concurrency: limits.total_concurrency.map(u32::cast_signed),
        rate: text(limits.rate),
        burst: burst(limits.rate),
        total_rate: text(limits.total_rate),
        total_burst: burst(limits.total_rate),
        hold: hold.into(),
        ordered: limits.mode == Mode::Ordered,
        halt_on_failure: limits.mode == Mode::Ordered,
        breaker: Default::default(),
    }
}

fn cron_job(task_id: String, calendar: String) -> pb::Job {
    let (expression, time_zone) = ("* * * * * ?".into(), "UTC".into());
    let cron = pb::CronSchedule { expression, time_zone, calendar, ..Default::default() };
    let job = spec::job(task_id, Kind::Sleep, JobBehavior { ms: 1, failures: 0 });
    without_skips(job, pb::job::Schedule::Cron(cron))
}

/// Covers the adjacent dates too, so that a script may run across midnight.
fn days_around_today(working: bool) -> Vec<pb::CalendarDay> {
    let today = jiff::tz::TimeZone::UTC.to_datetime(jiff::Timestamp::now()).date();
    let day = |offset: i32| pb::CalendarDay {
        date: (today + offset.days()).to_string(),
        working,
        name: String::new(),
    };
    (-1..=1).map(day).collect()
}

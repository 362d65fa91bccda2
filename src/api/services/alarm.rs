//! `AlarmService`: lists alarms and their notifications, manages silences and targets, and sends test notifications.

use raftsman_domain::presentation::{error_line, name_of};
use raftsman_domain::{AlarmRule, AlarmSeverity, AlarmSubject, AlarmTarget, FieldError, Identity, Timestamp};
use raftsman_jobtracker::alarm::{AlarmView, SilenceView, TestError};
use raftsman_jobtracker::health::OpenFailures;
use raftsman_jobtracker::{CallerContext, Committed, JobTracker};
use raftsman_protocol::pb::alarm_service_server::AlarmService;
use raftsman_protocol::{pb, read_duration, timestamp};
use raftsman_state_machine::schema::alarm::{AlarmTransition, LastNotification};
use raftsman_state_machine::schema::command::SilenceAlarm;
use raftsman_state_machine::schema::job_alarm::AlarmJob;
use raftsman_state_machine::schema::limits::SILENCE_MAX;
use raftsman_state_machine::schema::pause::{ClusterPause, PauseCluster, ResumeCluster};
use raftsman_state_machine::schema::target::{SetTarget, TargetRow};
use raftsman_state_machine::{Command, ReadRows, Reply, Rows};
use tonic::{Request, Response, Status};

use super::dispatch_controls::check_text_lengths;
use super::pauses::{AllSilenced, silence_all};
use crate::auth::alarm_scope;
use crate::auth::author::author;
use crate::auth::middleware::denied;
use crate::common::handler_support::{
    commit_info, invalid_argument, mismatch_status, read_rows, rejection_status,
};
use crate::common::idempotency::IdempotencyKey;
use crate::common::local_operations;

/// How many failures in one list get advice, starting with the newest. Each piece of advice plans a retry.
const ADVISED_ALARMS_MAX: usize = 100;

/// Stands for every rule in a silence.
const ALL_RULES: &str = "all";

pub(crate) struct AlarmHandler(pub(crate) JobTracker);

impl AlarmService for AlarmHandler {
    async fn list_alarms(
        &self,
        request: Request<pb::ListAlarmsRequest>,
    ) -> Result<Response<pb::ListAlarmsResponse>, Status> {
        let request = request.into_inner();
        let only = Some(request.rule.as_str()).filter(|rule| !rule.is_empty());
        let only =
            only.map(str::parse::<AlarmRule>).transpose().map_err(|error| invalid_argument(vec![error]))?;
        let (now, scope) = (self.0.now(), CallerContext::scope());
        let read = |rows: &Rows<'_>, load| {
            let (mut alarms, silences) = self.0.alarms_of(rows, now)?;
            let mut visible = Vec::new();
            for it in &silences {
                // The silence of all alarms also covers those within the scope.
                let is_within =
                    |rule| alarm_scope::has_silence(&scope, (rows, &alarms), rule, it.subject.as_ref());
                if it.rule.map_or(Ok(true), is_within)? {
                    visible.push(silence(it));
                }
            }
            alarms.extend(self.0.local_alarms(&silences));
            alarms.retain(|alarm| {
                only.is_none_or(|rule| rule == alarm.rule)
                    && (!request.raised_only || alarm.row.is_raised())
                    && alarm_scope::has_alarm(&scope, alarm)
            });
            let indexes = self.0.index_reader();
            let health = self.0.health(rows, &load, &indexes);
            let is_failure =
                |alarm: &&mut AlarmView| matches!(alarm.rule, AlarmRule::JobFailed | AlarmRule::RunFailures);
            let mut failures: Vec<_> = alarms.iter_mut().filter(is_failure).collect();
            failures.sort_by_key(|alarm| (alarm.row.is_raised(), alarm.row.seen));
            failures.drain(..failures.len().saturating_sub(ADVISED_ALARMS_MAX));
            let is_counted =
                |alarm: &AlarmView| alarm.rule == AlarmRule::RunFailures && alarm.row.is_raised();
            // Counting reads many rows, so a cluster without such an alarm is spared it.
            let has_counts = failures.iter().any(|alarm| is_counted(alarm));
            let open = if has_counts { health.open_failures(&scope)? } else { OpenFailures::default() };
            for alarm in failures {
                if is_counted(alarm) {
                    alarm.add_open_failures(rows, &health, &open);
                } else {
                    alarm.add_advice(rows, &health)?;
                }
            }
            Ok((alarms, visible, self.0.describe_targets(rows, now)?))
        };
        let ((alarms, silences, mut targets), mark) =
            read_rows(&self.0, request.consistency, |machine| machine.tables().load_snapshot(), read).await?;
        targets.retain(|target| alarm_scope::has_target(&scope, target));
        let mut alarms: Vec<pb::Alarm> = alarms.iter().map(|alarm| self.alarm(alarm)).collect();
        for alarm in alarms.iter_mut().filter(|_| !scope.is_all()) {
            alarm.told.retain(|told| targets.iter().any(|target| target.name == told.target));
        }
        Ok(Response::new(pb::ListAlarmsResponse { alarms, silences, targets, read: mark }))
    }

    async fn silence_alarm(
        &self,
        request: Request<pb::SilenceAlarmRequest>,
    ) -> Result<Response<pb::SilenceAlarmResponse>, Status> {
        let mut request = request.into_inner();
        let key = IdempotencyKey::of(request.idempotency.take(), "silence_alarm", &request)?;
        let until = silence_end(request.span, self.0.now());
        if request.rule == ALL_RULES {
            let by = self.check_all_rules(&request.subject, request.by)?;
            let (by, reason) = check_text_lengths(by, request.reason)?;
            let until = Some(until.map_err(|error| invalid_argument(vec![error]))?);
            let silence = PauseCluster { scope: ClusterPause::Alarms, by, reason, until };
            let AllSilenced { hold, done } = silence_all(&self.0, key.step(0), silence).await?;
            return Ok(Response::new(pb::SilenceAlarmResponse {
                committed: done.as_ref().and_then(commit_info),
                until_time: hold.map_or(until, |hold| hold.until()).map(timestamp),
                unchanged: done.is_none(),
            }));
        }
        if !request.reason.is_empty() {
            let problem = "is stored only for the silence of all alarms; omit it";
            return Err(invalid_argument(vec![FieldError::new("reason", problem)]));
        }
        let silence = silence_command(&request.rule, &request.subject, request.by, until.clone().map(Some));
        let done = expect_done(key.propose(&self.0, self.permitted_command(silence).await?).await?)?;
        let until_time = until.ok().map(timestamp);
        Ok(Response::new(pb::SilenceAlarmResponse {
            committed: commit_info(&done),
            until_time,
            unchanged: false,
        }))
    }

    async fn unsilence_alarm(
        &self,
        request: Request<pb::UnsilenceAlarmRequest>,
    ) -> Result<Response<pb::UnsilenceAlarmResponse>, Status> {
        let mut request = request.into_inner();
        let key = IdempotencyKey::of(request.idempotency.take(), "unsilence_alarm", &request)?;
        let command = if request.rule == ALL_RULES {
            let by = self.check_all_rules(&request.subject, request.by)?;
            Command::ResumeCluster(ResumeCluster { scope: ClusterPause::Alarms, by })
        } else {
            self.permitted_command(silence_command(&request.rule, &request.subject, request.by, Ok(None)))
                .await?
        };
        let done = expect_done(key.propose(&self.0, command).await?)?;
        Ok(Response::new(pb::UnsilenceAlarmResponse { committed: commit_info(&done) }))
    }

    async fn test_target(
        &self,
        request: Request<pb::TestTargetRequest>,
    ) -> Result<Response<pb::TestTargetResponse>, Status> {
        let mut request = request.into_inner();
        let key = IdempotencyKey::of(request.idempotency.take(), "test_target", &request)?;
        local_operations::run_once(&self.0, key, send_test_notification(self.0.clone(), request.target))
            .await
            .map(Response::new)
    }

    async fn set_target(
        &self,
        request: Request<pb::SetTargetRequest>,
    ) -> Result<Response<pb::SetTargetResponse>, Status> {
        let mut request = request.into_inner();
        let key = IdempotencyKey::of(request.idempotency.take(), "set_target", &request)?;
        let (name, stored) = self.stored_target(&request.target).await?;
        self.check_not_configured(&name)?;
        let row = self.0.target_settings(request, stored.as_deref()).map_err(invalid_argument)?;
        let (existed, committed) =
            self.propose_target(key, SetTarget { name, target: Some(Box::new(row)) }).await?;
        Ok(Response::new(pb::SetTargetResponse { created: !existed, committed }))
    }

    async fn delete_target(
        &self,
        request: Request<pb::DeleteTargetRequest>,
    ) -> Result<Response<pb::DeleteTargetResponse>, Status> {
        let mut request = request.into_inner();
        let key = IdempotencyKey::of(request.idempotency.take(), "delete_target", &request)?;
        let (name, stored) = self.stored_target(&request.target).await?;
        // A stored target can be deleted even if a configured one has since taken its name.
        if stored.is_none() {
            self.check_not_configured(&name)?;
        }
        let (deleted, committed) = self.propose_target(key, SetTarget { name, target: None }).await?;
        Ok(Response::new(pb::DeleteTargetResponse { deleted, committed }))
    }
}

async fn send_test_notification(
    tracker: JobTracker,
    target: String,
) -> Result<pb::TestTargetResponse, Status> {
    let error = match tracker.test_alarm_target(&target).await {
        Ok(()) => String::new(),
        Err(TestError::Failed(error)) => format!("{error:#}"),
        Err(unknown @ TestError::Unknown(_)) => {
            return Err(invalid_argument(vec![FieldError::new("target", unknown.to_string())]));
        }
    };
    let node = tracker.name().to_owned();
    Ok(pb::TestTargetResponse { delivered: error.is_empty(), error, node })
}

/// Checks the reply of a command that returns no data.
pub(super) fn expect_done(done: Committed) -> Result<Committed, Status> {
    match &done.reply {
        Reply::Done | Reply::Changed(_) => Ok(done),
        Reply::Rejected(rejection) => Err(rejection_status(&done, rejection)),
        _ => Err(mismatch_status(&done)),
    }
}

fn silence_end(duration: Option<prost_types::Duration>, now: Timestamp) -> Result<Timestamp, FieldError> {
    let problem = |problem: String| FieldError::new("span", problem);
    let duration = duration.ok_or_else(|| problem("is missing; give the duration of the silence".into()))?;
    match read_duration(duration) {
        Ok(duration) if !duration.is_zero() && duration <= SILENCE_MAX => Ok(now + duration),
        Ok(duration) => Err(problem(format!("is {duration}; must be more than zero and at most 90 days"))),
        Err(_) => Err(problem("is out of range; must be more than zero and at most 90 days".into())),
    }
}

fn silence_command(
    rule: &str,
    subject: &str,
    by: String,
    until: Result<Option<Timestamp>, FieldError>,
) -> Result<SilenceAlarm, Vec<FieldError>> {
    let mut violations = Vec::new();
    let rule = rule.parse::<AlarmRule>().map_err(|error| violations.push(error)).ok();
    let subject = Some(subject).filter(|subject| !subject.is_empty());
    let subject = subject.map(AlarmSubject::new).transpose().map_err(|error| violations.push(error)).ok();
    let by =
        Identity::new(author(by)).map_err(|error| violations.push(FieldError::new("by", error.problem))).ok();
    let until = until.map_err(|error| violations.push(error)).ok();
    match (rule, subject, by, until) {
        (Some(rule), Some(subject), Some(by), Some(until)) => Ok(SilenceAlarm { rule, subject, until, by }),
        _ => Err(violations),
    }
}

impl AlarmHandler {
    /// Parses a target's name and reads its current settings, if the cluster supports stored targets.
    async fn stored_target(&self, name: &str) -> Result<(AlarmTarget, Option<Box<TargetRow>>), Status> {
        let name = AlarmTarget::new(name).map_err(|error| invalid_argument(vec![error]))?;
        let consistency = pb::Consistency::Linearizable.into();
        let (stored, _) = read_rows(&self.0, consistency, |_| (), |rows, ()| rows.target(&name)).await?;
        Ok((name, stored))
    }

    fn check_not_configured(&self, name: &AlarmTarget) -> Result<(), Status> {
        if !self.0.options().alarms.targets().contains(name) {
            return Ok(());
        }
        let problem = format!(
            "{name} is defined in the configuration of JobTracker {}; change it there, or use another name",
            self.0.name()
        );
        Err(invalid_argument(vec![FieldError::new("target", problem)]))
    }

    /// Commits the change, and returns whether the target existed before.
    async fn propose_target(
        &self,
        key: IdempotencyKey,
        change: SetTarget,
    ) -> Result<(bool, Option<pb::Committed>), Status> {
        let command = Command::SetTarget(change);
        let done = key.propose(&self.0, command).await?;
        self.0.reload_targets();
        match &done.reply {
            Reply::Changed(existed) => Ok((*existed, commit_info(&done))),
            Reply::Rejected(rejection) => Err(rejection_status(&done, rejection)),
            _ => Err(mismatch_status(&done)),
        }
    }

    /// Returns the command if it is valid and within the caller's scope, and all JobTrackers support its alarm rule.
    async fn permitted_command(
        &self,
        silence: Result<SilenceAlarm, Vec<FieldError>>,
    ) -> Result<Command, Status> {
        let silence = silence.map_err(invalid_argument)?;
        self.check_scope(silence.rule, silence.subject.as_ref()).await?;
        Ok(Command::SilenceAlarm(silence))
    }

    /// Checks a request about the silence of all alarms, and returns its author.
    fn check_all_rules(&self, subject: &str, by: String) -> Result<String, Status> {
        if !CallerContext::scope().is_all() {
            let text = "the token is not authorized for all alarms; use a token without a scope, or name a rule and a subject";
            return Err(denied(&self.0, text.to_owned()));
        }
        let invalid = |field, problem: String| invalid_argument(vec![FieldError::new(field, problem)]);
        if !subject.is_empty() {
            return Err(invalid(
                "subject",
                "cannot be combined with all rules; omit it, or name a rule".into(),
            ));
        }
        Identity::new(author(by)).map(|by| by.to_string()).map_err(|error| invalid("by", error.problem))
    }

    async fn check_scope(&self, rule: AlarmRule, subject: Option<&AlarmSubject>) -> Result<(), Status> {
        let (now, scope) = (self.0.now(), CallerContext::scope());
        if scope.is_all() {
            return Ok(());
        }
        let read = |rows: &Rows<'_>, ()| {
            alarm_scope::has_silence(&scope, (rows, &self.0.alarms_of(rows, now)?.0), rule, subject)
        };
        if read_rows(&self.0, pb::Consistency::Linearizable.into(), |_| (), read).await?.0 {
            return Ok(());
        }
        let text = match subject {
            None => format!(
                "the token is not authorized for all subjects of {rule}; name a subject within its scope"
            ),
            Some(subject) => format!(
                "the token is not authorized for the subject {:?} of {rule}; use a token whose scope includes it",
                subject.as_str()
            ),
        };
        Err(denied(&self.0, text))
    }

    fn alarm(&self, view: &AlarmView) -> pb::Alarm {
        let row = &view.row;
        pb::Alarm {
            rule: view.rule.to_string(),
            subject: view.subject.to_string(),
            severity: severity(row.reading.severity).into(),
            raised: row.is_raised(),
            raised_time: Some(timestamp(row.raised)),
            recovered_time: row.recovered.map(timestamp),
            seen_time: Some(timestamp(row.seen)),
            value: row.reading.value,
            threshold: row.reading.threshold,
            unit: view.rule.unit().to_owned(),
            text: view.text(),
            local_to: if view.local { self.0.name().to_owned() } else { String::new() },
            silenced_until: view.silenced_until.map(timestamp),
            told: row.notified.iter().map(notification_to_wire).collect(),
            id: row.id.to_string(),
            job: view.advised_job.as_deref().or(row.extension.job.as_deref()).map(job),
            open_failures: view.open_failures,
            recovering: self.0.is_recovering(view),
        }
    }
}

fn severity(severity: AlarmSeverity) -> pb::AlarmSeverity {
    match severity {
        AlarmSeverity::Warning => pb::AlarmSeverity::Warning,
        AlarmSeverity::Critical => pb::AlarmSeverity::Critical,
    }
}

fn notification_to_wire(notification: &LastNotification) -> pb::AlarmTold {
    pb::AlarmTold {
        target: notification.target.to_string(),
        recovered: notification.transition == AlarmTransition::Recovered,
        time: Some(timestamp(notification.at)),
        times: notification.times,
    }
}

fn silence(view: &SilenceView) -> pb::Silence {
    pb::Silence {
        rule: view.rule.map_or_else(|| ALL_RULES.to_owned(), |rule| rule.to_string()),
        subject: view.subject.as_ref().map(ToString::to_string).unwrap_or_default(),
        since_time: Some(timestamp(view.since)),
        until_time: Some(timestamp(view.until)),
        by: view.by.clone(),
        reason: view.reason.clone(),
    }
}

fn job(job: &AlarmJob) -> pb::AlarmJob {
    pb::AlarmJob {
        node_group: job.node_group.to_string(),
        task_id: job.task_id.to_string(),
        kind: job.kind.to_string(),
        owner: job.owner.as_ref().map(ToString::to_string).unwrap_or_default(),
        tags: job.tags.iter().map(ToString::to_string).collect(),
        job_id: job.job.to_string(),
        run_id: job.run.map(|run| run.to_string()).unwrap_or_default(),
        error: job.error.clone(),
        name: name_of(job.task_id.as_str(), job.kind.as_str()).to_owned(),
        error_line: error_line(&job.error),
    }
}

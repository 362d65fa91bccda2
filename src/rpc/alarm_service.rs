//! `AlarmService`: lists alarms and their notifications, manages silences and sends test notifications.

use tonic::{Request, Response, Status};

use super::asked::Asked;
use super::edge::{at_level, committed, mismatch, read_rows, refused, wrong};
use super::own_acts;
use crate::domain::{AlarmRule, AlarmSeverity, AlarmSubject, FieldError, Identity, Millis, Timestamp};
use crate::jobtracker::alarm::{AlarmView, SilenceView, TargetView, TestError};
use crate::jobtracker::{Committed, JobTracker};
use crate::machine::alarm::{AlarmNews, Told};
use crate::machine::command::SilenceAlarm;
use crate::machine::{Command, Reply};
use crate::wire::pb::alarm_service_server::AlarmService;
use crate::wire::{pb, read_duration, timestamp};

/// The maximum duration of a silence. A longer one is likely to be overlooked and to hide real problems.
const SILENCE_MAX: Millis = Millis::from_secs(90 * 24 * 3600);

pub(super) struct Alarms(pub(super) JobTracker);

#[tonic::async_trait]
impl AlarmService for Alarms {
    async fn list_alarms(
        &self,
        request: Request<pb::ListAlarmsRequest>,
    ) -> Result<Response<pb::ListAlarmsResponse>, Status> {
        let request = request.into_inner();
        let only = Some(request.rule.as_str()).filter(|rule| !rule.is_empty());
        let only = only.map(str::parse::<AlarmRule>).transpose().map_err(|error| wrong(vec![error]))?;
        let now = self.0.now();
        let ((mut alarms, silences), mark) =
            read_rows(&self.0, request.consistency, |_| (), |rows, ()| JobTracker::alarms_of(rows, now))
                .await?;
        alarms.extend(self.0.local_alarms(&silences));
        alarms.retain(|alarm| {
            only.is_none_or(|rule| rule == alarm.rule) && (!request.raised_only || alarm.row.is_raised())
        });
        Ok(Response::new(pb::ListAlarmsResponse {
            alarms: alarms.iter().map(|alarm| self.alarm(alarm)).collect(),
            silences: silences.iter().map(silence).collect(),
            targets: self.0.alarm_targets().into_iter().map(target).collect(),
            read: mark,
        }))
    }

    async fn silence_alarm(
        &self,
        request: Request<pb::SilenceAlarmRequest>,
    ) -> Result<Response<pb::SilenceAlarmResponse>, Status> {
        let mut request = request.into_inner();
        let asked = Asked::of(request.idempotency.take(), "silence_alarm", &request)?;
        let until = until(request.span, self.0.now());
        let silence = silence_command(&request.rule, &request.subject, request.by, until.clone().map(Some));
        let done = done(asked.command(&self.0, self.known(silence)?).await?)?;
        let until_time = until.ok().map(timestamp);
        Ok(Response::new(pb::SilenceAlarmResponse { committed: committed(&done), until_time }))
    }

    async fn unsilence_alarm(
        &self,
        request: Request<pb::UnsilenceAlarmRequest>,
    ) -> Result<Response<pb::UnsilenceAlarmResponse>, Status> {
        let mut request = request.into_inner();
        let asked = Asked::of(request.idempotency.take(), "unsilence_alarm", &request)?;
        let end = silence_command(&request.rule, &request.subject, request.by, Ok(None));
        let done = done(asked.command(&self.0, self.known(end)?).await?)?;
        Ok(Response::new(pb::UnsilenceAlarmResponse { committed: committed(&done) }))
    }

    async fn test_target(
        &self,
        request: Request<pb::TestTargetRequest>,
    ) -> Result<Response<pb::TestTargetResponse>, Status> {
        let mut request = request.into_inner();
        let asked = Asked::of(request.idempotency.take(), "test_target", &request)?;
        own_acts::once(&self.0, asked, test(self.0.clone(), request.target)).await.map(Response::new)
    }
}

async fn test(tracker: JobTracker, target: String) -> Result<pb::TestTargetResponse, Status> {
    let error = match tracker.test_alarm_target(&target).await {
        Ok(()) => String::new(),
        Err(TestError::Failed(error)) => format!("{error:#}"),
        Err(unknown @ TestError::Unknown(_)) => {
            return Err(wrong(vec![FieldError::new("target", unknown.to_string())]));
        }
    };
    let node = tracker.name().to_owned();
    Ok(pb::TestTargetResponse { delivered: error.is_empty(), error, node })
}

/// Checks the reply of a command that returns no data.
fn done(done: Committed) -> Result<Committed, Status> {
    match &done.reply {
        Reply::Done => Ok(done),
        Reply::Refused(refusal) => Err(refused(&done, refusal)),
        _ => Err(mismatch(&done)),
    }
}

fn until(span: Option<prost_types::Duration>, now: Timestamp) -> Result<Timestamp, FieldError> {
    let problem = |problem: String| FieldError::new("span", problem);
    let span = span.ok_or_else(|| problem("is missing; give the duration of the silence".into()))?;
    match read_duration(span) {
        Ok(span) if !span.is_zero() && span <= SILENCE_MAX => Ok(now + span),
        Ok(span) => Err(problem(format!("is {span}; must be more than zero and at most 90 days"))),
        Err(_) => Err(problem("is out of range; must be more than zero and at most 90 days".into())),
    }
}

fn silence_command(
    rule: &str,
    subject: &str,
    by: String,
    until: Result<Option<Timestamp>, FieldError>,
) -> Result<Command, Vec<FieldError>> {
    let mut wrong = Vec::new();
    let rule = rule.parse::<AlarmRule>().map_err(|error| wrong.push(error)).ok();
    let subject = Some(subject).filter(|subject| !subject.is_empty());
    let subject = subject.map(AlarmSubject::new).transpose().map_err(|error| wrong.push(error)).ok();
    let by = Identity::new(by).map_err(|error| wrong.push(FieldError::new("by", error.problem))).ok();
    let until = until.map_err(|error| wrong.push(error)).ok();
    match (rule, subject, by, until) {
        (Some(rule), Some(subject), Some(by), Some(until)) => {
            Ok(Command::SilenceAlarm(SilenceAlarm { rule, subject, until, by }))
        }
        _ => Err(wrong),
    }
}

impl Alarms {
    /// Returns the command if it is valid and all JobTrackers support its alarm rule.
    fn known(&self, silence: Result<Command, Vec<FieldError>>) -> Result<Command, Status> {
        let silence = silence.map_err(wrong)?;
        at_level(&self.0, silence.level(), "this alarm rule")?;
        Ok(silence)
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
            text: row.reading.text.clone(),
            local_to: if view.local { self.0.name().to_owned() } else { String::new() },
            silenced_until: view.silenced_until.map(timestamp),
            told: row.told.iter().map(told).collect(),
            id: row.id.to_string(),
        }
    }
}

fn severity(severity: AlarmSeverity) -> pb::AlarmSeverity {
    match severity {
        AlarmSeverity::Warning => pb::AlarmSeverity::Warning,
        AlarmSeverity::Critical => pb::AlarmSeverity::Critical,
    }
}

fn told(told: &Told) -> pb::AlarmTold {
    pb::AlarmTold {
        target: told.target.to_string(),
        recovered: told.news == AlarmNews::Recovered,
        time: Some(timestamp(told.at)),
        times: told.times,
    }
}

fn silence(view: &SilenceView) -> pb::Silence {
    pb::Silence {
        rule: view.rule.to_string(),
        subject: view.subject.as_ref().map(ToString::to_string).unwrap_or_default(),
        since_time: Some(timestamp(view.row.since)),
        until_time: Some(timestamp(view.row.until)),
        by: view.row.by.to_string(),
    }
}

fn target(view: TargetView) -> pb::AlarmTarget {
    pb::AlarmTarget {
        name: view.name.to_string(),
        kind: view.kind.to_owned(),
        sent: view.sent,
        failed: view.failed,
        error: view.error.unwrap_or_default(),
    }
}

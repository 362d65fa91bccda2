//! Raises and recovers alarms about jobs on behalf of the leader. Changes of other rules are ignored.
//!
//! A run may fail between the leader's evaluation and this command. A recovery therefore carries the job that
//! the leader saw in the alarm, and is ignored if the alarm has since moved on to another run.

use raftsman_domain::{AlarmRule, AlarmSubject};

use crate::ReadRows;
use crate::lifecycle::job_alarms::{erasure, rows};
use crate::schema::command::AlarmState;
use crate::schema::job_alarm::{AlarmJob, SetJobAlarms};
use crate::schema::reply::Reply;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, set: &SetJobAlarms) -> Result<Reply, BaseError> {
    for (alarm, job) in set.changes.iter().filter(|(alarm, _)| alarm.rule.is_about_jobs()) {
        match &alarm.to {
            AlarmState::Raised(reading) => {
                let (mut reading, mut job) = (reading.clone(), job.clone());
                // A tripped key outlasts the job that has tripped it, and quotes the errors of later ones.
                if let Some(job) = job.as_mut().filter(|job| !job.error.is_empty())
                    && alarm.rule != AlarmRule::JobBlocked
                    && erasure::is_gone(change, job)?
                {
                    erasure::erase_own_error(job, &mut reading);
                }
                rows::raise(change, alarm.rule, &alarm.subject, reading, job)?;
            }
            AlarmState::Recovered => recover(change, alarm.rule, &alarm.subject, job.as_ref())?,
        }
    }
    Ok(Reply::Done)
}

fn recover(
    change: &mut Change<'_>,
    rule: AlarmRule,
    subject: &AlarmSubject,
    seen: Option<&AlarmJob>,
) -> Result<(), BaseError> {
    let Some(mut row) = change.alarm(rule, subject)? else { return Ok(()) };
    let cause = |job: &AlarmJob| (job.job, job.run);
    if row.extension.job.as_deref().map(cause) != seen.map(cause) {
        return Ok(());
    }
    if rule == AlarmRule::JobFailed && subject.as_str() != AlarmJob::OVERFLOW_SUBJECT {
        // The recipients must not conclude that the job works again.
        row.reading.text = format!("closed because the job ended or was changed; {}", row.reading.text);
    }
    rows::recover(change, rule, subject, &row)
}

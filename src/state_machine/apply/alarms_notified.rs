//! Records the incidents of alarms, which targets were notified of them, and which occasions no target needs any more. The
//! next leader resends every notification that is not recorded here.

use crate::lifecycle::alarm_queue;
use crate::lifecycle::job_alarms::{erasure, run_reports};
use crate::schema::alarm_delivery::AlarmOccasion;
use crate::schema::command::{AlarmDelivery, AlarmsNotified};
use crate::schema::level::{HEALTH, JOB_SETS, Rule};
use crate::schema::limits::ALARM_TARGETS_MAX;
use crate::schema::reply::Reply;
use crate::schema::row::Row;
use crate::schema::target::TARGETS_MAX;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, command: &AlarmsNotified) -> Result<Reply, BaseError> {
    let targets_max = ALARM_TARGETS_MAX + if change.feature_level() >= JOB_SETS { TARGETS_MAX } else { 0 };
    for AlarmDelivery { rule, subject, id, target, transition } in &command.deliveries {
        let occasion = AlarmOccasion { rule: *rule, subject: subject.clone(), id: *id };
        if let Some((key, row)) = alarm_queue::find(change, &occasion)?
            && let Some(row) = row.record_notification_of(*id, target, *transition, change.now(), targets_max)
        {
            change.put_untyped(key, Row::Alarm(Box::new(row)))?;
        }
    }
    for (occasion, incident) in &command.extension.grouped {
        // A target may already know the incident that an earlier leader chose.
        if Rule::AlarmsFormIncidents.applies_at(change.feature_level())
            && let Some((key, mut row)) = alarm_queue::find(change, occasion)?
            && row.extension.incident.is_none()
        {
            let mut incident = incident.clone();
            if let Some(job) = row.extension.job.as_deref().filter(|job| job.error.is_empty())
                && erasure::is_gone(change, job)?
            {
                incident.erase_error();
            }
            row.extension.incident = Some(Box::new(incident));
            change.put_untyped(key, Row::Alarm(Box::new(row)))?;
        }
    }
    if change.feature_level() >= HEALTH {
        command.extension.finished.iter().try_for_each(|occasion| alarm_queue::finish(change, occasion))?;
    }
    if let Some((target, runs)) = &command.extension.reported {
        run_reports::remove(change, target, |report| runs.contains(&report.run))?;
    }
    Ok(Reply::Done)
}

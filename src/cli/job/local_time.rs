//! Shows the times of a cron job in the job's own time zone.

use raftsman_calendar::PreparedCron;
use raftsman_domain::{CronSchedule, DstRule};
use raftsman_protocol::pb;

use super::super::common::json;
use super::super::cron::ZONE_DEFAULT;

/// The time zone of a job, if it has another one than UTC.
pub(super) struct JobZone(Option<PreparedCron>);

impl JobZone {
    pub(super) fn of(spec: &pb::Job) -> JobZone {
        let Some(pb::job::Schedule::Cron(cron)) = &spec.schedule else { return JobZone(None) };
        JobZone::named(&cron.time_zone)
    }

    pub(super) fn named(time_zone: &str) -> JobZone {
        if ["", ZONE_DEFAULT].contains(&time_zone) {
            return JobZone(None);
        }
        // Only the zone of this schedule is used.
        let schedule =
            CronSchedule { expression: "@every 1h".into(), time_zone: time_zone.into(), dst: DstRule::Auto };
        JobZone(PreparedCron::new(&schedule).ok())
    }

    /// Formats a time as `Sat 2031-04-05 08:07:08 +02:00`. It is empty if the time is absent or the job uses UTC.
    pub(super) fn local(&self, time: Option<prost_types::Timestamp>) -> String {
        let known = self.0.as_ref().zip(json::timestamp(time));
        known.map(|(cron, time)| cron.format_local(time)).unwrap_or_default()
    }

    /// Formats a time in UTC, followed by the local time if the job has one.
    pub(super) fn both(&self, time: Option<prost_types::Timestamp>) -> String {
        match self.local(time).as_str() {
            "" => json::time(time),
            local => format!("{} ({local})", json::time(time)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_time_is_added_unless_the_job_uses_utc() {
        let shown = |time_zone: &str| {
            let (expression, time_zone) = ("0 2 * * *".into(), time_zone.into());
            let cron = pb::CronSchedule { expression, time_zone, ..Default::default() };
            let spec = pb::Job { schedule: Some(pb::job::Schedule::Cron(cron)), ..Default::default() };
            JobZone::of(&spec).both(Some(prost_types::Timestamp { seconds: 1_933_135_628, nanos: 0 }))
        };
        assert_eq!(shown("Europe/Berlin"), "2031-04-05T06:07:08.000Z (Sat 2031-04-05 08:07:08 +02:00)");
        assert_eq!(shown("UTC"), "2031-04-05T06:07:08.000Z");
    }
}

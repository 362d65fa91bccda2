//! The dry run of `SetCalendar`. It plans each job of the calendar as the leader would after the change.

use std::sync::Arc;

use raftsman_domain::presentation::job_name;
use raftsman_domain::{JobId, Millis, Timestamp};
use raftsman_jobtracker::JobTracker;
use raftsman_jobtracker::dispatch::cron_planner::{UnplannedJob, plan};
use raftsman_protocol::pb;
use raftsman_state_machine::schema::calendar::{CalendarRow, SetCalendar};
use raftsman_state_machine::{ReadRows, Rows, StateMachine};
use tonic::Status;

use crate::common::handler_support::read_rows;

/// How many jobs are examined. The protocol documents it.
const JOBS_MAX: usize = 10_000;

pub(super) async fn affected_jobs(
    tracker: &JobTracker,
    set: SetCalendar,
) -> Result<pb::SetCalendarResponse, Status> {
    let users = |machine: &StateMachine| -> Vec<JobId> {
        machine.tables().indexes().calendars().jobs(&set.name).take(JOBS_MAX + 1).collect()
    };
    let find = |rows: &Rows<'_>, users: Vec<JobId>| {
        let (now, mut response) = (tracker.now(), pb::SetCalendarResponse::default());
        let Some((old, days)) = rows.calendar(&set.name)?.zip(set.calendar.clone()) else {
            return Ok(response);
        };
        let new = Arc::new(CalendarRow::next(Some(&old), now, days));
        response.truncated = users.len() > JOBS_MAX;
        for id in users.into_iter().take(JOBS_MAX) {
            let Some((job, mut row)) = rows.job(id)?.zip(rows.periodic(id)?) else { continue };
            let named = pb::CalendarJob { job_id: id.to_string(), name: job_name(&job.spec).to_owned() };
            let (had_next, is_suspended) = (row.next_scheduled_time().is_some(), row.suspended);
            Arc::make_mut(&mut row).follow(&new);
            match first_planned(&UnplannedJob { id, job, row, calendar: Some(Arc::clone(&new)) }, now) {
                // An occurrence that moves into the past is planned for the millisecond after the change.
                Some(first) if first <= now + Millis::new(1) && !is_suspended => {
                    response.starting_jobs.push(named)
                }
                None if had_next => response.stopping_jobs.push(named),
                Some(_) | None => {}
            }
        }
        Ok(response)
    };
    Ok(read_rows(tracker, pb::Consistency::Linearizable.into(), users, find).await?.0)
}

fn first_planned(job: &UnplannedJob, now: Timestamp) -> Option<Timestamp> {
    plan(job, now)?.scheduled_times.first().copied()
}

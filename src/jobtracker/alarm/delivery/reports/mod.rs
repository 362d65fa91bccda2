//! Reads and paces the reports of runs, which are plain messages: they have no incident, recovery or reminder.
//!
//! The state machine queues them for each target, and the leader removes them once they are sent, so delivery is at least
//! once. They use only the share of a service's rate limit that alarms leave.

pub(super) mod text;

use std::sync::Arc;
use std::time::{Duration, Instant};

use raftsman_domain::AlarmTarget;
use raftsman_state_machine::schema::command::AlarmsNotified;
use raftsman_state_machine::schema::target::RunReport;
use raftsman_state_machine::{BaseError, Command, ReadRows, Rows};

use super::SendError;
use super::run_log::{self, Tail};
use super::schedule::{RETRY_AFTER_MAX, retry_delay};
use crate::JobTracker;

/// The most reports in one message, and the most lines of output in one report. An email then stays below 1 MB.
const BATCH_MAX: usize = 50;
const LINES_MAX: usize = 50;
/// The minimum time between two messages. The reports of that time share the next one.
const INTERVAL_MIN: Duration = Duration::from_secs(10);
/// Reports are this many times rarer than alarms may be, so that both together stay within a service's limit.
const INTERVAL_FACTOR: u32 = 5;
/// No chat accepts more than one message per second.
const ALARM_DELAY_MAX: Duration = Duration::from_secs(1);
/// A report is given up after this many rejections, because it holds back the later ones.
const REJECTIONS_MAX: u32 = 3;

/// A queued report with the end of its run's log.
#[derive(Clone, Debug)]
pub(super) struct Report {
    queued: Arc<RunReport>,
    output: Tail,
}

/// Returns a target's oldest reports, or none if the disk cannot be read now.
pub(super) async fn read(tracker: &JobTracker, target: &AlarmTarget, count: usize) -> Vec<Report> {
    let (reader, target) = (tracker.clone(), target.clone());
    let read = move |rows: &Rows<'_>, ()| -> Result<Vec<Report>, BaseError> {
        let row = rows.reports(&target)?.unwrap_or_default();
        let with_output = |queued: &Arc<RunReport>| -> Result<Report, BaseError> {
            Ok(Report { queued: Arc::clone(queued), output: run_log::tail(rows, queued.run, LINES_MAX)? })
        };
        row.reports.iter().take(count).map(with_output).collect()
    };
    let task = async move { reader.read_rows(|_| (), read).await };
    tracker.unless_disk_stalls(task).await.and_then(Result::ok).unwrap_or_default()
}

/// Returns the command that removes reports from a target's queue.
pub(super) fn removal(target: &AlarmTarget, reports: &[Report]) -> Command {
    let mut command = AlarmsNotified::new(Vec::new());
    command.extension.reported = Some((target.clone(), reports.iter().map(|it| it.queued.run).collect()));
    Command::AlarmsNotified(command)
}

/// Returns how long alarms wait after a message with reports. `interval` is the time between two of their own messages.
pub(super) fn alarm_delay(interval: Duration, error: Option<&SendError>) -> Duration {
    interval.min(ALARM_DELAY_MAX).max(requested_pause(error))
}

fn requested_pause(error: Option<&SendError>) -> Duration {
    match error {
        Some(SendError::Unavailable { retry_after, .. }) => RETRY_AFTER_MAX.min(*retry_after),
        Some(SendError::Rejected(_)) | None => Duration::ZERO,
    }
}

/// When a target gets its next message with reports, and how many. Pure: the time is an input.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pace {
    due: Option<Instant>,
    /// The number of consecutive failures of the target.
    failures: u32,
    /// How many reports are still sent one by one, to find the one for which their batch was rejected.
    suspects: usize,
    /// How often the oldest report was rejected on its own.
    rejections: u32,
}

impl Pace {
    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.due.is_none_or(|due| due <= now)
    }

    pub(super) fn batch_size(&self) -> usize {
        if self.suspects > 0 { 1 } else { BATCH_MAX }
    }

    /// Records the attempt to send `count` reports, and returns whether they leave the queue.
    pub(super) fn record(
        &mut self,
        count: usize,
        error: Option<&SendError>,
        interval: Duration,
        now: Instant,
    ) -> bool {
        let mut delay = INTERVAL_MIN.max(interval * INTERVAL_FACTOR).max(requested_pause(error));
        let is_done = match error {
            None => true,
            Some(SendError::Unavailable { .. }) => {
                self.failures = self.failures.saturating_add(1);
                delay = delay.max(retry_delay(self.failures));
                false
            }
            Some(SendError::Rejected(_)) => {
                self.suspects = self.suspects.max(count);
                self.rejections += u32::from(count == 1);
                self.rejections >= REJECTIONS_MAX
            }
        };
        if is_done {
            *self = Pace { suspects: self.suspects.saturating_sub(count), ..Pace::default() };
        }
        self.due = Some(now + delay);
        is_done
    }
}

#[cfg(test)]
mod tests;

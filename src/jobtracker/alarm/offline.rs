//! Evaluates the rules about jobs on a state machine that belongs to no node, for tests.

use std::ops::Bound;
use std::time::{Duration, Instant};

use raftsman_domain::{AlarmRule, JobId, Scope, Timestamp};
use raftsman_state_machine::schema::job_alarm::SetJobAlarms;
use raftsman_state_machine::schema::row::Row;
use raftsman_state_machine::{BaseError, Command, Key, ReadRows, StateMachine, Tables};

use super::evaluate::EvaluationTime;
use super::job_monitor::JobMonitor;
use super::{AlarmOptions, view};
use crate::health::{Found, Health, Problem, Search};

/// A leader's monitor whose monotonic clock follows cluster time.
#[derive(Debug)]
pub struct OfflineMonitor {
    pub options: AlarmOptions,
    monitor: JobMonitor,
    start: Instant,
}

impl Default for OfflineMonitor {
    fn default() -> OfflineMonitor {
        #[expect(clippy::disallowed_methods, reason = "any starting point will do")]
        let start = Instant::now();
        OfflineMonitor { options: AlarmOptions::default(), monitor: JobMonitor::new(start), start }
    }
}

#[expect(clippy::missing_panics_doc, reason = "tables in memory can always be read")]
impl OfflineMonitor {
    /// Evaluates once, and returns the command that the leader would propose.
    pub fn evaluate(&mut self, machine: &StateMachine, time: Timestamp) -> Option<Command> {
        let now = EvaluationTime { monotonic: self.start + Duration::from_millis(time.as_millis()), time };
        let executing = self.monitor.next_executions(machine.tables().indexes());
        let step = |health: &Health<'_>| {
            check_suspects(machine.tables(), health)?;
            self.monitor.step((machine.tables(), health), &executing, now, &self.options)
        };
        let changes = with_health(machine, time, &self.options, step).expect("the tables are in memory");
        (!changes.is_empty()).then_some(Command::SetJobAlarms(SetJobAlarms { changes }))
    }

    /// Returns the rule and the text of each raised alarm about a job.
    pub fn raised(&self, machine: &StateMachine) -> Vec<(AlarmRule, String)> {
        let rows = view::job_rows(machine.tables()).expect("the tables are in memory");
        let raised = rows.into_iter().filter(|(key, row)| row.is_raised() && self.options.is_enabled(key.0));
        raised.map(|((rule, _), row)| (rule, row.reading.text)).collect()
    }

    /// Returns what `ListProblems` finds.
    pub fn problems(&self, machine: &StateMachine, time: Timestamp) -> Vec<Problem> {
        self.search(machine, time).problems.into_iter().filter(|problem| !problem.is_consequence).collect()
    }

    pub(super) fn search(&self, machine: &StateMachine, time: Timestamp) -> Found {
        let tables = machine.tables();
        // Only a snapshot has the secondary index.
        let rows = tables.snapshot(tables.base().snapshot());
        let (load, indexes) = (tables.load_snapshot(), |read: &mut dyn FnMut(&Tables)| read(tables));
        let health = Health::new(&rows, &load, &indexes, time, self.options.thresholds.cron_lateness_max);
        Search::new(&health, &Scope::default()).complete().expect("the tables are in memory")
    }
}

/// Panics if a schedule has a problem that a search would miss, because the index of suspects does not name the schedule.
fn check_suspects(tables: &Tables, health: &Health<'_>) -> Result<(), BaseError> {
    let suspects = health.suspect_schedules(|_| true);
    let [first, end] = [0, u64::MAX].map(|id| Key::Periodic(JobId::from_u64(id)));
    for row in tables.scan(Bound::Included(&first), &end) {
        if let (Key::Periodic(id), Row::Periodic(periodic)) = row?
            && suspects.binary_search_by_key(&id, |(job, _)| *job).is_err()
            && let Some(job) = tables.job(id)?
        {
            let problems = health.assess(id, &job, Some(&periodic))?.problems;
            assert!(problems.is_empty(), "job {id} is no suspect, but has {problems:?}");
        }
    }
    Ok(())
}

fn with_health<T>(
    machine: &StateMachine,
    now: Timestamp,
    options: &AlarmOptions,
    read: impl FnOnce(&Health<'_>) -> T,
) -> T {
    let tables = machine.tables();
    let (load, indexes) = (tables.load_snapshot(), |read: &mut dyn FnMut(&Tables)| read(tables));
    read(&Health::new(tables, &load, &indexes, now, options.thresholds.cron_lateness_max))
}

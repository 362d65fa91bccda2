//! Time series: queries that aggregate the per-minute statistics rows over a time range, in steps. A series
//! has its LTS name if LTS has an equivalent.
//!
//! Within a step, counters are summed, gauges (such as queue depths and memory) take their maximum, and
//! percentiles cover all durations of the step. Across node groups and nodes, both counters and gauges are
//! summed. A step without samples has no point.

use std::ops::Bound;

use raftsman_domain::{FieldError, Identity, Millis, NodeGroup, Timestamp};

use crate::ReadRows;
use crate::schema::key::Key;
use crate::schema::row::{GroupRow, Row};
use crate::schema::stats::{GroupStats, Histogram, JobTrackerStats, MINUTE, TrackerStats, minute_of};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The maximum number of points of one series in one response.
pub const POINTS_MAX: u64 = 10_000;
/// The number of minutes that are read at a time.
const CHUNK_MINUTES: u64 = 60;

/// The kind of entity that a series describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SeriesSubject {
    NodeGroup,
    TaskTracker,
    JobTracker,
}

/// The name and description of a series.
#[derive(Debug)]
pub struct Series {
    pub name: &'static str,
    pub subject: SeriesSubject,
    /// `count`, `ms` or `bytes`.
    pub unit: &'static str,
    pub description: &'static str,
    aggregation: Aggregation,
}

/// Where the values of a series come from, and how they are aggregated.
#[derive(Clone, Copy, Debug)]
enum Aggregation {
    GroupCount(fn(&GroupRow) -> u64),
    GroupGauge(fn(&GroupStats) -> u64),
    GroupPercentile(fn(&GroupStats) -> &Histogram, u64),
    /// A gauge that takes the maximum across node groups instead of the sum.
    GroupMax(fn(&GroupStats) -> u64),
    TrackerCount(fn(&TrackerStats) -> u64),
    TrackerGauge(fn(&TrackerStats) -> u64),
    JobTrackerCount(fn(&JobTrackerStats) -> u64),
    JobTrackerGauge(fn(&JobTrackerStats) -> u64),
}

const fn group(
    name: &'static str,
    aggregation: Aggregation,
    unit: &'static str,
    description: &'static str,
) -> Series {
    Series { name, subject: SeriesSubject::NodeGroup, unit, description, aggregation }
}

const fn tracker(
    name: &'static str,
    aggregation: Aggregation,
    unit: &'static str,
    description: &'static str,
) -> Series {
    Series { name, subject: SeriesSubject::TaskTracker, unit, description, aggregation }
}

const fn jobtracker(
    name: &'static str,
    aggregation: Aggregation,
    unit: &'static str,
    description: &'static str,
) -> Series {
    Series { name, subject: SeriesSubject::JobTracker, unit, description, aggregation }
}

/// All series. `docs/reference/metrics.md` shows them.
pub const SERIES: &[Series] = &[
    group("receiveJobNum", Aggregation::GroupCount(|it| it.submitted), "count", "jobs accepted"),
    group("pushJobNum", Aggregation::GroupCount(|it| it.dispatched), "count", "executions dispatched"),
    group(
        "exeSuccessNum",
        Aggregation::GroupCount(|it| it.exe_success),
        "count",
        "executions that returned EXECUTE_SUCCESS",
    ),
    group(
        "exeFailedNum",
        Aggregation::GroupCount(|it| it.exe_failed),
        "count",
        "executions that returned EXECUTE_FAILED",
    ),
    group(
        "exeLaterNum",
        Aggregation::GroupCount(|it| it.exe_later),
        "count",
        "executions that returned EXECUTE_LATER",
    ),
    group(
        "exeExceptionNum",
        Aggregation::GroupCount(|it| it.exe_exception),
        "count",
        "executions that returned EXECUTE_EXCEPTION",
    ),
    group(
        "fixExecutingJobNum",
        Aggregation::GroupCount(|it| it.reclaimed),
        "count",
        "executions reclaimed from lost TaskTrackers",
    ),
    group("succeeded", Aggregation::GroupCount(|it| it.succeeded), "count", "runs that succeeded"),
    group("failed", Aggregation::GroupCount(|it| it.failed), "count", "runs that failed permanently"),
    group(
        "dead",
        Aggregation::GroupCount(|it| it.dead),
        "count",
        "runs that exhausted their retries or reclaims",
    ),
    group("cancelled", Aggregation::GroupCount(|it| it.cancelled), "count", "runs that were cancelled"),
    group(
        "skipped",
        Aggregation::GroupCount(|it| it.skipped),
        "count",
        "occurrences that were skipped, for example by the misfire or overlap policy",
    ),
    group("retried", Aggregation::GroupCount(|it| it.retried), "count", "retries scheduled"),
    group("stale", Aggregation::GroupCount(|it| it.stale), "count", "ignored results of outdated executions"),
    group(
        "logLinesDropped",
        Aggregation::GroupCount(|it| it.log_lines_dropped),
        "count",
        "log lines of user code that were dropped",
    ),
    group(
        "waiting",
        Aggregation::GroupGauge(|it| it.waiting),
        "count",
        "runs not due yet, or waiting for a retry",
    ),
    group("ready", Aggregation::GroupGauge(|it| it.ready), "count", "runs ready for dispatch"),
    group("executing", Aggregation::GroupGauge(|it| it.executing), "count", "runs that are executing"),
    group(
        "oldestReady",
        Aggregation::GroupMax(|it| it.oldest_ready.get()),
        "ms",
        "how long the oldest run at the head of the queue had been ready",
    ),
    group(
        "waitP50",
        Aggregation::GroupPercentile(|it| &it.wait, 50),
        "ms",
        "p50 of the time from when a run is due to its first dispatch",
    ),
    group(
        "waitP90",
        Aggregation::GroupPercentile(|it| &it.wait, 90),
        "ms",
        "p90 of the time from when a run is due to its first dispatch",
    ),
    group(
        "waitP99",
        Aggregation::GroupPercentile(|it| &it.wait, 99),
        "ms",
        "p99 of the time from when a run is due to its first dispatch",
    ),
    group(
        "runP50",
        Aggregation::GroupPercentile(|it| &it.run, 50),
        "ms",
        "p50 of execution time, measured by the TaskTracker",
    ),
    group(
        "runP90",
        Aggregation::GroupPercentile(|it| &it.run, 90),
        "ms",
        "p90 of execution time, measured by the TaskTracker",
    ),
    group(
        "runP99",
        Aggregation::GroupPercentile(|it| &it.run, 99),
        "ms",
        "p99 of execution time, measured by the TaskTracker",
    ),
    group(
        "cronLatenessP50",
        Aggregation::GroupPercentile(|it| &it.cron_lateness, 50),
        "ms",
        "p50 of the time from a cron run's scheduled time to its first dispatch",
    ),
    group(
        "cronLatenessP90",
        Aggregation::GroupPercentile(|it| &it.cron_lateness, 90),
        "ms",
        "p90 of the time from a cron run's scheduled time to its first dispatch",
    ),
    group(
        "cronLatenessP99",
        Aggregation::GroupPercentile(|it| &it.cron_lateness, 99),
        "ms",
        "p99 of the time from a cron run's scheduled time to its first dispatch",
    ),
    tracker(
        "exeSuccessNum",
        Aggregation::TrackerCount(|it| it.exe_success),
        "count",
        "executions that returned EXECUTE_SUCCESS",
    ),
    tracker(
        "exeFailedNum",
        Aggregation::TrackerCount(|it| it.exe_failed),
        "count",
        "executions that returned EXECUTE_FAILED",
    ),
    tracker(
        "exeLaterNum",
        Aggregation::TrackerCount(|it| it.exe_later),
        "count",
        "executions that returned EXECUTE_LATER",
    ),
    tracker(
        "exeExceptionNum",
        Aggregation::TrackerCount(|it| it.exe_exception),
        "count",
        "executions that returned EXECUTE_EXCEPTION",
    ),
    tracker(
        "totalRunningTime",
        Aggregation::TrackerCount(|it| it.running_time.get()),
        "ms",
        "total running time of finished executions",
    ),
    tracker(
        "failStoreBytes",
        Aggregation::TrackerGauge(|it| it.fail_store_bytes),
        "bytes",
        "size of the unacknowledged results in the FailStore",
    ),
    tracker("running", Aggregation::TrackerGauge(|it| it.running), "count", "executions in progress"),
    tracker("slots", Aggregation::TrackerGauge(|it| it.slots), "count", "concurrency of the TaskTracker"),
    tracker(
        "memoryBytes",
        Aggregation::TrackerGauge(|it| it.process.memory_bytes),
        "bytes",
        "memory of the process",
    ),
    tracker("cpuTime", Aggregation::TrackerCount(|it| it.process.cpu.get()), "ms", "CPU time used"),
    tracker("threads", Aggregation::TrackerGauge(|it| it.process.threads), "count", "threads of the process"),
    tracker("tasks", Aggregation::TrackerGauge(|it| it.process.tasks), "count", "tasks of the async runtime"),
    tracker(
        "openFiles",
        Aggregation::TrackerGauge(|it| it.process.open_files),
        "count",
        "open file descriptors",
    ),
    jobtracker(
        "memoryBytes",
        Aggregation::JobTrackerGauge(|it| it.process.memory_bytes),
        "bytes",
        "memory of the process",
    ),
    jobtracker("cpuTime", Aggregation::JobTrackerCount(|it| it.process.cpu.get()), "ms", "CPU time used"),
    jobtracker(
        "threads",
        Aggregation::JobTrackerGauge(|it| it.process.threads),
        "count",
        "threads of the process",
    ),
    jobtracker(
        "tasks",
        Aggregation::JobTrackerGauge(|it| it.process.tasks),
        "count",
        "tasks of the async runtime",
    ),
    jobtracker(
        "openFiles",
        Aggregation::JobTrackerGauge(|it| it.process.open_files),
        "count",
        "open file descriptors",
    ),
    jobtracker(
        "memtableBytes",
        Aggregation::JobTrackerGauge(|it| it.memtable_bytes),
        "bytes",
        "size of RocksDB's memtables for the log and the state",
    ),
    jobtracker(
        "blockCacheBytes",
        Aggregation::JobTrackerGauge(|it| it.block_cache_bytes),
        "bytes",
        "size of RocksDB's block caches",
    ),
    jobtracker(
        "sstBytes",
        Aggregation::JobTrackerGauge(|it| it.sst_bytes),
        "bytes",
        "size of RocksDB's SST files",
    ),
    jobtracker(
        "pendingCompactionBytes",
        Aggregation::JobTrackerGauge(|it| it.pending_compaction_bytes),
        "bytes",
        "bytes that RocksDB has yet to compact",
    ),
    jobtracker(
        "applyLag",
        Aggregation::JobTrackerGauge(|it| it.apply_lag),
        "count",
        "log entries that are committed but not yet applied",
    ),
];

impl Rows<'_> {
    /// Returns a TaskTracker's newest sample within the last `minutes` minutes.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn newest_sample(
        &self,
        group: &NodeGroup,
        identity: &Identity,
        minutes: u64,
    ) -> Result<Option<(Timestamp, TrackerStats)>, BaseError> {
        let mut minute = minute_of(self.meta().now) + MINUTE;
        for _ in 0..=minutes {
            if let Some(Row::TrackerStats(value)) =
                self.get(&Key::TrackerStats(minute, group.clone(), identity.clone()))?
            {
                return Ok(Some((minute, *value)));
            }
            minute = minute - MINUTE;
        }
        Ok(None)
    }
}

/// A time series query.
#[derive(Clone, Debug)]
pub struct SeriesQuery {
    pub subject: SeriesSubject,
    pub series: Vec<&'static Series>,
    /// Restricts the query to one node group or its TaskTrackers. `None` covers all groups.
    pub node_group: Option<NodeGroup>,
    /// Restricts the query to one TaskTracker or JobTracker. `None` aggregates all of them.
    pub identity: Option<Identity>,
    from: Timestamp,
    steps: u64,
    step: Millis,
}

impl SeriesQuery {
    /// Creates a query for all series of one kind of entity, from the start of the minute that contains
    /// `from` up to, but excluding, `to`.
    ///
    /// # Errors
    /// Fails if the step is not a whole number of minutes, the time range is empty, or there would be too
    /// many points.
    pub fn new(
        subject: SeriesSubject,
        from: Timestamp,
        to: Timestamp,
        step: Millis,
    ) -> Result<SeriesQuery, FieldError> {
        if step.is_zero() || !step.get().is_multiple_of(MINUTE.get()) {
            return Err(FieldError::new(
                "step",
                format!("is {step}; it must be a whole number of minutes, at least one"),
            ));
        }
        let from = minute_of(from);
        let steps = to.since(from).get().div_ceil(step.get());
        if steps == 0 {
            return Err(FieldError::new("to", format!("is {to}, which is not after `from`, {from}")));
        }
        if steps > POINTS_MAX {
            let problem = format!(
                "is {step}, which makes {steps} points; the maximum is {POINTS_MAX}, so use a \
             larger step or a shorter time range"
            );
            return Err(FieldError::new("step", problem));
        }
        let series = SERIES.iter().filter(|series| series.subject == subject).collect();
        Ok(SeriesQuery { subject, series, node_group: None, identity: None, from, steps, step })
    }

    /// Restricts the query to the named series. An empty list keeps all of them.
    ///
    /// # Errors
    /// Fails if a name is unknown.
    pub fn only(mut self, names: &[String]) -> Result<SeriesQuery, FieldError> {
        if names.is_empty() {
            return Ok(self);
        }
        let find = |name: &String| {
            let found = self.series.iter().find(|series| series.name.eq_ignore_ascii_case(name));
            found.copied().ok_or_else(|| {
                let known: Vec<&str> = self.series.iter().map(|series| series.name).collect();
                FieldError::new(
                    "names",
                    format!("has {name:?}, which is not a known series; use one of {}", known.join(", ")),
                )
            })
        };
        self.series = names.iter().map(find).collect::<Result<_, _>>()?;
        Ok(self)
    }

    fn end(&self) -> Timestamp {
        self.from + Millis::new(self.step.get().saturating_mul(self.steps))
    }
}

/// Runs a query incrementally and holds the aggregates so far.
#[derive(Debug)]
pub struct SeriesReader {
    query: SeriesQuery,
    next: Timestamp,
    /// For each series, one aggregate per step.
    sums: Vec<Vec<StepAggregate>>,
}

#[derive(Clone, Debug, Default)]
struct StepAggregate {
    has_samples: bool,
    total: u64,
    /// The minute that is being read. `gauge` is the sum of that minute's gauge values.
    minute: Timestamp,
    gauge: u64,
    max: u64,
    durations: Histogram,
}

impl SeriesReader {
    pub fn new(query: SeriesQuery) -> SeriesReader {
        let steps = usize::try_from(query.steps).expect("a query has at most POINTS_MAX steps");
        let sums = query.series.iter().map(|_| vec![StepAggregate::default(); steps]).collect();
        SeriesReader { next: query.from, query, sums }
    }

    /// Reads the next hour. Returns false when the end of the time range is reached.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn read(&mut self, rows: &Rows<'_>) -> Result<bool, BaseError> {
        let from = self.next;
        let to = (from + Millis::new(CHUNK_MINUTES * MINUTE.get())).min(self.query.end());
        self.next = to;
        let (first, last) = (Key::first_stats(from), Key::first_stats(to));
        let table = self.query.subject as usize;
        match (self.query.subject, self.query.node_group.clone(), self.query.identity.clone()) {
            (SeriesSubject::NodeGroup, Some(group), _) => {
                self.minutes(rows, from, to, |minute| Key::GroupStats(minute, group.clone()))?;
            }
            (SeriesSubject::TaskTracker, Some(group), Some(identity)) => {
                self.minutes(rows, from, to, |minute| {
                    Key::TrackerStats(minute, group.clone(), identity.clone())
                })?
            }
            (SeriesSubject::JobTracker, _, Some(identity)) => {
                self.minutes(rows, from, to, |minute| Key::JobTrackerStats(minute, identity.clone()))?;
            }
            (SeriesSubject::NodeGroup | SeriesSubject::JobTracker, None, _)
            | (SeriesSubject::TaskTracker, _, _)
            | (SeriesSubject::JobTracker, _, None) => {
                for row in rows.scan(Bound::Included(&first[table]), &last[table]) {
                    let (key, row) = row?;
                    self.add(&key, &row);
                }
            }
        }
        Ok(to < self.query.end())
    }

    fn minutes(
        &mut self,
        rows: &Rows<'_>,
        from: Timestamp,
        to: Timestamp,
        key: impl Fn(Timestamp) -> Key,
    ) -> Result<(), BaseError> {
        let mut minute = from;
        while minute < to {
            let key = key(minute);
            if let Some(row) = rows.get(&key)? {
                self.add(&key, &row);
            }
            minute = minute + MINUTE;
        }
        Ok(())
    }

    fn add(&mut self, key: &Key, row: &Row) {
        let Some(minute) = key.stats_minute() else { return };
        if let Key::TrackerStats(_, group, identity) = key {
            let is_other_group = self.query.node_group.as_ref().is_some_and(|wanted| wanted != group);
            if is_other_group || self.query.identity.as_ref().is_some_and(|wanted| wanted != identity) {
                return;
            }
        }
        let position = minute.since(self.query.from).get() / self.query.step.get();
        let position = usize::try_from(position).expect("a query has at most POINTS_MAX steps");
        for (series, sums) in self.query.series.iter().zip(&mut self.sums) {
            if let Some(sum) = sums.get_mut(position) {
                sum.add(series.aggregation, minute, row);
            }
        }
    }

    /// Returns each series with its points. The time of a point is the start of its step.
    pub fn points(self) -> Vec<(&'static Series, Vec<(Timestamp, u64)>)> {
        let (from, step) = (self.query.from, self.query.step.get());
        let at = |position: usize| from + Millis::new(step.saturating_mul(position as u64));
        let points = |(series, sums): (&'static Series, Vec<StepAggregate>)| {
            let points = sums.iter().enumerate();
            let points =
                points.filter_map(|(position, sum)| Some((at(position), sum.value(series.aggregation)?)));
            (series, points.collect())
        };
        self.query.series.into_iter().zip(self.sums).map(points).collect()
    }
}

impl StepAggregate {
    fn add(&mut self, aggregation: Aggregation, minute: Timestamp, row: &Row) {
        match (aggregation, row) {
            (Aggregation::GroupCount(of), Row::GroupStats(row)) => self.add_count(of(&row.counts)),
            (Aggregation::GroupGauge(of), Row::GroupStats(row)) => self.add_gauge(minute, of(row)),
            (Aggregation::GroupMax(of), Row::GroupStats(row)) => self.max = self.max.max(of(row)),
            (Aggregation::GroupPercentile(of, _), Row::GroupStats(row)) => self.durations.merge(of(row)),
            (Aggregation::TrackerCount(of), Row::TrackerStats(row)) => self.add_count(of(row)),
            (Aggregation::TrackerGauge(of), Row::TrackerStats(row)) => self.add_gauge(minute, of(row)),
            (Aggregation::JobTrackerCount(of), Row::JobTrackerStats(row)) => self.add_count(of(row)),
            (Aggregation::JobTrackerGauge(of), Row::JobTrackerStats(row)) => self.add_gauge(minute, of(row)),
            (_, _) => return,
        }
        self.has_samples = true;
    }

    fn add_count(&mut self, more: u64) {
        self.total = self.total.saturating_add(more);
    }

    fn add_gauge(&mut self, minute: Timestamp, more: u64) {
        if minute != self.minute {
            (self.minute, self.gauge) = (minute, 0);
        }
        self.gauge = self.gauge.saturating_add(more);
        self.max = self.max.max(self.gauge);
    }

    fn value(&self, aggregation: Aggregation) -> Option<u64> {
        let value = match aggregation {
            Aggregation::GroupCount(_) | Aggregation::TrackerCount(_) | Aggregation::JobTrackerCount(_) => {
                self.total
            }
            Aggregation::GroupGauge(_)
            | Aggregation::GroupMax(_)
            | Aggregation::TrackerGauge(_)
            | Aggregation::JobTrackerGauge(_) => self.max,
            Aggregation::GroupPercentile(_, percent) => self.durations.quantile(percent)?.get(),
        };
        self.has_samples.then_some(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_names_are_unique() {
        for (position, series) in SERIES.iter().enumerate() {
            let same = |other: &&Series| (other.name, other.subject) == (series.name, series.subject);
            assert_eq!(SERIES.iter().filter(same).count(), 1, "{} is defined twice", series.name);
            assert!(["count", "ms", "bytes"].contains(&series.unit), "{position}: {}", series.unit);
        }
    }

    #[test]
    fn invalid_query_names_the_field() {
        let at = |minutes: u64| Timestamp::from_millis(minutes * MINUTE.get());
        let query = |from, to, step| {
            SeriesQuery::new(SeriesSubject::NodeGroup, from, to, Millis::new(step)).map(|_| ())
        };
        let invalid = [
            query(at(0), at(1), 0),
            query(at(0), at(1), 90_000),
            query(at(2), at(2), 60_000),
            query(at(0), at(10_001), 60_000),
            SeriesQuery::new(SeriesSubject::NodeGroup, at(0), at(1), MINUTE)
                .and_then(|it| it.only(&["jobs".into()]))
                .map(|_| ()),
        ];
        let value: Vec<String> =
            invalid.into_iter().map(|it| it.expect_err("the query is invalid").to_string()).collect();
        let begins = [
            "step: is 0ms",
            "step: is 90s",
            "to: is",
            "step: is 60s, which makes 10001 points",
            "names: has \"jobs\"",
        ];
        for (value, begin) in value.iter().zip(begins) {
            assert!(value.starts_with(begin), "{value}");
        }
        assert!(query(at(0), at(10_000), 60_000).is_ok());
    }
}

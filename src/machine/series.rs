//! Time series: queries that aggregate the per-minute statistics rows over a time range, in steps. A series
//! has its LTS name if LTS has an equivalent.
//!
//! Within a step, counters are summed, gauges (such as queue depths and memory) take their maximum, and
//! percentiles cover all durations of the step. Across node groups and nodes, both counters and gauges are
//! summed. A step without samples has no point.

use std::ops::Bound;

use super::base::BaseError;
use super::key::Key;
use super::row::{GroupRow, Row};
use super::rows::Rows;
use super::stats::{GroupStats, Histogram, JobTrackerStats, MINUTE, TrackerStats, minute_of};
use crate::domain::{FieldError, Identity, Millis, NodeGroup, Timestamp};

/// The maximum number of points of one series in one response.
pub const POINTS_MAX: u64 = 10_000;
/// The number of minutes that are read at a time.
const CHUNK_MINUTES: u64 = 60;

/// The kind of entity that a series describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Of {
    NodeGroup,
    TaskTracker,
    JobTracker,
}

/// The name and description of a series.
#[derive(Debug)]
pub struct Series {
    pub name: &'static str,
    pub of: Of,
    /// `count`, `ms` or `bytes`.
    pub unit: &'static str,
    pub meaning: &'static str,
    take: Take,
}

/// Where the values of a series come from, and how they are aggregated.
#[derive(Clone, Copy, Debug)]
enum Take {
    GroupCount(fn(&GroupRow) -> u64),
    GroupStand(fn(&GroupStats) -> u64),
    GroupSpans(fn(&GroupStats) -> &Histogram, u64),
    /// A gauge that takes the maximum across node groups instead of the sum.
    GroupMost(fn(&GroupStats) -> u64),
    TrackerCount(fn(&TrackerStats) -> u64),
    TrackerStand(fn(&TrackerStats) -> u64),
    JobTrackerCount(fn(&JobTrackerStats) -> u64),
    JobTrackerStand(fn(&JobTrackerStats) -> u64),
}

const fn group(name: &'static str, take: Take, unit: &'static str, meaning: &'static str) -> Series {
    Series { name, of: Of::NodeGroup, unit, meaning, take }
}

const fn tracker(name: &'static str, take: Take, unit: &'static str, meaning: &'static str) -> Series {
    Series { name, of: Of::TaskTracker, unit, meaning, take }
}

const fn jobtracker(name: &'static str, take: Take, unit: &'static str, meaning: &'static str) -> Series {
    Series { name, of: Of::JobTracker, unit, meaning, take }
}

/// All series. `docs/reference/metrics.md` shows them.
pub const SERIES: &[Series] = &[
    group("receiveJobNum", Take::GroupCount(|it| it.submitted), "count", "jobs accepted"),
    group("pushJobNum", Take::GroupCount(|it| it.dispatched), "count", "executions dispatched"),
    group(
        "exeSuccessNum",
        Take::GroupCount(|it| it.exe_success),
        "count",
        "executions that returned EXECUTE_SUCCESS",
    ),
    group(
        "exeFailedNum",
        Take::GroupCount(|it| it.exe_failed),
        "count",
        "executions that returned EXECUTE_FAILED",
    ),
    group("exeLaterNum", Take::GroupCount(|it| it.exe_later), "count", "executions that returned EXECUTE_LATER"),
    group(
        "exeExceptionNum",
        Take::GroupCount(|it| it.exe_exception),
        "count",
        "executions that returned EXECUTE_EXCEPTION",
    ),
    group(
        "fixExecutingJobNum",
        Take::GroupCount(|it| it.reclaimed),
        "count",
        "executions reclaimed from lost TaskTrackers",
    ),
    group("succeeded", Take::GroupCount(|it| it.succeeded), "count", "runs that succeeded"),
    group("failed", Take::GroupCount(|it| it.failed), "count", "runs that failed permanently"),
    group("dead", Take::GroupCount(|it| it.dead), "count", "runs that exhausted their retries or reclaims"),
    group("cancelled", Take::GroupCount(|it| it.cancelled), "count", "runs that were cancelled"),
    group(
        "skipped",
        Take::GroupCount(|it| it.skipped),
        "count",
        "occurrences skipped because of a policy of their job",
    ),
    group("retried", Take::GroupCount(|it| it.retried), "count", "retries scheduled"),
    group(
        "stale",
        Take::GroupCount(|it| it.stale),
        "count",
        "ignored results of outdated executions",
    ),
    group(
        "logLinesDropped",
        Take::GroupCount(|it| it.log_lines_dropped),
        "count",
        "log lines of user code that were dropped",
    ),
    group("waiting", Take::GroupStand(|it| it.waiting), "count", "runs not due yet, or waiting for a retry"),
    group("ready", Take::GroupStand(|it| it.ready), "count", "runs ready for dispatch"),
    group("executing", Take::GroupStand(|it| it.executing), "count", "runs that are executing"),
    group(
        "oldestReady",
        Take::GroupMost(|it| it.oldest_ready.get()),
        "ms",
        "how long the oldest run at the head of the queue had been ready",
    ),
    group(
        "waitP50",
        Take::GroupSpans(|it| &it.wait, 50),
        "ms",
        "p50 of the time from when a run is due to its first dispatch",
    ),
    group("waitP90", Take::GroupSpans(|it| &it.wait, 90), "ms", "p90 of the time from when a run is due to its first dispatch"),
    group("waitP99", Take::GroupSpans(|it| &it.wait, 99), "ms", "p99 of the time from when a run is due to its first dispatch"),
    group(
        "runP50",
        Take::GroupSpans(|it| &it.run, 50),
        "ms",
        "p50 of execution time, measured by the TaskTracker",
    ),
    group("runP90", Take::GroupSpans(|it| &it.run, 90), "ms", "p90 of execution time, measured by the TaskTracker"),
    group("runP99", Take::GroupSpans(|it| &it.run, 99), "ms", "p99 of execution time, measured by the TaskTracker"),
    group(
        "cronLatenessP50",
        Take::GroupSpans(|it| &it.cron_lateness, 50),
        "ms",
        "p50 of the time from a cron run's scheduled time to its first dispatch",
    ),
    group("cronLatenessP90", Take::GroupSpans(|it| &it.cron_lateness, 90), "ms", "p90 of the time from a cron run's scheduled time to its first dispatch"),
    group(
        "cronLatenessP99",
        Take::GroupSpans(|it| &it.cron_lateness, 99),
        "ms",
        "p99 of the time from a cron run's scheduled time to its first dispatch",
    ),
    tracker(
        "exeSuccessNum",
        Take::TrackerCount(|it| it.exe_success),
        "count",
        "executions that returned EXECUTE_SUCCESS",
    ),
    tracker(
        "exeFailedNum",
        Take::TrackerCount(|it| it.exe_failed),
        "count",
        "executions that returned EXECUTE_FAILED",
    ),
    tracker(
        "exeLaterNum",
        Take::TrackerCount(|it| it.exe_later),
        "count",
        "executions that returned EXECUTE_LATER",
    ),
    tracker(
        "exeExceptionNum",
        Take::TrackerCount(|it| it.exe_exception),
        "count",
        "executions that returned EXECUTE_EXCEPTION",
    ),
    tracker(
        "totalRunningTime",
        Take::TrackerCount(|it| it.running_time.get()),
        "ms",
        "total running time of finished executions",
    ),
    tracker(
        "failStoreBytes",
        Take::TrackerStand(|it| it.fail_store_bytes),
        "bytes",
        "size of the unacknowledged results in the FailStore",
    ),
    tracker("running", Take::TrackerStand(|it| it.running), "count", "executions in progress"),
    tracker("slots", Take::TrackerStand(|it| it.slots), "count", "concurrency of the TaskTracker"),
    tracker(
        "memoryBytes",
        Take::TrackerStand(|it| it.process.memory_bytes),
        "bytes",
        "memory of the process",
    ),
    tracker("cpuTime", Take::TrackerCount(|it| it.process.cpu.get()), "ms", "CPU time used"),
    tracker("threads", Take::TrackerStand(|it| it.process.threads), "count", "threads of the process"),
    tracker("tasks", Take::TrackerStand(|it| it.process.tasks), "count", "tasks of the async runtime"),
    tracker("openFiles", Take::TrackerStand(|it| it.process.open_files), "count", "open file descriptors"),
    jobtracker(
        "memoryBytes",
        Take::JobTrackerStand(|it| it.process.memory_bytes),
        "bytes",
        "memory of the process",
    ),
    jobtracker("cpuTime", Take::JobTrackerCount(|it| it.process.cpu.get()), "ms", "CPU time used"),
    jobtracker("threads", Take::JobTrackerStand(|it| it.process.threads), "count", "threads of the process"),
    jobtracker("tasks", Take::JobTrackerStand(|it| it.process.tasks), "count", "tasks of the async runtime"),
    jobtracker("openFiles", Take::JobTrackerStand(|it| it.process.open_files), "count", "open file descriptors"),
    jobtracker(
        "memtableBytes",
        Take::JobTrackerStand(|it| it.memtable_bytes),
        "bytes",
        "size of RocksDB's memtables for the log and the state",
    ),
    jobtracker(
        "blockCacheBytes",
        Take::JobTrackerStand(|it| it.block_cache_bytes),
        "bytes",
        "size of RocksDB's block caches",
    ),
    jobtracker("sstBytes", Take::JobTrackerStand(|it| it.sst_bytes), "bytes", "size of RocksDB's SST files"),
    jobtracker(
        "pendingCompactionBytes",
        Take::JobTrackerStand(|it| it.pending_compaction_bytes),
        "bytes",
        "bytes that RocksDB has yet to compact",
    ),
    jobtracker(
        "applyLag",
        Take::JobTrackerStand(|it| it.apply_lag),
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
        who: &Identity,
        minutes: u64,
    ) -> Result<Option<(Timestamp, TrackerStats)>, BaseError> {
        let mut minute = minute_of(self.meta().now) + MINUTE;
        for _ in 0..=minutes {
            if let Some(Row::TrackerStats(told)) =
                self.get(&Key::TrackerStats(minute, group.clone(), who.clone()))?
            {
                return Ok(Some((minute, *told)));
            }
            minute = minute - MINUTE;
        }
        Ok(None)
    }
}

/// A time series query.
#[derive(Clone, Debug)]
pub struct Query {
    pub of: Of,
    pub series: Vec<&'static Series>,
    /// Restricts the query to one node group or its TaskTrackers. `None` covers all groups.
    pub node_group: Option<NodeGroup>,
    /// Restricts the query to one TaskTracker or JobTracker. `None` aggregates all of them.
    pub identity: Option<Identity>,
    from: Timestamp,
    steps: u64,
    step: Millis,
}

impl Query {
    /// Creates a query for all series of one kind of entity, from the start of the minute that contains
    /// `from` up to, but excluding, `to`.
    ///
    /// # Errors
    /// Fails if the step is not a whole number of minutes, the time range is empty, or there would be too
    /// many points.
    pub fn new(of: Of, from: Timestamp, to: Timestamp, step: Millis) -> Result<Query, FieldError> {
        if step.is_zero() || !step.get().is_multiple_of(MINUTE.get()) {
            return Err(FieldError::new("step", format!("is {step}; it must be a whole number of minutes, at least one")));
        }
        let from = minute_of(from);
        let steps = to.since(from).get().div_ceil(step.get());
        if steps == 0 {
            return Err(FieldError::new("to", format!("is {to}, which is not after `from`, {from}")));
        }
        if steps > POINTS_MAX {
            let problem = format!("is {step}, which makes {steps} points; the maximum is {POINTS_MAX}, so use a \
             larger step or a shorter time range");
            return Err(FieldError::new("step", problem));
        }
        let series = SERIES.iter().filter(|series| series.of == of).collect();
        Ok(Query { of, series, node_group: None, identity: None, from, steps, step })
    }

    /// Restricts the query to the named series. An empty list keeps all of them.
    ///
    /// # Errors
    /// Fails if a name is unknown.
    pub fn only(mut self, names: &[String]) -> Result<Query, FieldError> {
        if names.is_empty() {
            return Ok(self);
        }
        let find = |name: &String| {
            let found = self.series.iter().find(|series| series.name.eq_ignore_ascii_case(name));
            found.copied().ok_or_else(|| {
                let known: Vec<&str> = self.series.iter().map(|series| series.name).collect();
                FieldError::new("names", format!("has {name:?}, which is not a known series; use one of {}", known.join(", ")))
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
pub struct Reading {
    query: Query,
    next: Timestamp,
    /// For each series, one aggregate per step.
    sums: Vec<Vec<Sum>>,
}

#[derive(Clone, Debug, Default)]
struct Sum {
    is_told: bool,
    total: u64,
    /// The minute that is being read. `gauge` is the sum of that minute's gauge values.
    minute: Timestamp,
    stood: u64,
    most: u64,
    spans: Histogram,
}

impl Reading {
    pub fn new(query: Query) -> Reading {
        let steps = usize::try_from(query.steps).expect("a query has at most POINTS_MAX steps");
        let sums = query.series.iter().map(|_| vec![Sum::default(); steps]).collect();
        Reading { next: query.from, query, sums }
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
        let table = self.query.of as usize;
        match (self.query.of, self.query.node_group.clone(), self.query.identity.clone()) {
            (Of::NodeGroup, Some(group), _) => {
                self.minutes(rows, from, to, |minute| Key::GroupStats(minute, group.clone()))?;
            }
            (Of::TaskTracker, Some(group), Some(who)) => {
                self.minutes(rows, from, to, |minute| Key::TrackerStats(minute, group.clone(), who.clone()))?
            }
            (Of::JobTracker, _, Some(who)) => {
                self.minutes(rows, from, to, |minute| Key::JobTrackerStats(minute, who.clone()))?;
            }
            (Of::NodeGroup | Of::JobTracker, None, _)
            | (Of::TaskTracker, _, _)
            | (Of::JobTracker, _, None) => {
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
        if let Key::TrackerStats(_, group, who) = key {
            let is_other_group = self.query.node_group.as_ref().is_some_and(|wanted| wanted != group);
            if is_other_group || self.query.identity.as_ref().is_some_and(|wanted| wanted != who) {
                return;
            }
        }
        let place = minute.since(self.query.from).get() / self.query.step.get();
        let place = usize::try_from(place).expect("a query has at most POINTS_MAX steps");
        for (series, sums) in self.query.series.iter().zip(&mut self.sums) {
            if let Some(sum) = sums.get_mut(place) {
                sum.add(series.take, minute, row);
            }
        }
    }

    /// Returns each series with its points. The time of a point is the start of its step.
    pub fn points(self) -> Vec<(&'static Series, Vec<(Timestamp, u64)>)> {
        let (from, step) = (self.query.from, self.query.step.get());
        let at = |place: usize| from + Millis::new(step.saturating_mul(place as u64));
        let points = |(series, sums): (&'static Series, Vec<Sum>)| {
            let points = sums.iter().enumerate();
            let points = points.filter_map(|(place, sum)| Some((at(place), sum.value(series.take)?)));
            (series, points.collect())
        };
        self.query.series.into_iter().zip(self.sums).map(points).collect()
    }
}

impl Sum {
    fn add(&mut self, take: Take, minute: Timestamp, row: &Row) {
        match (take, row) {
            (Take::GroupCount(of), Row::GroupStats(row)) => self.count(of(&row.counts)),
            (Take::GroupStand(of), Row::GroupStats(row)) => self.stand(minute, of(row)),
            (Take::GroupMost(of), Row::GroupStats(row)) => self.most = self.most.max(of(row)),
            (Take::GroupSpans(of, _), Row::GroupStats(row)) => self.spans.merge(of(row)),
            (Take::TrackerCount(of), Row::TrackerStats(row)) => self.count(of(row)),
            (Take::TrackerStand(of), Row::TrackerStats(row)) => self.stand(minute, of(row)),
            (Take::JobTrackerCount(of), Row::JobTrackerStats(row)) => self.count(of(row)),
            (Take::JobTrackerStand(of), Row::JobTrackerStats(row)) => self.stand(minute, of(row)),
            (_, _) => return,
        }
        self.is_told = true;
    }

    fn count(&mut self, more: u64) {
        self.total = self.total.saturating_add(more);
    }

    fn stand(&mut self, minute: Timestamp, more: u64) {
        if minute != self.minute {
            (self.minute, self.stood) = (minute, 0);
        }
        self.stood = self.stood.saturating_add(more);
        self.most = self.most.max(self.stood);
    }

    fn value(&self, take: Take) -> Option<u64> {
        let value = match take {
            Take::GroupCount(_) | Take::TrackerCount(_) | Take::JobTrackerCount(_) => self.total,
            Take::GroupStand(_) | Take::GroupMost(_) | Take::TrackerStand(_) | Take::JobTrackerStand(_) => {
                self.most
            }
            Take::GroupSpans(_, percent) => self.spans.quantile(percent)?.get(),
        };
        self.is_told.then_some(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_of_one_thing_each() {
        for (place, series) in SERIES.iter().enumerate() {
            let same = |other: &&Series| (other.name, other.of) == (series.name, series.of);
            assert_eq!(SERIES.iter().filter(same).count(), 1, "{} is defined twice", series.name);
            assert!(["count", "ms", "bytes"].contains(&series.unit), "{place}: {}", series.unit);
        }
    }

    #[test]
    fn what_cannot_be_answered_is_told_by_its_field() {
        let at = |minutes: u64| Timestamp::from_millis(minutes * MINUTE.get());
        let ask = |from, to, step| Query::new(Of::NodeGroup, from, to, Millis::new(step)).map(|_| ());
        let wrong = [
            ask(at(0), at(1), 0),
            ask(at(0), at(1), 90_000),
            ask(at(2), at(2), 60_000),
            ask(at(0), at(10_001), 60_000),
            Query::new(Of::NodeGroup, at(0), at(1), MINUTE)
                .and_then(|it| it.only(&["jobs".into()]))
                .map(|_| ()),
        ];
        let told: Vec<String> = wrong.into_iter().map(|it| it.expect_err("the query is invalid").to_string()).collect();
        let begins = [
            "step: is 0ms",
            "step: is 90s",
            "to: is",
            "step: is 60s, which makes 10001 points",
            "names: has \"jobs\"",
        ];
        for (told, begin) in told.iter().zip(begins) {
            assert!(told.starts_with(begin), "{told}");
        }
        assert!(ask(at(0), at(10_000), 60_000).is_ok());
    }
}

//! Enforces the cluster limits `group_submits_max`, `token_submits_max` and `group_waiting_max`: the
//! submission rate per node group and per token, and the waiting runs per node group.
//!
//! The rate limits use the generic cell rate algorithm (GCRA). The leader holds the state in memory, so a new
//! leader starts from zero. Waiting runs are counted once a second.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior};

use super::JobTracker;
use crate::domain::{JobSpec, NodeGroup};
use crate::machine::Machine;
use crate::machine::limits::Limits;

/// An idle submitter may send this much time's worth of jobs at once. A single request may be of any size.
const BURST: Duration = Duration::from_secs(1);
/// The retry delay for a group that has too many waiting runs. They have been counted again by then.
const WAITS: Duration = Duration::from_secs(1);

/// How often the limits are read and the waiting runs are counted.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Runs until the node stops.
pub(super) async fn watch(tracker: JobTracker) {
    let mut beat = tokio::time::interval(LOOK_EVERY);
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = beat.tick() => tracker.look(|machine| tracker.quotas().look(Instant::now(), machine)),
            () = tracker.stopping().cancelled() => return,
        }
    }
}

/// The limit that a request exceeded.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Exceeded {
    pub(super) retry_after: Duration,
    /// Names the limit, its value, and the node group or token.
    pub(super) message: String,
}

#[derive(Debug, Default)]
pub(super) struct Quotas {
    /// Whether any limit is set. Most clusters have none, and then nothing is counted.
    any: AtomicBool,
    counted: Mutex<Counted>,
}

#[derive(Debug, Default)]
struct Counted {
    group_a_second: u64,
    token_a_second: u64,
    waiting_max: u64,
    full: BTreeSet<NodeGroup>,
    /// The theoretical arrival time per group and token: when its submissions so far would be complete at the
    /// allowed rate.
    taken: BTreeMap<Whose, Instant>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Whose {
    Group(NodeGroup),
    Token(String),
}

impl Quotas {
    /// Reloads the limits and determines which groups have too many waiting runs. Called once a second.
    fn look(&self, now: Instant, machine: &Machine) {
        let limits = &machine.tables().meta().limits;
        let any = is_any(limits);
        if any || self.any.load(Ordering::Relaxed) {
            let full = match limits.group_waiting_max {
                0 => BTreeSet::new(),
                most => {
                    let waiting = machine.tables().backlogs().into_iter();
                    waiting.filter(|(_, runs)| *runs >= most).map(|(group, _)| group).collect()
                }
            };
            let mut counted = self.counted.lock();
            counted.taken.retain(|_, until| *until > now);
            (counted.group_a_second, counted.token_a_second) =
                (limits.group_submits_max, limits.token_submits_max);
            (counted.waiting_max, counted.full) = (limits.group_waiting_max, full);
        }
        self.any.store(any, Ordering::Relaxed);
    }

    /// Charges all jobs of a request to the quotas, or none of them. A full group still accepts a job for
    /// which `is_active` is true, because a duplicate task id adds no job.
    ///
    /// # Errors
    /// Fails if the request would exceed a limit.
    pub(super) fn take<'a>(
        &self,
        now: Instant,
        jobs: impl Iterator<Item = &'a JobSpec> + Clone,
        is_live: impl Fn(&JobSpec) -> bool,
    ) -> Result<(), Exceeded> {
        if !self.any.load(Ordering::Relaxed) {
            return Ok(());
        }
        // `is_active` locks the tables, and `refresh` takes this lock while it holds the tables, so release
        // it first.
        let (waiting_max, full) = {
            let counted = self.counted.lock();
            (counted.waiting_max, counted.full.clone())
        };
        if let Some(job) = jobs.clone().find(|job| full.contains(&job.node_group) && !is_live(job)) {
            let message = format!(
                "node group \"{}\" is full (`group_waiting_max` = {waiting_max} runs); retry when some have started, or \
                 raise the limit with `raftsman cluster limits`",
                job.node_group
            );
            return Err(Exceeded { retry_after: WAITS, message });
        }
        let counted = &mut *self.counted.lock();
        let mut wanted = BTreeMap::<Whose, u64>::new();
        for job in jobs {
            if counted.group_a_second > 0 {
                *wanted.entry(Whose::Group(job.node_group.clone())).or_default() += 1;
            }
            if counted.token_a_second > 0 && !job.submitted_by.is_empty() {
                *wanted.entry(Whose::Token(job.submitted_by.clone())).or_default() += 1;
            }
        }
        let ahead = |whose: &Whose| {
            counted.taken.get(whose).map_or(Duration::ZERO, |until| until.saturating_duration_since(now))
        };
        if let Some(whose) = wanted.keys().max_by_key(|whose| ahead(whose))
            && let Some(excess) = ahead(whose).checked_sub(BURST)
        {
            let retry_after = excess + Duration::from_millis(1);
            let (subject, limit, rate) = match whose {
                Whose::Group(group) => {
                    (format!("node group \"{group}\""), "group_submits_max", counted.group_a_second)
                }
                Whose::Token(token) => {
                    (format!("token \"{token}\""), "token_submits_max", counted.token_a_second)
                }
            };
            let message = format!(
                "{subject} exceeded its rate limit (`{limit}` = {rate} jobs/s); retry after {} ms",
                retry_after.as_millis()
            );
            return Err(Exceeded { retry_after, message });
        }
        for (whose, jobs) in wanted {
            let a_second = match whose {
                Whose::Group(_) => counted.group_a_second,
                Whose::Token(_) => counted.token_a_second,
            };
            let until = counted.taken.entry(whose).or_insert(now);
            *until = (*until).max(now) + Duration::from_secs(1).mul_f64(jobs as f64 / a_second as f64);
        }
        Ok(())
    }
}

fn is_any(limits: &Limits) -> bool {
    [limits.group_submits_max, limits.token_submits_max, limits.group_waiting_max]
        .iter()
        .any(|limit| *limit > 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{Kind, TaskId};

    fn jobs(group: &str, by: &str, count: usize) -> Vec<JobSpec> {
        let one = || {
            let (group, task) = (NodeGroup::new(group).unwrap(), TaskId::new("t").unwrap());
            let mut spec = JobSpec::new(group, task, Kind::new("k").unwrap());
            spec.submitted_by = by.into();
            spec
        };
        (0..count).map(|_| one()).collect()
    }

    fn quotas(group_a_second: u64, token_a_second: u64, full: &[&str]) -> Quotas {
        let full = full.iter().map(|name| NodeGroup::new(*name).unwrap()).collect();
        let counted = Counted { group_a_second, token_a_second, full, ..Counted::default() };
        Quotas { any: true.into(), counted: Mutex::new(counted) }
    }

    #[test]
    fn who_submits_too_fast_hears_when_to_come_again_and_then_may() {
        let quotas = quotas(100, 0, &[]);
        let begun = Instant::now();
        let mut now = begun;
        let mut refused = 0;
        for _ in 0..1000 {
            if let Err(Exceeded { retry_after: pause, .. }) =
                quotas.take(now, jobs("trade", "", 1).iter(), |_| false)
            {
                refused += 1;
                now += pause;
                assert_eq!(quotas.take(now, jobs("trade", "", 1).iter(), |_| false), Ok(()));
            }
        }
        assert!(refused > 800, "{refused}");
        let seconds = (now - begun).as_secs_f64();
        assert!((8.8..=9.2).contains(&seconds), "a thousand took {seconds} s");
        assert_eq!(quotas.take(now, jobs("shop", "", 1).iter(), |_| false), Ok(()), "other groups are not limited");
    }

    #[test]
    fn the_largest_limit_does_not_hide_the_others() {
        assert!(!is_any(&Limits::default()));
        assert!(is_any(&Limits { group_submits_max: u64::MAX, group_waiting_max: 1, ..Limits::default() }));
    }

    #[test]
    fn a_large_request_passes_and_is_waited_for_afterwards() {
        let quotas = quotas(0, 100, &["full"]);
        let now = Instant::now();
        assert_eq!(quotas.take(now, jobs("trade", "ann", 1000).iter(), |_| false), Ok(()));
        let Exceeded { retry_after: pause, message } =
            quotas.take(now, jobs("shop", "ann", 1).iter(), |_| false).unwrap_err();
        assert!(
            message.starts_with("token \"ann\" exceeded its rate limit (`token_submits_max` = 100"),
            "{message}"
        );
        assert_eq!(pause.as_secs(), 9, "ten seconds were charged, minus one second of burst");
        assert_eq!(quotas.take(now, jobs("shop", "bob", 1).iter(), |_| false), Ok(()));
        assert_eq!(
            quotas.take(now, jobs("full", "bob", 1).iter(), |_| false).unwrap_err().retry_after,
            WAITS
        );
    }
}

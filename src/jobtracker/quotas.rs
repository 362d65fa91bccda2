//! How many jobs a node group and a token may submit, and how many a node group may have waiting: the replicated limits
//! `group_submits_max`, `token_submits_max` and `group_waiting_max`. Kept by the leader, in its memory: a new one begins to count anew,
//! and what waits is counted once a second.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior};

use super::JobTracker;
use crate::domain::{JobSpec, NodeGroup};
use crate::machine::Machine;
use crate::machine::limits::Limits;

/// Who was idle may submit so much at once; so may a single request of any size.
const BURST: Duration = Duration::from_secs(1);
/// When a group with too much waiting may try again: it is counted anew by then.
const WAITS: Duration = Duration::from_secs(1);

/// How often the limits are read and what waits is counted.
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

/// The limit that a request ran into.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Exceeded {
    pub(super) retry_after: Duration,
    /// Names the limit, its value, and the node group or token.
    pub(super) message: String,
}

#[derive(Debug, Default)]
pub(super) struct Quotas {
    /// Whether there is any limit: most clusters have none, and then nothing is counted.
    any: AtomicBool,
    counted: Mutex<Counted>,
}

#[derive(Debug, Default)]
struct Counted {
    group_a_second: u64,
    token_a_second: u64,
    waiting_max: u64,
    full: BTreeSet<NodeGroup>,
    /// Until when what was submitted takes, at the speed that is allowed.
    taken: BTreeMap<Whose, Instant>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Whose {
    Group(NodeGroup),
    Token(String),
}

impl Quotas {
    /// Once a second: what are the limits, and who has too much waiting?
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

    /// Counts the jobs of a request, all or none. A full group still accepts a task id that `is_live`, since that adds no job.
    ///
    /// # Errors
    /// If the request would exceed a limit.
    pub(super) fn take<'a>(
        &self,
        now: Instant,
        jobs: impl Iterator<Item = &'a JobSpec> + Clone,
        is_live: impl Fn(&JobSpec) -> bool,
    ) -> Result<(), Exceeded> {
        if !self.any.load(Ordering::Relaxed) {
            return Ok(());
        }
        // `is_live` locks the tables, which `look` holds while it takes this lock.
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
        assert_eq!(quotas.take(now, jobs("shop", "", 1).iter(), |_| false), Ok(()), "others are free");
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
        assert_eq!(pause.as_secs(), 9, "ten seconds were taken, and one is free");
        assert_eq!(quotas.take(now, jobs("shop", "bob", 1).iter(), |_| false), Ok(()));
        assert_eq!(
            quotas.take(now, jobs("full", "bob", 1).iter(), |_| false).unwrap_err().retry_after,
            WAITS
        );
    }
}

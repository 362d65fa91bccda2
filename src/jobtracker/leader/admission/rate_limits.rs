//! Enforces the cluster limits `group_submits_max`, `token_submits_max` and `group_waiting_max`: the
//! submission rate per node group and per token, and the waiting runs per node group.
//!
//! The rate limits use the generic cell rate algorithm (GCRA). The leader holds the state in memory, so a new
//! leader starts from zero. Waiting runs are counted once a second.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use raftsman_domain::{JobSpec, NodeGroup, TokenId};
use raftsman_state_machine::StateMachine;
use raftsman_state_machine::schema::limits::Limits;
use tokio::time::Instant;

use super::headroom::{HEADROOM_RUNS, Headroom};

/// An idle submitter may send this much time's worth of jobs at once. A single request may be of any size.
const BURST: Duration = Duration::from_secs(1);
/// The retry delay for a group that has too many waiting runs. They have been counted again by then.
const GROUP_FULL_RETRY: Duration = Duration::from_secs(1);

/// The limit that a request exceeded.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct QuotaExceeded {
    pub(crate) retry_after: Duration,
    /// Names the limit, its value, and the node group or token.
    pub(crate) message: String,
}

/// Where the jobs of a request come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Client,
    /// A running execution. It uses the headroom of a full node group, or of any group while disk space is low.
    Execution {
        is_disk_low: bool,
    },
}

#[derive(Debug, Default)]
pub(crate) struct Quotas {
    /// Whether any limit is set or disk space is low. Otherwise nothing is counted.
    enabled: AtomicBool,
    state: Mutex<QuotaState>,
}

#[derive(Debug, Default)]
struct QuotaState {
    group_rate: u64,
    token_rate: u64,
    waiting_max: u64,
    full: BTreeSet<NodeGroup>,
    headroom: Headroom,
    /// The theoretical arrival time per group and token: when its submissions so far would be complete at the
    /// allowed rate.
    charged_until: BTreeMap<QuotaKey, Instant>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum QuotaKey {
    Group(NodeGroup),
    /// Several tokens can have one name, so the id tells them apart.
    Token(String, Option<TokenId>),
}

impl Quotas {
    /// Reloads the limits and determines which groups have too many waiting runs. Called once a second.
    pub(crate) fn refresh(&self, now: Instant, machine: &StateMachine, is_disk_low: bool) {
        let limits = &machine.tables().meta().limits;
        let any = is_disk_low || has_any_quota(limits);
        if any || self.enabled.load(Ordering::Relaxed) {
            let limit = limits.group_waiting_max;
            let backlogs =
                if limit > 0 || is_disk_low { machine.tables().backlogs() } else { BTreeMap::new() };
            let full = backlogs.iter().filter(|(_, runs)| limit > 0 && **runs >= limit);
            let full: BTreeSet<_> = full.map(|(group, _)| group.clone()).collect();
            let mut state = self.state.lock();
            state
                .headroom
                .recount(backlogs.into_iter().filter(|(group, _)| is_disk_low || full.contains(group)));
            state.set_rates(now, limits);
            (state.waiting_max, state.full) = (limit, full);
        }
        self.enabled.store(any, Ordering::Relaxed);
    }

    /// Charges all jobs of a request to the quotas, or none of them. A full group still accepts a job for
    /// which `is_active` is true, because a duplicate task id adds no job.
    ///
    /// # Errors
    /// Fails if the request would exceed a limit.
    pub(crate) fn charge<'a>(
        &self,
        now: Instant,
        source: Source,
        token: Option<&TokenId>,
        jobs: impl Iterator<Item = &'a JobSpec> + Clone,
        is_active: impl Fn(&JobSpec) -> bool,
    ) -> Result<(), QuotaExceeded> {
        if !self.enabled.load(Ordering::Relaxed) {
            return Ok(());
        }
        // `is_active` locks the tables, and `refresh` takes this lock while it holds the tables, so release
        // it first.
        let (waiting_max, full) = {
            let state = self.state.lock();
            (state.waiting_max, state.full.clone())
        };
        let is_disk_low = source == Source::Execution { is_disk_low: true };
        let mut excess =
            jobs.clone().filter(|job| (is_disk_low || full.contains(&job.node_group)) && !is_active(job));
        if source == Source::Client
            && let Some(job) = excess.next()
        {
            let message = format!(
                "node group \"{}\" is full (`group_waiting_max` = {waiting_max} runs); retry after {} ms, or \
                 raise the limit with `raftsman cluster limits`",
                job.node_group,
                GROUP_FULL_RETRY.as_millis()
            );
            return Err(QuotaExceeded { retry_after: GROUP_FULL_RETRY, message });
        }
        let mut from_headroom = BTreeMap::<&NodeGroup, u64>::new();
        for job in excess {
            *from_headroom.entry(&job.node_group).or_default() += 1;
        }
        let mut state = self.state.lock();
        if let Some((group, _)) =
            from_headroom.iter().find(|(group, runs)| !state.headroom.fits(group, **runs))
        {
            let remedy = if is_disk_low { "free up disk space" } else { "raise `group_waiting_max`" };
            let message = format!(
                "node group \"{group}\" is full, and running jobs have used its headroom of {HEADROOM_RUNS} runs; \
                 retry after {} ms, or {remedy}",
                GROUP_FULL_RETRY.as_millis()
            );
            return Err(QuotaExceeded { retry_after: GROUP_FULL_RETRY, message });
        }
        state.charge_rates(now, token, jobs)?;
        for (group, runs) in from_headroom {
            state.headroom.take(group, runs);
        }
        Ok(())
    }
}

impl QuotaState {
    /// A raised limit also shortens the wait for the jobs that are already charged.
    fn set_rates(&mut self, now: Instant, limits: &Limits) {
        self.charged_until.retain(|key, until| {
            let (old, new) = match key {
                QuotaKey::Group(_) => (self.group_rate, limits.group_submits_max),
                QuotaKey::Token(..) => (self.token_rate, limits.token_submits_max),
            };
            if new > old {
                *until = now + until.saturating_duration_since(now).mul_f64(old as f64 / new as f64);
            }
            *until > now
        });
        (self.group_rate, self.token_rate) = (limits.group_submits_max, limits.token_submits_max);
    }

    fn charge_rates<'a>(
        &mut self,
        now: Instant,
        token: Option<&TokenId>,
        jobs: impl Iterator<Item = &'a JobSpec>,
    ) -> Result<(), QuotaExceeded> {
        let mut wanted = BTreeMap::<QuotaKey, u64>::new();
        for job in jobs {
            if self.group_rate > 0 {
                *wanted.entry(QuotaKey::Group(job.node_group.clone())).or_default() += 1;
            }
            if self.token_rate > 0 && !job.submitted_by.is_empty() {
                *wanted.entry(QuotaKey::Token(job.submitted_by.clone(), token.cloned())).or_default() += 1;
            }
        }
        let ahead = |key: &QuotaKey| {
            self.charged_until.get(key).map_or(Duration::ZERO, |until| until.saturating_duration_since(now))
        };
        if let Some(key) = wanted.keys().max_by_key(|key| ahead(key))
            && let Some(excess) = ahead(key).checked_sub(BURST)
        {
            let retry_after = excess + Duration::from_millis(1);
            let (subject, limit, rate) = match key {
                QuotaKey::Group(group) => {
                    (format!("node group \"{group}\""), "group_submits_max", self.group_rate)
                }
                QuotaKey::Token(name, _) => {
                    (format!("token \"{name}\""), "token_submits_max", self.token_rate)
                }
            };
            let message = format!(
                "{subject} exceeded its rate limit (`{limit}` = {rate} jobs/s); retry after {} ms",
                retry_after.as_millis()
            );
            return Err(QuotaExceeded { retry_after, message });
        }
        for (key, jobs) in wanted {
            let rate = match key {
                QuotaKey::Group(_) => self.group_rate,
                QuotaKey::Token(..) => self.token_rate,
            };
            let until = self.charged_until.entry(key).or_insert(now);
            *until = (*until).max(now) + Duration::from_secs(1).mul_f64(jobs as f64 / rate as f64);
        }
        Ok(())
    }
}

fn has_any_quota(limits: &Limits) -> bool {
    [limits.group_submits_max, limits.token_submits_max, limits.group_waiting_max]
        .iter()
        .any(|limit| *limit > 0)
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{Kind, TaskId};

    use super::*;

    fn jobs(group: &str, by: &str, count: usize) -> Vec<JobSpec> {
        let one = || {
            let (group, task) = (NodeGroup::new(group).unwrap(), TaskId::new("t").unwrap());
            let mut spec = JobSpec::new(group, task, Kind::new("k").unwrap());
            spec.submitted_by = by.into();
            spec
        };
        (0..count).map(|_| one()).collect()
    }

    fn quotas(group_rate: u64, token_rate: u64, full: &[&str]) -> Quotas {
        let full = full.iter().map(|name| NodeGroup::new(*name).unwrap()).collect();
        let state = QuotaState { group_rate, token_rate, full, ..QuotaState::default() };
        Quotas { enabled: true.into(), state: Mutex::new(state) }
    }

    #[test]
    fn rate_limited_submitter_succeeds_after_retry_delay() {
        let quotas = quotas(100, 0, &[]);
        let begun = Instant::now();
        let mut now = begun;
        let mut rejected = 0;
        for _ in 0..1000 {
            if let Err(QuotaExceeded { retry_after: pause, .. }) =
                quotas.charge(now, Source::Client, None, jobs("trade", "", 1).iter(), |_| false)
            {
                rejected += 1;
                now += pause;
                assert_eq!(
                    quotas.charge(now, Source::Client, None, jobs("trade", "", 1).iter(), |_| false),
                    Ok(())
                );
            }
        }
        assert!(rejected > 800, "{rejected}");
        let seconds = (now - begun).as_secs_f64();
        assert!((8.8..=9.2).contains(&seconds), "a thousand took {seconds} s");
        assert_eq!(
            quotas.charge(now, Source::Client, None, jobs("shop", "", 1).iter(), |_| false),
            Ok(()),
            "other groups are not limited"
        );
    }

    #[test]
    fn each_limit_has_its_own_message() {
        let message = |quotas: Quotas| {
            let now = Instant::now();
            let charge =
                || quotas.charge(now, Source::Client, None, jobs("trade", "ann", 200).iter(), |_| false);
            charge().and_then(|()| charge()).unwrap_err().message
        };
        assert_eq!(
            message(quotas(100, 0, &[])),
            "node group \"trade\" exceeded its rate limit (`group_submits_max` = 100 jobs/s); retry after 1001 ms"
        );
        assert_eq!(
            message(quotas(0, 100, &[])),
            "token \"ann\" exceeded its rate limit (`token_submits_max` = 100 jobs/s); retry after 1001 ms"
        );
        let full = quotas(0, 0, &["trade"]);
        full.state.lock().waiting_max = 30;
        assert_eq!(
            message(full),
            "node group \"trade\" is full (`group_waiting_max` = 30 runs); retry after 1000 ms, or raise the \
             limit with `raftsman cluster limits`"
        );
    }

    #[test]
    fn executions_share_one_headroom_per_group_and_obey_rate_limits() {
        let charge = |quotas: &Quotas, is_disk_low, group, count| {
            let jobs = jobs(group, "ann", count);
            let charged =
                quotas
                    .charge(Instant::now(), Source::Execution { is_disk_low }, None, jobs.iter(), |_| false);
            charged.map_err(|exceeded| exceeded.message)
        };
        let unlimited = quotas(0, 0, &["full"]);
        for (is_disk_low, group) in [(false, "full"), (true, "shop")] {
            assert_eq!(charge(&unlimited, is_disk_low, group, 9_999), Ok(()));
            assert!(
                charge(&unlimited, is_disk_low, group, 2).unwrap_err().contains("headroom of 10000 runs")
            );
            assert_eq!(charge(&unlimited, is_disk_low, group, 1), Ok(()));
        }
        let limited = quotas(0, 1, &["full"]);
        assert_eq!(charge(&limited, false, "full", 1000), Ok(()));
        assert!(charge(&limited, false, "full", 1).unwrap_err().contains("token_submits_max"));
    }

    #[test]
    fn the_largest_limit_does_not_hide_the_others() {
        assert!(!has_any_quota(&Limits::default()));
        assert!(has_any_quota(&Limits {
            group_submits_max: u64::MAX,
            group_waiting_max: 1,
            ..Limits::default()
        }));
    }

    #[test]
    fn large_request_is_accepted_and_delays_later_ones() {
        let quotas = quotas(0, 100, &["full"]);
        let now = Instant::now();
        assert_eq!(
            quotas.charge(now, Source::Client, None, jobs("trade", "ann", 1000).iter(), |_| false),
            Ok(())
        );
        let QuotaExceeded { retry_after: pause, message } =
            quotas.charge(now, Source::Client, None, jobs("shop", "ann", 1).iter(), |_| false).unwrap_err();
        assert!(
            message.starts_with("token \"ann\" exceeded its rate limit (`token_submits_max` = 100"),
            "{message}"
        );
        assert_eq!(pause.as_secs(), 9, "ten seconds were charged, minus one second of burst");
        assert_eq!(
            quotas.charge(now, Source::Client, None, jobs("shop", "bob", 1).iter(), |_| false),
            Ok(())
        );
        assert_eq!(
            quotas
                .charge(now, Source::Client, None, jobs("full", "bob", 1).iter(), |_| false)
                .unwrap_err()
                .retry_after,
            GROUP_FULL_RETRY
        );
    }

    #[test]
    fn tokens_with_one_name_have_separate_quotas() {
        let (quotas, now) = (quotas(0, 1, &[]), Instant::now());
        let accepted = ["first", "first", "second"].map(|id| {
            let (token, jobs) = (TokenId::new(id).unwrap(), jobs("trade", "ci", 10));
            quotas.charge(now, Source::Client, Some(&token), jobs.iter(), |_| false).is_ok()
        });
        assert_eq!(accepted, [true, false, true]);
    }

    #[test]
    fn raised_rate_limit_shortens_the_wait() {
        let (quotas, now) = (quotas(1, 1, &[]), Instant::now());
        let charge =
            |count| quotas.charge(now, Source::Client, None, jobs("trade", "ann", count).iter(), |_| false);
        assert_eq!(charge(1000), Ok(()));
        for (rate, seconds) in [(1, 999), (100, 9), (10, 9)] {
            let limits = Limits { group_submits_max: rate, token_submits_max: rate, ..Limits::default() };
            quotas.state.lock().set_rates(now, &limits);
            assert_eq!(charge(1).unwrap_err().retry_after.as_secs(), seconds);
        }
    }
}

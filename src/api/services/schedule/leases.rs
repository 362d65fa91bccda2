//! The leader's memory of when each schedule was last declared, from which it decides what to prune. Pure: the stored
//! schedules and the time are inputs.
//!
//! A schedule without a lease counts as declared at this moment. Losing or evicting any part of this memory therefore only
//! delays pruning.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use raftsman_domain::{JobId, JobSet, Kind, Millis, NodeGroup, Scope};
use raftsman_state_machine::rules::schedule_set::ActiveSchedule;
use raftsman_state_machine::schema::schedule_set::{Declarer, MembershipChange, ScheduleRef};

/// A process declares at least this often within `prune_after`, so that a few lost calls do no harm.
const RENEWALS_MIN: u64 = 5;
/// Limits how long a schedule stays missing after a process has become reachable again.
const RENEW_AFTER_MAX: Millis = Millis::from_secs(30);
/// A silence of more renewal intervals is an outage. With the interval before it, a shorter one cannot use up a lease.
const OUTAGE_RENEWALS: u32 = 3;
/// Entries that no call has used for this long are evicted. It exceeds the longest silence that is not an outage.
const IDLE_MAX: Duration = Duration::from_secs(300);
/// The maximum number of pairs of a set and a token scope. Further ones prune nothing.
const APPLICATIONS_MAX: usize = 10_000;
/// The maximum number of leases, which take about 100 MB together. Further schedules are not pruned.
const LEASES_MAX: usize = 250_000;

/// The sender of one call.
#[derive(Clone, Debug)]
pub(super) struct Process {
    pub(super) declarer: Declarer,
    pub(super) scope: Scope,
}

/// The changes to propose, with pruning last.
pub(super) type Changes = BTreeMap<MembershipChange, Vec<ScheduleRef>>;

#[derive(Debug, Default)]
pub(super) struct Leases {
    term: u64,
    applications: BTreeMap<ApplicationKey, Application>,
    leases: BTreeMap<JobId, Lease>,
    next_eviction: Option<Instant>,
}

/// It includes the scope, so that calls with another team's token cannot hide an outage.
type ApplicationKey = (JobSet, Vec<NodeGroup>, Vec<Kind>);

#[derive(Debug)]
struct Application {
    /// The first call after the last outage.
    since: Instant,
    last_call: Instant,
    last_scan: Option<Instant>,
}

#[derive(Debug)]
struct Lease {
    owner: Declarer,
    revision: u32,
    renewed: Instant,
    /// The last renewal that asked for the owner's full `prune_after`.
    renewed_in_full: Instant,
    /// Of the other sets that declare the schedule, the one whose declaration expires last, and when it does.
    other: Option<(Declarer, Instant)>,
    last_use: Instant,
}

impl Process {
    pub(super) fn renew_after(&self) -> Millis {
        Millis::new(self.declarer.prune_after.get() / RENEWALS_MIN).min(RENEW_AFTER_MAX)
    }

    fn key(&self) -> ApplicationKey {
        (self.declarer.set.clone(), self.scope.groups.clone(), self.scope.kinds.clone())
    }
}

impl Leases {
    /// Whether this call should read all members of its set. The number of scans does not grow with that of the processes.
    pub(super) fn begin_scan(&mut self, process: &Process, now: Instant) -> bool {
        let Some(application) = self.applications.get_mut(&process.key()) else { return true };
        let interval = Duration::from(process.renew_after()) / 2;
        let is_due = application.last_scan.is_none_or(|last| now >= last + interval);
        if is_due {
            application.last_scan = Some(now);
        }
        is_due
    }

    /// Discards the memory of an earlier term, because another leader may have received declarations since then.
    pub(super) fn enter_term(&mut self, term: u64) {
        if term != self.term {
            *self = Leases { term, ..Leases::default() };
        }
    }

    /// Renews the leases of the `declared` schedules, and finds the expired ones among the `members` of the caller's set.
    pub(super) fn declare(
        &mut self,
        process: &Process,
        declared: &[ActiveSchedule],
        members: &[ActiveSchedule],
        now: Instant,
    ) -> Changes {
        self.evict_idle(now);
        let (since, caller, mut changes) =
            (self.record_call(process, now), &process.declarer, Changes::new());
        for schedule in declared {
            if schedule.owner.is_none()
                || self.lease(schedule, now).is_some_and(|lease| lease.renew(caller, now))
            {
                let join = MembershipChange::Join { prune_after: caller.prune_after };
                changes.entry(join).or_default().push(schedule.job.clone());
            }
        }
        for schedule in members {
            if let Some(change) = self.lease(schedule, now).and_then(|lease| lease.expiry(caller, since, now))
            {
                changes.entry(change).or_default().push(schedule.job.clone());
            }
        }
        changes
    }

    /// Returns the time since which the application has declared without an outage.
    fn record_call(&mut self, process: &Process, now: Instant) -> Instant {
        let key = process.key();
        if self.applications.len() >= APPLICATIONS_MAX && !self.applications.contains_key(&key) {
            return now;
        }
        let new = Application { since: now, last_call: now, last_scan: Some(now) };
        let application = self.applications.entry(key).or_insert(new);
        if now > application.last_call + Duration::from(process.renew_after()) * OUTAGE_RENEWALS {
            application.since = now;
        }
        application.last_call = now;
        application.since
    }

    fn lease(&mut self, schedule: &ActiveSchedule, now: Instant) -> Option<&mut Lease> {
        let (owner, ScheduleRef { job, revision, .. }) = (schedule.owner.as_ref()?, &schedule.job);
        if self.leases.len() >= LEASES_MAX && !self.leases.contains_key(job) {
            return None;
        }
        let new = |other| Lease {
            owner: owner.clone(),
            revision: *revision,
            renewed: now,
            renewed_in_full: now,
            other,
            last_use: now,
        };
        let lease = self.leases.entry(*job).or_insert_with(|| new(None));
        // A new revision can come from a process that has registered the schedule and is about to declare it.
        if lease.owner != *owner || lease.revision != *revision {
            *lease = new(lease.other.take().filter(|(other, _)| other.set != owner.set));
        }
        lease.last_use = now;
        Some(lease)
    }

    fn evict_idle(&mut self, now: Instant) {
        if self.next_eviction.is_none_or(|next| now >= next) {
            self.applications.retain(|_, application| now < application.last_call + IDLE_MAX);
            self.leases.retain(|_, lease| now < lease.last_use + IDLE_MAX);
            self.next_eviction = Some(now + IDLE_MAX);
        }
    }
}

impl Lease {
    /// Returns whether the caller's `prune_after` should replace the stored one. A longer time does so at once, and a
    /// shorter one when no process relies on the stored time any more.
    fn renew(&mut self, caller: &Declarer, now: Instant) -> bool {
        if caller.set != self.owner.set {
            let expires = now + Duration::from(caller.prune_after);
            if self.other.as_ref().is_none_or(|(_, known)| expires > *known) {
                self.other = Some((caller.clone(), expires));
            }
            return false;
        }
        self.renewed = now;
        if caller.prune_after >= self.owner.prune_after {
            self.renewed_in_full = now;
        }
        caller.prune_after > self.owner.prune_after
            || now >= self.renewed_in_full + Duration::from(self.owner.prune_after)
    }

    /// Returns what happens to the schedule if its owner, which has been calling `since` then, no longer declares it.
    fn expiry(&self, caller: &Declarer, since: Instant, now: Instant) -> Option<MembershipChange> {
        let undeclared_for = caller.prune_after.max(self.owner.prune_after);
        (now >= self.renewed.max(since) + Duration::from(undeclared_for)).then(|| match &self.other {
            Some((other, expires)) if now < *expires => MembershipChange::Transfer(other.clone()),
            _ => MembershipChange::Prune { undeclared_for },
        })
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use raftsman_domain::{Clock as _, SystemClock};

    use super::*;

    /// A leader with one stored schedule, which the set `shop` has declared with a `prune_after` of 100 seconds.
    struct Leader {
        leases: Leases,
        start: Instant,
        schedule: ActiveSchedule,
    }

    fn process(set: &str, prune_after_secs: u64) -> Process {
        let declarer =
            Declarer { set: set.parse().unwrap(), prune_after: Millis::from_secs(prune_after_secs) };
        Process { declarer, scope: Scope::default() }
    }

    fn shop() -> Process {
        process("shop", 100)
    }

    fn pruned(at: u64, after_secs: u64) -> Option<(u64, MembershipChange)> {
        Some((at, MembershipChange::Prune { undeclared_for: Millis::from_secs(after_secs) }))
    }

    impl Leader {
        fn new() -> Leader {
            let (node_group, task_id) = ("g".parse().unwrap(), "t".parse().unwrap());
            let job = ScheduleRef { node_group, task_id, job: JobId::default(), revision: 1 };
            let schedule = ActiveSchedule { job, owner: Some(shop().declarer) };
            Leader { leases: Leases::default(), start: SystemClock.monotonic(), schedule }
        }

        /// Lets processes `with` and `without` the schedule call at their intervals. Returns the first change and its second.
        fn run(
            &mut self,
            seconds: Range<u64>,
            with: &[Process],
            without: &[Process],
        ) -> Option<(u64, MembershipChange)> {
            let stored = std::slice::from_ref(&self.schedule);
            for second in seconds {
                let now = self.start + Duration::from_secs(second);
                let calls = without.iter().map(|it| (it, &[][..])).chain(with.iter().map(|it| (it, stored)));
                for (process, declared) in
                    calls.filter(|(it, _)| (second * 1000).is_multiple_of(it.renew_after().get()))
                {
                    let is_owner =
                        self.schedule.owner.as_ref().is_some_and(|it| it.set == process.declarer.set);
                    let sees_member =
                        self.leases.begin_scan(process, now) && is_owner && process.scope.is_all();
                    let members = if sees_member { stored } else { &[] };
                    if let Some((change, _)) =
                        self.leases.declare(process, declared, members, now).pop_first()
                    {
                        return Some((second, change));
                    }
                }
            }
            None
        }
    }

    #[test]
    fn schedule_is_pruned_only_after_the_last_old_process_has_stopped() {
        let mut leader = Leader::new();
        assert_eq!(leader.run(0..1001, &[shop()], &[shop()]), None);
        assert_eq!(leader.run(1001..2000, &[], &[shop()]), pruned(1100, 100));
    }

    #[test]
    fn first_process_after_an_outage_of_any_length_prunes_nothing() {
        for end in (20..1000).step_by(20) {
            let mut leader = Leader::new();
            assert_eq!(leader.run(0..1, &[shop()], &[]), None);
            let expected = if end <= 60 { 100 } else { end + 100 };
            assert_eq!(leader.run(end..2000, &[], &[shop()]), pruned(expected, 100));
        }
    }

    #[test]
    fn calls_with_another_scope_do_not_hide_an_outage() {
        let mut leader = Leader::new();
        let scope = Scope { groups: vec!["other".parse().unwrap()], kinds: Vec::new() };
        assert_eq!(leader.run(0..1, &[shop()], &[]), None);
        assert_eq!(leader.run(1..200, &[], &[Process { scope, ..shop() }]), None);
        assert_eq!(leader.run(200..2000, &[], &[shop()]), pruned(300, 100));
    }

    #[test]
    fn new_term_or_revision_restarts_the_wait() {
        let mut leader = Leader::new();
        assert_eq!(leader.run(0..100, &[], &[shop()]), None);
        leader.leases.enter_term(3);
        assert_eq!(leader.run(100..200, &[], &[shop()]), None);
        leader.schedule.job.revision += 1;
        assert_eq!(leader.run(200..2000, &[], &[shop()]), pruned(300, 100));
    }

    #[test]
    fn longer_waiting_time_applies() {
        assert_eq!(Leader::new().run(0..2000, &[], &[process("shop", 5)]), pruned(100, 100));
        assert_eq!(Leader::new().run(0..2000, &[], &[process("shop", 900)]), pruned(900, 900));
    }

    #[test]
    fn stored_waiting_time_grows_at_once_and_shrinks_when_it_is_unused() {
        let join = |at, secs| Some((at, MembershipChange::Join { prune_after: Millis::from_secs(secs) }));
        assert_eq!(Leader::new().run(0..1, &[process("shop", 900)], &[]), join(0, 900));
        let mut leader = Leader::new();
        assert_eq!(leader.run(0..501, &[shop(), process("shop", 5)], &[]), None);
        assert_eq!(leader.run(501..2000, &[process("shop", 5)], &[]), join(600, 5));
    }

    #[test]
    fn schedule_moves_to_another_set_only_when_its_owner_drops_it() {
        let (mut leader, billing) = (Leader::new(), || process("billing", 50));
        assert_eq!(leader.run(0..500, &[shop(), billing()], &[]), None);
        assert_eq!(leader.run(500..1000, &[billing()], &[]), None);
        let transfer = MembershipChange::Transfer(billing().declarer);
        assert_eq!(leader.run(1000..2000, &[billing()], &[shop()]), Some((1100, transfer)));
        leader.schedule.owner = Some(billing().declarer);
        assert_eq!(leader.run(1110..2000, &[], &[shop(), billing()]), pruned(1160, 50));
    }

    #[test]
    fn full_memory_only_delays_pruning() {
        let mut leader = Leader::new();
        let others: Vec<Process> = (0..=APPLICATIONS_MAX).map(|n| process(&n.to_string(), 100)).collect();
        assert_eq!(leader.run(0..1, &[], &others), None);
        assert_eq!(leader.leases.applications.len(), APPLICATIONS_MAX);
        assert_eq!(leader.run(1..2000, &[], &[shop()]), pruned(IDLE_MAX.as_secs() + 100, 100));
    }
}

//! The main loop of the full-cluster simulation. In each millisecond, the network delivers packets, scheduled
//! events are handled, and then every host runs.
//!
//! The order within a millisecond is fixed, all randomness comes from the seed, and only one thread runs. The
//! same seed therefore gives the same history, which `trace` summarises as a hash.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tempfile::TempDir;

use super::super::history::{Broken, History};
use super::super::jobs;
use super::super::rare::Rare;
use super::super::rng::Rng;
use super::super::tracker::{Ms, Tracker};
use super::asking::Asking;
use super::book::Book;
use super::host::{Host, Parts};
use super::net::{Net, address_of};
use super::options::Options;
use super::people::Link;
use super::trace::Trace;
use crate::domain::{ExecutionId, Identity, Millis, NodeGroup, Timestamp};
use crate::machine::command::JobRef;
use crate::raft::Member;
use crate::store::Node;

const TRACKER_WAKES: Ms = 100;
/// The maximum error of a correct clock.
pub(super) const SKEW: Ms = 15;
/// The interval between checks of all tables of a JobTracker.
const CHECK_EVERY: Ms = 1_000;
/// After this long with a stable leader and no faults, the cluster has processed everything that was due
/// before.
const SETTLES_WITHIN: Ms = 6_000;

#[derive(Debug)]
pub(super) enum Happening {
    Ask,
    Call { call: u64 },
    CancelAt { job: JobRef },
    ToLeader { stream: u64 },
    ToTracker { tracker: usize, stream: u64 },
    Lost { tracker: usize, stream: u64 },
    Detached { stream: u64 },
    Ended { tracker: usize, start: u64, execution: ExecutionId, interrupted: bool },
    TimedOut { tracker: usize, start: u64, execution: ExecutionId },
    TrackerDies { tracker: usize, start: u64 },
    Restart { tracker: usize },
    Thaw { tracker: usize },
    Keepalive { tracker: usize },
    TrackerWake { tracker: usize },
    Fault { number: usize },
    Heals { number: usize, host: usize },
    HostUp { host: usize },
    Ends { host: usize, start: u64 },
    Readmit { host: usize },
    Check,
}

pub(super) struct World {
    pub(super) options: Options,
    pub(super) rng: Rng,
    pub(super) now: Ms,
    clock: Arc<AtomicU64>,
    epoch: Timestamp,
    queue: BTreeMap<(Ms, u64), Happening>,
    happenings: u64,
    pub(super) trace: Trace,
    pub(super) net: Net,
    pub(super) hosts: Vec<Host>,
    pub(super) book: Book,
    pub(super) history: History,
    pub(super) asking: Asking,
    /// The host that led each term.
    terms: BTreeMap<u64, usize>,
    pub(super) trackers: Vec<Tracker>,
    pub(super) backlogs: Vec<Vec<Happening>>,
    pub(super) thawed: Vec<Ms>,
    /// The time until which each TaskTracker is partitioned from all JobTrackers.
    pub(super) cut_until: Vec<Ms>,
    pub(super) links: BTreeMap<u64, Link>,
    pub(super) streams: u64,
    pub(super) deaf: BTreeSet<ExecutionId>,
    /// The number of active faults.
    pub(super) active: usize,
    /// The time at which the last fault ended or the leader last changed.
    good_since: Ms,
    led_by: Option<usize>,
    /// Whether the healing phase has begun, in which no faults are injected.
    pub(super) calm: bool,
    pub(super) met: BTreeMap<&'static str, u64>,
    // The hosts' directories. This field is last so that it is dropped after the hosts.
    _dir: TempDir,
}

impl World {
    pub(super) fn new(seed: u64, options: Options, skip: &BTreeSet<usize>, loud: bool) -> World {
        fastrand::seed(seed);
        let mut rng = Rng::new(seed);
        let epoch = *rng.pick(&[1_900_000_000_000, 1_924_991_970_000, 1_900_630_760_000, 1_901_199_500_000]);
        let (trace, clock) = (Trace::new(loud), Arc::new(AtomicU64::new(0)));
        let net = Net::new(options.hosts, rng.next(), trace.clone());
        let dir = snapshots_dir().expect("a directory for snapshots can be made");
        let epoch = Timestamp::from_millis(epoch);
        let host = |number: usize, rng: &mut Rng| {
            Host::new(Parts {
                number,
                seed: rng.next(),
                epoch,
                now: Arc::clone(&clock),
                net: net.clone(),
                dir: dir.path().join(format!("n{}", number + 1)),
                options: options.node(number),
            })
        };
        let hosts: Vec<Host> = (0..options.hosts).map(|number| host(number, &mut rng)).collect();
        let mut world = World {
            options,
            rng,
            now: 0,
            clock,
            epoch,
            queue: BTreeMap::new(),
            happenings: 0,
            trace,
            net,
            hosts,
            book: Book::default(),
            history: History::default(),
            asking: Asking::default(),
            terms: BTreeMap::new(),
            trackers: Vec::new(),
            backlogs: Vec::new(),
            thawed: Vec::new(),
            cut_until: Vec::new(),
            links: BTreeMap::new(),
            streams: 0,
            deaf: BTreeSet::new(),
            active: 0,
            good_since: 0,
            led_by: None,
            calm: false,
            met: BTreeMap::new(),
            _dir: dir,
        };
        world.people();
        world.set_ways();
        for number in (0..world.options.faults.len()).filter(|number| !skip.contains(number)) {
            let at = world.options.faults[number].at;
            world.at(at, Happening::Fault { number });
        }
        world.after(CHECK_EVERY, Happening::Check);
        world
    }

    fn people(&mut self) {
        for host in &self.hosts {
            host.clock.set_offset(self.rng.between(0, 2 * SKEW) as i64 - SKEW as i64);
        }
        for number in 0..self.options.trackers {
            let group = NodeGroup::new(jobs::GROUPS[number % 2]).expect("a short name");
            let who = Identity::new(format!("w{number}")).expect("a short name");
            let kinds = if number < 2 { BTreeSet::new() } else { [jobs::kind(jobs::KINDS[0])].into() };
            let capacity = self.rng.between(1, 6) as u32;
            self.trackers.push(Tracker::new(group, who, kinds, capacity));
            self.backlogs.push(Vec::new());
            self.thawed.push(0);
            self.cut_until.push(0);
            self.after(TRACKER_WAKES, Happening::TrackerWake { tracker: number });
        }
    }

    /// Resets all network paths to the seed's default conditions.
    pub(super) fn set_ways(&self) {
        for from in 0..self.hosts.len() {
            (0..self.hosts.len()).for_each(|to| self.net.set_way(from, to, self.options.way));
        }
    }

    pub(super) fn truth(&self) -> Timestamp {
        self.epoch + Millis::new(self.now)
    }

    pub(super) fn after(&mut self, delay: Ms, what: Happening) {
        self.at(self.now + delay.max(1), what);
    }

    pub(super) fn at(&mut self, when: Ms, what: Happening) {
        self.happenings += 1;
        self.queue.insert((when.max(self.now + 1), self.happenings), what);
    }

    pub(super) fn met(&mut self, what: &'static str) {
        *self.met.entry(what).or_default() += 1;
    }

    /// Starts all processes and initialises the cluster on the first one.
    ///
    /// # Errors
    /// Fails if the processes do not start.
    pub(super) fn begin(&mut self) -> Result<(), Broken> {
        for number in 0..self.hosts.len() {
            self.start_host(number);
        }
        while self.hosts.iter().any(|host| host.up.is_none()) {
            if self.now > 1_000 {
                return Err("the JobTrackers did not start".into());
            }
            self.tick()?;
        }
        let member = |host: &Host| {
            let up = host.up.as_ref().expect("all are up");
            let (name, address) = (format!("n{}", host.number + 1), address_of(host.number));
            let node = Node { name, peer_addr: address.clone(), client_addr: address };
            Member { id: up.tracker.raft().id(), node }
        };
        let members: Vec<Member> = self.hosts.iter().map(member).collect();
        let raft = self.hosts[0].up.as_ref().expect("all are up").tracker.raft().clone();
        self.hosts[0].spawn(async move {
            if let Err(error) = raft.initialize("simulated", members).await {
                panic!("cannot initialise the cluster: {error}");
            }
        });
        self.after(500, Happening::Ask);
        Ok(())
    }

    pub(super) fn start_host(&mut self, number: usize) {
        let seed = self.rng.next();
        self.hosts[number].start(seed);
        self.trace.note("start", &[self.now, number as u64]);
    }

    /// # Errors
    /// Returns the first violated guarantee.
    pub(super) fn run_until(&mut self, when: Ms) -> Result<(), Broken> {
        while self.now < when {
            self.tick()?;
        }
        Ok(())
    }

    /// Advances the simulation by one millisecond.
    ///
    /// # Errors
    /// Returns the first violated guarantee.
    pub(super) fn tick(&mut self) -> Result<(), Broken> {
        self.now += 1;
        self.clock.store(self.now, Ordering::Relaxed);
        self.net.deliver(self.now);
        while let Some(next) = self.queue.first_entry().filter(|next| next.key().0 <= self.now) {
            let what = next.remove();
            self.happens(what)?;
        }
        let mut ended = Vec::new();
        for number in 0..self.hosts.len() {
            ended.extend(self.hosts[number].tick(self.now).map(|why| (number, why)));
        }
        self.read_logs()?;
        // Handle exits after reading the logs, because entries that a process applied and acknowledged before
        // its exit still count.
        for (number, why) in ended {
            self.process_ended(number, &why)?;
        }
        self.watch_votes()?;
        self.watch_leaders()?;
        self.hear_answers()?;
        self.collect_outboxes();
        Ok(())
    }

    /// Records the entries that the hosts applied in this millisecond.
    fn read_logs(&mut self) -> Result<(), Broken> {
        let mut missed = 0;
        for host in &mut self.hosts {
            let number = host.number;
            let Some(up) = host.up.as_mut() else { continue };
            loop {
                match up.entries.try_recv() {
                    Ok(applied) => {
                        let digest = applied.outcome.as_ref().map_or(0, |outcome| outcome.digest);
                        self.trace.note("applied", &[self.now, number as u64, applied.log_id.index, digest]);
                        self.book.write(number, applied)?;
                    }
                    // A replay takes no virtual time and can overflow the channel. The missed entries are the
                    // oldest, which other hosts have already recorded.
                    Err(tokio::sync::broadcast::error::TryRecvError::Lagged(count)) => missed += count,
                    Err(_) => break,
                }
            }
        }
        *self.met.entry("replayed entries that were not compared").or_default() += missed;
        let truth = self.truth() + Millis::new(SKEW);
        self.book.tell(&mut self.history, truth)
    }

    /// Checks that no node withdraws a vote, even across a restart.
    fn watch_votes(&mut self) -> Result<(), Broken> {
        for host in &mut self.hosts {
            let Some(now) = host.up.as_ref().and_then(|up| up.log.promised()) else { continue };
            let Some(before) = host.promised.replace(now) else { continue };
            let (was, is) = (&before.leader_id, &now.leader_id);
            // A node that voted for another candidate may still follow the term's elected leader.
            let follows = now.committed && !before.committed;
            let keeps = was.voted_for == is.voted_for && now.committed >= before.committed;
            if is.term < was.term || (is.term == was.term && !keeps && !follows) {
                return Err(format!("M1: n{} voted {before:?}, and now {now:?}", host.number + 1));
            }
        }
        Ok(())
    }

    /// Checks that each term has at most one leader, and tracks how long the cluster has been healthy.
    fn watch_leaders(&mut self) -> Result<(), Broken> {
        let mut leaders = Vec::new();
        for host in &self.hosts {
            let Some(up) = host.up.as_ref() else { continue };
            let seen = up.leadership.borrow();
            if seen.am_leader {
                leaders.push((seen.term, host.number));
            }
        }
        for (term, host) in &leaders {
            match self.terms.insert(*term, *host) {
                None => {
                    self.trace.note("leads", &[self.now, *host as u64, *term]);
                    self.history.saw(Rare::LeaderChanges);
                }
                Some(other) if other != *host => {
                    return Err(format!("M1: n{} and n{} both led term {term}", other + 1, host + 1));
                }
                Some(_) => {}
            }
        }
        let leader = leaders.iter().max().map(|(_, host)| *host);
        if leader != self.led_by || leader.is_none() || self.active > 0 {
            (self.led_by, self.good_since) = (leader, self.now);
        } else if self.now > self.good_since + SETTLES_WITHIN {
            self.history.settled_until = self.epoch + Millis::new(self.now - SETTLES_WITHIN);
        }
        Ok(())
    }

    /// Returns the host that believes it leads the highest term.
    pub(super) fn leader(&self) -> Option<usize> {
        let leads = |host: &Host| {
            let seen = host.up.as_ref()?.leadership.borrow().clone();
            seen.am_leader.then_some((seen.term, host.number))
        };
        self.hosts.iter().filter_map(leads).max().map(|(_, host)| host)
    }

    pub(super) fn happens(&mut self, what: Happening) -> Result<(), Broken> {
        match what {
            Happening::Ask => {
                if !self.calm {
                    let pause = self.rng.between(1, 2 * self.options.asks_every);
                    self.after(pause, Happening::Ask);
                    self.ask_anything();
                }
            }
            Happening::Call { call } => self.call(call),
            Happening::CancelAt { job } => self.cancel(job),
            Happening::ToLeader { stream } => self.tell_leader(stream),
            Happening::Detached { stream } => self.detached(stream),
            Happening::TrackerWake { tracker } => {
                self.after(TRACKER_WAKES, Happening::TrackerWake { tracker });
                if !self.is_frozen(tracker) {
                    self.with_tracker(tracker, |tracker, now, acts| tracker.wake(now, acts))?;
                }
            }
            Happening::ToTracker { tracker, .. }
            | Happening::Lost { tracker, .. }
            | Happening::Ended { tracker, .. }
                if self.is_frozen(tracker) =>
            {
                self.backlogs[tracker].push(what);
            }
            Happening::ToTracker { tracker, stream } => self.tell_tracker(tracker, stream)?,
            Happening::Lost { tracker, stream } => {
                if self.trackers[tracker].stream == Some(stream) {
                    self.trackers[tracker].lost(self.now);
                }
            }
            Happening::Ended { tracker, start, execution, interrupted } => {
                self.ended(tracker, start, execution, interrupted)?;
            }
            Happening::TimedOut { tracker, start, execution } => {
                if self.trackers[tracker].start == start && !self.is_frozen(tracker) {
                    let terminate = super::super::tracker::ToTracker::Terminate(execution);
                    self.with_tracker(tracker, |tracker, now, acts| tracker.heard(now, terminate, acts))?;
                }
            }
            Happening::TrackerDies { tracker, start } => {
                if self.trackers[tracker].start == start && self.trackers[tracker].alive {
                    self.kill_tracker(tracker);
                }
            }
            Happening::Restart { tracker } => self.restart_tracker(tracker),
            Happening::Thaw { tracker } => self.thaw_tracker(tracker)?,
            Happening::Keepalive { tracker } => self.keepalive(tracker),
            Happening::Fault { number } => self.fault(number)?,
            Happening::Heals { number, host } => self.heals(number, host),
            Happening::HostUp { host } => self.host_up(host),
            Happening::Ends { host, start } => self.process_ends(host, start),
            Happening::Readmit { host } => self.readmit(host),
            Happening::Check => {
                self.after(CHECK_EVERY, Happening::Check);
                let host = self.rng.below(self.hosts.len());
                self.check(host)?;
            }
        }
        Ok(())
    }

    /// Checks the invariants of all tables of one JobTracker.
    ///
    /// # Errors
    /// Returns the first violation.
    pub(super) fn check(&mut self, host: usize) -> Result<(), Broken> {
        let Some(up) = self.hosts[host].up.as_ref() else { return Ok(()) };
        self.history.saw(Rare::Checks);
        let found = up.tracker.look(|machine| machine.check().map_err(|error| error.to_string()))?;
        match found.first() {
            Some(violation) => Err(format!("A1: on n{}: {violation}", host + 1)),
            None => Ok(()),
        }
    }
}

/// Creates the snapshot directory, in memory if possible, because snapshots are synced and are not needed
/// after the run.
fn snapshots_dir() -> std::io::Result<TempDir> {
    let mut builder = tempfile::Builder::new();
    let builder = builder.prefix("raftsman-simulation-");
    builder.tempdir_in("/dev/shm").or_else(|_| builder.tempdir())
}

//! The main loop of the full-cluster simulation. In each millisecond, the network delivers packets, scheduled
//! events are handled, and then every host runs.
//!
//! The order within a millisecond is fixed, all randomness comes from the seed, and only one thread runs. The
//! same seed therefore gives the same history, which `trace` summarises as a hash.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raftsman_domain::{ExecutionId, Identity, Millis, NodeGroup, Timestamp};
use raftsman_raft::Member;
use raftsman_state_machine::schema::command::JobRef;
use raftsman_state_machine::schema::reply::CompleteReply;
use raftsman_storage::Node;
use tempfile::TempDir;

use super::super::checkpoints::RunningJob;
use super::super::coverage::RareEvent;
use super::super::history::{CheckFailure, History};
use super::super::jobs;
use super::super::rng::Rng;
use super::super::tracker::{Ms, Tracker};
use super::super::workload::{Environment as _, Workload};
use super::applied_log::AppliedLog;
use super::clients::Clients;
use super::host::{Host, HostConfig};
use super::net::{Net, address_of};
use super::options::Options;
use super::trace::Trace;
use super::trackers::SessionStream;
use super::trackers::balancer::{Answers, Report};

const TRACKER_WAKE_INTERVAL: Ms = 100;
/// The maximum error of a correct clock.
pub(super) const SKEW: Ms = 15;
/// The interval between checks of all tables of a JobTracker.
const CHECK_EVERY: Ms = 1_000;
/// The average number of connections that a node may establish to each peer between two checks. Elections and
/// retries need about three.
const CONNECTIONS_PER_PEER_MAX: usize = 30;
/// After this long with a stable leader and no faults, the cluster has processed everything that was due
/// before.
const SETTLES_WITHIN: Ms = 6_000;

#[derive(Debug)]
pub(super) enum SimEvent {
    RaiseLevel,
    SendRequest,
    Call { call: u64 },
    CancelAt { job: JobRef },
    ToLeader { stream: u64 },
    ToTracker { tracker: usize, stream: u64 },
    Lost { tracker: usize, stream: u64 },
    ReportArrives { host: usize, report: Report },
    ResendReport { tracker: usize, report: Report },
    AnswerArrives { tracker: usize, start: u64, execution: ExecutionId, answer: CompleteReply },
    Detached { stream: u64 },
    Ended { tracker: usize, start: u64, execution: ExecutionId, interrupted: bool },
    JobContinues { tracker: usize, job: RunningJob },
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
    queue: BTreeMap<(Ms, u64), SimEvent>,
    events_scheduled: u64,
    pub(super) trace: Trace,
    pub(super) net: Net,
    pub(super) hosts: Vec<Host>,
    pub(super) applied_log: AppliedLog,
    pub(super) history: History,
    pub(super) workload: Workload,
    pub(super) clients: Clients,
    /// The host that led each term.
    pub(super) terms: BTreeMap<u64, usize>,
    /// The healthy majority while faults are permanent. Otherwise it is empty.
    pub(super) core: Vec<usize>,
    pub(super) trackers: Vec<Tracker>,
    pub(super) backlogs: Vec<Vec<SimEvent>>,
    pub(super) thawed: Vec<Ms>,
    /// The time until which each TaskTracker is partitioned from all JobTrackers.
    pub(super) cut_until: Vec<Ms>,
    pub(super) links: BTreeMap<u64, SessionStream>,
    pub(super) streams: u64,
    pub(super) answers: Answers,
    pub(super) ignores_stop: BTreeSet<ExecutionId>,
    /// The number of active faults.
    pub(super) active_faults: usize,
    /// The number of graceful shutdowns whose process may still be killed. Healing cannot undo them.
    pub(super) pending_shutdowns: usize,
    /// The time at which the last fault ended or the leader last changed.
    healthy_since: Ms,
    led_by: Option<usize>,
    /// Whether the healing phase has begun, in which no faults are injected.
    pub(super) healing: bool,
    pub(super) covered: BTreeMap<&'static str, u64>,
    // The hosts' directories. This field is last so that it is dropped after the hosts.
    _dir: TempDir,
}

impl World {
    pub(super) fn new(seed: u64, options: Options, skip: &BTreeSet<usize>, verbose: bool) -> World {
        fastrand::seed(seed);
        let mut rng = Rng::new(seed);
        let epoch = *rng.pick(&[1_900_000_000_000, 1_924_991_970_000, 1_900_630_760_000, 1_901_199_500_000]);
        let (trace, clock) = (Trace::new(verbose), Arc::new(AtomicU64::new(0)));
        let net = Net::new(options.hosts, rng.next(), trace.clone());
        let dir = snapshots_dir().expect("a directory for snapshots can be made");
        let epoch = Timestamp::from_millis(epoch);
        let host = |number: usize, rng: &mut Rng| {
            Host::new(HostConfig {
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
            workload: Workload::new(options.workload),
            options,
            rng,
            now: 0,
            clock,
            epoch,
            queue: BTreeMap::new(),
            events_scheduled: 0,
            trace,
            net,
            hosts,
            applied_log: AppliedLog::new(),
            history: History::default(),
            clients: Clients::default(),
            terms: BTreeMap::new(),
            core: Vec::new(),
            trackers: Vec::new(),
            backlogs: Vec::new(),
            thawed: Vec::new(),
            cut_until: Vec::new(),
            links: BTreeMap::new(),
            streams: 0,
            answers: Answers::default(),
            ignores_stop: BTreeSet::new(),
            active_faults: 0,
            pending_shutdowns: 0,
            healthy_since: 0,
            led_by: None,
            healing: false,
            covered: BTreeMap::new(),
            _dir: dir,
        };
        world.populate();
        world.reset_paths();
        for number in (0..world.options.faults.len()).filter(|number| !skip.contains(number)) {
            let at = world.options.faults[number].at;
            world.at(at, SimEvent::Fault { number });
        }
        world.after(CHECK_EVERY, SimEvent::Check);
        world
    }

    fn populate(&mut self) {
        for host in &self.hosts {
            host.clock.set_offset(self.rng.between(0, 2 * SKEW) as i64 - SKEW as i64);
        }
        for number in 0..self.options.trackers {
            let group = NodeGroup::new(jobs::GROUPS[number % 2]).expect("a short name");
            let identity = Identity::new(format!("w{number}")).expect("a short name");
            let kinds = if number < 2 { BTreeSet::new() } else { [jobs::kind(jobs::KINDS[0])].into() };
            let capacity = self.rng.between(self.options.capacity.0, self.options.capacity.1) as u32;
            let mut tracker = Tracker::new(group, identity, kinds, capacity);
            tracker.timers = self.options.timers;
            self.trackers.push(tracker);
            self.backlogs.push(Vec::new());
            self.thawed.push(0);
            self.cut_until.push(0);
            self.after(TRACKER_WAKE_INTERVAL, SimEvent::TrackerWake { tracker: number });
        }
    }

    /// Resets all network paths to the seed's default conditions.
    pub(super) fn reset_paths(&self) {
        for from in 0..self.hosts.len() {
            (0..self.hosts.len()).for_each(|to| self.net.set_path(from, to, self.options.path));
        }
    }

    pub(super) fn true_time(&self) -> Timestamp {
        self.epoch + Millis::new(self.now)
    }

    pub(super) fn after(&mut self, delay: Ms, event: SimEvent) {
        self.at(self.now + delay.max(1), event);
    }

    pub(super) fn at(&mut self, when: Ms, event: SimEvent) {
        self.events_scheduled += 1;
        self.queue.insert((when.max(self.now + 1), self.events_scheduled), event);
    }

    pub(super) fn covered(&mut self, event: &'static str) {
        *self.covered.entry(event).or_default() += 1;
    }

    /// Starts all processes and initialises the cluster on the first one.
    ///
    /// # Errors
    /// Fails if the processes do not start.
    pub(super) fn begin(&mut self) -> Result<(), CheckFailure> {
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
        self.after(50, SimEvent::RaiseLevel);
        if self.options.scenario.is_none() {
            self.after(500, SimEvent::SendRequest);
        }
        Ok(())
    }

    pub(super) fn start_host(&mut self, number: usize) {
        let seed = self.rng.next();
        self.hosts[number].start(seed);
        self.trace.record("start", &[self.now, number as u64]);
    }

    /// # Errors
    /// Returns the first violated guarantee.
    pub(super) fn run_until(&mut self, when: Ms) -> Result<(), CheckFailure> {
        while self.now < when {
            self.tick()?;
        }
        Ok(())
    }

    /// Advances the simulation by one millisecond.
    ///
    /// # Errors
    /// Returns the first violated guarantee.
    pub(super) fn tick(&mut self) -> Result<(), CheckFailure> {
        self.now += 1;
        self.clock.store(self.now, Ordering::Relaxed);
        self.net.deliver(self.now);
        while let Some(next) = self.queue.first_entry().filter(|next| next.key().0 <= self.now) {
            let event = next.remove();
            self.handle_event(event)?;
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
        self.check_votes()?;
        self.check_leaders()?;
        self.process_responses()?;
        self.collect_outboxes();
        self.collect_answers();
        Ok(())
    }

    /// Records the entries that the hosts applied in this millisecond.
    fn read_logs(&mut self) -> Result<(), CheckFailure> {
        let mut missed = 0;
        for host in &mut self.hosts {
            let number = host.number;
            let Some(up) = host.up.as_mut() else { continue };
            loop {
                match up.entries.try_recv() {
                    Ok(applied) => {
                        let digest = applied.outcome.as_ref().map_or(0, |outcome| outcome.digest);
                        self.trace
                            .record("applied", &[self.now, number as u64, applied.log_id.index, digest]);
                        if self.applied_log.advance(number, applied.log_id.index) && missed == 0 {
                            self.history.count_event(RareEvent::Snapshots);
                        }
                        self.applied_log.record(number, applied)?;
                    }
                    // A replay takes no virtual time and can overflow the channel. The missed entries are the
                    // oldest, which other hosts have already recorded.
                    Err(tokio::sync::broadcast::error::TryRecvError::Lagged(count)) => missed += count,
                    Err(_) => break,
                }
            }
        }
        *self.covered.entry("replayed entries that were not compared").or_default() += missed;
        let true_time = self.true_time() + Millis::new(SKEW);
        self.applied_log.feed_history(&mut self.workload, &mut self.history, true_time)
    }

    /// Checks that no node withdraws a vote, even across a restart.
    fn check_votes(&mut self) -> Result<(), CheckFailure> {
        for host in &mut self.hosts {
            let Some(now) = host.up.as_ref().and_then(|up| up.log.saved_vote()) else { continue };
            let Some(before) = host.last_vote.replace(now) else { continue };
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
    fn check_leaders(&mut self) -> Result<(), CheckFailure> {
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
                    self.trace.record("leads", &[self.now, *host as u64, *term]);
                    self.history.count_event(RareEvent::LeaderChanges);
                }
                Some(other) if other != *host => {
                    return Err(format!("M1: n{} and n{} both led term {term}", other + 1, host + 1));
                }
                Some(_) => {}
            }
        }
        let leader = leaders.iter().max().map(|(_, host)| *host);
        if leader != self.led_by || leader.is_none() || self.active_faults > 0 {
            (self.led_by, self.healthy_since) = (leader, self.now);
        } else if self.now > self.healthy_since + SETTLES_WITHIN {
            self.history.processed_until = self.epoch + Millis::new(self.now - SETTLES_WITHIN);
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

    pub(super) fn handle_event(&mut self, event: SimEvent) -> Result<(), CheckFailure> {
        match event {
            SimEvent::RaiseLevel => self.raise_level(),
            SimEvent::SendRequest => {
                if !self.healing {
                    let pause = self.rng.between(1, 2 * self.options.request_interval);
                    self.after(pause, SimEvent::SendRequest);
                    if self.feature_level() >= self.options.levels.first {
                        self.send_random_request();
                    }
                }
            }
            SimEvent::Call { call } => self.call(call),
            SimEvent::CancelAt { job } => self.cancel(job),
            SimEvent::ToLeader { stream } => self.deliver_to_leader(stream),
            SimEvent::ReportArrives { host, report } => self.report_arrives(host, report),
            SimEvent::Detached { stream } => self.detached(stream),
            SimEvent::TrackerWake { tracker } => {
                self.after(TRACKER_WAKE_INTERVAL, SimEvent::TrackerWake { tracker });
                if !self.is_frozen(tracker) {
                    self.with_tracker(tracker, |tracker, now, actions| tracker.wake(now, actions))?;
                }
            }
            SimEvent::ToTracker { tracker, .. }
            | SimEvent::Lost { tracker, .. }
            | SimEvent::ResendReport { tracker, .. }
            | SimEvent::AnswerArrives { tracker, .. }
            | SimEvent::JobContinues { tracker, .. }
            | SimEvent::Ended { tracker, .. }
                if self.is_frozen(tracker) =>
            {
                self.backlogs[tracker].push(event);
            }
            SimEvent::ToTracker { tracker, stream } => self.deliver_to_tracker(tracker, stream)?,
            SimEvent::ResendReport { report, .. } => self.resend_report(report),
            SimEvent::AnswerArrives { tracker, start, execution, answer } => {
                self.answer_arrives(tracker, start, execution, answer)?;
            }
            SimEvent::Lost { tracker, stream } => {
                if self.trackers[tracker].stream == Some(stream) {
                    self.trackers[tracker].lost(self.now);
                }
            }
            SimEvent::Ended { tracker, start, execution, interrupted } => {
                self.ended(tracker, start, execution, interrupted)?;
            }
            SimEvent::JobContinues { job, .. } => self.requests().continue_job_code(job)?,
            SimEvent::TimedOut { tracker, start, execution } => {
                if self.trackers[tracker].start == start && !self.is_frozen(tracker) {
                    let terminate = super::super::tracker::ToTracker::Terminate(execution);
                    self.with_tracker(tracker, |tracker, now, actions| {
                        tracker.received(now, terminate, actions)
                    })?;
                }
            }
            SimEvent::TrackerDies { tracker, start } => {
                if self.trackers[tracker].start == start && self.trackers[tracker].alive {
                    self.kill_tracker(tracker);
                }
            }
            SimEvent::Restart { tracker } => self.restart_tracker(tracker),
            SimEvent::Thaw { tracker } => self.thaw_tracker(tracker)?,
            SimEvent::Keepalive { tracker } => self.keepalive(tracker),
            SimEvent::Fault { number } => self.inject_fault(number)?,
            SimEvent::Heals { number, host } => self.heal_fault(number, host),
            SimEvent::HostUp { host } => self.host_up(host),
            SimEvent::Ends { host, start } => self.kill_after_shutdown(host, start),
            SimEvent::Readmit { host } => self.readmit(host),
            SimEvent::Check => {
                self.after(CHECK_EVERY, SimEvent::Check);
                let host = self.rng.below(self.hosts.len());
                self.check(host)?;
                self.check_connection_rate()?;
            }
        }
        Ok(())
    }

    /// Detects nodes that call each other in a loop, which costs no virtual time and so delays no job.
    fn check_connection_rate(&self) -> Result<(), CheckFailure> {
        let (established, hosts) = (self.net.take_established(), self.hosts.len());
        let limit = CONNECTIONS_PER_PEER_MAX * hosts * (hosts - 1);
        if established > limit {
            return Err(format!(
                "the nodes established {established} connections in {CHECK_EVERY} ms; the limit is {limit}"
            ));
        }
        Ok(())
    }

    /// Checks the invariants of all tables of one JobTracker.
    ///
    /// # Errors
    /// Returns the first violation.
    pub(super) fn check(&mut self, host: usize) -> Result<(), CheckFailure> {
        let Some(up) = self.hosts[host].up.as_ref() else { return Ok(()) };
        self.history.count_event(RareEvent::Checks);
        let found = up.tracker.with_state(|machine| machine.check().map_err(|error| error.to_string()))?;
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

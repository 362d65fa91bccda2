//! Injects and heals the faults of the full-cluster simulation.

use raftsman_storage::simulated_disk::{Crash, DiskBehavior, HANGS, IO_ERROR, NO_SPACE};

use super::super::coverage::RareEvent;
use super::super::history::CheckFailure;
use super::super::tracker::Ms;
use super::net::NetworkPath;
use super::options::{FaultKind, FaultTarget};
use super::trackers::KEEPALIVE;
use super::world::{SKEW, SimEvent, World};

/// How long a power cut may be delayed to coincide with an unsynced write.
const POWER_CUT_DELAY_MAX: Ms = 200;
/// The time between SIGTERM and SIGKILL, as in a service manager.
const SIGKILL_AFTER: Ms = 3_000;

impl World {
    fn resolve_target(&mut self, target: FaultTarget) -> usize {
        match target {
            FaultTarget::Host(host) => host,
            FaultTarget::Leader => self.leader().unwrap_or(0),
        }
    }

    /// Starts a fault. It ends with a separate event or when the affected process restarts.
    ///
    /// # Errors
    /// Returns the first violated guarantee.
    pub(super) fn inject_fault(&mut self, number: usize) -> Result<(), CheckFailure> {
        let fault = self.options.faults[number].clone();
        if self.healing {
            return Ok(());
        }
        if self.waits_for_a_write(number) {
            self.after(1, SimEvent::Fault { number });
            return Ok(());
        }
        self.trace.record("fault", &[self.now, number as u64]);
        let duration = fault.duration;
        match fault.kind {
            FaultKind::Crash(target, how) => {
                let host = self.resolve_target(target);
                self.covered(if how == Crash::Killed { "kills" } else { "power cuts" });
                self.host_down(host, how, duration);
            }
            FaultKind::Blackout => {
                self.covered("blackouts");
                (0..self.hosts.len()).for_each(|host| self.host_down(host, Crash::PowerCut, duration));
            }
            FaultKind::Freeze(target) => {
                let host = self.resolve_target(target);
                self.covered("freezes");
                self.hosts[host].frozen_until = self.now + duration;
                self.schedule_heal(number, host, duration);
            }
            FaultKind::Isolate(target) => {
                let host = self.resolve_target(target);
                self.covered("isolations");
                for other in (0..self.hosts.len()).filter(|other| *other != host) {
                    self.cut(host, other);
                    self.cut(other, host);
                }
                self.schedule_heal(number, host, duration);
            }
            FaultKind::Split { first, count } => {
                self.covered("split networks");
                let hosts = self.hosts.len();
                let is_inside = |host: usize| (host + hosts - first) % hosts < count;
                for from in 0..hosts {
                    for to in (0..hosts).filter(|to| is_inside(from) != is_inside(*to)) {
                        self.cut(from, to);
                    }
                }
                self.schedule_heal(number, first, duration);
            }
            FaultKind::OneWay(from, to) => {
                self.covered("one-way cuts");
                self.cut(from, to);
                self.schedule_heal(number, from, duration);
            }
            FaultKind::PartialPartition(target, bridge) => {
                let (host, hosts) = (self.resolve_target(target), self.hosts.len());
                self.covered("partial partitions");
                for other in
                    (1..hosts).filter(|offset| *offset != bridge).map(|offset| (host + offset) % hosts)
                {
                    self.cut(host, other);
                    self.cut(other, host);
                }
                self.schedule_heal(number, host, duration);
            }
            FaultKind::Lossy(path) => {
                self.covered("lossy networks");
                for from in 0..self.hosts.len() {
                    for to in 0..self.hosts.len() {
                        let cut = self.net.path(from, to).cut;
                        self.net.set_path(from, to, NetworkPath { cut, ..path });
                    }
                }
                self.schedule_heal(number, 0, duration);
            }
            FaultKind::SlowDisk(target, behaviour) => {
                let host = self.resolve_target(target);
                let hangs = behaviour.log_delay_ms.max(behaviour.state_delay_ms) == HANGS;
                self.covered(if hangs { "hanging disks" } else { "slow disks" });
                self.hosts[host].disk.set_behavior(behaviour);
                self.schedule_heal(number, host, duration);
            }
            FaultKind::BadDisk(target) => {
                let host = self.resolve_target(target);
                self.covered("bad disks");
                self.hosts[host].disk.set_behavior(DiskBehavior { fails: true, ..DiskBehavior::default() });
                self.schedule_heal(number, host, duration);
            }
            FaultKind::FullDisk(target) => {
                let host = self.resolve_target(target);
                self.covered("full disks");
                self.hosts[host].disk.set_behavior(DiskBehavior { full: true, ..DiskBehavior::default() });
                self.schedule_heal(number, host, duration);
            }
            FaultKind::Wipe(host) => self.wipe(host, duration)?,
            FaultKind::Clock(host, by) => {
                self.history.count_event(RareEvent::ClockJumps);
                self.covered("wrong clocks");
                self.correct_clocks();
                self.hosts[host].clock.set_offset(by);
            }
            FaultKind::Drift(host, by) => {
                self.covered("drifting clocks");
                self.correct_clocks();
                self.hosts[host].clock.set_drift(by);
            }
            FaultKind::Restart(host) => {
                if let Some(up) = &self.hosts[host].up {
                    let tracker = up.tracker.clone();
                    self.covered("graceful shutdowns");
                    self.hosts[host].spawn(async move { tracker.shutdown().await });
                    let start = self.hosts[host].start;
                    self.pending_shutdowns += 1;
                    self.after(SIGKILL_AFTER, SimEvent::Ends { host, start });
                }
            }
            FaultKind::TransferLeadership(to) => self.transfer_leadership(to),
            FaultKind::TrackerDies(tracker) => {
                self.covered("dead TaskTrackers");
                if self.trackers[tracker].alive {
                    self.kill_tracker(tracker);
                }
            }
            FaultKind::TrackerFreezes(tracker) => {
                if self.trackers[tracker].alive && !self.is_frozen(tracker) {
                    self.covered("frozen TaskTrackers");
                    let duration = duration * 2;
                    self.trackers[tracker].frozen_until = self.now + duration;
                    self.after(duration, SimEvent::Thaw { tracker });
                }
            }
            FaultKind::TrackerCutOff(tracker) => {
                self.covered("TaskTrackers cut off");
                self.cut_until[tracker] = self.now + duration * 2;
                self.after(KEEPALIVE, SimEvent::Keepalive { tracker });
            }
            FaultKind::TrackerDeploy(tracker) => self.stop_tracker(tracker, duration)?,
            FaultKind::TrackerDrain(tracker, then) => {
                self.drain_tracker(tracker, then);
                self.schedule_heal(number, 0, duration);
            }
            FaultKind::Pause(target) => {
                self.pause(target, None);
                self.schedule_heal(number, 0, duration);
            }
            FaultKind::TimedPause(target) => self.pause(target, Some(duration)),
            FaultKind::BulkCancel => self.cancel_in_bulk(),
            FaultKind::Snapshot(host) => {
                self.covered("requested snapshots");
                if let Some(up) = &self.hosts[host].up {
                    let raft = up.tracker.raft().clone();
                    self.hosts[host].spawn(async move { drop(raft.trigger_snapshot().await) });
                }
            }
        }
        Ok(())
    }

    fn schedule_heal(&mut self, number: usize, host: usize, duration: Ms) {
        self.active_faults += 1;
        self.after(duration, SimEvent::Heals { number, host });
    }

    pub(super) fn cut(&self, from: usize, to: usize) {
        let path = self.net.path(from, to);
        self.net.set_path(from, to, NetworkPath { cut: true, ..path });
    }

    /// Ends a fault. Overlapping faults of the same kind end together.
    pub(super) fn heal_fault(&mut self, number: usize, host: usize) {
        self.active_faults = self.active_faults.saturating_sub(1);
        self.trace.record("heals", &[self.now, number as u64]);
        match self.options.faults[number].kind {
            FaultKind::Isolate(_)
            | FaultKind::Split { .. }
            | FaultKind::OneWay(..)
            | FaultKind::PartialPartition(..) => {
                for from in 0..self.hosts.len() {
                    for to in 0..self.hosts.len() {
                        let path = self.net.path(from, to);
                        self.net.set_path(from, to, NetworkPath { cut: false, ..path });
                    }
                }
            }
            FaultKind::Lossy(_) => {
                for from in 0..self.hosts.len() {
                    for to in 0..self.hosts.len() {
                        let cut = self.net.path(from, to).cut;
                        self.net.set_path(from, to, NetworkPath { cut, ..self.options.path });
                    }
                }
            }
            FaultKind::SlowDisk(..) | FaultKind::BadDisk(_) | FaultKind::FullDisk(_) => {
                self.hosts[host].disk.set_behavior(DiskBehavior::default())
            }
            // After the fault phase, `undrain_remaining_trackers` first requires the requested exits.
            FaultKind::TrackerDrain(tracker, _) if !self.healing => self.undrain_tracker(tracker),
            FaultKind::Pause(target) => self.resume(target),
            FaultKind::Crash(..)
            | FaultKind::Blackout
            | FaultKind::Freeze(_)
            | FaultKind::Wipe(_)
            | FaultKind::Clock(..)
            | FaultKind::Drift(..)
            | FaultKind::Restart(_)
            | FaultKind::TransferLeadership(_)
            | FaultKind::TrackerDies(_)
            | FaultKind::TrackerFreezes(_)
            | FaultKind::TrackerCutOff(_)
            | FaultKind::TrackerDeploy(_)
            | FaultKind::TrackerDrain(..)
            | FaultKind::TimedPause(_)
            | FaultKind::BulkCancel
            | FaultKind::Snapshot(_) => {}
        }
    }

    /// Returns whether to delay a power cut. Every second one waits for an unsynced write.
    fn waits_for_a_write(&mut self, number: usize) -> bool {
        let fault = self.options.faults[number].clone();
        let hits = match fault.kind {
            FaultKind::Crash(target, Crash::PowerCut) => vec![self.resolve_target(target)],
            FaultKind::Blackout => (0..self.hosts.len()).collect(),
            _ => return false,
        };
        let is_writing = hits.iter().any(|host| self.hosts[*host].disk.has_unsynced_writes());
        number.is_multiple_of(2) && !is_writing && self.now < fault.at + POWER_CUT_DELAY_MAX
    }

    pub(super) fn host_down(&mut self, host: usize, how: Crash, duration: Ms) {
        if !self.hosts[host].is_running() {
            return;
        }
        self.history.count_event(RareEvent::Crashes);
        self.active_faults += 1;
        self.trace.record("down", &[self.now, host as u64]);
        self.hosts[host].crash(how);
        self.fail_calls_on(host);
        self.break_streams(host, how == Crash::Killed);
        self.after(duration, SimEvent::HostUp { host });
    }

    pub(super) fn host_up(&mut self, host: usize) {
        if !self.hosts[host].is_running() {
            self.active_faults = self.active_faults.saturating_sub(1);
            self.start_host(host);
        }
    }

    /// Handles a process that exited by itself, and schedules its restart.
    ///
    /// # Errors
    /// Fails unless a disk fault explains the exit.
    pub(super) fn process_ended(&mut self, host: usize, why: &str) -> Result<(), CheckFailure> {
        if why.contains(IO_ERROR) {
            self.covered("exits caused by a bad disk");
        } else if why.contains(NO_SPACE) {
            self.covered("exits caused by a full disk");
        } else {
            return Err(format!("X2: n{} exited unexpectedly: {why}", host + 1));
        }
        self.host_down(host, Crash::Killed, 500);
        Ok(())
    }

    /// Kills a process after a graceful shutdown request, if it has not been restarted since.
    pub(super) fn kill_after_shutdown(&mut self, host: usize, start: u64) {
        self.pending_shutdowns -= 1;
        if self.hosts[host].start == start {
            self.host_down(host, Crash::Killed, 100);
        }
    }

    /// Corrects all clocks, so that at most one is wrong at a time.
    fn correct_clocks(&mut self) {
        for host in &self.hosts {
            host.clock.set_offset(self.rng.between(0, 2 * SKEW) as i64 - SKEW as i64);
        }
    }

    fn transfer_leadership(&mut self, to: usize) {
        let (Some(leader), Some(id)) = (self.leader().filter(|leader| *leader != to), self.hosts[to].id)
        else {
            return;
        };
        let Some(up) = &self.hosts[leader].up else { return };
        let tracker = up.tracker.clone();
        self.covered("leadership transfers");
        // The transfer may fail, which is acceptable.
        self.hosts[leader].spawn(async move {
            let _pause = tracker.deliver_dispatches().await;
            drop(tracker.raft().transfer_leader(id).await);
        });
    }

    /// Handles the keepalive timeout: both ends of a partitioned TaskTracker's stream detect that it is dead.
    pub(super) fn keepalive(&mut self, tracker: usize) {
        if self.cut_until[tracker] <= self.now {
            return;
        }
        let stream = self.links.iter().find(|(_, link)| link.tracker == tracker).map(|(id, _)| *id);
        if let Some(stream) = stream {
            self.after(1, SimEvent::Lost { tracker, stream });
            self.after(1, SimEvent::Detached { stream });
        }
    }
}

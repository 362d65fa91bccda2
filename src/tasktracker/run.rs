//! The TaskTracker's event loop. Each iteration waits for an event, steps the session state machine, and
//! performs the resulting effects. The loop owns all state; the surrounding tasks only carry messages.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raftsman_connection::{Backoff, ClusterConnection, ClusterView, FailStore, Leader, LogThrottle, Target};
use raftsman_domain::{Clock, ExecutionId, Millis, Timestamp};
use raftsman_fault_injection::failpoint::failpoint;
use raftsman_platform::{MachineInfo, Probe};
use raftsman_protocol::{Reason, pb, timestamp};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::handle::ControlRequest;
use super::pool::{EndedExecution, RunnerPool};
use super::resource_gate::{self, GateChange, ResourceGate};
use super::session::{Effect, Event, MinuteStanding, Session, TaskTrackerInfo};
use super::stored_results::{self, Recovered};
use super::stream::{Stream, StreamEvent};
use super::sync_timer::SyncTimer;
use super::{Hooks, Journal, TaskTrackerError};

/// The capacity of the queue of messages from the cluster.
const INBOX_MAX: usize = 256;
/// The number of finished executions that are collected at once, so that their results share a message.
const FINISHED_BATCH_MAX: usize = 256;
/// How long to wait for a direct connection to the leader before opening a session through a follower. After
/// a failover the new leader is usually known sooner, and moving a session costs two log entries.
const RELAY_AFTER: Duration = Duration::from_millis(100);
/// How long a relayed stream may take to deliver its last pushes before the session moves to the leader.
const MOVE_TIMEOUT: Duration = Duration::from_secs(1);
/// The period of one monitoring sample.
const MINUTE: Millis = Millis::from_secs(60);
const HALF_A_MINUTE: Millis = Millis::from_secs(30);
/// The maximum random offset of a TaskTracker's sampling time, so that thousands of them do not report at
/// once.
const SAMPLE_OFFSET_MAX: Millis = Millis::from_secs(10);
/// How long to wait at shutdown for the last message to be sent.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The dependencies of the event loop.
pub(super) struct LoopParts {
    pub(super) info: TaskTrackerInfo,
    pub(super) link: ClusterConnection,
    pub(super) store: FailStore,
    pub(super) journal: Arc<Journal>,
    pub(super) pool: RunnerPool,
    pub(super) ends: mpsc::Receiver<EndedExecution>,
    pub(super) hooks: Hooks,
    pub(super) drain_timeout: Duration,
    pub(super) seed: u64,
    pub(super) orders: mpsc::Receiver<ControlRequest>,
    /// `None` if no resource threshold is set.
    pub(super) gate: Option<(ResourceGate, HostSampler)>,
    pub(super) clock: Arc<dyn Clock>,
}

/// Samples the host's current resource usage.
pub(super) type HostSampler = Box<dyn FnMut() -> MachineInfo + Send>;

struct EventLoop {
    session: Session,
    link: ClusterConnection,
    store: FailStore,
    journal: Arc<Journal>,
    pool: RunnerPool,
    hooks: Hooks,
    leader: Option<Leader>,
    stream: Option<Stream>,
    streams_opened: u64,
    events: mpsc::Sender<StreamEvent>,
    backoff: Backoff,
    /// When the latest message, or a part of a large one, arrived.
    received_at: Millis,
    /// Why the latest stream ended, until another one works.
    failure: Option<String>,
    failure_log: LogThrottle,
    /// When the next stream may be opened.
    open_at: Instant,
    /// When the next stream may be opened at a JobTracker that does not lead.
    relay_at: Instant,
    syncs: SyncTimer,
    started_at: Instant,
    sampler: MinuteSampler,
    finished: bool,
}

/// Samples the process's resource usage at the end of each minute.
struct MinuteSampler {
    clock: Arc<dyn Clock>,
    probe: Probe,
    /// This TaskTracker's offset from the wall-clock minute.
    offset: Millis,
    /// When the next sample is due.
    due_at: Instant,
    /// The process's total CPU time at the previous sample.
    cpu: Duration,
}

impl MinuteSampler {
    fn new(clock: Arc<dyn Clock>, seed: u64) -> MinuteSampler {
        let probe = Probe::new(Arc::clone(&clock));
        let cpu = probe.sample().cpu;
        let offset = Millis::new(seed % SAMPLE_OFFSET_MAX.get());
        let due_at = Instant::now() + until_next_minute(clock.wall() - offset);
        MinuteSampler { clock, probe, offset, due_at, cpu }
    }

    /// Returns the sample of the minute that has just ended.
    fn next(&mut self) -> MinuteStanding {
        let wall = self.clock.wall() - self.offset;
        self.due_at = Instant::now() + until_next_minute(wall);
        // Timers and the wall clock can differ slightly, but half a minute ago is certainly within the
        // sampled minute.
        self.sample(wall - HALF_A_MINUTE)
    }

    /// Returns the sample of the minute that would end next.
    fn unfinished(&mut self) -> MinuteStanding {
        let ends_at = self.clock.wall() - self.offset
            + Millis::from(self.due_at.saturating_duration_since(Instant::now()));
        self.sample(ends_at - HALF_A_MINUTE)
    }

    fn sample(&mut self, within: Timestamp) -> MinuteStanding {
        let process = self.probe.sample();
        let used = process.cpu.saturating_sub(std::mem::replace(&mut self.cpu, process.cpu));
        let began = Timestamp::from_millis(within.as_millis() - within.as_millis() % MINUTE.get());
        MinuteStanding {
            minute: Some(timestamp(began)),
            fail_store_bytes: 0,
            memory_bytes: process.memory_bytes,
            cpu: used.into(),
            threads: process.threads,
            tasks: process.tasks,
            open_files: process.open_files,
        }
    }
}

fn until_next_minute(wall: Timestamp) -> Duration {
    Duration::from_millis(MINUTE.get() - wall.as_millis() % MINUTE.get())
}

/// Runs until `shutdown` completes and the TaskTracker has drained.
pub(super) async fn run(
    parts: LoopParts,
    shutdown: impl Future<Output = ()>,
) -> Result<(), TaskTrackerError> {
    let mut view = parts.link.watch();
    let mut ends = parts.ends;
    let (events, mut inbox) = mpsc::channel(INBOX_MAX);
    let drain_timeout = parts.drain_timeout.into();
    let recovered = Recovered::from_store(&parts.store);
    let now = Instant::now();
    let (mut orders, mut gate) = (parts.orders, parts.gate);
    let mut load_checks = tokio::time::interval(resource_gate::PERIOD);
    load_checks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut tracker = EventLoop {
        session: Session::new(parts.info, recovered),
        link: parts.link,
        store: parts.store,
        journal: parts.journal,
        pool: parts.pool,
        hooks: parts.hooks,
        leader: None,
        stream: None,
        streams_opened: 0,
        events,
        backoff: Backoff::seeded(parts.seed),
        received_at: Millis::ZERO,
        failure: None,
        failure_log: LogThrottle::default(),
        open_at: now,
        relay_at: now + RELAY_AFTER,
        syncs: SyncTimer::default(),
        started_at: now,
        sampler: MinuteSampler::new(parts.clock, parts.seed),
        finished: false,
    };
    let mut shutdown = pin!(shutdown);
    let mut draining = false;
    let mut ended = Vec::new();
    let journal = Arc::clone(&tracker.journal);
    view.mark_changed();
    while !tracker.finished {
        let wake_at = tracker.wake_at();
        // A stream that is ending cannot return pushes, so a shutdown waits for the next one.
        let is_moving = tracker.stream.as_ref().is_some_and(|stream| stream.drop_at.is_some());
        let mut effects = Vec::new();
        tokio::select! {
            () = collect_finished(&mut ends, &mut ended) => {}
            Some(event) = inbox.recv() => tracker.stream_events(event, &mut inbox, &mut effects),
            Ok(()) = view.changed() => tracker.on_view_change(&mut view, &mut effects),
            () = journal.written() => tracker.collect_output(&mut effects),
            Some(order) = orders.recv() => tracker.on_request(order, &mut effects),
            _ = load_checks.tick(), if gate.is_some() => tracker.check_host_load(gate.as_mut(), &mut effects),
            () = tokio::time::sleep_until(wake_at) => {}
            () = &mut shutdown, if !draining && !is_moving => {
                draining = true;
                tracker.on(Event::Drain { timeout: drain_timeout }, &mut effects);
            }
        }
        tracker.on_finished(&mut ended, &mut effects);
        tracker.sample_if_due(&mut effects);
        tracker.step(effects)?;
    }
    tracker.close().await;
    Ok(())
}

/// Waits for a finished execution, then yields once to collect others, so that their results share a message.
/// Cancel-safe: received items stay in `ended`.
async fn collect_finished(ends: &mut mpsc::Receiver<EndedExecution>, ended: &mut Vec<EndedExecution>) {
    ends.recv_many(ended, FINISHED_BATCH_MAX).await;
    tokio::task::yield_now().await;
    ended.extend(std::iter::from_fn(|| ends.try_recv().ok()).take(FINISHED_BATCH_MAX));
}

impl EventLoop {
    fn now(&self) -> Millis {
        self.started_at.elapsed().into()
    }

    fn on(&mut self, event: Event, effects: &mut Vec<Effect>) {
        self.session.on(event, self.now(), effects);
    }

    /// Returns when the loop must wake up if no event arrives.
    fn wake_at(&self) -> Instant {
        let far = Instant::now() + Duration::from_secs(3600);
        // The session's times are whole milliseconds. Waking before such a time would find nothing due and
        // wake again.
        let due =
            [self.session.wake_at(), self.session.stalls_at(self.received_at)].into_iter().flatten().min();
        let session = due.and_then(|at| self.started_at.checked_add(Duration::from_millis(at.get())));
        let open = self.next_stream().map(|(at, _)| at).or_else(|| self.stream.as_ref()?.drop_at);
        let minute = Some(self.sampler.due_at);
        [session, open, self.syncs.next_check(), minute].into_iter().flatten().min().unwrap_or(far).min(far)
    }

    fn sample_if_due(&mut self, effects: &mut Vec<Effect>) {
        if Instant::now() >= self.sampler.due_at {
            let fail_store_bytes = self.store.bytes() as u64;
            let usage = MinuteStanding { fail_store_bytes, ..self.sampler.next() };
            self.on(Event::Minute(usage), effects);
        }
    }

    /// Reports the last executions of a TaskTracker that is about to leave. If the stream fails, the next message notices.
    fn send_unfinished_minute(&mut self) {
        let usage =
            MinuteStanding { fail_store_bytes: self.store.bytes() as u64, ..self.sampler.unfinished() };
        if let (Some(samples), Some(stream)) = (self.session.last_samples(usage), &self.stream) {
            let _noticed_later = stream.send(pb::session_request::Message::Samples(samples));
        }
    }

    /// Performs the effects of the latest events, and any work that is due.
    fn step(&mut self, mut effects: Vec<Effect>) -> Result<(), TaskTrackerError> {
        for execution in self.pool.take_confirmed_marks() {
            self.on(Event::MarkConfirmed(execution), &mut effects);
        }
        let now = self.now();
        self.reconnect_if_stalled(now, &mut effects);
        self.continue_move(&mut effects);
        self.open_if_due(&mut effects);
        self.session.flush(now, &mut effects);
        self.pool.set_draining(self.session.is_draining());
        // A send can lose the stream, which produces further effects.
        while !effects.is_empty() {
            for effect in self.persist_results(std::mem::take(&mut effects)) {
                self.perform(effect, &mut effects)?;
            }
        }
        self.sync_if_due();
        Ok(())
    }

    /// Writes all results among `effects` to the FailStore in one batch, before anything is sent. Returns the
    /// other effects.
    fn persist_results(&mut self, effects: Vec<Effect>) -> Vec<Effect> {
        let mut records: Vec<(u64, Bytes)> = Vec::new();
        let mut lines: Vec<(u64, Bytes)> = Vec::new();
        let mut others = Vec::with_capacity(effects.len());
        for effect in effects {
            match effect {
                Effect::SaveResult(result) => records.push(result),
                Effect::SaveLines(output) => lines.push(output),
                other => others.push(other),
            }
        }
        if !records.is_empty() {
            failpoint("tracker::before_keep");
            self.syncs.record_written(records.iter().map(|(number, _)| *number), Instant::now());
            if let Err(error) = self.store.put(records) {
                raftsman_log::error!(%error, "failed to save a result in the FailStore; it is lost if this process exits now");
            }
            // Log lines are written second, so that results take precedence when space is short.
            if let Err(error) = self.store.put(lines) {
                raftsman_log::warn!(%error, "failed to save job log lines in the FailStore; they are lost if this process \
                 exits now");
            }
            failpoint("tracker::after_keep");
        }
        others
    }

    fn perform(&mut self, effect: Effect, more: &mut Vec<Effect>) -> Result<(), TaskTrackerError> {
        match effect {
            Effect::Send(message) => {
                failpoint("tracker::before_send");
                if matches!(&message, pb::session_request::Message::Leave(leave) if leave.done) {
                    self.send_unfinished_minute();
                }
                if let Some(Err(why)) = self.stream.as_ref().map(|stream| stream.send(message)) {
                    self.drop_stream(&why, more);
                }
            }
            Effect::RenewLease(request) => {
                let now = self.now();
                if let Some(stream) = &mut self.stream {
                    stream.renew_lease(&self.link, *request, now);
                }
            }
            Effect::Start(push, payload) => {
                self.pool.grace = self.session.grace().into();
                self.pool.start(push, payload);
            }
            Effect::Stop { execution, cause, grace } => self.pool.stop(execution, cause, grace.into()),
            Effect::Kill(execution) => self.pool.kill(execution),
            save @ (Effect::SaveResult(_) | Effect::SaveLines(_)) => drop(self.persist_results(vec![save])),
            Effect::RemoveResults(executions) => {
                failpoint("tracker::before_forget");
                if let Err(error) =
                    self.store.remove(executions.into_iter().flat_map(stored_results::record_keys))
                {
                    raftsman_log::warn!(%error, "failed to remove results from the FailStore; they will be sent again");
                }
                failpoint("tracker::after_forget");
            }
            Effect::LimitLines(bytes) => self.journal.set_bytes_max(bytes),
            Effect::Reopen { why, after } => {
                self.drop_stream(&why, more);
                if let Some(after) = after {
                    self.open_at = Instant::now() + after.into();
                }
            }
            Effect::GiveUp { reason, message } => return Err(TaskTrackerError::Refused { reason, message }),
            Effect::Finished => self.finished = true,
        }
        Ok(())
    }

    /// Returns when and where to open the next stream. `None` while a stream is open or no JobTracker is
    /// reachable.
    fn next_stream(&self) -> Option<(Instant, Target)> {
        if self.finished || self.stream.is_some() {
            return None;
        }
        let target = self.link.watch().borrow().target.clone()?;
        let at = if target.leads { self.open_at } else { self.open_at.max(self.relay_at) };
        Some((at, target))
    }

    /// Ends a stream from which the session is moving. The leader notices the end of the requests only after its welcome.
    fn continue_move(&mut self, effects: &mut Vec<Effect>) {
        let Some(stream) = &mut self.stream else { return };
        match stream.drop_at {
            Some(at) if at <= Instant::now() => self.drop_stream("the leader changed", effects),
            Some(_) if stream.term.is_some() => stream.end_requests(),
            Some(_) | None => {}
        }
    }

    fn open_if_due(&mut self, effects: &mut Vec<Effect>) {
        let due = self.next_stream().filter(|(at, _)| *at <= Instant::now());
        let Some((_, target)) = due else { return };
        self.streams_opened += 1;
        raftsman_log::debug!(?target, "opening a session");
        self.stream = Some(Stream::open(self.streams_opened, target, self.events.clone()));
        self.on(Event::Opened, effects);
    }

    fn reconnect_if_stalled(&mut self, now: Millis, effects: &mut Vec<Effect>) {
        let is_silent = self.session.stalls_at(self.received_at).is_some_and(|at| at <= now);
        let Some(stream) = self.stream.as_mut().filter(|_| is_silent) else { return };
        if stream.take_progress() {
            self.received_at = now;
        } else {
            self.link.report_broken(&stream.target);
            self.drop_stream("the cluster stopped acknowledging heartbeats", effects);
        }
    }

    /// Drops the current stream and schedules the next one after a backoff delay.
    fn drop_stream(&mut self, why: &str, effects: &mut Vec<Effect>) {
        if let Some(stream) = self.stream.take() {
            let is_new = self.failure.replace(why.into()).as_deref() != Some(why);
            if self.failure_log.allows() || is_new {
                raftsman_log::info!(target = ?stream.target, why, "session stream ended");
            }
            self.open_at = Instant::now() + self.backoff.next_delay();
            if stream.target.leads {
                self.relay_at = Instant::now() + RELAY_AFTER;
            }
            self.on(Event::StreamLost, effects);
        }
    }

    fn stream_events(
        &mut self,
        first: StreamEvent,
        inbox: &mut mpsc::Receiver<StreamEvent>,
        effects: &mut Vec<Effect>,
    ) {
        let waiting = std::iter::from_fn(|| inbox.try_recv().ok()).take(INBOX_MAX);
        for event in std::iter::once(first).chain(waiting) {
            self.stream_event(event, effects);
        }
    }

    fn stream_event(&mut self, event: StreamEvent, effects: &mut Vec<Effect>) {
        let current = self.stream.as_ref().map(|stream| stream.number);
        match event {
            StreamEvent::Received(number, message) if Some(number) == current => {
                let is_welcome = matches!(message, pb::session_response::Message::Welcome(_));
                if let Some(stream) = &mut self.stream {
                    stream.on_received(&message);
                }
                if let pb::session_response::Message::CompletedAck(ack) = &message {
                    for answer in
                        ack.answers.iter().filter(|it| it.outcome() == pb::CompletedOutcome::Accepted)
                    {
                        self.pool.on_accepted(ExecutionId::from_u64(answer.execution));
                    }
                }
                self.received_at = self.now();
                self.session.on(Event::Received(message), self.received_at, effects);
                // The session rejects a welcome from a lower term, and the next stream would get the same one.
                if is_welcome && self.session.is_attached() && !self.session.fails_to_deliver() {
                    self.backoff.reset();
                    self.failure = None;
                }
            }
            StreamEvent::LeaseRenewed(number, at) if Some(number) == current => {
                self.on(Event::LeaseRenewed(at), effects)
            }
            StreamEvent::Lost(number, status) if Some(number) == current => {
                let Some(stream) = &self.stream else { return };
                if stream.drop_at.is_some() {
                    self.drop_stream("the leader changed", effects);
                    self.open_at = Instant::now();
                    return;
                }
                let error = self.link.report_failure(&stream.target, status);
                self.drop_stream(&error.to_string(), effects);
                // Only an invalid hello or an incompatible version is permanent.
                if !error.is_foreign()
                    && matches!(error.reason, Reason::InvalidArgument | Reason::Unsupported)
                {
                    effects.push(Effect::GiveUp { reason: Some(error.reason), message: error.to_string() });
                }
            }
            // The event belongs to an earlier stream.
            StreamEvent::Received(..) | StreamEvent::LeaseRenewed(..) | StreamEvent::Lost(..) => {}
        }
    }

    /// Handles a change of the leader or connection. A new leader is contacted immediately, bypassing the
    /// backoff.
    fn on_view_change(&mut self, view: &mut watch::Receiver<ClusterView>, effects: &mut Vec<Effect>) {
        let ClusterView { target, leader } = view.borrow_and_update().clone();
        match (&self.leader, &leader) {
            (old, Some(new)) if old.as_ref() != Some(new) => self.hooks.available(new),
            (Some(_), None) => self.hooks.unavailable(),
            (_, Some(_)) | (None, None) => {}
        }
        let new_leader =
            leader.as_ref().map(|leader| leader.term) != self.leader.as_ref().map(|leader| leader.term);
        self.leader = leader;
        let Some(target) = target else { return };
        if let Some(stream) =
            self.stream.as_mut().filter(|stream| target.leads && !stream.target.is_same(&target))
        {
            if stream.term.zip(self.leader.as_ref()).is_some_and(|(term, leader)| term < leader.term) {
                self.drop_stream("the leader changed", effects);
            } else {
                // A follower may be relaying the stream to the new leader, which pushes an at-most-once job only once.
                stream.drop_at.get_or_insert(Instant::now() + MOVE_TIMEOUT);
            }
        }
        if new_leader {
            self.open_at = Instant::now();
        }
    }

    fn on_finished(&mut self, ended: &mut Vec<EndedExecution>, effects: &mut Vec<Effect>) {
        if ended.is_empty() {
            return;
        }
        failpoint("tracker::ended");
        self.collect_output(effects);
        for end in ended.drain(..) {
            let lines = self.pool.remove(end.execution);
            self.on(Event::Ended(end, lines), effects);
        }
    }

    fn collect_output(&mut self, effects: &mut Vec<Effect>) {
        let output = self.journal.fetch();
        for (execution, lines) in output.lines {
            self.on(Event::Lines(execution, lines), effects);
        }
        if !output.progress.is_empty() {
            self.on(Event::Progress(output.progress), effects);
        }
    }

    fn sync_if_due(&mut self) {
        if !self.syncs.is_due(Instant::now(), |number| self.store.get(number).is_some()) {
            return;
        }
        if let Some(file) = self.store.unsynced() {
            tokio::task::spawn_blocking(move || {
                if let Err(error) = file.sync_data() {
                    raftsman_log::error!(%error, "failed to sync the FailStore; results may be lost if the host crashes");
                }
            });
        }
    }

    fn on_request(&mut self, order: ControlRequest, effects: &mut Vec<Effect>) {
        match order {
            ControlRequest::SetConcurrency(slots) => {
                raftsman_log::info!(slots, "concurrency changed");
                self.on(Event::Concurrency(slots), effects);
            }
            ControlRequest::Terminate { id, reason, reply } => {
                let matched = self.session.terminate(&id, &reason, self.now(), effects);
                raftsman_log::info!(which = id, reason, meant = matched, "termination requested");
                // The requester may have stopped waiting. The termination takes effect regardless.
                let _ = reply.send(matched);
            }
            ControlRequest::GetState(reply) => drop(reply.send(self.session.state(self.now()))),
            ControlRequest::IsHealthy(reply) => {
                // The probe may have stopped waiting.
                let _ = reply
                    .send(self.session.is_attached() && self.session.why_not_ready(self.now()).is_none());
            }
            ControlRequest::WhyNotReady(reply) => {
                let with_cause = |problem| match &self.failure {
                    Some(failure) => format!("{problem}; last error: {failure}"),
                    None => problem,
                };
                drop(reply.send(self.session.why_not_ready(self.now()).map(with_cause)));
            }
        }
    }

    fn check_host_load(&mut self, gate: Option<&mut (ResourceGate, HostSampler)>, effects: &mut Vec<Effect>) {
        let Some((gate, sample_host)) = gate else { return };
        match gate.observe(&sample_host()) {
            Some(GateChange::Close(why)) => {
                raftsman_log::warn!(
                    why,
                    "paused: host resource usage is above the threshold; not accepting new jobs"
                );
                self.on(Event::Pause(Some(why)), effects);
            }
            Some(GateChange::Open) => {
                raftsman_log::info!("resumed: host resource usage is back below the threshold");
                self.on(Event::Pause(None), effects);
            }
            None => {}
        }
    }

    async fn close(mut self) {
        if let Some(stream) = self.stream.take() {
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, stream.close()).await;
        }
        if let Err(error) = self.store.sync() {
            raftsman_log::error!(%error, "failed to sync the FailStore; results may be lost if the host crashes");
        }
    }
}

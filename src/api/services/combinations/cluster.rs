//! A backend for the real handlers: one state machine with virtual time, whose next commit can be disturbed.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use raftsman_domain::{JobId, Millis, RunId, Timestamp};
use raftsman_jobtracker::Committed;
use raftsman_protocol::{Reason, RpcError};
use raftsman_state_machine::fixture::Fixture;
use raftsman_state_machine::schema::command::SetLimits;
use raftsman_state_machine::schema::limits::Limits;
use raftsman_state_machine::schema::row::LoggedOperation;
use raftsman_state_machine::{
    BaseError, Command, Envelope, JobState, LogEvent, Order, Reply, RunView, StateMachine, Tables,
};
use tonic::Status;

use super::requests::{Mode, Request, Response};
use crate::common::backend::{Backend, ReadCost, SnapshotReader};

pub(super) const MINUTE: Millis = Millis::from_secs(60);
pub(super) const HOUR: Millis = Millis::from_secs(3600);

/// Returns a full hour. A case starts half an hour before hour 2.
pub(super) const fn hour(number: u64) -> Timestamp {
    Timestamp::from_millis(number * HOUR.get())
}

pub(super) enum Disturbance {
    /// The command commits, but the leader changes before it responds.
    LeaderChange,
    /// Another request commits between the handler's read and its commit.
    Rival(Box<Request>),
}

pub(super) struct Cluster {
    pub(super) fixture: Mutex<Fixture>,
    pub(super) disturbance: Mutex<Option<Disturbance>>,
    pub(super) rival_response: Mutex<Option<Response>>,
}

impl Cluster {
    pub(super) fn new(level: u32) -> Cluster {
        let mut fixture = Fixture::at_level(level).checked_at_the_end();
        fixture.now = hour(2) - Millis::from_secs(1800);
        let limits = Limits { finished_kept: MINUTE, ..Limits::default() };
        let reply = fixture.run(Command::SetLimits(SetLimits { limits, expected: None }));
        assert!(!matches!(reply, Reply::Rejected(_)), "{reply:?}");
        Cluster {
            fixture: Mutex::new(fixture),
            disturbance: Mutex::default(),
            rival_response: Mutex::default(),
        }
    }

    /// Applies one entry, which takes a millisecond.
    pub(super) fn apply(&self, commands: Vec<impl Into<Envelope>>) -> Vec<Reply> {
        let mut fixture = self.fixture.lock();
        let replies = fixture.entry(commands);
        fixture.now = fixture.now + Millis::new(1);
        replies
    }

    pub(super) fn wait_until(&self, time: Timestamp) {
        self.fixture.lock().now = time;
        self.apply(vec![Command::Tick]);
    }

    pub(super) fn wait_for_next_hour(&self) {
        self.wait_until(hour(self.now().as_millis() / HOUR.get() + 1));
    }

    /// Lets retention remove the finished runs. Dead runs are retained for longer.
    pub(super) fn expire(&self) {
        self.wait_until(self.now() + MINUTE + MINUTE);
        self.apply(vec![Command::Expire; 2]);
    }

    /// Runs `experiment` on a copy of the state, and then returns to the present.
    pub(super) fn on_a_copy<T>(&self, experiment: impl FnOnce() -> T) -> T {
        let mut fixture = self.fixture.lock();
        // The meta row is only flushed together with another row.
        fixture.machine.put_raft_meta(0, Bytes::new());
        fixture.flush();
        let copy = StateMachine::open(Arc::clone(&fixture.base) as _).unwrap();
        let (machine, now, entries) =
            (std::mem::replace(&mut fixture.machine, copy), fixture.now, fixture.log.len());
        drop(fixture);
        let result = experiment();
        let mut fixture = self.fixture.lock();
        fixture.machine = machine;
        fixture.now = now;
        fixture.log.truncate(entries);
        result
    }

    pub(super) fn query<T>(&self, read: impl FnOnce(&Tables) -> Result<T, BaseError>) -> T {
        read(self.fixture.lock().machine.tables()).unwrap()
    }

    /// Returns a value that every write changes.
    pub(super) fn version(&self) -> (u64, u64) {
        let fixture = self.fixture.lock();
        (fixture.machine.applied_index(), fixture.machine.digest())
    }

    /// Returns the retained runs of a job, newest first.
    pub(super) fn runs(&self, job: JobId) -> Vec<RunView> {
        self.query(|tables| tables.runs(job, Order::Newest, None, 100)).rows
    }

    pub(super) fn is_active(&self, job: JobId) -> bool {
        self.query(|tables| tables.job_view(job)).is_some_and(|job| !matches!(job.state, JobState::Ended(_)))
    }

    pub(super) fn has_work(&self) -> bool {
        let now = self.now();
        self.query(|tables| {
            let mut counts = tables.indexes().groups().into_iter().map(|group| tables.indexes().group(group));
            Ok(counts.any(|it| it.waiting + it.ready + it.executing + it.suspended > 0)
                || tables.indexes().next_due().is_some_and(|due| due <= now))
        })
    }

    /// Returns the retries in a job's log, each as the original run and the new one.
    pub(super) fn retries(&self, job: JobId) -> Vec<(RunId, RunId)> {
        let lines = self.runs(job).into_iter().flat_map(|run| self.query(|tables| tables.run_log(run.id)));
        Vec::from_iter(lines.filter_map(|line| match line.event {
            LogEvent::Operation(LoggedOperation::Retried(new), _) => Some((line.run, new)),
            _ => None,
        }))
    }
}

impl Backend for Cluster {
    fn now(&self) -> Timestamp {
        self.fixture.lock().now
    }

    fn term(&self) -> u64 {
        1
    }

    fn is_leader(&self) -> bool {
        true
    }

    fn is_being_created(&self) -> bool {
        false
    }

    fn lock(&self, _: ReadCost, read: &mut dyn FnMut(&StateMachine)) {
        read(&self.fixture.lock().machine);
    }

    fn snapshot<'a>(&'a self, read: SnapshotReader<'a>) -> BoxFuture<'a, ()> {
        read(self.fixture.lock().machine.tables());
        Box::pin(ready(()))
    }

    fn catch_up(&self, _: Option<u64>) -> BoxFuture<'_, Result<(), Status>> {
        Box::pin(ready(Ok(())))
    }

    fn commit(&self, command: Envelope) -> BoxFuture<'_, Result<Committed, Status>> {
        let disturbance = self.disturbance.lock().take();
        Box::pin(async move {
            if let Some(Disturbance::Rival(request)) = &disturbance {
                let response = request.send(self, Mode::Real).await;
                *self.rival_response.lock() = Some(response);
            }
            let reply = self.apply(vec![command]).remove(0);
            if let Some(Disturbance::LeaderChange) = disturbance {
                self.fixture.lock().reopen();
                let lost = RpcError::unknown(Reason::OutcomeUnknown, "the leader has changed");
                return Err(lost.retry_after(Duration::ZERO).into());
            }
            let replayed = matches!(reply, Reply::Duplicate(_));
            Ok(Committed {
                index: self.version().0,
                term: self.term(),
                replayed,
                reply: reply.original().clone(),
            })
        })
    }
}

//! A scripted TaskTracker in each node group, which records the side effects of its executions.

use std::fmt;

use raftsman_domain::{Action, Millis, Outcome, RunId, SessionId, Timestamp};
use raftsman_state_machine::schema::checkpoint::{CheckpointOperation, WriteCheckpoint};
use raftsman_state_machine::schema::command::{
    Complete, Completion, Dispatch, OfflineReason, Reclaim, ReclaimReason, TrackerOffline, TrackerOnline,
};
use raftsman_state_machine::schema::reply::Push;
use raftsman_state_machine::{Command, ReadRows, Reply};

use super::cluster::Cluster;
use super::definition::{BACKOFF, Definition, FAN_OUT, NODE_GROUPS};
use crate::common::backend::Backend as _;

const SLOTS: u32 = 16;
/// Work that needs more rounds than this never ends.
const ROUNDS_MAX: usize = 200;

/// Something that should happen only once.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Work {
    /// `None` for a one-shot job.
    pub(super) time: Option<Timestamp>,
    /// The path of the step under its original name. Empty for a plain job.
    pub(super) step: String,
    pub(super) shard: u32,
    /// Whether this is the first part of an execution, which a checkpoint protects.
    pub(super) is_checkpoint: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    Success,
    Failure,
    /// The worker has done the work, but dies before it reports.
    Loss,
    Snooze,
    /// The cluster has stopped the execution before it did the work.
    Interruption,
}

/// One attempt at a piece of work.
#[derive(Clone)]
pub(super) struct Entry {
    pub(super) work: Work,
    pub(super) ending: Ending,
    pub(super) root: RunId,
    pub(super) input: u64,
    /// The version of a corrected step.
    pub(super) version: Option<u64>,
    pub(super) secret: u64,
    pub(super) node_group: usize,
    /// The input of the earlier execution whose checkpoint this one has found.
    pub(super) resumed_input: Option<u64>,
}

#[derive(Clone)]
pub(super) struct Worker {
    is_periodic: bool,
    sessions: Vec<SessionId>,
    executions: Vec<(Push, Entry)>,
    /// The entries that the ledger has not taken yet.
    pub(super) entries: Vec<Entry>,
}

impl Worker {
    pub(super) fn new(cluster: &Cluster, job: &Definition) -> Worker {
        let (is_periodic, sessions) = (job.hours.is_some(), connect(cluster));
        Worker { is_periodic, sessions, executions: Vec::new(), entries: Vec::new() }
    }

    pub(super) fn is_busy(&self) -> bool {
        !self.executions.is_empty()
    }

    pub(super) fn start(&mut self, cluster: &Cluster) {
        for (node_group, session) in self.sessions.clone().into_iter().enumerate() {
            let name = NODE_GROUPS[node_group].parse().unwrap();
            if cluster.query(|tables| Ok(tables.indexes().group(&name).ready)) == 0 {
                continue;
            }
            let reply = cluster
                .apply(vec![Command::Dispatch(Dispatch { session, runs_max: SLOTS, only: None })])
                .remove(0);
            let Reply::Dispatched(dispatched) = reply else { panic!("{reply:?}") };
            for push in dispatched.pushes {
                let mut entry = self.entry(&push, node_group);
                if push.spec.kind.as_str() == "resumable" {
                    self.do_first_part(cluster, &push, &mut entry);
                }
                self.executions.push((push, entry));
            }
        }
    }

    /// Ends the oldest execution. A loss ends all of them.
    pub(super) fn end(&mut self, cluster: &Cluster, ending: Ending) {
        self.start(cluster);
        if ending == Ending::Loss {
            self.entries.extend(self.executions.drain(..).map(|(_, entry)| Entry { ending, ..entry }));
            self.sessions = connect(cluster);
        } else if self.is_busy() {
            let (push, entry) = self.executions.remove(0);
            self.complete(cluster, &push, Entry { ending, ..entry });
        }
    }

    /// Loses contact with the cluster for too long, and returns with or without the executions.
    pub(super) fn outlast_silence(&mut self, cluster: &Cluster, still_runs: bool) {
        self.start(cluster);
        let executions = Vec::from_iter(self.executions.drain(..).map(|(push, _)| push.execution));
        let (node_group, identity) = (NODE_GROUPS[0].parse().unwrap(), "worker".parse().unwrap());
        let row = cluster.query(|tables| tables.tracker(&node_group, &identity)).unwrap();
        let mut online = TrackerOnline {
            node_group,
            identity,
            incarnation: row.incarnation,
            capacity: SLOTS,
            kinds: Vec::new(),
            held_executions: if still_runs { executions.clone() } else { Vec::new() },
            extension: Default::default(),
            labels: None,
        };
        online.extension.traits.continues_at_most_once = true;
        cluster.apply(vec![
            Command::TrackerOnline(online.clone()),
            Command::TrackerOffline(TrackerOffline { session: row.session, reason: OfflineReason::Silent }),
            Command::Reclaim(Reclaim { executions, reason: ReclaimReason::TrackerSilent }),
            Command::TrackerOnline(online),
        ]);
    }

    /// Works until nothing is due before the next hour. The execution at the position `failing` fails in all attempts.
    pub(super) fn drain(&mut self, cluster: &Cluster, failing: Option<usize>) {
        let (mut position, mut failing_run) = (0, None);
        for _ in 0..ROUNDS_MAX {
            self.start(cluster);
            if !self.is_busy() {
                let soon = cluster.now() + Millis::new(2 * BACKOFF.get());
                if cluster.query(|tables| Ok(tables.indexes().next_due())).is_none_or(|due| due > soon) {
                    return;
                }
                cluster.wait_until(soon);
            }
            for (push, entry) in std::mem::take(&mut self.executions) {
                failing_run = failing_run.or((failing == Some(position)).then_some(push.run));
                position += 1;
                let ending = if failing_run == Some(push.run) { Ending::Failure } else { Ending::Success };
                self.complete(cluster, &push, Entry { ending, ..entry });
            }
        }
        panic!("the work never ends: {:?}", self.entries.last());
    }

    fn entry(&self, push: &Push, node_group: usize) -> Entry {
        let (step, parent) =
            (String::from_utf8(push.spec.payload.to_vec()).unwrap(), push.spec.extension.parent.as_ref());
        let shard = parent.filter(|_| step.starts_with(FAN_OUT)).map_or(0, |parent| parent.index);
        Entry {
            work: Work { time: self.is_periodic.then_some(push.planned), step, shard, is_checkpoint: false },
            ending: Ending::Success,
            root: parent.map_or(push.run, |parent| parent.root),
            input: push.spec.params["input"].parse().unwrap(),
            version: push.spec.params.get("version").map(|version| version.parse().unwrap()),
            secret: push.spec.secret_params.reveal()["secret"].parse().unwrap(),
            node_group,
            resumed_input: None,
        }
    }

    /// Acts like `once` in an SDK. The first value of a checkpoint is final, so the reply shows whether it existed.
    fn do_first_part(&mut self, cluster: &Cluster, push: &Push, entry: &mut Entry) {
        let value = format!("{} {}", entry.input, push.execution.as_u64());
        let reply = write(cluster, push, "charge", CheckpointOperation::Result(value.clone().into()));
        let Reply::Checkpointed(reply) = reply else { panic!("{reply:?}") };
        let stored =
            reply.checkpoint.map_or(value.clone(), |row| String::from_utf8(row.value.to_vec()).unwrap());
        if stored == value {
            self.entries
                .push(Entry { work: Work { is_checkpoint: true, ..entry.work.clone() }, ..entry.clone() });
        } else {
            entry.resumed_input = stored.split(' ').next().map(|input| input.parse().unwrap());
        }
    }

    fn complete(&mut self, cluster: &Cluster, push: &Push, mut entry: Entry) {
        if cluster.query(|tables| tables.active_run(push.run)).is_none_or(|run| run.stop.is_some()) {
            entry.ending = Ending::Interruption;
        }
        if entry.ending == Ending::Snooze {
            write(cluster, push, "", CheckpointOperation::Snooze(BACKOFF));
        }
        let action = match entry.ending {
            Ending::Success => Action::ExecuteSuccess,
            Ending::Failure | Ending::Snooze => Action::ExecuteLater,
            Ending::Loss | Ending::Interruption => Action::ExecuteException,
        };
        let outcome = Outcome { action, result: Default::default(), error: String::new(), retry_after: None };
        let results = vec![Completion {
            execution: push.execution,
            run: push.run,
            outcome,
            resent: false,
            extension: Default::default(),
        }];
        cluster.apply(vec![Command::Complete(Complete { results })]);
        self.entries.push(entry);
    }
}

/// Starts the TaskTrackers. The executions of their predecessors are lost.
fn connect(cluster: &Cluster) -> Vec<SessionId> {
    let commands = NODE_GROUPS.map(|group| {
        Command::TrackerOnline(TrackerOnline {
            node_group: group.parse().unwrap(),
            identity: "worker".parse().unwrap(),
            incarnation: cluster.version().0,
            capacity: SLOTS,
            kinds: Vec::new(),
            held_executions: Vec::new(),
            extension: Default::default(),
            labels: None,
        })
    });
    let session = |reply| if let Reply::Online(session) = reply { session } else { panic!("{reply:?}") };
    cluster.apply(commands.into()).into_iter().map(session).collect()
}

fn write(cluster: &Cluster, push: &Push, name: &str, operation: CheckpointOperation) -> Reply {
    let write = WriteCheckpoint { execution: push.execution, name: name.into(), operation, progress: None };
    cluster.apply(vec![Command::Checkpoint(write)]).remove(0)
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Entry { work: Work { time, step, shard, is_checkpoint }, ending, root, input, .. } = self;
        let part = if *is_checkpoint { " checkpoint" } else { "" };
        write!(f, "{root} {step}#{shard}{part} v{input}")?;
        time.iter().try_for_each(|time| write!(f, " @{}s", time.as_millis() / 1000))?;
        write!(f, " {ending:?}")
    }
}

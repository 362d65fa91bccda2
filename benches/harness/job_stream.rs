//! Generates the commands that a client session and a TaskTracker send to a state machine. Each batch of jobs
//! is submitted and dispatched in one entry and completed in a later one, while a fixed number of other jobs
//! are running. The payloads are 200 incompressible bytes.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use raftsman::domain::{
    Action, ClientId, ExecutionId, Identity, JobSpec, Kind, NodeGroup, Outcome, RunId, SessionId, TaskId,
};
use raftsman::state_machine::schema::command::{
    ClientOpen, Complete, Completion, Dispatch, Fingerprint, RequestKey, Submit, TrackerOnline,
};
use raftsman::state_machine::{Command, Reply};

/// The TaskTracker takes whatever comes.
const CAPACITY: u32 = 100_000_000;
/// Eight bytes each.
const PAYLOAD_WORDS: u64 = 25;

/// The state of the generator between batches.
#[derive(Debug)]
pub(crate) struct JobStream {
    batch: usize,
    executing: usize,
    client: ClientId,
    session: SessionId,
    batches: u64,
    has_random_ids: bool,
    running: VecDeque<ExecutionId>,
}

impl JobStream {
    /// Opens the sessions, one command after the other.
    pub(crate) fn open(batch: usize, executing: usize, mut apply: impl FnMut(Command) -> Reply) -> JobStream {
        let identity = Identity::new("w1").expect("a name");
        let client = match apply(Command::ClientOpen(ClientOpen { identity: identity.clone() })) {
            Reply::ClientOpened(client) => client,
            other => panic!("{other:?}"),
        };
        let online = TrackerOnline {
            node_group: group(),
            identity,
            incarnation: 1,
            capacity: CAPACITY,
            kinds: Vec::new(),
            held_executions: Vec::new(),
        };
        let session = match apply(Command::TrackerOnline(online)) {
            Reply::Online(session) => session,
            other => panic!("{other:?}"),
        };
        JobStream {
            batch,
            executing,
            client,
            session,
            batches: 0,
            has_random_ids: false,
            running: VecDeque::new(),
        }
    }

    /// Task ids in no order, as UUIDs are.
    #[allow(dead_code, reason = "one of two benchmarks has them")]
    pub(crate) fn with_random_ids(self, has_random_ids: bool) -> JobStream {
        JobStream { has_random_ids, ..self }
    }

    /// The next batch is submitted, and as many runs are dispatched.
    pub(crate) fn start(&mut self) -> Vec<Command> {
        let first = self.batches * self.batch as u64;
        let numbers = first..first + self.batch as u64;
        let numbers = numbers.map(|number| if self.has_random_ids { scattered(number) } else { number });
        let submit = self.submit(numbers.map(|number| job(group(), number)).collect());
        let runs_max = u32::try_from(self.batch).expect("a batch");
        vec![submit, Command::Dispatch(Dispatch { session: self.session, runs_max })]
    }

    fn submit(&mut self, jobs: Vec<Arc<JobSpec>>) -> Command {
        self.batches += 1;
        let request = RequestKey::Session {
            client: self.client,
            sequence: self.batches,
            fingerprint: Fingerprint::default(),
        };
        Command::Submit(Submit { request, jobs, rejected: Vec::new() })
    }

    /// A job for a node group of its own, where nobody takes it.
    #[allow(dead_code, reason = "one of two benchmarks has other node groups")]
    pub(crate) fn elsewhere(&mut self, number: usize) -> Command {
        let group = NodeGroup::new(format!("other-{number}")).expect("a name");
        self.submit(vec![job(group, 0)])
    }

    /// What became of [`JobStream::start`].
    pub(crate) fn started(&mut self, replies: &[Reply]) {
        let Some(Reply::Dispatched(dispatched)) = replies.last() else { panic!("{replies:?}") };
        self.running.extend(dispatched.pushes.iter().map(|push| push.execution));
    }

    /// The results of the oldest batch, once enough others execute.
    pub(crate) fn end(&mut self) -> Option<Vec<Command>> {
        if self.running.len() <= self.executing {
            return None;
        }
        let results = self.running.drain(..self.batch).map(completion).collect();
        Some(vec![Command::Complete(Complete { results })])
    }
}

fn group() -> NodeGroup {
    NodeGroup::new("bench").expect("a name")
}

/// Another number for each, in no order.
fn scattered(number: u64) -> u64 {
    number.wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// Task ids sort as their numbers, like the SDK's own.
fn job(group: NodeGroup, number: u64) -> Arc<JobSpec> {
    let (task, kind) = (TaskId::new(format!("{number:016x}")), Kind::new("noop"));
    let mut spec = JobSpec::new(group, task.expect("a name"), kind.expect("a name"));
    let words = (1..=PAYLOAD_WORDS).map(|word| number.wrapping_mul(PAYLOAD_WORDS).wrapping_add(word));
    spec.payload = words.flat_map(|word| scattered(word).to_le_bytes()).collect();
    Arc::new(spec)
}

fn completion(execution: ExecutionId) -> Completion {
    let outcome = Outcome {
        action: Action::ExecuteSuccess,
        result: Bytes::new(),
        error: String::new(),
        retry_after: None,
    };
    Completion { execution, run: RunId::default(), outcome, resent: false }
}

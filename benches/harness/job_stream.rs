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

/// The TaskTracker's capacity, which is high enough never to limit a dispatch.
const CAPACITY: u32 = 100_000_000;
/// The payload size, in words of eight bytes.
const PAYLOAD_WORDS: u64 = 25;

/// The state of the generator between batches.
#[derive(Debug)]
pub struct JobStream {
    batch: usize,
    executing: usize,
    client: ClientId,
    session: SessionId,
    batches: u64,
    has_random_ids: bool,
    running: VecDeque<ExecutionId>,
}

impl JobStream {
    /// Opens a client session and a TaskTracker session by passing their commands to `apply`.
    pub fn open(batch: usize, executing: usize, mut apply: impl FnMut(Command) -> Reply) -> JobStream {
        let identity = Identity::new("w1").expect("the name is valid");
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
            extension: Default::default(),
            labels: None,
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

    /// Chooses between ascending task ids and ids in random order, like UUIDs.
    pub fn with_random_ids(self, has_random_ids: bool) -> JobStream {
        JobStream { has_random_ids, ..self }
    }

    /// Returns the commands that submit the next batch and dispatch the same number of runs.
    pub fn start(&mut self) -> Vec<Command> {
        let first = self.batches * self.batch as u64;
        let numbers = first..first + self.batch as u64;
        let numbers = numbers.map(|number| if self.has_random_ids { scattered(number) } else { number });
        let submit = self.submit(numbers.map(|number| job(group(), number)).collect());
        let runs_max = u32::try_from(self.batch).expect("the batch size fits in a u32");
        vec![submit, Command::Dispatch(Dispatch { session: self.session, runs_max, only: None })]
    }

    fn submit(&mut self, jobs: Vec<Arc<JobSpec>>) -> Command {
        self.batches += 1;
        let request = RequestKey::Session {
            client: self.client,
            sequence: self.batches,
            fingerprint: Fingerprint::default(),
        };
        Command::Submit(Submit::new(request, jobs))
    }

    /// Records the executions that the commands of [`JobStream::start`] dispatched.
    pub fn started(&mut self, replies: &[Reply]) {
        let Some(Reply::Dispatched(dispatched)) = replies.last() else { panic!("{replies:?}") };
        self.running.extend(dispatched.pushes.iter().map(|push| push.execution));
    }

    /// Returns the command that completes the oldest batch, or `None` while too few jobs are running.
    pub fn end(&mut self) -> Option<Vec<Command>> {
        if self.running.len() <= self.executing {
            return None;
        }
        let results = self.running.drain(..self.batch).map(completion).collect();
        Some(vec![Command::Complete(Complete { results })])
    }
}

fn group() -> NodeGroup {
    NodeGroup::new("bench").expect("the name is valid")
}

/// Maps each number to a distinct pseudorandom number (Fibonacci hashing).
fn scattered(number: u64) -> u64 {
    number.wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// Builds a job whose task id sorts by `number`, like the ids that the SDK generates.
fn job(group: NodeGroup, number: u64) -> Arc<JobSpec> {
    let (task, kind) = (TaskId::new(format!("{number:016x}")), Kind::new("noop"));
    let mut spec = JobSpec::new(group, task.expect("the name is valid"), kind.expect("the name is valid"));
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
    Completion { execution, run: RunId::default(), outcome, resent: false, extension: Default::default() }
}

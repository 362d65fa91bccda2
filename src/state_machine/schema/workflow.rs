//! The stored state of workflows, from feature level 9 on.
//!
//! All rows of a root run and its descendants form a *tree* and share one key prefix. A retry takes over the tree, so
//! the rows are keyed by ids that do not change from one run to the next.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::extension::{Extension as _, extension};
use raftsman_domain::{ExecutionId, Item, JobId, Position, RunId, StepName, Timestamp, Workflow};
use serde::{Deserialize, Serialize};

use super::row::{ActiveRun, ActiveState, FinalState};

/// Identifies the rows of one root run and its retries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TreeId(pub Position);

/// Identifies the root workflow of a tree, or one that is nested in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct WorkflowId {
    pub tree: TreeId,
    /// For returned steps, it is the id of the execution that returned them.
    pub node: Position,
}

/// The key of a row within its tree. The variants are in the order of their encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TreePart {
    /// The bytes that count towards the tree's limit. The row exists only while they are not 0.
    Bytes,
    /// The progress of the workflow with this node.
    Workflow(Position),
    /// The steps of the workflow with this node, as they were when its current run started.
    Definition(Position),
    /// A child, by node, [`StepRow::slot`] and index.
    Child(Position, u32, u32),
    /// An item, by [`ItemBatch::id`] and number.
    Item(Position, u32),
    /// The counters of the store with this node. This variant and the following ones exist from feature level 16 on.
    Store(Position),
    /// A checkpoint, by the node of its store and the hash of its name.
    Checkpoint(Position, u64),
    /// An unread signal, by the node of its store, the hash of its name and its number.
    Signal(Position, u32, u32),
    /// A child that waits for a signal, by the hash of the signal's name.
    Receiver(u64, JobId),
}

/// The state of a run that waits for its children.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ParentState {
    pub since: Timestamp,
    /// When the workflow times out. It is cleared once that has happened.
    pub deadline: Option<Timestamp>,
    /// Set while the advance pass has work to do for this run. Runs are served in the order of this position.
    pub queued: Option<Position>,
    /// Set while a cancel, suspend or resume has yet to reach the children after this run id.
    pub propagate_after: Option<RunId>,
}

/// The progress of a workflow.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WorkflowRow {
    /// The run that is working on the steps, or that did so last.
    pub run: RunId,
    /// When that run started its steps.
    pub started: Timestamp,
    /// One entry for each step of the definition, in the same order.
    pub steps: Vec<StepRow>,
    pub next_slot: u32,
    pub halt: Option<Halt>,
    /// Set if an execution returned the steps. It holds the items of that execution.
    pub returned: Option<ItemBatch>,
    #[serde(skip)]
    pub extension: WorkflowExtension,
}

extension! {
    /// Fields of a [`WorkflowRow`] from feature level 13 on.
    pub struct WorkflowExtension {
        /// The cursors of the steps that are counting their items, or reading them from nested steps, by slot.
        [tag 1, level 13] item_cursors: BTreeMap<u32, ItemCursor> = BTreeMap::new(),
        /// The findings of the steps that are counting their items, by slot.
        [tag 2, level 13] item_findings: BTreeMap<u32, Vec<ItemFindings>> = BTreeMap::new(),
        /// The slots of kept steps whose children stem from another fan-out than the definition now describes.
        [tag 3, level 13] outdated_slots: Vec<u32> = Vec::new(),
        /// For the approvals that a retry skipped, by slot: who requested that.
        [tag 4, level 15] skip_decisions: BTreeMap<u32, Decision> = BTreeMap::new(),
        /// For the steps whose descendants returned steps with approvers, by slot: the names that all those lists have.
        [tag 5, level 15] returned_approvers: BTreeMap<u32, Vec<String>> = BTreeMap::new(),
        /// The start deadline of a sharded or broadcast run, until its first child is dispatched.
        [tag 10, level 17] start_by: Option<Timestamp> = None,
        /// The steps that had done work when the revision of a retry removed them, oldest first.
        [tag 11, level 17] removed_steps: Vec<StepName> = Vec::new(),
        /// The slots of the groups that repeat their cleanup steps, because a retry runs new work before them.
        [tag 12, level 17] cleanup_slots: Vec<u32> = Vec::new(),
        /// What the current or last retry runs. Nested workflows take it from their parent.
        [tag 85, level 18] retry_scope: RetryScope = RetryScope::Failures,
    }
}

/// The work that a retry runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum RetryScope {
    /// The steps that have failed or are new, and the steps that followed them.
    #[default]
    Failures,
    /// The run has succeeded. Its tolerated failures run at any depth, and so do the steps that followed them.
    ToleratedFailures,
    /// The steps of a one-shot job were edited. Everything without a success runs at any depth, and only cleanup repeats.
    Edit,
}

/// Records on a finished run that a job file has edited its steps since it started, and that no retry has run them yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PendingEdit {
    pub since: Timestamp,
    /// Why the retry has not started by itself.
    pub reason: String,
    /// The top-level steps whose retry may repeat a success.
    pub doubtful_steps: Vec<StepName>,
    /// The top-level steps whose edit runs only if a retry reruns them.
    pub ignored_steps: Vec<StepName>,
}

/// A position in the depth-first traversal of a step's children and their descendants.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ItemCursor {
    /// The index of the step's next child.
    pub child: u32,
    /// The nested workflows that are being visited, from the outermost to the innermost.
    pub path: Vec<NestedCursor>,
    /// The items that are being read.
    pub batch: Option<ItemBatch>,
    /// The number of the next item in `batch` or, while the items are counted, their number so far.
    pub number: u32,
}

/// The next child to visit in a nested workflow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NestedCursor {
    pub node: Position,
    /// The position of the step in its definition.
    pub step: u32,
    pub child: u32,
}

/// What the count of items has found so far in one of the workflows of [`ItemCursor::path`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ItemFindings {
    pub has_items: bool,
    /// Whether a group in it has no items after the failure of an optional step.
    pub has_failure: bool,
}

/// Why the steps that run on success are cancelled or blocked.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Halt {
    /// This step failed, and the workflow stops on failure.
    Failure(StepName),
    Timeout,
    /// A restore skipped the work in flight. This stops all steps.
    Restore,
    /// The enclosing workflow has halted. From feature level 13 on.
    Parent,
    /// An operator terminated the run with its cleanup steps. From feature level 13 on.
    Requested,
}

/// The progress of one step.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StepRow {
    pub name: StepName,
    /// The key under which the children are stored. A step that starts again from nothing gets a new slot.
    pub slot: u32,
    pub state: StepState,
    /// Whether an operator asked to skip the step when its turn comes.
    pub skip: bool,
    /// Whether the results of the children are stored.
    pub keeps_results: bool,
    /// The number of children, once the step has started.
    pub total: Option<u32>,
    /// The index of the next child that the current run creates or, if it succeeded earlier, passes over.
    pub next: u32,
    /// The number of children that have a row. It exceeds `next` while a retry passes over them.
    pub created: u32,
    pub active: u32,
    /// The children that succeeded, in any run.
    pub succeeded: u32,
    /// The children that ended without success in the current run.
    pub failed: u32,
    /// The number of items that the successful children emitted.
    pub items: u32,
    /// The items that the children are created from, unless they come from another step.
    pub batch: Option<Position>,
    /// For items from another step: the index of that step's child, and the number of the next item of that child.
    pub source: (u32, u32),
    /// The step's share of the tree's bytes.
    pub bytes: u64,
    pub started: Option<Timestamp>,
    pub ended: Option<Timestamp>,
    /// The cause of the first failure in the current run, or the reason for [`StepState::ConditionUnmet`].
    pub error: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum StepState {
    Pending,
    Running,
    Succeeded,
    Failed,
    /// The step did not start, because a predecessor did not succeed or the workflow was stopped.
    Blocked,
    /// The step handles failures, and there was none.
    NotNeeded,
    /// An operator skipped the step.
    Skipped,
    /// The workflow was stopped while the step was running.
    Cancelled,
    /// The step's `only_if` did not hold, or that of a step whose result or items it needs.
    ConditionUnmet,
    /// The step failed, but it is optional.
    FailureIgnored,
}

/// A parent's own record of a child, which outlives the child's job.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ChildRow {
    pub job: JobId,
    /// The key of the item, or the TaskTracker of a broadcast.
    pub key: String,
    pub created: Timestamp,
    pub end: Option<ChildEnd>,
    #[serde(skip)]
    pub extension: ChildExtension,
}

extension! {
    /// Further fields of a [`ChildRow`].
    pub struct ChildExtension {
        /// Set once a child that needs an approval has been approved or rejected.
        [tag 1, level 15] decision: Option<Box<Decision>> = None,
        /// The node of the store of a child that has ended, which its successor in a retry takes over.
        [tag 2, level 16] store: Option<Position> = None,
    }
}

/// How a step ended in a run whose retry did not keep it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReplacedStep {
    pub row: StepRow,
    /// The only child, or the first that failed, with its index and without its result.
    pub child: Option<(u32, ChildRow)>,
    /// The decision about that child.
    pub decision: Option<Decision>,
}

/// Who decided an approval, when and why.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Decision {
    pub verdict: Verdict,
    /// The caller's name in the audit log, or empty if the caller was not authenticated.
    pub by: String,
    pub reason: String,
    pub at: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Verdict {
    Approved,
    Rejected,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ChildEnd {
    pub at: Timestamp,
    pub final_state: FinalState,
    /// Empty unless the step [keeps results](StepRow::keeps_results).
    pub result: Bytes,
    /// The start of the error message.
    pub error: String,
    /// The items that a successful child emitted.
    pub items: Option<ItemBatch>,
    /// The node of the child's own steps, which a retry resumes.
    pub node: Option<Position>,
}

/// The items of one execution, numbered from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ItemBatch {
    pub id: Position,
    pub count: u32,
}

/// Connects the active run of a child with its parent.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ChildLink {
    pub root: RunId,
    pub parent: RunId,
    pub workflow: WorkflowId,
    pub slot: u32,
    pub index: u32,
    /// 1 for a child of the root.
    pub depth: u32,
}

/// The items and steps that an execution has sent. They take effect only if the execution succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StagedOutput {
    pub execution: ExecutionId,
    pub tree: TreeId,
    pub items: u32,
    pub bytes: u64,
    /// Whether a definition is stored under the execution's id.
    pub has_steps: bool,
    /// Why a call was rejected. The output is then incomplete, so the execution cannot succeed.
    pub error: Option<String>,
}

/// Makes a manual retry continue the steps of an earlier run.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Resumption {
    /// The number of the run that owns the tree.
    pub from: u64,
    pub steps: StepChoices,
}

/// An operator's exceptions to the rule that a retry repeats exactly what did not succeed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StepChoices {
    pub rerun: Vec<StepName>,
    pub skip: Vec<StepName>,
}

/// Stages items and steps for a current execution. The command is idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Emit {
    pub execution: ExecutionId,
    /// The number of the first item.
    pub first: u32,
    pub items: Vec<Item>,
    pub steps: Option<Arc<Workflow>>,
}

impl PendingEdit {
    pub fn description(&self) -> String {
        format!("the edited steps have not run, because {}", self.reason)
    }

    /// The text with which `apply` and `diff` report the edit.
    pub fn warning(&self, job: JobId) -> String {
        format!("{}; see what to do with `raftsman job explain {job}`", self.description())
    }
}

impl StepState {
    pub fn has_ended(self) -> bool {
        !matches!(self, StepState::Pending | StepState::Running)
    }

    /// Whether successors that run on success may start.
    pub fn is_success(self) -> bool {
        matches!(
            self,
            StepState::Succeeded | StepState::Skipped | StepState::ConditionUnmet | StepState::FailureIgnored
        )
    }

    /// Whether successors that run on failure may start.
    pub fn is_failure(self) -> bool {
        matches!(self, StepState::Failed | StepState::Blocked | StepState::Cancelled)
    }
}

impl StepRow {
    /// Whether any child succeeded while the step did not store results.
    pub fn has_discarded_results(&self) -> bool {
        !self.keeps_results && self.succeeded > 0
    }

    pub fn pending(name: StepName, slot: u32) -> StepRow {
        StepRow {
            name,
            slot,
            state: StepState::Pending,
            skip: false,
            keeps_results: false,
            total: None,
            next: 0,
            created: 0,
            active: 0,
            succeeded: 0,
            failed: 0,
            items: 0,
            batch: None,
            source: (0, 0),
            bytes: 0,
            started: None,
            ended: None,
            error: String::new(),
        }
    }
}

impl WorkflowRow {
    pub fn first_failed_step(&self) -> Option<&StepRow> {
        self.steps.iter().filter(|step| step.state == StepState::Failed).min_by_key(|step| step.ended)
    }

    /// Returns the longest-running step that the workflow's timeout interrupted.
    pub fn timed_out_step(&self) -> Option<&StepRow> {
        let interrupted = self.steps.iter().filter(|step| step.state == StepState::Cancelled);
        interrupted.min_by_key(|step| step.started).filter(|_| self.halt == Some(Halt::Timeout))
    }

    pub fn step(&self, name: &StepName) -> Option<&StepRow> {
        self.steps.iter().find(|step| step.name == *name)
    }
}

/// Shows the extension only if it is used, so that it changes no golden file.
impl fmt::Debug for WorkflowRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let WorkflowRow { run, started, steps, next_slot, halt, returned, extension } = self;
        let mut shown = f.debug_struct("WorkflowRow");
        shown.field("run", run).field("started", started).field("steps", steps);
        shown.field("next_slot", next_slot).field("halt", halt).field("returned", returned);
        if !extension.is_empty() {
            shown.field("extension", extension);
        }
        shown.finish()
    }
}

/// Shows the extension only if it is used, so that it changes no golden file.
impl fmt::Debug for ChildRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ChildRow { job, key, created, end, extension } = self;
        let mut shown = f.debug_struct("ChildRow");
        shown.field("job", job).field("key", key).field("created", created).field("end", end);
        if !extension.is_empty() {
            shown.field("extension", extension);
        }
        shown.finish()
    }
}

impl ChildRow {
    pub fn has_succeeded(&self) -> bool {
        self.end.as_ref().is_some_and(|end| end.final_state == FinalState::Succeeded)
    }
}

impl ActiveRun {
    /// The error of a child whose approval has expired.
    pub const APPROVAL_EXPIRED: &str = "it was not approved before its deadline";

    /// Whether the run is a child that has been neither approved nor triggered. It is false below feature level 13.
    pub fn awaits_approval(&self) -> bool {
        self.extension.approve_by.is_some() && !self.despite_suspend
    }

    /// The last moment at which a pending approval can be granted.
    pub fn approval_deadline(&self) -> Option<Timestamp> {
        self.extension.approve_by.filter(|at| *at != Timestamp::MAX && self.awaits_approval())
    }

    /// The tree that the run belongs to before it has steps of its own.
    pub(crate) fn tree(&self) -> Option<TreeId> {
        self.extension
            .child
            .as_ref()
            .map(|link| link.workflow.tree)
            .or(self.extension.store.map(|id| id.tree))
    }

    /// Returns the state of a run that waits for its children.
    pub fn parent_state(&self) -> Option<&ParentState> {
        if let ActiveState::Parent(state) = &self.state { Some(state) } else { None }
    }

    /// Whether a TaskTracker is executing the run, or the run is waiting for its children.
    pub fn is_in_flight(&self) -> bool {
        matches!(self.state, ActiveState::Executing { .. } | ActiveState::Parent(_))
    }
}

//! Typed reads of single rows. The tables, a snapshot and a command in progress all offer the same ones.

use std::sync::Arc;

use raftsman_domain::{
    AlarmRule, AlarmSubject, AlarmTarget, CalendarName, ClientId, GateKey, GateName, Identity, Item, JobId,
    Labels, NodeGroup, Position, RequestId, RunId, TaskId, Timestamp, TokenId, Workflow,
};

use super::base_store::BaseError;
use crate::schema::alarm::{AlarmRow, SilenceRow};
use crate::schema::audit::AuditRow;
use crate::schema::calendar::CalendarRow;
use crate::schema::checkpoint::{StoreId, StoreRow};
use crate::schema::gate::{GateKeyRow, GateRow};
use crate::schema::job_set::SetMemberRow;
use crate::schema::key::Key;
use crate::schema::outbox::{OutboxRowId, OutboxRowState};
use crate::schema::pause::ClusterPause;
use crate::schema::revision::RevisionRow;
use crate::schema::row::{
    ActiveRun, ClientRow, FeedbackGroupRow, FeedbackRow, GroupRow, HistoryRow, Hold, JobLogRow, JobRow,
    KeptRow, OldSpecRow, PeriodicRow, RequestRow, Row, SessionReplyRow, TrackerRow,
};
use crate::schema::run_summary::RunSummaryRow;
use crate::schema::stats::GroupStats;
use crate::schema::target::{ReportsRow, TargetRow};
use crate::schema::token::TokenRow;
use crate::schema::workflow::{ChildRow, TreeId, TreePart, WorkflowId, WorkflowRow};

/// Defines a getter from its signature, its variant of [`Row`] and its key. A `*` takes the row out of its box.
macro_rules! getters {
    () => {};
    ($(#[$doc:meta])* $name:ident $arguments:tt -> $row:ty = *$variant:ident at $key:expr; $($rest:tt)*) => {
        getters!(@define $(#[$doc])* $name $arguments $row, $key, Row::$variant(row) => *row);
        getters!($($rest)*);
    };
    ($(#[$doc:meta])* $name:ident $arguments:tt -> $row:ty = $variant:ident at $key:expr; $($rest:tt)*) => {
        getters!(@define $(#[$doc])* $name $arguments $row, $key, Row::$variant(row) => row);
        getters!($($rest)*);
    };
    (@define $(#[$doc:meta])* $name:ident ($($argument:tt)*) $row:ty, $key:expr, $found:pat => $value:expr) => {
        $(#[$doc])*
        fn $name(&self, $($argument)*) -> Result<Option<$row>, BaseError> {
            let key = $key;
            match self.get(&key)? {
                Some($found) => Ok(Some($value)),
                Some(_) => Err(wrong_table(&key)),
                None => Ok(None),
            }
        }
    };
}

/// A source of rows. Every method fails only if the disk fails or holds corrupt data.
pub trait ReadRows {
    /// Returns the newest version of a row.
    ///
    /// # Errors
    /// Fails if the disk fails.
    fn get(&self, key: &Key) -> Result<Option<Row>, BaseError>;

    getters! {
        job(job: JobId) -> Arc<JobRow> = Job at Key::Job(job);
        old_spec(job: JobId, revision: u32) -> OldSpecRow = OldSpec at Key::OldSpec(job, revision);
        /// Returns the job that holds, or last held, this task key.
        find_job(group: &NodeGroup, task: &TaskId) -> JobId = TaskKey at Key::TaskKey(group.clone(), task.clone());
        active_run(run: RunId) -> Arc<ActiveRun> = Active at Key::Active(run);
        periodic(job: JobId) -> Arc<PeriodicRow> = Periodic at Key::Periodic(job);
        /// Returns the row of a run that has finished and is still retained.
        history_row(run: RunId) -> Arc<HistoryRow> = History at Key::History(run);
        kept_row(run: RunId) -> KeptRow = Kept at Key::Kept(run);
        tracker(group: &NodeGroup, identity: &Identity) -> Arc<TrackerRow> = Tracker at Key::Tracker(group.clone(), identity.clone());
        group_row(group: &NodeGroup) -> Box<GroupRow> = Group at Key::Group(group.clone());
        sampled(group: &NodeGroup) -> Box<GroupRow> = Sampled at Key::Sampled(group.clone());
        group_stats(minute: Timestamp, group: &NodeGroup) -> Box<GroupStats> = GroupStats at Key::GroupStats(minute, group.clone());
        client(client: ClientId) -> ClientRow = Client at Key::Client(client);
        session_reply(client: ClientId, sequence: u64) -> Box<SessionReplyRow> = SessionReply at Key::SessionReply(client, sequence);
        /// Returns the pause of this node group alone.
        own_pause(group: &NodeGroup) -> Hold = *Paused at Key::Paused(group.clone());
        cluster_pause(scope: ClusterPause) -> Hold = *Paused at Key::ClusterPause(scope);
        /// An approval, the hold of a restore and a suspension from before feature level 19 have no such details.
        suspension(job: JobId) -> Hold = *Paused at Key::Suspension(job);
        request(request: &RequestId) -> Box<RequestRow> = Request at Key::Request(request.clone());
        outbox_row(row: OutboxRowId) -> OutboxRowState = OutboxRow at Key::OutboxRow(row);
        alarm(rule: AlarmRule, subject: &AlarmSubject) -> Box<AlarmRow> = Alarm at Key::Alarm(rule, subject.clone());
        audit_row(number: u64) -> Box<AuditRow> = Audit at Key::Audit(number);
        token(id: &TokenId) -> Box<TokenRow> = Token at Key::Token(id.clone());
        silence(rule: AlarmRule, subject: Option<&AlarmSubject>) -> Box<SilenceRow> = Silence at Key::Silence(rule, subject.cloned());
        feedback_row(group: &NodeGroup, run: RunId) -> Arc<FeedbackRow> = Feedback at Key::Feedback(group.clone(), run);
        feedback_group_row(group: &NodeGroup) -> Box<FeedbackGroupRow> = FeedbackGroup at Key::FeedbackGroup(group.clone());
        /// Returns what a job set last applied under this task key.
        set_member(group: &NodeGroup, task: &TaskId) -> Box<SetMemberRow> = SetMember at Key::SetMember(group.clone(), task.clone());
        target(name: &AlarmTarget) -> Box<TargetRow> = Target at Key::Target(name.clone());
        /// Returns the reports that wait for a target.
        reports(name: &AlarmTarget) -> Arc<ReportsRow> = Reports at Key::Reports(name.clone());
        /// Returns the change that created this revision of the job, if it is retained.
        revision(job: JobId, revision: u32) -> Arc<RevisionRow> = Revision at Key::Revision(job, revision);
        run_summary(job: JobId) -> Arc<RunSummaryRow> = RunSummary at Key::RunSummary(job);
        gate(group: &NodeGroup, name: &GateName) -> Arc<GateRow> = Gate at Key::Gate(group.clone(), name.clone());
        gate_key(group: &NodeGroup, name: &GateName, key: &GateKey) -> Arc<GateKeyRow> = GateKey at Key::gate_key(group, name, key);
        calendar(name: &CalendarName) -> Arc<CalendarRow> = Calendar at Key::Calendar(name.clone());
        job_log_row(run: RunId, position: Position) -> Box<JobLogRow> = JobLog at Key::JobLog(run, position);
        tracker_labels(group: &NodeGroup, identity: &Identity) -> Arc<Labels> = TrackerLabels at Key::TrackerLabels(group.clone(), identity.clone());
        /// Returns the progress of a workflow.
        workflow(id: WorkflowId) -> Arc<WorkflowRow> = Workflow at Key::Tree(id.tree, TreePart::Workflow(id.node));
        definition(id: WorkflowId) -> Arc<Workflow> = Definition at Key::Tree(id.tree, TreePart::Definition(id.node));
        child(id: WorkflowId, slot: u32, index: u32) -> Arc<ChildRow> = Child at Key::Tree(id.tree, TreePart::Child(id.node, slot, index));
        item(tree: TreeId, batch: Position, number: u32) -> Arc<Item> = Item at Key::Tree(tree, TreePart::Item(batch, number));
        /// Returns the root workflow of the tree that this finished run owns.
        tree_owner(run: RunId) -> WorkflowId = TreeOwner at Key::TreeOwner(run);
        /// Returns the counters of a store of checkpoints and signals.
        store(id: StoreId) -> StoreRow = *Store at id.key();
    }
}

/// The error for a row that is stored under a key of a different table.
pub(super) fn wrong_table(key: &Key) -> BaseError {
    BaseError::Corrupt {
        key: format!("{key:?}"),
        problem: "the row belongs to a different table than its key".to_owned(),
    }
}

//! The keys of the tables. Encoded keys sort in the same order as the variants and fields of [`Key`], so that
//! scans of the disk and of the in-memory write buffers can be merged.
//!
//! An encoded key is one tag byte followed by big-endian numbers and zero-terminated names (names contain no
//! control characters). A tag never changes its meaning and is never reused.

use raftsman_domain::{
    AlarmRule, AlarmSubject, AlarmTarget, CalendarName, ClientId, GateKey, GateName, Identity, JobId,
    NodeGroup, Position, RequestId, RunId, TaskId, Timestamp, TokenId,
};

use super::gate::GateKeyId;
use super::outbox::OutboxRowId;
use super::pause::ClusterPause;
use super::workflow::{TreeId, TreePart};

/// The key of a row. Each variant is one table, and the variants are in the order of their tags.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Key {
    /// Opaque metadata that the Raft module stores with the tables.
    RaftMeta(u8),
    Meta,
    Job(JobId),
    /// The specification of an older job revision that an active run still uses.
    OldSpec(JobId, u32),
    TaskKey(NodeGroup, TaskId),
    Active(RunId),
    Periodic(JobId),
    History(RunId),
    /// The retention index: finished runs by end time. The run id is the first of the runs that one command
    /// finished. The maximum run number stands for the end of the job itself.
    Finished(NodeGroup, Timestamp, RunId),
    /// A job log line. The maximum run number stands for the job itself.
    JobLog(RunId, Position),
    Tracker(NodeGroup, Identity),
    Group(NodeGroup),
    Client(ClientId),
    SessionReply(ClientId, u64),
    Request(RequestId),
    RequestAge(Timestamp, RequestId),
    /// A tombstone for a deleted or purged job, kept while any of the job's rows remain.
    Deleted(JobId),
    /// Feedback, keyed by the JobClient group that receives it.
    Feedback(NodeGroup, RunId),
    FeedbackGroup(NodeGroup),
    /// The connection history of nodes, in log order.
    NodeEvent(Position),
    /// The retention index of the job log, keyed by the first line that one command wrote about a run.
    LogAge(Position, RunId),
    /// Statistics of a node group. The three statistics tables are keyed by minute first, so that old rows
    /// are easy to find.
    GroupStats(Timestamp, NodeGroup),
    TrackerStats(Timestamp, NodeGroup, Identity),
    /// Statistics of a JobTracker, keyed by minute and name.
    JobTrackerStats(Timestamp, Identity),
    Sampled(NodeGroup),
    /// A paused node group.
    Paused(NodeGroup),
    Alarm(AlarmRule, AlarmSubject),
    /// The silence of one subject, or of all subjects of the rule if `None`.
    Silence(AlarmRule, Option<AlarmSubject>),
    Token(TokenId),
    /// An audit record. Records are numbered consecutively from 0.
    Audit(u64),
    /// A dead run that has its own retention limits, keyed by end time. While it is here, it is not in
    /// [`Key::Finished`].
    DeadRun(NodeGroup, Timestamp, RunId),
    /// What a job set last applied under a task key.
    SetMember(NodeGroup, TaskId),
    /// A notification target that is managed at run time.
    Target(AlarmTarget),
    /// The change that created this revision of a job.
    Revision(JobId, u32),
    /// The recent results of a periodic job.
    RunSummary(JobId),
    /// The labels that a TaskTracker offers. The row exists only if there are any.
    TrackerLabels(NodeGroup, Identity),
    /// The tree that is retained as long as this finished run.
    TreeOwner(RunId),
    /// A tree that no run uses any more, and whose rows `Expire` removes.
    UnusedTree(TreeId),
    /// A row of a workflow or of one of its descendants.
    Tree(TreeId, TreePart),
    Gate(NodeGroup, GateName),
    /// The override and history of a gate's key. Its three names are boxed, so that other keys stay small.
    GateKey(Box<GateKeyId>),
    Calendar(CalendarName),
    /// An earlier occasion of an alarm that some target may still need. A later occasion has a greater number.
    QueuedAlarm(AlarmRule, AlarmSubject, u64),
    /// What is kept of a run beyond the limits on age and count. If that includes the run itself, it is not in [`Key::Finished`].
    Kept(RunId),
    /// The reports of runs that wait for a notification target.
    Reports(AlarmTarget),
    ClusterPause(ClusterPause),
    /// Who suspended a job, why and until when. An approval and the hold of a restore have no such row.
    Suspension(JobId),
    /// The retention index of outbox rows, by the time of their deletion. Unconfirmed rows have the maximum time.
    OutboxAge(Timestamp, OutboxRowId),
    /// An outbox row whose job was accepted.
    OutboxRow(OutboxRowId),
}

/// The stored tag of each table.
pub(crate) mod tag {
    pub(crate) const RAFT_META: u8 = 1;
    pub(crate) const META: u8 = 2;
    pub(crate) const JOB: u8 = 3;
    pub(crate) const OLD_SPEC: u8 = 4;
    pub(crate) const TASK_KEY: u8 = 5;
    pub(crate) const ACTIVE: u8 = 6;
    pub(crate) const PERIODIC: u8 = 7;
    pub(crate) const HISTORY: u8 = 8;
    pub(crate) const FINISHED: u8 = 9;
    pub(crate) const JOB_LOG: u8 = 10;
    pub(crate) const TRACKER: u8 = 11;
    pub(crate) const GROUP: u8 = 12;
    pub(crate) const CLIENT: u8 = 13;
    pub(crate) const SESSION_REPLY: u8 = 14;
    pub(crate) const REQUEST: u8 = 15;
    pub(crate) const REQUEST_AGE: u8 = 16;
    pub(crate) const DELETED: u8 = 20;
    pub(crate) const FEEDBACK: u8 = 22;
    pub(crate) const FEEDBACK_GROUP: u8 = 23;
    pub(crate) const NODE_EVENT: u8 = 26;
    pub(crate) const LOG_AGE: u8 = 27;
    pub(crate) const GROUP_STATS: u8 = 30;
    pub(crate) const TRACKER_STATS: u8 = 31;
    pub(crate) const JOBTRACKER_STATS: u8 = 32;
    pub(crate) const SAMPLED: u8 = 33;
    pub(crate) const PAUSED: u8 = 34;
    pub(crate) const ALARM: u8 = 36;
    pub(crate) const SILENCE: u8 = 37;
    pub(crate) const TOKEN: u8 = 38;
    pub(crate) const AUDIT: u8 = 39;
    pub(crate) const DEAD_RUN: u8 = 40;
    pub(crate) const SET_MEMBER: u8 = 41;
    pub(crate) const TARGET: u8 = 42;
    pub(crate) const REVISION: u8 = 43;
    pub(crate) const RUN_SUMMARY: u8 = 44;
    pub(crate) const TRACKER_LABELS: u8 = 45;
    pub(crate) const TREE_OWNER: u8 = 46;
    pub(crate) const UNUSED_TREE: u8 = 47;
    pub(crate) const TREE: u8 = 48;
    pub(crate) const GATE: u8 = 49;
    pub(crate) const GATE_KEY: u8 = 50;
    pub(crate) const CALENDAR: u8 = 51;
    pub(crate) const QUEUED_ALARM: u8 = 52;
    pub(crate) const KEPT: u8 = 53;
    pub(crate) const REPORTS: u8 = 54;
    pub(crate) const CLUSTER_PAUSE: u8 = 55;
    pub(crate) const SUSPENSION: u8 = 56;
    pub(crate) const OUTBOX_AGE: u8 = 57;
    pub(crate) const OUTBOX_ROW: u8 = 58;
}

/// The stored tag of each variant of [`TreePart`].
mod part_tag {
    pub(super) const BYTES: u8 = 0;
    pub(super) const WORKFLOW: u8 = 1;
    pub(super) const DEFINITION: u8 = 2;
    pub(super) const CHILD: u8 = 3;
    pub(super) const ITEM: u8 = 4;
    pub(super) const STORE: u8 = 5;
    pub(super) const CHECKPOINT: u8 = 6;
    pub(super) const SIGNAL: u8 = 7;
    pub(super) const RECEIVER: u8 = 8;
}

impl Key {
    pub const fn tag(&self) -> u8 {
        match self {
            Key::RaftMeta(_) => tag::RAFT_META,
            Key::Meta => tag::META,
            Key::Job(_) => tag::JOB,
            Key::OldSpec(..) => tag::OLD_SPEC,
            Key::TaskKey(..) => tag::TASK_KEY,
            Key::Active(_) => tag::ACTIVE,
            Key::Periodic(_) => tag::PERIODIC,
            Key::History(_) => tag::HISTORY,
            Key::Finished(..) => tag::FINISHED,
            Key::JobLog(..) => tag::JOB_LOG,
            Key::Tracker(..) => tag::TRACKER,
            Key::Group(_) => tag::GROUP,
            Key::Client(_) => tag::CLIENT,
            Key::SessionReply(..) => tag::SESSION_REPLY,
            Key::Request(_) => tag::REQUEST,
            Key::RequestAge(..) => tag::REQUEST_AGE,
            Key::Deleted(_) => tag::DELETED,
            Key::Feedback(..) => tag::FEEDBACK,
            Key::FeedbackGroup(_) => tag::FEEDBACK_GROUP,
            Key::NodeEvent(_) => tag::NODE_EVENT,
            Key::LogAge(..) => tag::LOG_AGE,
            Key::GroupStats(..) => tag::GROUP_STATS,
            Key::TrackerStats(..) => tag::TRACKER_STATS,
            Key::JobTrackerStats(..) => tag::JOBTRACKER_STATS,
            Key::Sampled(_) => tag::SAMPLED,
            Key::Paused(_) => tag::PAUSED,
            Key::Alarm(..) => tag::ALARM,
            Key::Silence(..) => tag::SILENCE,
            Key::Token(_) => tag::TOKEN,
            Key::Audit(_) => tag::AUDIT,
            Key::DeadRun(..) => tag::DEAD_RUN,
            Key::SetMember(..) => tag::SET_MEMBER,
            Key::Target(_) => tag::TARGET,
            Key::Revision(..) => tag::REVISION,
            Key::RunSummary(_) => tag::RUN_SUMMARY,
            Key::TrackerLabels(..) => tag::TRACKER_LABELS,
            Key::TreeOwner(_) => tag::TREE_OWNER,
            Key::UnusedTree(_) => tag::UNUSED_TREE,
            Key::Tree(..) => tag::TREE,
            Key::Gate(..) => tag::GATE,
            Key::GateKey(_) => tag::GATE_KEY,
            Key::Calendar(_) => tag::CALENDAR,
            Key::QueuedAlarm(..) => tag::QUEUED_ALARM,
            Key::Kept(_) => tag::KEPT,
            Key::Reports(_) => tag::REPORTS,
            Key::Suspension(_) => tag::SUSPENSION,
            Key::ClusterPause(_) => tag::CLUSTER_PAUSE,
            Key::OutboxAge(..) => tag::OUTBOX_AGE,
            Key::OutboxRow(_) => tag::OUTBOX_ROW,
        }
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(40);
        self.write(&mut bytes);
        bytes
    }

    /// Appends the key's bytes.
    pub fn write(&self, out: &mut Vec<u8>) {
        out.push(self.tag());
        match self {
            Key::RaftMeta(slot) => out.push(*slot),
            Key::Meta => {}
            Key::ClusterPause(scope) => out.push(*scope as u8),
            Key::Job(job)
            | Key::Periodic(job)
            | Key::Deleted(job)
            | Key::RunSummary(job)
            | Key::Suspension(job) => number(out, job.as_u64()),
            Key::OldSpec(job, revision) | Key::Revision(job, revision) => {
                number(out, job.as_u64());
                out.extend_from_slice(&revision.to_be_bytes());
            }
            Key::TaskKey(group, task) | Key::SetMember(group, task) => {
                name(out, group.as_str());
                name(out, task.as_str());
            }
            Key::Active(run) | Key::History(run) | Key::TreeOwner(run) | Key::Kept(run) => run_id(out, *run),
            Key::Finished(group, at, run) | Key::DeadRun(group, at, run) => {
                name(out, group.as_str());
                number(out, at.as_millis());
                run_id(out, *run);
            }
            Key::JobLog(run, position) => {
                run_id(out, *run);
                number(out, position.as_u64());
            }
            Key::Tracker(group, identity) | Key::TrackerLabels(group, identity) => {
                name(out, group.as_str());
                name(out, identity.as_str());
            }
            Key::Group(group) | Key::FeedbackGroup(group) | Key::Sampled(group) | Key::Paused(group) => {
                name(out, group.as_str())
            }
            Key::Client(client) => number(out, client.as_u64()),
            Key::SessionReply(client, sequence) => {
                number(out, client.as_u64());
                number(out, *sequence);
            }
            Key::Request(request) => name(out, request.as_str()),
            Key::RequestAge(at, request) => {
                number(out, at.as_millis());
                name(out, request.as_str());
            }
            Key::Feedback(group, run) => {
                name(out, group.as_str());
                run_id(out, *run);
            }
            Key::NodeEvent(position) => number(out, position.as_u64()),
            Key::LogAge(position, run) => {
                number(out, position.as_u64());
                run_id(out, *run);
            }
            Key::GroupStats(minute, group) => {
                number(out, minute.as_millis());
                name(out, group.as_str());
            }
            Key::TrackerStats(minute, group, identity) => {
                number(out, minute.as_millis());
                name(out, group.as_str());
                name(out, identity.as_str());
            }
            Key::JobTrackerStats(minute, identity) => {
                number(out, minute.as_millis());
                name(out, identity.as_str());
            }
            Key::Alarm(rule, subject) => {
                out.push(rule.number());
                name(out, subject.as_str());
            }
            Key::Silence(rule, subject) => {
                out.push(rule.number());
                name(out, subject.as_ref().map_or("", |subject| subject.as_str()));
            }
            Key::Token(id) => name(out, id.as_str()),
            Key::Audit(count) => number(out, *count),
            Key::Target(target) | Key::Reports(target) => name(out, target.as_str()),
            Key::UnusedTree(tree) => number(out, tree.0.as_u64()),
            Key::Tree(tree, part) => {
                number(out, tree.0.as_u64());
                tree_part(out, *part);
            }
            Key::Gate(group, gate) => {
                name(out, group.as_str());
                name(out, gate.as_str());
            }
            Key::GateKey(id) => {
                name(out, id.node_group.as_str());
                name(out, id.gate.as_str());
                name(out, id.key.as_str());
            }
            Key::Calendar(calendar) => name(out, calendar.as_str()),
            Key::OutboxAge(at, row) => {
                number(out, at.as_millis());
                outbox_row_id(out, *row);
            }
            Key::OutboxRow(row) => outbox_row_id(out, *row),
            Key::QueuedAlarm(rule, subject, occasion) => {
                out.push(rule.number());
                name(out, subject.as_str());
                number(out, *occasion);
            }
        }
    }

    /// Returns the half-open range of encoded keys that contains all task keys of a group.
    pub(crate) fn encoded_task_key_range(group: &NodeGroup) -> (Vec<u8>, Vec<u8>) {
        let mut from = vec![tag::TASK_KEY];
        name(&mut from, group.as_str());
        // No byte of a UTF-8 name is 0xff.
        let to = from.iter().copied().chain([u8::MAX]).collect();
        (from, to)
    }

    /// Decodes the task id of an encoded task key. `group_bytes` is the length of the prefix that
    /// [`Key::encoded_task_key_range`] returns as the start of the range.
    pub(crate) fn task_id_of(bytes: &[u8], group_bytes: usize) -> Option<TaskId> {
        let mut rest = Reader(bytes.get(group_bytes..)?);
        TaskId::new(rest.name()?).ok().filter(|_| rest.0.is_empty())
    }

    /// Returns the half-open range of a group's task keys.
    pub(crate) fn task_key_range(group: &NodeGroup) -> (Key, Key) {
        let key = |task| Key::TaskKey(group.clone(), TaskId::new(task).expect("the task id is printable"));
        (key("\u{20}"), key("\u{10ffff}"))
    }

    /// Returns the half-open key ranges of the tables that are indexed in memory, split into two parts. The
    /// parts are about equally large if jobs were submitted evenly up to the log index `last`.
    pub(crate) fn indexed_halves(last: u64) -> [Vec<(Key, Key)>; 2] {
        let run = |job| RunId { job: JobId(job), number: 0 };
        let middle = Key::Active(run(Position::new(last / 2, 0)));
        [
            vec![(Key::first_gate(), Key::calendars().1), (Key::Active(run(Position::MIN)), middle.clone())],
            vec![
                (middle, Key::Active(run(Position::MAX))),
                (Key::Periodic(JobId(Position::MIN)), Key::Periodic(JobId(Position::MAX))),
                (Key::first_tracker(), Key::first_group()),
                (Key::first_feedback(), Key::first_feedback_group()),
                (Key::first_paused(), Key::alarms().0),
                Key::tokens(),
                Key::dead_runs(),
                Key::tracker_labels(),
                (Key::ClusterPause(ClusterPause::Groups), Key::Suspension(JobId(Position::MAX))),
            ],
        ]
    }

    /// A lower bound for the keys of TaskTrackers.
    pub fn first_tracker() -> Key {
        let first = "\u{20}";
        let (group, identity) = (NodeGroup::new(first), Identity::new(first));
        Key::Tracker(group.expect("a space is printable"), identity.expect("a space is printable"))
    }

    /// Returns the half-open key range of the index of finished runs.
    pub(crate) fn finished() -> (Key, Key) {
        let first = Key::Finished(first_group_name(), Timestamp::ZERO, RunId::default());
        (first, Key::JobLog(RunId::default(), Position::MIN))
    }

    /// Returns the half-open key range of a group's TaskTrackers.
    pub fn trackers_of(group: &NodeGroup) -> (Key, Key) {
        let name = |name: &str| Identity::new(name).expect("the identity is printable");
        let key = |name| Key::Tracker(group.clone(), name);
        (key(name("\u{20}")), key(name(&"\u{10ffff}".repeat(2))))
    }

    /// An upper bound for the keys of TaskTrackers and a lower bound for the keys of node groups.
    pub fn first_group() -> Key {
        Key::Group(first_group_name())
    }

    /// A lower bound for the keys of paused node groups.
    pub fn first_paused() -> Key {
        Key::Paused(NodeGroup::new("\u{20}").expect("a space is printable"))
    }

    /// An upper bound for the keys of node groups.
    pub fn first_client() -> Key {
        Key::Client(ClientId::default())
    }

    /// A lower bound for the keys of feedback.
    pub fn first_feedback() -> Key {
        Key::Feedback(first_group_name(), RunId::default())
    }

    /// An upper bound for the keys of feedback and a lower bound for the keys of feedback counters.
    pub fn first_feedback_group() -> Key {
        Key::FeedbackGroup(first_group_name())
    }

    /// An upper bound for the keys of feedback counters.
    pub fn after_feedback_groups() -> Key {
        Key::NodeEvent(Position::MIN)
    }

    /// Returns a lower bound for the rows of this minute in each of the three statistics tables.
    pub fn first_stats(minute: Timestamp) -> [Key; 3] {
        let first = "\u{20}";
        let group = NodeGroup::new(first).expect("a space is printable");
        let identity = Identity::new(first).expect("a space is printable");
        [
            Key::GroupStats(minute, group.clone()),
            Key::TrackerStats(minute, group, identity.clone()),
            Key::JobTrackerStats(minute, identity),
        ]
    }

    /// Returns the minute of a statistics row.
    pub fn stats_minute(&self) -> Option<Timestamp> {
        match self {
            Key::GroupStats(minute, _) | Key::TrackerStats(minute, ..) | Key::JobTrackerStats(minute, _) => {
                Some(*minute)
            }
            _ => None,
        }
    }

    /// An upper bound for all keys that this version knows.
    pub fn end() -> Key {
        Key::OutboxRow(OutboxRowId::MAX)
    }

    /// A lower bound for the outbox rows that were deleted at this time.
    pub(crate) fn first_outbox_age(at: Timestamp) -> Key {
        Key::OutboxAge(at, OutboxRowId::default())
    }

    /// Returns the half-open key range of all kept runs.
    pub(crate) fn kept_runs() -> (Key, Key) {
        (Key::Kept(RunId::default()), Key::Kept(RunId::of_whole(JobId(Position::MAX))))
    }

    /// A lower bound for the keys of gates, which are followed by those of gate keys and calendars.
    pub fn first_gate() -> Key {
        Key::Gate(first_group_name(), GateName::new("\u{20}").expect("a space is printable"))
    }

    pub fn gate_key(group: &NodeGroup, gate: &GateName, key: &GateKey) -> Key {
        Key::GateKey(Box::new(GateKeyId { node_group: group.clone(), gate: gate.clone(), key: key.clone() }))
    }

    /// Returns the half-open key range of all calendars.
    pub fn calendars() -> (Key, Key) {
        let key = |name: &str| Key::Calendar(CalendarName::new(name).expect("the name is printable"));
        (key("\u{20}"), key(&"\u{10ffff}".repeat(64)))
    }

    /// Returns the half-open key range of the owners of all trees.
    pub fn tree_owners() -> (Key, Key) {
        (Key::TreeOwner(RunId::default()), Key::unused_trees().0)
    }

    /// Returns the half-open key range of the trees that wait for their removal.
    pub fn unused_trees() -> (Key, Key) {
        (Key::UnusedTree(TreeId(Position::MIN)), Key::trees().0)
    }

    /// Returns the half-open key range of the rows of one tree. Both keys are in the same table.
    pub fn tree(tree: TreeId) -> (Key, Key) {
        (
            Key::Tree(tree, TreePart::Bytes),
            Key::Tree(tree, TreePart::Receiver(u64::MAX, JobId(Position::MAX))),
        )
    }

    /// Returns the half-open key range of the rows of all trees.
    pub fn trees() -> (Key, Key) {
        (Key::tree(TreeId(Position::MIN)).0, Key::tree(TreeId(Position::MAX)).1)
    }

    /// Returns the half-open key range of the labels of all TaskTrackers.
    pub fn tracker_labels() -> (Key, Key) {
        let identity = Identity::new("\u{20}").expect("a space is printable");
        (Key::TrackerLabels(first_group_name(), identity), Key::tree_owners().0)
    }

    /// Returns the half-open key range of the dead-run table.
    pub fn dead_runs() -> (Key, Key) {
        (Key::DeadRun(first_group_name(), Timestamp::ZERO, RunId::default()), Key::set_members().0)
    }

    /// Returns the half-open key range of the members of all job sets.
    pub fn set_members() -> (Key, Key) {
        let task = TaskId::new("\u{20}").expect("a space is printable");
        (Key::SetMember(first_group_name(), task), Key::targets().0)
    }

    /// Returns the half-open key range of all stored notification targets.
    pub fn targets() -> (Key, Key) {
        let first = AlarmTarget::new("\u{20}").expect("a space is printable");
        (Key::Target(first), Key::Revision(JobId(Position::MIN), 0))
    }

    /// Returns the half-open key range of a job's revision history.
    pub fn revisions(job: JobId) -> (Key, Key) {
        (Key::Revision(job, 0), Key::Revision(job, u32::MAX))
    }

    /// Returns the half-open key range of a rule's alarms.
    pub fn alarms_of(rule: AlarmRule) -> (Key, Key) {
        let name = |name: &str| AlarmSubject::new(name).expect("the subject is printable");
        (Key::Alarm(rule, name("\u{20}")), Key::Alarm(rule, name(&"\u{10ffff}".repeat(2))))
    }

    /// Returns the half-open key range of all alarms.
    pub fn alarms() -> (Key, Key) {
        let first = AlarmRule::ALL.first().expect("at least one alarm rule exists");
        (Key::alarms_of(*first).0, Key::Silence(*first, None))
    }

    /// Returns the half-open key range of the earlier occasions of an alarm.
    pub fn queued_alarms_of(rule: AlarmRule, subject: &AlarmSubject) -> (Key, Key) {
        (Key::QueuedAlarm(rule, subject.clone(), 0), Key::QueuedAlarm(rule, subject.clone(), u64::MAX))
    }

    /// Returns the half-open key range of the earlier occasions of all alarms.
    pub fn queued_alarms() -> (Key, Key) {
        let key = |rule: Option<&AlarmRule>, subject: &str, number| {
            let subject = AlarmSubject::new(subject).expect("the subject is printable");
            Key::QueuedAlarm(*rule.expect("at least one alarm rule exists"), subject, number)
        };
        let last_subject = "\u{10ffff}".repeat(129);
        (key(AlarmRule::ALL.first(), "\u{20}", 0), key(AlarmRule::ALL.last(), &last_subject, u64::MAX))
    }

    /// Returns the half-open key range of all silences.
    pub fn silences() -> (Key, Key) {
        (Key::alarms().1, Key::tokens().0)
    }

    /// Returns the half-open key range of all tokens.
    pub fn tokens() -> (Key, Key) {
        (Key::Token(TokenId::new("\u{20}").expect("a space is printable")), Key::Audit(0))
    }

    /// Decodes a key. Returns `None` if the bytes are not a valid key.
    pub fn from_bytes(bytes: &[u8]) -> Option<Key> {
        let (tag, rest) = bytes.split_first()?;
        let mut rest = Reader(rest);
        let key = match *tag {
            tag::RAFT_META => Key::RaftMeta(rest.byte()?),
            tag::META => Key::Meta,
            tag::JOB => Key::Job(JobId::from_u64(rest.number()?)),
            tag::OLD_SPEC => Key::OldSpec(JobId::from_u64(rest.number()?), rest.small_number()?),
            tag::TASK_KEY => {
                Key::TaskKey(NodeGroup::new(rest.name()?).ok()?, TaskId::new(rest.name()?).ok()?)
            }
            tag::ACTIVE => Key::Active(rest.run_id()?),
            tag::PERIODIC => Key::Periodic(JobId::from_u64(rest.number()?)),
            tag::HISTORY => Key::History(rest.run_id()?),
            tag::FINISHED => {
                let group = NodeGroup::new(rest.name()?).ok()?;
                Key::Finished(group, rest.time()?, rest.run_id()?)
            }
            tag::JOB_LOG => Key::JobLog(rest.run_id()?, Position::from_u64(rest.number()?)),
            tag::TRACKER => {
                Key::Tracker(NodeGroup::new(rest.name()?).ok()?, Identity::new(rest.name()?).ok()?)
            }
            tag::GROUP => Key::Group(NodeGroup::new(rest.name()?).ok()?),
            tag::CLIENT => Key::Client(ClientId::from_u64(rest.number()?)),
            tag::SESSION_REPLY => Key::SessionReply(ClientId::from_u64(rest.number()?), rest.number()?),
            tag::REQUEST => Key::Request(RequestId::new(rest.name()?).ok()?),
            tag::REQUEST_AGE => Key::RequestAge(rest.time()?, RequestId::new(rest.name()?).ok()?),
            tag::DELETED => Key::Deleted(JobId::from_u64(rest.number()?)),
            tag::FEEDBACK => Key::Feedback(NodeGroup::new(rest.name()?).ok()?, rest.run_id()?),
            tag::FEEDBACK_GROUP => Key::FeedbackGroup(NodeGroup::new(rest.name()?).ok()?),
            tag::NODE_EVENT => Key::NodeEvent(Position::from_u64(rest.number()?)),
            tag::LOG_AGE => Key::LogAge(Position::from_u64(rest.number()?), rest.run_id()?),
            tag::GROUP_STATS => Key::GroupStats(rest.time()?, NodeGroup::new(rest.name()?).ok()?),
            tag::TRACKER_STATS => {
                let (minute, group) = (rest.time()?, NodeGroup::new(rest.name()?).ok()?);
                Key::TrackerStats(minute, group, Identity::new(rest.name()?).ok()?)
            }
            tag::JOBTRACKER_STATS => Key::JobTrackerStats(rest.time()?, Identity::new(rest.name()?).ok()?),
            tag::SAMPLED => Key::Sampled(NodeGroup::new(rest.name()?).ok()?),
            tag::PAUSED => Key::Paused(NodeGroup::new(rest.name()?).ok()?),
            tag::ALARM => Key::Alarm(rest.rule()?, AlarmSubject::new(rest.name()?).ok()?),
            tag::SILENCE => {
                let rule = rest.rule()?;
                let subject = Some(rest.name()?).filter(|subject| !subject.is_empty());
                Key::Silence(rule, subject.map(AlarmSubject::new).transpose().ok()?)
            }
            tag::AUDIT => Key::Audit(rest.number()?),
            tag::DEAD_RUN => Key::DeadRun(NodeGroup::new(rest.name()?).ok()?, rest.time()?, rest.run_id()?),
            tag::TOKEN => Key::Token(TokenId::new(rest.name()?).ok()?),
            tag::SET_MEMBER => {
                Key::SetMember(NodeGroup::new(rest.name()?).ok()?, TaskId::new(rest.name()?).ok()?)
            }
            tag::TARGET => Key::Target(AlarmTarget::new(rest.name()?).ok()?),
            tag::REVISION => Key::Revision(JobId::from_u64(rest.number()?), rest.small_number()?),
            tag::RUN_SUMMARY => Key::RunSummary(JobId::from_u64(rest.number()?)),
            tag::TRACKER_LABELS => {
                Key::TrackerLabels(NodeGroup::new(rest.name()?).ok()?, Identity::new(rest.name()?).ok()?)
            }
            tag::TREE_OWNER => Key::TreeOwner(rest.run_id()?),
            tag::KEPT => Key::Kept(rest.run_id()?),
            tag::REPORTS => Key::Reports(AlarmTarget::new(rest.name()?).ok()?),
            tag::SUSPENSION => Key::Suspension(JobId::from_u64(rest.number()?)),
            tag::OUTBOX_AGE => Key::OutboxAge(rest.time()?, rest.outbox_row_id()?),
            tag::OUTBOX_ROW => Key::OutboxRow(rest.outbox_row_id()?),
            tag::CLUSTER_PAUSE => Key::ClusterPause(*ClusterPause::ALL.get(usize::from(rest.byte()?))?),
            tag::UNUSED_TREE => Key::UnusedTree(TreeId(rest.position()?)),
            tag::TREE => Key::Tree(TreeId(rest.position()?), rest.tree_part()?),
            tag::GATE => Key::Gate(NodeGroup::new(rest.name()?).ok()?, GateName::new(rest.name()?).ok()?),
            tag::GATE_KEY => {
                let (node_group, gate) =
                    (NodeGroup::new(rest.name()?).ok()?, GateName::new(rest.name()?).ok()?);
                Key::GateKey(Box::new(GateKeyId { node_group, gate, key: GateKey::new(rest.name()?).ok()? }))
            }
            tag::CALENDAR => Key::Calendar(CalendarName::new(rest.name()?).ok()?),
            tag::QUEUED_ALARM => {
                Key::QueuedAlarm(rest.rule()?, AlarmSubject::new(rest.name()?).ok()?, rest.number()?)
            }
            _ => return None,
        };
        rest.0.is_empty().then_some(key)
    }
}

fn tree_part(out: &mut Vec<u8>, part: TreePart) {
    let (kind, node, numbers) = match part {
        TreePart::Bytes => return out.push(part_tag::BYTES),
        TreePart::Workflow(node) => (part_tag::WORKFLOW, node, [None, None]),
        TreePart::Definition(node) => (part_tag::DEFINITION, node, [None, None]),
        TreePart::Child(node, slot, index) => (part_tag::CHILD, node, [Some(slot), Some(index)]),
        TreePart::Item(batch, item) => (part_tag::ITEM, batch, [Some(item), None]),
        TreePart::Store(node) => (part_tag::STORE, node, [None, None]),
        TreePart::Signal(node, hash, signal) => (part_tag::SIGNAL, node, [Some(hash), Some(signal)]),
        TreePart::Checkpoint(node, hash) => {
            return wide_tree_part(out, part_tag::CHECKPOINT, [node.as_u64(), hash]);
        }
        TreePart::Receiver(hash, job) => {
            return wide_tree_part(out, part_tag::RECEIVER, [hash, job.as_u64()]);
        }
    };
    out.push(kind);
    number(out, node.as_u64());
    numbers.into_iter().flatten().for_each(|number| out.extend_from_slice(&number.to_be_bytes()));
}

fn wide_tree_part(out: &mut Vec<u8>, kind: u8, numbers: [u64; 2]) {
    out.push(kind);
    numbers.into_iter().for_each(|value| number(out, value));
}

/// A lower bound for the names of node groups.
fn first_group_name() -> NodeGroup {
    NodeGroup::new("\u{20}").expect("a space is printable")
}

fn number(out: &mut Vec<u8>, number: u64) {
    out.extend_from_slice(&number.to_be_bytes());
}

fn name(out: &mut Vec<u8>, name: &str) {
    out.extend_from_slice(name.as_bytes());
    out.push(0);
}

fn run_id(out: &mut Vec<u8>, run: RunId) {
    number(out, run.job.as_u64());
    number(out, run.number);
}

fn outbox_row_id(out: &mut Vec<u8>, row: OutboxRowId) {
    number(out, row.sequence);
    out.extend_from_slice(&row.random);
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn byte(&mut self) -> Option<u8> {
        let (byte, rest) = self.0.split_first()?;
        self.0 = rest;
        Some(*byte)
    }

    fn rule(&mut self) -> Option<AlarmRule> {
        AlarmRule::from_number(self.byte()?)
    }

    fn number(&mut self) -> Option<u64> {
        let (bytes, rest) = self.0.split_first_chunk::<8>()?;
        self.0 = rest;
        Some(u64::from_be_bytes(*bytes))
    }

    /// Reads a timestamp. Values above [`Timestamp::MAX`] are invalid, so that each key has exactly one
    /// encoding.
    fn time(&mut self) -> Option<Timestamp> {
        let ms = self.number()?;
        (ms <= Timestamp::MAX.as_millis()).then(|| Timestamp::from_millis(ms))
    }

    fn small_number(&mut self) -> Option<u32> {
        let (bytes, rest) = self.0.split_first_chunk::<4>()?;
        self.0 = rest;
        Some(u32::from_be_bytes(*bytes))
    }

    fn name(&mut self) -> Option<&'a str> {
        let end = self.0.iter().position(|&byte| byte == 0)?;
        let (name, rest) = self.0.split_at(end);
        self.0 = &rest[1..];
        std::str::from_utf8(name).ok()
    }

    fn outbox_row_id(&mut self) -> Option<OutboxRowId> {
        let sequence = self.number()?;
        let (random, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(OutboxRowId { sequence, random: *random })
    }

    fn position(&mut self) -> Option<Position> {
        self.number().map(Position::from_u64)
    }

    fn tree_part(&mut self) -> Option<TreePart> {
        Some(match self.byte()? {
            part_tag::BYTES => TreePart::Bytes,
            part_tag::WORKFLOW => TreePart::Workflow(self.position()?),
            part_tag::DEFINITION => TreePart::Definition(self.position()?),
            part_tag::CHILD => TreePart::Child(self.position()?, self.small_number()?, self.small_number()?),
            part_tag::ITEM => TreePart::Item(self.position()?, self.small_number()?),
            part_tag::STORE => TreePart::Store(self.position()?),
            part_tag::CHECKPOINT => TreePart::Checkpoint(self.position()?, self.number()?),
            part_tag::SIGNAL => {
                TreePart::Signal(self.position()?, self.small_number()?, self.small_number()?)
            }
            part_tag::RECEIVER => TreePart::Receiver(self.number()?, JobId(self.position()?)),
            _ => return None,
        })
    }

    fn run_id(&mut self) -> Option<RunId> {
        Some(RunId { job: JobId::from_u64(self.number()?), number: self.number()? })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn any_name() -> impl Strategy<Value = String> + Clone {
        "[ -~é-ÿ]{1,12}"
    }

    fn any_rule() -> impl Strategy<Value = AlarmRule> {
        proptest::sample::select(AlarmRule::ALL)
    }

    fn any_run() -> impl Strategy<Value = RunId> {
        (any::<u64>(), 0..9u64).prop_map(|(job, number)| RunId { job: JobId::from_u64(job), number })
    }

    fn any_time() -> impl Strategy<Value = Timestamp> {
        (0..9_000u64).prop_map(Timestamp::from_millis)
    }

    /// The numbers are few, so that keys often share a prefix.
    fn any_tree_key() -> impl Strategy<Value = Key> {
        (0..2u64, 0..9usize, 255..257u64, 255..257u32, 255..257u32).prop_map(
            |(tree, kind, node, slot, index)| {
                let node = Position::from_u64(node);
                let parts = [
                    TreePart::Bytes,
                    TreePart::Workflow(node),
                    TreePart::Definition(node),
                    TreePart::Child(node, slot, index),
                    TreePart::Item(node, index),
                    TreePart::Store(node),
                    TreePart::Checkpoint(node, index.into()),
                    TreePart::Signal(node, slot, index),
                    TreePart::Receiver(slot.into(), JobId(node)),
                ];
                Key::Tree(TreeId(Position::from_u64(tree)), parts[kind])
            },
        )
    }

    fn any_outbox_row() -> impl Strategy<Value = OutboxRowId> {
        (255..257u64, any::<[u8; 16]>()).prop_map(|(sequence, random)| OutboxRowId { sequence, random })
    }

    fn any_key() -> impl Strategy<Value = Key> {
        let named = (any_name(), any_name());
        prop_oneof![
            any::<u8>().prop_map(Key::RaftMeta),
            Just(Key::Meta),
            named.clone().prop_map(|(g, n)| Key::Gate(g.parse().unwrap(), n.parse().unwrap())),
            ("[ab]{1,2}", "[ab]{1,2}", "[ -~]{0,3}").prop_map(|(g, n, k)| Key::gate_key(
                &g.parse().unwrap(),
                &n.parse().unwrap(),
                &k.parse().unwrap()
            )),
            any_name().prop_map(|name| Key::Calendar(name.parse().unwrap())),
            any::<u64>().prop_map(|id| Key::Job(JobId::from_u64(id))),
            (any::<u64>(), any::<u32>())
                .prop_map(|(id, revision)| Key::OldSpec(JobId::from_u64(id), revision)),
            named
                .clone()
                .prop_map(|(g, t)| Key::TaskKey(NodeGroup::new(g).unwrap(), TaskId::new(t).unwrap())),
            any_run().prop_map(Key::Active),
            any::<u64>().prop_map(|id| Key::Periodic(JobId::from_u64(id))),
            any_run().prop_map(Key::History),
            (any_name(), any_time(), any_run()).prop_map(|(g, at, run)| Key::Finished(
                NodeGroup::new(g).unwrap(),
                at,
                run
            )),
            (any_run(), any::<u64>()).prop_map(|(run, at)| Key::JobLog(run, Position::from_u64(at))),
            named.prop_map(|(g, i)| Key::Tracker(NodeGroup::new(g).unwrap(), Identity::new(i).unwrap())),
            any_name().prop_map(|g| Key::Group(NodeGroup::new(g).unwrap())),
            any::<u64>().prop_map(|id| Key::Client(ClientId::from_u64(id))),
            (any::<u64>(), any::<u64>()).prop_map(|(id, seq)| Key::SessionReply(ClientId::from_u64(id), seq)),
            any_name().prop_map(|r| Key::Request(RequestId::new(r).unwrap())),
            (any_time(), any_name()).prop_map(|(at, r)| Key::RequestAge(at, RequestId::new(r).unwrap())),
            any::<u64>().prop_map(|id| Key::Deleted(JobId::from_u64(id))),
            (any_name(), any_time(), any_run()).prop_map(|(g, at, run)| Key::DeadRun(
                NodeGroup::new(g).unwrap(),
                at,
                run
            )),
            (any_name(), any_run()).prop_map(|(g, run)| Key::Feedback(NodeGroup::new(g).unwrap(), run)),
            any_name().prop_map(|g| Key::FeedbackGroup(NodeGroup::new(g).unwrap())),
            any::<u64>().prop_map(|at| Key::NodeEvent(Position::from_u64(at))),
            (any::<u64>(), any_run()).prop_map(|(at, run)| Key::LogAge(Position::from_u64(at), run)),
            (any_time(), any_name()).prop_map(|(at, g)| Key::GroupStats(at, NodeGroup::new(g).unwrap())),
            (any_time(), any_name(), any_name()).prop_map(|(at, g, i)| Key::TrackerStats(
                at,
                NodeGroup::new(g).unwrap(),
                Identity::new(i).unwrap()
            )),
            (any_time(), any_name()).prop_map(|(at, i)| Key::JobTrackerStats(at, Identity::new(i).unwrap())),
            any_name().prop_map(|g| Key::Sampled(NodeGroup::new(g).unwrap())),
            any_name().prop_map(|g| Key::Paused(NodeGroup::new(g).unwrap())),
            (any_rule(), any_name()).prop_map(|(rule, s)| Key::Alarm(rule, AlarmSubject::new(s).unwrap())),
            (any_rule(), proptest::option::of(any_name()))
                .prop_map(|(rule, s)| Key::Silence(rule, s.map(|s| AlarmSubject::new(s).unwrap()))),
            (any_name(), any_name())
                .prop_map(|(g, t)| Key::SetMember(NodeGroup::new(g).unwrap(), TaskId::new(t).unwrap())),
            any_name().prop_map(|name| Key::Target(AlarmTarget::new(name).unwrap())),
            (any::<u64>(), any::<u32>())
                .prop_map(|(id, revision)| Key::Revision(JobId::from_u64(id), revision)),
            any::<u64>().prop_map(|id| Key::RunSummary(JobId::from_u64(id))),
            (any_name(), any_name())
                .prop_map(|(g, i)| Key::TrackerLabels(NodeGroup::new(g).unwrap(), Identity::new(i).unwrap())),
            any_run().prop_map(Key::TreeOwner),
            any_run().prop_map(Key::Kept),
            any_name().prop_map(|name| Key::Reports(AlarmTarget::new(name).unwrap())),
            any::<u64>().prop_map(|id| Key::UnusedTree(TreeId(Position::from_u64(id)))),
            any::<u64>().prop_map(|id| Key::Suspension(JobId::from_u64(id))),
            proptest::sample::select(&ClusterPause::ALL[..]).prop_map(Key::ClusterPause),
            any_outbox_row().prop_map(Key::OutboxRow),
            (any_time(), any_outbox_row()).prop_map(|(at, row)| Key::OutboxAge(at, row)),
            any_tree_key(),
            (any_rule(), "[ab]{1,2}", 255..257u64).prop_map(|(rule, s, n)| Key::QueuedAlarm(
                rule,
                s.parse().unwrap(),
                n
            )),
        ]
    }

    proptest! {
        #[test]
        fn key_round_trips_through_bytes(key in any_key()) {
            prop_assert_eq!(Key::from_bytes(&key.to_bytes()), Some(key));
        }

        #[test]
        fn encoded_keys_sort_like_keys(a in any_key(), b in any_key()) {
            prop_assert_eq!(a.to_bytes().cmp(&b.to_bytes()), a.cmp(&b));
        }

        #[test]
        fn table_ranges_contain_exactly_their_tables(key in any_key()) {
            let contains = |(from, to): (Key, Key)| (from..to).contains(&key);
            prop_assert_eq!(contains(Key::set_members()), key.tag() == tag::SET_MEMBER);
            prop_assert_eq!(contains(Key::targets()), key.tag() == tag::TARGET);
            prop_assert_eq!(contains(Key::tracker_labels()), key.tag() == tag::TRACKER_LABELS);
            prop_assert_eq!(contains(Key::tree_owners()), key.tag() == tag::TREE_OWNER);
            prop_assert_eq!(contains(Key::unused_trees()), key.tag() == tag::UNUSED_TREE);
            prop_assert_eq!(contains(Key::trees()), key.tag() == tag::TREE);
            prop_assert_eq!(contains(Key::queued_alarms()), key.tag() == tag::QUEUED_ALARM);
        }

        #[test]
        fn tree_keys_sort_like_their_bytes_and_lie_in_the_range_of_their_tree(
            a in any_tree_key(),
            b in any_tree_key(),
        ) {
            prop_assert_eq!(a.to_bytes().cmp(&b.to_bytes()), a.cmp(&b));
            let first = TreeId(Position::from_u64(0));
            let (from, to) = Key::tree(first);
            prop_assert_eq!((from..to).contains(&a), matches!(a, Key::Tree(tree, _) if tree == first));
            prop_assert_eq!(Key::from_bytes(&a.to_bytes()), Some(a));
        }

        #[test]
        fn arbitrary_bytes_round_trip_or_are_rejected(bytes in proptest::collection::vec(any::<u8>(), 0..40)) {
            if let Some(key) = Key::from_bytes(&bytes) {
                prop_assert_eq!(key.to_bytes(), bytes);
            }
        }
    }
}

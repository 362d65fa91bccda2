//! Reads every row of the tables into memory, so that the invariants can compare them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{
    AlarmRule, AlarmSubject, CalendarName, ClientId, Identity, JobId, JobSpec, Labels, NodeGroup, Position,
    RequestId, RunId, TaskId, Timestamp, TokenId,
};

use super::{Violation, workflows};
use crate::schema::alarm::AlarmRow;
use crate::schema::audit::AuditEvent;
use crate::schema::calendar::CalendarRow;
use crate::schema::finished_index;
use crate::schema::job_set::SetMemberRow;
use crate::schema::key::Key;
use crate::schema::outbox::OutboxRowId;
use crate::schema::revision::RevisionRow;
use crate::schema::row::{
    ActiveRun, ClientRow, FeedbackGroupRow, FeedbackRow, GroupRow, HistoryRow, Hold, JobRow, KeptRow,
    LogAgeRow, NodeEventRow, OldSpecRow, PeriodicRow, Row, TrackerRow,
};
use crate::schema::run_summary::RunSummaryRow;
use crate::schema::target::REPORTS_MAX;
use crate::schema::token::TokenRow;
use crate::tables::base_store::BaseError;
use crate::tables::job_log;
use crate::tables::state::Tables;

/// Every row, by table.
#[derive(Default)]
pub(super) struct AllRows {
    pub(super) jobs: BTreeMap<JobId, Arc<JobRow>>,
    pub(super) old_specs: BTreeMap<(JobId, u32), OldSpecRow>,
    pub(super) task_keys: BTreeMap<(NodeGroup, TaskId), JobId>,
    pub(super) active: BTreeMap<RunId, Arc<ActiveRun>>,
    pub(super) periodic: BTreeMap<JobId, Arc<PeriodicRow>>,
    pub(super) history: BTreeMap<RunId, Arc<HistoryRow>>,
    pub(super) finished: BTreeSet<(NodeGroup, Timestamp, RunId)>,
    pub(super) dead_runs: BTreeSet<(NodeGroup, Timestamp, RunId)>,
    /// The size of each line.
    pub(super) job_log: BTreeMap<(RunId, Position), u64>,
    pub(super) trackers: BTreeMap<(NodeGroup, Identity), Arc<TrackerRow>>,
    pub(super) finished_bytes: BTreeMap<NodeGroup, u64>,
    pub(super) groups: BTreeMap<NodeGroup, GroupRow>,
    pub(super) clients: BTreeMap<ClientId, ClientRow>,
    pub(super) session_replies: BTreeSet<(ClientId, u64)>,
    pub(super) requests: BTreeSet<(Timestamp, RequestId)>,
    /// The rows of the three tables of pauses.
    pub(super) pauses: BTreeMap<Key, Box<Hold>>,
    pub(super) request_ages: BTreeSet<(Timestamp, RequestId)>,
    pub(super) outbox_rows: BTreeSet<(Timestamp, OutboxRowId)>,
    pub(super) outbox_ages: BTreeSet<(Timestamp, OutboxRowId)>,
    pub(super) feedback: BTreeMap<(NodeGroup, RunId), Arc<FeedbackRow>>,
    pub(super) feedback_groups: BTreeMap<NodeGroup, FeedbackGroupRow>,
    pub(super) deleted: BTreeMap<JobId, NodeGroup>,
    pub(super) node_events: BTreeMap<Position, NodeEventRow>,
    pub(super) audit: BTreeMap<u64, Timestamp>,
    pub(super) audit_details: BTreeSet<u64>,
    pub(super) log_ages: BTreeMap<(Position, RunId), LogAgeRow>,
    pub(super) kept: BTreeMap<RunId, KeptRow>,
    pub(super) stats: Vec<(Timestamp, Key)>,
    pub(super) sampled: BTreeMap<NodeGroup, GroupRow>,
    pub(super) alarms: BTreeMap<(AlarmRule, AlarmSubject), AlarmRow>,
    pub(super) queued_alarms: BTreeMap<(AlarmRule, AlarmSubject), Vec<AlarmRow>>,
    pub(super) tokens: BTreeMap<TokenId, Box<TokenRow>>,
    pub(super) members: BTreeMap<(NodeGroup, TaskId), SetMemberRow>,
    pub(super) revisions: BTreeMap<(JobId, u32), Arc<RevisionRow>>,
    pub(super) summaries: BTreeMap<JobId, Arc<RunSummaryRow>>,
    pub(super) targets: usize,
    /// The targets that ask for reports.
    report_targets: BTreeSet<raftsman_domain::AlarmTarget>,
    pub(super) labels: BTreeMap<(NodeGroup, Identity), Arc<Labels>>,
    pub(super) calendars: BTreeMap<CalendarName, Arc<CalendarRow>>,
    /// The rows of gates and of their keys.
    pub(super) gates: BTreeMap<Key, Row>,
    pub(super) trees: workflows::TreeRows,
}

impl AllRows {
    pub(super) fn read(tables: &Tables, violations: &mut Vec<Violation>) -> Result<AllRows, BaseError> {
        let mut rows = AllRows::default();
        for row in tables.scan(Bound::Included(&Key::RaftMeta(0)), &Key::end()) {
            let (key, row) = row?;
            if let Some(key) = rows.add(key, row) {
                violations.push(Violation::WrongTable(format!("{key:?}")));
            }
        }
        Ok(rows)
    }

    /// Adds a row. Returns the key if the row belongs to a different table.
    fn add(&mut self, key: Key, row: Row) -> Option<Key> {
        match (key, row) {
            (Key::RaftMeta(_), Row::RaftMeta(_)) | (Key::Meta, Row::Meta(_)) => {}
            (Key::Job(job), Row::Job(row)) => drop(self.jobs.insert(job, row)),
            (Key::OldSpec(job, revision), Row::OldSpec(row)) => {
                drop(self.old_specs.insert((job, revision), row))
            }
            (Key::TaskKey(group, task), Row::TaskKey(row)) => {
                self.task_keys.insert((group, task), row);
            }
            (Key::Active(run), Row::Active(row)) => drop(self.active.insert(run, row)),
            (Key::Periodic(job), Row::Periodic(row)) => drop(self.periodic.insert(job, row)),
            (Key::History(run), Row::History(row)) => drop(self.history.insert(run, row)),
            (Key::Finished(group, at, first), Row::Finished(row)) => {
                *self.finished_bytes.entry(group.clone()).or_default() += row.extension.bytes;
                let runs = finished_index::runs_of(first, row.runs);
                self.finished.extend(runs.into_iter().map(|run| (group.clone(), at, run)));
            }
            (Key::DeadRun(group, at, run), Row::DeadRun) => {
                self.dead_runs.insert((group, at, run));
            }
            (Key::JobLog(run, position), Row::JobLog(row)) => {
                self.job_log.insert((run, position), job_log::line_bytes(&row));
            }
            (Key::Tracker(group, identity), Row::Tracker(row)) => {
                drop(self.trackers.insert((group, identity), row))
            }
            (Key::Group(group), Row::Group(row)) => drop(self.groups.insert(group, *row)),
            (Key::Client(client), Row::Client(row)) => drop(self.clients.insert(client, row)),
            (Key::SessionReply(client, sequence), Row::SessionReply(_)) => {
                self.session_replies.insert((client, sequence));
            }
            (Key::Request(id), Row::Request(row)) => {
                self.requests.insert((row.at, id));
            }
            (Key::RequestAge(at, id), Row::RequestAge) => {
                self.request_ages.insert((at, id));
            }
            (Key::OutboxRow(id), Row::OutboxRow(state)) => _ = self.outbox_rows.insert((state.age_key(), id)),
            (Key::OutboxAge(at, id), Row::OutboxAge) => _ = self.outbox_ages.insert((at, id)),
            (Key::Feedback(group, run), Row::Feedback(row)) => {
                self.feedback.insert((group, run), row);
            }
            (Key::FeedbackGroup(group), Row::FeedbackGroup(row)) => {
                self.feedback_groups.insert(group, *row);
            }
            (Key::Deleted(job), Row::Deleted(group)) => drop(self.deleted.insert(job, group)),
            (Key::NodeEvent(position), Row::NodeEvent(row)) => {
                self.node_events.insert(position, *row);
            }
            (Key::LogAge(position, run), Row::LogAge(row)) => {
                self.log_ages.insert((position, run), row);
            }
            (Key::Kept(run), Row::Kept(row)) => _ = self.kept.insert(run, row),
            (key @ (Key::Paused(_) | Key::ClusterPause(_) | Key::Suspension(_)), Row::Paused(row)) => {
                self.pauses.insert(key, row);
            }
            (Key::Sampled(group), Row::Sampled(row)) => drop(self.sampled.insert(group, *row)),
            (key @ Key::GroupStats(minute, _), Row::GroupStats(_))
            | (key @ Key::TrackerStats(minute, ..), Row::TrackerStats(_))
            | (key @ Key::JobTrackerStats(minute, _), Row::JobTrackerStats(_)) => {
                self.stats.push((minute, key));
            }
            (Key::Alarm(rule, subject), Row::Alarm(row)) => {
                self.alarms.insert((rule, subject), *row);
            }
            (Key::QueuedAlarm(rule, subject, _), Row::Alarm(row)) => {
                self.queued_alarms.entry((rule, subject)).or_default().push(*row);
            }
            (Key::Audit(number), Row::Audit(row)) => {
                self.audit.insert(number, row.at);
                if matches!(row.event, AuditEvent::BulkDetail(..)) {
                    self.audit_details.insert(number);
                }
            }
            (Key::Token(id), Row::Token(row)) => drop(self.tokens.insert(id, row)),
            (Key::SetMember(group, task), Row::SetMember(row)) => {
                drop(self.members.insert((group, task), *row))
            }
            (Key::Revision(job, revision), Row::Revision(row)) => {
                drop(self.revisions.insert((job, revision), row))
            }
            (Key::RunSummary(job), Row::RunSummary(row)) => drop(self.summaries.insert(job, row)),
            (Key::Target(name), Row::Target(row)) => {
                self.targets += 1;
                self.report_targets.extend(row.route.extension.reports.then_some(name));
            }
            // The targets precede their queues. An unbounded, empty or orphaned queue is not a valid row.
            (Key::Reports(name), Row::Reports(row))
                if self.report_targets.contains(&name) && (1..=REPORTS_MAX).contains(&row.reports.len()) => {}
            (Key::Silence(..), Row::Silence(_)) => {}
            (Key::TrackerLabels(group, identity), Row::TrackerLabels(labels)) => {
                self.labels.insert((group, identity), labels);
            }
            (Key::Calendar(name), Row::Calendar(row)) => {
                self.calendars.insert(name, row);
            }
            (key @ Key::Gate(..), row @ Row::Gate(_)) | (key @ Key::GateKey(_), row @ Row::GateKey(_)) => {
                self.gates.insert(key, row);
            }
            (key, row) => return self.trees.add(key, row),
        }
        None
    }

    pub(super) fn active_runs_of(&self, job: JobId) -> impl Iterator<Item = (&RunId, &Arc<ActiveRun>)> {
        self.active.range(RunId { job, number: 0 }..=RunId { job, number: u64::MAX })
    }

    pub(super) fn history_of(&self, job: JobId) -> impl Iterator<Item = (&RunId, &Arc<HistoryRow>)> {
        self.history.range(RunId { job, number: 0 }..=RunId { job, number: u64::MAX })
    }

    /// The entries of both tables that order finished runs by their end.
    pub(super) fn ended(&self) -> impl Iterator<Item = &(NodeGroup, Timestamp, RunId)> {
        self.finished.iter().chain(&self.dead_runs)
    }

    pub(super) fn is_active(&self, job: JobId) -> bool {
        self.periodic.contains_key(&job) || self.active_runs_of(job).next().is_some()
    }

    /// The specification of the revision that an active run uses.
    pub(super) fn spec_of(&self, job: JobId, active: &ActiveRun) -> Option<&Arc<JobSpec>> {
        let newest = self.jobs.get(&job).filter(|job| job.revision == active.revision).map(|job| &job.spec);
        newest.or(self.old_specs.get(&(job, active.revision)).map(|old| &old.spec))
    }

    pub(super) fn is_known(&self, run: RunId) -> bool {
        self.active.contains_key(&run) || self.history.contains_key(&run)
    }
}

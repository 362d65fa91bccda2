//! Lists the audit log, newest record first.

use raftsman_domain::{NodeGroup, Principal};

use super::SCANNED_MAX;
use super::filter::TimeRange;
use crate::rules::runs::Page;
use crate::schema::audit::{AuditEvent, AuditRow};
use crate::schema::key::Key;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// Selects audit records. A field that is not set matches every record.
#[derive(Clone, Debug, Default)]
pub struct AuditFilter {
    /// The name or id of a token, or `owner` or `anybody`.
    pub actor: Option<String>,
    /// A part of the caller's name or of the name that it gave, in lower case.
    pub actor_part: Option<String>,
    /// The CLI subcommand of the operation, or one word of it.
    pub operation: Option<String>,
    pub node_group: Option<NodeGroup>,
    /// The target of the operation: a job (including its runs), a task id, a TaskTracker, a token's id or
    /// name, or a JobTracker.
    pub target: Option<String>,
    pub at: TimeRange,
}

/// An audit record with its sequence number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditView {
    pub number: u64,
    pub row: Box<AuditRow>,
}

impl Rows<'_> {
    /// Returns the matching records before `before`, newest first. A page other than the last may be short or
    /// even empty.
    ///
    /// # Errors
    /// Fails if the base store cannot be read.
    pub fn audit(
        &self,
        filter: &AuditFilter,
        before: Option<u64>,
        limit: usize,
    ) -> Result<Page<AuditView, u64>, BaseError> {
        let (from, to) = (Key::Audit(self.meta().audit.first), Key::Audit(before.unwrap_or(u64::MAX)));
        let mut page = Page { rows: Vec::new(), next: None };
        for row in self.scan_back(&from, &to).take(SCANNED_MAX) {
            let (Key::Audit(number), Row::Audit(row)) = row? else { continue };
            page.next = Some(number);
            if filter.at.from.is_some_and(|from| row.at < from) {
                // All remaining records are older still.
                page.next = None;
                return Ok(page);
            }
            if filter.matches(&row) {
                page.rows.push(AuditView { number, row });
            }
            if page.rows.len() == limit {
                break;
            }
        }
        page.next = page.next.filter(|last| *last > self.meta().audit.first);
        Ok(page)
    }
}

impl AuditFilter {
    fn matches(&self, row: &AuditRow) -> bool {
        let matches_actor = |by: &String| match &row.actor.who {
            Principal::Token { id, name, .. } => name == by || id.as_str() == by,
            who @ (Principal::Anybody | Principal::Owner) => who.to_string() == *by,
        };
        let matches_operation = |operation: &String| {
            let subcommand = row.event.action_name();
            subcommand == operation || subcommand.split(' ').any(|word| word == operation)
        };
        let has_actor_part = |part: &String| {
            [&row.actor.who.to_string(), &row.signed_by].iter().any(|name| name.to_lowercase().contains(part))
        };
        self.actor.as_ref().is_none_or(matches_actor)
            && self.actor_part.as_ref().is_none_or(has_actor_part)
            && self.operation.as_ref().is_none_or(matches_operation)
            && (self.node_group.is_none() || self.node_group.as_ref() == row.event.node_group())
            && self.target.as_ref().is_none_or(|target| has_target(&row.event, target))
            && self.at.contains(row.at)
    }
}

fn has_target(event: &AuditEvent, target: &str) -> bool {
    use crate::schema::audit::TokenAuditEvent::{Created, CreatedWithRoles, Revoked};
    event.target() == target
        || match event {
            AuditEvent::Job(job, _)
            | AuditEvent::BulkDetail(job, _)
            | AuditEvent::StepsRetried { job, .. } => {
                job.id.to_string() == target || job.task_id.as_str() == target
            }
            AuditEvent::Token(_, Created { name, .. } | CreatedWithRoles { name, .. } | Revoked { name }) => {
                name.as_str() == target
            }
            AuditEvent::Alarm(rule, subject, _) => {
                rule.to_string() == target
                    || subject.as_ref().is_some_and(|subject| subject.as_str() == target)
            }
            AuditEvent::JobsPruned { tasks, .. } | AuditEvent::ScheduleSet { tasks, .. } => {
                tasks.iter().any(|(_, task)| task.as_str() == target)
            }
            AuditEvent::JobsApplied { .. }
            | AuditEvent::TargetSet { .. }
            | AuditEvent::TargetDeleted { .. }
            | AuditEvent::Group(..)
            | AuditEvent::Gate(..)
            | AuditEvent::Calendar(..)
            | AuditEvent::TaskTracker(..)
            | AuditEvent::Limits(_)
            | AuditEvent::Bulk(_)
            | AuditEvent::ClusterPaused(..)
            | AuditEvent::ClusterResumed(_)
            | AuditEvent::Note(_) => false,
        }
}

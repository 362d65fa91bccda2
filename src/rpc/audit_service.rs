//! `AuditService`: lists the records of the audit log.

use tonic::{Request, Response, Status};

use super::edge::{at_level, read_rows};
use super::lists::Problems;
use super::page::{self, Filters};
use crate::domain::{Millis, NodeGroup, Role, Scope, Timestamp, Who};
use crate::jobtracker::JobTracker;
use crate::machine::audit::{Deed, GroupDeed, JobDeed, LimitSet, TaskTrackerDeed, TokenDeed};
use crate::machine::limits::{FIELDS, LimitUnit};
use crate::machine::{AuditFilter, AuditView, Rows, level};
use crate::wire::pb::audit_service_server::AuditService;
use crate::wire::{pb, timestamp};

pub(super) struct Audit(pub(super) JobTracker);

#[tonic::async_trait]
impl AuditService for Audit {
    async fn list_audit(
        &self,
        request: Request<pb::ListAuditRequest>,
    ) -> Result<Response<pb::ListAuditResponse>, Status> {
        let request = request.into_inner();
        at_level(&self.0, level::AUDIT, "the audit log")?;
        let filter = filter(&request)?;
        let same = pb::ListAuditRequest {
            page_size: 0,
            page_token: String::new(),
            consistency: 0,
            ..request.clone()
        };
        let (filters, limit) = (Filters::of("audit", &same), page::size(request.page_size));
        let before: Option<u64> = filters.place(&request.page_token)?;
        let look = |rows: &Rows<'_>, ()| rows.audit(&filter, before, limit);
        let (found, mark) = read_rows(&self.0, request.consistency, |_| (), look).await?;
        let next_page_token = found.next.map(|number| filters.token(&number)).unwrap_or_default();
        let records = found.rows.iter().map(record).collect();
        Ok(Response::new(pb::ListAuditResponse { records, next_page_token, read: mark }))
    }
}

fn filter(request: &pb::ListAuditRequest) -> Result<AuditFilter, Status> {
    let mut problems = Problems::default();
    let given = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    let filter = AuditFilter {
        by: given(&request.by),
        what: given(&request.what),
        node_group: problems.name("node_group", &request.node_group, NodeGroup::new),
        target: given(&request.target),
        at: problems.span("time", request.time),
    };
    problems.done(filter)
}

fn record(view: &AuditView) -> pb::AuditRecord {
    let row = &view.row;
    let (token_id, role) = match &row.actor.who {
        Who::Token { id, role, .. } => (id.to_string(), pb::Role::from(*role)),
        Who::Anybody | Who::Owner => (String::new(), pb::Role::Unspecified),
    };
    let task_id = match &row.deed {
        Deed::Job(job, _) => job.task_id.to_string(),
        _ => String::new(),
    };
    pb::AuditRecord {
        number: view.number,
        time: Some(timestamp(row.at)),
        by: row.actor.who.to_string(),
        token_id,
        role: role.into(),
        address: row.actor.from.clone(),
        what: row.deed.words().into(),
        target: row.deed.target(),
        node_group: row.deed.node_group().map(ToString::to_string).unwrap_or_default(),
        task_id,
        outcome: outcome(&row.deed),
        reason: row.reason.clone(),
        signed: row.signed.clone(),
    }
}

/// Describes the result of an audited operation. Returns an empty string if the action's name is sufficient.
fn outcome(deed: &Deed) -> String {
    match deed {
        Deed::Job(_, deed) => match deed {
            JobDeed::Cancelled
            | JobDeed::Suspended
            | JobDeed::Resumed
            | JobDeed::Deleted
            | JobDeed::Dismissed(_) => String::new(),
            JobDeed::CancelRequested | JobDeed::Terminated(_) => "running executions were asked to stop".into(),
            JobDeed::Retried(run) | JobDeed::Triggered(run) => format!("runs as {run}"),
            JobDeed::Updated(revision) => format!("has revision {revision}"),
            JobDeed::Replaced(revision) => format!("was replaced and has revision {revision}"),
        },
        Deed::Group(_, deed) => match deed {
            GroupDeed::Paused | GroupDeed::Resumed | GroupDeed::Deleted => String::new(),
            GroupDeed::FeedbackRetried(count) => format!("{count} were queued for redelivery"),
            GroupDeed::FeedbackDropped(count) => format!("{count} were dropped"),
        },
        Deed::TaskTracker(_, _, deed) => match deed {
            TaskTrackerDeed::Drained { leave: true } => "its process was asked to exit".into(),
            TaskTrackerDeed::Drained { leave: false } | TaskTrackerDeed::Undrained => String::new(),
            TaskTrackerDeed::Slots(Some(slots)) => format!("concurrency set to {slots}"),
            TaskTrackerDeed::Slots(None) => "concurrency override removed".into(),
        },
        Deed::Token(_, TokenDeed::Created { name, role, scope, expires }) => {
            token(name.as_str(), *role, scope, *expires)
        }
        Deed::Token(_, TokenDeed::Revoked { name }) => format!("was {name}"),
        Deed::Alarm(_, _, Some(until)) => format!("until {until}"),
        Deed::Alarm(_, _, None) => String::new(),
        Deed::Limits(set) => set.iter().map(limit).collect::<Vec<_>>().join(", "),
        Deed::Note(note) => note.detail.clone(),
    }
}

fn token(name: &str, role: Role, scope: &Scope, expires: Option<Timestamp>) -> String {
    let names = |word: &str, names: Vec<String>| match names.is_empty() {
        true => String::new(),
        false => format!(", {word} {}", names.join(" ")),
    };
    let groups = names("node groups", scope.groups.iter().map(ToString::to_string).collect());
    let kinds = names("kinds", scope.kinds.iter().map(ToString::to_string).collect());
    let expires = expires.map(|expires| format!(", until {expires}")).unwrap_or_default();
    format!("{name}, {role}{groups}{kinds}{expires}")
}

fn limit(set: &LimitSet) -> String {
    let unit = FIELDS.iter().find(|field| field.name == set.name).map(|field| field.unit);
    let shown = |value: u64| match unit {
        Some(LimitUnit::Millis) => Millis::new(value).to_string(),
        Some(LimitUnit::Count | LimitUnit::Bytes) | None => value.to_string(),
    };
    format!("{} from {} to {}", set.name, shown(set.from), shown(set.to))
}

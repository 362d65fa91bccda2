//! `raftsman audit`: lists and exports the audit log.

use clap::Subcommand;
use raftsman_client::CallChannel;
use raftsman_protocol::pb;
use raftsman_protocol::pb::audit_service_client::AuditServiceClient;

use super::GlobalOptions;
use super::common::failure::{CommandResult, Failure};
use super::common::json::{self, JsonObject};
use super::common::output::row_spool::RowSpool;
use super::common::output::{Column, Format, Row, Shape, column, wide};
use super::common::pagination::{Limit, page_size, wants_more};
use super::common::time_args::{TimeBound, time_range};

/// View the audit log of changes
#[derive(Debug, clap::Args)]
pub(super) struct AuditCommand {
    #[command(subcommand)]
    subcommand: Subcommands,
}

#[derive(Debug, Subcommand)]
enum Subcommands {
    /// List audited actions, newest first
    ///
    /// Requires the admin role, or the operator role for all node groups. With `-o jsonl`, every
    /// matching record is exported, one per line.
    ///
    /// Examples:
    ///   raftsman audit list
    ///   raftsman audit list --target 42.0
    ///   raftsman audit list --by shop --action "job cancel" -g trade --since 1w -o json
    ///   raftsman audit list -o jsonl > audit.jsonl
    #[command(visible_alias = "ls", verbatim_doc_comment)]
    List(List),
}

#[derive(Debug, clap::Args)]
struct List {
    /// Only actions by this token (name or id). `owner` matches callers that used a JobTracker's own secret;
    /// `anybody` matches callers that did not have to authenticate
    #[arg(long, value_name = "TOKEN")]
    by: Option<String>,
    /// Only this action, named like its command (such as "job cancel") or by one word of that name
    #[arg(long = "action", value_name = "ACTION")]
    what: Option<String>,
    /// Only actions on this node group or its contents
    #[arg(short = 'g', long, value_name = "GROUP")]
    node_group: Option<String>,
    /// Only actions on this job, run, task id, node group, node, token or alarm
    #[arg(long, value_name = "NAME")]
    target: Option<String>,
    /// Only actions at or after this time: 2031-04-05T06:07:08Z, or 15m for 15 minutes ago
    #[arg(long, value_name = "TIME")]
    since: Option<TimeBound>,
    /// Only actions before this time
    #[arg(long, value_name = "TIME")]
    until: Option<TimeBound>,
    #[command(flatten)]
    limit: Limit,
}

const COLUMNS: [Column; 12] = [
    column("TIME"),
    column("BY"),
    column("FROM"),
    column("ACTION"),
    column("TARGET"),
    column("NODE_GROUP"),
    column("OUTCOME"),
    column("REASON"),
    wide("TASK_ID"),
    wide("CLAIMED_NAME"),
    wide("ROLE"),
    wide("TOKEN"),
];

fn service(via: CallChannel) -> AuditServiceClient<CallChannel> {
    AuditServiceClient::new(via)
}

impl AuditCommand {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let Subcommands::List(list) = self.subcommand;
        list.run(global).await
    }
}

impl List {
    async fn run(self, global: &GlobalOptions) -> CommandResult {
        let (client, output) = (global.connect.client().await?, global.output());
        let is_export = output.format == Format::Jsonl;
        let limit = if is_export { self.limit.or_all() } else { self.limit };
        let wanted = limit.rows_to_request();
        let mut request = pb::ListAuditRequest {
            by: self.by.unwrap_or_default(),
            what: self.what.unwrap_or_default(),
            node_group: self.node_group.unwrap_or_default(),
            target: self.target.unwrap_or_default(),
            time: time_range(self.since, self.until)?,
            page_size: page_size(wanted, 0),
            ..Default::default()
        };
        let (mut rows, mut printed) = (RowSpool::new(output, &COLUMNS, &limit), 0);
        loop {
            let call = async |via, request| service(via).list_audit(request).await;
            let page = client.read(request.clone(), call).await.map_err(Failure::from)?;
            if is_export {
                output.print(Shape::Many, &COLUMNS, &Vec::from_iter(page.records.iter().map(row)))?;
                printed += page.records.len();
            } else {
                page.records.iter().try_for_each(|record| rows.push(&row(record)))?;
            }
            let have = printed + rows.len();
            if !wants_more(wanted, have, &page.next_page_token) {
                break;
            }
            request.page_size = page_size(wanted, have);
            request.page_token = page.next_page_token;
        }
        Ok(rows.print()?)
    }
}

fn row(record: &pb::AuditRecord) -> Row<JsonObject> {
    let role = record.role().to_domain().map(|role| role.to_string());
    Row {
        id: record.number.to_string(),
        cells: vec![
            json::time(record.time),
            record.by.clone(),
            record.address.clone(),
            record.what.clone(),
            record.target.clone(),
            record.node_group.clone(),
            record.outcome.clone(),
            record.reason.clone(),
            record.task_id.clone(),
            record.signed.clone(),
            role.unwrap_or_default(),
            record.token_id.clone(),
        ],
        json: json::to_json(record),
    }
}

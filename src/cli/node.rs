//! `raftsman node`: lists nodes of every type, their connection history and their resource usage.

use clap::{Subcommand, ValueEnum};
use raftsman_protocol::json::Json;
use raftsman_protocol::pb;

use super::GlobalOptions;
use super::common::connect::{monitor, nodes};
use super::common::failure::{CommandResult, Failure};
use super::common::json::{self, JsonObject};
use super::common::output::row_spool::RowSpool;
use super::common::output::{Column, Format, Row, Shape, column, labels_text, wide};
use super::common::pagination::{Limit, page_size, wants_more};
use super::common::time_args::{TimeBound, time_range};
#[cfg(feature = "server")]
use super::health_check::Check;
use super::log_level::LogLevel;

/// The maximum page size that the cluster allows.
const PAGE_SIZE: i32 = 1_000;

/// Inspect nodes: JobTrackers, TaskTrackers and JobClients that receive feedback
#[derive(Debug, clap::Args)]
pub(super) struct NodeCommand {
    #[command(subcommand)]
    subcommand: Subcommands,
}

#[derive(Debug, Subcommand)]
enum Subcommands {
    /// List nodes and their connection state
    ///
    /// Examples:
    ///   raftsman node list
    ///   raftsman node list --type tasktracker --node-group trade --online
    #[command(visible_alias = "ls", verbatim_doc_comment)]
    List(List),
    /// List node connections and disconnections, newest first
    ///
    /// Examples:
    ///   raftsman node history
    ///   raftsman node history -g trade --identity w3 --disconnected --since 1h
    #[command(verbatim_doc_comment)]
    History(History),
    /// Show a node's resource usage: memory, CPU time, threads, files, storage and Raft
    ///
    /// A JobTracker's values are current, regardless of which node receives the request. A
    /// TaskTracker's values come from its last sample, which is at most one minute old.
    ///
    /// Examples:
    ///   raftsman node info n2
    ///   raftsman node info w1 -g trade -o json
    #[command(verbatim_doc_comment)]
    Info {
        /// JobTracker name or TaskTracker identity. Default: the JobTracker that responds
        name: Option<String>,
        /// Node group of the TaskTracker, if several groups use the same identity
        #[arg(short = 'g', long, value_name = "GROUP")]
        node_group: Option<String>,
    },
    /// Check the health of the JobTracker at --addr; exits 4 if the check fails
    ///
    /// Examples:
    ///   raftsman node check --addr n1:5870
    ///   raftsman node check --ready --request-timeout 2s
    #[cfg(feature = "server")]
    #[command(verbatim_doc_comment)]
    Check(Check),
    /// Show or temporarily change the log level of JobTrackers, without a restart
    ///
    /// Examples:
    ///   raftsman node log-level
    ///   raftsman node log-level debug --for 5m
    ///   raftsman node log-level info,raftsman::raft=debug --node n2
    ///   raftsman node log-level --reset
    #[command(verbatim_doc_comment)]
    LogLevel(LogLevel),
}

#[derive(Debug, Default, clap::Args)]
struct History {
    /// Only nodes of this type
    #[arg(long = "type", value_enum, ignore_case = true)]
    node_type: Option<NodeType>,
    /// Only nodes in this node group
    #[arg(short = 'g', long, value_name = "GROUP")]
    node_group: Option<String>,
    /// Only this node
    #[arg(long, value_name = "NAME")]
    identity: Option<String>,
    /// Only connections
    #[arg(long = "connected", conflicts_with = "went")]
    came: bool,
    /// Only disconnections
    #[arg(long = "disconnected")]
    went: bool,
    /// Only events at or after this time: 2031-04-05T06:07:08Z, or 15m for 15 minutes ago
    #[arg(long, value_name = "TIME")]
    since: Option<TimeBound>,
    /// Only events before this time
    #[arg(long, value_name = "TIME")]
    until: Option<TimeBound>,
    #[command(flatten)]
    limit: Limit,
}

const HISTORY_COLUMNS: [Column; 7] = [
    column("TIME"),
    column("TYPE"),
    column("IDENTITY"),
    column("NODE_GROUP"),
    column("EVENT"),
    column("REASON"),
    wide("ID"),
];

impl History {
    async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let limit = self.limit.rows_to_request();
        let mut request = pb::ListNodeEventsRequest {
            r#type: self.node_type.map_or(pb::NodeType::Unspecified, Into::into).into(),
            node_group: self.node_group.unwrap_or_default(),
            identity: self.identity.unwrap_or_default(),
            online: (self.came || self.went).then_some(self.came),
            time: time_range(self.since, self.until)?,
            page_size: page_size(limit, 0),
            ..Default::default()
        };
        let mut rows = RowSpool::new(global.output(), &HISTORY_COLUMNS, &self.limit);
        loop {
            let call = async |via, request| nodes(via).list_node_events(request).await;
            let page = client.read(request.clone(), call).await.map_err(Failure::from)?;
            page.events.iter().try_for_each(|event| rows.push(&event_row(event)))?;
            if !wants_more(limit, rows.len(), &page.next_page_token) {
                break;
            }
            request.page_size = page_size(limit, rows.len());
            request.page_token = page.next_page_token;
        }
        Ok(rows.print()?)
    }
}

fn event_row(event: &pb::NodeEvent) -> Row<JsonObject> {
    let reason = json::enum_name(event.offline_reason().as_str_name(), "OFFLINE_REASON_");
    Row {
        id: event.identity.clone(),
        cells: vec![
            json::time(event.time),
            json::node_type(event.r#type()),
            event.identity.clone(),
            event.node_group.clone(),
            if event.online { "online" } else { "offline" }.into(),
            reason.to_lowercase(),
            event.id.clone(),
        ],
        json: json::to_json(event),
    }
}

#[derive(Debug, Default, clap::Args)]
pub(super) struct List {
    /// Only nodes of this type
    #[arg(long = "type", value_enum, ignore_case = true)]
    node_type: Option<NodeType>,
    /// Only nodes in this node group
    #[arg(short = 'g', long, value_name = "GROUP")]
    node_group: Option<String>,
    /// Only nodes that are online
    #[arg(long)]
    online: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum NodeType {
    /// Servers that store and schedule jobs
    Jobtracker,
    /// Workers that run jobs
    Tasktracker,
    /// Clients that submit jobs; only those that receive feedback are listed
    Jobclient,
}

impl From<NodeType> for pb::NodeType {
    fn from(node_type: NodeType) -> pb::NodeType {
        match node_type {
            NodeType::Jobtracker => pb::NodeType::Jobtracker,
            NodeType::Tasktracker => pb::NodeType::Tasktracker,
            NodeType::Jobclient => pb::NodeType::Jobclient,
        }
    }
}

const COLUMNS: [Column; 11] = [
    column("TYPE"),
    column("IDENTITY"),
    column("NODE_GROUP"),
    column("STATE"),
    column("SINCE"),
    column("EXECUTING"),
    column("ROLE"),
    wide("ID"),
    wide("KINDS"),
    wide("VERSION"),
    wide("LABELS"),
];

impl NodeCommand {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        match self.subcommand {
            Subcommands::List(list) => list.run(global).await,
            Subcommands::History(history) => history.run(global).await,
            Subcommands::Info { name, node_group } => {
                info(name.unwrap_or_default(), node_group.unwrap_or_default(), global).await
            }
            #[cfg(feature = "server")]
            Subcommands::Check(check) => check.run(global).await,
            Subcommands::LogLevel(level) => level.run(global).await,
        }
    }
}

impl List {
    /// Restricts the list to TaskTrackers, for `tasktracker list`.
    pub(super) fn only_tasktrackers(self) -> List {
        List { node_type: Some(NodeType::Tasktracker), ..self }
    }

    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let mut request = pb::ListNodesRequest {
            r#type: self.node_type.map_or(pb::NodeType::Unspecified, Into::into).into(),
            node_group: self.node_group.unwrap_or_default(),
            online_only: self.online,
            page_size: PAGE_SIZE,
            ..Default::default()
        };
        let mut rows = Vec::new();
        loop {
            let call = async |via, request| nodes(via).list_nodes(request).await;
            let page = client.read(request.clone(), call).await.map_err(Failure::from)?;
            rows.extend(page.nodes.iter().map(row));
            if page.next_page_token.is_empty() {
                break;
            }
            request.page_token = page.next_page_token;
        }
        Ok(global.output().print(Shape::Many, &COLUMNS, &rows)?)
    }
}

const INFO_COLUMNS: [Column; 2] = [column("FIELD"), column("VALUE")];

async fn info(identity: String, node_group: String, global: &GlobalOptions) -> CommandResult {
    let client = global.connect.client().await?;
    let request = pb::GetProcessRequest { identity, node_group };
    let call = async |via, request| monitor(via).get_process(request).await;
    let response = client.read(request, call).await.map_err(Failure::from)?;
    let process = response.process.unwrap_or_default();
    let json = json::to_json(&process);
    let output = global.output();
    if !matches!(output.format, Format::Table | Format::Wide) {
        let row = Row { id: process.identity.clone(), cells: Vec::new(), json };
        return Ok(output.print(Shape::One, &INFO_COLUMNS, &[row])?);
    }
    // The table omits unknown values, as the JSON does.
    let line = |(field, value): (&String, &Json)| {
        let text = match value {
            Json::Plain(serde_json::Value::String(text)) => text.clone(),
            value => value.to_string(),
        };
        Row { id: field.clone(), cells: vec![field.clone(), text], json: value.clone() }
    };
    let rows: Vec<_> = json.members().map(line).collect();
    Ok(output.print(Shape::Many, &INFO_COLUMNS, &rows)?)
}

fn row(node: &pb::Node) -> Row<JsonObject> {
    let is_tasktracker = node.r#type() == pb::NodeType::Tasktracker;
    let executing =
        if is_tasktracker { format!("{}/{}", node.executing, node.capacity) } else { String::new() };
    let all = if node.excludes_commands { "all except sh" } else { "all" };
    let kinds = if is_tasktracker && node.kinds.is_empty() { all.into() } else { node.kinds.join(",") };
    Row {
        id: node.identity.clone(),
        cells: vec![
            json::node_type(node.r#type()),
            node.identity.clone(),
            node.node_group.clone(),
            state(node).into(),
            json::time(node.since_time),
            executing,
            node.role.clone(),
            node.id.clone(),
            kinds,
            node.version.clone(),
            labels_text(&node.labels),
        ],
        json: json::to_json(node),
    }
}

fn state(node: &pb::Node) -> &'static str {
    match (node.online, node.draining) {
        (false, true) => "offline, drained",
        (false, false) => "offline",
        (true, true) => "drained",
        (true, false) => "online",
    }
}

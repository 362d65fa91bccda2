//! `raftsman node log-level`: shows or temporarily overrides the log filter of JobTrackers.

use raftsman_client::ClientError;
use raftsman_domain::Millis;
use raftsman_protocol::pb::monitor_service_client::MonitorServiceClient;
use raftsman_protocol::{duration, pb};
use tonic::Status;

use super::GlobalOptions;
use super::common::failure::{CommandResult, Failure};
use super::common::json::{self, millis};
use super::common::output::{Column, Row, Shape, column};

#[derive(Debug, clap::Args)]
pub(super) struct LogLevel {
    /// Log filter: off, error, warn, info, debug, trace, or per-module levels such as
    /// info,raftsman::raft=debug. Omit it to show the current filter
    #[arg(value_name = "FILTER", conflicts_with = "reset")]
    filter: Option<String>,
    /// Only this JobTracker, by name or id. Default: all JobTrackers
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// How long the override lasts, at most one day
    #[arg(long = "for", value_name = "DURATION", default_value = "10m")]
    span: Millis,
    /// Restore the configured filter
    #[arg(long)]
    reset: bool,
}

const COLUMNS: [Column; 5] =
    [column("NODE"), column("FILTER"), column("EXPIRES_IN"), column("CONFIGURED"), column("ERROR")];

impl LogLevel {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        // Connect directly, because this command is needed most when the cluster has no leader.
        let mut monitor = MonitorServiceClient::new(global.connect.direct_channel().await?);
        let node = self.node.unwrap_or_default();
        let filter = if self.reset { Some(String::new()) } else { self.filter };
        let nodes = match filter {
            Some(filter) => {
                let request = pb::SetLogLevelRequest { node, filter, keep_for: Some(duration(self.span)) };
                monitor.set_log_level(request).await.map_err(rejected)?.into_inner().nodes
            }
            None => {
                let request = pb::GetLogLevelRequest { node };
                monitor.get_log_level(request).await.map_err(rejected)?.into_inner().nodes
            }
        };
        let rows: Vec<Row<_>> = nodes.iter().map(row).collect();
        global.output().print(Shape::Many, &COLUMNS, &rows)?;
        match nodes.iter().find(|node| !node.problem.is_empty()) {
            Some(node) => Err(Failure::Failed(anyhow::anyhow!("{}: {}", node.node, node.problem))),
            None => Ok(()),
        }
    }
}

fn rejected(status: Status) -> Failure {
    ClientError::Refused(status.into()).into()
}

fn row(node: &pb::NodeLogLevel) -> Row<json::JsonObject> {
    // Round up to whole seconds, to show 300s rather than 299.999s.
    let rounded = |remaining| Millis::from_secs(millis(remaining).get().div_ceil(1000)).to_string();
    let remaining = node.stays.map(rounded).unwrap_or_default();
    let cells = [&node.node, &node.filter, &remaining, &node.configured_filter, &node.problem];
    Row { id: node.node.clone(), cells: cells.map(String::clone).to_vec(), json: json::to_json(node) }
}

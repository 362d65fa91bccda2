//! `raftsman gate`: manages the gates that limit the concurrency, order and rate of runs by key.

mod set;
mod show;
pub(super) mod text;

use clap::Subcommand;
use raftsman_client::{ClientError, JobClient};
use raftsman_protocol::pb;

use super::GlobalOptions;
use super::common::connect::{gates, new_idempotency};
use super::common::failure::CommandResult;
use super::common::json::{JsonObject, to_json};
use super::common::output::{Row, Shape, column, print_stderr};
use super::job::NODE_GROUP_DEFAULT;

pub(super) use set::{probe_range, rate};

/// Limit the concurrency, order and rate of jobs by key
#[derive(Debug, clap::Args)]
pub(super) struct GateCommand {
    #[command(subcommand)]
    subcommand: Subcommands,
}

#[derive(Debug, Subcommand)]
enum Subcommands {
    Set(set::Set),
    #[command(visible_alias = "ls")]
    List(show::List),
    #[command(visible_alias = "get")]
    Show(show::Show),
    /// Reopen a key that a failed run has halted, or reset its breaker
    ///
    /// The failed run stays failed, and the next run of the key starts. To run the failed one again
    /// first, use `raftsman job retry` instead.
    ///
    /// Examples:
    ///   raftsman gate release orders -g trade --key order-17
    ///   raftsman gate release webhooks -g trade --key acme --breaker
    #[command(verbatim_doc_comment)]
    Release {
        #[command(flatten)]
        gate: GateRef,
        /// Key to reopen; with --breaker, the default is the empty key of jobs that name none
        #[arg(long, value_name = "KEY", allow_negative_numbers = true, required_unless_present = "breaker")]
        key: Option<String>,
        /// Reset the key's tripped breaker instead, so that its runs start; a halt stays
        #[arg(long, conflicts_with = "halted_by")]
        breaker: bool,
        /// Change nothing and exit 6 if another run than this one has halted the key
        #[arg(long, value_name = "RUN_ID")]
        halted_by: Option<raftsman_domain::RunId>,
    },
    /// Delete a gate that has no active runs and no halted keys
    ///
    /// Example:
    ///   raftsman gate delete old-exports -g trade
    #[command(visible_alias = "rm", verbatim_doc_comment)]
    Delete {
        #[command(flatten)]
        gate: GateRef,
    },
}

/// The gate that a command acts on.
#[derive(Debug, clap::Args)]
struct GateRef {
    /// Name of the gate
    #[arg(value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    name: String,
    /// Node group of the gate
    #[arg(short = 'g', long, value_name = "GROUP", default_value = NODE_GROUP_DEFAULT)]
    node_group: String,
}

impl GateCommand {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        match self.subcommand {
            Subcommands::Set(set) => set.run(global).await,
            Subcommands::List(list) => list.run(global).await,
            Subcommands::Show(show) => show.run(global).await,
            Subcommands::Release { gate, key, breaker, halted_by } => {
                let request = pb::ReleaseGateKeyRequest {
                    node_group: gate.node_group.clone(),
                    name: gate.name.clone(),
                    key: key.unwrap_or_default(),
                    halted_by_run_id: halted_by.map(|run| run.to_string()).unwrap_or_default(),
                    breaker,
                    idempotency: new_idempotency(),
                };
                release(global, &gate, request).await
            }
            Subcommands::Delete { gate } => delete(global, &gate).await,
        }
    }
}

async fn release(
    global: &GlobalOptions,
    gate: &GateRef,
    request: pb::ReleaseGateKeyRequest,
) -> CommandResult {
    let client = global.connect.client().await?;
    let (key, is_reset) = (request.key.clone(), request.breaker);
    let (state, outcome) = if is_reset { ("tripped", "RESET") } else { ("halted", "RELEASED") };
    let response =
        client.call(request, async |via, request| gates(via).release_gate_key(request).await).await?;
    if !response.changed {
        let status = gate.get(&client, Some(key.clone()), 1).await.ok().and_then(|found| found.key);
        let is_tripped = !is_reset && status.is_some_and(|status| status.breaker.is_some());
        let hint = if is_tripped { "; its breaker has tripped, so add --breaker to reset that" } else { "" };
        print_stderr(format_args!("key {key:?} of gate {} is not {state}; nothing changed{hint}", gate.name));
    }
    let outcome = if response.changed { outcome } else { "UNCHANGED" };
    gate.print_outcome(global, outcome, to_json(&response).with("key", key.as_str()))
}

async fn delete(global: &GlobalOptions, gate: &GateRef) -> CommandResult {
    let client = global.connect.client().await?;
    let request = pb::DeleteGateRequest {
        node_group: gate.node_group.clone(),
        name: gate.name.clone(),
        idempotency: new_idempotency(),
        ..Default::default()
    };
    let response = client.call(request, async |via, request| gates(via).delete_gate(request).await).await?;
    gate.print_outcome(global, "DELETED", to_json(&response))
}

impl GateRef {
    async fn get(
        &self,
        client: &JobClient,
        key: Option<String>,
        keys_max: i32,
    ) -> Result<pb::GetGateResponse, ClientError> {
        let (node_group, name) = (self.node_group.clone(), self.name.clone());
        let request = pb::GetGateRequest { node_group, name, key, keys_max, consistency: 0 };
        client.read(request, async |via, request| gates(via).get_gate(request).await).await
    }

    fn print_outcome(&self, global: &GlobalOptions, outcome: &str, response: JsonObject) -> CommandResult {
        let (name, node_group) = (self.name.as_str(), self.node_group.as_str());
        let row = Row {
            id: name.into(),
            cells: vec![name.into(), node_group.into(), outcome.into()],
            json: response.with("name", name).with("node_group", node_group).with("outcome", outcome),
        };
        let columns = [column("GATE"), column("NODE_GROUP"), column("OUTCOME")];
        Ok(global.output().print(Shape::One, &columns, &[row])?)
    }
}

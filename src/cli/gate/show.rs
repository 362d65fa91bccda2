//! `raftsman gate list` and `raftsman gate show`.

use std::collections::BTreeSet;

use raftsman_protocol::pb;

use super::GateRef;
use super::text::{limits_text, override_text, trip_text};
use crate::GlobalOptions;
use crate::common::connect::gates;
use crate::common::failure::CommandResult;
use crate::common::json::{self, JsonObject, to_json};
use crate::common::output::{Column, Format, Row, Shape, column, print_stderr, wide, write_raw};

/// List gates with their limits and current use
///
/// Examples:
///   raftsman gate list
///   raftsman gate list -g trade -o wide
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct List {
    /// Only gates in this node group
    #[arg(short = 'g', long, value_name = "GROUP")]
    node_group: Option<String>,
}

/// Show a gate with its halted, tripped, busiest, most delayed and overridden keys
///
/// Examples:
///   raftsman gate show exports -g trade
///   raftsman gate show exports -g trade --key acme -o json
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Show {
    #[command(flatten)]
    gate: GateRef,
    /// Show this key; a table then shows no other
    #[arg(long, value_name = "KEY", allow_negative_numbers = true)]
    key: Option<String>,
    /// Maximum number of keys of each kind, up to 1000
    #[arg(short = 'n', long, value_name = "COUNT", default_value_t = 10)]
    #[arg(value_parser = clap::value_parser!(i32).range(1..=1000))]
    limit: i32,
}

const GATE_COLUMNS: [Column; 13] = [
    column("GATE"),
    column("NODE_GROUP"),
    column("PERMITS"),
    column("READY"),
    column("KEYS"),
    column("HALTED"),
    wide("ACTIVE"),
    wide("OVERRIDES"),
    wide("SET_BY"),
    wide("REVISION"),
    wide("THROTTLED_UNTIL"),
    column("LIMITS"),
    column("TRIPPED"),
];

const KEY_COLUMNS: [Column; 9] = [
    column("KEY"),
    column("PERMITS"),
    column("READY"),
    column("OLDEST_DUE"),
    column("HALTED_BY"),
    column("OVERRIDE"),
    wide("THROTTLED_UNTIL"),
    wide("HOLDERS"),
    column("BREAKER"),
];

impl List {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let request =
            pb::ListGatesRequest { node_group: self.node_group.unwrap_or_default(), consistency: 0 };
        let listed = client.read(request, async |via, request| gates(via).list_gates(request).await).await?;
        let rows: Vec<_> = listed.gates.iter().map(gate_row).collect();
        Ok(global.output().print(Shape::Many, &GATE_COLUMNS, &rows)?)
    }
}

impl Show {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let found = self.gate.get(&client, self.key, self.limit).await?;
        let (output, gate) = (global.output(), found.gate.clone().unwrap_or_default());
        output.print(Shape::One, &GATE_COLUMNS, &[Row { json: to_json(&found), ..gate_row(&gate) }])?;
        let keys = key_rows(&found);
        if !matches!(output.format, Format::Table | Format::Wide) || keys.is_empty() {
            return Ok(());
        }
        write_raw(b"\n")?;
        output.print(Shape::Many, &KEY_COLUMNS, &keys)?;
        let most = gate.active_keys.max(gate.halted_keys).max(gate.tripped_keys).max(gate.overridden_keys);
        if found.key.is_none() && most > keys.len() as u64 {
            print_stderr("the gate has more keys; raise --limit, or name one with --key");
        }
        Ok(())
    }
}

fn gate_row(gate: &pb::Gate) -> Row<JsonObject> {
    let set_by = match gate.limits {
        None => "",
        Some(_) if gate.declared => "job",
        Some(_) if !gate.job_set.is_empty() && !gate.overridden => &format!("job set {}", gate.job_set),
        Some(_) => "operator",
    };
    Row {
        id: gate.name.clone(),
        cells: vec![
            gate.name.clone(),
            gate.node_group.clone(),
            permits_cell(gate.permits, gate.limits.as_ref().and_then(|limits| limits.total_concurrency)),
            gate.ready_runs.to_string(),
            gate.active_keys.to_string(),
            gate.halted_keys.to_string(),
            gate.active_runs.to_string(),
            gate.overridden_keys.to_string(),
            set_by.into(),
            gate.revision.to_string(),
            json::time(gate.throttled_until_time),
            gate.limits.as_ref().map_or_else(|| "deleted; its runs wait for `gate set`".into(), limits_text),
            gate.tripped_keys.to_string(),
        ],
        json: to_json(gate),
    }
}

/// Returns the requested key, or else each listed key once, starting with those that need attention.
fn key_rows(found: &pb::GetGateResponse) -> Vec<Row<()>> {
    if let Some(key) = &found.key {
        return vec![key_row(key)];
    }
    let lists = [
        &found.halted_keys,
        &found.tripped_keys,
        &found.busiest_keys,
        &found.most_delayed_keys,
        &found.overridden_keys,
    ];
    let mut seen = BTreeSet::new();
    lists.into_iter().flatten().filter(|status| seen.insert(status.key.clone())).map(key_row).collect()
}

fn key_row(status: &pb::GateKeyStatus) -> Row<()> {
    Row {
        id: status.key.clone(),
        cells: vec![
            // A blank first cell would shift the row.
            if status.key.trim().is_empty() { format!("{:?}", status.key) } else { status.key.clone() },
            permits_cell(status.permits, status.concurrency),
            status.ready_runs.to_string(),
            json::time(status.oldest_due_time),
            status.halted_by_run_id.clone(),
            status.limits.as_ref().map(override_text).unwrap_or_default(),
            json::time(status.throttled_until_time),
            status.holder_run_ids.join(","),
            status.breaker.as_ref().map(trip_text).unwrap_or_default(),
        ],
        json: (),
    }
}

fn permits_cell(permits: u64, limit: Option<i32>) -> String {
    limit.map_or_else(|| permits.to_string(), |limit| format!("{permits}/{limit}"))
}

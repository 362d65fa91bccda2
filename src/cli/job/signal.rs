//! `raftsman job signal`: sends a signal to an active run.

use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use raftsman_protocol::pb;
use raftsman_protocol::pb::signal_request::Target::{JobId, RunId};

use super::submit::read_payload;
use super::target::RunTarget;
use crate::GlobalOptions;
use crate::common::connect::{new_idempotency, workflows};
use crate::common::failure::CommandResult;
use crate::common::json::to_json;
use crate::common::output::{Row, Shape, column};

/// Send a signal, with optional data, to an active run
///
/// The run keeps the signal until its code, or a step of its workflow, receives it. A job id or
/// task id stands for the job's only active run. Exits 6 if the job has no active run or several,
/// if the run has ended, or if it already has 100 unread signals.
///
/// Examples:
///   raftsman job signal order-17 packed --payload '{"parcel":17}'
///   raftsman job signal --task-id order-17 -g trade paid --request-id payment-903
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment, allow_missing_positional = true)]
pub(super) struct Signal {
    #[command(flatten)]
    target: RunTarget,
    /// Name of the signal
    #[arg(value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    name: String,
    /// Data of the signal as text, up to 64 KiB
    #[arg(long, value_name = "TEXT", allow_negative_numbers = true, conflicts_with = "payload_file")]
    payload: Option<String>,
    /// Read the data from a file, or from stdin with `-`
    #[arg(long, value_name = "FILE")]
    payload_file: Option<PathBuf>,
    /// Idempotency key: for 24 hours, a request with the same key sends no second signal
    #[arg(long, value_name = "NAME")]
    request_id: Option<String>,
}

impl Signal {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let payload = read_payload(self.payload, self.payload_file)?.unwrap_or_default();
        let client = global.connect.client().await?;
        let id = self.target.id(&client).await?;
        let named = self.request_id.map(|request_id| pb::Idempotency { request_id, ..Default::default() });
        let request = pb::SignalRequest {
            target: Some(if id.contains('/') { RunId(id) } else { JobId(id) }),
            name: self.name.clone(),
            payload,
            idempotency: named.or_else(new_idempotency),
        };
        let response =
            client.call(request, async |via, request| workflows(via).signal(request).await).await?;
        let row = Row {
            id: response.run_id.clone(),
            json: to_json(&response),
            cells: vec![response.run_id, "SENT".into(), self.name],
        };
        let columns = [column("RUN"), column("OUTCOME"), column("SIGNAL")];
        Ok(global.output().print(Shape::One, &columns, &[row])?)
    }
}

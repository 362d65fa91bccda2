//! `raftsman log`: exports the Raft log entries that one JobTracker has applied, as JSON lines.

use std::io::{self, Write};

use clap::Subcommand;
use raftsman_client::ClientError;
use raftsman_protocol::pb;
use raftsman_protocol::pb::cluster_service_client::ClusterServiceClient;
use serde_json::value::RawValue;

use super::GlobalOptions;
use super::common::connect::RESPONSE_BYTES_MAX;
use super::common::failure::{CommandResult, Failure};
use super::common::json;

/// Inspect the replicated Raft log
#[derive(Debug, clap::Args)]
pub(super) struct LogCommand {
    #[command(subcommand)]
    subcommand: Subcommands,
}

#[derive(Debug, Subcommand)]
enum Subcommands {
    /// Print the log entries that a JobTracker has applied, one JSON object per line
    ///
    /// Reads from the JobTracker at --addr. Entries that were applied before the export started
    /// have no replies or digest, and purged entries are omitted. See `raftsman help log-export`
    /// for the format.
    ///
    /// Example:
    ///   raftsman log export --addr n2:5870 --from 1000 --follow
    #[command(verbatim_doc_comment)]
    Export {
        /// Index of the first entry to print
        #[arg(long, default_value_t, value_name = "INDEX")]
        from: u64,
        /// Keep printing entries as they are applied
        #[arg(long)]
        follow: bool,
    },
}

/// One line of output, which describes one log entry.
#[derive(serde::Serialize)]
struct EntryLine {
    index: u64,
    term: u64,
    at: String,
    digest: Option<String>,
    commands: Vec<Command>,
}

#[derive(serde::Serialize)]
struct Command {
    command: Box<RawValue>,
    reply: Option<Box<RawValue>>,
}

impl LogCommand {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        match self.subcommand {
            Subcommands::Export { from, follow } => export(global, from, follow).await,
        }
    }
}

async fn export(global: &GlobalOptions, from_index: u64, follow: bool) -> CommandResult {
    let client = ClusterServiceClient::new(global.connect.direct_channel().await?);
    let mut client = client.max_decoding_message_size(RESPONSE_BYTES_MAX);
    let rejected = |status: tonic::Status| ClientError::Refused(status.into());
    let records = client.export_log(pb::ExportLogRequest { from_index, follow }).await;
    let mut records = records.map_err(rejected)?.into_inner();
    while let Some(record) = records.message().await.map_err(rejected)? {
        let mut text = serde_json::to_string(&line(record)?).map_err(anyhow::Error::from)?;
        text.push('\n');
        let mut out = io::stdout().lock();
        out.write_all(text.as_bytes())?;
        out.flush()?;
    }
    Ok(())
}

fn line(record: pb::ExportLogResponse) -> Result<EntryLine, Failure> {
    let commands: Result<_, _> = record.commands.into_iter().map(command).collect();
    Ok(EntryLine {
        index: record.index,
        term: record.term,
        at: json::time(record.at),
        digest: (!record.digest.is_empty()).then_some(record.digest),
        commands: commands?,
    })
}

fn command(applied: pb::AppliedCommand) -> Result<Command, Failure> {
    let raw = |text: String| RawValue::from_string(text).map_err(|error| Failure::Failed(error.into()));
    let reply = if applied.reply_json.is_empty() { None } else { Some(raw(applied.reply_json)?) };
    Ok(Command { command: raw(applied.command_json)?, reply })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_reply_and_digest_are_null() {
        let command_json = r#"{"tick":{}}"#.to_owned();
        let known = pb::AppliedCommand { command_json, reply_json: r#"{"done":{}}"#.into() };
        let unknown = pb::AppliedCommand { reply_json: String::new(), ..known.clone() };
        let digest = "00000000000000ff".to_owned();
        let at = Some(prost_types::Timestamp { seconds: 1, nanos: 0 });
        let record = pb::ExportLogResponse { index: 7, term: 2, at, digest, commands: vec![known, unknown] };
        let blank = pb::ExportLogResponse { index: 8, term: 3, ..pb::ExportLogResponse::default() };
        let lines: Vec<String> = [record, blank]
            .map(|record| {
                serde_json::to_string(&line(record).expect("the record contains valid JSON"))
                    .expect("the line is serializable")
            })
            .into();
        expect_test::expect![[r#"
            {"index":7,"term":2,"at":"1970-01-01T00:00:01.000Z","digest":"00000000000000ff","commands":[{"command":{"tick":{}},"reply":{"done":{}}},{"command":{"tick":{}},"reply":null}]}
            {"index":8,"term":3,"at":"","digest":null,"commands":[]}"#]]
        .assert_eq(&lines.join("\n"));
    }
}

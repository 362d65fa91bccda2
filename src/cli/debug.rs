//! `raftsman debug bundle`: collects diagnostics into one archive that is safe to share.
//!
//! The archive contains no payloads, results or job logs. All text passes through [`redacted`] before it is
//! added.

mod archive;
mod redact;

use std::fmt::Display;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use clap::Subcommand;
use raftsman_domain::{Clock, SystemClock};
use raftsman_protocol::pb;
use raftsman_protocol::pb::alarm_service_client::AlarmServiceClient;
use serde_json::{Value, json};

use self::archive::Archive;
use self::redact::redacted;
use super::GlobalOptions;
use super::common::connect::{cluster, monitor, nodes};
use super::common::failure::{CommandResult, Failure};
use super::common::json::to_json;
use super::common::output::{Row, Shape, column};
use super::common::{http_get, json};
use super::jobtracker::Settings;

/// Only this many bytes from the end of the log are included.
const LOG_BYTES_MAX: usize = 4 << 20;
const LOG_LINES: &str = "10000";
/// The name of the JobTracker's systemd unit in the package.
const UNIT: &str = "raftsman-jobtracker";

/// Collect diagnostics for troubleshooting
#[derive(Debug, clap::Args)]
pub(super) struct DebugCommand {
    #[command(subcommand)]
    subcommand: Subcommands,
}

#[derive(Debug, Subcommand)]
enum Subcommands {
    /// Write a diagnostics archive with secrets removed
    ///
    /// The tar.gz archive contains this host's configuration and log, and the status, metrics,
    /// memory use and threads of every JobTracker. The log comes from the systemd journal, or from
    /// --log. Payloads, results and job logs are excluded, and tokens and passwords are redacted.
    /// Anything that could not be collected is listed in missing.txt. Review the archive before you
    /// share it.
    ///
    /// Example:
    ///   raftsman debug bundle raftsman-debug.tar.gz
    #[command(verbatim_doc_comment)]
    Bundle(Box<Bundle>),
}

#[derive(Debug, clap::Args)]
struct Bundle {
    /// Path of the archive to write
    file: PathBuf,
    /// JobTracker log file to include; only its last 4 MiB are used
    #[arg(long, value_name = "FILE")]
    log: Option<PathBuf>,
    #[command(flatten)]
    settings: Settings,
}

/// The archive being built, and the items that could not be collected.
struct BundleContents {
    archive: Archive,
    missing: Vec<String>,
}

impl BundleContents {
    /// Adds a redacted file, or records why it is missing.
    fn add(&mut self, name: &str, text: Result<String, impl Display>) {
        match text {
            Ok(text) => self.archive.add(name, redacted(&text).as_bytes()),
            Err(why) => self.missing.push(redacted(&format!("{name}: {why}\n"))),
        }
    }

    fn add_json(&mut self, name: &str, value: Result<Value, Failure>) {
        let text = value.map(|value| format!("{value:#}\n"));
        self.add(name, text.map_err(|failure| failure.message().trim().replace('\n', " ")));
    }
}

impl DebugCommand {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let Subcommands::Bundle(bundle) = self.subcommand;
        bundle.run(global).await
    }
}

impl Bundle {
    async fn run(self, global: &GlobalOptions) -> CommandResult {
        let mut all = BundleContents { archive: Archive::new(SystemClock.wall()), missing: Vec::new() };
        let about = json!({
            "release": env!("CARGO_PKG_VERSION"), "time": SystemClock.wall().to_string(),
            "host": raftsman_platform::host(), "processors": std::thread::available_parallelism().map_or(0, usize::from),
        });
        all.add_json("about.json", Ok(about));
        all.add("configuration.txt", configuration(self.settings));
        all.add("log.txt", log(self.log.as_deref()));
        collect_from_cluster(global, &mut all).await;
        let missing = all.missing.concat();
        all.archive.add("missing.txt", missing.as_bytes());
        let files = all.archive.files();
        let bytes = all.archive.finish()?;
        raftsman_platform::permissions::create(&self.file)?.write_all(&bytes)?;
        let path = self.file.display().to_string();
        let json = json!({ "file": path, "bytes": bytes.len(), "files": files, "missing": missing.lines().collect::<Vec<_>>() });
        let cells = vec![path.clone(), files.len().to_string(), bytes.len().to_string()];
        let columns = [column("FILE"), column("FILES"), column("BYTES")];
        Ok(global.output().print(Shape::One, &columns, &[Row { id: path, cells, json }])?)
    }
}

/// Lists each setting with its value and source.
fn configuration(settings: Settings) -> Result<String, anyhow::Error> {
    let settings = settings.load()?.effective();
    let lines = settings.iter().map(|one| format!("{} = {}    # {}\n", one.key, one.value, one.origin));
    Ok(lines.collect())
}

/// Returns the tail of `file`, or of the local JobTracker's systemd journal.
fn log(file: Option<&Path>) -> Result<String, anyhow::Error> {
    let bytes = match file {
        Some(file) => std::fs::read(file)?,
        None => {
            let mut journal = Command::new("journalctl");
            journal.args(["--unit", UNIT, "--lines", LOG_LINES, "--no-pager", "--quiet"]);
            journal.stdin(Stdio::null()).output()?.stdout
        }
    };
    anyhow::ensure!(!bytes.is_empty(), "the log is empty; specify a log file with --log");
    let end = &bytes[bytes.len().saturating_sub(LOG_BYTES_MAX)..];
    // Drop the truncated first line, because it may have lost the prefix that marks a secret for redaction.
    let whole = if end.len() < bytes.len() {
        end.splitn(2, |byte| *byte == b'\n').nth(1).unwrap_or_default()
    } else {
        end
    };
    Ok(String::from_utf8_lossy(whole).into_owned())
}

async fn collect_from_cluster(global: &GlobalOptions, all: &mut BundleContents) {
    let client = match global.connect.client().await {
        Ok(client) => client,
        Err(failure) => return all.add_json("cluster.json", Err(failure)),
    };
    let get_status = async |via, request| cluster(via).status(request).await;
    let status = match client.read(pb::StatusRequest {}, get_status).await {
        Ok(status) => global.connect.prefer_view_with_leader(status).await,
        Err(error) => return all.add_json("cluster.json", Err(error.into())),
    };
    let members: Vec<Value> = status.nodes.iter().map(|node| json!(to_json(node))).collect();
    let about = json!({
        "cluster_id": status.cluster_id, "leader_id": status.leader_id, "term": status.term,
        "time": json::time(status.time), "feature_level": status.feature_level, "nodes": members,
    });
    all.add_json("cluster.json", Ok(about));
    for node in status.nodes {
        let name: String = node.name.chars().map(|c| if c.is_alphanumeric() { c } else { '-' }).collect();
        let connection = global
            .connect
            .member(&node)
            .await
            .map(|(channel, _)| channel)
            .map_err(|failure| to_one_line_error(failure).to_string());
        for (path, file) in [("/metrics", "metrics.txt"), ("/readyz", "readyz.txt")] {
            let body = async {
                http_get::get(
                    &mut connection.clone().map_err(anyhow::Error::msg)?,
                    path,
                    global.connect.request_timeout,
                )
                .await
            };
            let body = body.await.map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
            all.add(&format!("nodes/{name}/{file}"), body);
        }
        let request = pb::GetProcessRequest { identity: node.name, ..Default::default() };
        let process =
            client.read(request, async |via, request| monitor(via).get_process(request).await).await;
        let process =
            process.map(|response| json!(response.process.as_ref().map(to_json))).map_err(Failure::from);
        all.add_json(&format!("nodes/{name}/process.json"), process);
    }
    let consistency = pb::Consistency::Stale.into();
    let request = pb::ListNodeGroupsRequest { consistency, ..Default::default() };
    let groups = client.read(request, async |via, request| nodes(via).list_node_groups(request).await).await;
    let groups = groups.map(|all| json!(all.node_groups.iter().map(to_json).collect::<Vec<_>>()));
    all.add_json("node-groups.json", groups.map_err(Failure::from));
    let request = pb::ListAlarmsRequest { consistency, ..Default::default() };
    let call = async |via, request| AlarmServiceClient::new(via).list_alarms(request).await;
    let alarms = client.read(request, call).await;
    let alarms = alarms.map(|all| json!(all.alarms.iter().map(to_json).collect::<Vec<_>>()));
    all.add_json("alarms.json", alarms.map_err(Failure::from));
    let request = pb::GetLimitsRequest { consistency };
    let limits = client.read(request, async |via, request| cluster(via).get_limits(request).await).await;
    let limits = limits.map(|all| json!(all.limits.iter().map(to_json).collect::<Vec<_>>()));
    all.add_json("limits.json", limits.map_err(Failure::from));
}

fn to_one_line_error(failure: Failure) -> anyhow::Error {
    anyhow::anyhow!(failure.message().trim().replace('\n', " "))
}

//! `raftsman snapshot`: saves the whole state of a cluster to a file, inspects such a file, and restores it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use clap::{Subcommand, ValueEnum};
use indicatif::{ProgressBar, ProgressStyle};
use raftsman_client::ClientError;
use raftsman_domain::{Clock, SystemClock, TaskId, Timestamp};
use raftsman_jobtracker::backup::{
    self, Inventory, MissedPolicy, OverdueCounts, OverdueItem, SnapshotFileError, SnapshotState,
    SnapshotSummary,
};
use raftsman_protocol::pb;
use raftsman_protocol::pb::cluster_service_client::ClusterServiceClient;
use serde_json::json;
use tempfile::NamedTempFile;

use super::GlobalOptions;
use super::common::failure::{CommandResult, Failure};
use super::common::fencing_floor::FencingFloor;
use super::common::output::{Column, Format, Row, Shape, column, counted, print_stderr, write_raw};
use super::common::shutdown::register_shutdown_signal;
use super::jobtracker::Settings;

/// Back up and restore a cluster
#[derive(Debug, clap::Args)]
pub(super) struct SnapshotCommand {
    #[command(subcommand)]
    subcommand: Subcommands,
}

#[derive(Debug, Subcommand)]
enum Subcommands {
    /// Save all jobs, results, logs, limits and tokens to a file while the cluster runs
    ///
    /// Any JobTracker can serve the snapshot. The file appears only after it is complete and
    /// verified. It contains all payloads, so it is readable only by you.
    ///
    /// Examples:
    ///   raftsman snapshot save raftsman.snapshot
    ///   raftsman snapshot save - --addr n2:5870 | sha256sum
    #[command(verbatim_doc_comment)]
    Save {
        /// File to write, or - for stdout
        file: PathBuf,
        /// Save the state of the JobTracker at --addr, even without a leader; recent changes may be missing
        #[arg(long)]
        stale: bool,
    },
    /// Verify a snapshot file and summarize its contents; no server is needed
    ///
    /// Example:
    ///   raftsman snapshot inspect raftsman.snapshot
    #[command(verbatim_doc_comment)]
    Inspect {
        /// Snapshot file
        file: PathBuf,
    },
    /// Start a new cluster from a snapshot file
    ///
    /// Restores the snapshot into the empty data directory of one JobTracker. Use that JobTracker's
    /// settings, and run the command as its user.
    ///
    /// To restore a three-node cluster, stop all nodes and empty their data directories. Restore on
    /// n1 and start it. Then start n2 and n3, and add each with `raftsman cluster add n2:5871` and
    /// `raftsman cluster promote n2`.
    ///
    /// API tokens are valid as of the snapshot, and new ids are higher than all old ones. Running
    /// TaskTrackers and JobClients reconnect to the new cluster. JobTrackers of the old cluster
    /// cannot join it.
    ///
    /// Examples:
    ///   raftsman snapshot restore raftsman.snapshot --missed list
    ///   raftsman snapshot restore raftsman.snapshot --data-dir /var/lib/raftsman
    #[command(verbatim_doc_comment)]
    Restore(Box<Restore>),
}

#[derive(Debug, clap::Args)]
struct Restore {
    /// Snapshot file
    file: PathBuf,
    /// How to handle runs that were in flight when the snapshot was saved, or have become due since
    #[arg(long, value_enum, ignore_case = true, default_value = "skip", value_name = "POLICY")]
    missed: MissedRuns,
    /// Report the changes without making them
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    floor: FencingFloor,
    #[command(flatten)]
    settings: Settings,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum MissedRuns {
    /// Run none of them: started runs become DEAD and the rest SKIPPED. Use `raftsman job trigger` to run one
    Skip,
    /// Treat it as an outage: started runs run again, and each job runs once for the rest, or follows its
    /// misfire policy. At-most-once jobs are treated as with `hold`
    #[value(alias = "run_once")]
    RunOnce,
    /// Suspend one-shot jobs and their workflows for review; see `raftsman job list --held`. Periodic jobs are
    /// treated as with `skip`
    Hold,
    /// List the runs without restoring
    List,
}

const SUMMARY_COLUMNS: [Column; 2] = [column("FIELD"), column("VALUE")];
const DUE_COLUMNS: [Column; 5] =
    [column("ID"), column("NODE_GROUP"), column("DUE"), column("STATE"), column("TASK_ID")];

impl SnapshotCommand {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        match self.subcommand {
            Subcommands::Save { file, stale } if file == Path::new("-") => save(global, &file, stale).await,
            Subcommands::Save { file, stale } => cancel_on_signal(save(global, &file, stale)).await,
            Subcommands::Inspect { file } => {
                let found = inspect(file.clone()).await?;
                show(global, &file, &found)
            }
            Subcommands::Restore(restore) => cancel_on_signal(restore.run(global)).await,
        }
    }
}

async fn save(global: &GlobalOptions, file: &Path, stale: bool) -> CommandResult {
    let rejected = |status: tonic::Status| ClientError::Refused(status.into());
    let connect = &global.connect;
    let channel = if stale { connect.direct_channel().await? } else { connect.ready_channel().await? };
    let mut client = ClusterServiceClient::new(channel);
    let parts = client.save_snapshot(pb::SaveSnapshotRequest { stale }).await;
    let mut parts = parts.map_err(rejected)?.into_inner();
    let progress = progress("{spinner} {binary_bytes} saved  {binary_bytes_per_sec}");
    if file == Path::new("-") {
        while let Some(part) = parts.message().await.map_err(rejected)? {
            // The cause becomes text, because a closed pipe would otherwise count as a success.
            write_raw(&part.data).map_err(|error| anyhow::anyhow!("the snapshot is incomplete: {error}"))?;
            progress.inc(part.data.len() as u64);
        }
        return Ok(());
    }
    let target = resolve_target(file).with_context(|| format!("cannot write {}", file.display()))?;
    let folder = target.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    // The temporary file is deleted unless it is persisted under its final name.
    let create_temporary = || NamedTempFile::with_prefix_in(".raftsman-snapshot-", folder);
    let mut unfinished = create_temporary().with_context(|| format!("cannot write {}", file.display()))?;
    while let Some(part) = parts.message().await.map_err(rejected)? {
        unfinished.write_all(&part.data)?;
        progress.inc(part.data.len() as u64);
    }
    unfinished.as_file().sync_all()?;
    progress.finish_and_clear();
    let found = inspect(unfinished.path().to_owned()).await?;
    unfinished.persist(&target).map_err(|error| error.error)?;
    File::open(folder)?.sync_all()?;
    show(global, file, &found)
}

/// Follows symbolic links. The final rename would otherwise replace a link, a pipe or a device with a local file.
fn resolve_target(file: &Path) -> anyhow::Result<PathBuf> {
    if file.symlink_metadata().is_err() {
        return Ok(file.to_owned());
    }
    anyhow::ensure!(file.metadata()?.is_file(), "it is not a regular file; use - to write to stdout");
    Ok(file.canonicalize()?)
}

/// Drops the command on SIGTERM, so that it removes its incomplete files.
async fn cancel_on_signal(command: impl Future<Output = CommandResult>) -> CommandResult {
    let signal = register_shutdown_signal().await;
    tokio::select! {
        result = command => result,
        () = signal => Err(Failure::Interrupted),
    }
}

/// Verifies the whole file on a blocking thread, so that Ctrl-C still works.
async fn inspect(file: PathBuf) -> Result<SnapshotSummary, Failure> {
    read(file, backup::inspect).await
}

async fn read<T: Send + 'static>(
    path: PathBuf,
    read: impl FnOnce(File) -> Result<T, SnapshotFileError> + Send + 'static,
) -> Result<T, Failure> {
    let progress = progress("{spinner} verifying the snapshot");
    let named = path.display().to_string();
    let done = tokio::task::spawn_blocking(move || read(File::open(path)?)).await;
    progress.finish_and_clear();
    Ok(done
        .context("snapshot verification panicked")?
        .with_context(|| format!("cannot read the snapshot {named}"))?)
}

fn progress(template: &str) -> ProgressBar {
    let style = ProgressStyle::with_template(template).expect("the template is valid");
    let progress = ProgressBar::no_length().with_style(style);
    progress.enable_steady_tick(Duration::from_millis(100));
    progress
}

fn show(global: &GlobalOptions, file: &Path, found: &SnapshotSummary) -> CommandResult {
    let bytes = std::fs::metadata(file)?.len();
    let (head, content) = (&found.head, &found.content);
    let json = json!({
        "file": file.display().to_string(),
        "bytes": bytes,
        "format": found.format,
        "release": found.release,
        "cluster_id": head.cluster_id,
        "node": head.node,
        "index": head.index,
        "term": head.term,
        "time": head.time.to_string(),
        "feature_level": head.feature_level,
        "digest": head.digest,
        "parts": content.parts,
        "checksums": "right",
        "sha256": content.sha256,
        "tables": content.inventory.tables,
        "queues": content.inventory.queues,
    });
    let id = head.index.to_string();
    if !matches!(global.output, Format::Table | Format::Wide) {
        return Ok(global.output().print(Shape::One, &[], &[Row { id, cells: Vec::new(), json }])?);
    }
    let mut facts = vec![
        ("cluster".to_owned(), head.cluster_id.clone()),
        ("time".into(), head.time.to_string()),
        ("log index".into(), format!("{id}, saved from {}", head.node)),
        ("feature level".into(), head.feature_level.to_string()),
        ("format".into(), format!("{}, written by release {}", found.format, found.release)),
        ("checksums".into(), format!("valid ({} parts and the whole file, {bytes} bytes)", content.parts)),
    ];
    let tables = content.inventory.tables.iter();
    facts.extend(tables.map(|(name, table)| {
        (format!("table {}", Inventory::display_name(name)), counted(table.rows, "row", "rows"))
    }));
    facts.extend(content.inventory.queues.iter().map(|(group, queue)| {
        let counts = [
            ("waiting", queue.waiting),
            ("ready", queue.ready),
            ("executing", queue.executing),
            ("suspended", queue.suspended),
            ("periodic", queue.periodic),
        ];
        let counts = counts.iter().filter(|(_, count)| *count > 0);
        let counts: Vec<String> = counts.map(|(label, count)| format!("{count} {label}")).collect();
        (format!("queue {group}"), counts.join(", "))
    }));
    let row = |(label, value): (String, String)| Row {
        id: label.clone(),
        cells: vec![label, value],
        json: json!(null),
    };
    let rows: Vec<Row> = facts.into_iter().map(row).collect();
    Ok(global.output().print(Shape::Many, &SUMMARY_COLUMNS, &rows)?)
}

impl Restore {
    async fn run(self, global: &GlobalOptions) -> CommandResult {
        let now = SystemClock.wall();
        let missed = match self.missed {
            MissedRuns::List => return list_overdue(global, self.file, now).await,
            MissedRuns::Hold => MissedPolicy::Hold,
            MissedRuns::Skip => MissedPolicy::Skip,
            MissedRuns::RunOnce => MissedPolicy::RunLate,
        };
        if !self.dry_run && self.file.metadata().is_ok_and(|metadata| !metadata.is_file()) {
            let problem = anyhow::anyhow!(
                "{} is not a regular file; a restore reads the snapshot twice, so it cannot use a pipe",
                self.file.display()
            );
            return Err(problem.into());
        }
        let (found, counts) =
            read(self.file.clone(), move |file| backup::scan_overdue(file, now, drop)).await?;
        let options = self.settings.load()?.config.node_options(&super::jobtracker::host_name());
        let data_dir = options.data_dir.display().to_string();
        print_stderr(format!(
            "snapshot of cluster {} as of {}: {}",
            found.head.cluster_id,
            found.head.time,
            describe_missed(&counts, missed)
        ));
        let tokens = found.content.inventory.tables.get("tokens").map_or(0, |table| table.rows);
        if tokens > 0 {
            print_stderr(format!(
                "warning: API tokens that were revoked after {} become valid again (the snapshot has {tokens}); \
                 check `raftsman auth list` and revoke them again",
                found.head.time
            ));
        }
        let mut restored = String::new();
        if !self.dry_run {
            let progress = progress("{spinner} writing the tables");
            let done = backup::restore(&self.file, &found, &options, (self.floor.at(now), missed)).await;
            progress.finish_and_clear();
            restored = done.with_context(|| format!("nothing was restored into {data_dir}"))?.cluster_id;
            print_stderr(format!(
                "Next, start {} as a single-node cluster. Then add the other nodes, with empty data \
                 directories, using `raftsman cluster add`.",
                options.name
            ));
            print_stderr(
                "If you use an outbox, move its claim to the new cluster with `raftsman outbox claim`.",
            );
            // Every policy can hold at-most-once work.
            print_stderr(
                "Review any held jobs with `raftsman job list --held`. Release them with `raftsman job \
                     bulk resume --held`, or drop them with `raftsman job bulk cancel --held`.",
            );
        }
        let jobs = found.content.inventory.tables.get("jobs").map_or(0, |table| table.rows);
        let count_of = |was| counts.get(&was).copied().unwrap_or_default();
        let done = if self.dry_run { "would restore" } else { "restored" };
        let json = json!({
            "cluster_id": restored, "from_cluster_id": found.head.cluster_id, "time": found.head.time.to_string(),
            "data_dir": data_dir, "dry_run": self.dry_run, "jobs": jobs, "were_executing": count_of(SnapshotState::Executing),
            "were_ready": count_of(SnapshotState::Ready), "fell_due": count_of(SnapshotState::Waiting), "schedules_missed": count_of(SnapshotState::Scheduled),
            "tokens": tokens,
        });
        let cells = vec![done.into(), jobs.to_string(), data_dir, restored.clone()];
        let columns = [column("RESULT"), column("JOBS"), column("DATA_DIR"), column("CLUSTER")];
        Ok(global.output().print(Shape::One, &columns, &[Row { id: restored, cells, json }])?)
    }
}

async fn list_overdue(global: &GlobalOptions, file: PathBuf, now: Timestamp) -> CommandResult {
    let (items, task_ids) = read(file, move |mut file| {
        let mut items = Vec::new();
        backup::scan_overdue(&file, now, |item| items.push(item))?;
        // A pipe cannot be read twice, so its list has no task ids.
        let task_ids = if file.rewind().is_ok() { backup::task_ids(&file, &items)? } else { BTreeMap::new() };
        Ok((items, task_ids))
    })
    .await?;
    let rows: Vec<Row> =
        items.iter().map(|item| row(item, task_ids.get(&item.job).map_or("", TaskId::as_str))).collect();
    Ok(global.output().print(Shape::Many, &DUE_COLUMNS, &rows)?)
}

/// Summarizes the runs that were in flight or have become due, and how the restore handles them.
fn describe_missed(counts: &OverdueCounts, missed: MissedPolicy) -> String {
    let mut counts = counts.clone();
    let waits = counts.remove(&SnapshotState::AwaitingSignal).map_or(String::new(), |count| {
        format!("; {count} waiting for a signal that may have to be sent again")
    });
    if counts.is_empty() {
        return format!("no runs were in flight or have become due since{waits}");
    }
    let counted: Vec<String> =
        counts.iter().map(|(was, count)| format!("{count} {}", state_label(*was, *count == 1))).collect();
    let handling = match missed {
        MissedPolicy::Skip => "none of which will run; see --missed",
        MissedPolicy::Hold => "of which one-shot jobs will be held for review, and the rest will not run",
        MissedPolicy::RunLate => {
            "which will run late unless they are at most once; such one-shot jobs will be held for review, and \
             such occurrences will not run"
        }
    };
    format!("{}, {handling}{waits}", counted.join(", "))
}

fn state_label(was: SnapshotState, is_singular: bool) -> &'static str {
    match was {
        SnapshotState::Executing => "executing",
        SnapshotState::Ready => "ready",
        SnapshotState::Waiting => "now due",
        SnapshotState::AwaitingSignal => "waiting for a signal",
        SnapshotState::Scheduled if is_singular => "schedule with missed occurrences",
        SnapshotState::Scheduled => "schedules with missed occurrences",
    }
}

fn row(item: &OverdueItem, task_id: &str) -> Row {
    let was = match item.was {
        SnapshotState::Executing => "executing",
        SnapshotState::Ready => "ready",
        SnapshotState::Waiting | SnapshotState::AwaitingSignal => "waiting",
        SnapshotState::Scheduled => "scheduled",
    };
    let OverdueItem { id, node_group, due, .. } = item;
    let awaits_signal = item.was == SnapshotState::AwaitingSignal;
    let label = if awaits_signal { state_label(item.was, true) } else { was };
    Row {
        id: id.clone(),
        cells: vec![id.clone(), node_group.clone(), due.to_string(), label.into(), task_id.into()],
        json: json!({ "id": id, "node_group": node_group, "due": due.to_string(), "was": was, "awaits_signal": awaits_signal, "task_id": task_id }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_missed_schedule_is_singular() {
        for (count, expected) in [(1, "1 schedule with"), (2, "2 schedules with")] {
            let text = describe_missed(&[(SnapshotState::Scheduled, count)].into(), MissedPolicy::Hold);
            assert!(text.starts_with(expected), "{text}");
        }
    }

    #[test]
    fn snapshot_replaces_only_a_regular_file() {
        let directory = tempfile::tempdir().unwrap();
        let [file, link, socket] = ["file", "link", "socket"].map(|name| directory.path().join(name));
        std::os::unix::fs::symlink(&file, &link).unwrap();
        let _listener = std::os::unix::net::UnixListener::bind(&socket).unwrap();
        assert!(resolve_target(&link).is_err() && resolve_target(&socket).is_err());
        File::create(resolve_target(&file).unwrap()).unwrap();
        assert_eq!(resolve_target(&link).unwrap(), file.canonicalize().unwrap());
    }
}

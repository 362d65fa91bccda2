//! `raftsman fail-store`: inspects and replays the durable outbox in which a JobClient saves jobs while the
//! cluster is unreachable.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;
use raftsman_client::{DeadLetter, FailStoreContents, JobClient, SavedJob};
use raftsman_domain::{Millis, Timestamp};
use serde_json::json;

use super::GlobalOptions;
use super::common::failure::{CommandResult, Failure};
use super::common::output::{Column, Row, Shape, column, counted, print_stderr, wide};

/// Manage jobs that a JobClient saved locally while the cluster was unreachable
#[derive(Debug, clap::Args)]
pub(super) struct FailStoreCommand {
    #[command(subcommand)]
    subcommand: Subcommands,
}

#[derive(Debug, Subcommand)]
enum Subcommands {
    /// Show the size of a FailStore's backlog, even while a JobClient is using it
    ///
    /// Example:
    ///   raftsman fail-store status /var/lib/shop/failstore
    #[command(verbatim_doc_comment)]
    Status {
        /// FailStore directory
        #[arg(value_name = "DIRECTORY")]
        directory: PathBuf,
    },
    /// List saved jobs and dead letters in the order in which they were saved
    ///
    /// This command does not change the FailStore. States:
    ///   WAITING  not sent yet
    ///   TRIED    sent without a response; it will be retried as the same request
    ///   DEAD     rejected, or the cluster can no longer determine whether it was accepted
    ///
    /// Example:
    ///   raftsman fail-store list /var/lib/shop/failstore --dead -o wide
    #[command(verbatim_doc_comment)]
    List {
        /// FailStore directory
        #[arg(value_name = "DIRECTORY")]
        directory: PathBuf,
        /// Only dead letters
        #[arg(long)]
        dead: bool,
    },
    /// Send the saved jobs of a JobClient that is not running
    ///
    /// Exits 4 if jobs are still waiting, or 6 if the cluster rejected any (see `list --dead`).
    ///
    /// Example:
    ///   raftsman fail-store replay /var/lib/shop/failstore --timeout 5m
    #[command(verbatim_doc_comment)]
    Replay {
        /// FailStore directory
        #[arg(value_name = "DIRECTORY")]
        directory: PathBuf,
        /// How long to keep trying
        #[arg(long, value_name = "DURATION", default_value = "60s")]
        timeout: Millis,
    },
    /// Requeue dead letters as new requests
    ///
    /// A dead letter that the cluster may already have accepted requires --allow-duplicates. Search
    /// for its job by task id first.
    ///
    /// Example:
    ///   raftsman fail-store resend /var/lib/shop/failstore 0.0
    #[command(verbatim_doc_comment)]
    Resend {
        #[command(flatten)]
        letters: DeadLetterSelector,
        /// Also resend dead letters that the cluster may already have accepted
        #[arg(long = "allow-duplicates")]
        maybe_done: bool,
    },
    /// Delete dead letters
    ///
    /// Example:
    ///   raftsman fail-store discard /var/lib/shop/failstore --all
    #[command(verbatim_doc_comment)]
    Discard {
        #[command(flatten)]
        letters: DeadLetterSelector,
    },
}

/// The dead letters that a command applies to.
#[derive(Debug, clap::Args)]
#[group(skip)]
struct DeadLetterSelector {
    /// FailStore directory
    #[arg(value_name = "DIRECTORY")]
    directory: PathBuf,
    /// Dead letter ids, as shown by `list`
    #[arg(value_name = "LETTER", required_unless_present = "all")]
    ids: Vec<String>,
    /// Select all dead letters
    #[arg(long, conflicts_with = "ids")]
    all: bool,
}

impl FailStoreCommand {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        match self.subcommand {
            Subcommands::Status { directory } => status(global, &directory),
            Subcommands::List { directory, dead } => list(global, &directory, dead),
            Subcommands::Replay { directory, timeout } => replay(global, &directory, timeout).await,
            Subcommands::Resend { letters, maybe_done } => letters.resend(global, maybe_done).await,
            Subcommands::Discard { letters } => letters.discard(global).await,
        }
    }
}

fn read_contents(directory: &Path) -> Result<FailStoreContents, Failure> {
    FailStoreContents::read(directory).map_err(|error| {
        let hint = "specify the directory used by `job submit --fail-store` or by the JobClient";
        Failure::NotFound(format!("no failstore in {}: {error}\n  {hint}", directory.display()))
    })
}

/// Opens an existing FailStore. It checks first, because a JobClient would create a new store at a mistyped
/// path.
fn open(global: &GlobalOptions, directory: &Path) -> Result<(FailStoreContents, JobClient), Failure> {
    Ok((read_contents(directory)?, global.connect.client_with_fail_store(directory)?))
}

fn status(global: &GlobalOptions, directory: &Path) -> CommandResult {
    let contents = read_contents(directory)?;
    let columns = [column("DIRECTORY"), column("WAITING"), column("DEAD"), column("OLDEST")];
    let (waiting, dead) = (contents.waiting.len(), contents.dead_letters.len());
    let oldest = contents.waiting.first().map(|saved| saved.saved_at);
    let shown = directory.display().to_string();
    let row = Row {
        id: shown.clone(),
        cells: vec![shown.clone(), waiting.to_string(), dead.to_string(), format_time(oldest)],
        json: json!({
            "directory": shown, "waiting_jobs": waiting, "dead_letters": dead,
            "oldest_saved_time": oldest.map(|at| at.to_string()),
        }),
    };
    Ok(global.output().print(Shape::One, &columns, &[row])?)
}

fn format_time(at: Option<Timestamp>) -> String {
    at.map(|at| at.to_string()).unwrap_or_default()
}

const COLUMNS: [Column; 9] = [
    column("ID"),
    column("STATE"),
    column("TASK_ID"),
    column("NODE_GROUP"),
    column("KIND"),
    column("SAVED"),
    column("REASON"),
    wide("DIED"),
    wide("MESSAGE"),
];

fn list(global: &GlobalOptions, directory: &Path, dead: bool) -> CommandResult {
    let contents = read_contents(directory)?;
    let waiting = contents.waiting.iter().filter(|_| !dead).map(saved_row);
    let rows: Vec<Row> = waiting.chain(contents.dead_letters.iter().map(letter_row)).collect();
    Ok(global.output().print(Shape::Many, &COLUMNS, &rows)?)
}

fn saved_row(saved: &SavedJob) -> Row {
    let (id, state) = (saved.id(), if saved.tried { "TRIED" } else { "WAITING" });
    let (job, at) = (&saved.job, saved.saved_at.to_string());
    let cells = [&id, state, &job.task_id, &job.node_group, &job.kind, &at, "", "", ""];
    Row {
        cells: cells.map(str::to_owned).to_vec(),
        json: json!({
            "id": id, "state": state, "task_id": job.task_id, "node_group": job.node_group, "kind": job.kind,
            "saved_time": at,
        }),
        id,
    }
}

fn letter_row(letter: &DeadLetter) -> Row {
    let (id, job) = (letter.id(), &letter.job);
    let (saved, dead) = (letter.saved_at.to_string(), letter.died_at.to_string());
    let reason = match letter.maybe_done {
        true => format!("{} (may have been accepted)", letter.reason),
        false => letter.reason.clone(),
    };
    let message = &letter.message;
    let cells = [&id, "DEAD", &job.task_id, &job.node_group, &job.kind, &saved, &reason, &dead, message];
    Row {
        cells: cells.map(str::to_owned).to_vec(),
        json: json!({
            "id": id, "state": "DEAD", "task_id": job.task_id, "node_group": job.node_group, "kind": job.kind,
            "saved_time": saved, "died_time": dead, "reason": letter.reason, "message": message,
            "maybe_done": letter.maybe_done,
        }),
        id,
    }
}

async fn replay(global: &GlobalOptions, directory: &Path, timeout: Millis) -> CommandResult {
    let (before, client) = open(global, directory)?;
    // A timeout is reported below, as jobs that are still waiting.
    let _ = tokio::time::timeout(Duration::from(timeout), client.fail_store_drained()).await;
    let stats = client.fail_store_stats().unwrap_or_default();
    let dead = stats.dead_letters.saturating_sub(before.dead_letters.len());
    // Derive this from the remaining jobs, because the counter of sent jobs lags slightly behind their
    // removal from the store.
    let sent = before.waiting.len().saturating_sub(stats.waiting_jobs + dead);
    print_stderr(format_args!("{sent} sent, {} waiting, {dead} rejected", stats.waiting_jobs));
    if stats.waiting_jobs > 0 {
        let (waiting, shown) = (stats.waiting_jobs, directory.display());
        let again = global.suggested_command(format_args!("fail-store replay {shown}"));
        return Err(Failure::StillPending(format!(
            "{} still waiting in {shown}\n  Run `{again}` to continue",
            counted(waiting, "job is", "jobs are")
        )));
    }
    match dead {
        0 => Ok(()),
        _ => Err(Failure::Conflict(format!(
            "{} rejected; see `raftsman fail-store list {} --dead`",
            counted(dead, "job was", "jobs were"),
            directory.display()
        ))),
    }
}

impl DeadLetterSelector {
    async fn selected(&self, client: &JobClient) -> Result<Vec<DeadLetter>, Failure> {
        let letters = client.dead_letters().await?;
        if self.all {
            return Ok(letters);
        }
        let find = |id: &String| {
            let found = letters.iter().find(|letter| letter.id() == *id).cloned();
            found.ok_or_else(|| {
                Failure::NotFound(format!("no dead letter {id} in {}", self.directory.display()))
            })
        };
        self.ids.iter().map(find).collect()
    }

    async fn discard(self, global: &GlobalOptions) -> CommandResult {
        let (_, client) = open(global, &self.directory)?;
        let letters = self.selected(&client).await?;
        for letter in &letters {
            client.discard(letter).await?;
        }
        print_stderr(format_args!("{} discarded", letters.len()));
        Ok(())
    }

    async fn resend(self, global: &GlobalOptions, maybe_done: bool) -> CommandResult {
        let (_, client) = open(global, &self.directory)?;
        let letters = self.selected(&client).await?;
        if let Some(letter) = letters.iter().find(|letter| letter.maybe_done && !maybe_done) {
            let (id, task_id) = (letter.id(), &letter.job.task_id);
            return Err(Failure::Conflict(format!(
                "{id} may already have been accepted; search for task id {task_id}, then pass \
                 --allow-duplicates or discard it"
            )));
        }
        for letter in &letters {
            client.resend(letter).await?;
        }
        print_stderr(format_args!(
            "{} requeued; `raftsman fail-store replay` or the JobClient will send them",
            letters.len()
        ));
        Ok(())
    }
}

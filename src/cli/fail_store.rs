//! `raftsman fail-store`: inspects and replays the durable outbox in which a JobClient saves jobs while the
//! cluster is unreachable.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;
use serde_json::json;

use super::Global;
use super::failure::{Failure, Outcome};
use super::output::{Column, Row, Shape, column, say, wide};
use crate::client::{DeadLetter, FailStoreContents, JobClient, SavedJob};
use crate::domain::{Millis, Timestamp};

/// Manage jobs that a JobClient saved locally while the cluster was unreachable
#[derive(Debug, clap::Args)]
pub(super) struct FailStoreCommand {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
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
        letters: Letters,
        /// Also resend dead letters that the cluster may already have accepted
        #[arg(long = "allow-duplicates", alias = "maybe-done")]
        maybe_done: bool,
    },
    /// Delete dead letters
    ///
    /// Example:
    ///   raftsman fail-store discard /var/lib/shop/failstore --all
    #[command(verbatim_doc_comment)]
    Discard {
        #[command(flatten)]
        letters: Letters,
    },
}

/// The dead letters that a command applies to.
#[derive(Debug, clap::Args)]
#[group(skip)]
struct Letters {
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
    pub(super) async fn run(self, global: &Global) -> Outcome {
        match self.verb {
            Verb::Status { directory } => status(global, &directory),
            Verb::List { directory, dead } => list(global, &directory, dead),
            Verb::Replay { directory, timeout } => replay(global, &directory, timeout).await,
            Verb::Resend { letters, maybe_done } => letters.resend(global, maybe_done).await,
            Verb::Discard { letters } => letters.discard(global).await,
        }
    }
}

fn look(directory: &Path) -> Result<FailStoreContents, Failure> {
    FailStoreContents::look(directory).map_err(|error| {
        let told = "specify the directory used by `job submit --fail-store` or by the JobClient";
        Failure::NotFound(format!("no failstore in {}: {error}\n  {told}", directory.display()))
    })
}

/// Opens an existing FailStore. It checks first, because a JobClient would create a new store at a mistyped
/// path.
fn open(global: &Global, directory: &Path) -> Result<(FailStoreContents, JobClient), Failure> {
    Ok((look(directory)?, global.connect.saving_client(directory)?))
}

fn status(global: &Global, directory: &Path) -> Outcome {
    let contents = look(directory)?;
    let columns = [column("DIRECTORY"), column("WAITING"), column("DEAD"), column("OLDEST")];
    let (waiting, dead) = (contents.waiting.len(), contents.dead_letters.len());
    let oldest = contents.waiting.first().map(|saved| saved.saved_at);
    let shown = directory.display().to_string();
    let row = Row {
        id: shown.clone(),
        cells: vec![shown.clone(), waiting.to_string(), dead.to_string(), told(oldest)],
        json: json!({
            "directory": shown, "waiting_jobs": waiting, "dead_letters": dead,
            "oldest_saved_time": oldest.map(|at| at.to_string()),
        }),
    };
    Ok(global.output().print(Shape::One, &columns, &[row])?)
}

fn told(at: Option<Timestamp>) -> String {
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

fn list(global: &Global, directory: &Path, dead: bool) -> Outcome {
    let contents = look(directory)?;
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
    let (saved, died) = (letter.saved_at.to_string(), letter.died_at.to_string());
    let reason = match letter.maybe_done {
        true => format!("{} (may have been accepted)", letter.reason),
        false => letter.reason.clone(),
    };
    let message = &letter.message;
    let cells = [&id, "DEAD", &job.task_id, &job.node_group, &job.kind, &saved, &reason, &died, message];
    Row {
        cells: cells.map(str::to_owned).to_vec(),
        json: json!({
            "id": id, "state": "DEAD", "task_id": job.task_id, "node_group": job.node_group, "kind": job.kind,
            "saved_time": saved, "died_time": died, "reason": letter.reason, "message": message,
            "maybe_done": letter.maybe_done,
        }),
        id,
    }
}

async fn replay(global: &Global, directory: &Path, timeout: Millis) -> Outcome {
    let (before, client) = open(global, directory)?;
    // A timeout is reported below, as jobs that are still waiting.
    let _ = tokio::time::timeout(Duration::from(timeout), client.fail_store_drained()).await;
    let stats = client.fail_store_stats().unwrap_or_default();
    let died = stats.dead_letters.saturating_sub(before.dead_letters.len());
    // Derive this from the remaining jobs, because the counter of sent jobs lags slightly behind their
    // removal from the store.
    let sent = before.waiting.len().saturating_sub(stats.waiting_jobs + died);
    say(format_args!("{sent} sent, {} waiting, {died} rejected", stats.waiting_jobs));
    if stats.waiting_jobs > 0 {
        let (waiting, shown) = (stats.waiting_jobs, directory.display());
        let again = global.next(format_args!("fail-store replay {shown}"));
        return Err(Failure::GoesOn(format!(
            "{waiting} jobs are still waiting in {shown}\n  Run `{again}` to continue"
        )));
    }
    match died {
        0 => Ok(()),
        _ => Err(Failure::Conflict(format!(
            "{died} jobs were rejected; see `raftsman fail-store list {} --dead`",
            directory.display()
        ))),
    }
}

impl Letters {
    async fn chosen(&self, client: &JobClient) -> Result<Vec<DeadLetter>, Failure> {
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

    async fn discard(self, global: &Global) -> Outcome {
        let (_, client) = open(global, &self.directory)?;
        let letters = self.chosen(&client).await?;
        for letter in &letters {
            client.discard(letter).await?;
        }
        say(format_args!("{} discarded", letters.len()));
        Ok(())
    }

    async fn resend(self, global: &Global, maybe_done: bool) -> Outcome {
        let (_, client) = open(global, &self.directory)?;
        let letters = self.chosen(&client).await?;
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
        say(format_args!(
            "{} requeued; `raftsman fail-store replay` or the JobClient will send them",
            letters.len()
        ));
        Ok(())
    }
}

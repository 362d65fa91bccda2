//! `raftsman outbox`: prints the tables of an outbox, and moves the claim on them.

use std::path::PathBuf;

use anyhow::Context as _;
use raftsman_outbox::{DEVELOPMENT_CLAIM, Database, MYSQL_SCHEMA, POSTGRES_SCHEMA};
use raftsman_protocol::pb;
use serde_json::json;

use super::GlobalOptions;
use super::common::connect::cluster;
use super::common::failure::{CommandResult, Failure};
use super::common::output::{Row, Shape, column, write_raw};

/// Set up a table in your database whose committed rows become jobs
///
/// `raftsman help outbox` is the guide.
#[derive(Debug, clap::Args)]
pub(super) struct OutboxCommand {
    #[command(subcommand)]
    subcommand: Subcommands,
}

#[derive(Debug, clap::Subcommand)]
enum Subcommands {
    /// Print the SQL that creates the outbox's tables
    ///
    /// Example:
    ///   raftsman outbox schema postgres
    #[command(verbatim_doc_comment)]
    Schema {
        /// The kind of database
        #[arg(value_enum)]
        database: Dialect,
    },
    /// Make this cluster the one that drains a table
    ///
    /// The first cluster that connects claims the table, and no other takes rows from it. A restore
    /// creates a new cluster, which needs this command. Stop the old cluster first, or the rows that
    /// it is submitting at that moment become jobs in both. The command connects to the database
    /// from this host.
    ///
    /// Example:
    ///   raftsman outbox claim --url-file /etc/raftsman/shop.url
    #[command(verbatim_doc_comment)]
    Claim {
        /// File that holds the database's URL, as in outbox.url_files
        #[arg(long, value_name = "FILE")]
        url_file: PathBuf,
        /// Give the table to `raftsman dev` instead, for example in a copy of a production database
        #[arg(long)]
        dev: bool,
    },
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Dialect {
    #[value(alias = "postgresql")]
    Postgres,
    Mysql,
    Mariadb,
}

impl OutboxCommand {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        match self.subcommand {
            Subcommands::Schema { database: Dialect::Postgres } => Ok(write_raw(POSTGRES_SCHEMA.as_bytes())?),
            Subcommands::Schema { database: Dialect::Mysql | Dialect::Mariadb } => {
                Ok(write_raw(MYSQL_SCHEMA.as_bytes())?)
            }
            Subcommands::Claim { url_file, dev } => {
                let database = Database::from_file(&url_file)
                    .map_err(|error| Failure::usage("--url-file", error.to_string()))?;
                let cluster = if dev { DEVELOPMENT_CLAIM.to_owned() } else { cluster_id(global).await? };
                let previous = database.move_claim(&cluster).await.context("cannot move the claim")?;
                let json = json!({ "cluster_id": cluster, "previous_cluster_id": previous });
                let row =
                    Row { id: cluster.clone(), cells: vec![cluster, previous.unwrap_or_default()], json };
                Ok(global.output().print(Shape::One, &[column("CLUSTER"), column("PREVIOUS")], &[row])?)
            }
        }
    }
}

async fn cluster_id(global: &GlobalOptions) -> Result<String, Failure> {
    let client = global.connect.client().await?;
    let status =
        client.read(pb::StatusRequest {}, async |via, request| cluster(via).status(request).await).await?;
    if status.cluster_id.is_empty() {
        let problem = "this JobTracker is not part of a cluster; pass a member to --addr, or run `raftsman cluster init`";
        return Err(Failure::Failed(anyhow::anyhow!(problem)));
    }
    Ok(status.cluster_id)
}

//! `raftsman cluster`: shows the status of the cluster and changes its membership, leader and feature level.

mod replace;

use std::io::Write as _;
use std::io::{self, BufRead as _, IsTerminal as _};
use std::time::Duration;

use clap::Subcommand;
use raftsman_client::{ClientError, JobClient};
use raftsman_domain::level;
use raftsman_protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman_protocol::{Reason, RpcError, pb};
use serde_json::json;

use super::GlobalOptions;
use super::common::builds;
use super::common::connect::{cluster, new_idempotency};
use super::common::failure::{CommandResult, Failure};
use super::common::json::{self, JsonObject};
use super::common::output::{Column, Format, Row, Shape, column, print_stderr, wide};
use super::limits::LimitsCommand;

/// The shortest time that `cluster init` without a token waits for its response. The response holds the only copy
/// of the first admin token, so this is several times the sum of the JobTracker's own time limits.
const INIT_TIMEOUT_MIN: Duration = Duration::from_secs(120);

/// Inspect and manage the JobTracker cluster
#[derive(Debug, clap::Args)]
pub(super) struct ClusterCommand {
    #[command(subcommand)]
    subcommand: Subcommands,
}

#[derive(Debug, Subcommand)]
enum Subcommands {
    /// Initialize a cluster from JobTrackers started with the same --join
    ///
    /// You can run this against any of the JobTrackers, or against all of them at once; exactly one
    /// cluster is created. Running it again has no effect.
    ///
    /// Example:
    ///   raftsman cluster init --addr n1:5870
    #[command(verbatim_doc_comment)]
    Init {
        /// Comma-separated peer addresses of the initial voters. Default: the node's --join list
        #[arg(long, value_delimiter = ',', value_name = "PEERS")]
        join: Vec<String>,
        /// Start at this feature level, so that JobTrackers of the previous release can join
        #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
        feature_level: u32,
    },
    /// Show the role, term, log position and lag of every JobTracker
    ///
    /// Any JobTracker can respond, even when the cluster has no leader.
    ///
    /// Example:
    ///   raftsman cluster status -o wide
    #[command(verbatim_doc_comment)]
    Status,
    /// Add a running JobTracker as a learner, which replicates the log but does not vote
    ///
    /// Example:
    ///   raftsman cluster add n4:5871 && raftsman cluster promote n4
    #[command(verbatim_doc_comment)]
    Add {
        /// Peer address of the JobTracker to add
        #[arg(value_name = "PEER_ADDRESS")]
        peer_address: String,
    },
    /// Promote a learner that has caught up to a voter
    ///
    /// Example:
    ///   raftsman cluster promote n4
    #[command(verbatim_doc_comment)]
    Promote {
        /// Id or name of the learner
        node: String,
    },
    /// Remove a JobTracker, unless that would leave the cluster without a quorum
    ///
    /// Example:
    ///   raftsman cluster remove n4 --yes
    #[command(visible_alias = "rm", verbatim_doc_comment)]
    Remove {
        /// Id or name of the JobTracker
        node: String,
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
    },
    /// Replace a voter with a new JobTracker
    ///
    /// Start the new JobTracker with an empty data directory first. It may have the name and the
    /// address of the old one. The command adds it, waits until it has caught up, promotes it and
    /// removes the old member, which may be down, running or the leader. Run the same command again
    /// to resume after an interruption. Repeating a finished replacement has no effect.
    ///
    /// Example:
    ///   raftsman cluster replace n3 n4:5871 --yes
    #[command(verbatim_doc_comment)]
    Replace(replace::Replace),
    /// Show the state digest of one JobTracker
    ///
    /// The digest is a hash of the tables of the JobTracker at --addr. At the same log index, all
    /// JobTrackers must have the same digest.
    ///
    /// Example:
    ///   raftsman cluster digest --addr n2:5870
    #[command(verbatim_doc_comment)]
    Digest {
        /// Wait until the JobTracker has applied this log index
        #[arg(long = "min-index", default_value_t, value_name = "INDEX")]
        at_least: u64,
    },
    /// Show or change cluster-wide limits, such as retention periods
    ///
    /// Example:
    ///   raftsman cluster limits --set finished_retention=3d --set biz_log_bytes_max=256KiB
    #[command(verbatim_doc_comment)]
    Limits(LimitsCommand),
    /// Finish an upgrade by enabling the features of the new release
    ///
    /// Run this when every JobTracker runs the new release and you no longer need to roll back.
    /// Afterwards, the previous release cannot open the data directories. Running it again has no effect.
    ///
    /// Example:
    ///   raftsman cluster finish-upgrade
    #[command(verbatim_doc_comment)]
    FinishUpgrade,
    /// Recover from one stopped JobTracker after permanently losing a majority
    ///
    /// The node becomes the first member of a new cluster and keeps all of its own data. Changes
    /// that the other nodes acknowledged without it are lost. The command fails while a majority
    /// still responds. Without --yes, it only reports the data that would be lost.
    ///
    /// Choose the node with the highest log index, and run the command as the JobTracker's user.
    ///
    /// Example:
    ///   raftsman cluster recover --data-dir /var/lib/raftsman
    #[cfg(feature = "server")]
    #[command(verbatim_doc_comment)]
    Recover(super::recover::Recover),
    /// Let a JobTracker start again that has stopped because its cluster was recovered
    ///
    /// Use it only if the recovered cluster has run no jobs, as in a drill. Without --yes, it only
    /// names that cluster.
    ///
    /// Example:
    ///   raftsman cluster reinstate --data-dir /var/lib/raftsman
    #[cfg(feature = "server")]
    #[command(verbatim_doc_comment)]
    Reinstate(super::reinstate::Reinstate),
    /// Transfer leadership to another JobTracker
    ///
    /// Example:
    ///   raftsman cluster transfer-leader --to n2
    #[command(verbatim_doc_comment)]
    TransferLeader {
        /// Id or name of the new leader. Default: the most up-to-date other voter that responds
        #[arg(long, value_name = "NODE")]
        to: Option<String>,
    },
}

const COLUMNS: [Column; 17] = [
    column("NAME"),
    column("ROLE"),
    column("STATE"),
    column("CLIENT_ADDRESS"),
    column("TERM"),
    column("COMMIT"),
    column("APPLIED"),
    column("LAG"),
    column("UPTIME"),
    column("NOTE"),
    wide("ID"),
    wide("PEER_ADDRESS"),
    wide("SNAPSHOT"),
    wide("VERSION"),
    wide("FEATURE_LEVEL_MAX"),
    wide("BUILD_COMMIT"),
    wide("SYNC_LATENCY"),
];

impl ClusterCommand {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        match self.subcommand {
            Subcommands::Init { join, feature_level } => {
                init(global, pb::InitRequest { addresses: join, feature_level }).await
            }
            Subcommands::Status => status(global).await,
            Subcommands::Add { peer_address } => add(global, peer_address).await,
            Subcommands::Promote { node } => promote(global, node).await,
            Subcommands::Remove { node, yes } => remove(global, node, yes).await,
            Subcommands::Replace(replace) => replace.run(global).await,
            Subcommands::Digest { at_least } => digest(global, at_least).await,
            Subcommands::Limits(limits) => limits.run(global).await,
            Subcommands::FinishUpgrade => finish_upgrade(global).await,
            #[cfg(feature = "server")]
            Subcommands::Recover(recover) => recover.run(global).await,
            #[cfg(feature = "server")]
            Subcommands::Reinstate(reinstate) => reinstate.run(),
            Subcommands::TransferLeader { to } => transfer_leader(global, to).await,
        }
    }
}

async fn init(global: &GlobalOptions, request: pb::InitRequest) -> CommandResult {
    let response = match global.connect.client().await {
        Ok(client) => {
            let call = async |via, request| cluster(via).init(request).await;
            client.call(request, call).await?
        }
        Err(failure) => {
            if !lacks_first_token(global, &failure).await {
                return Err(failure);
            }
            let mut client = ClusterServiceClient::new(global.connect.direct_channel().await?);
            let limit = INIT_TIMEOUT_MIN.max(global.connect.request_timeout.into());
            await_init(limit, client.init(request)).await?
        }
    };
    if !response.token.is_empty() {
        print_stderr(
            "the initial admin token is shown only once; save it in a file that only its owner \
             can read",
        );
        if global.output == Format::Id {
            // `print_stderr` would mask the token.
            writeln!(std::io::stderr(), "admin token: {}", response.token)?;
        }
    }
    let json = json::to_json(&response);
    let (result, id) = (if response.already { "existed" } else { "created" }, response.cluster_id);
    let row = Row { id: id.clone(), cells: vec![id, result.into(), response.token.clone()], json };
    let columns = [column("CLUSTER"), column("RESULT"), column("TOKEN")];
    let shown = if response.token.is_empty() { &columns[..2] } else { &columns[..] };
    Ok(global.output().print(Shape::One, shown, &[row])?)
}

/// Whether a connection failed because authentication is required, and no token exists before the cluster is initialized.
async fn lacks_first_token(global: &GlobalOptions, failure: &Failure) -> bool {
    let Failure::Cluster(error) = failure else { return false };
    if error.reason() == Some(Reason::Unauthenticated) {
        return true;
    }
    // A JobTracker without a cluster reports that it is unavailable if it gets a token, such as one of an earlier cluster.
    let probe = async {
        let mut client = ClusterServiceClient::new(global.connect.first_channel().await.ok()?);
        client.status(pb::StatusRequest {}).await.err().map(|status| RpcError::from(status).reason)
    };
    let answer = tokio::time::timeout(global.connect.request_timeout.into(), probe).await;
    answer.is_ok_and(|reason| reason == Some(Reason::NotInitialized))
}

/// Waits up to `limit` for the response to an `Init` call. Keepalive pings do not bound this wait, because hyper
/// may never complete a request that is being queued while its connection closes.
async fn await_init(
    limit: Duration,
    call: impl Future<Output = Result<tonic::Response<pb::InitResponse>, tonic::Status>>,
) -> Result<pb::InitResponse, Failure> {
    let Ok(result) = tokio::time::timeout(limit, call).await else {
        return Err(Failure::StillPending(format!(
            "request outcome unknown: the JobTracker did not respond within {limit:?}, so the cluster may or \
             may not have been created\n  Run this command again. If the cluster already exists, it prints no \
             token; create one on a JobTracker's host with `raftsman auth recover --data-dir DIRECTORY`"
        )));
    };
    Ok(result.map_err(|status| ClientError::Refused(status.into()))?.into_inner())
}

async fn status(global: &GlobalOptions) -> CommandResult {
    let client = global.connect.client().await?;
    let call = async |via, request| cluster(via).status(request).await;
    let status = client.read(pb::StatusRequest {}, call).await?;
    let mut status = global.connect.prefer_view_with_leader(status).await;
    status.nodes.sort_by_key(|node| (node.role() != pb::NodeRole::Leader, node.name.clone()));
    if matches!(global.output, Format::Table | Format::Wide) {
        print_stderr(match (status.cluster_id.as_str(), status.leader_id.as_str()) {
            ("", _) => {
                "this JobTracker is not part of a cluster yet; run `raftsman cluster init` once".to_owned()
            }
            (id, "") => format!("cluster {id}, term {}: NO LEADER is known", status.term),
            (id, _) => {
                let (term, level, time) = (status.term, status.feature_level, json::time(status.time));
                format!("cluster {id}, term {term}, feature level {level}, time {time}")
            }
        });
        let builds = builds::describe(&status.nodes);
        if builds.len() > 1 {
            print_stderr(format!("the members run different builds: {}", builds.join("; ")));
        }
    }
    if let Some(reminder) = builds::unfinished_upgrade(&status) {
        print_stderr(reminder);
    }
    let is_outdated =
        |node: &pb::ClusterNode| node.health() == pb::NodeHealth::Up && node.feature_level_max < level::FLOOR;
    if status.nodes.iter().any(is_outdated) {
        for node in status.nodes.iter_mut().filter(|node| node.feature_level_max > level::FLOOR) {
            node.note = "serves no clients until the outdated JobTrackers are upgraded or stopped".into();
        }
    }
    let rows: Vec<_> = status.nodes.iter().map(row).collect();
    Ok(global.output().print(Shape::Many, &COLUMNS, &rows)?)
}

fn row(node: &pb::ClusterNode) -> Row<JsonObject> {
    let word = |text: &str, prefix| json::enum_name(text, prefix).to_lowercase();
    Row {
        id: node.node_id.clone(),
        cells: vec![
            node.name.clone(),
            word(node.role().as_str_name(), "NODE_ROLE_"),
            word(node.health().as_str_name(), "NODE_HEALTH_"),
            node.client_address.clone(),
            node.term.to_string(),
            node.commit_index.to_string(),
            node.applied_index.to_string(),
            node.lag.to_string(),
            node.uptime.map(|uptime| format!("{}s", uptime.seconds)).unwrap_or_default(),
            node.note.clone(),
            node.node_id.clone(),
            node.peer_address.clone(),
            node.snapshot_index.to_string(),
            node.version.clone(),
            node.feature_level_max.to_string(),
            node.build_commit.clone(),
            node.sync_latency
                .and_then(|time| Duration::try_from(time).ok())
                .map(|time| format!("{:.1}ms", time.as_secs_f64() * 1e3))
                .unwrap_or_default(),
        ],
        json: json::to_json(node),
    }
}

async fn digest(global: &GlobalOptions, at_least_index: u64) -> CommandResult {
    let mut client = ClusterServiceClient::new(global.connect.direct_channel().await?);
    let response = client.digest(pb::DigestRequest { at_least_index }).await;
    let response = response.map_err(|status| ClientError::Refused(status.into()))?.into_inner();
    let (index, now) = (response.index.to_string(), json::time(response.now));
    let row = Row {
        id: response.digest.clone(),
        json: json::to_json(&response).with("now", now.as_str()),
        cells: vec![index, response.digest, now],
    };
    let columns = [column("INDEX"), column("DIGEST"), column("NOW")];
    Ok(global.output().print(Shape::One, &columns, &[row])?)
}

async fn add(global: &GlobalOptions, peer_address: String) -> CommandResult {
    let client = global.connect.client().await?;
    let node = add_node(&client, peer_address).await?;
    print_stderr(format!(
        "{} joined as a learner; to make it a voter, run `raftsman cluster promote {}` when it has caught up",
        node.name, node.name
    ));
    print_address(global, &node)
}

async fn promote(global: &GlobalOptions, node: String) -> CommandResult {
    let client = global.connect.client().await?;
    print_voters(global, promote_node(&client, node).await?)
}

async fn remove(global: &GlobalOptions, node: String, yes: bool) -> CommandResult {
    let client = global.connect.client().await?;
    confirm(&format!("remove {node} from the cluster"), yes)?;
    print_voters(global, remove_node(&client, node).await?)
}

async fn add_node(client: &JobClient, peer_address: String) -> Result<pb::JobTrackerAddress, ClientError> {
    let call = async |via, request| cluster(via).add_node(request).await;
    let request = pb::AddNodeRequest { peer_address, idempotency: new_idempotency() };
    Ok(client.call(request, call).await?.node.unwrap_or_default())
}

/// Returns the voters after the promotion.
async fn promote_node(client: &JobClient, node: String) -> Result<Vec<String>, ClientError> {
    let call = async |via, request| cluster(via).promote_node(request).await;
    Ok(client.call(pb::PromoteNodeRequest { node, idempotency: new_idempotency() }, call).await?.voters)
}

/// Returns the voters after the removal.
async fn remove_node(client: &JobClient, node: String) -> Result<Vec<String>, ClientError> {
    let call = async |via, request| cluster(via).remove_node(request).await;
    Ok(client.call(pb::RemoveNodeRequest { node, idempotency: new_idempotency() }, call).await?.voters)
}

async fn finish_upgrade(global: &GlobalOptions) -> CommandResult {
    let client = global.connect.client().await?;
    let call = async |via, request| cluster(via).finish_upgrade(request).await;
    let response = client.call(pb::FinishUpgradeRequest {}, call).await?;
    // During a rolling upgrade, a leader of the previous release considers its own highest level the goal.
    let get_status = async |via, request| cluster(via).status(request).await;
    let nodes = client.read(pb::StatusRequest {}, get_status).await?.nodes;
    if let Some(newer) = nodes.iter().find(|node| node.feature_level_max > response.feature_level) {
        return Err(Failure::Conflict(format!(
            "the feature level is {}, but {} supports {}: the leader runs the previous release; upgrade every JobTracker first",
            response.feature_level, newer.name, newer.feature_level_max
        )));
    }
    if response.feature_level < level::NEWEST {
        return Err(Failure::Conflict(format!(
            "the feature level is {}, because the JobTrackers run the previous release; upgrade and restart each of them first",
            response.feature_level
        )));
    }
    if super::limits::lacks_history_limit(&client).await.unwrap_or(false) {
        print_stderr(super::limits::NO_HISTORY_LIMIT);
    }
    let (level, result) =
        (response.feature_level.to_string(), if response.already { "unchanged" } else { "raised" });
    let row = Row { id: level.clone(), cells: vec![level, result.into()], json: json::to_json(&response) };
    Ok(global.output().print(Shape::One, &[column("FEATURE_LEVEL"), column("RESULT")], &[row])?)
}

async fn transfer_leader(global: &GlobalOptions, to: Option<String>) -> CommandResult {
    let client = global.connect.client().await?;
    print_address(global, &move_leadership(&client, to).await?)
}

/// Returns the new leader. Fails unless that is `to` or, by default, another node than before.
async fn move_leadership(client: &JobClient, to: Option<String>) -> Result<pb::JobTrackerAddress, Failure> {
    // The client retries when the leader changes, and this request itself changes the leader. Sending the term
    // prevents a retry from choosing a second successor. A transfer to a named node is safe to repeat.
    let to = to.filter(|to| !to.is_empty());
    let before = if to.is_none() { confirmed_status(client).await? } else { pb::StatusResponse::default() };
    let call = async |via, request| cluster(via).transfer_leader(request).await;
    let request = pb::TransferLeaderRequest { node: to.clone().unwrap_or_default(), term: before.term };
    let outcome = match (client.call(request, call).await?.leader, to) {
        (Some(leader), Some(to)) if leader.name == to || leader.node_id == to => return Ok(leader),
        (Some(leader), None) if leader.node_id != before.leader_id => return Ok(leader),
        (Some(leader), _) => format!("{} is the leader", leader.name),
        (None, _) => "no leader is known".into(),
    };
    Err(Failure::Conflict(format!(
        "an election overlapped with the transfer, and {outcome}; run the command again"
    )))
}

/// Returns a status that includes every committed change, because a linearizable read on the same node precedes it.
async fn confirmed_status(client: &JobClient) -> Result<pb::StatusResponse, ClientError> {
    let call = async |via, request| {
        let mut service = cluster(via);
        service.get_limits(pb::GetLimitsRequest::default()).await?;
        service.status(request).await
    };
    client.read(pb::StatusRequest {}, call).await
}

/// Asks the user to confirm a destructive action. Without a terminal, `--yes` is required.
pub(super) fn confirm(action: &str, yes: bool) -> CommandResult {
    if yes {
        return Ok(());
    }
    if !io::stdin().is_terminal() {
        return Err(Failure::usage("--yes", format!("is required without a terminal: this would {action}")));
    }
    print_stderr(format!("This will {action}. Type yes to continue:"));
    let mut response = String::new();
    io::stdin().lock().read_line(&mut response)?;
    if response.trim() == "yes" {
        Ok(())
    } else {
        Err(Failure::usage("--yes", "was not given and the prompt was declined; nothing changed"))
    }
}

fn print_address(global: &GlobalOptions, node: &pb::JobTrackerAddress) -> CommandResult {
    let columns = [column("NAME"), column("CLIENT_ADDRESS"), wide("ID")];
    let row = Row {
        id: node.node_id.clone(),
        cells: vec![node.name.clone(), node.client_address.clone(), node.node_id.clone()],
        json: json::to_json(node),
    };
    Ok(global.output().print(Shape::One, &columns, &[row])?)
}

fn print_voters(global: &GlobalOptions, voters: Vec<String>) -> CommandResult {
    let row = |id: &String| Row { id: id.clone(), cells: vec![id.clone()], json: json!(id) };
    let rows: Vec<Row> = voters.iter().map(row).collect();
    Ok(global.output().print(Shape::Many, &[column("VOTER")], &rows)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn init_without_a_response_reports_an_unknown_outcome_and_the_recovery() {
        let waited = await_init(Duration::from_millis(1), std::future::pending()).await;
        let failure = waited.expect_err("no response arrives");
        assert_eq!(failure.exit_code(), 4);
        let message = failure.message();
        for part in ["outcome unknown", "within 1ms", "Run this command again", "raftsman auth recover"] {
            assert!(message.contains(part), "{part} in {message}");
        }
    }

    #[test]
    fn confirmation_without_a_terminal_requires_yes() {
        assert!(confirm("remove n1", true).is_ok());
        if !io::stdin().is_terminal() {
            let failure = confirm("remove n1", false).expect_err("there is no terminal to prompt at");
            assert_eq!(failure.exit_code(), 2);
            assert!(failure.message().contains("this would remove n1"), "{}", failure.message());
        }
    }
}

//! `raftsman auth`: creates, lists and revokes API tokens.

use std::path::PathBuf;

use clap::Subcommand;

use super::Global;
use super::connect::named;
use super::failure::{Failure, Outcome};
use super::json;
use super::output::{Column, Row, Shape, column, say, wide};
use crate::client::{ClientError, Via};
use crate::domain::{Millis, Role};
use crate::jobtracker::OWN_SECRET_FILE;
use crate::wire::pb::access_service_client::AccessServiceClient;
use crate::wire::{duration, pb};

/// Manage API tokens
#[derive(Debug, clap::Args)]
pub(super) struct AuthCommand {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show the identity and role of your token
    ///
    /// Example:
    ///   raftsman auth whoami
    #[command(verbatim_doc_comment)]
    Whoami,
    /// Create an API token and print its secret, which is shown only once
    ///
    /// Roles:
    ///   admin        full access
    ///   operator     manages jobs, queues, TaskTrackers and alarms
    ///   submitter    submits and manages jobs
    ///   tasktracker  receives and runs jobs
    ///   viewer       read-only access
    ///
    /// A token that can submit to a TaskTracker that runs scripts can run code on that host. Use
    /// --kind to restrict submitter tokens.
    ///
    /// Examples:
    ///   raftsman auth create shop --role submitter -g trade --kind order.ship
    ///   raftsman auth create w1 --role tasktracker -g trade --for 90d -o id > token
    #[command(verbatim_doc_comment)]
    Create {
        /// Human-readable name of the token
        name: String,
        /// Role of the token: admin, operator, submitter, tasktracker or viewer
        #[arg(long, value_parser = str::parse::<Role>)]
        role: Role,
        /// Only allow access to this node group; repeatable
        #[arg(short = 'g', long = "node-group", visible_alias = "group", value_name = "GROUP")]
        groups: Vec<String>,
        /// Only allow jobs of this kind; repeatable
        #[arg(long = "kind", value_name = "KIND")]
        kinds: Vec<String>,
        /// How long the token is valid. Default: until it is revoked
        #[arg(long = "for", value_name = "DURATION")]
        lifetime: Option<Millis>,
    },
    /// List API tokens, without their secrets
    ///
    /// Example:
    ///   raftsman auth list
    #[command(visible_alias = "ls", verbatim_doc_comment)]
    List,
    /// Revoke an API token immediately
    ///
    /// Example:
    ///   raftsman auth revoke k3x9q2ab
    #[command(verbatim_doc_comment)]
    Revoke {
        /// The whole token, or its id (the part between the first and second `_`)
        token: String,
    },
    /// Create a new admin token when all others are lost
    ///
    /// Run this on the host of a running JobTracker, as a user who can read its data directory. The
    /// command authenticates with the secret that is stored there.
    ///
    /// Example:
    ///   raftsman auth recover --data-dir /var/lib/raftsman
    #[command(verbatim_doc_comment)]
    Recover {
        /// The JobTracker's data directory (node.data_dir)
        #[arg(long, default_value = "/var/lib/raftsman", value_name = "DIRECTORY")]
        data_dir: PathBuf,
    },
}

const COLUMNS: [Column; 9] = [
    column("TOKEN"),
    column("NAME"),
    column("ROLE"),
    column("NODE_GROUPS"),
    column("KINDS"),
    column("EXPIRES"),
    column("LAST_USED"),
    wide("CREATED"),
    wide("BY"),
];

fn service(via: Via) -> AccessServiceClient<Via> {
    AccessServiceClient::new(via)
}

impl AuthCommand {
    pub(super) async fn run(self, global: &Global) -> Outcome {
        match self.verb {
            Verb::Whoami => whoami(global).await,
            Verb::Create { name, role, groups, kinds, lifetime } => {
                let request = pb::CreateTokenRequest {
                    name,
                    role: pb::Role::from(role).into(),
                    node_groups: groups,
                    kinds,
                    lifetime: lifetime.map(duration),
                    idempotency: named(),
                };
                let client = global.connect.client().await?;
                let call = async |via, request| service(via).create_token(request).await;
                made(global, client.call(request, call).await?)
            }
            Verb::List => list(global).await,
            Verb::Revoke { token } => revoke(global, token).await,
            Verb::Recover { data_dir } => {
                let own = data_dir.join(OWN_SECRET_FILE);
                let request = pb::CreateTokenRequest {
                    name: "recovered".into(),
                    role: pb::Role::Admin.into(),
                    idempotency: named(),
                    ..Default::default()
                };
                // Only the JobTracker that owns this secret accepts it.
                let line = global.connect.straight_as(global.connect.access().token_file(own)).await?;
                let answer = AccessServiceClient::new(line).create_token(request).await;
                made(global, answer.map_err(|status| ClientError::Refused(status.into()))?.into_inner())
            }
        }
    }
}

async fn whoami(global: &Global) -> Outcome {
    let client = global.connect.client().await?;
    let call = async |via, request| service(via).get_caller(request).await;
    let caller = client.call(pb::GetCallerRequest {}, call).await?;
    if !caller.asked {
        say(format_args!("authentication is disabled on this cluster: every caller is an admin"));
    }
    let role = role(caller.role());
    let json = json::shown(&caller);
    let cells = vec![caller.name.clone(), role.into(), all_or(&caller.node_groups), all_or(&caller.kinds)];
    Ok(global.output().print(Shape::One, &COLUMNS[1..5], &[Row { id: caller.name, cells, json }])?)
}

fn made(global: &Global, made: pb::CreateTokenResponse) -> Outcome {
    let json = json::shown(&made);
    let row = Row { id: made.secret.clone(), cells: vec![made.secret], json };
    say("this secret cannot be shown again; save it in a file that only its owner can read");
    Ok(global.output().print(Shape::One, &[column("SECRET")], &[row])?)
}

async fn list(global: &Global) -> Outcome {
    let client = global.connect.client().await?;
    let call = async |via, request| service(via).list_tokens(request).await;
    let listed = client.call(pb::ListTokensRequest {}, call).await?;
    let row = |token: &pb::Token| {
        let cells = vec![
            token.token_id.clone(),
            token.name.clone(),
            role(token.role()).into(),
            all_or(&token.node_groups),
            all_or(&token.kinds),
            time(token.expire_time),
            time(token.last_use_time),
            time(token.create_time),
            token.created_by.clone(),
        ];
        Row { id: token.token_id.clone(), cells, json: json::shown(token) }
    };
    let rows: Vec<Row<_>> = listed.tokens.iter().map(row).collect();
    Ok(global.output().print(Shape::Many, &COLUMNS, &rows)?)
}

async fn revoke(global: &Global, token: String) -> Outcome {
    let token_id = crate::domain::id_of_token(&token).unwrap_or(&token).to_owned();
    let client = global.connect.client().await?;
    let request = pb::RevokeTokenRequest { token_id: token_id.clone(), idempotency: named() };
    let call = async |via, request| service(via).revoke_token(request).await;
    let done = client.call(request, call).await?;
    if !done.revoked {
        return Err(Failure::NotFound(format!("token {token_id:?} was not found; see `raftsman auth list`")));
    }
    let json = json::shown(&done);
    let row = Row { id: token_id.clone(), cells: vec![token_id], json };
    Ok(global.output().print(Shape::One, &[column("REVOKED")], &[row])?)
}

fn time(at: Option<prost_types::Timestamp>) -> String {
    Some(json::time(at)).filter(|at| !at.is_empty()).unwrap_or_else(|| "-".into())
}

fn all_or(names: &[String]) -> String {
    if names.is_empty() { "all".into() } else { names.join(",") }
}

fn role(role: pb::Role) -> &'static str {
    role.to_domain().map_or("unknown", Role::as_str)
}

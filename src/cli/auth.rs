//! `raftsman auth`: who may call the cluster.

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

/// Make tokens, and see who may do what
#[derive(Debug, clap::Args)]
pub(super) struct AuthCommand {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show who you are to the cluster
    ///
    /// Example:
    ///   raftsman auth whoami
    #[command(verbatim_doc_comment)]
    Whoami,
    /// Make a token; its secret is printed now and never again
    ///
    /// Roles: admin may do everything; operator steers jobs, queues, TaskTrackers and alarms; submitter
    /// submits jobs and acts on them; tasktracker takes jobs; viewer reads. Whoever may submit to a
    /// TaskTracker that runs scripts runs them there, so give a submitter its kinds.
    ///
    /// Examples:
    ///   raftsman auth create shop --role submitter -g trade --kind order.ship
    ///   raftsman auth create w1 --role tasktracker -g trade --for 90d -o id > token
    #[command(verbatim_doc_comment)]
    Create {
        /// A name for people
        name: String,
        /// admin, operator, submitter, tasktracker or viewer
        #[arg(long, value_parser = str::parse::<Role>)]
        role: Role,
        /// Only for this node group; can be given many times
        #[arg(short = 'g', long = "node-group", visible_alias = "group", value_name = "GROUP")]
        groups: Vec<String>,
        /// Only for jobs of this kind; can be given many times
        #[arg(long = "kind", value_name = "KIND")]
        kinds: Vec<String>,
        /// How long it lasts; else until it is revoked
        #[arg(long = "for", value_name = "SPAN")]
        lifetime: Option<Millis>,
    },
    /// List tokens, without their secrets
    ///
    /// Example:
    ///   raftsman auth list
    #[command(visible_alias = "ls", verbatim_doc_comment)]
    List,
    /// Take a token's rights away, at once
    ///
    /// Example:
    ///   raftsman auth revoke k3x9q2ab
    #[command(verbatim_doc_comment)]
    Revoke {
        /// Its id, which stands between the first and the second `_`, or the whole token
        token: String,
    },
    /// Make a new admin's token from a JobTracker's own disk, when all others are lost
    ///
    /// Run it on the machine of a JobTracker that runs, as a user who may read its data.
    ///
    /// Example:
    ///   raftsman auth recover --data-dir /var/lib/raftsman
    #[command(verbatim_doc_comment)]
    Recover {
        /// The JobTracker's node.data_dir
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
                // The secret counts at its own JobTracker alone.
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
        say(format_args!("this cluster asks nobody who he is: everybody is an admin"));
    }
    let role = role(caller.role());
    let json = json::shown(&caller);
    let cells = vec![caller.name.clone(), role.into(), all_or(&caller.node_groups), all_or(&caller.kinds)];
    Ok(global.output().print(Shape::One, &COLUMNS[1..5], &[Row { id: caller.name, cells, json }])?)
}

fn made(global: &Global, made: pb::CreateTokenResponse) -> Outcome {
    let json = json::shown(&made);
    let row = Row { id: made.secret.clone(), cells: vec![made.secret], json };
    say("this secret is kept nowhere; put it into a file that its owner alone can read");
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
        return Err(Failure::NotFound(format!("there is no token {token_id:?}; see `raftsman auth list`")));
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

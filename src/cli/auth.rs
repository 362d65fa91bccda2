//! `raftsman auth`: manages API tokens and login sessions.

use std::path::PathBuf;

use clap::Subcommand;
use raftsman_client::{ClientError, JobClient};
use raftsman_domain::{Millis, Role, TokenId};
use raftsman_jobtracker::ADMIN_TOKEN_FILE;
use raftsman_protocol::pb::access_service_client::AccessServiceClient;
use raftsman_protocol::{duration, pb};

use super::GlobalOptions;
use super::common::connect::{access_service, new_idempotency};
use super::common::failure::{CommandResult, Failure};
use super::common::json;
use super::common::output::{Column, Row, Shape, column, counted, print_stderr, warn, wide};

/// Manage API tokens and login sessions
#[derive(Debug, clap::Args)]
pub(super) struct AuthCommand {
    #[command(subcommand)]
    subcommand: Subcommands,
}

#[derive(Debug, Subcommand)]
enum Subcommands {
    /// Show the identity and roles of your token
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
    ///   raftsman auth create app --role tasktracker --role submitter -g trade
    #[command(verbatim_doc_comment)]
    Create {
        /// Human-readable name of the token
        name: String,
        /// Role of the token: admin, operator, submitter, tasktracker or viewer; repeatable
        #[arg(long = "role", value_name = "ROLE", required = true, value_parser = str::parse::<Role>)]
        roles: Vec<Role>,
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
    /// Revoke an API token or a login session immediately
    ///
    /// Example:
    ///   raftsman auth revoke k3x9q2ab
    #[command(verbatim_doc_comment)]
    Revoke {
        /// The whole token, its id (the part between the first and second `_`), or a session id
        token: String,
    },
    /// List the sessions of people who logged in through single sign-on
    ///
    /// Example:
    ///   raftsman auth sessions
    #[command(verbatim_doc_comment)]
    Sessions {
        /// Only list the sessions of the person with this name, email address or subject
        name: Option<String>,
    },
    /// End all login sessions of a person immediately
    ///
    /// The person can log in again unless the provider no longer allows it. API tokens that they
    /// created stay valid. Exits 3 if the name matches no session.
    ///
    /// Example:
    ///   raftsman auth logout user@example.com
    #[command(verbatim_doc_comment)]
    Logout {
        /// The person's name, email address or subject, as `raftsman auth sessions -o wide` shows it
        #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
        name: String,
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

const SESSION_COLUMNS: [Column; 9] = [
    column("SESSION"),
    column("NAME"),
    column("ROLE"),
    column("NODE_GROUPS"),
    column("STARTED"),
    column("EXPIRES"),
    wide("METHOD"),
    wide("EMAIL"),
    wide("SUBJECT"),
];

impl AuthCommand {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        match self.subcommand {
            Subcommands::Whoami => whoami(global).await,
            Subcommands::Create { name, mut roles, groups, kinds, lifetime } => {
                roles.dedup();
                for name in groups.iter().chain(&kinds).filter(|name| name.contains(['*', ','])) {
                    warn(format!(
                        "{name:?} is matched literally, not as a pattern or a list; repeat the flag for each name"
                    ));
                }
                let request = pb::CreateTokenRequest {
                    name,
                    role: pb::Role::Unspecified.into(),
                    roles: roles.into_iter().map(|role| pb::Role::from(role).into()).collect(),
                    node_groups: groups,
                    kinds,
                    lifetime: lifetime.map(duration),
                    idempotency: new_idempotency(),
                };
                let client = global.connect.client().await?;
                let call = async |via, request| access_service(via).create_token(request).await;
                print_created(global, client.call(request, call).await?)
            }
            Subcommands::List => list(global).await,
            Subcommands::Revoke { token } => revoke(global, token).await,
            Subcommands::Sessions { name } => print_sessions(
                global,
                &sessions(&global.connect.client().await?, name.unwrap_or_default()).await?,
            ),
            Subcommands::Logout { name } => logout(global, name).await,
            Subcommands::Recover { data_dir } => {
                let secret_file = data_dir.join(ADMIN_TOKEN_FILE);
                let request = pb::CreateTokenRequest {
                    name: "recovered".into(),
                    role: pb::Role::Admin.into(),
                    idempotency: new_idempotency(),
                    ..Default::default()
                };
                // Only the JobTracker that owns this secret accepts it.
                let channel = global
                    .connect
                    .direct_channel_with(global.connect.access().token_file(secret_file))
                    .await?;
                let response = AccessServiceClient::new(channel).create_token(request).await;
                print_created(
                    global,
                    response.map_err(|status| ClientError::Refused(status.into()))?.into_inner(),
                )
            }
        }
    }
}

async fn whoami(global: &GlobalOptions) -> CommandResult {
    let client = global.connect.client().await?;
    let call = async |via, request| access_service(via).get_caller(request).await;
    let caller = client.call(pb::GetCallerRequest {}, call).await?;
    if !caller.asked {
        print_stderr(format_args!("authentication is disabled on this cluster: every caller is an admin"));
    }
    let json = json::to_json(&caller);
    let cells = vec![
        caller.name.clone(),
        roles(caller.roles()),
        joined_or_all(&caller.node_groups),
        joined_or_all(&caller.kinds),
    ];
    Ok(global.output().print(Shape::One, &COLUMNS[1..5], &[Row { id: caller.name, cells, json }])?)
}

fn print_created(global: &GlobalOptions, created: pb::CreateTokenResponse) -> CommandResult {
    require_secret(&created)?;
    let json = json::to_json(&created);
    let row = Row { id: created.secret.clone(), cells: vec![created.secret], json };
    print_stderr("this secret cannot be shown again; save it in a file that only its owner can read");
    Ok(global.output().print(Shape::One, &[column("SECRET")], &[row])?)
}

/// The response to a retry has no secret, because the cluster stores only its hash.
fn require_secret(created: &pb::CreateTokenResponse) -> anyhow::Result<()> {
    anyhow::ensure!(
        !created.secret.is_empty(),
        "the token was created, but the response with its secret was lost; find it with `raftsman auth list`, \
         revoke it and create another"
    );
    Ok(())
}

async fn list(global: &GlobalOptions) -> CommandResult {
    let client = global.connect.client().await?;
    let call = async |via, request| access_service(via).list_tokens(request).await;
    let listed = client.call(pb::ListTokensRequest {}, call).await?;
    let row = |token: &pb::Token| {
        let cells = vec![
            token.token_id.clone(),
            token.name.clone(),
            roles(token.roles()),
            joined_or_all(&token.node_groups),
            joined_or_all(&token.kinds),
            time(token.expire_time),
            time(token.last_use_time),
            time(token.create_time),
            token.created_by.clone(),
        ];
        Row { id: token.token_id.clone(), cells, json: json::to_json(token) }
    };
    let rows: Vec<Row<_>> = listed.tokens.iter().map(row).collect();
    Ok(global.output().print(Shape::Many, &COLUMNS, &rows)?)
}

async fn revoke(global: &GlobalOptions, token: String) -> CommandResult {
    let token_id = raftsman_domain::id_of_token(&token).unwrap_or(&token).to_owned();
    let client = global.connect.client().await?;
    let request = pb::RevokeTokenRequest { token_id: token_id.clone(), idempotency: new_idempotency() };
    let call = async |via, request| access_service(via).revoke_token(request).await;
    let response = client.call(request, call).await?;
    if !response.revoked {
        let list =
            if TokenId::new(&token_id).is_ok_and(|id| id.is_login_session()) { "sessions" } else { "list" };
        return Err(Failure::NotFound(format!(
            "token {token_id:?} was not found; see `raftsman auth {list}`"
        )));
    }
    let json = json::to_json(&response);
    let row = Row { id: token_id.clone(), cells: vec![token_id], json };
    Ok(global.output().print(Shape::One, &[column("REVOKED")], &[row])?)
}

async fn sessions(client: &JobClient, name: String) -> Result<Vec<pb::LoginSession>, Failure> {
    let call = async |via, request| access_service(via).list_login_sessions(request).await;
    Ok(client.read(pb::ListLoginSessionsRequest { name }, call).await?.sessions)
}

fn print_sessions(global: &GlobalOptions, sessions: &[pb::LoginSession]) -> CommandResult {
    let row = |session: &pb::LoginSession| {
        let cells = vec![
            session.session_id.clone(),
            session.name.clone(),
            role(session.role()).into(),
            joined_or_all(&session.node_groups),
            time(session.create_time),
            time(session.expire_time),
            session.method.clone(),
            session.email.clone(),
            session.subject.clone(),
        ];
        Row { id: session.session_id.clone(), cells, json: json::to_json(session) }
    };
    let rows: Vec<Row<_>> = sessions.iter().map(row).collect();
    Ok(global.output().print(Shape::Many, &SESSION_COLUMNS, &rows)?)
}

async fn logout(global: &GlobalOptions, name: String) -> CommandResult {
    let client = global.connect.client().await?;
    let sessions = sessions(&client, name.clone()).await?;
    for session in &sessions {
        let request =
            pb::RevokeTokenRequest { token_id: session.session_id.clone(), idempotency: new_idempotency() };
        client.call(request, async |via, request| access_service(via).revoke_token(request).await).await?;
    }
    let call = async |via, request| access_service(via).list_tokens(request).await;
    let is_theirs = |creator: &str| {
        creator.to_lowercase() == name.to_lowercase()
            || sessions.iter().any(|session| session.name == creator)
    };
    let tokens = client.read(pb::ListTokensRequest {}, call).await?.tokens;
    for token in tokens.iter().filter(|token| is_theirs(&token.created_by)) {
        let (token_name, id) = (&token.name, &token.token_id);
        let creator = &token.created_by;
        print_stderr(format_args!(
            "warning: the token {token_name:?} ({id}) was created under the name {creator:?} and is still valid"
        ));
    }
    if sessions.is_empty() {
        return Err(Failure::NotFound(format!(
            "{name:?} has no login session; see `raftsman auth sessions -o wide`"
        )));
    }
    print_stderr(format_args!("ended {} of {name:?}", counted(sessions.len() as u64, "session", "sessions")));
    print_sessions(global, &sessions)
}

fn time(at: Option<prost_types::Timestamp>) -> String {
    Some(json::time(at)).filter(|at| !at.is_empty()).unwrap_or_else(|| "-".into())
}

fn joined_or_all(names: &[String]) -> String {
    if names.is_empty() { "all".into() } else { names.join(",") }
}

fn roles(all: impl Iterator<Item = pb::Role>) -> String {
    all.map(role).collect::<Vec<_>>().join(",")
}

fn role(role: pb::Role) -> &'static str {
    role.to_domain().map_or("unknown", Role::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replayed_token_creation_is_a_failure() {
        assert!(require_secret(&pb::CreateTokenResponse::default()).is_err());
    }
}

//! Lets a JobTracker with `node.single` create a cluster of one in an empty data directory.
//!
//! The cluster starts like a restored one, with terms and ids that follow from the clock. If it replaces one whose disk was
//! lost, running workers and clients therefore accept its leader, and take none of its executions for an earlier one.

use std::path::PathBuf;
use std::time::Duration;

use raftsman_domain::{Clock as _, Identity, Role, Scope, SystemClock, TokenId};
use raftsman_platform::input_file::read_small_text;
use raftsman_state_machine::schema::token::{NewToken, TokenExtension};
use raftsman_storage::data_dir::is_data_dir;
use raftsman_storage::new_cluster::{self, BootstrapError};

use crate::node_state::auth::ADMIN_TOKEN_ID;
use crate::node_state::token_format::TokenText;
use crate::{JobTracker, NodeOptions};

/// Where the first admin token comes from.
#[derive(Clone, Debug)]
pub enum FirstToken {
    Text(TokenText),
    File(PathBuf),
}

/// The reason why the cluster was not created. The data directory stays empty.
#[derive(Debug, thiserror::Error)]
pub enum SingleNodeError {
    #[error("auth.first_token_file {} {problem}", path.display())]
    TokenFile { path: PathBuf, problem: String },
    #[error("auth.mode is token, so nobody could use it; set auth.first_token or auth.first_token_file")]
    NoToken,
    #[error(transparent)]
    Disk(#[from] BootstrapError),
}

/// Creates the cluster, unless the data directory has been used before.
///
/// # Errors
/// Fails if a required token is missing or unusable, the directory has other files, or the disk fails.
pub async fn create_cluster(options: &NodeOptions, token: Option<FirstToken>) -> Result<(), SingleNodeError> {
    if is_data_dir(&options.data_dir) {
        return Ok(());
    }
    if options.tokens && token.is_none() {
        return Err(SingleNodeError::NoToken);
    }
    let token = token.map(FirstToken::read).transpose()?.map(admin_token);
    let now = SystemClock.wall();
    let created = new_cluster::create_empty(&options.data_dir, options.member_record(), now, |machine| {
        machine.prepare_empty_cluster(now, token.clone())
    });
    let cluster = created.await?.cluster_id;
    raftsman_log::info!(
        cluster,
        "created a new cluster, because node.single is set and the data directory was empty"
    );
    Ok(())
}

/// A member of a larger cluster was started with `node.single`.
#[derive(Debug, thiserror::Error)]
#[error(
    "node.single is set, but this cluster has other members, so a lost disk would start a second cluster; replace that setting with node.join"
)]
pub struct OtherMembers;

/// Returns only if the node has `node.single` although its cluster has grown. Raft reports the members shortly after its start.
pub async fn wait_for_other_members(tracker: &JobTracker) -> OtherMembers {
    if !tracker.options().single {
        return std::future::pending().await;
    }
    let mut ticker = tracker.raft().ticker(Duration::from_secs(1));
    loop {
        ticker.tick().await;
        let metrics = tracker.raft().metrics();
        if metrics.voters.len() + metrics.learners.len() > 1 {
            return OtherMembers;
        }
    }
}

/// Reads a token that the operator has chosen. The error does not quote it.
pub(crate) fn parse_first_token(text: &str) -> Result<TokenText, String> {
    let token = TokenText::parse(text).ok_or(
        "is not a token; expected rft_first_ and 64 random hexadecimal digits, such as those of `openssl rand -hex 32`",
    )?;
    if token.id.as_str() == ADMIN_TOKEN_ID || token.id.is_login_session() {
        return Err(format!("has the reserved id {}; start the token with rft_first_", token.id));
    }
    Ok(token)
}

impl FirstToken {
    fn read(self) -> Result<TokenText, SingleNodeError> {
        match self {
            FirstToken::Text(token) => Ok(token),
            FirstToken::File(path) => read_small_text(&path)
                .map_err(|error| format!("cannot be read: {error}"))
                .and_then(|text| parse_first_token(&text))
                .map_err(|problem| SingleNodeError::TokenFile { path, problem }),
        }
    }
}

fn admin_token(text: TokenText) -> (TokenId, NewToken) {
    let token = NewToken {
        name: Identity::new("first").expect("the name is valid"),
        role: Role::Admin,
        scope: Scope::default(),
        hash: text.hash(),
        expires: None,
        by: "node.single".into(),
        extension: TokenExtension::default(),
    };
    (text.id, token)
}

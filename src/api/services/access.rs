//! `AccessService`: manages tokens and login sessions, and reports the caller's identity.

use std::sync::Arc;

use raftsman_domain::{FieldError, Identity, Kind, NodeGroup, Right, Role, Scope, TokenId};
use raftsman_jobtracker::{Caller, Committed, JobTracker, TokenText};
use raftsman_protocol::pb::access_service_server::AccessService;
use raftsman_protocol::{Reason, RpcError, pb, read_duration, timestamp};
use raftsman_state_machine::schema::token::{NewToken, SetToken, TokenExtension, TokenRow};
use raftsman_state_machine::{Command, Reply, StateMachine};
use tonic::{Request, Response, Status};

use super::login_sessions;
use crate::common::handler_support::{
    commit_info, invalid_argument, linearize, mismatch_status, rejection_status,
};
use crate::common::idempotency::IdempotencyKey;

/// The maximum number of tokens. An operator could not realistically manage more.
const TOKENS_MAX: usize = 10_000;

pub(crate) struct AccessHandler(pub(crate) JobTracker);

impl AccessService for AccessHandler {
    async fn get_caller(
        &self,
        request: Request<pb::GetCallerRequest>,
    ) -> Result<Response<pb::GetCallerResponse>, Status> {
        let caller = caller(&request);
        let rights = Right::ALL.into_iter().filter(|right| caller.has(*right));
        Ok(Response::new(pb::GetCallerResponse {
            rights: rights.map(|right| pb::Right::from(right).into()).collect(),
            asked: self.0.requires_authentication(),
            role: pb::Role::from(caller.role).into(),
            roles: roles_to_wire(caller.roles()),
            node_groups: to_strings(&caller.scope.groups),
            kinds: to_strings(&caller.scope.kinds),
            login_session: caller.login_session().and_then(|id| login_sessions::get(&self.0, id)),
            name: caller.name,
        }))
    }

    async fn create_token(
        &self,
        request: Request<pb::CreateTokenRequest>,
    ) -> Result<Response<pb::CreateTokenResponse>, Status> {
        let created_by = caller(&request).name;
        let mut request = request.into_inner();
        let key = IdempotencyKey::of(request.idempotency.take(), "create_token", &request)?;
        let new = new_token(&self.0, request, created_by).map_err(invalid_argument)?;
        create(&self.0, &key, new).await.map(Response::new)
    }

    async fn list_tokens(
        &self,
        _: Request<pb::ListTokensRequest>,
    ) -> Result<Response<pb::ListTokensResponse>, Status> {
        linearize(&self.0).await?;
        let tokens = self
            .0
            .with_state(|machine| api_tokens(machine).map(|(id, row)| token_to_wire(id, row)).collect());
        Ok(Response::new(pb::ListTokensResponse { tokens }))
    }

    async fn revoke_token(
        &self,
        request: Request<pb::RevokeTokenRequest>,
    ) -> Result<Response<pb::RevokeTokenResponse>, Status> {
        let mut request = request.into_inner();
        let key = IdempotencyKey::of(request.idempotency.take(), "revoke_token", &request)?;
        let id = TokenId::new(request.token_id).map_err(|error| invalid_argument(vec![error]))?;
        let (done, revoked) = propose_token_change(&self.0, &key, SetToken::Revoke(id)).await?;
        Ok(Response::new(pb::RevokeTokenResponse { revoked, committed: commit_info(&done) }))
    }

    async fn list_login_sessions(
        &self,
        request: Request<pb::ListLoginSessionsRequest>,
    ) -> Result<Response<pb::ListLoginSessionsResponse>, Status> {
        linearize(&self.0).await?;
        let sessions = login_sessions::list(&self.0, &request.get_ref().name);
        Ok(Response::new(pb::ListLoginSessionsResponse { sessions }))
    }

    async fn check_single_sign_on(
        &self,
        _: Request<pb::CheckSingleSignOnRequest>,
    ) -> Result<Response<pb::CheckSingleSignOnResponse>, Status> {
        Ok(Response::new(pb::CheckSingleSignOnResponse { checks: login_sessions::check(&self.0).await }))
    }
}

fn api_tokens(machine: &StateMachine) -> impl Iterator<Item = (&TokenId, &Arc<TokenRow>)> {
    machine.tables().indexes().tokens().filter(|(id, _)| !id.is_login_session())
}

/// Creates the cluster's first admin token and returns its secret.
pub(crate) async fn create_first_token(tracker: &JobTracker) -> Result<String, Status> {
    let name = Identity::new("first").expect("the name is valid");
    let new = |hash| NewToken {
        name,
        role: Role::Admin,
        scope: Scope::default(),
        hash,
        expires: None,
        by: "cluster init".into(),
        extension: TokenExtension::default(),
    };
    let key = IdempotencyKey::of(None, "create_token", &pb::CreateTokenRequest::default())?;
    create(tracker, &key, new).await.map(|created| created.secret)
}

async fn create(
    tracker: &JobTracker,
    key: &IdempotencyKey,
    new: impl FnOnce([u8; 32]) -> NewToken,
) -> Result<pb::CreateTokenResponse, Status> {
    linearize(tracker).await?;
    if tracker.with_state(|machine| api_tokens(machine).count()) >= TOKENS_MAX {
        let text = format!("the cluster has reached its limit of {TOKENS_MAX} tokens; revoke unused tokens");
        return Err(RpcError::not_applied(Reason::Busy, text).into());
    }
    let text = TokenText::generate();
    let new = new(text.hash());
    let row = TokenRow { token: new.clone(), created: tracker.now(), used: None };
    let (done, _) = propose_token_change(tracker, key, SetToken::Create(text.id.clone(), new)).await?;
    if done.replayed {
        // A retry cannot return the secret again, because only its hash is stored.
        return Ok(pb::CreateTokenResponse { committed: commit_info(&done), ..Default::default() });
    }
    Ok(pb::CreateTokenResponse {
        secret: text.reveal(),
        token: Some(token_to_wire(&text.id, &row)),
        committed: commit_info(&done),
    })
}

async fn propose_token_change(
    tracker: &JobTracker,
    key: &IdempotencyKey,
    change: SetToken,
) -> Result<(Committed, bool), Status> {
    let done = key.propose(tracker, Command::SetToken(change)).await?;
    match &done.reply {
        Reply::Changed(changed) => {
            let changed = *changed;
            Ok((done, changed))
        }
        Reply::Rejected(rejection) => Err(rejection_status(&done, rejection)),
        _ => Err(mismatch_status(&done)),
    }
}

fn caller<T>(request: &Request<T>) -> Caller {
    request.extensions().get::<Caller>().cloned().unwrap_or_else(Caller::anonymous)
}

fn new_token(
    tracker: &JobTracker,
    request: pb::CreateTokenRequest,
    created_by: String,
) -> Result<impl FnOnce([u8; 32]) -> NewToken, Vec<FieldError>> {
    let mut problems = Vec::new();
    let role = parse_roles(&request);
    let name = Identity::new(request.name).map_err(|error| FieldError { field: "name".into(), ..error });
    let mut groups = Vec::new();
    for group in request.node_groups {
        let group =
            NodeGroup::new(group).map_err(|error| FieldError { field: "node_groups".into(), ..error });
        group.map_or_else(|error| problems.push(error), |group| groups.push(group));
    }
    let mut kinds = Vec::new();
    for kind in request.kinds {
        let kind = Kind::new(kind).map_err(|error| FieldError { field: "kinds".into(), ..error });
        kind.map_or_else(|error| problems.push(error), |kind| kinds.push(kind));
    }
    let scope = Scope { groups, kinds };
    if let Err(error) = scope.check() {
        problems.push(error);
    }
    let now = tracker.with_state(StateMachine::now).max(tracker.now());
    let expires = request.lifetime.map(|lifetime| match read_duration(lifetime) {
        Ok(lifetime) if !lifetime.is_zero() => Ok(now + lifetime),
        Ok(_) => Err(FieldError::new("lifetime", "is 0; omit it for a token that never expires")),
        Err(problem) => Err(FieldError::new("lifetime", problem)),
    });
    match (role, name, expires.transpose()) {
        (Ok((role, other_roles)), Ok(name), Ok(expires)) if problems.is_empty() => Ok(move |hash| NewToken {
            name,
            role,
            scope,
            hash,
            expires,
            by: created_by,
            extension: TokenExtension { other_roles },
        }),
        (role, name, expires) => {
            problems.extend(role.err().into_iter().chain(name.err()).chain(expires.err()));
            Err(problems)
        }
    }
}

/// Returns the most privileged role and the others, without duplicates.
fn parse_roles(request: &pb::CreateTokenRequest) -> Result<(Role, Vec<Role>), FieldError> {
    const CHOICES: &str = "give ADMIN, OPERATOR, SUBMITTER, TASKTRACKER or VIEWER";
    if request.role != 0 && request.roles.iter().any(|role| *role != request.role) {
        return Err(FieldError::new("role", "cannot be combined with roles; list every role in roles"));
    }
    let parse = |number: &i32| pb::Role::try_from(*number).ok()?.to_domain();
    let listed: Option<Vec<Role>> = request.roles.iter().map(parse).collect();
    let mut given =
        listed.ok_or_else(|| FieldError::new("roles", format!("has an unknown role; {CHOICES}")))?;
    given.extend(parse(&request.role));
    let mut roles = Role::ALL.into_iter().filter(|role| given.contains(role));
    let first = roles.next().ok_or_else(|| FieldError::new("role", format!("is missing; {CHOICES}")))?;
    Ok((first, roles.collect()))
}

fn roles_to_wire(roles: impl Iterator<Item = Role>) -> Vec<i32> {
    roles.map(|role| pb::Role::from(role).into()).collect()
}

fn token_to_wire(id: &TokenId, row: &TokenRow) -> pb::Token {
    let TokenRow { token, created, used } = row;
    pb::Token {
        token_id: id.to_string(),
        name: token.name.to_string(),
        role: pb::Role::from(token.role).into(),
        roles: roles_to_wire(token.roles()),
        node_groups: to_strings(&token.scope.groups),
        kinds: to_strings(&token.scope.kinds),
        create_time: Some(timestamp(*created)),
        created_by: token.by.clone(),
        expire_time: token.expires.map(timestamp),
        last_use_time: used.map(timestamp),
    }
}

fn to_strings(names: &[impl ToString]) -> Vec<String> {
    names.iter().map(ToString::to_string).collect()
}

//! `AccessService`: creates, lists and revokes tokens, and reports the caller's identity.

use tonic::{Request, Response, Status};

use super::asked::Asked;
use super::edge::{at_level, committed, linearize, mismatch, refused, wrong};
use crate::domain::{FieldError, Identity, Kind, NodeGroup, Right, Role, Scope, TokenId};
use crate::jobtracker::{Caller, Committed, JobTracker, TokenText};
use crate::machine::token::{NewToken, SetToken, TokenRow};
use crate::machine::{Command, Machine, Reply, level};
use crate::wire::pb::access_service_server::AccessService;
use crate::wire::{Fault, Reason, pb, read_duration, timestamp};

/// The maximum number of tokens. An operator could not realistically manage more.
const TOKENS_MAX: usize = 10_000;

pub(super) struct Tokens(pub(super) JobTracker);

#[tonic::async_trait]
impl AccessService for Tokens {
    async fn get_caller(
        &self,
        request: Request<pb::GetCallerRequest>,
    ) -> Result<Response<pb::GetCallerResponse>, Status> {
        let caller = caller(&request);
        let rights = Right::ALL.into_iter().filter(|right| caller.role.has(*right));
        Ok(Response::new(pb::GetCallerResponse {
            rights: rights.map(|right| pb::Right::from(right).into()).collect(),
            asked: self.0.asks_who(),
            role: pb::Role::from(caller.role).into(),
            node_groups: texts(&caller.scope.groups),
            kinds: texts(&caller.scope.kinds),
            name: caller.name,
        }))
    }

    async fn create_token(
        &self,
        request: Request<pb::CreateTokenRequest>,
    ) -> Result<Response<pb::CreateTokenResponse>, Status> {
        let by = caller(&request).name;
        let mut request = request.into_inner();
        let asked = Asked::of(request.idempotency.take(), "create_token", &request)?;
        let new = new_token(&self.0, request, by).map_err(wrong)?;
        create(&self.0, &asked, new).await.map(Response::new)
    }

    async fn list_tokens(
        &self,
        _: Request<pb::ListTokensRequest>,
    ) -> Result<Response<pb::ListTokensResponse>, Status> {
        linearize(&self.0).await?;
        let tokens = self
            .0
            .look(|machine| machine.tables().indexes().tokens().map(|(id, row)| token(id, row)).collect());
        Ok(Response::new(pb::ListTokensResponse { tokens }))
    }

    async fn revoke_token(
        &self,
        request: Request<pb::RevokeTokenRequest>,
    ) -> Result<Response<pb::RevokeTokenResponse>, Status> {
        let mut request = request.into_inner();
        let asked = Asked::of(request.idempotency.take(), "revoke_token", &request)?;
        let id = TokenId::new(request.token_id).map_err(|error| wrong(vec![error]))?;
        let (done, revoked) = set(&self.0, &asked, SetToken::Revoke(id)).await?;
        Ok(Response::new(pb::RevokeTokenResponse { revoked, committed: committed(&done) }))
    }
}

/// Creates the cluster's first admin token and returns its secret.
pub(super) async fn create_first(tracker: &JobTracker) -> Result<String, Status> {
    let name = Identity::new("first").expect("the name is valid");
    let new = |hash| NewToken {
        name,
        role: Role::Admin,
        scope: Scope::default(),
        hash,
        expires: None,
        by: "cluster init".into(),
    };
    let asked = Asked::of(None, "create_token", &pb::CreateTokenRequest::default())?;
    create(tracker, &asked, new).await.map(|made| made.secret)
}

async fn create(
    tracker: &JobTracker,
    asked: &Asked,
    new: impl FnOnce([u8; 32]) -> NewToken,
) -> Result<pb::CreateTokenResponse, Status> {
    linearize(tracker).await?;
    at_level(tracker, level::TOKENS, "tokens")?;
    if tracker.look(|machine| machine.tables().indexes().tokens().count()) >= TOKENS_MAX {
        let text = format!("the cluster has reached its limit of {TOKENS_MAX} tokens; revoke unused tokens");
        return Err(Fault::not_applied(Reason::Busy, text).into());
    }
    let text = TokenText::draw();
    let new = new(text.hash());
    let row = TokenRow { token: new.clone(), created: tracker.now(), used: None };
    let (done, _) = set(tracker, asked, SetToken::Create(text.id.clone(), new)).await?;
    if done.replayed {
        // A retry cannot return the secret again, because only its hash is stored.
        return Ok(pb::CreateTokenResponse { committed: committed(&done), ..Default::default() });
    }
    Ok(pb::CreateTokenResponse {
        secret: text.reveal(),
        token: Some(token(&text.id, &row)),
        committed: committed(&done),
    })
}

async fn set(tracker: &JobTracker, asked: &Asked, set: SetToken) -> Result<(Committed, bool), Status> {
    let done = asked.command(tracker, Command::SetToken(set)).await?;
    match &done.reply {
        Reply::Switched(changed) => {
            let changed = *changed;
            Ok((done, changed))
        }
        Reply::Refused(refusal) => Err(refused(&done, refusal)),
        _ => Err(mismatch(&done)),
    }
}

fn caller<T>(request: &Request<T>) -> Caller {
    request.extensions().get::<Caller>().cloned().unwrap_or_else(Caller::anybody)
}

fn new_token(
    tracker: &JobTracker,
    request: pb::CreateTokenRequest,
    by: String,
) -> Result<impl FnOnce([u8; 32]) -> NewToken, Vec<FieldError>> {
    let mut problems = Vec::new();
    let role = request.role().to_domain().ok_or_else(|| {
        FieldError::new("role", "is missing; give ADMIN, OPERATOR, SUBMITTER, TASKTRACKER or VIEWER")
    });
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
    let now = tracker.look(Machine::now).max(tracker.now());
    let expires = request.lifetime.map(|lifetime| match read_duration(lifetime) {
        Ok(lifetime) if !lifetime.is_zero() => Ok(now + lifetime),
        Ok(_) => Err(FieldError::new("lifetime", "is 0; omit it for a token that never expires")),
        Err(problem) => Err(FieldError::new("lifetime", problem)),
    });
    match (role, name, expires.transpose()) {
        (Ok(role), Ok(name), Ok(expires)) if problems.is_empty() => {
            Ok(move |hash| NewToken { name, role, scope, hash, expires, by })
        }
        (role, name, expires) => {
            problems.extend(role.err().into_iter().chain(name.err()).chain(expires.err()));
            Err(problems)
        }
    }
}

fn token(id: &TokenId, row: &TokenRow) -> pb::Token {
    let TokenRow { token, created, used } = row;
    pb::Token {
        token_id: id.to_string(),
        name: token.name.to_string(),
        role: pb::Role::from(token.role).into(),
        node_groups: texts(&token.scope.groups),
        kinds: texts(&token.scope.kinds),
        create_time: Some(timestamp(*created)),
        created_by: token.by.clone(),
        expire_time: token.expires.map(timestamp),
        last_use_time: used.map(timestamp),
    }
}

fn texts(names: &[impl ToString]) -> Vec<String> {
    names.iter().map(ToString::to_string).collect()
}

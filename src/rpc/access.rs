//! Authentication and authorization middleware, which runs once per request for every protocol.
//!
//! [`authenticate`] wraps the whole port and identifies the caller, on whose behalf the rest of the request
//! runs. [`authorize`] wraps the gRPC services, which the HTTP API also calls, and [`require`] protects
//! routes that are not RPCs. A token that is limited to some node groups may only make calls that name one of
//! these groups or one of their jobs. A call that names none is rejected.

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::HeaderMap;
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, COOKIE};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use tonic::Status;

use super::REQUEST_BYTES_MAX;
use super::about::{About, FRAME_HEAD};
use super::rights::{self, Need};
use super::{edge, relay, revocation};
use crate::domain::{Kind, NodeGroup, Right, Who};
use crate::http;
use crate::jobtracker::{Asking, Caller, CommandError, JobTracker, Stranger};
use crate::ports::Origin;
use crate::wire::{Fault, Reason};

/// The name of the cookie that holds the console's token.
pub(super) const COOKIE_NAME: &str = "raftsman-token";

/// Identifies the caller. Adds either the [`Caller`] or the reason why authentication failed to the request's
/// extensions.
pub(super) async fn find_out(
    State(tracker): State<JobTracker>,
    mut request: Request,
    next: Next,
) -> Response {
    let shown = shown(request.headers());
    let known = match shown {
        _ if !tracker.asks_who() => Ok(Caller::unasked(shown)),
        Some(text) => tracker.authenticate(text).await,
        None => Err(Stranger::Silent),
    };
    let announced = relay::ticket(request.headers()).and_then(|ticket| tracker.announced().take(ticket));
    let own = request.extensions().get::<Origin>().map(|origin| origin.from.ip());
    let who = known.as_ref().map_or(Who::Anybody, |caller| caller.who.clone());
    let guard = known.as_ref().ok().and_then(|caller| tracker.guard_of(caller)).map(Arc::new);
    let token_ended = known.as_ref().ok().and_then(|caller| Some(caller.validity.as_ref()?.ended().clone()));
    let asking = Asking { who, from: announced.or(own), is_relayed: announced.is_some(), guard, token_ended };
    match known {
        Ok(caller) => drop(request.extensions_mut().insert(caller)),
        Err(why) => drop(request.extensions_mut().insert(why)),
    }
    asking.during(next.run(request)).await
}

/// Returns the token from the `Authorization` header, or otherwise from the console's cookie.
fn shown(headers: &HeaderMap) -> Option<&str> {
    let bearer = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let bearer = bearer.and_then(|text| text.split_once(' '));
    let bearer = bearer.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")).map(|(_, token)| token);
    bearer.or_else(|| {
        let cookies = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok());
        let mut pairs = cookies.flat_map(|all| all.split(';')).filter_map(|pair| pair.trim().split_once('='));
        pairs.find(|(name, value)| *name == COOKIE_NAME && !value.is_empty()).map(|(_, value)| value)
    })
}

/// Restricts `routes` to callers that meet the requirement.
pub(super) fn behind(tracker: &JobTracker, need: Need, routes: Router) -> Router {
    let wants = move |State(tracker): State<JobTracker>, request: Request, next: Next| async move {
        let may = has(&request, need).and_then(|caller| match need {
            // These routes do not filter by node group, so they need an unscoped token.
            Need::Right(_) => caller.map_or(Ok(()), for_all),
            Need::Nothing | Need::Token | Need::Scoped(_) => Ok(()),
        });
        match may {
            Ok(()) => next.run(request).await,
            Err(fault) => answer(&tracker, &request, &fault),
        }
    };
    routes.route_layer(from_fn_with_state(tracker.clone(), wants))
}

/// Checks the requirement and returns the caller, which can be `None` only if the route is public.
fn has(request: &Request, need: Need) -> Result<Option<&Caller>, Fault> {
    match (request.extensions().get::<Caller>(), need) {
        (caller, Need::Nothing) => Ok(caller),
        (Some(caller), Need::Token) => Ok(Some(caller)),
        (Some(caller), Need::Right(right) | Need::Scoped(right)) => may(caller, right).map(|()| Some(caller)),
        (None, Need::Token | Need::Right(_) | Need::Scoped(_)) => {
            let why = request.extensions().get::<Stranger>().unwrap_or(&Stranger::Silent);
            Err(Fault::not_applied(Reason::Unauthenticated, why.to_string()))
        }
    }
}

/// Passes a call on to its service if the caller is authorized to make it.
pub(super) async fn permit(State(tracker): State<JobTracker>, request: Request, next: Next) -> Response {
    match permitted(&tracker, request).await {
        Ok(request) => {
            let validity = request.extensions().get::<Caller>().and_then(|caller| caller.validity.clone());
            match validity.zip(rights::shape_of(request.uri().path())) {
                Some((validity, shape)) => {
                    revocation::while_valid(&tracker, validity, shape, request, next).await
                }
                None => next.run(request).await,
            }
        }
        Err((request, fault)) => answer(&tracker, &request, &fault),
    }
}

async fn permitted(tracker: &JobTracker, request: Request) -> Result<Request, (Request, Fault)> {
    let path = request.uri().path().to_owned();
    let call = path.strip_prefix("/raftsman.v1.").and_then(|call| call.split_once('/'));
    let need = match call {
        Some((service, method)) => rights::of_call(service, method),
        None if path.starts_with("/grpc.health.v1.Health/") => Need::Nothing,
        None => Need::Token,
    };
    // A removed node's tables are frozen and still contain tokens that have since been revoked.
    if need != Need::Nothing && tracker.raft().is_removed() {
        return Err((request, edge::fault(CommandError::Removed)));
    }
    // A node that awaits repair has empty tables, so it knows neither jobs nor tokens.
    if need != Need::Nothing && tracker.raft().awaits_repair().is_some() {
        return Err((request, edge::awaiting_repair()));
    }
    let caller = match has(&request, need) {
        Ok(caller) => caller.filter(|caller| need != Need::Nothing && !caller.scope.is_all()).cloned(),
        // A new node has no tokens yet. UNAUTHENTICATED would stop a client permanently, although another
        // node can serve it.
        Err(_)
            if tracker.look(|machine| machine.applied_index()) == 0
                && request
                    .extensions()
                    .get::<Stranger>()
                    .is_some_and(|why| !matches!(why, Stranger::Silent))
                && matches!(call, Some(("JobService" | "JobClientService" | "TaskTrackerService", _))) =>
        {
            return Err((request, edge::fault(CommandError::NotInitialized)));
        }
        Err(fault) => return Err((request, fault)),
    };
    match (caller, call) {
        (Some(caller), Some((service, method))) if rights::is_about_all_groups(service, method) => {
            match for_all(&caller) {
                Ok(()) => Ok(request),
                Err(fault) => Err((request, fault)),
            }
        }
        (Some(caller), Some((service, method)))
            if !rights::is_about_no_group(service, method) && !rights::looks_itself(service, method) =>
        {
            within_scope(tracker, &caller, service, method, request).await
        }
        _ => Ok(request),
    }
}

/// Buffers the request message and checks the resources that it names against the caller's scope. Only calls
/// with a single request message reach this function.
async fn within_scope(
    tracker: &JobTracker,
    caller: &Caller,
    service: &str,
    method: &str,
    request: Request,
) -> Result<Request, (Request, Fault)> {
    let (head, body) = request.into_parts();
    let body = match to_bytes(body, REQUEST_BYTES_MAX + FRAME_HEAD).await {
        Ok(body) => body,
        Err(error) => {
            return Err((Request::from_parts(head, Body::empty()), super::intake::read_fault(error)));
        }
    };
    let about = About::read(service, method, &body);
    let request = Request::from_parts(head, Body::from(body));
    let not_for = |what: String| {
        let text = format!("token {:?} is not authorized for {what}", caller.name);
        Fault::not_applied(Reason::PermissionDenied, text)
    };
    let needs_kind = rights::is_about_all_kinds(service, method) && !caller.scope.kinds.is_empty();
    let within = match about {
        Some(about) => match about.outside(&caller.scope) {
            None if needs_kind && about.names_no_job() => Err(not_for("all kinds; name a job in the request".into())),
            None if rights::affects_all_kinds(service, method) && !caller.scope.kinds.is_empty() => {
                Err(not_for("all kinds, but this call affects every job of the node group; use a token \
                 without a kind limit".into()))
            }
            None if rights::checks_each_job(service, method) => Ok(()),
            None => about.jobs_within(tracker, &caller.scope).await,
            Some(what) => Err(not_for(what)),
        },
        None => Err(not_for("a request that cannot be decoded; send one uncompressed protobuf message".into())),
    };
    match within {
        Ok(()) => Ok(request),
        Err(fault) => Err((request, fault)),
    }
}

fn may(caller: &Caller, right: Right) -> Result<(), Fault> {
    if caller.has(right) {
        return Ok(());
    }
    let needs = match right {
        Right::See => "has the role viewer, submitter, operator or admin",
        Right::Submit => "has the role submitter, operator or admin",
        Right::Work => "has the role tasktracker or admin",
        Right::Operate => "has the role operator or admin",
        Right::Administer => "has the role admin",
    };
    let text = format!("token {:?} has the role {}; this call requires a token that {needs}", caller.name, caller.role);
    Err(Fault::not_applied(Reason::PermissionDenied, text))
}

/// Requires an unscoped token, for calls that cannot filter by node group.
fn for_all(caller: &Caller) -> Result<(), Fault> {
    if caller.scope.is_all() {
        return Ok(());
    }
    let text = format!("token {:?} is limited to some node groups or kinds, but this call covers all of them; use \
     an unscoped token", caller.name);
    Err(Fault::not_applied(Reason::PermissionDenied, text))
}

/// Builds the error response in the protocol of the request, gRPC or HTTP.
fn answer(tracker: &JobTracker, request: &Request, fault: &Fault) -> Response {
    note(tracker, fault);
    let media_type = request.headers().get(CONTENT_TYPE).map(|value| value.as_bytes()).unwrap_or_default();
    if media_type.starts_with(b"application/grpc") {
        return Status::from(fault.clone()).into_http::<Body>();
    }
    http::refused(fault).into_response()
}

/// Counts a denied request by its source address.
fn note(tracker: &JobTracker, fault: &Fault) {
    if ![Reason::Unauthenticated, Reason::PermissionDenied, Reason::JobNotFound].contains(&fault.reason) {
        return;
    }
    let reason = if fault.reason == Reason::Unauthenticated { "unauthenticated" } else { "permission" };
    tracker.refusals().note(Asking::now().and_then(|asking| asking.from), reason, fault);
}

/// Counts a denial and returns its status.
pub(super) fn denied(tracker: &JobTracker, text: impl Into<String>) -> Status {
    let fault = Fault::not_applied(Reason::PermissionDenied, text);
    note(tracker, &fault);
    fault.into()
}

/// Requires an unscoped token. Used by calls that can target a JobTracker, which belongs to no node group.
pub(super) fn check_unscoped(tracker: &JobTracker) -> Result<(), Status> {
    if Asking::scope().is_all() {
        return Ok(());
    }
    Err(denied(
        tracker,
        "the token is limited to some node groups or kinds; use an unscoped token to query a \
         JobTracker",
    ))
}

/// Checks that the caller's scope includes `group`. Used by handlers that do their own scope check.
pub(super) fn check_group<T>(
    tracker: &JobTracker,
    request: &tonic::Request<T>,
    group: &str,
) -> Result<(), Status> {
    let Some(caller) = request.extensions().get::<Caller>() else { return Ok(()) };
    if NodeGroup::new(group).is_ok_and(|group| caller.scope.has_group(&group)) || caller.scope.is_all() {
        return Ok(());
    }
    Err(denied(tracker, format!("token {:?} is not authorized for node group {group:?}; use a token whose scope includes it", caller.name)))
}

/// Returns the kinds that a call may cover: the requested kinds, or all kinds in the caller's scope if none
/// were requested.
pub(super) fn kinds<T>(
    tracker: &JobTracker,
    request: &tonic::Request<T>,
    asked: &[String],
) -> Result<Vec<String>, Status> {
    let own = request.extensions().get::<Caller>().map(|caller| (&caller.name, &caller.scope));
    let Some((name, scope)) = own.filter(|(_, scope)| !scope.kinds.is_empty()) else {
        return Ok(asked.to_vec());
    };
    let is_outside = |kind: &&String| !Kind::new(kind.as_str()).is_ok_and(|kind| scope.has_kind(&kind));
    if let Some(kind) = asked.iter().find(is_outside) {
        return Err(denied(tracker, format!("token {name:?} is not authorized for kind {kind:?}; use a token whose scope includes it")));
    }
    let all = || scope.kinds.iter().map(ToString::to_string).collect();
    Ok(if asked.is_empty() { all() } else { asked.to_vec() })
}

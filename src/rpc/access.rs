//! Who calls, and whether he may: asked once for each request, whatever it is written in.
//!
//! [`find_out`] stands before the whole port and knows the caller, in whose name all that follows is done; [`permit`] stands before the gRPC services, which the HTTP API
//! calls too, and [`behind`] before routes that are no calls. A token for some node groups may make those calls alone that name a node group, or a job of one: what names none
//! is refused, not answered for all.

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

/// The cookie of the console.
pub(super) const COOKIE_NAME: &str = "raftsman-token";

/// Finds out who calls; what stands behind finds the [`Caller`] among the request's extensions, or why he is a stranger.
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

/// Lets those alone to these routes who have what they need.
pub(super) fn behind(tracker: &JobTracker, need: Need, routes: Router) -> Router {
    let wants = move |State(tracker): State<JobTracker>, request: Request, next: Next| async move {
        let may = has(&request, need).and_then(|caller| match need {
            // These tell nothing of node groups apart.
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

/// The caller, if he has what is needed; none where nothing is.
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

/// Lets a call through to its service if its caller may make it.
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
    // Its tables stand still, with the tokens that were revoked since.
    if need != Need::Nothing && tracker.raft().is_removed() {
        return Err((request, edge::fault(CommandError::Removed)));
    }
    // Its tables are empty: it knows neither jobs nor tokens.
    if need != Need::Nothing && tracker.raft().awaits_repair().is_some() {
        return Err((request, edge::awaiting_repair()));
    }
    let caller = match has(&request, need) {
        Ok(caller) => caller.filter(|caller| need != Need::Nothing && !caller.scope.is_all()).cloned(),
        // A new node has no tokens yet. UNAUTHENTICATED would stop a client for good, although another node can serve it.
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

/// Reads the message of a call, which is one for all that come here, and looks what it is about.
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
        let text = format!("token {:?} is not for {what}", caller.name);
        Fault::not_applied(Reason::PermissionDenied, text)
    };
    let needs_kind = rights::is_about_all_kinds(service, method) && !caller.scope.kinds.is_empty();
    let within = match about {
        Some(about) => match about.outside(&caller.scope) {
            None if needs_kind && about.names_no_job() => Err(not_for("all kinds; name a job".into())),
            None if rights::affects_all_kinds(service, method) && !caller.scope.kinds.is_empty() => {
                Err(not_for("all kinds, and this call affects every job of the node group".into()))
            }
            None if rights::checks_each_job(service, method) => Ok(()),
            None => about.jobs_within(tracker, &caller.scope).await,
            Some(what) => Err(not_for(what)),
        },
        None => Err(not_for("messages that cannot be read".into())),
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
        Right::See => "may read",
        Right::Submit => "may submit",
        Right::Work => "is a TaskTracker's",
        Right::Operate => "is an operator's",
        Right::Administer => "is an admin's",
    };
    let text = format!("token {:?} has the role {}; this needs one that {needs}", caller.name, caller.role);
    Err(Fault::not_applied(Reason::PermissionDenied, text))
}

/// For what cannot tell node groups apart.
fn for_all(caller: &Caller) -> Result<(), Fault> {
    if caller.scope.is_all() {
        return Ok(());
    }
    let text = format!("token {:?} is for some node groups, and this is about all of them", caller.name);
    Err(Fault::not_applied(Reason::PermissionDenied, text))
}

/// In the words of who asks.
fn answer(tracker: &JobTracker, request: &Request, fault: &Fault) -> Response {
    note(tracker, fault);
    let media_type = request.headers().get(CONTENT_TYPE).map(|value| value.as_bytes()).unwrap_or_default();
    if media_type.starts_with(b"application/grpc") {
        return Status::from(fault.clone()).into_http::<Body>();
    }
    http::refused(fault).into_response()
}

/// Counts who is turned away, by where he calls from.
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

/// For calls that can ask about a node group or about a JobTracker, which belongs to none.
pub(super) fn check_unscoped(tracker: &JobTracker) -> Result<(), Status> {
    if Asking::scope().is_all() {
        return Ok(());
    }
    Err(denied(
        tracker,
        "the token is limited to some node groups or kinds; a JobTracker needs one without limits",
    ))
}

/// For handlers that look at the node group themselves.
pub(super) fn check_group<T>(
    tracker: &JobTracker,
    request: &tonic::Request<T>,
    group: &str,
) -> Result<(), Status> {
    let Some(caller) = request.extensions().get::<Caller>() else { return Ok(()) };
    if NodeGroup::new(group).is_ok_and(|group| caller.scope.has_group(&group)) || caller.scope.is_all() {
        return Ok(());
    }
    Err(denied(tracker, format!("token {:?} is not for node group {group:?}", caller.name)))
}

/// The kinds that a call is about whose caller asked for these, or for all by naming none.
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
        return Err(denied(tracker, format!("token {name:?} is not for kind {kind:?}")));
    }
    let all = || scope.kinds.iter().map(ToString::to_string).collect();
    Ok(if asked.is_empty() { all() } else { asked.to_vec() })
}

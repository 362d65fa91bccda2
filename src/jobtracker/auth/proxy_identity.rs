//! Authenticates a request by the identity headers of a trusted proxy.
//!
//! The headers are evaluated for every request, so a change of the person or their groups applies at once. The node
//! holds a login session for each identity, because a call that it forwards to the leader needs a token.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderMap;
use raftsman_domain::Role;
use raftsman_protocol::Reason;
use tokio::time::Instant;

use super::authenticate::{AuthError, Caller};
use super::login_sessions::{SessionError, SessionRequest};
use crate::JobTracker;
use crate::node_state::auth::ProxySession;
use crate::node_state::role_map::{Person, to_name};
use crate::node_state::sso_options::{ProxyOptions, SsoOptions};
use crate::node_state::token_format::TokenText;

/// Even the console's page waits this long, on a node that has not yet noticed the loss of its quorum.
const START_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a failure to start a session is cached, so that the requests of a page do not each wait for a timeout.
const FAILURE_TTL: Duration = Duration::from_secs(3);

impl JobTracker {
    /// The caller must have checked that the request came directly from a listed proxy.
    pub async fn authenticate_by_proxy(
        &self,
        headers: &HeaderMap,
        preferred: Option<Role>,
        from: Option<IpAddr>,
    ) -> Result<Caller, AuthError> {
        let sso = self.options().sso.as_ref().ok_or(AuthError::Missing)?;
        let person = person(sso.proxy().ok_or(AuthError::Missing)?, headers)?;
        let request = SessionRequest::new(sso, person, preferred)?;
        let token = self.proxy_session_token(sso, request, from).await?;
        self.authenticate(&token.reveal()).await
    }

    /// The lock makes the parallel requests of a page share one session.
    async fn proxy_session_token(
        &self,
        sso: &SsoOptions,
        request: SessionRequest,
        from: Option<IpAddr>,
    ) -> Result<TokenText, SessionError> {
        let slot = self.proxy_session_slot(&request);
        let mut session = slot.lock().await;
        if let Some((token, _)) = &session.token
            && self.authenticate(&token.reveal()).await.is_ok()
        {
            return Ok(token.clone());
        }
        // Every request of a page comes here, so none may wait for a leader that is known to be missing.
        if self.leadership().borrow().leader.is_none() {
            return Err(SessionError::Unavailable(
                Reason::NoLeader,
                "the cluster has no leader; try again".into(),
            ));
        }
        if let Some((_, reason, problem)) =
            session.failure.as_ref().filter(|(at, ..)| at.elapsed() < FAILURE_TTL)
        {
            return Err(SessionError::Unavailable(*reason, problem.clone()));
        }
        let started = tokio::time::timeout(START_TIMEOUT, self.start_login_session(sso, request, from)).await;
        let started = started.unwrap_or_else(|_| {
            Err(SessionError::Unavailable(
                Reason::NoLeader,
                "no leader confirmed it in time; try again".into(),
            ))
        });
        let failure = match &started {
            Err(SessionError::Unavailable(reason, problem)) => {
                Some((Instant::now(), *reason, problem.clone()))
            }
            Ok(_) | Err(SessionError::NoAccess(_)) => None,
        };
        let token = started.clone().ok().map(|token| (token, self.now() + sso.session_lifetime));
        *session = ProxySession { token, failure };
        started
    }

    /// Old slots are removed by their expiry time, because the replicated state may not contain a new session yet. The
    /// key is the text of the request, whose role and scope have no order.
    fn proxy_session_slot(&self, request: &SessionRequest) -> Arc<tokio::sync::Mutex<ProxySession>> {
        let key = format!("{request:?}");
        let mut slots = self.auth().proxy_sessions.lock();
        if !slots.contains_key(&key) {
            let now = self.now();
            let is_live = |session: &ProxySession| session.token.iter().any(|(_, expires)| *expires > now);
            slots.retain(|_, slot| {
                Arc::strong_count(slot) > 1 || slot.try_lock().is_ok_and(|it| is_live(&it))
            });
        }
        Arc::clone(slots.entry(key).or_default())
    }
}

fn person(proxy: &ProxyOptions, headers: &HeaderMap) -> Result<Person, AuthError> {
    let invalid = |problem: &str| {
        let header = &proxy.user_header;
        AuthError::Login(
            Reason::Unauthenticated,
            format!("the proxy's header {header} {problem}; make the proxy set it to the user's name"),
        )
    };
    let mut users = headers.get_all(&proxy.user_header).iter();
    let user = match (users.next(), users.next()) {
        (None, _) => return Err(AuthError::Missing),
        // One of them came from the client.
        (Some(_), Some(_)) => return Err(invalid("occurs more than once")),
        (Some(user), None) => {
            std::str::from_utf8(user.as_bytes()).map_err(|_| invalid("is not UTF-8"))?.trim()
        }
    };
    if user.is_empty() {
        return Err(AuthError::Missing);
    }
    let lists = proxy.groups_header.iter().flat_map(|header| headers.get_all(header));
    let groups = lists.flat_map(|list| list.as_bytes().split(|byte| *byte == b','));
    let groups = groups.filter_map(|group| std::str::from_utf8(group).ok());
    Ok(Person {
        name: to_name(user),
        subject: user.to_owned(),
        email: user.contains('@').then(|| user.to_owned()),
        groups: groups.map(str::trim).filter(|group| !group.is_empty()).map(str::to_owned).collect(),
    })
}

impl From<SessionError> for AuthError {
    fn from(error: SessionError) -> AuthError {
        let reason = match error {
            SessionError::NoAccess(_) => Reason::Unauthenticated,
            SessionError::Unavailable(reason, _) => reason,
        };
        AuthError::Login(reason, error.to_string())
    }
}

//! The routes of single sign-on. They need no token.
//!
//! `/sso/login` sends the browser to the provider, which returns it to `/sso/callback`. If either fails, the browser
//! goes to the console's login page, which gets the reason from `/sso/options`. The reason travels in a cookie,
//! because in a URL another site could choose the text.

mod pending_login;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, HOST, LOCATION, REFERRER_POLICY, SET_COOKIE};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{AppendHeaders, IntoResponse as _, Response};
use axum::routing::get;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use raftsman_domain::Millis;
use raftsman_jobtracker::sso::{
    CALLBACK_PATH, ConsoleUrl, OPTIONS_PATH, OidcOptions, Person, SessionError, SessionRequest, SsoOptions,
    no_access, to_name,
};
use raftsman_jobtracker::{AuthError, Caller, JobTracker, TokenText};
use raftsman_net::listener::ConnectionInfo;
use raftsman_net::oidc::{AuthorizationResponse, Cause, Claims, OidcError, Prompt, Provider, UserInfoOutage};
use serde_json::json;

use crate::auth::cookies::{self, CookieWriter, SameSite};
use crate::auth::login_limit::LoginLimit;
use crate::common::http_errors;
use crate::console;
use pending_login::PendingLogin;

const LOGIN_PATH: &str = "/sso/login";
const PROBLEM_COOKIE: &str = "raftsman-problem";
const PROBLEM_LIFETIME: Millis = Millis::from_secs(60);
/// Keeps the response headers below the 4 KiB that nginx buffers.
const PROBLEM_BYTES_MAX: usize = 1600;
/// The cookie holds no secret, and must arrive whether or not the browser uses TLS.
const PROBLEM_WRITER: CookieWriter = CookieWriter { is_secure: false };

pub(crate) fn routes(tracker: JobTracker) -> Router {
    let routes = Router::new().route(OPTIONS_PATH, get(options)).with_state(tracker.clone());
    let Some((sso, oidc)) =
        tracker.options().sso.as_ref().and_then(|sso| Some((sso.clone(), sso.oidc()?.clone())))
    else {
        return routes;
    };
    let provider = Provider::new(oidc.registration.clone());
    let state = Arc::new(OidcLogin { tracker, sso, oidc, provider, limit: LoginLimit::default() });
    routes.merge(
        Router::new().route(LOGIN_PATH, get(login)).route(CALLBACK_PATH, get(callback)).with_state(state),
    )
}

/// Reports how a person can log in, and why the last login failed.
async fn options(State(tracker): State<JobTracker>, request: Request) -> Response {
    let sso = tracker.options().sso.as_ref();
    let consoles = sso.and_then(SsoOptions::oidc).into_iter().flat_map(|oidc| &oidc.consoles);
    let consoles = consoles
        .map(|console| json!({ "url": console.join("/"), "redirect_url": console.redirect_url().as_str() }));
    let stored = cookies::get(request.headers(), PROBLEM_COOKIE);
    let problem = match request.extensions().get::<AuthError>() {
        Some(AuthError::Login(_, problem)) => Some(problem.clone()),
        _ => stored.and_then(|text| String::from_utf8(URL_SAFE_NO_PAD.decode(text).ok()?).ok()),
    };
    let body = json!({
        "consoles": consoles.collect::<Vec<_>>(),
        "proxy": sso.and_then(SsoOptions::proxy).map(|proxy| json!({ "logout_url": proxy.logout_url })),
        "problem": problem,
    });
    let shown = AppendHeaders(stored.map(|_| (SET_COOKIE, PROBLEM_WRITER.remove(PROBLEM_COOKIE))));
    ([(CONTENT_TYPE, http_errors::JSON), (CACHE_CONTROL, "no-store")], shown, body.to_string())
        .into_response()
}

struct OidcLogin {
    tracker: JobTracker,
    sso: SsoOptions,
    oidc: OidcOptions,
    provider: Provider,
    /// Separate from the limit of token logins, so that a broken provider cannot block those.
    limit: LoginLimit,
}

/// The parts of a GET request that the handlers use.
struct Visit {
    head: Parts,
    query: BTreeMap<String, String>,
    is_browser: bool,
}

impl Visit {
    fn of(request: Request) -> Visit {
        let query = form_urlencoded::parse(request.uri().query().unwrap_or_default().as_bytes());
        let (query, is_browser) = (query.into_owned().collect(), console::is_browser_navigation(&request));
        Visit { head: request.into_parts().0, query, is_browser }
    }

    fn parameter(&self, name: &str) -> Option<&str> {
        self.query.get(name).map(String::as_str)
    }

    fn address(&self) -> Option<IpAddr> {
        self.head.extensions.get::<ConnectionInfo>().map(|origin| origin.from.ip())
    }
}

async fn login(State(state): State<Arc<OidcLogin>>, request: Request) -> Response {
    let visit = Visit::of(request);
    let return_to = visit.parameter("return_to").unwrap_or("/");
    let Some(mut login) =
        state.console_of(&visit).and_then(|console| PendingLogin::begin(console, return_to))
    else {
        let text = "the return URL is not a page of this console; use a path such as /jobs";
        return state.failure(&visit, None, &LoginError::new(StatusCode::BAD_REQUEST, text));
    };
    login.replaces = visit.head.extensions.get::<Caller>().and_then(Caller::login_session).cloned();
    let has_logged_out = cookies::get(&visit.head.headers, cookies::LOGGED_OUT).is_some();
    let prompt = if has_logged_out || visit.parameter("prompt") == Some("login") {
        Prompt::Always
    } else {
        Prompt::IfNeeded
    };
    match state.provider.begin(&login.attempt, login.console.redirect_url().as_str(), prompt).await {
        Ok(url) => redirect(url.as_str(), login.store(&visit.head.headers)),
        Err(error) => state.failure(&visit, Some(&login), &error.into()),
    }
}

async fn callback(State(state): State<Arc<OidcLogin>>, request: Request) -> Response {
    let visit = Visit::of(request);
    let resume = |given| PendingLogin::resume(&state.oidc.consoles, &visit.head.headers, given);
    let Some(login) = visit.parameter("state").and_then(resume) else {
        let text = "the state of this login is unknown: it was already used, took too long, or began in another \
                    browser or under another host name; allow cookies and log in again";
        return state.failure(&visit, None, &LoginError::new(StatusCode::UNAUTHORIZED, text));
    };
    match state.finish(&visit, &login).await {
        Ok(token) => {
            let lifetime = state.sso.session_lifetime;
            let session = login.cookies().set(cookies::TOKEN, &token.reveal(), lifetime, SameSite::Strict);
            let outdated = [PROBLEM_COOKIE, cookies::LOGGED_OUT].map(|name| login.cookies().remove(name));
            let changes = [[session, login.remove()], outdated].concat();
            redirect(&login.console.join(&login.return_to), changes)
        }
        Err(error) => state.failure(&visit, Some(&login), &error),
    }
}

impl OidcLogin {
    /// Selects the console's URL by the parameter `console`, or else by the host name. A proxy may have replaced that,
    /// so the first URL is the default.
    fn console_of(&self, visit: &Visit) -> Option<&ConsoleUrl> {
        let consoles = || self.oidc.consoles.iter();
        let host = visit.head.headers.get(HOST).and_then(|host| host.to_str().ok());
        let host = host.or_else(|| Some(visit.head.uri.authority()?.as_str()));
        let named = consoles().find(|console| visit.parameter("console") == Some(&console.join("/")));
        let same_host = || consoles().find(|console| host == Some(console.redirect_url().authority()));
        named.or_else(same_host).or(consoles().next())
    }

    async fn finish(&self, visit: &Visit, login: &PendingLogin<'_>) -> Result<TokenText, LoginError> {
        let allowed = self.limit.check(&self.tracker, visit.address(), &visit.head.headers);
        allowed.map_err(|blocked| LoginError::new(StatusCode::TOO_MANY_REQUESTS, blocked.message))?;
        let response = AuthorizationResponse {
            code: visit.parameter("code"),
            issuer: visit.parameter("iss"),
            error: visit.parameter("error"),
            error_description: visit.parameter("error_description"),
        };
        let lacks_email = |claims: &Claims| self.sso.roles.names_emails() && claims.text("email").is_none();
        let lacks_groups = |claims: &Claims| claims.list(&self.oidc.groups_claim).is_none();
        let sufficient =
            |claims: &Claims| !lacks_groups(claims) && !lacks_email(claims) && self.name(claims).is_some();
        let redirect_url = login.console.redirect_url().as_str();
        let claims = self.provider.finish(&login.attempt, redirect_url, response, sufficient).await;
        let (claims, outage) = claims.inspect_err(|error| {
            if error.cause == Cause::Login && response.code.is_some() {
                self.limit.count_failure(visit.address());
            }
        })?;
        let affects_role = lacks_email(&claims) || self.sso.roles.names_groups() && lacks_groups(&claims);
        let request = match (self.session_request(&claims, visit), outage.filter(|_| affects_role)) {
            (Ok(request), _) if request.is_of_admin() => request,
            // A session would keep too low a role for hours after the outage.
            (_, Some(UserInfoOutage::Reported(error)))
            | (Err(_), Some(UserInfoOutage::Unreachable(error))) => {
                let text =
                    format!("the identity provider did not supply the claims that decide your role: {error}");
                return Err(LoginError::new(StatusCode::BAD_GATEWAY, text));
            }
            (request, _) => request?,
        };
        let token = self.tracker.start_login_session(&self.sso, request, visit.address()).await?;
        if let (Some(replaced), Some(subject)) = (&login.replaces, claims.text("sub")) {
            self.tracker.end_replaced_session(replaced.clone(), subject, visit.address()).await;
        }
        Ok(token)
    }

    fn name<'a>(&self, claims: &'a Claims) -> Option<&'a str> {
        self.oidc.name_claims.iter().find_map(|name| claims.text(name))
    }

    fn session_request(&self, claims: &Claims, visit: &Visit) -> Result<SessionRequest, SessionError> {
        let subject = claims.text("sub").unwrap_or_default();
        let name = to_name(self.name(claims).unwrap_or(subject));
        let person = Person {
            name: name.clone(),
            subject: subject.to_owned(),
            email: claims.text("email").map(str::to_owned),
            groups: claims.list(&self.oidc.groups_claim).unwrap_or_default(),
        };
        SessionRequest::new(&self.sso, person, cookies::preferred_role(&visit.head.headers)).map_err(|error| {
            let overage = "the provider omitted the groups because there are too many; it must report only \
                           the groups or app roles that are assigned to this application";
            if claims.is_omitted(&self.oidc.groups_claim) { no_access(&self.sso, &name, overage) } else { error }
        })
    }

    fn failure(&self, visit: &Visit, login: Option<&PendingLogin<'_>>, error: &LoginError) -> Response {
        let reason = if error.status.is_server_error() { "sso_unavailable" } else { "sso" };
        self.tracker.rejections().note(visit.address(), reason, &error.message);
        let used = login.map(PendingLogin::remove);
        if !visit.is_browser {
            let used = AppendHeaders(used.map(|cookie| (SET_COOKIE, cookie)));
            return (error.status, used, format!("{}\n", error.message)).into_response();
        }
        let problem = URL_SAFE_NO_PAD.encode(shortened(&error.message));
        let problem = PROBLEM_WRITER.set(PROBLEM_COOKIE, &problem, PROBLEM_LIFETIME, SameSite::Strict);
        // A relative URL keeps the host and the path prefix, even if the settings have wrong ones.
        let page = format!("..{}", login.map_or("/", |login| &login.return_to));
        redirect(&page, [problem].into_iter().chain(used).collect())
    }
}

/// Removes the middle of a long message, because its end says what to do.
fn shortened(message: &str) -> String {
    if message.len() <= PROBLEM_BYTES_MAX {
        return message.to_owned();
    }
    let boundary = |from: usize| (from..).find(|at| message.is_char_boundary(*at)).unwrap_or(from);
    let (head, tail) = (boundary(PROBLEM_BYTES_MAX / 2), boundary(message.len() - PROBLEM_BYTES_MAX / 2));
    format!("{}…{}", &message[..head], &message[tail..])
}

fn redirect(location: &str, cookies: Vec<HeaderValue>) -> Response {
    let headers = [(LOCATION, location), (CACHE_CONTROL, "no-store"), (REFERRER_POLICY, "no-referrer")];
    let cookies = AppendHeaders(cookies.into_iter().map(|cookie| (SET_COOKIE, cookie)));
    (StatusCode::SEE_OTHER, headers, cookies).into_response()
}

/// A failed login. Only a client that is not a browser gets the status.
struct LoginError {
    status: StatusCode,
    message: String,
}

impl LoginError {
    fn new(status: StatusCode, message: impl ToString) -> LoginError {
        LoginError { status, message: message.to_string() }
    }
}

impl From<OidcError> for LoginError {
    fn from(error: OidcError) -> LoginError {
        match error.cause {
            Cause::Provider => LoginError::new(StatusCode::BAD_GATEWAY, error),
            Cause::Login => LoginError::new(StatusCode::UNAUTHORIZED, error),
        }
    }
}

impl From<SessionError> for LoginError {
    fn from(error: SessionError) -> LoginError {
        match error {
            SessionError::NoAccess(_) => LoginError::new(StatusCode::FORBIDDEN, error),
            SessionError::Unavailable(..) => LoginError::new(StatusCode::SERVICE_UNAVAILABLE, error),
        }
    }
}

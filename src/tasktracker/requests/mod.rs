//! The request runner, which makes the HTTP call that a job of the kind `raftsman.http` describes.
//!
//! The job chooses the request, and the worker's operator chooses what may be called (`policy`). Every URL, including the
//! target of a redirect, is checked before a connection is opened. The operator's credentials and signatures are chosen
//! for each URL, and never follow a redirect to another origin.

mod body;
mod clients;
mod credentials;
mod message;
mod policy;
mod prefix;
mod response;
mod secret_file;
mod signing;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use bytes::Bytes;
use raftsman_domain::http_request::HttpRequest;
use raftsman_domain::{Clock as _, FieldError, Millis, SystemClock};
use raftsman_net::http_client::{Trust, is_unreadable_response};
use reqwest::{Response, Url};
use tokio::time::Instant;

use super::{JobContext, JobError, JobResult, RawRun, RawRunner};
use crate::http::response::root_cause;
use clients::{Clients, Delivery};
use message::Message;
use policy::Policy;

/// The time limit of a call whose job has no run timeout.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);
/// The most redirects that one call follows. A longer chain is usually a loop.
const REDIRECTS_MAX: usize = 5;

/// The operator's settings of a [`RequestRunner`]. Errors name the flags of `raftsman tasktracker run`.
#[derive(Clone, Debug)]
pub struct RequestOptions {
    /// The prefixes of the URLs that jobs may call.
    pub allowed: Vec<String>,
    /// Whether jobs may also call every port of the local host.
    pub allows_loopback: bool,
    /// Prefixes, each with a file of headers.
    pub credentials: Vec<(String, PathBuf)>,
    /// Prefixes, each with a file of one or two keys.
    pub signing_keys: Vec<(String, PathBuf)>,
    pub trust: Trust,
}

/// A runner that makes the HTTP call in each job's payload.
#[derive(Clone, Debug)]
pub struct RequestRunner {
    policy: Arc<Policy>,
    clients: Arc<Clients>,
    default_timeout: Duration,
}

/// One execution of a job: its request, and the state that its errors describe.
struct Call<'a> {
    context: &'a JobContext,
    request: &'a HttpRequest,
    /// The request that is in flight. A redirect changes it.
    message: Message,
    redirects: usize,
    started: Instant,
    /// `None` if the job's run timeout limits the call.
    timeout: Option<Duration>,
}

impl RequestRunner {
    /// Checks the prefixes, and reads the credentials, keys and trusted certificates.
    ///
    /// # Errors
    /// The first invalid option or unusable file.
    pub fn new(options: &RequestOptions) -> Result<RequestRunner, FieldError> {
        let (policy, clients) = (Policy::load(options)?, Clients::new(options.trust.clone()));
        for prefix in policy.allowed() {
            clients
                .prepare(prefix.url())
                .map_err(|why| FieldError::new("--allow-url", format!("{prefix} cannot be called: {why}")))?;
        }
        Ok(RequestRunner {
            policy: Arc::new(policy),
            clients: Arc::new(clients),
            default_timeout: TIMEOUT_DEFAULT,
        })
    }

    async fn run(&self, context: JobContext, payload: Bytes) -> JobResult<Bytes> {
        let request = HttpRequest::parse(&payload)
            .map_err(|invalid| JobError::fail(format!("the payload is not a request: {invalid}")))?;
        let message = Message::of(&request, &context).map_err(JobError::fail)?;
        let timeout = if context.deadline().is_some() { None } else { Some(self.default_timeout) };
        let mut call = Call {
            context: &context,
            request: &request,
            message,
            redirects: 0,
            started: Instant::now(),
            timeout,
        };
        let interruption = call.interruption();
        tokio::pin!(interruption);
        let sent = tokio::select! {
            // No request may be sent after a stop.
            biased;
            why = &mut interruption => Err(why),
            sent = self.send(&mut call) => Ok(sent),
        };
        match sent {
            Ok(sent) => response::result(&call, sent?, interruption).await,
            Err(why) => Err(anyhow!("{} {why}", call.describe())),
        }
    }

    /// Sends the request, follows the redirects that the job asks for, and returns the last response.
    async fn send(&self, call: &mut Call<'_>) -> JobResult<Response> {
        let forbidden = |url: &Url, why| format!("this URL on {} is not allowed; {why}", shown(url));
        self.policy
            .check(&call.message.url)
            .map_err(|why| JobError::fail(forbidden(&call.message.url, why)))?;
        let id =
            signing::call_id(&call.context.link.cluster_id().await, &call.context.checkpoint_key("http"));
        loop {
            let request = call.message.build_request(&self.policy, &id, SystemClock.wall());
            let client =
                self.clients.for_url(&call.message.url, call.delivery()).map_err(anyhow::Error::msg)?;
            let response = client.send(request, call.context).await.map_err(|error| call.failure(error))?;
            let status = response.status();
            let target = response::redirect_target(&call.message.url, &response);
            let is_listed =
                call.request.is_success(status.as_u16()) || call.request.lists_for_retry(status.as_u16());
            let (false, Some(target)) = (is_listed, target) else {
                return Ok(response);
            };
            if call.message.is_ambiguous_redirect(status) {
                let (code, target) = (status.as_u16(), shown(&target));
                return Err(call.refusal(&format!(
                    "a {code} is followed only for GET and HEAD; change the URL to its target on {target}, or list {code} in \
                     `success` (--success) if the redirect means that the work is done"
                )));
            }
            if !call.request.follow_redirects {
                return Ok(response);
            }
            if call.redirects == REDIRECTS_MAX {
                return Err(call.refusal(&format!("a call follows at most {REDIRECTS_MAX} redirects")));
            }
            self.policy.check(&target).map_err(|why| call.refusal(&forbidden(&target, why)))?;
            call.message.redirect(status, target);
            call.redirects += 1;
        }
    }
}

impl RawRunner for RequestRunner {
    fn run_raw(&self, context: JobContext, payload: Bytes) -> RawRun<'_> {
        Box::pin(self.run(context, payload))
    }
}

impl<'a> Call<'a> {
    /// Waits for the timeout or a stop request, and then completes a sentence about the call.
    fn interruption(&self) -> impl Future<Output = String> + Send + use<'a> {
        let (context, started, timeout) = (self.context, self.started, self.timeout);
        async move {
            tokio::select! {
                () = context.cancelled() => format!("was aborted after {}", Millis::from(started.elapsed())),
                () = tokio::time::sleep(timeout.unwrap_or_default()), if timeout.is_some() => {
                    let limit = Millis::from(timeout.unwrap_or_default());
                    format!("timed out after {limit}; give the job a `timeout` to allow more")
                }
            }
        }
    }

    fn delivery(&self) -> Delivery {
        if self.context.push.at_most_once == Some(true) {
            Delivery::AtMostOnce
        } else {
            Delivery::AtLeastOnce
        }
    }

    /// Returns the method and the host. A redirect can put a secret into the host.
    fn describe(&self) -> String {
        self.message.masked(format!("{} {}", self.message.method, shown(&self.message.url)))
    }

    fn elapsed(&self) -> Millis {
        self.started.elapsed().into()
    }

    /// Returns the error for a redirect that must not be followed.
    fn refusal(&self, why: &str) -> anyhow::Error {
        let (call, elapsed) = (self.describe(), self.elapsed());
        JobError::fail(self.message.masked(format!("{call} was redirected after {elapsed}, but {why}")))
    }

    /// Returns the error for a request that got no response.
    fn failure(&self, error: reqwest::Error) -> anyhow::Error {
        let (is_invalid, has_connected) = (error.is_builder(), !error.is_connect());
        let event = if !has_connected {
            "could not connect"
        } else if is_unreadable_response(&error) {
            "got an unreadable response"
        } else {
            "got no response"
        };
        let why = format!("{} {event} after {}: {}", self.describe(), self.elapsed(), root_cause(error));
        if is_invalid {
            JobError::fail(why)
        } else if self.delivery() == Delivery::AtMostOnce && !has_connected && self.redirects == 0 {
            // Nothing was sent. The cluster would record an exception of such a run as an unknown outcome.
            JobError::later(why)
        } else {
            anyhow!(why)
        }
    }
}

/// Formats only the origin of a URL. Errors reach everyone who gets an alarm, and the path of a webhook is its credential.
fn shown(url: &Url) -> String {
    if !url.has_host() || !url.origin().is_tuple() {
        return format!("a {}: URL", url.scheme());
    }
    url.origin().ascii_serialization()
}

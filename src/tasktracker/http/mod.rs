//! The HTTP runner, which sends a POST request for each job, with the payload as the body and the job's
//! metadata in headers.
//!
//! The response determines the outcome (see [`response`]). Each request uses its own connection, and redirects
//! are not followed (see `http_client`). Stopping the execution aborts the request.

pub(crate) mod request;
pub(crate) mod response;
#[cfg(test)]
mod tests;
mod workflow;

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use raftsman_domain::FieldError;
use raftsman_net::http_client::{ProxyPolicy, Trust, client};
use reqwest::header::{CONTENT_TYPE, HeaderValue};
use reqwest::{Client, Url};

use super::workflow::parse_json_steps;
use super::{JobContext, JobError, JobResult, RawRun, RawRunner, StepParser};

/// The connect timeout, including the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A runner that posts each job to a URL.
#[derive(Clone, Debug)]
pub struct HttpRunner {
    client: Client,
    url: Url,
    step_parser: StepParser,
    sends_inputs: bool,
}

impl HttpRunner {
    /// Creates a runner that trusts the system's certificates.
    ///
    /// # Errors
    /// Fails if `url` is not an `http://` or `https://` URL, or if it uses HTTPS and the system has no
    /// trusted certificates.
    pub fn new(url: &str) -> Result<HttpRunner, FieldError> {
        let url = parse_url(url)?;
        HttpRunner::with_trust(&Trust::System, url)
            .map_err(|error| FieldError::new("url", format!("cannot be called: {error:#}")))
    }

    /// Creates a runner that trusts only the certificates in a PEM file.
    ///
    /// # Errors
    /// Fails if `url` is not an `https://` URL or the file contains no certificates.
    pub fn with_ca_file(url: &str, ca_file: &Path) -> Result<HttpRunner, FieldError> {
        HttpRunner::over_https(url, &Trust::File(ca_file.to_owned()))
    }

    /// Creates a runner that trusts the certificates in a PEM file in addition to the system's.
    ///
    /// # Errors
    /// Fails if `url` is not an `https://` URL or the file contains no certificates.
    pub fn with_extra_ca_file(url: &str, ca_file: &Path) -> Result<HttpRunner, FieldError> {
        HttpRunner::over_https(url, &Trust::SystemAndFile(ca_file.to_owned()))
    }

    fn over_https(url: &str, trust: &Trust) -> Result<HttpRunner, FieldError> {
        let url = parse_url(url)?;
        if url.scheme() != "https" {
            return Err(FieldError::new("ca_file", "requires an https:// URL"));
        }
        HttpRunner::with_trust(trust, url)
            .map_err(|error| FieldError::new("ca_file", format!("cannot be used: {error:#}")))
    }

    fn with_trust(trust: &Trust, url: Url) -> anyhow::Result<HttpRunner> {
        let client =
            client(&url, trust, ProxyPolicy::Environment)?.connect_timeout(CONNECT_TIMEOUT).build()?;
        Ok(HttpRunner { client, url, step_parser: parse_json_steps, sends_inputs: false })
    }

    /// Sets the parser for returned steps. The default reads JSON with the most common fields of job files.
    #[must_use]
    pub fn step_parser(mut self, parser: StepParser) -> HttpRunner {
        self.step_parser = parser;
        self
    }

    /// Posts the inputs of each job that is a step of a workflow, as JSON lines, in place of its payload.
    #[must_use]
    pub fn send_inputs(mut self) -> HttpRunner {
        self.sends_inputs = true;
        self
    }

    async fn call(&self, context: JobContext, payload: Bytes) -> JobResult<Bytes> {
        let body = tokio::select! {
            body = self.post(&context, payload) => body?,
            () = context.cancelled() => return Err(JobError::Cancelled.into()),
        };
        match body {
            Body::Result(result) => Ok(result),
            Body::Output(output) => {
                Box::pin(workflow::send_output(&output, &context, self.step_parser)).await
            }
        }
    }

    async fn post(&self, context: &JobContext, mut body: Bytes) -> JobResult<Body> {
        let mut headers = request::headers(context);
        if self.sends_inputs && context.step().is_some() {
            body = Box::pin(workflow::inputs_body(context)).await?;
            headers.insert(CONTENT_TYPE, HeaderValue::from_static(workflow::INPUTS_TYPE));
        }
        let request = self.client.post(self.url.clone()).headers(headers).body(body);
        // Omit the URL from the error. It may contain a password or token, and the error is visible to
        // everyone who can read the job.
        let response = request.send().await.map_err(|error| {
            let error = anyhow::Error::from(error.without_url());
            let remedy = response::tls_remedy(&error.root_cause().to_string());
            let remedy = remedy.map(|remedy| format!(" ({remedy})")).unwrap_or_default();
            error.context(format!("the call to {} failed{remedy}", self.url.origin().ascii_serialization()))
        })?;
        if workflow::has_output(&response) {
            return workflow::read_output(response).await.map(Body::Output);
        }
        response::result(response).await.map(Body::Result)
    }
}

/// The body of a successful response.
enum Body {
    Result(Bytes),
    /// A JSON object with a result, items and steps.
    Output(Bytes),
}

impl RawRunner for HttpRunner {
    fn run_raw(&self, context: JobContext, payload: Bytes) -> RawRun<'_> {
        Box::pin(self.call(context, payload))
    }
}

fn parse_url(url: &str) -> Result<Url, FieldError> {
    let problem = |why: String| FieldError::new("url", format!("{url:?} {why}"));
    let parsed = Url::parse(url).map_err(|error| problem(format!("is not a URL: {error}")))?;
    if !["http", "https"].contains(&parsed.scheme()) || !parsed.has_host() {
        return Err(problem("is not a URL such as http://127.0.0.1:8080/jobs".into()));
    }
    Ok(parsed)
}

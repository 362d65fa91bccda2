//! Calls a URL for each job: POST, the payload as the body, what the job is in headers.
//!
//! The answer decides ([`answer`]). Each call has a connection of its own, and redirects are not followed
//! (`http_client`). A stop drops the call.

mod answer;
mod request;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use reqwest::{Client, Url};

use super::{JobContext, JobError, JobResult, RawRun, RawRunner};
use crate::domain::FieldError;
use crate::http_client::{Proxies, Trust, client};

/// How long a connect may take, with the handshake of https.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The http runner.
#[derive(Clone, Debug)]
pub struct HttpRunner {
    client: Client,
    url: Url,
}

impl HttpRunner {
    /// # Errors
    /// If `url` is not an `http://` or `https://` URL, or this system trusts no certificates for the latter.
    pub fn new(url: &str) -> Result<HttpRunner, FieldError> {
        let url = read(url)?;
        HttpRunner::trusting(&Trust::System, url)
            .map_err(|error| FieldError::new("url", format!("cannot be called: {error:#}")))
    }

    /// Trusts the certificates of a PEM file, in place of the system's.
    ///
    /// # Errors
    /// If `url` is not an `https://` URL, or the file holds no certificates.
    pub fn with_ca_file(url: &str, ca_file: &Path) -> Result<HttpRunner, FieldError> {
        HttpRunner::over_https(url, &Trust::File(ca_file.to_owned()))
    }

    /// Trusts the certificates of a PEM file in addition to the system's.
    ///
    /// # Errors
    /// If `url` is not an `https://` URL, or the file holds no certificates.
    pub fn with_extra_ca_file(url: &str, ca_file: &Path) -> Result<HttpRunner, FieldError> {
        HttpRunner::over_https(url, &Trust::SystemAndFile(ca_file.to_owned()))
    }

    fn over_https(url: &str, trust: &Trust) -> Result<HttpRunner, FieldError> {
        let url = read(url)?;
        if url.scheme() != "https" {
            return Err(FieldError::new("ca_file", "is for https, and the URL is not"));
        }
        HttpRunner::trusting(trust, url)
            .map_err(|error| FieldError::new("ca_file", format!("is of no use: {error:#}")))
    }

    fn trusting(trust: &Trust, url: Url) -> anyhow::Result<HttpRunner> {
        let client = client(&url, trust, Proxies::Environment)?.connect_timeout(CONNECT_TIMEOUT).build()?;
        Ok(HttpRunner { client, url })
    }

    async fn call(&self, context: JobContext, payload: Bytes) -> JobResult<Bytes> {
        let call = async {
            let request =
                self.client.post(self.url.clone()).headers(request::headers(&context)).body(payload);
            // The URL may hold a password or a token, and whoever reads the job reads the error.
            let sent = request.send().await.map_err(reqwest::Error::without_url);
            let place = || format!("the call to {} failed", self.url.origin().ascii_serialization());
            answer::result(sent.with_context(place)?).await
        };
        tokio::select! {
            result = call => result,
            () = context.cancelled() => Err(JobError::Cancelled.into()),
        }
    }
}

impl RawRunner for HttpRunner {
    fn run_raw(&self, context: JobContext, payload: Bytes) -> RawRun<'_> {
        Box::pin(self.call(context, payload))
    }
}

fn read(url: &str) -> Result<Url, FieldError> {
    let problem = |why: String| FieldError::new("url", format!("{url:?} {why}"));
    let parsed = Url::parse(url).map_err(|error| problem(format!("is not a URL: {error}")))?;
    if !["http", "https"].contains(&parsed.scheme()) || !parsed.has_host() {
        return Err(problem("is not a URL such as http://127.0.0.1:8080/jobs".into()));
    }
    Ok(parsed)
}

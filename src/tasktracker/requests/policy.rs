//! The operator's rules: which URLs jobs may call, and which credentials and signing keys belong to each URL.

use std::path::PathBuf;
use std::sync::Arc;

use raftsman_domain::FieldError;
use raftsman_net::http_client::is_localhost;
use reqwest::Url;

use super::RequestOptions;
use super::credentials::CredentialHeaders;
use super::prefix::{UrlPrefix, has_user, may_climb};
use super::secret_file::{Parse, SecretFile};
use super::signing::SigningKeys;

#[derive(Debug)]
pub(super) struct Policy {
    allowed: Vec<UrlPrefix>,
    allows_loopback: bool,
    credentials: Vec<(UrlPrefix, SecretFile<CredentialHeaders>)>,
    signing_keys: Vec<(UrlPrefix, SecretFile<SigningKeys>)>,
}

impl Policy {
    pub(super) fn load(options: &RequestOptions) -> Result<Policy, FieldError> {
        let allowed: Result<_, _> = options.allowed.iter().map(|text| UrlPrefix::parse(text)).collect();
        let mut policy = Policy {
            allowed: allowed.map_err(|problem| FieldError::new("--allow-url", problem))?,
            allows_loopback: options.allows_loopback,
            credentials: Vec::new(),
            signing_keys: Vec::new(),
        };
        policy.credentials = policy
            .bind(&options.credentials, CredentialHeaders::parse)
            .map_err(|problem| FieldError::new("--url-credentials", problem))?;
        policy.signing_keys = policy
            .bind(&options.signing_keys, SigningKeys::parse)
            .map_err(|problem| FieldError::new("--url-signing-keys", problem))?;
        Ok(policy)
    }

    pub(super) fn allowed(&self) -> &[UrlPrefix] {
        &self.allowed
    }

    /// # Errors
    /// Why the URL must not be called. The message does not list the allowed prefixes, because submitters read it.
    pub(super) fn check(&self, url: &Url) -> Result<(), String> {
        if self.allows(url) {
            return Ok(());
        }
        let why = if !is_http(url) {
            "--allow-url covers only http:// and https:// URLs".to_owned()
        } else if has_user(url) {
            "--allow-url covers no URL with a user or password".to_owned()
        } else if may_climb(url.path()) {
            "a server could read a part of its path as `..`, so only an --allow-url without a path covers it"
                .to_owned()
        } else {
            let origin = url.origin().ascii_serialization();
            format!(
                "start the TaskTracker with an --allow-url that covers it, such as `--allow-url {origin}/`"
            )
        };
        Err(why)
    }

    pub(super) fn credentials(&self, url: &Url) -> Option<Arc<CredentialHeaders>> {
        most_specific(&self.credentials, url)
    }

    pub(super) fn signing_keys(&self, url: &Url) -> Option<Arc<SigningKeys>> {
        most_specific(&self.signing_keys, url)
    }

    fn allows(&self, url: &Url) -> bool {
        (self.allows_loopback && is_http(url) && !has_user(url) && is_localhost(url))
            || self.allowed.iter().any(|prefix| prefix.covers(url))
    }

    /// Reads the file of each prefix. A prefix that no call can reach is a typing mistake, which would otherwise leave
    /// calls unsigned or without credentials.
    fn bind<T>(
        &self,
        files: &[(String, PathBuf)],
        parse: Parse<T>,
    ) -> Result<Vec<(UrlPrefix, SecretFile<T>)>, String> {
        let mut bound: Vec<(UrlPrefix, SecretFile<T>)> = Vec::new();
        for (text, path) in files {
            let prefix = UrlPrefix::parse(text)?;
            if !self.allows(prefix.url()) && !self.allowed.iter().any(|allowed| prefix.covers(allowed.url()))
            {
                return Err(format!("no URL under {prefix} is allowed; add `--allow-url {prefix}`"));
            }
            if bound.iter().any(|(other, _)| other.covers(prefix.url()) && prefix.covers(other.url())) {
                return Err(format!("{prefix} is given twice; put its lines into one file"));
            }
            let file =
                SecretFile::open(path, parse).map_err(|problem| format!("{}: {problem}", path.display()))?;
            bound.push((prefix, file));
        }
        Ok(bound)
    }
}

fn is_http(url: &Url) -> bool {
    matches!(url.scheme(), "http" | "https")
}

fn most_specific<T>(bound: &[(UrlPrefix, SecretFile<T>)], url: &Url) -> Option<Arc<T>> {
    let covering = bound.iter().filter(|(prefix, _)| prefix.covers(url));
    covering.max_by_key(|(prefix, _)| prefix.specificity()).map(|(_, file)| file.current())
}

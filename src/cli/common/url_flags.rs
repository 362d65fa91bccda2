//! The flags with which an operator decides what jobs may call, shared by `tasktracker run` and `dev`.

use std::path::PathBuf;

use raftsman_net::tls::Trust;
use raftsman_tasktracker::RequestOptions;

#[derive(Debug, Default, clap::Args)]
pub(crate) struct UrlFlags {
    /// Let jobs of the kind raftsman.http call the URLs under this prefix, such as https://shop.example/api/; repeatable
    #[arg(long = "allow-url", value_name = "PREFIX")]
    allowed_urls: Vec<String>,
    /// Add the headers in FILE, one `Name: value` per line, to the calls under PREFIX; repeatable
    #[arg(long, value_name = "PREFIX=FILE", value_parser = parse_binding)]
    url_credentials: Vec<(String, PathBuf)>,
    /// Sign the calls under PREFIX in the Standard Webhooks format. FILE has one key, or two during a rotation; repeatable
    #[arg(long, value_name = "PREFIX=FILE", value_parser = parse_binding)]
    url_signing_keys: Vec<(String, PathBuf)>,
    /// Trust the CAs in this PEM file and the system's when calling URLs. It does not affect connections to JobTrackers
    #[arg(long, value_name = "FILE")]
    pub(crate) url_extra_ca_file: Option<PathBuf>,
}

impl UrlFlags {
    pub(crate) fn allows_any(&self) -> bool {
        !self.allowed_urls.is_empty()
    }

    pub(crate) fn has_secrets(&self) -> bool {
        !self.url_credentials.is_empty() || !self.url_signing_keys.is_empty()
    }

    /// `trust` applies unless the flags name CAs.
    pub(crate) fn options(&self, trust: Trust) -> RequestOptions {
        RequestOptions {
            allowed: self.allowed_urls.clone(),
            allows_loopback: false,
            credentials: self.url_credentials.clone(),
            signing_keys: self.url_signing_keys.clone(),
            trust: self.url_extra_ca_file.clone().map_or(trust, Trust::SystemAndFile),
        }
    }
}

fn parse_binding(text: &str) -> Result<(String, PathBuf), String> {
    match text.rsplit_once('=') {
        Some((prefix, file)) if !file.is_empty() => Ok((prefix.to_owned(), file.into())),
        _ => Err("must be PREFIX=FILE, such as https://shop.example/=/etc/raftsman/shop".into()),
    }
}

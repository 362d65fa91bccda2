//! Decides whether a URL lies under a prefix. Pure.
//!
//! Both are compared as parsed URLs, which are also what the client sends. Parsing removes default ports and dot segments,
//! and normalises the scheme and the host. Paths are compared by whole segments, so `/api` does not cover `/api2`.

use std::fmt;

use percent_encoding::percent_decode;
use reqwest::Url;

/// How often a path is percent-decoded in the search for `..`. Each proxy on the way may decode it once.
const DECODINGS_MAX: usize = 4;

/// A scheme, host and port, and the first segments of a path.
#[derive(Clone, Debug)]
pub(super) struct UrlPrefix {
    url: Url,
    /// The decoded segments of the path, without the empty one after a trailing slash.
    segments: Vec<Vec<u8>>,
    /// Whether the path ends in a slash. `/api/` covers `/api/` and `/api/x`, but not `/api`.
    is_directory: bool,
}

impl UrlPrefix {
    /// # Errors
    /// A phrase that describes the problem. It quotes no password and no query.
    pub(super) fn parse(text: &str) -> Result<UrlPrefix, String> {
        let invalid = |why: &str| match text.contains(['@', '?']) {
            true => format!("a prefix {why}"),
            false => format!("{text:?} {why}"),
        };
        let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or_else(|| invalid("must be a URL such as https://shop.example/api/"))?;
        if has_user(&url) {
            return Err(invalid("must not have a user or password; use --url-credentials"));
        }
        if url.query().is_some() || url.fragment().is_some() {
            return Err(invalid("must not have a query or fragment"));
        }
        if url.as_str().contains('*') {
            return Err(invalid(
                "must not have a wildcard; name each host, and end the path where it may vary",
            ));
        }
        if may_climb(url.path()) {
            return Err(invalid("must not have an encoded `..` in its path"));
        }
        let mut segments: Vec<Vec<u8>> = segments(&url).map(|segment| decoded(segment.as_bytes())).collect();
        let is_directory = segments.pop_if(|last| last.is_empty()).is_some();
        Ok(UrlPrefix { url, segments, is_directory })
    }

    pub(super) fn url(&self) -> &Url {
        &self.url
    }

    /// Orders the prefixes that cover the same URL. The most specific one has the greatest value.
    pub(super) fn specificity(&self) -> (usize, bool) {
        (self.segments.len(), self.is_directory)
    }

    pub(super) fn covers(&self, url: &Url) -> bool {
        let is_same_origin = url.scheme() == self.url.scheme()
            && url.host() == self.url.host()
            && url.port_or_known_default() == self.url.port_or_known_default();
        if !is_same_origin || has_user(url) {
            return false;
        }
        // No path can leave a prefix that covers the whole origin.
        if self.segments.is_empty() {
            return true;
        }
        let mut actual = segments(url);
        let begins_alike = self.segments.iter().all(|expected| {
            actual.next().is_some_and(|it| percent_decode(it.as_bytes()).eq(expected.iter().copied()))
        });
        begins_alike && (!self.is_directory || actual.next().is_some()) && !may_climb(url.path())
    }
}

impl fmt::Display for UrlPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.url.as_str())
    }
}

pub(super) fn has_user(url: &Url) -> bool {
    !url.username().is_empty() || url.password().is_some()
}

/// Whether some server could read a part of this parsed path as `..`. nginx decodes `..%2F`, IIS accepts a backslash, and
/// Tomcat drops the `;x` of `..;x`. An encoded slash alone is harmless, and some APIs need it.
pub(super) fn may_climb(path: &str) -> bool {
    if !path.contains('%') && !path.contains("..") {
        return false;
    }
    let mut path = path.as_bytes().to_vec();
    for _ in 0..=DECODINGS_MAX {
        let has_parent = path.split(|byte| matches!(byte, b'/' | b'\\')).any(|segment| {
            let name = segment.split(|byte| matches!(byte, b';' | b'?' | b'#' | 0)).next();
            name.is_some_and(|name| name.trim_ascii() == b"..")
        });
        let next = decoded(&path);
        if has_parent || next == path {
            return has_parent;
        }
        path = next;
    }
    true
}

fn segments(url: &Url) -> impl Iterator<Item = &str> {
    url.path().split('/').skip(1)
}

fn decoded(text: &[u8]) -> Vec<u8> {
    percent_decode(text).collect()
}

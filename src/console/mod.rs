//! The console: the files of `console/` within the binary, and its page at each address that is nothing else.
//!
//! It has no way of its own to the cluster: its scripts call the HTTP API of the same port, so that a script can do whatever
//! a page does. Not here: who may ask (`front`).

mod files;

use std::path::PathBuf;
use std::sync::LazyLock;

use axum::Router;
use axum::extract::Path;
use axum::http::header::{
    ACCEPT, ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG,
    IF_NONE_MATCH, REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::get;

use files::{Files, Sent};

/// Who changes the console names its folder here, and sees each change without a build.
const FOLDER: &str = "RAFTSMAN_CONSOLE_DIR";

static FILES: LazyLock<Files> = LazyLock::new(|| match std::env::var_os(FOLDER) {
    Some(folder) => Files::on_disk(PathBuf::from(folder)),
    None => Files::built_in(),
});

/// What the page loads. The digest of all files is part of the address, so browsers keep them for good.
pub(crate) fn routes() -> Router {
    Router::new().route("/console/{version}/{*path}", get(file))
}

async fn file(Path((version, path)): Path<(String, String)>, headers: HeaderMap) -> Response {
    let Some(sent) = FILES.find(&path) else {
        return (StatusCode::NOT_FOUND, "the console has no such file\n").into_response();
    };
    // During an upgrade a page of one release may get files of another one: they are shown and not kept.
    let keep = if version == FILES.version() && FILES.stay() {
        "public, max-age=31536000, immutable"
    } else {
        "no-store"
    };
    answer(sent, &headers, keep)
}

/// Whether a request that nothing else answers is that of a person with a browser.
pub(crate) fn is_for_page<B>(request: &Request<B>) -> bool {
    let accepts = request.headers().get(ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default();
    [Method::GET, Method::HEAD].contains(request.method())
        && (request.uri().path() == "/" || accepts.contains("text/html"))
}

/// The one page; its script reads the address.
pub(crate) fn page(at: &str, headers: &HeaderMap) -> Response {
    let page = FILES.page(at);
    let mut response = answer(page.sent, headers, if FILES.stay() { "no-cache" } else { "no-store" });
    let set = response.headers_mut();
    set.insert(CONTENT_SECURITY_POLICY, page.policy);
    set.insert(REFERRER_POLICY, HeaderValue::from_static("same-origin"));
    response
}

fn answer(sent: Sent, asked: &HeaderMap, keep: &'static str) -> Response {
    let has = |name: HeaderName, text: &str| {
        asked.get_all(name).iter().any(|value| value.to_str().is_ok_and(|value| value.contains(text)))
    };
    let tag = format!("\"{}\"", FILES.version());
    let common = [(CACHE_CONTROL, keep), (VARY, "accept-encoding"), (X_CONTENT_TYPE_OPTIONS, "nosniff")];
    if FILES.stay() && has(IF_NONE_MATCH, &tag) {
        return (StatusCode::NOT_MODIFIED, common, [(ETAG, tag)]).into_response();
    }
    let head = (common, [(ETAG, tag)], [(CONTENT_TYPE, sent.media_type)]);
    if has(ACCEPT_ENCODING, "gzip") {
        return (head, [(CONTENT_ENCODING, "gzip")], sent.gzip).into_response();
    }
    (head, sent.plain).into_response()
}

#[cfg(test)]
mod tests;

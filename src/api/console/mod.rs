//! Serves the console: the files of `console/`, embedded in the binary, and the single page for every URL
//! that matches no other route.
//!
//! The console has no private API. Its scripts call the HTTP API on the same port, so anything that a page
//! does can also be scripted. Request filtering is in `net::http_guard`.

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

use files::{Asset, Files};

/// For console development: if this variable names a directory, files are served from it, and changes need no
/// rebuild.
const CONSOLE_DIR_ENV: &str = "RAFTSMAN_CONSOLE_DIR";

static FILES: LazyLock<Files> = LazyLock::new(|| match std::env::var_os(CONSOLE_DIR_ENV) {
    Some(folder) => Files::on_disk(PathBuf::from(folder)),
    None => Files::built_in(),
});

/// The routes for the page's assets. Their URLs contain the digest of all files, so browsers can cache them
/// indefinitely.
pub(crate) fn routes() -> Router {
    Router::new().route("/console/{version}/{*path}", get(file))
}

async fn file(Path((version, path)): Path<(String, String)>, headers: HeaderMap) -> Response {
    let Some(asset) = FILES.find(&path) else {
        return (StatusCode::NOT_FOUND, "the console has no such file\n").into_response();
    };
    // During an upgrade, a page of one release may request files from another. They are served but not
    // cached.
    let cache_control = if version == FILES.version() && FILES.are_immutable() {
        "public, max-age=31536000, immutable"
    } else {
        "no-store"
    };
    asset_response(asset, &headers, cache_control)
}

/// Whether a request that matched no route is a browser navigation.
pub(crate) fn is_browser_navigation<B>(request: &Request<B>) -> bool {
    let accepts = request.headers().get(ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default();
    [Method::GET, Method::HEAD].contains(request.method())
        && (request.uri().path() == "/" || accepts.contains("text/html"))
}

/// Serves the single page. Its script does the routing.
pub(crate) fn page(url_path: &str, headers: &HeaderMap) -> Response {
    let page = FILES.page(url_path);
    let mut response =
        asset_response(page.asset, headers, if FILES.are_immutable() { "no-cache" } else { "no-store" });
    let response_headers = response.headers_mut();
    response_headers.insert(CONTENT_SECURITY_POLICY, page.policy);
    response_headers.insert(REFERRER_POLICY, HeaderValue::from_static("same-origin"));
    response
}

fn asset_response(asset: Asset, request_headers: &HeaderMap, cache_control: &'static str) -> Response {
    let has = |name: HeaderName, text: &str| {
        request_headers
            .get_all(name)
            .iter()
            .any(|value| value.to_str().is_ok_and(|value| value.contains(text)))
    };
    let tag = format!("\"{}\"", FILES.version());
    let common =
        [(CACHE_CONTROL, cache_control), (VARY, "accept-encoding"), (X_CONTENT_TYPE_OPTIONS, "nosniff")];
    if FILES.are_immutable() && has(IF_NONE_MATCH, &tag) {
        return (StatusCode::NOT_MODIFIED, common, [(ETAG, tag)]).into_response();
    }
    let head = (common, [(ETAG, tag)], [(CONTENT_TYPE, asset.media_type)]);
    if has(ACCEPT_ENCODING, "gzip") {
        return (head, [(CONTENT_ENCODING, "gzip")], asset.gzip).into_response();
    }
    (head, asset.plain).into_response()
}

#[cfg(test)]
mod tests;

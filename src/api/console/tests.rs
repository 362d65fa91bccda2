//! Tests the served console: the list of embedded files, the page size and the HTTP headers.

use std::path::Path;

use axum::body::Body;
use sha2::{Digest as _, Sha256};

use super::files::BUILT_IN;
use super::{
    ACCEPT, ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, ETAG, FILES, Files,
    HeaderMap, HeaderValue, IF_NONE_MATCH, Request, StatusCode, file, is_browser_navigation, page,
};

fn root() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../console"))
}

/// The files of the type checker and the linter, which are not served.
const TOOLING: [&str; 5] = [".npmrc", "node_modules", "package.json", "package-lock.json", "tsconfig.json"];

fn collect_files(folder: &Path, into: &mut Vec<String>) {
    for entry in std::fs::read_dir(folder).expect("the checkout can be read") {
        let path = entry.expect("the checkout can be read").path();
        if TOOLING.iter().any(|name| path.ends_with(name)) {
            continue;
        }
        match path.is_dir() {
            true => collect_files(&path, into),
            false => into
                .push(path.strip_prefix(root()).expect("the path is under the root").display().to_string()),
        }
    }
}

#[test]
fn every_file_of_the_console_is_in_the_binary() {
    let mut on_disk = Vec::new();
    collect_files(root(), &mut on_disk);
    on_disk.sort();
    let mut listed: Vec<_> = BUILT_IN.iter().map(|(path, _)| (*path).to_owned()).collect();
    listed.sort();
    assert_eq!(listed, on_disk);
}

#[test]
fn vendored_files_match_their_recorded_digests_and_versions() {
    let file = |name: &str| BUILT_IN.iter().find(|(path, _)| *path == name).expect("the file is embedded").1;
    let manifest = std::fs::read_to_string(root().join("package.json")).expect("the checkout can be read");
    let table = String::from_utf8_lossy(file("vendor/README.md"));
    for (path, bytes) in
        BUILT_IN.iter().filter(|(path, _)| path.starts_with("vendor/") && path.ends_with(".js"))
    {
        let digest: String = Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect();
        let name = path.trim_start_matches("vendor/");
        let row = table.lines().find(|line| line.contains(&format!("`{name}`"))).unwrap_or_default();
        assert!(row.contains(&digest), "{path} has the digest {digest}, and its row is {row:?}");
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let dependency = format!("{:?}: {:?}", cells[2], cells[3]);
        assert!(manifest.contains(&dependency), "package.json lacks {dependency}");
    }
}

#[test]
fn initial_page_load_is_under_100_kb() {
    let files = Files::built_in();
    let page = files.page("/");
    let html = String::from_utf8_lossy(&page.asset.plain).into_owned();
    let named: std::collections::BTreeSet<&str> = html
        .split('"')
        .filter_map(|text| text.strip_prefix("./console/")?.split_once('/'))
        .map(|(_, path)| path)
        // The import map also names the library for graphs, which only a workflow's page loads.
        .filter(|path| html.contains(&format!("/{path}\">")))
        .collect();
    assert!(named.len() > 10, "{named:?}");
    let gzip = |path: &str| files.find(path).unwrap_or_else(|| panic!("{path}")).gzip.len();
    let size: usize = named.iter().map(|path| gzip(path)).sum();
    assert!(size + page.asset.gzip.len() < 100_000, "{size} bytes");
}

#[test]
fn asset_urls_are_relative_to_the_page() {
    let files = Files::built_in();
    for (at, root) in [
        ("/", "./"),
        ("/jobs", "./"),
        ("/jobs/42.0", "../"),
        ("/jobs/42.0/runs/3", "../../../"),
        ("/a/b/c/d/e/f", "/"),
    ] {
        let html = String::from_utf8_lossy(&files.page(at).asset.plain).into_owned();
        assert!(html.contains(&format!("\"{root}console/{}/app/main.js\"", files.version())), "{at}: {html}");
    }
}

#[test]
fn browser_gets_the_page_on_unmatched_paths() {
    let is_for = |method: &str, path: &str, accept: &str| {
        let request = Request::builder().method(method).uri(path).header(ACCEPT, accept);
        is_browser_navigation(&request.body(Body::empty()).expect("the request is valid"))
    };
    assert!(is_for("GET", "/", "*/*"));
    assert!(is_for("GET", "/jobs/42.0", "text/html,application/xhtml+xml"));
    assert!(is_for("GET", "/jobs/42.0/runs/3", "text/html"));
    assert!(!is_for("GET", "/jobs/42.0", "*/*"));
    assert!(!is_for("POST", "/", "text/html"));
}

#[test]
fn csp_allows_only_the_consoles_own_scripts() {
    let response = page("/", &HeaderMap::new());
    let policy = response.headers()[CONTENT_SECURITY_POLICY].to_str().expect("the header is ASCII");
    assert!(policy.contains("script-src 'self' 'sha256-") && !policy.contains("unsafe"), "{policy}");
    assert_eq!(response.headers()[CACHE_CONTROL], "no-cache");
}

#[tokio::test]
async fn versioned_assets_are_cached() {
    let fetch = |version: &str, headers: HeaderMap| {
        file(axum::extract::Path((version.to_owned(), "style.css".into())), headers)
    };
    let first = fetch(FILES.version(), HeaderMap::new()).await;
    assert!(first.headers()[CACHE_CONTROL].to_str().is_ok_and(|value| value.contains("immutable")));
    let again = HeaderMap::from_iter([(IF_NONE_MATCH, first.headers()[ETAG].clone())]);
    assert_eq!(fetch(FILES.version(), again).await.status(), StatusCode::NOT_MODIFIED);
    let of_another_release = fetch("0123", HeaderMap::new()).await;
    assert_eq!(of_another_release.headers()[CACHE_CONTROL], "no-store");
    let compressed =
        fetch("0123", HeaderMap::from_iter([(ACCEPT_ENCODING, HeaderValue::from_static("gzip, br"))])).await;
    assert_eq!(compressed.headers()[CONTENT_ENCODING], "gzip");
}

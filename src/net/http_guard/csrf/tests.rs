//! Tests the origin check with headers captured from Chromium 156 and other clients.

use axum::http::{HeaderName, HeaderValue};

use super::*;

const BROWSER_HEADERS: &str =
    "user-agent: Mozilla/5.0 (X11; Linux x86_64)\naccept-language: en-US,en;q=0.9\n";

/// Checks a request against a server whose names are n1 and jobs.example.org.
fn check(method: &str, head: &str) -> Result<OriginAccess, OriginError> {
    let hosts = AllowedHosts::new(["n1:5870"], ["jobs.example.org"], "listen.hosts");
    let line = |line: &str| {
        let (name, value) = line.split_once(':').expect("name: value");
        (
            name.trim().parse::<HeaderName>().expect("a name"),
            value.trim().parse::<HeaderValue>().expect("a value"),
        )
    };
    let headers: HeaderMap = head.lines().map(line).collect();
    check_origin(&method.parse().expect("a method"), &Uri::from_static("/-/job_add_cmd"), &headers, &hosts)
}

fn browser(method: &str, head: &str) -> Result<OriginAccess, OriginError> {
    check(method, &format!("{BROWSER_HEADERS}{head}"))
}

fn is_cross_origin(result: &Result<OriginAccess, OriginError>) -> bool {
    matches!(result, Err(OriginError::CrossOrigin(_)))
}

#[test]
fn cross_origin_requests_are_rejected() {
    for (method, head) in [
        ("GET", "sec-fetch-site: same-site\nsec-fetch-mode: no-cors\nsec-fetch-dest: image"),
        ("GET", "sec-fetch-site: cross-site\nsec-fetch-mode: no-cors\nsec-fetch-dest: empty"),
        ("GET", "sec-fetch-site: cross-site\nsec-fetch-mode: navigate\nsec-fetch-dest: iframe"),
        ("GET", "origin: http://127.0.0.1:3000\nsec-fetch-site: same-site\nsec-fetch-mode: cors"),
        ("GET", "origin: http://192.0.2.2:3000"),
        ("POST", "origin: https://evil.example\nsec-fetch-site: cross-site\nsec-fetch-mode: no-cors"),
        (
            "POST",
            "origin: null\nsec-fetch-site: cross-site\nsec-fetch-mode: navigate\nsec-fetch-dest: document",
        ),
        (
            "OPTIONS",
            "origin: http://192.0.2.2:3000\naccess-control-request-method: POST\nsec-fetch-mode: cors",
        ),
        ("POST", "content-type: text/plain;charset=UTF-8"),
    ] {
        let result = browser(method, &format!("host: 127.0.0.1:5870\n{head}"));
        assert!(is_cross_origin(&result), "{method} {head}: {result:?}");
    }
}

#[test]
fn dns_rebinding_is_rejected_despite_same_origin() {
    for (method, head) in [
        ("GET", ""),
        ("GET", "accept-language:"),
        ("POST", "origin: http://evil.example:5870\ncontent-type: application/grpc"),
        ("GET", "sec-fetch-site: same-origin"),
    ] {
        let result = browser(method, &format!("host: evil.example:5870\n{head}"));
        let Err(OriginError::Host { name, .. }) = result else { panic!("{method} {head}: {result:?}") };
        assert_eq!(name, "evil.example:5870");
    }
    let nowhere = browser("GET", "sec-fetch-site: same-origin");
    assert!(matches!(nowhere, Err(OriginError::Host { .. })), "{nowhere:?}");
}

#[test]
fn same_origin_and_typed_urls_have_full_access() {
    for (method, head) in [
        ("GET", "host: localhost:5870\nsec-fetch-site: none\nsec-fetch-mode: navigate"),
        ("GET", "host: n1:5870\nsec-fetch-site: same-origin"),
        ("POST", "host: 192.0.2.2:5870\norigin: http://192.0.2.2:5870"),
        ("POST", "host: n1\norigin: http://n1:80"),
        ("POST", "host: jobs.example.org\norigin: https://jobs.example.org\nsec-fetch-site: same-origin"),
        // A proxy that rewrites `Host` to its upstream address.
        ("POST", "host: 127.0.0.1:5870\norigin: https://jobs.example.org\nsec-fetch-site: same-origin"),
    ] {
        assert_eq!(browser(method, head), Ok(OriginAccess::ReadWrite), "{method} {head}");
    }
}

#[test]
fn possibly_cross_site_navigation_is_read_only() {
    let link = "sec-fetch-site: cross-site\nsec-fetch-mode: navigate\nsec-fetch-dest: document";
    assert_eq!(browser("GET", &format!("host: 127.0.0.1:5870\n{link}")), Ok(OriginAccess::ReadOnly));
    // Over plain HTTP, a visit is indistinguishable from an image embedded in another site.
    assert_eq!(
        browser("GET", "host: 192.0.2.2:5870\nupgrade-insecure-requests: 1"),
        Ok(OriginAccess::ReadOnly)
    );
}

#[test]
fn non_browser_clients_have_full_access_under_any_name() {
    for head in [
        "host: n7.prod.example.org:5870\nuser-agent: curl/8.5.0\naccept: */*",
        "host: n7.prod.example.org\nuser-agent: Java/1.8.0_402\naccept: text/html, image/gif, *; q=.2, */*; q=.2",
        "host: n7.prod.example.org\nuser-agent: Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1",
        "host: n7.prod.example.org\naccept: */*\naccept-language: *\nsec-fetch-mode: cors\nuser-agent: node",
        "content-type: application/grpc\nte: trailers\nuser-agent: grpc-java-netty/1.60.0",
        "host: anything at all",
    ] {
        assert_eq!(check("POST", head), Ok(OriginAccess::ReadWrite), "{head}");
        assert_eq!(check("GET", head), Ok(OriginAccess::ReadWrite), "{head}");
    }
}

//! Tests the origin check with headers captured from Chromium 156 and other clients.

use axum::http::{HeaderName, HeaderValue};

use super::*;

const OTHERS_PAGE: &str = "user-agent: Mozilla/5.0 (X11; Linux x86_64)\naccept-language: en-US,en;q=0.9\n";

/// Checks a request against a server whose names are n1 and jobs.example.org.
fn judge(method: &str, head: &str) -> Result<Rights, Refused> {
    let hosts = Hosts::new(["n1:5870"], ["jobs.example.org"], "listen.hosts");
    let line = |line: &str| {
        let (name, value) = line.split_once(':').expect("name: value");
        (
            name.trim().parse::<HeaderName>().expect("a name"),
            value.trim().parse::<HeaderValue>().expect("a value"),
        )
    };
    let headers: HeaderMap = head.lines().map(line).collect();
    rights(&method.parse().expect("a method"), &Uri::from_static("/-/job_add_cmd"), &headers, &hosts)
}

fn browser(method: &str, head: &str) -> Result<Rights, Refused> {
    judge(method, &format!("{OTHERS_PAGE}{head}"))
}

fn is_foreign(judged: &Result<Rights, Refused>) -> bool {
    matches!(judged, Err(Refused::Foreign(_)))
}

#[test]
fn a_page_of_another_origin_is_refused_whatever_it_tries() {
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
        let judged = browser(method, &format!("host: 127.0.0.1:5870\n{head}"));
        assert!(is_foreign(&judged), "{method} {head}: {judged:?}");
    }
}

#[test]
fn a_name_that_was_pointed_here_is_refused_though_it_is_the_same_origin() {
    for (method, head) in [
        ("GET", ""),
        ("GET", "accept-language:"),
        ("POST", "origin: http://evil.example:5870\ncontent-type: application/grpc"),
        ("GET", "sec-fetch-site: same-origin"),
    ] {
        let judged = browser(method, &format!("host: evil.example:5870\n{head}"));
        let Err(Refused::Host { name, .. }) = judged else { panic!("{method} {head}: {judged:?}") };
        assert_eq!(name, "evil.example:5870");
    }
    let nowhere = browser("GET", "sec-fetch-site: same-origin");
    assert!(matches!(nowhere, Err(Refused::Host { .. })), "{nowhere:?}");
}

#[test]
fn a_page_of_this_place_and_what_a_person_types_may_do_anything() {
    for (method, head) in [
        ("GET", "host: localhost:5870\nsec-fetch-site: none\nsec-fetch-mode: navigate"),
        ("GET", "host: n1:5870\nsec-fetch-site: same-origin"),
        ("POST", "host: 192.0.2.2:5870\norigin: http://192.0.2.2:5870"),
        ("POST", "host: n1\norigin: http://n1:80"),
        ("POST", "host: jobs.example.org\norigin: https://jobs.example.org\nsec-fetch-site: same-origin"),
        // A proxy that rewrites `Host` to its upstream address.
        ("POST", "host: 127.0.0.1:5870\norigin: https://jobs.example.org\nsec-fetch-site: same-origin"),
    ] {
        assert_eq!(browser(method, head), Ok(Rights::Change), "{method} {head}");
    }
}

#[test]
fn who_may_have_been_led_here_may_look() {
    let link = "sec-fetch-site: cross-site\nsec-fetch-mode: navigate\nsec-fetch-dest: document";
    assert_eq!(browser("GET", &format!("host: 127.0.0.1:5870\n{link}")), Ok(Rights::Look));
    // Over plain HTTP, a visit is indistinguishable from an image embedded in another site.
    assert_eq!(browser("GET", "host: 192.0.2.2:5870\nupgrade-insecure-requests: 1"), Ok(Rights::Look));
}

#[test]
fn what_is_no_browser_may_do_anything_by_any_name() {
    for head in [
        "host: n7.prod.example.org:5870\nuser-agent: curl/8.5.0\naccept: */*",
        "host: n7.prod.example.org\nuser-agent: Java/1.8.0_402\naccept: text/html, image/gif, *; q=.2, */*; q=.2",
        "host: n7.prod.example.org\nuser-agent: Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1",
        "host: n7.prod.example.org\naccept: */*\naccept-language: *\nsec-fetch-mode: cors\nuser-agent: node",
        "content-type: application/grpc\nte: trailers\nuser-agent: grpc-java-netty/1.60.0",
        "host: anything at all",
    ] {
        assert_eq!(judge("POST", head), Ok(Rights::Change), "{head}");
        assert_eq!(judge("GET", head), Ok(Rights::Change), "{head}");
    }
}

//! `http` in jobs, steps, defaults, exports and plans.

use raftsman_domain::Timestamp;
use raftsman_domain::http_request::HTTP_KIND;
use raftsman_protocol::{parse_job, pb};

use super::{only_job, read};
use crate::job_files::write::{Form, Style, write_jobs};
use crate::job_files::{FileFormat, parse_steps};

#[test]
fn request_is_a_kind_and_a_payload() {
    let long = r#"name: a, kind: raftsman.http, content_type: application/json,
        payload: '{"method":"GET","url":"https://a.example/b?c=1"}'"#;
    assert_eq!(
        only_job("", "name: a, http: 'https://a.example/b?c=1'").unwrap(),
        only_job("", long).unwrap()
    );
    let http = "{url: 'https://a.example', json: {b: 007, a: [1.10, true]}, headers: {N: 007}, success: 404, \
                follow_redirects: True}";
    assert_eq!(
        only_job("", &format!("name: a, http: {http}")).unwrap().payload,
        r#"{"method":"POST","url":"https://a.example","headers":{"n":"007"},"json":{"a":[1.10,true],"b":"007"},"success":[404],"follow_redirects":true}"#
    );
    let (steps, _) = parse_steps("[{name: a, steps: [{name: b, http: 'https://a.example'}]}]").unwrap();
    assert_eq!(steps[0].steps[0].kind, HTTP_KIND);
}

#[test]
fn request_merges_with_a_default_request_and_replaces_other_work() {
    let defaults = "http: {headers: {A: 1, B: 2, C: 3}, body: text, bearer_token: {secret: t}}, secret_params: {t: {env: PATH}}";
    let own = "name: a, http: {url: 'http://a', headers: {a: 4, B: null}, json: 1, bearer_token: null}";
    assert_eq!(
        only_job(defaults, own).unwrap().payload,
        r#"{"method":"POST","url":"http://a","headers":{"a":"4","c":"3"},"json":1}"#
    );
    let job = only_job(defaults, "name: a, command: make").unwrap();
    assert_eq!((job.kind.as_str(), job.content_type.as_str(), &job.payload[..]), ("sh", "", &b"make"[..]));
    let job = only_job("command: make, env: {A: 1}", "name: a, http: 'http://a'").unwrap();
    assert_eq!(job, only_job("", "name: a, http: 'http://a'").unwrap());
}

#[test]
fn invalid_request_has_one_error_without_its_value() {
    for (fields, expected) in [
        ("http: a.example/hunter2", "http.url: does not start with https://"),
        ("http: ['http://a']", "http: is a list"),
        (
            "http: {url: 'http://a', header: hunter2}",
            "http.header: is not a field of a request; did you mean headers?",
        ),
        (
            "http: {url: 'http://a', headers: {Host: hunter2}}",
            "http.headers.Host: can be set only by the worker",
        ),
        (
            "http: {url: 'http://a', bearer_token: {secret: hunter2}}",
            "http: refers to a secret that it does not receive",
        ),
        (
            "http: {url: 'http://a', bearer_token: {secret: hunter2}}, secret_params: {billing: {env: PATH}}",
            "(it receives billing)",
        ),
        ("http: {url: 'http://a', json: '{\"a\": \"hunter2\"}'}", "http.json: is text"),
        ("http: {url: 'http://a', json: {all: True}}", "http.json: has True"),
        ("http: 'http://a', command: make", "http: cannot be combined with command"),
        ("http: 'http://a', payload: hunter2", "http: cannot be combined with payload"),
        ("http: 'http://a', content_type: text/csv", "set Content-Type in its `headers`"),
        ("http: 'http://a', steps: [{name: b}]", "give each step its own `http`"),
        (
            "steps: [{name: b, kind: k}, {name: c, http: 'http://a', items_from: b}]",
            "steps[1].http: cannot be combined with items_from",
        ),
        (
            "steps: [{name: b, kind: k}, {name: c, http: 'http://a', payload_from: b}]",
            "would replace the request",
        ),
        ("kind: raftsman.http, payload: '{\"url\": \"hunter2\"}'", "payload: is an invalid request: url:"),
    ] {
        let errors = read("a.yaml", format!("jobs: [{{name: a, {fields}}}]")).err().unwrap_or_default();
        assert!(
            errors.len() == 1 && errors[0].contains(expected) && !errors[0].contains("hunter2"),
            "{fields}: {errors:?}"
        );
    }
}

#[test]
fn export_writes_the_request_as_it_would_be_typed() {
    let text = r#"jobs:
  - name: a
    steps:
      - name: ping
        http: "https://a.example/ping"
      - name: run
        http:
          method: POST
          url: "https://a.example/run"
          headers:
            x-order:
              param: order
          json:
            all: true
            ids:
              - 1
              - "2"
          retry_statuses:
            - 404
          expect_body: "200"
          log_response: true
      - name: other-spelling
        kind: raftsman.http
        content_type: application/json
        payload: '{"url":"https://a.example/ping"}'
"#;
    let job = read("a.yaml", text).unwrap().definitions.remove(0).job;
    let job = Some(pb::Job::from(parse_job(job, Timestamp::ZERO).unwrap()));
    let style = Style { format: FileFormat::Yaml, form: Form::Short };
    assert_eq!(write_jobs(&[pb::JobDefinition { job, ..Default::default() }], None, style), text);
}

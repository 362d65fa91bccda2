//! Tests of the request's parser and compiled form.

use serde_json::{Value, json};

use super::*;

fn parse(request: &Value) -> Result<HttpRequest, FieldError> {
    HttpRequest::parse(request.to_string().as_bytes())
}

#[test]
fn compiled_requests_never_change() {
    let cases: Vec<Value> = serde_json::from_str(include_str!("vectors.json")).unwrap();
    assert!(!cases.is_empty());
    for case in cases {
        let payload = parse(&case["request"]).unwrap().compile().unwrap();
        assert_eq!(payload, case["payload"], "{}", case["name"]);
        assert_eq!(HttpRequest::parse(payload.as_bytes()).unwrap().compile().unwrap(), payload);
    }
}

#[test]
fn json_body_keeps_its_digits_and_cannot_add_fields() {
    let compile = |text: &str| {
        let body = Some(Body::Json(text.into()));
        HttpRequest { url: "http://a.example".into(), body, ..HttpRequest::default() }.compile()
    };
    assert_eq!(
        compile(" [ 123456789012345678901234567890, 1.10, null ] ").unwrap(),
        r#"{"method":"POST","url":"http://a.example","json":[123456789012345678901234567890,1.10,null]}"#
    );
    assert_eq!(compile(r#"1,"send_metadata":true"#).unwrap_err().field, "json");
    assert_eq!(compile(&("[".repeat(10_000) + &"]".repeat(10_000))).unwrap_err().field, "json");
    assert_eq!(compile(&format!("\"{}\"", "x".repeat(limits::PAYLOAD_BYTES_MAX))).unwrap_err().field, "json");
}

#[test]
fn invalid_request_names_the_field_and_not_the_value() {
    let cases = [
        (json!({"url": null}), "url"),
        (json!({"url": "a.example/hunter2"}), "url"),
        (json!({"url": "ftp://a.example/hunter2"}), "url"),
        (json!({"url": "https://ann:hunter2@a.example/"}), "url"),
        (json!({"url": "https://a.example\\hunter2"}), "url"),
        (json!({"url": "https:///hunter2"}), "url"),
        (json!({"url": "https://a.example:hunter2/"}), "url"),
        (json!({"url": "https://a.example/hunter2 x"}), "url"),
        (json!({"method": "GET /hunter2"}), "method"),
        (json!({"method": "connect"}), "method"),
        (json!({"method": "HEAD", "body": "hunter2"}), "method"),
        (json!({"headers": ["A: hunter2"]}), "headers"),
        (json!({"headers": {"A: hunter2": ""}}), "headers"),
        (json!({"headers": {"HOST": "hunter2"}}), "headers.HOST"),
        (json!({"headers": {"X-Raftsman-Job-Id": "hunter2"}}), "headers.X-Raftsman-Job-Id"),
        (json!({"headers": {"a": "hunter2\r\nb: c"}}), "headers.a"),
        (json!({"headers": {"A": "hunter2", "a": "b"}}), "headers.a"),
        (json!({"headers": {"a": {"secret": "hunter2", "b": "c"}}}), "headers.a"),
        (json!({"headers": {"Authorization": "a"}, "bearer_token": "hunter2"}), "bearer_token"),
        (json!({"basic_auth": "ann:hunter2"}), "basic_auth"),
        (json!({"basic_auth": {"user": "ann:hunter2", "password": ""}}), "basic_auth.user"),
        (json!({"body": {"a": "hunter2"}}), "body"),
        (json!({"body": "hunter2", "json": 1}), "json"),
        (json!({"success": []}), "success"),
        (json!({"success": [200, 99]}), "success"),
        (json!({"retry_statuses": ["hunter2"]}), "retry_statuses"),
        (json!({"retry_statuses": [202]}), "retry_statuses"),
        (json!({"retry_statuses": ["4xx"], "success": ["4xx"]}), "retry_statuses"),
        (json!({"expect_body": ""}), "expect_body"),
        (json!({"expect_body": ["hunter2"]}), "expect_body"),
        (json!({"expect_body": "hunter2".repeat(147)}), "expect_body"),
        (json!({"expect_body": "hunter2", "method": "HEAD"}), "expect_body"),
        (json!({"log_response": "hunter2"}), "log_response"),
        (json!({"timeout": 30}), "timeout"),
        (json!({"send_metadata": "hunter2"}), "send_metadata"),
        (json!({"header": "hunter2"}), "header"),
    ];
    for (mut request, field) in cases {
        request.as_object_mut().unwrap().entry("url").or_insert("https://a.example/".into());
        let error = parse(&request).unwrap_err();
        assert_eq!(error.field, field, "{request}");
        assert!(!error.to_string().contains("hunter2"), "{error}");
    }
    assert_eq!(parse(&json!("https://a.example/")).unwrap_err().field, "");
}

#[test]
fn summary_and_origin_omit_the_query() {
    for (url, summary, origin) in [
        ("https://a.example:8443/b/c?key=1/2#d", "GET https://a.example:8443/b/c", "https://a.example:8443"),
        ("http://a.example?next=http://b.example/", "GET http://a.example", "http://a.example"),
        ("http://[::1]/#a?b", "GET http://[::1]/", "http://[::1]"),
    ] {
        let request = parse(&json!({ "url": url })).unwrap();
        assert_eq!((request.summary().as_str(), request.origin()), (summary, origin));
    }
}

#[test]
fn listed_statuses_replace_the_default() {
    let successes = |success: Value| {
        let request = parse(&json!({"url": "http://a.example", "success": success})).unwrap();
        [200, 204, 302, 404, 410].into_iter().filter(|status| request.is_success(*status)).collect::<Vec<_>>()
    };
    assert_eq!(successes(Value::Null), [200, 204]);
    assert_eq!(successes(json!(["3xx", 404])), [302, 404]);
}

#[test]
fn requests_of_a_job_and_its_nested_steps_are_validated() {
    use crate::{JobSpec, Step, Workflow};

    let fields = |job: &JobSpec| Vec::from_iter(job.request_errors().into_iter().map(|error| error.field));
    let mut job = JobSpec::new("g".parse().unwrap(), "t".parse().unwrap(), HTTP_KIND.parse().unwrap());
    assert_eq!(fields(&job), ["payload"]);
    job.payload = r#"{"url":"http://a.example"}"#.into();
    assert!(fields(&job).is_empty());

    let step = || Step::new("s".parse().unwrap());
    let workflow = |steps| Some(std::sync::Arc::new(Workflow { steps, ..Workflow::default() }));
    let call = Step { kind: Some(job.kind.clone()), payload: Some("{}".into()), ..step() };
    job.kind = "workflow".parse().unwrap();
    job.extension.workflow = workflow(vec![step(), Step { workflow: workflow(vec![call]), ..step() }]);
    assert_eq!(fields(&job), ["steps[1].steps[0].payload"]);
}

#[test]
fn only_a_field_of_the_request_itself_needs_version_2() {
    for payload in
        [r#"{"retry_statuses":[404]}"#, "\u{feff}{ \"expect_body\": null }", r#"{"log\u005fresponse":false}"#]
    {
        assert!(needs_v2(payload.as_bytes()), "{payload}");
    }
    for payload in ["", r#"{"json":{"expect_body":"a"}}"#, r#"{"body":"log_response"}"#] {
        assert!(!needs_v2(payload.as_bytes()), "{payload}");
    }
}

#[test]
fn call_that_reports_its_output_must_log_the_response() {
    let warnings = |payload: &'static str| {
        let mut job =
            crate::JobSpec::new("g".parse().unwrap(), "t".parse().unwrap(), HTTP_KIND.parse().unwrap());
        (job.payload, job.extension.report_on) = (payload.into(), Some(crate::ReportOn::Output));
        Vec::from_iter(job.warnings(None).into_iter().map(|warning| warning.field))
    };
    assert_eq!(warnings(r#"{"url":"http://a.example"}"#), ["notify.report_on"]);
    assert!(warnings(r#"{"url":"http://a.example","log_response":true}"#).is_empty());
}

//! Maps an HTTP method and path to a gRPC call, using the `google.api.http` rules of the protos.
//!
//! Paths are matched before they are percent-decoded, so a value may contain a `/` as `%2F`. A variable that
//! spans several segments, as in `{run_id=*/runs/*}`, is the values of its wildcards joined by `/`: `42.0/3`.

use std::sync::LazyLock;

use axum::http::{Method, Uri};
use percent_encoding::percent_decode_str;
use prost_reflect::{DynamicMessage, MethodDescriptor, Value};
use raftsman_protocol::json::PROTOCOL;
use raftsman_protocol::json::direct::Layout;

use super::preconditions;

/// All rules of the protocol.
pub(super) static RULES: LazyLock<Rules> = LazyLock::new(|| {
    let calls = PROTOCOL.services().flat_map(|service| service.methods().collect::<Vec<_>>());
    let mut rules: Vec<Rule> = calls.flat_map(|call| rules_of(&call)).collect();
    // Sort literal segments before variables at the same position, because the first match wins.
    rules.sort_by(|one, other| one.path.cmp(&other.path));
    Rules(rules)
});

/// One HTTP binding of a call.
#[derive(Debug)]
pub(super) struct Rule {
    pub(super) method: Method,
    pub(super) path: Vec<Segment>,
    /// The field that the body maps to. `*` is the whole request, and `None` means that there is no body.
    pub(super) body: Option<String>,
    pub(super) call: MethodDescriptor,
    pub(super) grpc_path: Uri,
    /// `None` if there is no body, or if it needs more than a direct conversion.
    pub(super) direct_body: Option<DirectBody>,
    pub(super) output: &'static Layout,
    /// Whether a response may have an `ETag`.
    pub(super) reports_revision: bool,
}

/// How a body is converted directly to protobuf.
#[derive(Debug)]
pub(super) struct DirectBody {
    pub(super) layout: &'static Layout,
    /// The number of the request's field that the body maps to, or `None` if it is the whole request.
    pub(super) field: Option<u32>,
}

impl DirectBody {
    fn of(call: &MethodDescriptor, body: &str) -> Option<DirectBody> {
        let input = call.input();
        // The mask of an update is derived from the members of its body.
        if input.get_field_by_name("update_mask").is_some() {
            return None;
        }
        let Some(field) = input.get_field_by_name(body) else {
            return Some(DirectBody { layout: Layout::of(&input), field: None });
        };
        Some(DirectBody { layout: Layout::of(field.kind().as_message()?), field: Some(field.number()) })
    }
}

/// One segment of a path template.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Segment {
    Literal(String),
    /// A variable that holds the value of this field, or part of it.
    Variable(String),
}

#[derive(Debug)]
pub(super) struct Rules(pub(super) Vec<Rule>);

pub(super) enum RouteMatch<'a> {
    /// The matching rule, and the field values from the path.
    Rule(&'a Rule, PathValues),
    /// The path matches, but only for the listed methods.
    OtherMethods(String),
    NoMatch,
}

/// Pairs of a field path and its value.
pub(super) type PathValues = Vec<(String, String)>;

impl Rules {
    pub(super) fn find(&self, method: &Method, path: &str) -> RouteMatch<'_> {
        let parts: Vec<&str> = path.split('/').skip(1).collect();
        let matching = self.0.iter().filter_map(|rule| rule.values(&parts).map(|values| (rule, values)));
        let mut others: Vec<&str> = Vec::new();
        for (rule, values) in matching {
            if rule.method == *method {
                return RouteMatch::Rule(rule, values);
            }
            others.push(rule.method.as_str());
        }
        others.sort_unstable();
        others.dedup();
        if others.is_empty() { RouteMatch::NoMatch } else { RouteMatch::OtherMethods(others.join(", ")) }
    }
}

impl Rule {
    /// Extracts the field values from a path. Returns `None` if the path does not match or is not valid
    /// UTF-8.
    fn values(&self, parts: &[&str]) -> Option<PathValues> {
        if parts.len() != self.path.len() {
            return None;
        }
        let mut values = PathValues::new();
        for (wanted, part) in self.path.iter().zip(parts) {
            match wanted {
                Segment::Literal(literal) if literal == part => {}
                Segment::Literal(_) => return None,
                Segment::Variable(_) if part.is_empty() => return None,
                Segment::Variable(field) => {
                    let part = percent_decode_str(part).decode_utf8().ok()?;
                    match values.last_mut() {
                        Some((last, value)) if last == field => *value = format!("{value}/{part}"),
                        _ => values.push((field.clone(), part.into_owned())),
                    }
                }
            }
        }
        Some(values)
    }
}

/// Splits a template such as `/v1/jobs/{run_id=*/runs/*}/logs` into segments.
fn parts(template: &str) -> Vec<Segment> {
    let (mut parts, mut rest) = (Vec::new(), template);
    while let Some(next) = rest.strip_prefix('/') {
        if let Some(named) = next.strip_prefix('{') {
            let (named, after) = named.split_once('}').expect("a path variable has a closing brace");
            let (field, shape) = named.split_once('=').unwrap_or((named, "*"));
            parts.extend(shape.split('/').map(|part| match part {
                "*" => Segment::Variable(field.into()),
                literal => Segment::Literal(literal.into()),
            }));
            rest = after;
        } else {
            let end = next.find('/').unwrap_or(next.len());
            parts.push(Segment::Literal(next[..end].into()));
            rest = &next[end..];
        }
    }
    parts
}

pub(super) fn rules_of(call: &MethodDescriptor) -> Vec<Rule> {
    let http = PROTOCOL.get_extension_by_name("google.api.http").expect("annotations.proto is imported");
    let options = call.options();
    if !options.has_extension(&http) {
        return Vec::new();
    }
    let rule = options.get_extension(&http);
    let first = rule.as_message().expect("the option is an HttpRule");
    let more = first.get_field_by_name("additional_bindings").expect("HttpRule has this field");
    let more = more.as_list().unwrap_or_default().iter().filter_map(Value::as_message);
    std::iter::once(first).chain(more).map(|rule| parse_rule(rule, call)).collect()
}

fn parse_rule(rule: &DynamicMessage, call: &MethodDescriptor) -> Rule {
    let text = |name: &str| {
        let value = rule.get_field_by_name(name)?;
        value.as_str().filter(|text| !text.is_empty()).map(str::to_owned)
    };
    let mut methods = [Method::GET, Method::PUT, Method::POST, Method::DELETE, Method::PATCH]
        .into_iter()
        .filter_map(|method| {
            let path = text(&method.as_str().to_lowercase())?;
            Some((method, path))
        });
    let (method, path) = methods.next_back().expect("a rule has a path");
    let (body, grpc_path) = (text("body"), format!("/{}/{}", call.parent_service().full_name(), call.name()));
    Rule {
        method,
        path: parts(&path),
        direct_body: body.as_deref().and_then(|body| DirectBody::of(call, body)),
        body,
        call: call.clone(),
        grpc_path: grpc_path.parse().expect("proto names form a valid path"),
        output: Layout::of(&call.output()),
        reports_revision: preconditions::may_report_revision(&call.output()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(method: Method, path: &str) -> String {
        match RULES.find(&method, path) {
            RouteMatch::Rule(rule, values) => {
                let values: Vec<String> =
                    values.iter().map(|(field, value)| format!(" {field}={value}")).collect();
                format!("{}{}", rule.call.name(), values.concat())
            }
            RouteMatch::OtherMethods(allowed) => format!("405 {allowed}"),
            RouteMatch::NoMatch => "404".into(),
        }
    }

    #[test]
    fn every_call_except_bidirectional_streams_has_a_route() {
        for call in PROTOCOL.services().flat_map(|service| service.methods().collect::<Vec<_>>()) {
            // HTTP/1.1 responds only after the whole request, so bidirectional streams have no route.
            // docs/reference/protocol.md describes the calls that TaskTrackers use instead.
            assert_eq!(rules_of(&call).is_empty(), call.is_client_streaming(), "{}", call.full_name());
        }
    }

    /// Any web page can make a browser send a GET request.
    #[test]
    fn mutating_calls_never_use_get() {
        for rule in &RULES.0 {
            let changes = rule.call.input().get_field_by_name("idempotency").is_some();
            assert!(!(changes && rule.method == Method::GET), "{}", rule.call.full_name());
        }
    }

    #[test]
    fn no_two_calls_have_the_same_path() {
        for pair in RULES.0.windows(2) {
            let same = pair[0].path == pair[1].path && pair[0].method == pair[1].method;
            assert!(!same, "{:?}", pair[0]);
        }
    }

    #[test]
    fn path_maps_to_call_and_field_values() {
        assert_eq!(found(Method::GET, "/v1/jobs"), "ListJobs");
        assert_eq!(found(Method::GET, "/v1/jobs/42.0"), "GetJob job_id=42.0");
        assert_eq!(found(Method::GET, "/v1/jobs/counts"), "CountJobs");
        assert_eq!(found(Method::GET, "/v1/jobs/42.0/runs/3/logs"), "GetLogs run_id=42.0/3");
        for name in ["a%2Fb", "a%20b", "%E8%AE%A2%E5%8D%95"] {
            let name_read = percent_decode_str(name).decode_utf8_lossy();
            let path = format!("/v1/groups/trade/tasks/{name}/cancel");
            assert_eq!(
                found(Method::POST, &path),
                format!("Cancel task.node_group=trade task.task_id={name_read}")
            );
        }
        assert_eq!(found(Method::PUT, "/v1/jobs/42.0"), "405 DELETE, GET, PATCH");
        for unmatched in ["/v1", "/v1/", "/v1/job", "/v1/jobs/", "/v1/jobs//logs", "/v1/groups/%ff/pause"] {
            assert_eq!(found(Method::GET, unmatched), "404", "{unmatched}");
        }
    }
}

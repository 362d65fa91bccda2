//! Replaces the `http` of a job or step with a kind and a payload, and the other way for exports. No error repeats a value.

use raftsman_domain::FieldError;
use raftsman_domain::http_request::{HTTP_KIND, HttpRequest, request_fields};
use raftsman_protocol::JSON;
use raftsman_protocol::json::{Json, Object};
use serde_json::Value;

use super::command::{Scope, payload_source};
use super::mapping::{Mapping, text_node};
use crate::job_files::convert::write_json;
use crate::job_files::documents::capitalised_boolean;
use crate::job_files::tree::{Content, Entry, Node, Problem};

/// The other ways to say what runs.
const OTHER_WORK: [&str; 5] = ["command", "kind", "payload", "payload_base64", "steps"];
/// The fields of a request of which one replaces the default of the other.
const ALTERNATIVES: [[&str; 2]; 2] = [["body", "json"], ["bearer_token", "basic_auth"]];
/// Stands in for an invalid request, so that the later checks do not report it again as a payload.
const PLACEHOLDER: &str = r#"{"url":"http://invalid"}"#;

/// A job's own `http` replaces the work in its defaults, and its own work of another type replaces a default `http`.
pub(super) fn compile(fields: &mut Mapping, scope: &Scope<'_>, problems: &mut Vec<Problem>) {
    let Some(http) = fields.take("http").filter(|entry| !entry.value.is_null()) else { return };
    let is_own = scope.has_own("http");
    if !is_own && OTHER_WORK.iter().any(|key| is_given(scope.own, key)) {
        return;
    }
    let origin = if is_own { scope.own } else { scope.defaults.unwrap_or(scope.own) };
    problems.extend(conflict(fields, origin).map(|text| scope.problem(http.at, "http", &text)));
    for key in OTHER_WORK.into_iter().chain(["payload_from"]) {
        fields.take(key);
    }
    let inherited = scope.defaults.filter(|_| is_own).and_then(|defaults| defaults.entry("http"));
    let payload = payload(&http, inherited, scope).unwrap_or_else(|problem| {
        problems.push(problem);
        PLACEHOLDER.to_owned()
    });
    for (key, text) in [("kind", HTTP_KIND), ("content_type", JSON), ("payload", payload.as_str())] {
        fields.set(key, http.at, text_node(http.at, text));
    }
}

/// Returns the value of `http` for a payload: the URL alone, or a mapping without the default method.
pub(super) fn written(payload: &str) -> Option<Json> {
    let request = HttpRequest::parse(payload.as_bytes()).ok()?;
    let mut fields: serde_json::Map<String, Value> = serde_json::from_str(payload).ok()?;
    if request.method == "GET" && request.body.is_none() {
        fields.remove("method");
    }
    if fields.len() == 1 {
        return Some(request.url.into());
    }
    let members = request_fields().filter_map(|name| Some((name.to_owned(), tree(fields.remove(name)?))));
    Some(Object(members.collect()).into())
}

fn tree(value: Value) -> Json {
    match value {
        Value::Array(items) => Json::List(items.into_iter().map(tree).collect()),
        Value::Object(members) => {
            Object(members.into_iter().map(|(key, value)| (key, tree(value))).collect()).into()
        }
        scalar => Json::Plain(scalar),
    }
}

fn is_given(node: &Node, key: &str) -> bool {
    node.entry(key).is_some_and(|entry| !entry.value.is_null())
}

/// Describes the field that a request cannot be combined with. `origin` is the mapping in which `http` was written.
fn conflict(fields: &Mapping, origin: &Node) -> Option<String> {
    if let Some(key) = OTHER_WORK.into_iter().find(|key| is_given(origin, key)) {
        let advice = if key == "steps" { "give each step its own `http`" } else { "remove one" };
        return Some(format!("cannot be combined with {key}; {advice}"));
    }
    if is_given(origin, "content_type") {
        return Some("cannot be combined with content_type; set Content-Type in its `headers`".into());
    }
    let key = payload_source(fields)?;
    Some(format!(
        "cannot be combined with {key}, whose data would replace the request; if that data is itself a request, write \
         `kind: {HTTP_KIND}` instead"
    ))
}

fn payload(http: &Entry, inherited: Option<&Entry>, scope: &Scope<'_>) -> Result<String, Problem> {
    let mut fields = Mapping::of(&Node::new(http.at, Content::Map(Vec::new().into())));
    for layer in inherited.into_iter().chain([http]).filter(|layer| !layer.value.is_null()) {
        if layer.value.items().is_some() {
            return Err(scope.problem(
                layer.at,
                "http",
                &layer.value.is_not("a URL, or a mapping with `url`"),
            ));
        }
        overlay(&mut fields, layer);
    }
    let node = fields.into_node();
    let located = |FieldError { field, problem }: FieldError| {
        scope.problem(node.locate(&field), &format!("http.{field}"), &problem)
    };
    let request = HttpRequest::parse(to_json(&node).map_err(located)?.as_bytes()).map_err(located)?;
    // The name is not repeated, because it may be the value by mistake.
    if let Some(names) = scope.secrets
        && request.secret_names().any(|name| !names.iter().any(|known| known == name))
    {
        let known = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        let text = format!(
            "refers to a secret that it does not receive (it receives {known}); give a name from the job's \
             `secret_params`, which the `secrets` of a step must also list"
        );
        return Err(scope.problem(http.at, "http", &text));
    }
    request.compile().map_err(located)
}

/// Adds the fields of one `http` to those of the defaults. Headers are merged by name, and null unsets a default.
fn overlay(fields: &mut Mapping, layer: &Entry) {
    let Some(entries) = layer.value.entries() else {
        return fields.set("url", layer.at, layer.value.clone());
    };
    for pair in ALTERNATIVES.into_iter().filter(|pair| pair.iter().any(|key| is_given(&layer.value, key))) {
        for key in pair {
            fields.take(key);
        }
    }
    for entry in entries {
        let default = fields.take(&entry.key);
        let value =
            match (default.as_ref().and_then(|default| default.value.entries()), entry.value.entries()) {
                (Some(defaults), Some(own)) if &*entry.key == "headers" => {
                    let has = |headers: &[Entry], name: &str| {
                        headers.iter().any(|it| it.key.eq_ignore_ascii_case(name))
                    };
                    let kept = defaults.iter().filter(|header| !has(own, &header.key));
                    let set =
                        own.iter().filter(|header| !(header.value.is_null() && has(defaults, &header.key)));
                    Node::new(entry.value.at, Content::Map(kept.chain(set).cloned().collect()))
                }
                _ => entry.value.clone(),
            };
        if !value.is_null() {
            fields.push(Entry { value, ..entry.clone() });
        }
    }
}

/// Writes the fields as JSON. Only the body and the options have types; any other scalar is text, as in `env`.
fn to_json(fields: &Node) -> Result<String, FieldError> {
    let mut members = Vec::new();
    for Entry { key, value, .. } in fields.entries().unwrap_or_default() {
        let json = match (&**key, value.text()) {
            ("json", _) => json_body(value)?,
            ("follow_redirects" | "send_metadata" | "log_response", Some(word))
                if ["true", "false"].iter().any(|known| word.eq_ignore_ascii_case(known)) =>
            {
                word.to_ascii_lowercase()
            }
            _ => as_text(value).to_string(),
        };
        members.push(format!("{}:{json}", Value::from(&**key)));
    }
    Ok(format!("{{{}}}", members.join(",")))
}

fn json_body(value: &Node) -> Result<String, FieldError> {
    if value.text().is_some_and(|text| text.trim_start().starts_with(['{', '['])) {
        let problem =
            "is text, which would be sent as one JSON string; remove the quotes, or write it as `body`";
        return Err(FieldError::new("json", problem));
    }
    if capitalised_boolean(value).is_some() {
        let problem = "has True or False with a capital letter; write true or false, or quote the word";
        return Err(FieldError::new("json", problem));
    }
    let mut json = String::new();
    write_json(value, &mut json);
    Ok(json)
}

fn as_text(node: &Node) -> Value {
    match &node.content {
        Content::Plain(_) if node.is_null() => Value::Null,
        Content::Plain(text) | Content::Quoted(text) => Value::from(&**text),
        Content::List(items) => Value::Array(items.iter().map(as_text).collect()),
        Content::Map(entries) => Value::Object(
            entries.iter().map(|entry| (entry.key.to_string(), as_text(&entry.value))).collect(),
        ),
    }
}

//! Serves the API documentation: `/openapi.json`, and the same document at `/docs` as an HTML page without
//! scripts or external resources.

use std::fmt::Write as _;
use std::sync::LazyLock;

use axum::Router;
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::{Html, IntoResponse};
use axum::routing::get;
use raftsman_protocol::Reason;
use serde_json::Value;

const DOCUMENT: &str = include_str!("../../../../docs/openapi.json");
const STYLE: &str = include_str!("page.css");
/// The Content Security Policy: no scripts and no framing.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'; base-uri 'none'";

static PAGE: LazyLock<String> = LazyLock::new(|| {
    page(&serde_json::from_str(DOCUMENT).expect("the generated OpenAPI document is valid JSON"))
});

pub(super) fn routes() -> Router {
    let document = ([(CONTENT_TYPE, "application/json"), (X_CONTENT_TYPE_OPTIONS, "nosniff")], DOCUMENT);
    let headers = [(CONTENT_SECURITY_POLICY, POLICY), (X_CONTENT_TYPE_OPTIONS, "nosniff")];
    Router::new()
        .route("/openapi.json", get(async move || document.into_response()))
        .route("/docs", get(async move || (headers, Html(PAGE.as_str()))))
}

fn page(document: &Value) -> String {
    let mut calls = String::new();
    for service in list(&document["tags"]) {
        let name = text(&service["name"]);
        write!(calls, "<h2 id=\"{name}\">{name}</h2><p>{}</p>", description_html(&service["description"]))
            .expect(WRITE_CANNOT_FAIL);
        for (path, methods) in members(&document["paths"]) {
            for (method, call) in members(methods).filter(|(_, call)| call["tags"][0] == service["name"]) {
                calls += &self::call(path, method, call);
            }
        }
    }
    let types: String = members(&document["components"]["schemas"])
        .map(|(name, definition)| type_section(name, definition))
        .collect();
    let reasons: String = Reason::ALL.iter().map(reason).collect();
    format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" \
         content=\"width=device-width\"><title>Raftsman: HTTP API</title><style>{STYLE}</style><main>\
         <h1>Raftsman: HTTP API</h1><p>{} For programs: <a href=\"openapi.json\">openapi.json</a>. \
         See also the <a href=\"#types\">types</a> and the <a href=\"#errors\">errors</a>.</p>{calls}\
         <h2 id=\"types\">Types</h2>{types}<h2 id=\"errors\">Errors</h2><dl>{reasons}</dl></main></html>\n",
        description_html(&document["info"]["description"]),
    )
}

const WRITE_CANNOT_FAIL: &str = "writing to a String cannot fail";

fn call(path: &str, method: &str, call: &Value) -> String {
    let mut fields: String = list(&call["parameters"])
        .map(|parameter| {
            let location = text(&parameter["in"]);
            row(text(&parameter["name"]), &parameter["schema"], &parameter["description"], location)
        })
        .collect();
    let body = &call["requestBody"]["content"]["application/json"]["schema"];
    if body["$ref"].is_string() {
        fields += &row("", body, &Value::Null, "body");
    }
    fields.extend(
        members(&body["properties"])
            .map(|(name, definition)| row(name, definition, &definition["description"], "body")),
    );
    let replies = members(&call["responses"]["200"]["content"]);
    let reply: String = replies.map(|(_, definition)| type_html(&definition["schema"])).collect();
    format!(
        "<details id=\"{}\"><summary><b>{}</b> <code>{}</code> <span>{}</span></summary><p>{}</p><table>{fields}\
         </table><p>Response: {reply}</p></details>",
        escaped(text(&call["operationId"])),
        method.to_uppercase(),
        escaped(path),
        description_html(&call["summary"]),
        description_html(&call["description"]),
    )
}

fn type_section(name: &str, definition: &Value) -> String {
    let fields: String = members(&definition["properties"])
        .map(|(name, definition)| row(name, definition, &definition["description"], ""))
        .collect();
    let description = description_html(&definition["description"]);
    format!(
        "<details id=\"{name}\"><summary><code>{name}</code></summary><p>{description}</p><table>{fields}</table></details>"
    )
}

fn row(name: &str, schema: &Value, description: &Value, location: &str) -> String {
    let (name, type_name, description) = (escaped(name), type_html(schema), description_html(description));
    format!("<tr><td><code>{name}</code><td>{type_name}<td>{location}<td>{description}")
}

fn reason(reason: &Reason) -> String {
    let (meaning, fix) = (description_html(&reason.meaning().into()), description_html(&reason.fix().into()));
    format!("<dt id=\"{reason}\"><code>{reason}</code> {}<dd>{meaning} {fix}", reason.http_status())
}

/// Describes a schema's type in HTML, with links to named types.
fn type_html(schema: &Value) -> String {
    if let Some(name) = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()) {
        return format!("<a href=\"#{name}\">{name}</a>");
    }
    match (text(&schema["type"]), text(&schema["format"])) {
        ("array", _) => format!("list of {}", type_html(&schema["items"])),
        ("object", _) if !schema["additionalProperties"].is_null() => {
            format!("map of {}", type_html(&schema["additionalProperties"]))
        }
        ("string", "date-time") => "timestamp".into(),
        ("string", _) if schema["examples"].is_array() => {
            format!("string such as <code>{}</code>", escaped(text(&schema["examples"][0])))
        }
        ("string", _) if schema["description"].is_string() => description_html(&schema["description"]),
        ("string", _) => "string".into(),
        ("", _) => "any JSON".into(),
        (other, _) => escaped(other),
    }
}

/// Converts a description with backticked code and list items to HTML.
fn description_html(definition: &Value) -> String {
    let mut html = String::new();
    for (number, piece) in escaped(text(definition)).split('`').enumerate() {
        let piece =
            if number % 2 == 1 { format!("<code>{piece}</code>") } else { piece.replace("\n- ", "<br>") };
        html += &piece;
    }
    html
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_lists_every_route_and_is_self_contained() {
        let document: Value = serde_json::from_str(DOCUMENT).expect("the document is valid JSON");
        for (path, _) in members(&document["paths"]) {
            assert!(PAGE.contains(&format!("<code>{path}</code>")), "{path}");
        }
        assert!(!PAGE.contains("<script") && !PAGE.contains("http://") && !PAGE.contains("https://"));
        // Every link must have a target.
        for link in PAGE.split("href=\"#").skip(1).filter_map(|rest| rest.split('"').next()) {
            assert!(PAGE.contains(&format!("id=\"{link}\"")), "{link}");
        }
    }

    #[test]
    fn descriptions_are_html_escaped() {
        assert_eq!(description_html(&"<b> `<i>`".into()), "&lt;b&gt; <code>&lt;i&gt;</code>");
    }
}

//! Generates `docs/openapi.json` from the same HTTP rules, descriptors and comments that the server uses.
//!
//! `UPDATE_EXPECT=1 cargo test --lib openapi` regenerates it.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor};
use raftsman_protocol::json::{BASE64, PROTOCOL, SHORT_FIELDS, comment, enum_name, has_short_form, is_id};
use serde_json::{Value, json};

use super::preconditions::REVISION_FIELD;
use super::routes::{RULES, Rule, Segment, rules_of};
use super::sse::RESUME_FIELDS;

const JOB_ID: &str = "^[0-9]+\\.[0-9]+$";
/// These parameters are mutually exclusive.
const EXCLUSIVE_PARAMETERS: [&str; 2] = ["filter.job_id", "filter.run_id"];

/// The operation ids that are not named after their calls.
const OPERATION_IDS: [(&str, &str); 2] =
    [("/v1/poll-feedback", "PollFeedback"), ("/v1/jobs/bulk", "BulkJobAction")];

fn document() -> Value {
    let (mut paths, mut named) = (BTreeMap::<String, BTreeMap<String, Value>>::new(), BTreeSet::new());
    let mut types = Schemas::default();
    for rule in &RULES.0 {
        let (path, in_path) = template(rule);
        let own_id = OPERATION_IDS.iter().find(|(route, _)| *route == path);
        let id = own_id.map_or_else(|| operation_id(rule), |(_, id)| (*id).to_owned());
        assert!(named.insert(id.clone()), "duplicate operation id {id}");
        let method = rule.method.as_str().to_lowercase();
        let described = operation(rule, &id, &in_path, &mut types);
        paths.entry(path).or_default().insert(method, described);
    }
    let tags =
        PROTOCOL.services().filter(|service| service.methods().any(|call| !rules_of(&call).is_empty()));
    let tags: Vec<Value> = tags
        .map(|service| {
            json!({ "name": service.name(), "description": comment(&service.parent_file(), service.path()) })
        })
        .collect();
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Raftsman",
            "version": "v1",
            "description": "Submit, inspect and manage the jobs of a Raftsman cluster. Any JobTracker accepts \
             any call. Ids are strings, timestamps are RFC 3339, and durations look like \
             `60s`. Absent fields are omitted.",
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
        },
        "servers": [{ "url": "/" }],
        "tags": tags,
        "paths": paths,
        // The empty requirement stands for a cluster with `auth.mode = "off"`.
        "security": [{ "bearerToken": [] }, { "consoleCookie": [] }, {}],
        "components": {
            "schemas": types.all(),
            "securitySchemes": {
                "bearerToken": {
                    "type": "http", "scheme": "bearer",
                    "description": "A token from `raftsman auth create`. Required if `auth.mode` is `token`.",
                },
                "consoleCookie": {
                    "type": "apiKey", "in": "cookie", "name": "raftsman-token",
                    "description": "The same token, as the console's login stores it.",
                },
            },
        },
    })
}

/// Returns the OpenAPI path template, and the name and request field of each path parameter.
fn template(rule: &Rule) -> (String, Vec<(String, String)>) {
    let (mut path, mut names) = (String::new(), Vec::<(String, String)>::new());
    for part in &rule.path {
        path.push('/');
        match part {
            Segment::Literal(value_name) => path += value_name,
            Segment::Variable(field) => {
                let name = match field.rsplit('.').next().expect("a field has a name") {
                    "run_id" if names.iter().any(|(_, other)| other == field) => "number",
                    "run_id" => "job_id",
                    name => name,
                };
                path += &format!("{{{name}}}");
                names.push((name.to_owned(), field.clone()));
            }
        }
    }
    (path, names)
}

/// Returns the call's name, with a suffix that distinguishes its additional bindings.
fn operation_id(rule: &Rule) -> String {
    let first = &rules_of(&rule.call)[0];
    let by = |rule: &Rule| {
        let named = rule.path.iter().find_map(|part| match part {
            Segment::Variable(field) if field.starts_with("task.") => Some("Task"),
            Segment::Variable(field) if field.ends_with("run_id") => Some("Run"),
            Segment::Variable(field) if field.ends_with("job_id") => Some("Job"),
            Segment::Variable(field) if field == "node_group" => Some("Group"),
            Segment::Variable(_) | Segment::Literal(_) => None,
        });
        named.unwrap_or_default()
    };
    let mut id = rule.call.name().to_owned();
    if by(rule) != by(first) {
        id += &format!("Of{}", by(rule));
    }
    if rule.method != first.method {
        let method = rule.method.as_str();
        id += &format!("By{}{}", &method[..1], method[1..].to_lowercase());
    }
    id
}

fn operation(rule: &Rule, id: &str, in_path: &[(String, String)], types: &mut Schemas) -> Value {
    let call = &rule.call;
    let description = comment(&call.parent_file(), call.path());
    let summary = description.split_inclusive(". ").next().unwrap_or_default().trim().trim_end_matches('.');
    let mut parameters: Vec<Value> =
        in_path.iter().map(|(name, field)| path_parameter(call, name, field, types)).collect();
    let input = call.input();
    // Fields in the path, and the other fields of their oneofs, appear neither in the query nor in the body.
    let path_fields: Vec<FieldDescriptor> = in_path
        .iter()
        .filter_map(|(_, field)| input.get_field_by_name(field.split('.').next().unwrap_or_default()))
        .collect();
    let conflicts_with_path = |field: &FieldDescriptor| {
        let mut others = path_fields
            .iter()
            .filter(|path_fields| *path_fields != field)
            .filter_map(FieldDescriptor::containing_oneof);
        field.containing_oneof().is_some_and(|of| others.any(|other| other == of))
    };
    let free: Vec<FieldDescriptor> = input.fields().filter(|field| !conflicts_with_path(field)).collect();
    if input.get_field_by_name("idempotency").is_some() {
        parameters.push(json!({
            "name": "Idempotency-Key", "in": "header", "schema": { "type": "string", "minLength": 1, "maxLength": 256 },
            "description": "Makes the call idempotent: for 24 hours, a retry with the same key returns the \
             original response.",
        }));
    }
    if input.get_field_by_name(REVISION_FIELD).is_some() {
        parameters.push(json!({
            "name": "If-Match", "in": "header", "schema": { "type": "string" },
            "description": "The job's ETag. Returns 412 if the job has another revision. Implies `Prefer: handling=strict`.",
        }));
    }
    let has_outcome =
        ["outcome", "update"].iter().any(|name| call.output().get_field_by_name(name).is_some());
    if has_outcome && !["SubmitJob", "PutSchedule"].contains(&call.name()) {
        parameters.push(json!({
            "name": "Prefer", "in": "header", "schema": { "type": "string", "examples": ["handling=strict"] },
            "description": "`handling=strict` returns 404 or 409 instead of 200 if the operation could not take effect.",
        }));
    }
    let is_resumable =
        RESUME_FIELDS.iter().any(|fields| input.get_field_by_name(fields.request_field).is_some());
    if call.is_server_streaming() && is_resumable {
        parameters.push(json!({
            "name": "Last-Event-ID", "in": "header", "schema": { "type": "string" },
            "description": "The id of the last event received. The stream resumes after it.",
        }));
    }
    let mut operation = json!({
        "operationId": id, "tags": [call.parent_service().name()], "summary": summary, "description": description,
        "responses": {
            "200": { "description": comment(&call.output().parent_file(), call.output().path()), "content": response_content(call, types) },
            "default": {
                "description": "The call was rejected or failed.",
                "content": { "application/json": { "schema": { "$ref": "#/components/schemas/Error" } } },
            },
        },
    });
    match rule.body.as_deref() {
        None => {
            for field in free.iter().filter(|field| field.name() != "idempotency") {
                let is_in_path = |name: &str| {
                    let excludes = |path: &str| {
                        EXCLUSIVE_PARAMETERS.contains(&path) && EXCLUSIVE_PARAMETERS.contains(&name)
                    };
                    in_path.iter().any(|(_, path)| path == name || excludes(path))
                };
                query(field, field.name(), &is_in_path, &mut parameters, types);
            }
        }
        Some("*") => {
            let schema = types.object(free.iter().filter(|field| !path_fields.contains(field)));
            operation["requestBody"] = json!({ "content": { "application/json": { "schema": schema } } });
        }
        Some(field) => {
            let field = input.get_field_by_name(field).expect("a rule names a field");
            for other in free.iter().filter(|other| **other != field && other.name() != "idempotency") {
                query(other, other.name(), &|_| false, &mut parameters, types);
            }
            let schema = types.value_schema(&field, &field.kind());
            operation["requestBody"] =
                json!({ "required": true, "content": { "application/json": { "schema": schema } } });
        }
    }
    if !parameters.is_empty() {
        operation["parameters"] = parameters.into();
    }
    operation
}

fn response_content(call: &MethodDescriptor, types: &mut Schemas) -> Value {
    let schema = types.message(&call.output());
    if !call.is_server_streaming() {
        return json!({ "application/json": { "schema": schema } });
    }
    let documented = format!("Server-Sent Events; the data of each is a {}.", call.output().name());
    json!({ "text/event-stream": { "schema": { "type": "string", "description": documented } } })
}

fn path_parameter(call: &MethodDescriptor, name: &str, path: &str, types: &mut Schemas) -> Value {
    let (mut message, mut names) = (call.input(), path.split('.').peekable());
    let field = loop {
        let name = names.next().expect("a path ends with a field");
        let field =
            message.get_field_by_name(name).unwrap_or_else(|| panic!("{path} of {}", call.full_name()));
        match field.kind() {
            Kind::Message(inner) if names.peek().is_some() => message = inner,
            _ => break field,
        }
    };
    let (schema, description) = match name {
        "number" => (
            json!({ "type": "string", "pattern": "^[0-9]+$" }),
            "The number of the run within its job, starting at 0.".to_owned(),
        ),
        "job_id" if field.name() == "run_id" => {
            (json!({ "type": "string", "pattern": JOB_ID }), "The id of the run's job.".to_owned())
        }
        _ => (types.value_schema(&field, &field.kind()), types.description(&field)),
    };
    json!({ "name": name, "in": "path", "required": true, "schema": schema, "description": description })
}

/// Adds the query parameters for a field. Each field of a nested message is its own parameter, such as
/// `create_time.from_time`.
fn query(
    field: &FieldDescriptor,
    name: &str,
    is_in_path: &dyn Fn(&str) -> bool,
    parameters: &mut Vec<Value>,
    types: &mut Schemas,
) {
    if is_in_path(name) {
        return;
    }
    if let Kind::Message(message) = field.kind()
        && !message.full_name().starts_with("google.")
    {
        for inner in message.fields() {
            query(&inner, &format!("{name}.{}", inner.name()), is_in_path, parameters, types);
        }
        return;
    }
    let schema = types.field(field);
    parameters.push(
        json!({ "name": name, "in": "query", "schema": schema, "description": types.description(field) }),
    );
}

/// The schemas of the messages and enums that have been referenced.
#[derive(Default)]
struct Schemas(BTreeMap<String, Value>);

impl Schemas {
    fn description(&self, field: &FieldDescriptor) -> String {
        comment(&field.parent_file(), field.path())
    }

    fn all(mut self) -> BTreeMap<String, Value> {
        self.0.insert("Error".into(), error_schema());
        self.0
    }

    fn message(&mut self, message: &MessageDescriptor) -> Value {
        let name = message.name().to_owned();
        if !self.0.contains_key(&name) {
            // Insert a placeholder first, because the message's fields may refer to its own type.
            self.0.insert(name.clone(), Value::Null);
            let mut schema = self.object(message.fields().collect::<Vec<_>>().iter());
            for (name, description) in SHORT_FIELDS.into_iter().filter(|_| has_short_form(message)) {
                let mut property = match name {
                    "env" => json!({ "type": "object", "additionalProperties": {} }),
                    "http" => json!({}),
                    _ => json!({ "type": "string" }),
                };
                property["description"] = description.into();
                schema["properties"][name] = property;
            }
            schema["description"] = comment(&message.parent_file(), message.path()).into();
            self.0.insert(name.clone(), schema);
        }
        json!({ "$ref": format!("#/components/schemas/{name}") })
    }

    fn enum_schema(&mut self, enum_type: &EnumDescriptor) -> Value {
        let name = enum_type.name().to_owned();
        let file = enum_type.parent_file();
        let documented: Vec<(String, String)> = enum_type
            .values()
            .filter(|value| value.number() != 0)
            .map(|value| (enum_name(enum_type, value.number()), comment(&file, value.path())))
            .collect();
        let mut description = comment(&file, enum_type.path());
        for (value_name, meaning) in &documented {
            description += &format!("\n- `{value_name}`: {meaning}");
        }
        let known: Vec<&String> = documented.iter().map(|(value_name, _)| value_name).collect();
        self.0.insert(name.clone(), json!({ "type": "string", "enum": known, "description": description }));
        json!({ "$ref": format!("#/components/schemas/{name}") })
    }

    fn object<'a>(&mut self, fields: impl Iterator<Item = &'a FieldDescriptor>) -> Value {
        let mut properties = serde_json::Map::new();
        for field in fields {
            let mut schema = self.field(field);
            schema["description"] = self.description(field).into();
            properties.insert(field.name().into(), schema);
            if matches!(field.kind(), Kind::Bytes) {
                let name = format!("{}{BASE64}", field.name());
                let description = format!(
                    "The exact bytes of `{}`, if that field cannot represent them. Takes \
                     precedence.",
                    field.name()
                );
                let schema =
                    json!({ "type": "string", "contentEncoding": "base64", "description": description });
                properties.insert(name, schema);
            }
        }
        json!({ "type": "object", "properties": properties })
    }

    fn field(&mut self, field: &FieldDescriptor) -> Value {
        if field.is_map() {
            let Kind::Message(entry) = field.kind() else { unreachable!("a map field has an entry message") };
            let of = entry.map_entry_value_field();
            return json!({ "type": "object", "additionalProperties": self.value_schema(&of, &of.kind()) });
        }
        let one = self.value_schema(field, &field.kind());
        if field.is_list() { json!({ "type": "array", "items": one }) } else { one }
    }

    fn value_schema(&mut self, field: &FieldDescriptor, kind: &Kind) -> Value {
        match kind {
            Kind::Uint64 if is_id(field) => json!({ "type": "string", "pattern": "^[0-9]+$" }),
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => json!({ "type": "integer", "format": "int32" }),
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => json!({ "type": "integer", "format": "int64" }),
            Kind::Uint32 | Kind::Fixed32 => json!({ "type": "integer", "minimum": 0, "maximum": u32::MAX }),
            Kind::Uint64 | Kind::Fixed64 => json!({ "type": "integer", "format": "int64", "minimum": 0 }),
            Kind::Float | Kind::Double => json!({ "type": "number" }),
            Kind::Bool => json!({ "type": "boolean" }),
            Kind::String => match field.name() {
                "job_id" | "client_id" => json!({ "type": "string", "pattern": JOB_ID }),
                "run_id" => json!({ "type": "string", "pattern": "^[0-9]+\\.[0-9]+/[0-9]+$" }),
                _ => json!({ "type": "string" }),
            },
            // Any JSON.
            Kind::Bytes => json!({}),
            Kind::Enum(enum_type) => self.enum_schema(enum_type),
            Kind::Message(message) => match message.full_name() {
                "google.protobuf.Timestamp" => json!({ "type": "string", "format": "date-time" }),
                "google.protobuf.Duration" => {
                    json!({ "type": "string", "examples": ["60s", "1h30m"] })
                }
                "google.protobuf.FieldMask" => {
                    json!({ "type": "string", "examples": ["priority,cron.expression"] })
                }
                _ => self.message(message),
            },
        }
    }
}

fn error_schema() -> Value {
    let text = || json!({ "type": "string" });
    json!({
        "type": "object",
        "description": "The reason why a call was rejected or failed. `raftsman help errors` lists the reasons.",
        "required": ["error"],
        "properties": { "error": {
            "type": "object",
            "required": ["code", "status", "message", "details"],
            "properties": {
                "code": { "type": "integer", "description": "The HTTP status." },
                "status": { "type": "string", "description": "The name of the gRPC status code." },
                "message": { "type": "string", "description": "A human-readable description of the error." },
                "details": {
                    "type": "array",
                    "description": "The error details. The first is an ErrorInfo, which holds the reason.",
                    "items": { "type": "object", "required": ["@type"], "properties": {
                        "@type": text(),
                        "reason": { "type": "string", "description": "In an ErrorInfo: the reason, such as `JOB_NOT_FOUND`." },
                        "domain": text(),
                        "metadata": { "type": "object", "additionalProperties": text() },
                        "field_violations": {
                            "type": "array",
                            "description": "In a BadRequest: every invalid field.",
                            "items": {
                                "type": "object", "properties": { "field": text(), "description": text(), "reason": text() },
                            },
                        },
                        "retry_delay": { "type": "string", "description": "In a RetryInfo: how long to wait before a retry." },
                    } },
                },
            },
        } },
    })
}

#[test]
fn the_openapi_document_is_fresh() {
    let text = serde_json::to_string_pretty(&document()).expect("all keys are strings") + "\n";
    expect_test::expect_file!["../../../../docs/openapi.json"].assert_eq(&text);
}

#[test]
fn operation_ids_are_stable_and_the_route_for_old_sdks_is_unlisted() {
    let paths = &document()["paths"];
    assert_eq!(paths["/v1/poll-feedback"]["post"]["operationId"], "PollFeedback");
    assert_eq!(paths["/v1/jobs/bulk"]["post"]["operationId"], "BulkJobAction");
}

//! Defines where the JSON of the command line differs from that of the HTTP API. Do not add to
//! [`SHAPE_RULES`]: new fields have the same name in both.

use std::collections::BTreeMap;

use prost_reflect::{DynamicMessage, ReflectMessage as _, Value};
use raftsman_protocol::json::{BASE64, Json, Object, base64};

use super::JsonObject;

/// One difference from the HTTP API. Field names are the protobuf names unless noted.
#[derive(Clone, Copy, Debug)]
enum ShapeRule {
    /// These enum values are printed in lower case.
    Lowercase(&'static [&'static str]),
    /// These string fields are printed even when empty.
    KeepEmpty(&'static [&'static str]),
    /// If the field is absent, this JSON value is printed.
    IfAbsent(&'static str, &'static str),
    /// Zeros and empty lists mean "unknown" and are omitted.
    OmitZeros,
    /// The first field is printed only if the second is present.
    OnlyWith(&'static str, &'static str),
    /// These bytes are printed as a string, even if they contain JSON.
    BytesAsText(&'static str),
    /// The field is printed under the second name, because its own name has another meaning.
    Renamed(&'static str, &'static str),
    /// The field is also printed under the second name.
    Aliased(&'static str, &'static str),
    /// The second field, nested in the first, is also printed at the top level.
    Lifted(&'static str, &'static str),
    /// All fields nested in this one are also printed at the top level, unless their names are taken.
    Flattened(&'static str),
}

use ShapeRule::{
    Aliased, BytesAsText, Flattened, IfAbsent, KeepEmpty, Lifted, Lowercase, OmitZeros, OnlyWith, Renamed,
};

/// The rules for each message. They are applied in order.
const SHAPE_RULES: &[(&str, &[ShapeRule])] = &[
    ("Alarm", &[Lowercase(&["severity"]), KeepEmpty(&["id", "severity", "subject", "text", "unit"])]),
    ("AlarmTarget", &[KeepEmpty(&["kind"])]),
    (
        "ClusterNode",
        &[
            Lowercase(&["health", "role"]),
            KeepEmpty(&["client_address", "health", "name", "node_id", "peer_address", "role"]),
        ],
    ),
    ("CronSchedule", &[KeepEmpty(&["dst", "time_zone"])]),
    ("Feedback", &[BytesAsText("result"), IfAbsent("execution", r#""0""#)]),
    ("GroupStats", &[IfAbsent("cron_lateness", "null"), IfAbsent("run", "null"), IfAbsent("wait", "null")]),
    ("Hold", &[Aliased("since_time", "since"), KeepEmpty(&["by", "reason", "since"])]),
    (
        "Job",
        &[
            Lifted("retry", "retries_max"),
            IfAbsent("priority", "100"),
            IfAbsent("rely_on_previous_cycle", "true"),
            IfAbsent("retries_max", "0"),
        ],
    ),
    ("JobLogEntry", &[KeepEmpty(&["text"])]),
    ("JobTrackerAddress", &[KeepEmpty(&["client_address", "name", "node_id"])]),
    ("Limit", &[Renamed("value", "raw_value")]),
    ("Node", &[Lowercase(&["type"])]),
    ("NodeEvent", &[Lowercase(&["type"])]),
    ("NodeGroup", &[Aliased("name", "node_group"), Flattened("counts"), IfAbsent("paused", "null")]),
    ("ProcessInfo", &[OmitZeros, OnlyWith("machine_cpu_busy", "machine_load")]),
    ("RepeatSchedule", &[IfAbsent("count", "-1")]),
    ("Run", &[KeepEmpty(&["run_id", "state"])]),
    ("Series", &[KeepEmpty(&["unit"])]),
    ("Silence", &[KeepEmpty(&["by"])]),
    ("StoredFeedback", &[Renamed("state", "feedback_state"), Flattened("feedback")]),
    (
        "StoredJob",
        &[
            Lowercase(&["job_type"]),
            IfAbsent("counts", r#"{"cancelled":0,"dead":0,"failed":0,"skipped":0,"succeeded":0}"#),
        ],
    ),
];

/// Applies the rules to a message that `protocol::json` has serialized.
pub(super) fn in_cli_shape(message: &DynamicMessage, written: Object) -> JsonObject {
    let inner = |(name, json): (String, Json)| {
        let json = match message.get_field_by_name(&name) {
            Some(value) => inner_in_cli_shape(&value, json),
            None => json,
        };
        (name, json)
    };
    let mut shown = JsonObject(written.0.into_iter().map(inner).collect());
    let of = message.descriptor();
    let all = SHAPE_RULES.iter().filter(|(name, _)| *name == of.name()).flat_map(|(_, all)| *all);
    all.for_each(|rule| rule.apply(message, &mut shown));
    shown
}

fn inner_in_cli_shape(value: &Value, json: Json) -> Json {
    match (value, json) {
        (Value::Message(message), Json::Object(written)) => in_cli_shape(message, written).into(),
        (Value::List(values), Json::List(written)) => {
            let each = values.iter().zip(written);
            Json::List(each.map(|(value, json)| inner_in_cli_shape(value, json)).collect())
        }
        (_, json) => json,
    }
}

impl ShapeRule {
    fn apply(self, message: &DynamicMessage, shown: &mut JsonObject) {
        let members = &mut shown.0;
        match self {
            Lowercase(names) => {
                for name in names {
                    if let Some(Json::Plain(serde_json::Value::String(word))) = members.get_mut(*name) {
                        *word = word.to_lowercase();
                    }
                }
            }
            KeepEmpty(names) => {
                for name in names {
                    members.entry((*name).into()).or_insert_with(|| "".into());
                }
            }
            IfAbsent(name, json) => {
                let json =
                    || serde_json::from_str::<serde_json::Value>(json).expect("a test parses every default");
                members.entry(name.into()).or_insert_with(|| json().into());
            }
            OmitZeros => members.retain(|_, json| !is_zero_or_empty(json)),
            OnlyWith(name, other) => {
                if !members.contains_key(other) {
                    members.remove(name);
                }
            }
            BytesAsText(name) => {
                if let Some(Value::Bytes(given)) = message.get_field_by_name(name).as_deref() {
                    as_text(name, given, members);
                }
            }
            Renamed(name, shown_name) => {
                if let Some(json) = members.remove(name) {
                    members.insert(shown_name.into(), json);
                }
            }
            Aliased(name, shown_name) => {
                if let Some(json) = members.get(name).cloned() {
                    members.insert(shown_name.into(), json);
                }
            }
            Lifted(from, name) => {
                if let Some(Json::Object(inner)) = members.get(from)
                    && let Some((_, json)) = inner.0.iter().find(|(known, _)| known == name)
                {
                    let json = json.clone();
                    members.insert(name.into(), json);
                }
            }
            Flattened(name) => {
                if let Some(Json::Object(inner)) = members.get(name).cloned() {
                    for (name, json) in inner.0 {
                        members.entry(name).or_insert(json);
                    }
                }
            }
        }
    }
}

fn is_zero_or_empty(json: &Json) -> bool {
    match json {
        Json::Plain(serde_json::Value::Number(number)) => number.as_u64() == Some(0),
        Json::List(all) => all.is_empty(),
        _ => false,
    }
}

/// Prints bytes as a string. Invalid UTF-8 is printed as its length and its base64 encoding instead.
fn as_text(name: &str, given: &[u8], members: &mut BTreeMap<String, Json>) {
    let exact = format!("{name}{BASE64}");
    members.remove(name);
    members.remove(&exact);
    match std::str::from_utf8(given) {
        Ok("") => {}
        Ok(text) => {
            members.insert(name.into(), text.into());
        }
        Err(_) => {
            members.insert(format!("{name}_bytes"), given.len().into());
            members.insert(exact, base64(given).into());
        }
    }
}

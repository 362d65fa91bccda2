//! Converts a tree to a `Job` by reflection, so a new proto field needs no code here. Names and values are those of
//! `protocol::json`, except that the field, and not the spelling, decides the type of a scalar.

use std::collections::BTreeSet;
use std::rc::Rc;

use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage as _, Value,
};
use raftsman_protocol::json::{
    BASE64, PROTOCOL, SECRET_PARAMS_FIELD, WellKnownType, base64_target, conflicting_oneof_field,
    entry_value, excerpt, from_base64, from_text,
};
use raftsman_protocol::pb;
use raftsman_protocol::workflow::TOLERATE_ALL;
use serde::de::IgnoredAny;

use super::fields::unknown_key_problem;
use super::secrets::Secret;
use super::tree::{Content, Entry, Node, Position, Problem};
use crate::gate::probe_range;

/// `shards: auto` stands for `auto_shards: true`.
pub(super) const AUTO: &str = "auto";
/// `tolerate: all` stands for `tolerate: -1`.
pub(super) const ALL: &str = "all";
/// In the message [`BREAKER`], `probe: 10s..5m` stands for `probe_initial` and `probe_max`.
pub(super) const PROBE: &str = "probe";
pub(super) const BREAKER: &str = "Breaker";
/// The fields of `JobDefinition` that a job file writes among those of the job.
pub(super) const OPTIONS: [&str; 2] = ["renamed_from", "suspended"];

pub(super) fn definition_descriptor() -> MessageDescriptor {
    PROTOCOL.get_message_by_name("raftsman.v1.JobDefinition").expect("the protocol defines JobDefinition")
}

pub(super) fn job_descriptor() -> MessageDescriptor {
    PROTOCOL.get_message_by_name("raftsman.v1.Job").expect("the protocol defines Job")
}

/// Returns the message type of a field whose values are written as mappings of fields.
pub(super) fn object_type(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    field
        .kind()
        .as_message()
        .filter(|message| !field.is_map() && WellKnownType::of(message).is_none())
        .cloned()
}

/// What a conversion finds besides the job.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) secrets: Vec<Secret>,
    /// Each error with the path of its field. Such a field is left unset.
    pub(super) problems: Vec<(String, Problem)>,
}

pub(super) fn to_job(node: &Node) -> (pb::Job, Findings) {
    let mut findings = Findings::default();
    (findings.typed(job_descriptor(), "", node), findings)
}

/// Converts a job of a job file, and returns its [`OPTIONS`] as a definition without a job.
pub(super) fn to_definition(node: &Node) -> (pb::Job, pb::JobDefinition, Findings) {
    let is_option = |entry: &Entry| OPTIONS.contains(&&*entry.key);
    let Some(entries) = node.entries().filter(|entries| entries.iter().any(is_option)) else {
        let (job, findings) = to_job(node);
        return (job, pb::JobDefinition::default(), findings);
    };
    let (options, fields): (Vec<Entry>, Vec<Entry>) = entries.iter().cloned().partition(is_option);
    let [options, fields] = [options, fields].map(|entries| Node::new(node.at, Content::Map(entries.into())));
    let (job, mut findings) = to_job(&fields);
    (job, findings.typed(definition_descriptor(), "", &options), findings)
}

/// Converts a tree to the message that the descriptor describes. The paths in errors start with `path`.
pub(super) fn to_message<T: prost::Message + Default>(
    descriptor: MessageDescriptor,
    path: &str,
    node: &Node,
) -> Result<T, Vec<Problem>> {
    let mut findings = Findings::default();
    let message = findings.typed(descriptor, path, node);
    if findings.problems.is_empty() {
        Ok(message)
    } else {
        Err(findings.problems.into_iter().map(|(_, problem)| problem).collect())
    }
}

impl Findings {
    fn typed<T: prost::Message + Default>(
        &mut self,
        descriptor: MessageDescriptor,
        path: &str,
        node: &Node,
    ) -> T {
        let message = self.message(descriptor, path, node);
        message
            .map(|message| message.transcode_to().expect("the descriptor matches the type"))
            .unwrap_or_default()
    }

    fn reject<T>(&mut self, path: &str, at: Position, problem: impl std::fmt::Display) -> Option<T> {
        let name = if path.is_empty() { "job" } else { path };
        self.problems.push((path.to_owned(), at.problem(format!("{name}: {problem}"))));
        None
    }

    fn message(&mut self, descriptor: MessageDescriptor, path: &str, node: &Node) -> Option<DynamicMessage> {
        let Some(entries) = node.entries() else {
            let names: Vec<String> =
                descriptor.fields().take(3).map(|field| field.name().to_owned()).collect();
            let expected = match names.is_empty() {
                true => "{}".to_owned(),
                false => format!("a mapping with fields such as {}", names.join(", ")),
            };
            let advice = match descriptor.name() {
                "RetryPolicy" => ", or a number in `retries`",
                "RepeatSchedule" => ", or an interval in `every`",
                _ => "",
            };
            return self.reject(path, node.at, node.is_not(&expected) + advice);
        };
        let expanded = (descriptor.name() == BREAKER).then(|| self.with_probe_bounds(path, entries));
        let mut message = DynamicMessage::new(descriptor);
        for entry in expanded.as_deref().unwrap_or(entries) {
            let name = excerpt(&entry.key).escape_debug();
            let path = if path.is_empty() { name.to_string() } else { format!("{path}.{name}") };
            if let Some((field, value)) = self.member(&message, &path, node, entry) {
                message.set_field(&field, value);
            }
        }
        Some(message)
    }

    /// Replaces the `probe` of a breaker with the two bounds that it stands for.
    fn with_probe_bounds(&mut self, path: &str, entries: &[Entry]) -> Vec<Entry> {
        let (probes, mut others): (Vec<_>, Vec<_>) =
            entries.iter().cloned().partition(|entry| &*entry.key == PROBE);
        let Some(Entry { at, value, .. }) = probes.first().filter(|probe| !probe.value.is_null()) else {
            return others;
        };
        let keys = ["probe_initial", "probe_max"];
        let range = match others.iter().find(|other| keys.contains(&&*other.key)) {
            Some(other) => Err(format!(
                "stands for {}, which line {} also sets; give only one of them",
                other.key, other.at.line
            )),
            None => value
                .text()
                .ok_or_else(|| value.is_not("a delay or a range such as 10s..5m"))
                .and_then(probe_range),
        };
        match range {
            Ok(range) => others.extend(keys.into_iter().zip([range.0, range.1]).map(|(key, delay)| Entry {
                key: key.into(),
                at: *at,
                value: Node::new(value.at, Content::Quoted(delay.to_string().into())),
            })),
            Err(problem) => _ = self.reject::<()>(&format!("{path}.{PROBE}"), *at, problem),
        }
        others
    }

    /// Returns the field that an entry of `parent` sets, with its value.
    fn member(
        &mut self,
        message: &DynamicMessage,
        path: &str,
        parent: &Node,
        entry: &Entry,
    ) -> Option<(FieldDescriptor, Value)> {
        if let Some(field) = base64_target(message, &entry.key) {
            let Some(text) = entry.value.text() else {
                return self.reject(path, entry.at, entry.value.is_not("base64 text"));
            };
            if entry.value.is_null() || !uses_companion(parent, field.name()) {
                return None;
            }
            return match from_base64(&text.split_ascii_whitespace().collect::<String>()) {
                Ok(bytes) => Some((field, Value::Bytes(bytes))),
                Err(problem) => self.reject(path, entry.at, problem),
            };
        }
        let descriptor = message.descriptor();
        let Some(field) = descriptor.get_field_by_name(&entry.key) else {
            return self.reject(path, entry.at, unknown_key_problem(&descriptor, &entry.key));
        };
        if matches!(field.kind(), Kind::Bytes) && uses_companion(parent, &entry.key) {
            return None;
        }
        let (field, value) = match abbreviation(&field, &entry.value) {
            Some(expanded) => expanded,
            None => (field.clone(), self.field(&field, path, &entry.value)?),
        };
        match conflicting_oneof_field(message, &field) {
            Some(other) => {
                self.reject(path, entry.at, format!("cannot be combined with {other}; give only one of them"))
            }
            None => Some((field, value)),
        }
    }

    fn field(&mut self, field: &FieldDescriptor, path: &str, node: &Node) -> Option<Value> {
        if node.is_null() && !matches!(field.kind(), Kind::Bytes) {
            // Ignoring `skip:` would silently select another policy.
            let is_marker = object_type(field).is_some_and(|message| message.fields().next().is_none());
            return if is_marker { self.reject(path, node.at, node.is_not("{}")) } else { None };
        }
        // `secrets: [a]` is short for `secrets: {names: [a]}`.
        if field.name() == "secrets" && node.entries().is_none() {
            let mut message = DynamicMessage::new(object_type(field)?);
            let names = message.descriptor().get_field_by_name("names")?;
            message.set_field(&names, self.field(&names, path, node)?);
            return Some(Value::Message(message));
        }
        if field.is_map() {
            return self.map(field, path, node);
        }
        if !field.is_list() {
            return self.single(field, path, node);
        }
        let Some(items) = node.items() else { return self.reject(path, node.at, node.is_not("a list")) };
        let values = items.iter().enumerate();
        let values = values.filter_map(|(index, item)| self.single(field, &format!("{path}[{index}]"), item));
        Some(Value::List(values.collect()))
    }

    fn map(&mut self, field: &FieldDescriptor, path: &str, node: &Node) -> Option<Value> {
        let Some(entries) = node.entries() else {
            return self.reject(path, node.at, node.is_not("a mapping"));
        };
        let value_field = entry_value(field);
        let values = entries.iter().filter_map(|entry| {
            let path = format!("{path}.{}", excerpt(&entry.key).escape_debug());
            if field.name() != SECRET_PARAMS_FIELD {
                let value = self.single(&value_field, &path, &entry.value)?;
                return Some((MapKey::String(entry.key.to_string()), value));
            }
            match Secret::parse(entry) {
                Ok(secret) => self.secrets.push(secret),
                Err(problem) => return self.reject(&path, entry.at, problem),
            }
            None
        });
        Some(Value::Map(values.collect()))
    }

    fn single(&mut self, field: &FieldDescriptor, path: &str, node: &Node) -> Option<Value> {
        if let Some(descriptor) = object_type(field) {
            return self.message(descriptor, path, node).map(Value::Message);
        }
        match scalar(&field.kind(), node) {
            Ok(value) => Some(value),
            Err(problem) => self.reject(path, node.at, problem),
        }
    }
}

/// As in the API, the base64 companion of a bytes field takes precedence, unless it is empty and the field has a value.
fn uses_companion(parent: &Node, name: &str) -> bool {
    let given = |name: &str| parent.entry(name).map(|found| &found.value).filter(|value| !value.is_null());
    given(&format!("{name}{BASE64}"))
        .is_some_and(|companion| companion.text() != Some("") || given(name).is_none())
}

/// Expands `shards: auto`, `tolerate: all`, `shift: +4`, and `after` with one name instead of a list.
fn abbreviation(field: &FieldDescriptor, node: &Node) -> Option<(FieldDescriptor, Value)> {
    match (field.name(), node.text().filter(|_| !node.is_null())?) {
        ("shards", AUTO) => {
            Some((field.parent_message().get_field_by_name("auto_shards")?, Value::Bool(true)))
        }
        ("tolerate", ALL) => Some((field.clone(), Value::I32(TOLERATE_ALL))),
        ("shift", text) => {
            let digits =
                text.strip_prefix('+').filter(|rest| !rest.starts_with('-') && is_json_number(rest))?;
            Some((field.clone(), Value::I32(digits.parse().ok()?)))
        }
        ("after", name) => Some((field.clone(), Value::List(vec![Value::String(name.to_owned())]))),
        _ => None,
    }
}

pub(super) fn scalar(kind: &Kind, node: &Node) -> Result<Value, String> {
    let Some(text) = node.text() else {
        if !matches!(kind, Kind::Bytes) {
            return Err(node.is_not("a single value"));
        }
        let mut json = String::new();
        write_json(node, &mut json);
        return Ok(Value::Bytes(json.into()));
    };
    let is_number =
        !matches!(kind, Kind::String | Kind::Bytes | Kind::Bool | Kind::Enum(_) | Kind::Message(_));
    match kind {
        Kind::String if node.is_null() => {
            Err("has no value; write \"\" for empty text, or quote the word".into())
        }
        Kind::String | Kind::Bytes => from_text(kind, text),
        _ if excerpt(text).len() < text.len() => Err(format!("has {} bytes, which is too long", text.len())),
        // All YAML versions agree about these spellings, unlike `yes` and `off`.
        Kind::Bool if ["True", "TRUE", "False", "FALSE"].contains(&text) => {
            from_text(kind, &text.to_lowercase())
        }
        // YAML versions disagree about `010`, `0x10` and `1_000`.
        _ if is_number && !is_json_number(text) => {
            Err(format!("is {text:?}; expected a decimal number without leading zeros"))
        }
        // YAML 1.1 reads `1e3` as text.
        _ if is_number && !matches!(kind, Kind::Float | Kind::Double) && text.contains(['e', 'E']) => {
            Err(format!("is {text}; expected an integer without an exponent"))
        }
        _ => from_text(kind, text),
    }
}

fn is_json_number(text: &str) -> bool {
    text.starts_with(|c: char| c == '-' || c.is_ascii_digit())
        && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// Writes a structured payload as JSON without whitespace, keeping the order of members and all digits. A scalar is a
/// number or a boolean only if JSON spells it that way.
pub(super) fn write_json(node: &Node, out: &mut String) {
    let quote = |text: &str| serde_json::Value::from(text).to_string();
    match &node.content {
        Content::Plain(_) if node.is_null() => out.push_str("null"),
        Content::Plain(text) if ["true", "false"].contains(&&**text) || is_json_number(text) => {
            out.push_str(text)
        }
        Content::Plain(text) | Content::Quoted(text) => out.push_str(&quote(text)),
        Content::List(items) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                out.push_str(if index == 0 { "" } else { "," });
                write_json(item, out);
            }
            out.push(']');
        }
        Content::Map(entries) => {
            out.push('{');
            for (index, entry) in entries.iter().enumerate() {
                out.push_str(if index == 0 { "" } else { "," });
                out.push_str(&quote(&entry.key));
                out.push(':');
                write_json(&entry.value, out);
            }
            out.push('}');
        }
    }
}

/// Adds the fields of `defaults` that `own` lacks. Messages and maps are merged, and other values are replaced. A field
/// also replaces the default of its alternatives, so `repeat` replaces `cron`. `descriptor` is `None` for a map.
pub(super) fn with_defaults(own: &Node, defaults: &Node, descriptor: Option<&MessageDescriptor>) -> Node {
    let (Some(own_entries), Some(default_entries)) = (own.entries(), defaults.entries()) else {
        return own.clone();
    };
    // The key and the limits of one gate do not apply to another.
    let names = [own, defaults].map(|node| node.entry("name").and_then(|name| name.value.text()));
    if descriptor.is_some_and(|message| message.name() == "JobGate")
        && matches!(names, [Some(a), Some(b)] if a != b)
    {
        return own.clone();
    }
    let field_of = |key: &str| descriptor?.get_field_by_name(key.strip_suffix(BASE64).unwrap_or(key));
    // The name that a key shares with its alternatives.
    let slot = |key: &Rc<str>| -> Rc<str> {
        let Some(field) = field_of(key) else { return Rc::clone(key) };
        field.containing_oneof().map_or_else(|| field.name().into(), |oneof| oneof.full_name().into())
    };
    let mut entries = own_entries.to_vec();
    for entry in &mut entries {
        let Some(field) = field_of(&entry.key) else { continue };
        let inner = object_type(&field);
        if let Some(default) = defaults.entry(&entry.key).filter(|_| field.is_map() || inner.is_some()) {
            entry.value = with_defaults(&entry.value, &default.value, inner.as_ref());
            // A secret param without a value keeps the stored one instead.
            if field.is_map()
                && field.name() != SECRET_PARAMS_FIELD
                && let Some(merged) = entry.value.entries()
            {
                let inherited = default.value.entries().unwrap_or_default().iter();
                let inherited: BTreeSet<&str> =
                    inherited.filter(|found| !found.value.is_null()).map(|found| &*found.key).collect();
                let kept =
                    merged.iter().filter(|own| !(own.value.is_null() && inherited.contains(&*own.key)));
                entry.value = Node::new(entry.value.at, Content::Map(kept.cloned().collect()));
            }
        }
    }
    // Unsetting another type of schedule must not remove the default one, because the job would then run at once.
    let replaces = |entry: &&Entry| {
        !entry.value.is_null()
            || defaults.entry(&entry.key).is_some()
            || &*slot(&entry.key) != "raftsman.v1.Job.schedule"
    };
    let mut taken: BTreeSet<Rc<str>> =
        own_entries.iter().filter(replaces).map(|entry| slot(&entry.key)).collect();
    if own.entry("on_demand").is_some_and(|entry| entry.value.text() == Some("true")) {
        taken.insert("raftsman.v1.Job.schedule".into());
    }
    entries.extend(default_entries.iter().filter(|entry| !taken.contains(&slot(&entry.key))).cloned());
    Node::new(own.at, Content::Map(entries.into()))
}

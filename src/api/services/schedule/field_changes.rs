//! Lists the fields in which two specifications of a job differ. The fields come from the descriptor of the
//! `Job` message, so a new field needs no code here. Secret values never appear.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost_reflect::DynamicMessage;

use crate::domain::JobSpec;
use crate::protocol::json::{self, Json, PROTOCOL};
use crate::protocol::{pb, truncate_utf8};

/// The length to which paths and values are truncated.
const TEXT_BYTES_MAX: usize = 1024;
/// How much of the text before the first difference is shown if a value has to be truncated.
const CONTEXT_BYTES_MAX: usize = 256;
const SECRET: &str = "(secret)";

/// Returns the changes, ordered by path. `changed_secrets` names the secret params whose values differ.
pub(super) fn field_changes(
    before: &JobSpec,
    after: &JobSpec,
    changed_secrets: &[String],
) -> Vec<pb::FieldChange> {
    let (old, new) = (values(before), values(after));
    let paths: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let text = |values: &BTreeMap<String, String>, path: &str| values.get(path).cloned().unwrap_or_default();
    let differing = paths.into_iter().filter(|path| old.get(*path) != new.get(*path));
    let mut changes: Vec<_> =
        differing.map(|path| change(path.clone(), text(&old, path), text(&new, path))).collect();
    if before.payload != after.payload {
        changes.push(change("payload".into(), payload_text(&before.payload), payload_text(&after.payload)));
    }
    changes
        .extend(changed_secrets.iter().map(|name| change(secret_path(name), SECRET.into(), SECRET.into())));
    changes.sort_by(|one, other| one.field.cmp(&other.field));
    changes
}

/// Returns the names of the secret params that both specifications have, with different values.
pub(super) fn changed_secrets(before: &JobSpec, after: &JobSpec) -> Vec<String> {
    let new = after.secret_params.reveal();
    let old = before.secret_params.reveal().iter();
    old.filter(|(name, value)| new.get(*name).is_some_and(|new| new != *value))
        .map(|(name, _)| name.clone())
        .collect()
}

fn change(field: String, before: String, after: String) -> pb::FieldChange {
    let start = first_shown_byte(&before, &after);
    let [before, after] =
        [before, after].map(|text| if start == 0 { text } else { format!("…{}", &text[start..]) });
    let [field, before, after] = [field, before, after].map(|text| truncate_utf8(text, TEXT_BYTES_MAX));
    pb::FieldChange { field, before, after }
}

/// Returns how much of their common start two values must lose, so that truncation does not hide the difference.
fn first_shown_byte(before: &str, after: &str) -> usize {
    if before.len().max(after.len()) <= TEXT_BYTES_MAX {
        return 0;
    }
    let common = before.bytes().zip(after.bytes()).take_while(|(old, new)| old == new).count();
    (common.saturating_sub(CONTEXT_BYTES_MAX)..common).find(|at| before.is_char_boundary(*at)).unwrap_or(0)
}

fn secret_path(name: &str) -> String {
    format!("secret_params.{name}")
}

fn payload_text(payload: &[u8]) -> String {
    match std::str::from_utf8(payload) {
        Ok(text) => text.to_owned(),
        Err(_) => format!("({} bytes of binary data)", payload.len()),
    }
}

/// Returns the text of each field that is set, by path. It omits the payload, which is compared as bytes, and
/// the fields that describe a submit rather than the job.
fn values(spec: &JobSpec) -> BTreeMap<String, String> {
    let mut job =
        pb::Job { payload: Bytes::new(), on_conflict: 0, trace: None, ..pb::Job::from(spec.clone()) };
    // Spell out the defaults, so that changing one setting of the policy does not report the others.
    let (policy, notify) = (spec.extension.notify, job.notify.get_or_insert_default());
    notify.on_failure = Some(policy.on_failure);
    notify.on_recovery = Some(policy.on_recovery);
    notify.failures_in_a_row = i32::try_from(policy.failures_in_a_row).ok();
    let descriptor = PROTOCOL.get_message_by_name("raftsman.v1.Job").expect("Job is in the protos");
    let mut message = DynamicMessage::new(descriptor.clone());
    message.transcode_from(&job).expect("the descriptor matches the type");
    let mut values = BTreeMap::new();
    for (name, value) in json::write(&message).0 {
        // This skips empty maps and lists, which JSON includes.
        let is_collection =
            descriptor.get_field_by_name(&name).is_some_and(|field| field.is_map() || field.is_list());
        if !is_collection || message.has_field_by_name(&name) {
            flatten(name, value, &mut values);
        }
    }
    // Empty text stands for an unset field, but a param can be set and empty.
    let empty_params = spec.params.iter().filter(|(_, value)| value.is_empty());
    values.extend(empty_params.map(|(name, _)| (format!("params.{name}"), "(empty)".to_owned())));
    values.extend(spec.secret_params.reveal().keys().map(|name| (secret_path(name), SECRET.to_owned())));
    values
}

fn flatten(path: String, value: Json, values: &mut BTreeMap<String, String>) {
    match value {
        Json::Object(members) if !members.0.is_empty() => {
            for (name, member) in members.0 {
                flatten(format!("{path}.{name}"), member, values);
            }
        }
        Json::Plain(serde_json::Value::String(text)) => {
            values.insert(path, text);
        }
        other => {
            values.insert(path, other.to_string());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{Kind, NodeGroup, SecretParams, TaskId};

    #[test]
    fn changes_name_nested_fields_and_hide_secret_values() {
        let secrets = |pairs: [(&str, &str); 2]| {
            SecretParams::new(
                pairs.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            )
        };
        let names = (NodeGroup::new("trade").unwrap(), TaskId::new("t1").unwrap(), Kind::new("k").unwrap());
        let before = JobSpec {
            payload: Bytes::from_static(b"echo hi"),
            secret_params: secrets([("gone", "hunter1"), ("key", "hunter2")]),
            ..JobSpec::new(names.0, names.1, names.2)
        };
        let mut after = JobSpec {
            payload: Bytes::from_static(&[0xff, 0]),
            params: [("region".to_owned(), "eu".to_owned())].into(),
            secret_params: secrets([("key", "hunter3"), ("new", "hunter4")]),
            ..before.clone()
        };
        after.extension.notify.on_recovery = false;
        let changes = field_changes(&before, &after, &changed_secrets(&before, &after));
        let lines: Vec<String> = changes
            .iter()
            .map(|change| format!("{}: {:?} -> {:?}", change.field, change.before, change.after))
            .collect();
        expect_test::expect![[r#"
            notify.on_recovery: "true" -> "false"
            params.region: "" -> "eu"
            payload: "echo hi" -> "(2 bytes of binary data)"
            secret_params.gone: "(secret)" -> ""
            secret_params.key: "(secret)" -> "(secret)"
            secret_params.new: "" -> "(secret)""#]]
        .assert_eq(&lines.join("\n"));
        assert!(field_changes(&after, &after, &[]).is_empty());
    }

    #[test]
    fn long_values_are_shown_from_just_before_their_first_difference() {
        let start = "€".repeat(1000);
        let shown = change("payload".into(), format!("{start}é{start}"), format!("{start}è{start}"));
        assert!(shown.before.starts_with("…€") && shown.before.contains('é'), "{shown:?}");
        assert!(shown.after.contains('è') && shown.after.len() <= TEXT_BYTES_MAX, "{shown:?}");
        let short = "€".repeat(300);
        assert_eq!(change("payload".into(), short.clone(), format!("{short}!")).before, short);
    }
}

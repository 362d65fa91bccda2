//! Lists the fields in which two specifications of a job differ. The fields come from the descriptor of the
//! `Job` message, so a new field needs no code here. Secret values never appear.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost_reflect::DynamicMessage;
use raftsman_domain::http_request::{HTTP_KIND, HttpRequest};
use raftsman_domain::shell_command::{EnvValue, RecoveredScript, ScriptForm, recover_script};
use raftsman_domain::{JobSpec, Workflow};
use raftsman_protocol::json::{self, Json, PROTOCOL};
use raftsman_protocol::{pb, truncate_utf8};
use serde_json::value::RawValue;

/// The length to which paths and values are truncated.
const TEXT_BYTES_MAX: usize = 1024;
/// How much of the text before the first difference is shown if a value has to be truncated.
const CONTEXT_BYTES_MAX: usize = 256;
/// The number of changes in steps that are listed. Replacing all steps would otherwise give thousands.
const STEP_CHANGES_MAX: usize = 100;
const SECRET: &str = "(secret)";
/// Empty text stands for an unset field, but a param, a label and a step's payload can be set and empty.
const EMPTY: &str = "(empty)";

/// Returns the changes, ordered by path. `changed_secrets` names the secret params whose values differ. If either job has
/// `secret_payload`, the changes say only which payloads differ.
pub(super) fn field_changes(
    before: &JobSpec,
    after: &JobSpec,
    changed_secrets: &[String],
) -> Vec<pb::FieldChange> {
    let is_secret = before.extension.secret_payload || after.extension.secret_payload;
    let payloads = if is_secret { Payloads::Withheld } else { Payloads::Shown };
    changes_with(payloads, [before, after], changed_secrets)
}

/// Whether changes may quote payloads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Payloads {
    Shown,
    Withheld,
}

/// Like [`field_changes`], for a caller that knows whether the payloads are secret.
pub(super) fn changes_with(
    payloads: Payloads,
    [before, after]: [&JobSpec; 2],
    changed_secrets: &[String],
) -> Vec<pb::FieldChange> {
    let mut changes = differences(&values(before), &values(after));
    if before.extension.workflow != after.extension.workflow {
        changes.extend(step_changes(payloads, [before, after].map(|job| job.extension.workflow.as_deref())));
    }
    if before.payload != after.payload && payloads == Payloads::Withheld {
        changes.push(secret_change("payload", [before, after].map(|job| !job.payload.is_empty())));
    } else if before.payload != after.payload {
        let (old, new) = (payload_text(&before.payload), payload_text(&after.payload));
        let are_requests = before.kind.is_http() && after.kind.is_http();
        let of_request = if are_requests { request_changes("", &old, &new) } else { None };
        changes.extend(of_request.unwrap_or_else(|| payload_changes("", old, new)));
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

fn differences(old: &BTreeMap<String, String>, new: &BTreeMap<String, String>) -> Vec<pb::FieldChange> {
    let paths: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let text = |values: &BTreeMap<String, String>, path: &str| values.get(path).cloned().unwrap_or_default();
    let differing = paths.into_iter().filter(|path| old.get(*path) != new.get(*path));
    let changes = |path: &String| match path.strip_suffix("payload").filter(|step| step.ends_with("].")) {
        Some(step) => {
            let (before, after) = (text(old, path), text(new, path));
            let are_requests =
                [old, new].into_iter().all(|values| text(values, &format!("{step}kind")) == HTTP_KIND);
            let of_request = if are_requests { request_changes(step, &before, &after) } else { None };
            of_request.unwrap_or_else(|| payload_changes(step, before, after))
        }
        None => vec![change(path.clone(), text(old, path), text(new, path))],
    };
    differing.flat_map(changes).collect()
}

/// Compares two payloads that differ. A compiled script is shown as the `command`, `shell`, `env` and `dir` that were written.
fn payload_changes(prefix: &str, before: String, after: String) -> Vec<pb::FieldChange> {
    let written = [&before, &after].map(|text| recover_script(text.as_bytes()));
    if !written.iter().flatten().any(|found| found.form == ScriptForm::Compiled) {
        return vec![change(format!("{prefix}payload"), before, after)];
    }
    let [old_written, new_written] = written;
    let [old, new] = [(old_written, before), (new_written, after)].map(|(written, text)| {
        let mut fields = BTreeMap::new();
        match written {
            Some(RecoveredScript { source, shell, form: ScriptForm::Compiled | ScriptForm::Plain }) => {
                fields.extend(shell.map(|shell| ("shell".to_owned(), shell.name().to_owned())));
                fields.insert("command".to_owned(), source.command);
                fields.extend(source.dir.map(|dir| ("dir".to_owned(), dir)));
                fields.extend(
                    source.env.into_iter().map(|(name, value)| (format!("env.{name}"), variable_text(value))),
                );
            }
            _ if text.is_empty() => {}
            _ => drop(fields.insert("payload".to_owned(), text)),
        }
        fields
    });
    let with_prefix = |it: pb::FieldChange| change(format!("{prefix}{}", it.field), it.before, it.after);
    differences(&old, &new).into_iter().map(with_prefix).collect()
}

/// Compares two requests by the fields of `http`. Returns `None` if one is invalid, or if only their spelling differs.
fn request_changes(prefix: &str, before: &str, after: &str) -> Option<Vec<pb::FieldChange>> {
    let changes = differences(&request_values(before)?, &request_values(after)?);
    let with_prefix = |it: pb::FieldChange| change(format!("{prefix}http.{}", it.field), it.before, it.after);
    (!changes.is_empty()).then(|| changes.into_iter().map(with_prefix).collect())
}

fn request_values(payload: &str) -> Option<BTreeMap<String, String>> {
    let members = |json: &str| serde_json::from_str::<BTreeMap<String, Box<RawValue>>>(json).ok();
    let text = |json: &RawValue| match serde_json::from_str::<String>(json.get()) {
        Ok(text) if text.is_empty() => EMPTY.to_owned(),
        Ok(text) => text,
        Err(_) => json.get().to_owned(),
    };
    let mut values = BTreeMap::new();
    for (name, value) in members(&HttpRequest::parse(payload.as_bytes()).ok()?.compile().ok()?)? {
        let shown = match name.as_str() {
            "headers" => {
                let headers = members(value.get())?;
                values.extend(headers.iter().map(|(name, value)| (format!("headers.{name}"), text(value))));
                continue;
            }
            "json" => value.get().to_owned(),
            _ => text(&value),
        };
        values.insert(name, shown);
    }
    Some(values)
}

fn variable_text(value: EnvValue) -> String {
    match value {
        EnvValue::Text(text) if text.is_empty() => EMPTY.to_owned(),
        EnvValue::Text(text) => text,
        EnvValue::Secret(name) => format!("{{secret: {name}}}"),
    }
}

/// Compares steps by name, so that inserting a step does not report all later ones as changed.
fn step_changes(payloads: Payloads, workflows: [Option<&Workflow>; 2]) -> Vec<pb::FieldChange> {
    let [mut old, mut new] = workflows.map(|workflow| {
        let steps = workflow.iter().flat_map(|workflow| &workflow.steps).map(pb::Step::from).collect();
        let mut values = BTreeMap::new();
        add_step_values("steps", steps, &mut values);
        values
    });
    let mut changes = Vec::new();
    if payloads == Payloads::Withheld {
        let paths = old.keys().chain(new.keys()).filter(|path| path.ends_with("].payload"));
        for path in paths.cloned().collect::<BTreeSet<String>>() {
            let (before, after) = (old.remove(&path), new.remove(&path));
            if before != after {
                changes.push(secret_change(&path, [before.is_some(), after.is_some()]));
            }
        }
    }
    changes.extend(differences(&old, &new));
    if changes.len() > STEP_CHANGES_MAX {
        let omitted = format!("({} more changes)", changes.len() - STEP_CHANGES_MAX);
        changes.truncate(STEP_CHANGES_MAX);
        changes.push(change("steps[…]".into(), String::new(), omitted));
    }
    changes
}

/// Adds the names of the steps under `path`, and the fields of each step under paths such as `steps[report].kind`.
fn add_step_values(path: &str, steps: Vec<pb::Step>, values: &mut BTreeMap<String, String>) {
    if steps.is_empty() {
        return;
    }
    values
        .insert(path.to_owned(), steps.iter().map(|step| step.name.as_str()).collect::<Vec<_>>().join(", "));
    let descriptor = PROTOCOL.get_message_by_name("raftsman.v1.Step").expect("Step is in the protos");
    for mut step in steps {
        let path = format!("{path}[{}]", std::mem::take(&mut step.name));
        add_step_values(&format!("{path}.steps"), std::mem::take(&mut step.steps), values);
        if let Some(payload) = step.payload.take() {
            values.insert(format!("{path}.payload"), step_payload_text(&payload));
        }
        let texts = step.params.values_mut().chain(step.labels.values_mut());
        texts.filter(|value| value.is_empty()).for_each(|value| value.push_str(EMPTY));
        let mut message = DynamicMessage::new(descriptor.clone());
        message.transcode_from(&step).expect("the descriptor matches the type");
        for (name, value) in json::write(&message).0 {
            if message.has_field_by_name(&name) {
                flatten(format!("{path}.{name}"), value, values);
            }
        }
    }
}

/// The payloads of steps are compared by their text, so binary data is shown with a checksum.
fn step_payload_text(payload: &[u8]) -> String {
    match std::str::from_utf8(payload) {
        Ok("") => EMPTY.to_owned(),
        Ok(text) => text.to_owned(),
        Err(_) => {
            format!("({} bytes of binary data, CRC-32 {:08x})", payload.len(), crc32fast::hash(payload))
        }
    }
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

/// `is_set` says whether the field has a value before and after the change.
fn secret_change(field: &str, is_set: [bool; 2]) -> pb::FieldChange {
    let [before, after] = is_set.map(|is_set| if is_set { SECRET.to_owned() } else { String::new() });
    change(field.to_owned(), before, after)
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

/// Returns the text of each field that is set, by path. It omits the payload and the steps, which are compared
/// separately, and the fields that describe a submit rather than the job.
fn values(spec: &JobSpec) -> BTreeMap<String, String> {
    let mut job = pb::Job {
        payload: Bytes::new(),
        payload_withheld: None,
        steps: Vec::new(),
        on_conflict: 0,
        trace: None,
        ..without_placeholder(pb::Job::from(spec.clone()))
    };
    let texts = job.params.values_mut().chain(job.labels.values_mut());
    texts.filter(|value| value.is_empty()).for_each(|value| value.push_str(EMPTY));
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

/// Hides the placeholder schedule of an on-demand job.
fn without_placeholder(mut job: pb::Job) -> pb::Job {
    if job.on_demand() {
        job.schedule = None;
    }
    job
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{Kind, NodeGroup, SecretParams, Step, StepName, TaskId};

    use super::*;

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
    fn requests_are_compared_by_their_fields_only_in_their_kind() {
        let changes = |kind: &str, after: &str| {
            let step = |payload: &str| {
                let fields = [("steps[a].kind", kind), ("steps[a].payload", payload)];
                BTreeMap::from(fields.map(|(path, text)| (path.to_owned(), text.to_owned())))
            };
            let changes = differences(&step(r#"{"url":"http://a"}"#), &step(after));
            Vec::from_iter(changes.into_iter().map(|it| format!("{}={}", it.field, it.after)))
        };
        let after = r#"{"url":"http://b","headers":{"A":"1"}}"#;
        assert_eq!(changes(HTTP_KIND, after), ["steps[a].http.headers.a=1", "steps[a].http.url=http://b"]);
        assert_eq!(changes("other", after), [format!("steps[a].payload={after}")]);
        assert_eq!(changes(HTTP_KIND, r#"{ "url":"http://a"}"#), [r#"steps[a].payload={ "url":"http://a"}"#]);
    }

    #[test]
    fn compiled_commands_are_compared_as_they_were_written() {
        use raftsman_domain::shell_command::{Shell, ShellCommand, compile_command, compile_script};

        let env = [("KEY".to_owned(), EnvValue::Secret("key".into()))].into();
        let source = ShellCommand { command: "echo 'a'\nmake".into(), env, dir: Some("/srv".into()) };
        let script = compile_command(&source).unwrap();
        let with_bash = compile_script(&source, Some(Shell::Bash)).unwrap();
        let moved = compile_command(&ShellCommand { dir: Some("/opt".into()), ..source }).unwrap();
        let steps = |payload: &str| BTreeMap::from([("steps[a].payload".to_owned(), payload.to_owned())]);
        let changes = [
            payload_changes("", "make".into(), script.clone()),
            payload_changes("", script.clone(), with_bash),
            differences(&steps(&script), &steps(&moved)),
        ];
        let lines: Vec<String> = changes
            .iter()
            .flatten()
            .map(|it| format!("{}: {:?} -> {:?}", it.field, it.before, it.after))
            .collect();
        expect_test::expect![[r#"
            command: "make" -> "echo 'a'\nmake"
            dir: "" -> "/srv"
            env.KEY: "" -> "{secret: key}"
            shell: "" -> "bash"
            steps[a].dir: "/srv" -> "/opt""#]]
        .assert_eq(&lines.join("\n"));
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

    #[test]
    fn steps_are_compared_by_name() {
        let step = |name: &str, payload: &'static str| Step {
            payload: Some(payload.into()),
            ..Step::new(StepName::new(name).unwrap())
        };
        let before = Workflow { steps: vec![step("b", "same"), step("c", "old")], ..Workflow::default() };
        let after = Workflow {
            steps: vec![step("a", ""), step("b", "same"), step("c", "new")],
            ..Workflow::default()
        };
        let lines: Vec<String> = step_changes(Payloads::Shown, [Some(&before), Some(&after)])
            .iter()
            .map(|change| format!("{}: {:?} -> {:?}", change.field, change.before, change.after))
            .collect();
        expect_test::expect![[r#"
            steps: "b, c" -> "a, b, c"
            steps[a].payload: "" -> "(empty)"
            steps[c].payload: "old" -> "new""#]]
        .assert_eq(&lines.join("\n"));
        let steps = (0..200).map(|number| step(&number.to_string(), "")).collect();
        assert_eq!(
            step_changes(Payloads::Shown, [None, Some(&Workflow { steps, ..Workflow::default() })]).len(),
            STEP_CHANGES_MAX + 1
        );
    }
}

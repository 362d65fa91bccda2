//! Finds the parts of a job in the short form that are valid, but will not do what its author expects. No warning repeats a value.

use std::collections::BTreeSet;

use raftsman_domain::shell_command::SHELL_KIND;
use raftsman_protocol::json::excerpt;

use super::command::SETTINGS;
use super::mapping::Mapping;
use crate::job_files::tree::{Entry, Node, Problem};

/// Warns about a job that names another gate than the default one, and so does not get the default key.
pub(super) fn lost_gate_key(own: &Node, defaults: &Node, merged: &Mapping) -> Option<Problem> {
    let key = &defaults.entry("gate")?.value.entry("key")?.value;
    let gate = &merged.given("gate")?.value;
    let text = "gate: has another name than the gate in `defaults`, so the job does not get that gate's key; write its \
                `key` here, or `key: \"\"` if it has none";
    let is_lost = !key.is_null() && key.text() != Some("") && gate.entry("key").is_none();
    is_lost.then_some(own.entry("gate")?.at.problem(text))
}

/// Warns about a `shell`, `env` or `dir` that a job's scripts do not get. Other kinds of job are not expected to get it.
pub(super) fn unused_settings(own: &Node, defaults: Option<&Node>, merged: &Mapping) -> Vec<Problem> {
    let steps = merged.given("steps").map(|steps| &steps.value);
    let lost_defaults = SETTINGS.into_iter().filter_map(|key| {
        let default = defaults?.entry(key).filter(|entry| !entry.value.is_null())?;
        let reason = match steps {
            Some(steps) if has_command_without(key, steps) => {
                let missing = missing_from_workflow(default, own)?;
                format!(
                    "does not reach steps; write `{missing}` on this workflow, which passes it to its steps"
                )
            }
            None if own.entry(key).is_none() && has_payload_script(own, merged) => {
                "does not apply to a payload; write the script as `command`".to_owned()
            }
            Some(_) | None => return None,
        };
        Some(own.at.problem(format!("{key} in `defaults` {reason}, or unset it with `{key}: null`")))
    });
    let mut found = Vec::from_iter(lost_defaults);
    if let Some(steps) = steps {
        add_payload_steps(own, steps, &[], &mut found);
    }
    found
}

/// Returns the key of a default setting that a workflow lacks. If the workflow has an `env`, it is the first missing variable.
fn missing_from_workflow(default: &Entry, workflow: &Node) -> Option<String> {
    let Some(own) = workflow.entry(&default.key) else { return Some(default.key.to_string()) };
    let names: BTreeSet<&str> = own.value.entries()?.iter().map(|variable| &*variable.key).collect();
    let missing = default.value.entries()?.iter().find(|variable| !names.contains(&*variable.key))?;
    Some(format!("{}.{}", default.key, excerpt(&missing.key).escape_debug()))
}

fn has_command_without(key: &str, steps: &Node) -> bool {
    steps.items().unwrap_or_default().iter().filter(|step| step.entry(key).is_none()).any(|step| {
        step.entry("command").is_some()
            || step.entry("steps").is_some_and(|nested| has_command_without(key, &nested.value))
    })
}

fn has_payload_script(own: &Node, merged: &Mapping) -> bool {
    let has_command = merged.given("command").is_some();
    let is_shell = merged.given("kind").map_or(has_command, |kind| kind.value.text() == Some(SHELL_KIND));
    is_shell && own.entry("command").is_none() && (!has_command || own.entry("payload").is_some())
}

/// Warns about each step whose script is a payload, although a workflow around it has one of the settings.
fn add_payload_steps(workflow: &Node, steps: &Node, outer: &[&'static str], found: &mut Vec<Problem>) {
    let is_set = |key: &&str| workflow.entry(key).map_or(outer.contains(key), |own| !own.value.is_null());
    let keys: Vec<&'static str> = SETTINGS.into_iter().filter(is_set).collect();
    for step in steps.items().unwrap_or_default() {
        if let Some(nested) = step.entry("steps") {
            add_payload_steps(step, &nested.value, &keys, found);
        } else if step.entry("kind").is_some_and(|kind| kind.value.text() == Some(SHELL_KIND))
            && let Some(key) = keys.iter().find(|key| step.entry(key).is_none())
        {
            found.push(step.at.problem(format!(
                "{key} of the workflow does not apply to a payload; write this step's script as `command`, or unset it \
                 with `{key}: null`"
            )));
        }
    }
}

/// Warns about the text in a job, a step or `defaults` that looks like a reference, but is used as it is.
pub(in crate::job_files) fn literal_references(fields: &Node) -> Vec<Problem> {
    let inner = |node: &'_ Node, key: &str| node.entry(key).map(|entry| entry.value.clone());
    let mut found = inner(fields, "env").map(|env| unexpanded_variables(&env)).unwrap_or_default();
    found.extend(fields.entry("dir").and_then(unexpanded_directory));
    found.extend(inner(fields, "http").and_then(|http| reference_in_json(&inner(&http, "json")?)));
    let steps = fields.entry("steps").and_then(|steps| steps.value.items());
    found.extend(steps.unwrap_or_default().iter().flat_map(literal_references));
    found
}

/// A `$` can be part of any text, so it counts only before a name that the command is known to have.
fn unexpanded_variables(env: &Node) -> Vec<Problem> {
    let variables = env.entries().unwrap_or_default();
    let known: BTreeSet<&str> =
        variables.iter().map(|it| &*it.key).chain(["PATH", "HOME", "PWD", "USER"]).collect();
    let is_known = |after_dollar: &str| {
        let rest = after_dollar.strip_prefix('{').unwrap_or(after_dollar);
        let name = rest.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next().unwrap_or_default();
        known.contains(name) || name.starts_with("RAFTSMAN_")
    };
    let has_reference =
        |entry: &&Entry| entry.value.text().is_some_and(|text| text.split('$').skip(1).any(is_known));
    let warning = |entry: &Entry| {
        let name = excerpt(&entry.key).escape_debug();
        entry.at.problem(format!(
            "env.{name}: refers to a variable, but nothing is expanded in `env`; write the whole value, or export {name} in \
             the command"
        ))
    };
    variables.iter().filter(has_reference).map(warning).collect()
}

fn unexpanded_directory(dir: &Entry) -> Option<Problem> {
    let text = "dir: begins with a variable, which is not expanded; write the whole path, or ~ for the home directory";
    dir.value.text()?.starts_with('$').then(|| dir.at.problem(text))
}

/// The whole body is not checked, because `{secret: text}` is a usual one.
fn reference_in_json(body: &Node) -> Option<Problem> {
    let mut first = None;
    body.visit(&mut |node| {
        if let Some([only]) = node.entries()
            && ["secret", "param"].contains(&&*only.key)
            && only.value.text().is_some()
            && !std::ptr::eq(node, body)
        {
            first.get_or_insert(only.at.problem(format!(
                "http.json: {{{}: NAME}} is sent as it is, because a body cannot refer to params; send the value in a header, \
                 or write the JSON as `body` if you mean this text",
                only.key
            )));
        }
    });
    first
}

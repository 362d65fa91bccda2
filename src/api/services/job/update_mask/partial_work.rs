//! Completes a command or a request of which a call gives only some parts, so that the others stay as they are.
//!
//! The HTTP API has already compiled the given parts to a payload. A secret payload is never completed, because a new command or
//! URL would then receive its values.

use std::collections::BTreeMap;

use bytes::Bytes;
use raftsman_domain::http_request::{HttpRequest, request_fields};
use raftsman_domain::shell_command::{
    RecoveredScript, SHELL_KIND, ScriptForm, ShellCommand, compile_script, recover_script,
};
use raftsman_domain::{FieldError, JobSpec};
use raftsman_protocol::pb;
use serde_json::value::RawValue;

/// The fields of a request of which one replaces the other.
const ALTERNATIVES: [[&str; 2]; 2] = [["body", "json"], ["bearer_token", "basic_auth"]];

/// Whether the path names a whole command or request, or one of its parts.
pub(super) fn is_part(path: &str) -> bool {
    ["command", "command.text", "command.shell", "command.env", "command.dir", "http"].contains(&path)
        || path.strip_prefix("http.").is_some_and(|name| request_fields().any(|known| known == name))
}

/// Gives a new script those settings of the job's command for which `is_given` is false.
pub(crate) fn complete_script(
    job: &JobSpec,
    script: &Bytes,
    is_given: impl Fn(&str, &RecoveredScript) -> bool,
) -> Result<Bytes, FieldError> {
    let (Some(stored), Some(given)) = (stored_command(job), recover_script(script)) else {
        return Ok(script.clone());
    };
    let mut new = given.clone();
    if !is_given("shell", &given) {
        new.shell = stored.shell;
    }
    if !is_given("env", &given) {
        new.source.env = stored.source.env;
    }
    if !is_given("dir", &given) {
        new.source.dir = stored.source.dir;
    }
    if new != given && job.extension.secret_payload {
        return Err(FieldError::new(
            "command",
            "cannot keep the settings of a secret payload; give shell, env and dir too",
        ));
    }
    compile_script(&new.source, new.shell).map(Bytes::from)
}

/// Completes a payload that comes without a kind. Text that replaces a command keeps its settings, unless it is a script with `#!`.
pub(crate) fn complete_payload(job: &JobSpec, payload: &Bytes) -> Result<Bytes, FieldError> {
    let has_settings =
        |it: &RecoveredScript| it.shell.is_some() || it.source.dir.is_some() || !it.source.env.is_empty();
    let stored = stored_command(job).filter(has_settings);
    let command =
        std::str::from_utf8(payload).ok().filter(|text| !text.is_empty() && !text.starts_with("#!"));
    let (Some(stored), Some(command)) = (stored, command) else { return Ok(payload.clone()) };
    if job.extension.secret_payload {
        let problem =
            "cannot keep the shell, env and dir of a secret command; give a whole script that starts with #!";
        return Err(FieldError::new("payload", problem));
    }
    compile_script(&ShellCommand { command: command.to_owned(), ..stored.source }, stored.shell)
        .map(Bytes::from)
}

/// Checks that new steps do not lose the directory or the variables of their workflow, which only its steps store.
pub(super) fn check_step_settings(stored: &[pb::Step], new: &[pb::Step]) -> Result<(), FieldError> {
    let (stored, new) = (commands_of(stored), commands_of(new));
    let Some(first) = stored.first() else { return Ok(()) };
    let is_lost =
        |is_set: &dyn Fn(&ShellCommand) -> bool| stored.iter().all(is_set) && !new.iter().all(is_set);
    let lost = if is_lost(&|it| it.dir.is_some()) {
        "`dir`".to_owned()
    } else if let Some(name) = first.env.keys().find(|name| is_lost(&|it| it.env.contains_key(*name))) {
        format!("the variable {name} in `env`")
    } else {
        return Ok(());
    };
    let problem = format!(
        "include a command without {lost}, which all commands that they replace have; give it to each new command, or apply or submit the whole job to remove it"
    );
    Err(FieldError::new("steps", problem))
}

fn commands_of(steps: &[pb::Step]) -> Vec<ShellCommand> {
    let own = steps
        .iter()
        .filter(|step| step.kind == SHELL_KIND)
        .filter_map(|step| recover_script(step.payload.as_ref()?));
    own.map(|script| script.source).chain(steps.iter().flat_map(|step| commands_of(&step.steps))).collect()
}

fn stored_command(job: &JobSpec) -> Option<RecoveredScript> {
    recover_script(&job.payload)
        .filter(|it| job.kind.as_str() == SHELL_KIND && it.form != ScriptForm::Crontab)
}

/// Returns the job's request with the `named` fields of a new one.
pub(super) fn complete_request(job: &JobSpec, request: &Bytes, named: &[&str]) -> Result<Bytes, FieldError> {
    let fields = |json| serde_json::from_slice::<BTreeMap<String, Box<RawValue>>>(json).ok();
    let stored = if job.kind.is_http() { fields(&job.payload) } else { None };
    let (Some(mut merged), Some(mut given)) = (stored, fields(request)) else { return Ok(request.clone()) };
    if job.extension.secret_payload {
        let problem = "cannot keep the other fields of a secret request; give all of them, and name `http` in update_mask";
        return Err(FieldError::new("http", problem));
    }
    for name in named {
        merged.remove(*name);
        if let Some(value) = given.remove(*name) {
            merged.retain(|other, _| {
                !ALTERNATIVES.iter().any(|pair| pair.contains(name) && pair.contains(&other.as_str()))
            });
            merged.insert((*name).to_owned(), value);
        }
    }
    let merged = serde_json::to_vec(&merged).expect("all keys are strings");
    HttpRequest::parse(&merged)
        .and_then(|it| it.compile())
        .map(Bytes::from)
        .map_err(|error| error.under("http"))
}

#[cfg(test)]
mod tests {
    use raftsman_domain::shell_command::EnvValue;

    use super::*;

    fn step(dir: Option<&str>, variables: &[&str]) -> pb::Step {
        let env = variables.iter().map(|name| (name.to_string(), EnvValue::Text("1".into()))).collect();
        let command = ShellCommand { command: "pwd".into(), env, dir: dir.map(Into::into) };
        let payload = Some(compile_script(&command, None).unwrap().into());
        pb::Step { kind: SHELL_KIND.into(), payload, ..Default::default() }
    }

    #[test]
    fn each_new_command_needs_the_settings_that_all_stored_ones_share() {
        let stored = [step(Some("/a"), &["ALL", "ONE"]), step(Some("/b"), &["ALL"])];
        let check = |second| {
            check_step_settings(&stored, &[stored[0].clone(), second]).map_err(|error| error.to_string())
        };
        assert_eq!(check(step(Some("/c"), &["ALL"])), Ok(()));
        assert!(check(step(None, &["ALL"])).unwrap_err().contains("without `dir`"));
        assert!(check(step(Some("/c"), &["ONE"])).unwrap_err().contains("without the variable ALL"));
        assert_eq!(check_step_settings(&[step(None, &[]), stored[0].clone()], &[step(None, &[])]), Ok(()));
    }
}

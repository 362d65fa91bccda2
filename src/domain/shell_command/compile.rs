//! Compiles a command to a script. Values are quoted, and a secret appears only as the name of its variable.

use super::{EnvValue, ShellCommand};
use crate::FieldError;

/// The longest script that the shell runner passes to `/bin/sh -c`.
const SCRIPT_BYTES_MAX: usize = 120_000;
pub(super) const PARAM_PREFIX: &str = "RAFTSMAN_PARAM_";
pub(super) const HEADER: &str = "#!/bin/sh\n# Compiled by Raftsman from command, env and dir.\n";
pub(super) const DIR_START: &str = "CDPATH='' cd -- ";
pub(super) const DIR_END: &str = " || exit\n";
pub(super) const HOME: &str = "\"${HOME?}\"";
pub(super) const LINES_START: &str = "raftsman_command=";
/// Runs a command with several lines. Only the shell knows where a statement ends, so `sh -n` is asked after each line.
/// The check is put in front of the next statement, which preserves the line numbers and `$?`.
pub(super) const LINES_END: &str = r#"
# Stop at the first line that fails. `set -e` alone would continue after a failed `a && b`.
set -e
raftsman_check() { return "$?"; }
raftsman_command=$(statement=; printf '%s\n' "$raftsman_command" | while IFS= read -r line; do
  [ -n "$statement" ] || printf 'raftsman_check; '
  printf '%s\n' "$line"
  statement="$statement$line
"
  if /bin/sh -n -c "{ :
$statement}" 2>/dev/null; then statement=; fi
done)
eval "$raftsman_command"
"#;

/// Returns the payload that runs a command. A single line without `env` and `dir` is its own payload.
///
/// # Errors
/// The first problem, for the field `command`, `env.NAME` or `dir`. It contains no value.
pub fn compile_command(source: &ShellCommand) -> Result<String, FieldError> {
    let ShellCommand { command, env, dir } = source;
    if command.trim_matches([' ', '\t', '\r', '\n']).is_empty() {
        return Err(FieldError::new("command", "is empty; write a shell command"));
    }
    check_text("command", command)?;
    let is_one_line = !command.trim_end_matches('\n').contains('\n');
    let script = if is_one_line && env.is_empty() && dir.is_none() {
        command.clone()
    } else if command.starts_with("#!") {
        let problem = "starts with #!, but /bin/sh runs every command; for another interpreter, write the script as \
                       `payload` with `kind: sh`";
        return Err(FieldError::new("command", problem));
    } else if is_one_line {
        format!("{}\n{command}", preamble(source)?)
    } else {
        format!("{}{LINES_START}{}{LINES_END}", preamble(source)?, quoted(command))
    };
    if script.len() > SCRIPT_BYTES_MAX {
        let problem = format!(
            "makes a script of {} bytes, and the limit is {SCRIPT_BYTES_MAX}; move it to a file on the worker's host",
            script.len()
        );
        return Err(FieldError::new("command", problem));
    }
    Ok(script)
}

/// Quotes `text` as one shell argument.
pub fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Returns the lines that set the variables and the directory.
fn preamble(source: &ShellCommand) -> Result<String, FieldError> {
    let mut script = HEADER.to_owned();
    for (name, value) in &source.env {
        script.push_str(&export(name, value)?);
    }
    if let Some(dir) = &source.dir {
        if dir.is_empty() {
            return Err(FieldError::new("dir", "is empty; write a directory, or remove the field"));
        }
        check_text("dir", dir)?;
        let path = match dir.strip_prefix('~').filter(|rest| rest.is_empty() || rest.starts_with('/')) {
            Some(rest) => format!("{HOME}{}", quoted(rest)),
            None => quoted(dir),
        };
        script.push_str(&format!("{DIR_START}{path}{DIR_END}"));
    }
    Ok(script)
}

fn export(name: &str, value: &EnvValue) -> Result<String, FieldError> {
    let field = format!("env.{}", name.escape_debug());
    let consists_of = |text: &str, others: &str| {
        !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c))
    };
    if !consists_of(name, "_") || name.starts_with(|c: char| c.is_ascii_digit()) {
        let problem = "is not a variable name; use letters, digits and _, and do not start with a digit";
        return Err(FieldError::new(field, problem));
    }
    if name.starts_with(PARAM_PREFIX) {
        return Err(FieldError::new(field, "is the variable of a param; set it in `params`"));
    }
    match value {
        EnvValue::Text(text) => {
            check_text(&field, text)?;
            Ok(format!("export {name}={}\n", quoted(text)))
        }
        // The `?` stops the script if the param is missing. The comment keeps the spelling of its name.
        EnvValue::Secret(secret) if consists_of(secret, "_-.") => {
            let variable = secret.to_ascii_uppercase().replace(['-', '.'], "_");
            Ok(format!("export {name}=\"${{{PARAM_PREFIX}{variable}?}}\" # {secret}\n"))
        }
        EnvValue::Secret(_) => Err(FieldError::new(
            field,
            "can refer only to a secret whose name has letters, digits, _, - and .",
        )),
    }
}

/// Rejects what the shell runner would reject or convert.
fn check_text(field: &str, text: &str) -> Result<(), FieldError> {
    if text.contains('\0') {
        return Err(FieldError::new(
            field.to_owned(),
            "has a NUL character, which a script cannot hold; remove it",
        ));
    }
    if text.contains("\r\n") {
        return Err(FieldError::new(
            field.to_owned(),
            "has a Windows line ending (CR LF); end lines with LF alone",
        ));
    }
    Ok(())
}

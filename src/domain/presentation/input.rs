//! Previews and searches a job's input, which is its payload and its params.
//!
//! Secret params and secret payloads are no part of the input. If the value of a secret param or an API token also appears in
//! the input, it is masked first.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::{shortened, terminal_text};
use crate::http_request::preview_of;
use crate::secrets::mask::json_escape;
use crate::shell_command::{EXIT_IS_FAILURE_PARAM, EnvValue, ScriptForm, ShellCommand, recover_script};
use crate::{JobSpec, RunOverrides, SecretMask, redact_tokens};

const PREVIEW_CHARS_MAX: usize = 120;
/// How much of the payload and of the params a preview reads, so that its cost does not grow with the input.
const PREVIEW_SOURCE_BYTES_MAX: usize = 1 << 10;
/// The most bytes that escaping makes of one byte, as in `\u0026`.
const ESCAPED_BYTES_MAX: usize = 6;
/// No system starts a longer script, so none is compiled.
const SCRIPT_BYTES_MAX: usize = 128 << 10;
/// The param in which the Celery transport stores the headers of a message.
const CELERY_HEADERS: &str = "celery.headers";
/// Masking a text takes about this many times as long as searching it.
const MASKING_COST: usize = 32;

/// Returns the start of the command or the arguments as one line. It is empty if the job has no input that is text.
pub fn input_preview(spec: &JobSpec, overrides: Option<&RunOverrides>) -> String {
    let input = Input { spec, overrides };
    // A secret that begins in the visible part must be read completely to be recognised.
    let secret_bytes = spec.secret_params.reveal().values().map(String::len).max().unwrap_or(0);
    let bytes_max = PREVIEW_SOURCE_BYTES_MAX + ESCAPED_BYTES_MAX * secret_bytes;
    let sources = match input.celery_arguments() {
        Some(arguments) => [arguments, String::new()],
        None => [input.payload_source(bytes_max), input.params_source(bytes_max)],
    };
    let [payload, params] = sources.map(|source| {
        let masked = masked(spec, &source);
        let text = if is_json(input.payload()) { without_json_escapes(&masked) } else { masked };
        terminal_text(&Vec::from_iter(text.split_whitespace()).join(" "))
    });
    // Jobs that run one script differ only in their params, so a long payload leaves them up to half of the line.
    let for_params =
        if params.is_empty() { 0 } else { (params.chars().count() + 1).min(PREVIEW_CHARS_MAX / 2) };
    let payload = shortened(&payload, PREVIEW_CHARS_MAX - for_params);
    shortened(format!("{payload} {params}").trim(), PREVIEW_CHARS_MAX)
}

/// Finds a text in the input of jobs and of their steps, ignoring case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InputSearch {
    lowercase_text: String,
}

impl InputSearch {
    /// The maximum length of the text to find.
    pub const CHARS_MAX: usize = 256;

    pub fn new(text: &str) -> InputSearch {
        InputSearch { lowercase_text: lowercase(text) }
    }

    /// Whether a payload, or a param in the form `name=value`, contains the text.
    pub fn matches(&self, spec: &JobSpec, overrides: Option<&RunOverrides>) -> bool {
        let input = Input { spec, overrides };
        // Masking is slow, so only a text that matches is masked and searched again.
        let matches = |text: &str| self.is_in(text) && self.is_in(&masked(spec, text));
        input.payloads().any(|payload| matches(&searched_text(payload)))
            || input
                .params()
                .chain(input.step_params())
                .any(|(name, value)| matches(&format!("{name}={value}")))
    }

    /// The most work that [`InputSearch::matches`] does for a job, in bytes searched.
    pub fn cost(spec: &JobSpec, overrides: Option<&RunOverrides>) -> usize {
        let input = Input { spec, overrides };
        let params = input.params().chain(input.step_params()).map(|(name, value)| name.len() + value.len());
        let bytes: usize = input.payloads().map(<[u8]>::len).chain(params).sum();
        if spec.secret_params.is_empty() { bytes } else { bytes * MASKING_COST }
    }

    /// Encoders of JSON escape different characters, so the text is also searched without escapes.
    fn is_in(&self, text: &str) -> bool {
        let contains = |text: &str| lowercase(text).contains(&self.lowercase_text);
        contains(text) || text.contains('\\') && contains(&without_json_escapes(text))
    }
}

/// The input of a job, or of one run that has overrides.
#[derive(Clone, Copy)]
struct Input<'a> {
    spec: &'a JobSpec,
    overrides: Option<&'a RunOverrides>,
}

impl<'a> Input<'a> {
    fn payload(self) -> &'a [u8] {
        if self.spec.extension.secret_payload {
            return &[];
        }
        self.overrides.and_then(|overrides| overrides.payload.as_ref()).unwrap_or(&self.spec.payload)
    }

    /// The overriding params come first, because they distinguish the run.
    fn params(self) -> impl Iterator<Item = (&'a String, &'a String)> {
        let replacing = self.overrides.map(|overrides| &overrides.params);
        let is_kept = move |name: &String| replacing.is_none_or(|params| !params.contains_key(name));
        replacing.into_iter().flatten().chain(self.spec.params.iter().filter(move |(name, _)| is_kept(name)))
    }

    fn payloads(self) -> impl Iterator<Item = &'a [u8]> {
        let steps = self.spec.extension.workflow.iter().flat_map(|workflow| workflow.all_steps());
        let public = steps.take_while(move |_| !self.spec.extension.secret_payload);
        [self.payload()].into_iter().chain(public.filter_map(|step| step.payload.as_deref()))
    }

    fn step_params(self) -> impl Iterator<Item = (&'a String, &'a String)> {
        let steps = self.spec.extension.workflow.iter().flat_map(|workflow| workflow.all_steps());
        steps.flat_map(|step| &step.params)
    }

    /// Returns the arguments as Celery displays them. A sender can replace that text to hide sensitive ones.
    fn celery_arguments(self) -> Option<String> {
        let headers: BTreeMap<String, serde_json::Value> =
            serde_json::from_str(self.spec.params.get(CELERY_HEADERS)?).ok()?;
        let parts = ["argsrepr", "kwargsrepr"].into_iter().filter_map(|name| headers.get(name)?.as_str());
        Some(parts.filter(|part| !matches!(*part, "()" | "[]" | "{}")).collect::<Vec<_>>().join(" "))
    }

    /// Returns the start of the payload.
    fn payload_source(self, bytes_max: usize) -> String {
        let written = if self.spec.kind.is_http() {
            // The path, the query, the headers and the body may hold credentials, so even an invalid request is not shown.
            Some(preview_of(self.payload()).unwrap_or_default())
        } else {
            written_command(self.payload()).map(|source| source.command)
        };
        let payload = written.as_ref().map_or(self.payload(), String::as_bytes);
        let payload = text_prefix(payload, bytes_max).filter(|text| !matches!(*text, "null" | "{}"));
        payload.unwrap_or_default().to_owned()
    }

    /// Returns the first params.
    fn params_source(self, bytes_max: usize) -> String {
        let mut source = String::new();
        // That param is a setting of the runner, and would end every line of an imported crontab.
        for (name, value) in self.params().filter(|(name, _)| *name != EXIT_IS_FAILURE_PARAM) {
            if source.len() >= bytes_max {
                break;
            }
            let value = text_prefix(value.as_bytes(), bytes_max).unwrap_or_default();
            source.extend([" ", name.as_str(), "=", value]);
        }
        source
    }
}

/// Returns the command from which a job file or the crontab import has compiled the payload.
fn written_command(payload: &[u8]) -> Option<ShellCommand> {
    // Recovery reads the whole payload, which a list must not do for every job.
    if !payload.starts_with(b"#!") || payload.len() > SCRIPT_BYTES_MAX {
        return None;
    }
    recover_script(payload).filter(|found| found.form != ScriptForm::Plain).map(|found| found.source)
}

/// Returns what the user wrote. The rest of a compiled script would make words such as `exit` match every job.
fn searched_text(payload: &[u8]) -> Cow<'_, str> {
    let Some(ShellCommand { command, env, dir }) = written_command(payload) else {
        return String::from_utf8_lossy(payload);
    };
    let variables = env.into_iter().filter_map(|(name, value)| match value {
        EnvValue::Text(text) => Some(format!("{name}={text}")),
        EnvValue::Secret(_) => None,
    });
    Cow::Owned([command].into_iter().chain(dir).chain(variables).collect::<Vec<_>>().join("\n"))
}

/// Returns the whole characters among the first bytes, or `None` for binary data.
fn text_prefix(bytes: &[u8], bytes_max: usize) -> Option<&str> {
    let prefix = &bytes[..bytes.len().min(bytes_max)];
    let text = match std::str::from_utf8(prefix) {
        Ok(text) => text,
        Err(error) if error.error_len().is_none() => {
            std::str::from_utf8(&prefix[..error.valid_up_to()]).ok()?
        }
        Err(_) => return None,
    };
    (!text.contains('\0')).then_some(text)
}

fn masked(spec: &JobSpec, text: &str) -> String {
    let mut text = text.to_owned();
    if !spec.secret_params.is_empty() {
        SecretMask::of(&spec.secret_params).apply(&mut text);
    }
    match redact_tokens(&text) {
        Cow::Owned(redacted) => redacted,
        Cow::Borrowed(_) => text,
    }
}

/// Unlike `str::to_lowercase`, this does not depend on a letter's position in its word, so parts of words match.
fn lowercase(text: &str) -> String {
    if text.is_ascii() { text.to_ascii_lowercase() } else { text.to_lowercase().replace('ς', "σ") }
}

/// A script may begin with `[ ` or `{ `, which compact JSON does not.
fn is_json(payload: &[u8]) -> bool {
    matches!(payload, [b'"', ..] | [b'{' | b'[', b'!'..=b'~' | b'\n', ..])
}

fn without_json_escapes(text: &str) -> String {
    let (mut plain, mut rest) = (String::with_capacity(text.len()), text);
    while let Some(at) = rest.find('\\') {
        let (length, value) = json_escape(&rest.as_bytes()[at..]).unwrap_or_else(|| (1, b"\\".to_vec()));
        plain.push_str(&rest[..at]);
        plain.push_str(&String::from_utf8_lossy(&value));
        rest = &rest[at + length..];
    }
    plain + rest
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::shell_command::compile_command;
    use crate::{Kind, NodeGroup, SecretParams, TaskId};

    fn job(payload: impl Into<Bytes>, params: &[(&str, &str)]) -> JobSpec {
        let (group, task_id) = (NodeGroup::new("g").unwrap(), TaskId::new("t").unwrap());
        let params = params.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        JobSpec { payload: payload.into(), params, ..JobSpec::new(group, task_id, Kind::new("k").unwrap()) }
    }

    fn with_secret(job: JobSpec, value: &str) -> JobSpec {
        JobSpec { secret_params: SecretParams::new([("key".into(), value.into())].into()), ..job }
    }

    fn finds(text: &str, job: &JobSpec) -> bool {
        InputSearch::new(text).matches(job, None)
    }

    #[test]
    fn preview_is_one_short_line_of_text() {
        let celery = [(CELERY_HEADERS, r#"{"argsrepr": "('<card>', 7)", "kwargsrepr": "{}"}"#)];
        for (job, preview) in [
            (job("", &[]), ""),
            (job("null", &[("order", "7")]), "order=7"),
            (job("cd /srv\n  printf 'a\\n'\x1b[2J", &[("a", "1")]), r"cd /srv printf 'a\n'\u{1b}[2J a=1"),
            (job(r#"{"to":"J\u00fcrgen \u0026 Co"}"#, &[]), r#"{"to":"Jürgen & Co"}"#),
            (job(&b"\x80\x04pickle"[..], &[]), ""),
            (job(r#"[["4111", 7], {}, {}]"#, &celery), "('<card>', 7)"),
            (job("x".repeat(5_000), &[("order", "7")]), &("x".repeat(111) + "… order=7")),
            (job("订".repeat(100_000), &[]), &("订".repeat(119) + "…")),
        ] {
            assert_eq!(input_preview(&job, None), preview);
        }
    }

    #[test]
    fn compiled_command_is_shown_and_found_as_it_was_written() {
        let env = [("MODE".to_owned(), EnvValue::Text("fast".into()))].into();
        let source = ShellCommand { command: "echo 'a b'\nreport".into(), env, dir: Some("/srv".into()) };
        let job = job(compile_command(&source).unwrap(), &[]);
        assert_eq!(input_preview(&job, None), "echo 'a b' report");
        let found = ["echo 'a b'", "mode=fast", "/srv", "export"].map(|text| finds(text, &job));
        assert_eq!(found, [true, true, true, false]);
    }

    #[test]
    fn request_is_shown_without_its_path_query_headers_and_body() {
        let preview = |payload: String| {
            let kind = Kind::new(crate::http_request::HTTP_KIND).unwrap();
            input_preview(&JobSpec { kind, ..job(payload, &[]) }, None)
        };
        for body in ["a".to_owned(), "a".repeat(100_000)] {
            let payload = format!(r#"{{"method":"PUT","url":"https://a.example/b?key=c","body":"{body}"}}"#);
            assert_eq!(preview(payload), "PUT https://a.example");
        }
        assert_eq!(preview(r#"{"url":"https://ann:password@a.example/"}"#.into()), "");
    }

    #[test]
    fn overrides_replace_the_input_of_the_job() {
        let job = job("old", &[("a", "1"), ("b", "2")]);
        let params = [("b".to_owned(), "3".to_owned())].into();
        let overrides = RunOverrides { payload: Some("new".into()), content_type: None, params };
        assert_eq!(input_preview(&job, Some(&overrides)), "new b=3 a=1");
        let found =
            ["old", "b=2", "new", "b=3"].map(|text| InputSearch::new(text).matches(&job, Some(&overrides)));
        assert_eq!(found, [false, false, true, true]);
    }

    #[test]
    fn search_ignores_case_and_the_escapes_of_json() {
        let job = job(r#"{"to":"J\u00dcrgen","path":"a\/b","city":"ΟΔΟΣΤΡΩΜΑ"}"#, &[("Order", "A-4711")]);
        for text in ["jürgen", "A/B", "a-4711", "order=A", "ΟΔΟΣ"] {
            assert!(finds(text, &job), "{text}");
        }
        assert!(!finds("4712", &job));
    }

    #[test]
    fn secrets_are_neither_shown_nor_found() {
        let token = "rft_k3x9q2ab_0123456789abcdef";
        let script = with_secret(job(format!("login hunter2 {token}"), &[("copy", "hunter2")]), "hunter2");
        assert_eq!(input_preview(&script, None), "login *** rft_k3x9q2ab_*** copy=***");
        assert!(finds("login", &script));
        for text in ["hunter2", "unte", "login h", "key", "0123456789"] {
            assert!(!finds(text, &script), "{text}");
        }
        let long = "a&b".repeat(1_000);
        let escaped = with_secret(job(format!("[\"{}\"]", long.replace('&', r"\u0026")), &[]), &long);
        assert_eq!(input_preview(&escaped, None), r#"["***"]"#);
        assert!(!finds("a&b", &escaped));
    }
}

//! Finds the field that an unknown key probably means. It may be misspelt, nested elsewhere, a flag of `job submit`, or
//! another scheduler's name for the same thing.

use prost_reflect::MessageDescriptor;
use raftsman_domain::nearest_name;
use raftsman_protocol::json::{excerpt, unknown_field_problem};

use super::{JOB, STEP, Section};

/// The keys that people try, the field that they mean, and a hint if that takes another kind of value. A key can occur
/// twice, with one field for jobs and one for steps.
#[rustfmt::skip]
pub(in crate::job_files) const GUESSES: &[(&str, &str, &str)] = &[
    ("id job job_id job_name task_name title step", "name", ""),
    ("cmd run script exec sh bash commands entrypoint executor_config", "command", ""),
    ("interpreter", "shell", "Write bash or sh; for another interpreter, write `kind: sh` and a `payload` with #!"),
    ("args arguments", "command", "Write the arguments after the program, or pass `params` to a `kind`"),
    ("url uri endpoint webhook request https curl http_target", "http", ""),
    ("method headers json bearer_token basic_auth retry_statuses expect_body log_response", "http", "Write it there, beside the `url`"),
    ("environment env_vars envs vars variables", "env", ""),
    ("env_file", "env", "Write the variables there, or read the file in the command"),
    ("cwd workdir working_dir working_directory directory chdir", "dir", ""),
    ("schedule crontab cron_expression spec on", "cron", ""),
    ("timezone time_zone zone cron_tz", "tz", ""),
    ("interval period frequency run_every repeat_every", "every", ""),
    ("queue pool worker_group runs_on node_group_name namespace", "group", ""),
    ("user run_as", "group", "A command runs as the user of its node group's TaskTracker"),
    ("max_retries retries_max retry_count retry_limit backoff_limit", "retries", ""),
    ("attempts max_attempts", "retries", "It does not count the first attempt"),
    ("retry_delay retry_backoff retry_interval default_retry_delay", "backoff", ""),
    ("time_limit soft_time_limit timeout_seconds timeout_minutes active_deadline_seconds execution_timeout max_runtime",
        "timeout", "Write a duration such as 10m"),
    ("concurrency concurrency_policy overlap concurrent allow_concurrent max_instances singleton", "allow_overlap",
        "Write true or false; runs do not overlap by default, and a `gate` sets other limits"),
    ("catchup catch_up misfire_policy coalesce", "misfire", "Write run-once-late, skip or catch-up=N"),
    ("starting_deadline_seconds deadline expires", "start_deadline", "Write a duration such as 10m"),
    ("suspend disabled paused", "suspended", ""),
    ("enabled active", "suspended", "It has the opposite meaning"),
    ("depends_on needs requires dependencies parent_job upstream", "after", ""),
    ("if condition", "only_if.param", "Compare it with `equals` or `not_equals`; for a cleanup step, write `when: always`"),
    ("continue_on_error allow_failure", "optional", ""),
    ("task type handler executor function", "kind", ""),
    ("data input body", "payload", ""),
    ("payload_file", "payload", "A job file holds the payload itself"),
    ("param parameters kwargs with", "params", ""),
    ("secret secrets secret_param", "secret_params", ""),
    ("secret secret_param secret_params", "secrets.names", ""),
    ("at run_at eta", "trigger_time", ""),
    ("in delay countdown", "trigger_time", "A delay would mean another time whenever the file is applied"),
    ("in countdown sleep wait", "delay", ""),
    ("start start_date starts_at", "start_time", ""),
    ("end end_date ends_at expires_at", "end_time", ""),
    ("first", "repeat.first_time", ""),
    ("jitter", "retry.exponential.jitter_percent", "To delay a schedule at random, use `spread`"),
    ("random_delay", "spread", ""),
    ("tag", "tags", "Write a list"),
    ("label node_selector", "labels", ""),
    ("comment desc summary display_name", "description", ""),
    ("owner_email team", "owner", ""),
    ("mailto on_success on_output notify_on_success notify_on_output", "notify.report_on", "Write `output` or `success`; `raftsman help notifications` describes the recipients"),
    ("email notifications alerts", "notify.on_failure", "`raftsman help notifications` describes the recipients"),
    ("feedback", "need_feedback", "Name the receiving node group in `submit_node_group`"),
    ("gate_concurrency gate_total_concurrency gate_rate gate_total_rate gate_ordered gate_breaker breaker circuit_breaker rate_limit", "gate.limits", ""),
];

/// Describes a key that `message` does not have.
pub(in crate::job_files) fn unknown_key_problem(message: &MessageDescriptor, key: &str) -> String {
    let (own, other, elsewhere) = match message.name() {
        "Job" => (
            &JOB,
            &STEP,
            "a step; list those in the job's `steps`, where they run together unless `after` orders them",
        ),
        "Step" => (&STEP, &JOB, "the whole job, and not to a step"),
        _ => return nested_problem(message, excerpt(key)),
    };
    let key = excerpt(key);
    let suggest = |(path, hint): (&str, &str)| format!("is unknown; did you mean {}? {hint}", nested(path));
    let problem = if let Some(found) = meaning(own, key) {
        suggest(found)
    } else if let Some((path, _)) = meaning(other, key) {
        format!("is unknown here; {} belongs to {elsewhere}", nested(path))
    } else if let Some(nearest) = nearest_name(key, own.fields.iter().map(|field| first_key(field.path))) {
        suggest((nearest, ""))
    } else if let Some(found) =
        nearest_name(key, guesses(own).map(|(name, _)| name)).and_then(|name| meaning(own, name))
    {
        suggest(found)
    } else {
        "is unknown; `raftsman help job-fields` lists all fields".to_owned()
    };
    problem.trim_end().to_owned()
}

/// Returns the path and the hint for a key that differs from a known name at most in letter case and separators.
fn meaning(section: &Section, key: &str) -> Option<(&'static str, &'static str)> {
    let key = letters(key);
    let paths = || section.fields.iter().map(|field| field.path);
    let plain = |path: &'static str| (path, "");
    let exact = paths().flat_map(|path| [first_key(path), path]).find(|path| letters(path) == key).map(plain);
    let guessed = || guesses(section).find(|(name, _)| letters(name) == key).map(|(_, found)| found);
    let inner =
        || paths().find(|path| path.rsplit('.').next().is_some_and(|last| letters(last) == key)).map(plain);
    exact.or_else(guessed).or_else(inner)
}

/// Returns each guessed key whose field is in the section, with that field and its hint.
fn guesses(section: &Section) -> impl Iterator<Item = (&'static str, (&'static str, &'static str))> {
    let known =
        GUESSES.iter().filter(move |(_, path, _)| section.fields.iter().any(|field| field.path == *path));
    known.flat_map(|&(names, path, hint)| names.split(' ').map(move |name| (name, (path, hint))))
}

/// Describes an unknown key of a nested message, which may be the short word for one of its fields.
fn nested_problem(message: &MessageDescriptor, key: &str) -> String {
    if let ("NotifyPolicy", Some(("notify.report_on", hint))) = (message.name(), meaning(&JOB, key)) {
        return format!("is unknown; did you mean report_on? {hint}").trim_end().to_owned();
    }
    let word = meaning(&JOB, key).and_then(|(path, _)| JOB.words().find(|(word, _)| *word == path));
    let field = word.and_then(|(_, long_forms)| message.get_field_by_name(long_forms[0].rsplit('.').next()?));
    match field {
        Some(field) => format!("is unknown; did you mean {}?", field.name()),
        None => unknown_field_problem(message, key),
    }
}

/// Shows how a path is written, because a key cannot contain its dots.
fn nested(path: &str) -> String {
    if !path.contains('.') {
        return path.to_owned();
    }
    format!("`{}: ...{}`", path.replace('.', ": {"), "}".repeat(path.matches('.').count()))
}

fn first_key(path: &str) -> &str {
    path.split_once('.').map_or(path, |(first, _)| first)
}

fn letters(text: &str) -> String {
    text.replace(['_', '-', '.', ' '], "").to_lowercase()
}

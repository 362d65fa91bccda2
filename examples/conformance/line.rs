//! Reads the fields of the suite's JSON commands, and writes JSON lines to standard output.

use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use raftsman::client::{Breaker, GateLimits, Step, Submit};
use raftsman::domain::OnConflict;
use raftsman::{JobClient, Retry};
use serde_json::Value;

/// Writes the line at once, because standard output is unbuffered while the process exits.
pub(crate) fn emit(line: &Value) {
    let line = format!("{line}\n");
    print!("{line}");
}

pub(crate) fn respond(command: &Value, mut response: Value) {
    response["answer"] = command["call"].clone();
    emit(&response);
}

pub(crate) fn text<'a>(line: &'a Value, name: &str) -> &'a str {
    line[name].as_str().unwrap_or_default()
}

pub(crate) fn texts<'a>(line: &'a Value, name: &str) -> impl Iterator<Item = &'a str> {
    line[name].as_array().into_iter().flatten().filter_map(Value::as_str)
}

pub(crate) fn bytes(line: &Value, name: &str) -> Bytes {
    BASE64_STANDARD.decode(text(line, name)).expect("the suite writes base64").into()
}

pub(crate) fn base64(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}

/// Parses a duration such as `250ms` or `5s`.
pub(crate) fn duration(line: &Value, name: &str) -> Option<Duration> {
    let text = line[name].as_str()?;
    let (number, unit) = text.split_at(text.find(|c: char| c.is_ascii_alphabetic())?);
    let number = number.parse().ok()?;
    Some(match unit {
        "ms" => Duration::from_millis(number),
        "m" => Duration::from_secs(60 * number),
        "h" => Duration::from_secs(3600 * number),
        _ => Duration::from_secs(number),
    })
}

/// Builds a submit from the suite's description of a job.
pub(crate) fn submit(client: &JobClient, job: &Value) -> Submit {
    let payload = match job["payload_bytes"].as_u64() {
        Some(size) => vec![b'x'; usize::try_from(size).expect("the size fits in a usize")].into(),
        None => bytes(job, "payload_base64"),
    };
    let mut submit = client.submit_raw(text(job, "kind"), payload);
    submit = duration(job, "debounce").into_iter().fold(submit, Submit::debounce);
    submit = job["task_id"].as_str().into_iter().fold(submit, Submit::task_id);
    submit = submit.node_group(text(job, "node_group"));
    for (name, value) in job["params"].as_object().into_iter().flatten() {
        submit = submit.param(name, value.as_str().unwrap_or_default());
    }
    if let Some(priority) = job["priority"].as_i64() {
        submit = submit.priority(i32::try_from(priority).expect("the priority fits in an i32"));
    }
    if let Some(delay) = duration(job, "delay") {
        submit = submit.run_in(delay);
    }
    if let Some(expression) = job["cron"].as_str() {
        submit = submit.cron(expression, job["time_zone"].as_str().unwrap_or("UTC"));
    }
    if let Some(interval) = duration(job, "every") {
        submit = submit.repeat(interval, job["count"].as_u64());
    }
    submit =
        job["steps"].as_array().into_iter().flatten().map(step).fold(with_flags(submit, job), Submit::step);
    if let Some(retries) = job["max_retries"].as_u64() {
        let retries = u32::try_from(retries).expect("max_retries fits in a u32");
        submit = submit.retry(match duration(job, "retry_delay") {
            Some(delay) => Retry::fixed(retries, delay),
            None => Retry::times(retries),
        });
    }
    if let Some(name) = job["gate"]["name"].as_str() {
        submit = submit.gate(name).gate_key(text(&job["gate"], "key")).gate_limits(gate_limits(&job["gate"]));
    }
    if let Some(kind) = job["failure_handler"].as_str() {
        submit = submit.failure_handler(kind);
    }
    if let Some(reclaims) = job["reclaims_max"].as_u64() {
        submit = submit.reclaims_max(u32::try_from(reclaims).expect("reclaims_max fits in a u32"));
    }
    if let Some(group) = job["feedback_group"].as_str() {
        submit = submit.feedback_to(group);
    }
    if let Some(traceparent) = job["traceparent"].as_str() {
        submit = submit.trace(traceparent, "");
    }
    match text(job, "on_conflict") {
        "REPLACE" => submit.on_conflict(OnConflict::Replace),
        "REJECT" => submit.on_conflict(OnConflict::Reject),
        _ => submit,
    }
}

/// Builds one submit of a `submit_burst` command.
pub(crate) fn burst_submit(client: &JobClient, line: &Value, index: u64) -> Submit {
    let (task_id, key) = (text(&line["job"], "task_id"), index % line["keys"].as_u64().unwrap_or(1));
    let job =
        submit(client, &line["job"]).param("index", index.to_string()).task_id(format!("{task_id}-{index}"));
    match text(line, "order") {
        "gate" => job.gate("ordered").gate_limits(GateLimits::new().ordered()).gate_key(key.to_string()),
        "debounce" => job.task_id(format!("{task_id}-{key}")).debounce(Duration::from_secs(3600)),
        _ => job,
    }
}

/// Sets the boolean options that jobs and declared schedules share.
pub(crate) fn with_flags(submit: Submit, job: &Value) -> Submit {
    let submit = if job["at_most_once"] == true { submit.at_most_once() } else { submit };
    let submit = if job["secret_payload"] == true { submit.secret_payload() } else { submit };
    let submit = match job["count_runs"].as_bool() {
        Some(true) => submit.count_runs(),
        Some(false) => submit.no_count_runs(),
        None => submit,
    };
    if job["fixed_delay"] == true { submit.fixed_delay() } else { submit }
}

fn gate_limits(gate: &Value) -> GateLimits {
    let options = &gate["breaker"];
    let Some(failures) = options["failures"].as_u64() else { return GateLimits::new() };
    let mut breaker = Breaker::new(u32::try_from(failures).expect("the failures fit in a u32"));
    if let Some((initial, max)) = duration(options, "probe_initial").zip(duration(options, "probe_max")) {
        breaker = breaker.probe(initial, max);
    }
    GateLimits::new()
        .breaker(duration(options, "give_up_after").into_iter().fold(breaker, Breaker::give_up_after))
}

fn step(line: &Value) -> Step {
    let step = match line["signal"].as_str() {
        Some(signal) => Step::wait_for_signal(text(line, "name"), signal),
        None => Step::new(text(line, "name"), text(line, "kind")),
    };
    if line["at_most_once"] == true { step.at_most_once() } else { step }
}

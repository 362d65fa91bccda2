//! Rewrites the words of `job submit` as the fields that they stand for, with the parsers of the flags.

use prost_reflect::Kind;

use super::mapping::{Mapping, text_node};
use crate::job::submit::{Backoff, JITTER_PERCENT_DEFAULT, Misfire, backoff, misfire};
use crate::job_files::convert::scalar;
use crate::job_files::fields::{STEP, Section};
use crate::job_files::tree::{Content, Entry, Node, Problem};

/// Returns the fields of a job, step or `defaults` without the words of `section`. Only a `tz` without a `cron` stays, for
/// [`apply_zone`]. The paths in errors start with `path`.
pub(super) fn expand(node: &Node, section: &Section, path: &str, problems: &mut Vec<Problem>) -> Mapping {
    let mut fields = Mapping::of(node);
    for (word, long_forms) in section.words() {
        let Some(entry) = node.entry(word) else { continue };
        let is_long_form = matches!(word, "cron" | "misfire") && !is_text(&entry.value);
        if is_long_form || word == "tz" && !has_cron(&fields) {
            continue;
        }
        fields.take(word);
        if let Some((long, other)) = long_forms.iter().find_map(|long| Some((long, occupant(&fields, long)?)))
        {
            let line = other.at.line;
            problems.push(entry.at.problem(format!(
                "{path}{word}: stands for {long}, which line {line} also sets; give only one of them"
            )));
        } else if let Err(problem) = rewrite(&mut fields, entry, long_forms[0]) {
            problems.push(entry.value.at.problem(format!("{path}{word}: {problem}")));
        }
    }
    fields
}

/// Moves a `tz` that was written apart from its `cron` into that. A default zone leaves other schedules alone.
pub(super) fn apply_zone(merged: &mut Mapping, own: &Node) -> Option<Problem> {
    let zone = merged.take("tz")?;
    let is_own = own.entry("tz").is_some();
    if !has_cron(merged) {
        let text = "tz: applies only to `cron`; an interval has no time zone, and a time has its own offset";
        return (is_own && !zone.value.is_null()).then(|| zone.at.problem(text));
    }
    if is_own || occupant(merged, "cron.time_zone").is_none() {
        merged.set("cron.time_zone", zone.at, zone.value);
    }
    None
}

/// Returns how `node` spells the field with this path, if it uses a short word for it.
pub(super) fn spelling(node: &Node, section: &Section, path: &str) -> Option<String> {
    if let Some((index, rest)) = path.strip_prefix("steps[").and_then(|rest| rest.split_once("].")) {
        let step = node.entry("steps")?.value.items()?.get(index.parse::<usize>().ok()?)?;
        return Some(format!("steps[{index}].{}", spelling(step, &STEP, rest)?));
    }
    let is_part =
        |inner: &str, outer: &str| inner.strip_prefix(outer).is_some_and(|rest| rest.starts_with('.'));
    let stands_for = |long: &&str| {
        path == *long || is_part(path, long) || is_part(long, path) && node.entry(path).is_none()
    };
    let mut written =
        section.words().filter(|(word, _)| node.entry(word).is_some_and(|entry| is_text(&entry.value)));
    written.find(|(_, long_forms)| long_forms.iter().any(stands_for)).map(|(word, _)| word.to_owned())
}

fn is_text(node: &Node) -> bool {
    node.text().is_some() && !node.is_null()
}

fn has_cron(fields: &Mapping) -> bool {
    fields.get("cron").is_some_and(|cron| cron.value.entries().is_some())
}

/// Returns the entry that already decides a field: its own, or that of a parent which is not a mapping.
fn occupant<'a>(fields: &'a Mapping, path: &str) -> Option<&'a Entry> {
    let Some((key, inner)) = path.split_once('.') else { return fields.get(path) };
    let parent = fields.get(key)?;
    if parent.value.entries().is_some() { parent.value.entry(inner) } else { Some(parent) }
}

fn rewrite(fields: &mut Mapping, Entry { key, at, value }: &Entry, long: &str) -> Result<(), String> {
    if value.is_null() {
        // A default schedule or retry policy is useless without its interval or its count, so all of it is unset.
        let path = match &**key {
            "every" if fields.get("repeat").is_none() => "repeat",
            "retries" if fields.get("retry").is_none() && fields.get("backoff").is_none() => "retry",
            _ => long,
        };
        fields.set(path, *at, value.clone());
        return Ok(());
    }
    let text = value.text().ok_or_else(|| value.is_not("a single value"))?;
    let mut set = |path: &str, value: Node| fields.set(path, *at, value);
    let shown = |shown: &dyn std::fmt::Display| text_node(value.at, &shown.to_string());
    let marker = || Node::new(value.at, Content::Map(Vec::new().into()));
    match &**key {
        "allow_overlap" => set(long, shown(&(scalar(&Kind::Bool, value)?.as_bool() == Some(false)))),
        "backoff" => match backoff(text)? {
            Backoff::Fixed(delay) => set("retry.fixed", shown(&delay)),
            Backoff::Exponential(initial, max) => {
                set("retry.exponential.initial", shown(&initial));
                set("retry.exponential.max", shown(&max));
                set("retry.exponential.jitter_percent", shown(&JITTER_PERCENT_DEFAULT));
            }
        },
        "misfire" => match misfire(text)? {
            Misfire::RunOnceLate => set("misfire.run_once_late", marker()),
            Misfire::Skip => set("misfire.skip", marker()),
            Misfire::CatchUp(count) => set("misfire.catch_up", shown(&count)),
        },
        _ => set(long, value.clone()),
    }
    Ok(())
}

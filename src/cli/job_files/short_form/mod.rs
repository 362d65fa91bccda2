//! The short form of jobs and steps: the words of `job submit`, `command` with its settings, and `http`.
//!
//! It is rewritten to the fields of `Job` while it is still a tree, so nothing that compares or applies jobs knows about
//! it. `words` rewrites a job and its defaults before they are merged. `command` and `http` follow the merge, because
//! the parts of one script or request can come from both. `shorten` goes the other way, for exports.

mod command;
mod http;
mod mapping;
mod mistakes;
mod shorten;
mod words;

use raftsman_domain::FieldError;

use super::convert::{job_descriptor, with_defaults};
use super::fields::{JOB, STEP};
use super::tree::{Budget, Content, EXPANSION_BYTES_MAX, Entry, Node, Problem};
use crate::job::NODE_GROUP_DEFAULT;
use command::Scope;
use mapping::{Mapping, text_node};

pub(super) use mistakes::literal_references;
pub(super) use shorten::shortened;

/// More than the fixed lines of any compiled payload, which the limit on expansion does not count.
const BOILERPLATE_BYTES: usize = 1024;

/// The `defaults` of a document.
#[derive(Clone, Debug)]
pub(super) struct Defaults<'a> {
    written: &'a Node,
    pub(super) expanded: Node,
    /// Whether steps get `shell`, `env`, `dir` and `retry`.
    reach_steps: bool,
}

impl<'a> Defaults<'a> {
    /// Rewrites a mapping, and also returns its errors.
    pub(super) fn new(written: &'a Node) -> (Defaults<'a>, Vec<Problem>) {
        let mut problems = Vec::new();
        let expanded = words::expand(written, &JOB, "", &mut problems).into_node();
        (Defaults { written, expanded, reach_steps: true }, problems)
    }

    /// Returns the same defaults for the job alone, if they would otherwise reach any of its steps.
    pub(super) fn without_steps(&self, job: &Node) -> Option<Defaults<'a>> {
        let has_setting =
            command::SETTINGS.into_iter().chain(["retry"]).any(|key| self.expanded.entry(key).is_some());
        (has_setting && job.entry("steps").is_some()).then(|| Defaults { reach_steps: false, ..self.clone() })
    }
}

/// Where the secret params of a job come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SecretSource {
    /// The job lists all of them, so a reference to another one is an error.
    Job,
    /// Flags or an enclosing workflow can add some.
    Anywhere,
}

/// A job in the long form, with its defaults.
#[derive(Debug)]
pub(super) struct Expansion<'a> {
    pub(super) node: Node,
    pub(super) problems: Vec<Problem>,
    /// What is an error in new work, but is accepted in a job that the cluster already has.
    pub(super) mistakes: Vec<Problem>,
    /// The size that quoting and the settings of workflows have added to the job and its steps.
    pub(super) added_bytes: usize,
    /// The job and then its defaults, as they were written.
    written: Vec<&'a Node>,
}

impl<'a> Expansion<'a> {
    pub(super) fn new(job: &'a Node, defaults: Option<&Defaults<'a>>, source: SecretSource) -> Expansion<'a> {
        let written = std::iter::once(job).chain(defaults.map(|defaults| defaults.written)).collect();
        let (mut problems, mut mistakes) = (Vec::new(), literal_references(job));
        if job.entries().is_none() {
            return Expansion { node: job.clone(), problems, mistakes, added_bytes: 0, written };
        }
        let own = words::expand(job, &JOB, "", &mut problems).into_node();
        let step_defaults =
            defaults.filter(|defaults| defaults.reach_steps).map(|defaults| &defaults.expanded);
        let defaults = defaults.map(|defaults| &defaults.expanded);
        let mut merged = match defaults {
            Some(defaults) => Mapping::of(&with_defaults(&own, defaults, Some(&job_descriptor()))),
            None => Mapping::of(&own),
        };
        mistakes.extend(defaults.and_then(|defaults| mistakes::lost_gate_key(&own, defaults, &merged)));
        mistakes.extend(mistakes::unused_settings(&own, defaults, &merged));
        let has_default_retry = step_defaults.is_some_and(|defaults| defaults.entry("retry").is_some());
        let step_retry = if has_default_retry && !is_at_most_once(&merged) {
            merged.given("retry").cloned()
        } else {
            None
        };
        drop_default_retries(&mut merged, &own);
        drop_default_closing(&mut merged, &own);
        problems.extend(words::apply_zone(&mut merged, &own));
        let secrets = (source == SecretSource::Job).then(|| {
            let entries = merged.given("secret_params").and_then(|entry| entry.value.entries());
            entries.unwrap_or_default().iter().map(|entry| entry.key.to_string()).collect::<Vec<_>>()
        });
        let (secrets, step_retry) = (secrets.as_deref(), step_retry.as_ref());
        let scope =
            Scope { path: "", own: &own, defaults, step_defaults, step_retry, inherited: None, secrets };
        let mut budget = Budget(EXPANSION_BYTES_MAX);
        let expanded = compile(&mut merged, &scope, &mut budget, &mut problems);
        if let Err(problem) = expanded {
            problems.push(problem);
            // Steps in the short form would cause further errors.
            merged.take("steps");
            merged.set("kind", job.at, text_node(job.at, "invalid"));
        }
        let added_bytes = EXPANSION_BYTES_MAX - budget.0;
        Expansion { node: merged.into_node(), problems, mistakes, added_bytes, written }
    }

    /// Returns a violation at its position, in the words that the file uses.
    pub(super) fn locate(&self, FieldError { field, problem }: &FieldError) -> Problem {
        let text = match &**field {
            "task_id" if self.lacks(field) => "name: is missing; give each job a name".to_owned(),
            "kind" if self.lacks(field) => {
                "kind: is missing; write a shell `command`, the `kind` of job that a worker runs, `steps`, or a URL as `http`"
                    .into()
            }
            _ => format!("{field}: {problem}"),
        };
        self.respell(field, self.node.locate(field).problem(text))
    }

    /// Replaces the path at the start of an error with the short word, if the file has that.
    pub(super) fn respell(&self, path: &str, problem: Problem) -> Problem {
        match (
            self.written.iter().find_map(|node| words::spelling(node, &JOB, path)),
            problem.text.strip_prefix(path),
        ) {
            (Some(word), Some(rest)) if !self.is_own_long_form(path) => problem.at.problem(word + rest),
            _ => problem,
        }
    }

    /// Whether the job itself has the long form, which replaces a short word in its defaults.
    fn is_own_long_form(&self, path: &str) -> bool {
        path.split('.').try_fold(self.written[0], |node, key| Some(&node.entry(key)?.value)).is_some()
    }

    fn lacks(&self, key: &str) -> bool {
        self.node.entry(key).is_none_or(|entry| entry.value.is_null())
    }
}

/// Gives a job or gate that names no node group the one of the command line.
pub(super) fn with_default_group(node: Node) -> Node {
    if node.entries().is_none() || node.entry("node_group").is_some_and(|entry| !entry.value.is_null()) {
        return node;
    }
    let mut fields = Mapping::of(&node);
    fields.set("node_group", node.at, text_node(node.at, NODE_GROUP_DEFAULT));
    fields.into_node()
}

/// A workflow and an at-most-once job cannot be retried, so the default number of retries is not meant for them.
fn drop_default_retries(merged: &mut Mapping, own: &Node) {
    let retries = |retry: &Node| retry.entry("retries_max")?.value.text()?.parse::<u32>().ok();
    let is_true = |node: &Node| node.text().is_some_and(|text| text.eq_ignore_ascii_case("true"));
    let cannot_retry =
        merged.given("steps").is_some_and(|steps| steps.value.items().is_some_and(|it| !it.is_empty()))
            || own.entry("at_most_once").is_some_and(|entry| is_true(&entry.value));
    let has_retries =
        merged.given("retry").and_then(|retry| retries(&retry.value)).is_some_and(|count| count > 0);
    if cannot_retry && has_retries {
        merged.take("retry");
        own.entry("retry").into_iter().for_each(|retry| merged.push(retry.clone()));
    }
}

/// Replaces the request or command of a job or step with a payload, and does the same for its steps. Quoting can multiply
/// the size of a text that many jobs share, such as a default `env`, so the growth is charged too.
fn compile(
    fields: &mut Mapping,
    scope: &Scope<'_>,
    budget: &mut Budget,
    problems: &mut Vec<Problem>,
) -> Result<(), Problem> {
    http::compile(fields, scope, problems);
    command::compile(fields, scope, problems);
    let shared = scope.defaults.or(scope.inherited).map_or(0, |shared| shared.bytes);
    budget.charge_bytes(
        fields.bytes().saturating_sub(scope.own.bytes + shared + BOILERPLATE_BYTES),
        scope.own.at,
    )?;
    expand_steps(fields, scope, budget, problems)
}

/// Only a schedule has later runs that could close its failures, so the default is not meant for other jobs.
fn drop_default_closing(merged: &mut Mapping, own: &Node) {
    let has_schedule = merged.given("cron").is_some() || merged.given("repeat").is_some();
    if !has_schedule && own.entry("close_failures").is_none() {
        merged.take("close_failures");
    }
}

/// Adds the errors of single steps to `problems`, and returns one that concerns all of them.
fn expand_steps(
    parent: &mut Mapping,
    scope: &Scope<'_>,
    budget: &mut Budget,
    problems: &mut Vec<Problem>,
) -> Result<(), Problem> {
    let Some(entry) = parent.given("steps").cloned() else { return Ok(()) };
    let Some(steps) = entry.value.items() else { return Ok(()) };
    let settings = command::settings_for_steps(scope)?;
    let inherited = Some(&settings).filter(|settings| settings.entries().is_some_and(|it| !it.is_empty()));
    let expand = |(index, step): (usize, &Node)| {
        if step.entries().is_none() {
            return Ok(step.clone());
        }
        budget.charge_bytes(inherited.map_or(0, |settings| settings.bytes), step.at)?;
        let path = format!("{}steps[{index}].", scope.path);
        let mut fields = words::expand(step, &STEP, &path, problems);
        let selected = selected_secrets(step);
        let secrets = selected.as_deref().or(scope.secrets);
        let step_retry = if is_at_most_once(&fields) { None } else { scope.step_retry };
        let scope = Scope {
            path: &path,
            own: step,
            defaults: None,
            step_defaults: None,
            step_retry,
            inherited,
            secrets,
        };
        compile(&mut fields, &scope, budget, problems)?;
        if let Some(retry) = step_retry {
            add_default_retry(&mut fields, retry);
        }
        Ok(fields.into_node())
    };
    let steps = steps.iter().enumerate().map(expand).collect::<Result<_, Problem>>()?;
    parent.set("steps", entry.at, Node::new(entry.value.at, Content::List(steps)));
    Ok(())
}

/// Only a step that executes something itself can be retried.
fn add_default_retry(step: &mut Mapping, default: &Entry) {
    if step.given("kind").is_none() || step.given("steps").is_some() {
        return;
    }
    let only = |retry: Option<Entry>| Node::new(default.at, Content::Map(retry.into_iter().collect()));
    let merged =
        with_defaults(&only(step.take("retry")), &only(Some(default.clone())), Some(&job_descriptor()));
    merged.entry("retry").into_iter().for_each(|retry| step.push(retry.clone()));
}

fn is_at_most_once(fields: &Mapping) -> bool {
    fields
        .given("at_most_once")
        .and_then(|entry| entry.value.text())
        .is_some_and(|text| text.eq_ignore_ascii_case("true"))
}

/// Returns the names in a step's `secrets`, or `None` if it receives all secret params.
fn selected_secrets(step: &Node) -> Option<Vec<String>> {
    let secrets = &step.entry("secrets")?.value;
    let names = secrets.entry("names").map_or(secrets, |names| &names.value).items().unwrap_or_default();
    (!secrets.is_null()).then(|| names.iter().filter_map(Node::text).map(str::to_owned).collect())
}

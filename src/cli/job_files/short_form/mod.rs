//! The short form of jobs and steps: the words of `job submit`, `command`, `env` and `dir`, and `http`.
//!
//! It is rewritten to the fields of `Job` while it is still a tree, so nothing that compares or applies jobs knows about
//! it. `words` rewrites a job and its defaults before they are merged. `command` and `http` follow the merge, because
//! the parts of one script or request can come from both. `shorten` goes the other way, for exports.

mod command;
mod http;
mod mapping;
mod shorten;
mod words;

use raftsman_domain::FieldError;
use raftsman_domain::shell_command::SHELL_KIND;

use super::convert::{job_descriptor, with_defaults};
use super::fields::{JOB, STEP};
use super::tree::{Content, Node, Problem};
use crate::job::NODE_GROUP_DEFAULT;
use command::Scope;
use mapping::{Mapping, text_node};

pub(super) use shorten::shortened;

/// The `defaults` of a document.
#[derive(Debug)]
pub(super) struct Defaults<'a> {
    written: &'a Node,
    pub(super) expanded: Node,
}

impl<'a> Defaults<'a> {
    /// Rewrites a mapping, and also returns its errors.
    pub(super) fn new(written: &'a Node) -> (Defaults<'a>, Vec<Problem>) {
        let mut problems = Vec::new();
        let expanded = words::expand(written, &JOB, "", &mut problems).into_node();
        (Defaults { written, expanded }, problems)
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
    pub(super) warnings: Vec<Problem>,
    /// The job and then its defaults, as they were written.
    written: Vec<&'a Node>,
}

impl<'a> Expansion<'a> {
    pub(super) fn new(job: &'a Node, defaults: Option<&Defaults<'a>>, source: SecretSource) -> Expansion<'a> {
        let written = std::iter::once(job).chain(defaults.map(|defaults| defaults.written)).collect();
        let (mut problems, mut warnings) = (Vec::new(), Vec::new());
        if job.entries().is_none() {
            return Expansion { node: job.clone(), problems, warnings, written };
        }
        let own = words::expand(job, &JOB, "", &mut problems).into_node();
        let defaults = defaults.map(|defaults| &defaults.expanded);
        let mut merged = match defaults {
            Some(defaults) => Mapping::of(&with_defaults(&own, defaults, Some(&job_descriptor()))),
            None => Mapping::of(&own),
        };
        warnings.extend(defaults.and_then(|defaults| lost_gate_key(&own, defaults, &merged)));
        warnings.extend(unused_environment(&own, &merged));
        problems.extend(words::apply_zone(&mut merged, &own));
        let secrets = (source == SecretSource::Job).then(|| {
            let entries = merged.given("secret_params").and_then(|entry| entry.value.entries());
            entries.unwrap_or_default().iter().map(|entry| entry.key.to_string()).collect::<Vec<_>>()
        });
        let scope = Scope { path: "", own: &own, defaults, secrets: secrets.as_deref() };
        http::compile(&mut merged, &scope, &mut problems);
        command::compile(&mut merged, &scope, &mut problems);
        expand_steps(&mut merged, &scope, &mut problems);
        Expansion { node: merged.into_node(), problems, warnings, written }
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

fn expand_steps(parent: &mut Mapping, scope: &Scope<'_>, problems: &mut Vec<Problem>) {
    let Some(entry) = parent.given("steps").cloned() else { return };
    let Some(steps) = entry.value.items() else { return };
    let expand = |(index, step): (usize, &Node)| {
        if step.entries().is_none() {
            return step.clone();
        }
        let path = format!("{}steps[{index}].", scope.path);
        let mut fields = words::expand(step, &STEP, &path, problems);
        let selected = selected_secrets(step);
        let scope =
            Scope { path: &path, own: step, defaults: None, secrets: selected.as_deref().or(scope.secrets) };
        http::compile(&mut fields, &scope, problems);
        command::compile(&mut fields, &scope, problems);
        expand_steps(&mut fields, &scope, problems);
        fields.into_node()
    };
    let steps = Content::List(steps.iter().enumerate().map(expand).collect());
    parent.set("steps", entry.at, Node::new(entry.value.at, steps));
}

/// Returns the names in a step's `secrets`, or `None` if it receives all secret params.
fn selected_secrets(step: &Node) -> Option<Vec<String>> {
    let secrets = &step.entry("secrets")?.value;
    let names = secrets.entry("names").map_or(secrets, |names| &names.value).items().unwrap_or_default();
    (!secrets.is_null()).then(|| names.iter().filter_map(Node::text).map(str::to_owned).collect())
}

/// Warns about a job that names another gate than the default one, and so does not get the default key. Some releases
/// did give it that key.
fn lost_gate_key(own: &Node, defaults: &Node, merged: &Mapping) -> Option<Problem> {
    let key = &defaults.entry("gate")?.value.entry("key")?.value;
    let gate = &merged.given("gate")?.value;
    let text = "gate: has another name than the gate in `defaults`, so the job does not get that gate's key; write its \
                `key` here, or `key: \"\"` if it has none";
    let is_lost = !key.is_null() && key.text() != Some("") && gate.entry("key").is_none();
    is_lost.then_some(own.entry("gate")?.at.problem(text))
}

/// Warns about a default `env` or `dir` that a job's scripts do not get. Other kinds of job are not expected to get it.
fn unused_environment(own: &Node, merged: &Mapping) -> Option<Problem> {
    let key =
        ["env", "dir"].into_iter().find(|key| own.entry(key).is_none() && merged.given(key).is_some())?;
    let mut has_script = false;
    let reason = match merged.given("steps") {
        Some(steps) => {
            steps.value.visit(&mut |step| {
                has_script |= step.entry("command").is_some() && step.entry(key).is_none()
            });
            "does not reach steps; write it in each step"
        }
        None => {
            let has_command = merged.given("command").is_some();
            let is_shell =
                merged.given("kind").map_or(has_command, |kind| kind.value.text() == Some(SHELL_KIND));
            has_script = is_shell
                && own.entry("command").is_none()
                && (!has_command || own.entry("payload").is_some());
            "does not apply to a payload; write the script as `command`"
        }
    };
    has_script
        .then(|| own.at.problem(format!("{key} in `defaults` {reason}, or unset it with `{key}: null`")))
}

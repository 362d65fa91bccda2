//! Decides whether two definitions describe the same work. The table in `fields` says which fields count for each purpose, and
//! [`normalized`] removes the differences between their values that never count.

pub mod counting;
mod fields;
pub(crate) mod position;
pub(crate) mod step_edits;

use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::shell_command::recover_script;
use raftsman_domain::workflow::{is_same_payload, normal_payload};
use raftsman_domain::{JobSpec, Step, Workflow};

use self::fields::{Purpose, differences, reduce_job, reduce_step, reduce_workflow};
use crate::rules::job_set::definition_hash;
use crate::schema::job_set::MemberExtension;
use crate::schema::level::Rule;

/// Hashes what runs and when, as it is written. It omits the job's key, so a renamed job has the same work. The result is
/// stored, so it must be the same in every release.
pub(crate) fn work_hash(spec: &JobSpec) -> u64 {
    definition_hash(&reduce_job(spec.clone(), Purpose::Rerun))
}

/// Like [`work_hash`], for the normal form of the values.
pub(crate) fn normal_work_hash(level: u32, spec: &JobSpec) -> u64 {
    definition_hash(&reduce_job(normalized(level, spec), Purpose::Rerun))
}

/// Whether both jobs run the same work at the same times.
pub fn is_same_work(level: u32, old: &JobSpec, new: &JobSpec) -> bool {
    normal_work_hash(level, old) == normal_work_hash(level, new)
}

/// Like [`is_same_work`], but ignores the steps if both jobs have some.
pub(crate) fn is_same_apart_from_steps(level: u32, old: &JobSpec, new: &JobSpec) -> bool {
    let mut unedited = new.clone();
    if old.extension.workflow.is_some() && new.extension.workflow.is_some() {
        unedited.extension.workflow.clone_from(&old.extension.workflow);
    }
    is_same_work(level, old, &unedited)
}

/// Like [`is_same_work`], but ignores the `shell`, `env` and `dir` of commands.
pub fn is_same_apart_from_settings(level: u32, old: &JobSpec, new: &JobSpec) -> bool {
    let [old, new] = [old, new].map(|spec| {
        let mut spec = JobSpec { payload: bare_command(&spec.payload), ..spec.clone() };
        spec.extension.workflow = spec.extension.workflow.as_deref().map(with_bare_commands);
        spec
    });
    is_same_work(level, &old, &new)
}

fn bare_command(payload: &Bytes) -> Bytes {
    recover_script(payload).map_or_else(|| payload.clone(), |script| script.source.command.into())
}

fn with_bare_commands(workflow: &Workflow) -> Arc<Workflow> {
    let mut workflow = workflow.clone();
    for step in &mut workflow.steps {
        step.payload = step.payload.as_ref().map(bare_command);
        step.workflow = step.workflow.as_deref().map(with_bare_commands);
    }
    Arc::new(workflow)
}

/// Whether both jobs are workflows, and their steps differ in more than tuning.
pub(crate) fn has_other_steps(level: u32, old: &JobSpec, new: &JobSpec) -> bool {
    let work = |steps: &Workflow| reduce_workflow(&normal_steps(level, steps), Purpose::Rerun);
    let both = old.extension.workflow.as_deref().zip(new.extension.workflow.as_deref());
    both.is_some_and(|(old, new)| work(old) != work(new))
}

/// Whether two steps do the same work. It ignores their names, their places in the graph and the order of their payloads' keys.
pub(crate) fn is_same_step(old: &Step, new: &Step) -> bool {
    let is_same = matches!((&old.payload, &new.payload), (Some(old), Some(new)) if is_same_payload(old, new));
    let payload = if is_same { old.payload.clone() } else { new.payload.clone() };
    let in_place = Step { name: old.name.clone(), after: old.after.clone(), payload, ..new.clone() };
    reduce_step(old.clone(), Purpose::Rerun) == reduce_step(in_place, Purpose::Rerun)
}

/// Names the parts that differ in the work that a person approves.
pub fn changed_work(level: u32, old: &JobSpec, new: &JobSpec) -> Vec<&'static str> {
    let [old, new] = [old, new].map(|spec| {
        // Shards are the only step of their job.
        let mut spec = normalized(level, spec);
        spec.extension.workflow = spec.definition();
        spec.extension.sharding = None;
        reduce_job(spec, Purpose::Approval)
    });
    let part = |field: &'static str| match field {
        "node_group" => "node group",
        "content_type" => "payload",
        "route" => "routing",
        "workflow" => "steps",
        other => other,
    };
    let mut parts = Vec::from_iter(differences(&old, &new, Purpose::Approval).into_iter().map(part));
    parts.dedup();
    parts
}

/// Whether checkpoints that were computed for `old` fit `new`. Input that is no longer retained counts as different.
pub(crate) fn has_same_input(level: u32, old: Option<&JobSpec>, new: &JobSpec) -> bool {
    old.is_some_and(|old| {
        differences(&normalized(level, old), &normalized(level, new), Purpose::Input).is_empty()
    })
}

/// Whether both revisions have the same occurrences and delay them equally.
pub(crate) fn has_same_times(old: &JobSpec, new: &JobSpec) -> bool {
    differences(old, new, Purpose::Times).is_empty()
}

impl MemberExtension {
    /// Whether this is the work that was last applied. `None` if the member has no hash of its work.
    pub(crate) fn has_work(&self, level: u32, spec: &JobSpec) -> Option<bool> {
        let written = self.work?;
        Some(
            written == work_hash(spec)
                || self.normal_work.unwrap_or(written) == normal_work_hash(level, spec),
        )
    }
}

/// Returns a copy for comparisons, in which the keys of all JSON payloads are sorted.
fn normalized(level: u32, spec: &JobSpec) -> JobSpec {
    let mut spec = spec.clone();
    if Rule::PayloadsAreNormalized.applies_at(level) {
        spec.payload = normal_payload(&spec.payload);
        if let Some(steps) = spec.extension.workflow.as_deref().map(|steps| normal_steps(level, steps)) {
            spec.extension.workflow = Some(steps);
        }
    }
    spec
}

fn normal_steps(level: u32, workflow: &Workflow) -> Arc<Workflow> {
    let mut workflow = workflow.clone();
    if Rule::PayloadsAreNormalized.applies_at(level) {
        for step in &mut workflow.steps {
            step.payload = step.payload.as_ref().map(normal_payload);
            step.workflow = step.workflow.as_deref().map(|nested| normal_steps(level, nested));
        }
    }
    Arc::new(workflow)
}

//! Input that replaces a job's own payload or params for one manually triggered run.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::workflow::Operand;
use super::{ContentType, JobSpec, StepName};

/// The input of one run, where it differs from the job's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RunOverrides {
    pub payload: Option<Bytes>,
    pub content_type: Option<ContentType>,
    /// Added to the job's params, replacing those with the same name.
    pub params: BTreeMap<String, String>,
}

impl RunOverrides {
    /// The maximum of [`RunOverrides::bytes`]. The overrides are rewritten with each change of the run's state.
    pub const BYTES_MAX: usize = 64 << 10;

    /// Returns the total size of the payload and the params.
    pub fn bytes(&self) -> usize {
        let params: usize = self.params.iter().map(|(name, value)| name.len() + value.len()).sum();
        self.payload.as_ref().map_or(0, Bytes::len) + params
    }

    /// Returns a param and the name of a condition's param, gate key or secret, if they differ only in ASCII letter case or
    /// punctuation. Both would have the same environment variable in a script.
    pub fn imitated_param<'a>(&'a self, job: &'a JobSpec) -> Option<(&'a str, &'a str)> {
        let steps = job.extension.workflow.iter().flat_map(|workflow| workflow.all_steps());
        let conditions = steps.filter_map(|step| {
            if let Operand::Param(name) = &step.only_if.as_ref()?.operand {
                Some(name.as_str())
            } else {
                None
            }
        });
        let secrets = job.secret_params.reveal().keys().map(String::as_str);
        let known: Vec<&str> = conditions.chain(job.gate_key_param()).chain(secrets).collect();
        // Names in other scripts all have the same simple variable, so they count only against an ASCII name.
        let is_alike = |given: &str, known: &str| {
            given.eq_ignore_ascii_case(known)
                || known.is_ascii() && given.chars().map(fold).eq(known.chars().map(fold))
        };
        let mut given = self.params.keys().map(String::as_str).filter(|name| !known.contains(name));
        given.find_map(|given| Some((given, *known.iter().find(|known| is_alike(given, known))?)))
    }

    /// Returns a new param and one of the job or its steps, if they differ like `db-host` and `db.host`. A job may have both on
    /// purpose, so the shell runner cannot reject such a pair.
    #[doc(hidden)]
    pub fn repunctuated_param<'a>(&'a self, job: &'a JobSpec) -> Option<(&'a str, &'a str)> {
        let variable = |name: &str| {
            let has_punctuation = name.contains(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            (name.is_ascii() && has_punctuation).then(|| name.chars().map(fold).collect::<String>())
        };
        let steps = job.extension.workflow.iter().flat_map(|workflow| workflow.all_steps());
        let known: BTreeSet<&String> =
            job.params.keys().chain(steps.flat_map(|step| step.params.keys())).collect();
        let owners: BTreeMap<String, &str> =
            known.iter().filter_map(|&name| Some((variable(name)?, name.as_str()))).collect();
        let new = self.params.keys().filter(|name| !known.contains(name));
        let mut pairs = new.filter_map(|given| Some((given.as_str(), *owners.get(&variable(given)?)?)));
        pairs.find(|(given, known)| !given.eq_ignore_ascii_case(known))
    }

    /// Returns a param and a step whose default would replace it. A step's value counts as a default unless it deviates from
    /// the workflow's own value of that param.
    #[doc(hidden)]
    pub fn shadowed_param<'a>(&'a self, job: &'a JobSpec) -> Option<(&'a str, &'a StepName)> {
        for step in job.extension.workflow.as_ref()?.all_steps() {
            for (name, own) in &step.params {
                let is_default = job.params.get(name).is_none_or(|inherited| inherited == own);
                if is_default && self.params.get(name).is_some_and(|given| given != own) {
                    return Some((name, &step.name));
                }
            }
        }
        None
    }

    /// Returns the specification that the run executes.
    pub fn applied_to(&self, job: &JobSpec) -> JobSpec {
        let mut job = job.clone();
        if let Some(payload) = &self.payload {
            job.payload = payload.clone();
        }
        if let Some(content_type) = &self.content_type {
            job.content_type = content_type.clone();
        }
        job.params.extend(self.params.clone());
        job
    }
}

/// Returns the character that stands for `c` in the name of a script's variable.
fn fold(c: char) -> char {
    if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' }
}

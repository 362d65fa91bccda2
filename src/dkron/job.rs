//! The answers of `GET /v1/jobs` and `GET /v1/jobs/{job}`: an array of jobs, a job, or several of either.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Deserializer, Map, Value};

use crate::import::snake;

/// What Dkron computes, and what stands there twice.
const COMPUTED: [&str; 7] =
    ["id", "success_count", "error_count", "last_success", "last_error", "status", "next"];

/// One job of Dkron, as its API names the fields.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Job {
    pub(super) name: String,
    pub(super) schedule: String,
    pub(super) timezone: String,
    pub(super) disabled: bool,
    pub(super) ephemeral: bool,
    pub(super) concurrency: String,
    pub(super) executor: String,
    pub(super) executor_config: BTreeMap<String, String>,
    pub(super) tags: BTreeMap<String, String>,
    pub(super) metadata: BTreeMap<String, String>,
    pub(super) retries: u32,
    pub(super) parent_job: String,
    pub(super) dependent_jobs: Vec<String>,
    pub(super) displayname: String,
    pub(super) owner: String,
    pub(super) owner_email: String,
    pub(super) starts_at: String,
    pub(super) expires_at: String,
    /// When it was to run next.
    pub(super) next: String,
    /// When it last succeeded and last failed.
    pub(super) last_runs: [String; 2],
    pub(super) processors: Vec<String>,
    /// Fields that this version does not know, and that say something.
    pub(super) others: Vec<String>,
    /// What is wrong with it.
    pub(super) wrong: Vec<String>,
}

/// A file's name and its jobs.
pub type JobsOfFile = (Arc<str>, Vec<Job>);

/// The jobs of a file.
///
/// # Errors
/// If it is not JSON, or not of jobs.
pub fn read(text: &str) -> Result<Vec<Job>, String> {
    let mut jobs = Vec::new();
    for value in Deserializer::from_str(text).into_iter::<Value>() {
        let value = value.map_err(|error| format!("is not JSON: {error}"))?;
        let values = match value {
            Value::Array(values) => values,
            one => vec![one],
        };
        for value in values {
            match value {
                Value::Object(object) if object.keys().any(|key| snake(key) == "name") => {
                    jobs.push(Job::read(object))
                }
                _ => {
                    let number = jobs.len() + 1;
                    return Err(format!(
                        "is JSON, but not the answer of GET /v1/jobs: entry {number} has no name"
                    ));
                }
            }
        }
    }
    Ok(jobs)
}

impl Job {
    fn read(object: Map<String, Value>) -> Job {
        // Go's structs are also printed with their own names: `ExecutorConfig`, `DisplayName`.
        let key = |key: String| snake(&key).replace("display_name", "displayname");
        let object = object.into_iter().map(|(name, value)| (key(name), value)).collect();
        let mut fields = Fields { object, wrong: Vec::new() };
        let mut job = Job {
            name: fields.text("name"),
            schedule: fields.text("schedule"),
            timezone: fields.text("timezone"),
            disabled: fields.flag("disabled"),
            ephemeral: fields.flag("ephemeral"),
            concurrency: fields.text("concurrency").trim().to_ascii_lowercase(),
            executor: fields.text("executor").trim().to_owned(),
            executor_config: fields.texts("executor_config"),
            tags: fields.texts("tags"),
            metadata: fields.texts("metadata"),
            retries: fields.count("retries"),
            parent_job: fields.text("parent_job"),
            dependent_jobs: fields.names("dependent_jobs"),
            displayname: fields.text("displayname"),
            owner: fields.text("owner"),
            owner_email: fields.text("owner_email"),
            starts_at: fields.text("starts_at"),
            expires_at: fields.text("expires_at"),
            next: fields.text("next"),
            last_runs: [fields.text("last_success"), fields.text("last_error")],
            processors: fields.names("processors"),
            ..Job::default()
        };
        let says_something = |(name, value): &(&String, &Value)| {
            let is_empty = matches!(value, Value::Null | Value::Bool(false))
                || value.as_str().is_some_and(str::is_empty)
                || value.as_array().is_some_and(Vec::is_empty)
                || value.as_object().is_some_and(Map::is_empty);
            !is_empty && !COMPUTED.contains(&name.as_str())
        };
        job.others = fields.object.iter().filter(says_something).map(|(name, _)| name.clone()).collect();
        job.wrong = fields.wrong;
        job
    }
}

/// Takes fields out; what is left over nobody asked for.
struct Fields {
    object: Map<String, Value>,
    wrong: Vec<String>,
}

impl Fields {
    fn text(&mut self, name: &str) -> String {
        let value = self.object.remove(name).unwrap_or_default();
        text(&value).unwrap_or_else(|| {
            self.wrong.push(format!("{name} is {value}, which is no text"));
            String::new()
        })
    }

    fn flag(&mut self, name: &str) -> bool {
        match self.text(name).trim().to_ascii_lowercase().as_str() {
            "true" | "1" | "yes" => true,
            "false" | "0" | "no" | "" => false,
            other => {
                self.wrong.push(format!("{name} is {other:?}, neither true nor false"));
                false
            }
        }
    }

    fn count(&mut self, name: &str) -> u32 {
        let text = self.text(name);
        let digits = text.trim().trim_end_matches(".0");
        if digits.is_empty() {
            return 0;
        }
        digits.parse().unwrap_or_else(|_| {
            self.wrong.push(format!("{name} is {text:?}, which is not a whole number"));
            0
        })
    }

    fn texts(&mut self, name: &str) -> BTreeMap<String, String> {
        match self.object.remove(name) {
            Some(Value::Object(object)) => {
                let texts = object.into_iter().map(|(name, value)| {
                    let text = text(&value).unwrap_or_else(|| value.to_string());
                    (name, text)
                });
                texts.collect()
            }
            None | Some(Value::Null) => BTreeMap::new(),
            Some(other) => {
                self.wrong.push(format!("{name} is {other}, which is no object"));
                BTreeMap::new()
            }
        }
    }

    /// The texts of an array, or the names in an object.
    fn names(&mut self, name: &str) -> Vec<String> {
        match self.object.remove(name) {
            Some(Value::Array(all)) => all.iter().filter_map(text).collect(),
            Some(Value::Object(object)) => object.into_iter().map(|(name, _)| name).collect(),
            _ => Vec::new(),
        }
    }
}

/// None for what has parts.
fn text(value: &Value) -> Option<String> {
    match value {
        Value::Null => Some(String::new()),
        Value::Bool(is) => Some(is.to_string()),
        Value::Number(number) => Some(number.to_string()),
        Value::String(text) => Some(text.clone()),
        Value::Array(_) | Value::Object(_) => None,
    }
}

//! Converts the extension fields of jobs and patches to the JSON of the log export.
//!
//! A field is exported under its declared name, in the format of its type. A field of a new type does not compile until the
//! type has a format here. Payloads and secrets must have a type that hides their contents.

use std::sync::Arc;

use raftsman_domain::extension::FieldVisitor;
use raftsman_domain::{
    Actor, BackfillOrigin, CalendarName, CloseFailures, Debounce, FanOut, JobGate, JobPatch, JobSpec, Kind,
    Labels, Millis, NotifyPolicy, Owner, Parent, ReportOn, Route, RunFailure, SpawnTarget, Tag, Timestamp,
    Workflow,
};
use serde_json::{Map, Value, json};

use super::log_entry_json::text;
use super::{log_gate_json, log_job_set_json, log_workflow_json};

/// Returns the extension fields that the job sets.
pub(super) fn job_fields(spec: &JobSpec) -> Map<String, Value> {
    let mut fields = ExportedFields(Map::new());
    spec.extension.visit_fields(&mut fields);
    fields.0
}

/// Returns the extension fields that the patch changes. A removed field is null.
pub(super) fn patch_fields(patch: &JobPatch) -> Map<String, Value> {
    let mut fields = ExportedFields(Map::new());
    patch.extension.visit_fields(&mut fields);
    fields.0
}

struct ExportedFields(Map<String, Value>);

impl<T: ExportFormat> FieldVisitor<T> for ExportedFields {
    fn visit(&mut self, name: &'static str, value: &T) {
        if let Some(value) = value.to_json() {
            self.0.insert(format!("{name}{}", T::NAME_SUFFIX), value);
        }
    }
}

trait ExportFormat {
    /// The unit, which is appended to the field's name.
    const NAME_SUFFIX: &'static str = "";

    /// Returns `None` if the export omits fields of this type.
    fn to_json(&self) -> Option<Value>;
}

impl<T: ExportFormat> ExportFormat for Option<T> {
    const NAME_SUFFIX: &'static str = T::NAME_SUFFIX;

    fn to_json(&self) -> Option<Value> {
        self.as_ref().map_or(Some(Value::Null), T::to_json)
    }
}

impl ExportFormat for Millis {
    const NAME_SUFFIX: &'static str = "_ms";

    fn to_json(&self) -> Option<Value> {
        Some(json!(self.get()))
    }
}

macro_rules! export_formats {
    ($($($type:ty),+ => |$value:pat_param| $json:expr;)*) => {
        $($(impl ExportFormat for $type {
            fn to_json(&self) -> Option<Value> {
                let $value = self;
                $json
            }
        })+)*
    };
}

export_formats! {
    bool, i32, i64, u32, u64, String, CalendarName, CloseFailures, Kind, Labels, Owner, ReportOn, Vec<Tag> => |value| Some(json!(value));
    Timestamp => |at| Some(json!(text(at)));
    NotifyPolicy => |policy| Some(log_job_set_json::notify_policy(*policy));
    Arc<Workflow> => |workflow| Some(log_workflow_json::workflow(workflow));
    Box<FanOut> => |fan_out| Some(log_workflow_json::fan_out(fan_out));
    Box<Route> => |route| Some(log_workflow_json::route(route));
    Vec<SpawnTarget> => |targets| Some(log_workflow_json::spawn_targets(targets));
    Box<JobGate> => |gate| Some(log_gate_json::job_gate(gate));
    Debounce => |debounce| Some(log_gate_json::debounce(*debounce));
    BackfillOrigin => |origin| Some(json!({"job": text(origin.job), "missing_only": origin.missing_only}));
    // The JobTracker sets these fields, so they are not part of the submitted job.
    Box<Actor>, Box<Parent>, Box<RunFailure> => |_| None;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patch_is_exported_with_the_released_names_and_null_for_removed_fields() {
        let mut spec =
            JobSpec::new("reports".parse().unwrap(), "nightly".parse().unwrap(), "shell".parse().unwrap());
        spec.extension.spread = Some(Millis::from_secs(2));
        assert_eq!(Value::Object(job_fields(&spec)), json!({"spread_ms": 2000}));
        let notify = log_job_set_json::notify_policy(NotifyPolicy::default());
        let expected = json!({
            "description": "", "owner": null, "tags": [], "notify": notify, "workflow": null, "sharding": null,
            "labels": {}, "sticky_key": null, "may_spawn": [], "gate": null, "calendar": null, "shift": 0,
            "start": null, "end": null, "spread_ms": 2000, "finish_within_ms": null,
            "at_most_once": false, "fixed_delay": false, "count_runs": false, "counts_skipped": false, "report_on": null,
            "secret_payload": false, "close_failures": "manually", "failure_handler": null, "reclaims_max": null,
        });
        assert_eq!(Value::Object(patch_fields(&JobPatch::restoring(&spec))), expected);
    }
}

//! The metadata that a job receives about its execution, as environment variables (shell runner) or headers
//! (HTTP runner). A test checks that docs/reference/workers.md shows the same table.
//!
//! The names never change, because jobs read them. A field that has no value for a job is omitted. Params are not in the table,
//! because the submitter chooses their names.

use raftsman_domain::Timestamp;
use raftsman_domain::presentation::error_line;
use raftsman_protocol::read_timestamp;

use super::JobContext;

/// One field of an execution's metadata.
pub(super) struct MetadataField {
    pub(super) variable: &'static str,
    pub(super) header: &'static str,
    /// The description in the manual.
    #[cfg_attr(
        not(test),
        expect(dead_code, reason = "only the test that checks the manual reads this field")
    )]
    description: &'static str,
    value: fn(&JobContext) -> Option<String>,
}

impl MetadataField {
    /// Returns the field's value, which may contain any characters, or `None` if the job has none.
    pub(super) fn value_for(&self, context: &JobContext) -> Option<String> {
        (self.value)(context)
    }
}

pub(super) const METADATA_FIELDS: &[MetadataField] = &[
    MetadataField {
        variable: "RAFTSMAN_JOB_ID",
        header: "x-raftsman-job-id",
        description: "The job id, such as `42.0`",
        value: |context| Some(context.job_id().into()),
    },
    MetadataField {
        variable: "RAFTSMAN_RUN_ID",
        header: "x-raftsman-run-id",
        description: "The run id, such as `42.0/3`; the same for every retry",
        value: |context| Some(context.run_id().into()),
    },
    MetadataField {
        variable: "RAFTSMAN_EXECUTION_ID",
        header: "x-raftsman-execution-id",
        description: "The id of this execution, such as `57.0`",
        value: |context| Some(context.execution_id().to_string()),
    },
    MetadataField {
        variable: "RAFTSMAN_FENCING_TOKEN",
        header: "x-raftsman-fencing-token",
        description: "The execution id as a number that increases with every attempt",
        value: |context| Some(context.fencing_token().to_string()),
    },
    MetadataField {
        variable: "RAFTSMAN_TASK_ID",
        header: "x-raftsman-task-id",
        description: "The submitter's name for the job",
        value: |context| Some(context.task_id().into()),
    },
    MetadataField {
        variable: "RAFTSMAN_NODE_GROUP",
        header: "x-raftsman-node-group",
        description: "The job's node group",
        value: |context| Some(context.node_group().into()),
    },
    MetadataField {
        variable: "RAFTSMAN_KIND",
        header: "x-raftsman-kind",
        description: "The job's kind",
        value: |context| Some(context.kind().into()),
    },
    MetadataField {
        variable: "RAFTSMAN_PLANNED_TIME",
        header: "x-raftsman-planned-time",
        description: "The run's scheduled time, such as `2031-04-05T06:07:08.009Z`; the same for every retry",
        value: |context| {
            Some(context.planned_time()).filter(|at| *at > Timestamp::ZERO).map(|at| at.to_string())
        },
    },
    MetadataField {
        variable: "RAFTSMAN_ATTEMPT",
        header: "x-raftsman-attempt",
        description: "The attempt number, starting at 1",
        value: |context| Some(context.attempt().to_string()),
    },
    MetadataField {
        variable: "RAFTSMAN_RETRIES",
        header: "x-raftsman-retries",
        description: "The number of retries that the run has used",
        value: |context| Some(context.retries().to_string()),
    },
    MetadataField {
        variable: "RAFTSMAN_RETRIES_LEFT",
        header: "x-raftsman-retries-left",
        description: "The number of retries that remain if this attempt fails",
        value: |context| context.retries_left().map(|retries| retries.to_string()),
    },
    MetadataField {
        variable: "RAFTSMAN_RECLAIMS",
        header: "x-raftsman-reclaims",
        description: "The number of earlier attempts that were lost with their TaskTracker; they may have \
         partly run",
        value: |context| Some(context.reclaims().to_string()),
    },
    MetadataField {
        variable: "RAFTSMAN_TASKTRACKER",
        header: "x-raftsman-tasktracker",
        description: "The identity of the TaskTracker",
        value: |context| Some(context.tasktracker().into()),
    },
    MetadataField {
        variable: "RAFTSMAN_STEP",
        header: "x-raftsman-step",
        description: "The name of the workflow step that created the job, if any",
        value: |context| context.step().map(str::to_owned),
    },
    MetadataField {
        variable: "RAFTSMAN_SHARD_INDEX",
        header: "x-raftsman-shard-index",
        description: "The job's index among the children of a fan-out, starting at 0",
        value: |context| context.shard().map(|shard| shard.index.to_string()),
    },
    MetadataField {
        variable: "RAFTSMAN_SHARD_TOTAL",
        header: "x-raftsman-shard-total",
        description: "The number of children of that fan-out",
        value: |context| context.shard().map(|shard| shard.total.to_string()),
    },
    MetadataField {
        variable: "RAFTSMAN_ITEM_KEY",
        header: "x-raftsman-item-key",
        description: "The key of the item that is the job's payload, if any",
        value: |context| context.item_key().map(str::to_owned),
    },
    MetadataField {
        variable: "RAFTSMAN_FAILURE_CAUSE",
        header: "x-raftsman-failure-cause",
        description: "For a failure handler: what ended the run, such as `WORKER_LOST`",
        value: |context| {
            context.failure().map(|failure| failure.cause().as_str_name().replace("RUN_FAILURE_CAUSE_", ""))
        },
    },
    MetadataField {
        variable: "RAFTSMAN_FAILURE_ERROR",
        header: "x-raftsman-failure-error",
        description: "The main line of that run's error",
        value: |context| context.failure().map(|failure| error_line(&failure.error)),
    },
    MetadataField {
        variable: "RAFTSMAN_FAILURE_OUTCOME_UNKNOWN",
        header: "x-raftsman-failure-outcome-unknown",
        description: "`true` if its at-most-once work may or may not have happened, otherwise `false`",
        value: |context| context.failure().map(|failure| failure.outcome_unknown.to_string()),
    },
    MetadataField {
        variable: "RAFTSMAN_FAILURE_RUN_ID",
        header: "x-raftsman-failure-run-id",
        description: "Its run id",
        value: |context| context.failure().map(|failure| failure.run_id.clone()),
    },
    MetadataField {
        variable: "RAFTSMAN_FAILURE_TASK_ID",
        header: "x-raftsman-failure-task-id",
        description: "Its task id",
        value: |context| context.failure().map(|failure| failure.task_id.clone()),
    },
    MetadataField {
        variable: "RAFTSMAN_FAILURE_KIND",
        header: "x-raftsman-failure-kind",
        description: "Its kind",
        value: |context| context.failure().map(|failure| failure.kind.clone()),
    },
    MetadataField {
        variable: "RAFTSMAN_FAILURE_PLANNED_TIME",
        header: "x-raftsman-failure-planned-time",
        description: "Its scheduled time",
        value: |context| Some(read_timestamp(context.failure()?.planned_time?).ok()?.to_string()),
    },
    MetadataField {
        variable: "TRACEPARENT",
        header: "traceparent",
        description: "The submitter's [W3C trace context](https://www.w3.org/TR/trace-context/), if any",
        value: |context| context.trace().map(|trace| trace.traceparent).filter(|parent| !parent.is_empty()),
    },
    MetadataField {
        variable: "TRACESTATE",
        header: "tracestate",
        description: "The vendor-specific part of the trace context, if any",
        value: |context| context.trace().map(|trace| trace.tracestate).filter(|state| !state.is_empty()),
    },
];

/// Returns all params under their original names as one JSON object.
pub(super) fn params_json(context: &JobContext) -> String {
    serde_json::to_string(context.params()).expect("a map of strings serializes to JSON")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::tests::context;
    use super::*;

    #[test]
    fn manual_contains_the_metadata_table() {
        let row = |field: &MetadataField| {
            format!("| `{}` | `{}` | {} |\n", field.variable, field.header, field.description)
        };
        let table: String = METADATA_FIELDS.iter().map(row).collect();
        let page = include_str!("../../docs/reference/workers.md");
        assert!(page.contains(&table), "docs/reference/workers.md must contain this table:\n{table}");
    }

    #[test]
    fn field_names_are_unique_and_valid_as_variables_and_headers() {
        let variables: BTreeSet<&str> = METADATA_FIELDS.iter().map(|field| field.variable).collect();
        let headers: BTreeSet<&str> = METADATA_FIELDS.iter().map(|field| field.header).collect();
        assert_eq!((variables.len(), headers.len()), (METADATA_FIELDS.len(), METADATA_FIELDS.len()));
        assert!(variables.iter().all(|name| name.bytes().all(|b| b.is_ascii_uppercase() || b == b'_')));
        assert!(headers.iter().all(|name| name.bytes().all(|b| b.is_ascii_lowercase() || b == b'-')));
    }

    #[test]
    fn job_receives_its_scheduled_time() {
        let (context, _, _) = context();
        let value_of = |variable| {
            METADATA_FIELDS.iter().find(|field| field.variable == variable).unwrap().value_for(&context)
        };
        assert_eq!(value_of("RAFTSMAN_PLANNED_TIME").as_deref(), Some("2031-04-05T06:07:08.009Z"));
        assert_eq!(value_of("RAFTSMAN_KIND").as_deref(), Some("k"));
        assert_eq!(value_of("TRACEPARENT"), None);
        assert_eq!(params_json(&context), r#"{"order-id":"77"}"#);
    }
}

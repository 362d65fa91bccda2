//! The metadata that a job receives about its execution, as environment variables (shell runner) or headers
//! (HTTP runner). A test checks that docs/guides/tasktracker.md shows the same table.
//!
//! Released names never change. A field that has no value for a job is omitted. Params are not in the table,
//! because the submitter chooses their names.

use super::JobContext;
use crate::domain::Timestamp;

/// One field of an execution's metadata.
pub(super) struct Fact {
    pub(super) variable: &'static str,
    pub(super) header: &'static str,
    /// The description in the manual.
    #[cfg_attr(not(test), expect(dead_code, reason = "only the test that checks the manual reads this field"))]
    meaning: &'static str,
    value: fn(&JobContext) -> Option<String>,
}

impl Fact {
    /// Returns the field's value, which may contain any characters, or `None` if the job has none.
    pub(super) fn of(&self, context: &JobContext) -> Option<String> {
        (self.value)(context)
    }
}

pub(super) const FACTS: &[Fact] = &[
    Fact {
        variable: "RAFTSMAN_JOB_ID",
        header: "x-raftsman-job-id",
        meaning: "The job id, such as `42.0`",
        value: |context| Some(context.job_id().into()),
    },
    Fact {
        variable: "RAFTSMAN_RUN_ID",
        header: "x-raftsman-run-id",
        meaning: "The run id, such as `42.0/3`; the same for every retry",
        value: |context| Some(context.run_id().into()),
    },
    Fact {
        variable: "RAFTSMAN_EXECUTION_ID",
        header: "x-raftsman-execution-id",
        meaning: "The id of this execution, such as `57.0`",
        value: |context| Some(context.execution_id().to_string()),
    },
    Fact {
        variable: "RAFTSMAN_FENCING_TOKEN",
        header: "x-raftsman-fencing-token",
        meaning: "The execution id as a number that increases with every attempt",
        value: |context| Some(context.fencing_token().to_string()),
    },
    Fact {
        variable: "RAFTSMAN_TASK_ID",
        header: "x-raftsman-task-id",
        meaning: "The submitter's name for the job",
        value: |context| Some(context.task_id().into()),
    },
    Fact {
        variable: "RAFTSMAN_NODE_GROUP",
        header: "x-raftsman-node-group",
        meaning: "The job's node group",
        value: |context| Some(context.node_group().into()),
    },
    Fact {
        variable: "RAFTSMAN_KIND",
        header: "x-raftsman-kind",
        meaning: "The job's kind",
        value: |context| Some(context.kind().into()),
    },
    Fact {
        variable: "RAFTSMAN_PLANNED_TIME",
        header: "x-raftsman-planned-time",
        meaning: "The run's scheduled time, such as `2031-04-05T06:07:08.009Z`; the same for every retry",
        value: |context| {
            Some(context.planned_time()).filter(|at| *at > Timestamp::ZERO).map(|at| at.to_string())
        },
    },
    Fact {
        variable: "RAFTSMAN_ATTEMPT",
        header: "x-raftsman-attempt",
        meaning: "The attempt number, starting at 1",
        value: |context| Some(context.attempt().to_string()),
    },
    Fact {
        variable: "RAFTSMAN_RETRIES",
        header: "x-raftsman-retries",
        meaning: "The number of retries that the run has used",
        value: |context| Some(context.retries().to_string()),
    },
    Fact {
        variable: "RAFTSMAN_RECLAIMS",
        header: "x-raftsman-reclaims",
        meaning: "The number of earlier attempts that were lost with their TaskTracker; they may have \
         partly run",
        value: |context| Some(context.reclaims().to_string()),
    },
    Fact {
        variable: "RAFTSMAN_TASKTRACKER",
        header: "x-raftsman-tasktracker",
        meaning: "The identity of the TaskTracker",
        value: |context| Some(context.tasktracker().into()),
    },
    Fact {
        variable: "TRACEPARENT",
        header: "traceparent",
        meaning: "The submitter's [W3C trace context](https://www.w3.org/TR/trace-context/), if any",
        value: |context| context.trace().map(|trace| trace.traceparent).filter(|parent| !parent.is_empty()),
    },
    Fact {
        variable: "TRACESTATE",
        header: "tracestate",
        meaning: "The vendor-specific part of the trace context, if any",
        value: |context| context.trace().map(|trace| trace.tracestate).filter(|state| !state.is_empty()),
    },
];

/// Returns all params under their original names as one JSON object.
pub(super) fn params(context: &JobContext) -> String {
    serde_json::to_string(context.params()).expect("a map of strings serializes to JSON")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::tests::context;
    use super::*;

    #[test]
    fn the_page_shows_the_table() {
        let row = |fact: &Fact| format!("| `{}` | `{}` | {} |\n", fact.variable, fact.header, fact.meaning);
        let table: String = FACTS.iter().map(row).collect();
        let page = include_str!("../../docs/guides/tasktracker.md");
        assert!(page.contains(&table), "docs/guides/tasktracker.md must contain this table:\n{table}");
    }

    #[test]
    fn each_fact_has_names_of_its_own_that_a_shell_and_http_take() {
        let variables: BTreeSet<&str> = FACTS.iter().map(|fact| fact.variable).collect();
        let headers: BTreeSet<&str> = FACTS.iter().map(|fact| fact.header).collect();
        assert_eq!((variables.len(), headers.len()), (FACTS.len(), FACTS.len()));
        assert!(variables.iter().all(|name| name.bytes().all(|b| b.is_ascii_uppercase() || b == b'_')));
        assert!(headers.iter().all(|name| name.bytes().all(|b| b.is_ascii_lowercase() || b == b'-')));
    }

    #[test]
    fn a_job_learns_for_which_instant_it_is() {
        let (context, _, _) = context();
        let told = |variable| FACTS.iter().find(|fact| fact.variable == variable).unwrap().of(&context);
        assert_eq!(told("RAFTSMAN_PLANNED_TIME").as_deref(), Some("2031-04-05T06:07:08.009Z"));
        assert_eq!(told("RAFTSMAN_KIND").as_deref(), Some("k"));
        assert_eq!(told("TRACEPARENT"), None);
        assert_eq!(params(&context), r#"{"order-id":"77"}"#);
    }
}

//! What a job learns about its execution, whoever runs it: one table for the environment that the shell runner gives and
//! the headers that the http runner sends. docs/guides/tasktracker.md shows the same table; a test holds them together.
//!
//! Names stay as they are once they are released; a value that a job has not got is left out. Params are beside the table,
//! since their names are the submitter's.

use super::JobContext;
use crate::domain::Timestamp;

/// One thing that a job learns.
pub(super) struct Fact {
    pub(super) variable: &'static str,
    pub(super) header: &'static str,
    /// For the page.
    #[cfg_attr(not(test), expect(dead_code, reason = "only the test that compares the page reads it"))]
    meaning: &'static str,
    value: fn(&JobContext) -> Option<String>,
}

impl Fact {
    /// As text of any characters; `None` if this job has not got it.
    pub(super) fn of(&self, context: &JobContext) -> Option<String> {
        (self.value)(context)
    }
}

pub(super) const FACTS: &[Fact] = &[
    Fact {
        variable: "RAFTSMAN_JOB_ID",
        header: "x-raftsman-job-id",
        meaning: "the job, such as `42.0`",
        value: |context| Some(context.job_id().into()),
    },
    Fact {
        variable: "RAFTSMAN_RUN_ID",
        header: "x-raftsman-run-id",
        meaning: "the run, such as `42.0/3`; the same for each retry",
        value: |context| Some(context.run_id().into()),
    },
    Fact {
        variable: "RAFTSMAN_EXECUTION_ID",
        header: "x-raftsman-execution-id",
        meaning: "this attempt, such as `57.0`",
        value: |context| Some(context.execution_id().to_string()),
    },
    Fact {
        variable: "RAFTSMAN_FENCING_TOKEN",
        header: "x-raftsman-fencing-token",
        meaning: "this attempt as a number that only grows: see below",
        value: |context| Some(context.fencing_token().to_string()),
    },
    Fact {
        variable: "RAFTSMAN_TASK_ID",
        header: "x-raftsman-task-id",
        meaning: "the submitter's name of the job",
        value: |context| Some(context.task_id().into()),
    },
    Fact {
        variable: "RAFTSMAN_NODE_GROUP",
        header: "x-raftsman-node-group",
        meaning: "its node group",
        value: |context| Some(context.node_group().into()),
    },
    Fact {
        variable: "RAFTSMAN_KIND",
        header: "x-raftsman-kind",
        meaning: "its kind",
        value: |context| Some(context.kind().into()),
    },
    Fact {
        variable: "RAFTSMAN_PLANNED_TIME",
        header: "x-raftsman-planned-time",
        meaning: "when the run was due, such as `2031-04-05T06:07:08.009Z`; the same for each retry",
        value: |context| {
            Some(context.planned_time()).filter(|at| *at > Timestamp::ZERO).map(|at| at.to_string())
        },
    },
    Fact {
        variable: "RAFTSMAN_ATTEMPT",
        header: "x-raftsman-attempt",
        meaning: "1, or more for a run that comes again",
        value: |context| Some(context.attempt().to_string()),
    },
    Fact {
        variable: "RAFTSMAN_RETRIES",
        header: "x-raftsman-retries",
        meaning: "how many earlier attempts asked for a retry",
        value: |context| Some(context.retries().to_string()),
    },
    Fact {
        variable: "RAFTSMAN_RECLAIMS",
        header: "x-raftsman-reclaims",
        meaning: "how many were lost with their TaskTracker, nobody knows how far they came",
        value: |context| Some(context.reclaims().to_string()),
    },
    Fact {
        variable: "RAFTSMAN_TASKTRACKER",
        header: "x-raftsman-tasktracker",
        meaning: "the identity of the TaskTracker",
        value: |context| Some(context.tasktracker().into()),
    },
    Fact {
        variable: "TRACEPARENT",
        header: "traceparent",
        meaning: "the submitter's [trace context](https://www.w3.org/TR/trace-context/), if any",
        value: |context| context.trace().map(|trace| trace.traceparent).filter(|parent| !parent.is_empty()),
    },
    Fact {
        variable: "TRACESTATE",
        header: "tracestate",
        meaning: "its second part",
        value: |context| context.trace().map(|trace| trace.tracestate).filter(|state| !state.is_empty()),
    },
];

/// All params with their names as they are, as one JSON object.
pub(super) fn params(context: &JobContext) -> String {
    serde_json::to_string(context.params()).expect("a map of texts can be written as JSON")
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
        assert!(page.contains(&table), "docs/guides/tasktracker.md has another table than this:\n{table}");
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

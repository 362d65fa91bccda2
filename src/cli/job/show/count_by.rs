//! `raftsman job list --count-by`: counts the matching jobs by some of their fields. It holds one counter for each
//! combination of values, and no job.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;

use clap::ValueEnum;
use raftsman_protocol::pb;
use serde_json::{Map, Value};

use crate::common::json;
use crate::common::output::row_spool::RowSpool;
use crate::common::output::{Column, Output, Row, column};
use crate::common::pagination::Limit;

/// A field by which jobs are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum CountField {
    /// The node group
    Group,
    /// The kind
    Kind,
    /// The token or person that submitted the job; empty without authentication
    Submitter,
    /// The node group of the submitting JobClient, if it has named one
    #[value(alias = "submit_group")]
    SubmitGroup,
    /// The owner
    Owner,
    /// The state
    State,
}

impl CountField {
    /// Returns the field's column, and its name in JSON.
    fn names(self) -> (Column, &'static str) {
        match self {
            CountField::Group => (column("NODE_GROUP"), "node_group"),
            CountField::Kind => (column("KIND"), "kind"),
            CountField::Submitter => (column("SUBMITTER"), "submitted_by"),
            CountField::SubmitGroup => (column("SUBMIT_GROUP"), "submit_node_group"),
            CountField::Owner => (column("OWNER"), "owner"),
            CountField::State => (column("STATE"), "state"),
        }
    }

    fn of(self, job: &pb::StoredJob) -> Option<&str> {
        Some(match self {
            CountField::Group => &job.spec.as_ref()?.node_group,
            CountField::Kind => &job.spec.as_ref()?.kind,
            CountField::Submitter => &job.submitted_by,
            CountField::SubmitGroup => &job.spec.as_ref()?.submit_node_group,
            CountField::Owner => &job.spec.as_ref()?.owner,
            CountField::State => json::job_state(job.state()),
        })
    }
}

pub(super) struct JobCounts {
    fields: Vec<CountField>,
    counts: BTreeMap<Vec<String>, u64>,
}

impl JobCounts {
    pub(super) fn by(fields: Vec<CountField>) -> JobCounts {
        JobCounts { fields, counts: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, job: &pb::StoredJob) {
        let values = self.fields.iter().map(|field| field.of(job).unwrap_or_default().to_owned());
        *self.counts.entry(values.collect()).or_default() += 1;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }

    /// Prints the largest count first. The limit applies to the printed rows.
    pub(super) fn print(self, output: Output, limit: &Limit) -> io::Result<()> {
        let columns: Vec<_> =
            std::iter::once(column("COUNT")).chain(self.fields.iter().map(|field| field.names().0)).collect();
        let mut counts = Vec::from_iter(self.counts);
        counts.sort_by_key(|(_, count)| Reverse(*count));
        if limit.rows_to_request() > 0 {
            counts.truncate(limit.rows_to_request());
        }
        let mut rows = RowSpool::new(output, &columns, limit);
        for (values, count) in counts {
            let names = self.fields.iter().map(|field| field.names().1.to_owned());
            let mut json: Map<String, Value> =
                names.zip(values.iter().map(|value| Value::from(value.as_str()))).collect();
            json.insert("count".into(), count.into());
            let id = values.join("\t");
            rows.push(&Row { id, cells: std::iter::once(count.to_string()).chain(values).collect(), json })?;
        }
        rows.print()
    }
}

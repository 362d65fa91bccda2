//! Tests of reading and writing job files. `tests/cli/job_files` covers the commands.

mod applying;
mod combinations;
mod commands;
mod fields;
mod in_memory;
mod inputs;
mod reading;
mod requests;
mod round_trip;
mod short_form;
mod workflows;

use raftsman_protocol::pb;

use super::read::{JobFiles, read_sources};
use super::source::Source;
use super::tree::{Budget, EXPANSION_BYTES_MAX};

fn read(name: &str, content: impl AsRef<[u8]>) -> Result<JobFiles, Vec<String>> {
    let source = Source { path: name.into(), bytes: content.as_ref().to_vec() };
    read_sources(&[source], None, Budget(EXPANSION_BYTES_MAX), &mut Default::default())
}

/// Reads a document with one job, whose fields are in line 3.
fn only_job(defaults: &str, fields: &str) -> Result<pb::Job, String> {
    let files = read("a.yaml", format!("defaults: {{{defaults}}}\njobs:\n- {{{fields}}}\n"));
    Ok(files.map_err(|errors| errors.join("\n"))?.definitions.remove(0).job)
}

#[test]
fn checked_in_schema_is_current() {
    expect_test::expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/job-file.schema.json")]
        .assert_eq(&super::schema::json_schema());
}

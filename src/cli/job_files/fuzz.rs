//! Fuzz target: every job file is either rejected with messages, or its jobs survive writing and reading.

use raftsman_protocol::pb;

use super::FileFormat;
use super::read::{JobFiles, read_sources};
use super::source::Source;
use super::tree::Budget;
use super::variables::Variables;
use super::write::write_exactly;

/// A small limit on expansion, so that memory stays proportional to the input.
const EXPANSION_BYTES: usize = 16 << 10;

/// Reads `data` as YAML and as JSON. It resolves no secrets, so it reads neither files nor the environment.
pub fn job_file(data: &[u8]) {
    for (name, format) in [("jobs.yaml", FileFormat::Yaml), ("jobs.json", FileFormat::Json)] {
        let read = |bytes: &[u8]| {
            let source = Source { path: name.into(), bytes: bytes.to_vec() };
            read_sources(&[source], None, Budget(EXPANSION_BYTES), &mut Variables::default()).map(definitions)
        };
        match read(data) {
            Err(errors) => assert!(!errors.is_empty(), "the file was rejected without a message"),
            Ok(jobs) => {
                let written = write_exactly(&jobs, &[], None, format);
                assert_eq!(
                    read(written.as_bytes()),
                    Ok(jobs),
                    "the jobs must survive a round trip:\n{written}"
                );
            }
        }
    }
}

fn definitions(files: JobFiles) -> Vec<pb::JobDefinition> {
    let definitions = files.definitions.into_iter().map(|definition| {
        let mut names: Vec<String> = definition.secrets.into_iter().map(|secret| secret.name).collect();
        names.sort();
        pb::JobDefinition { job: Some(definition.job), stored_secret_params: names, ..definition.options }
    });
    definitions.collect()
}

//! Writing a job and reading it gives the same job. `RAFTSMAN_SEED=7` replays a seed.

use std::collections::BTreeSet;

use fastrand::Rng;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, Value};
use raftsman_domain::{Millis, Timestamp};
use raftsman_protocol::json::{entry_value, from_text};
use raftsman_protocol::{parse_job, pb};

use super::read;
use crate::job_files::convert::{job_descriptor, object_type, to_job};
use crate::job_files::tree::{Budget, Builder};
use crate::job_files::write::write_exactly;
use crate::job_files::{FileFormat, json, source, write_jobs, yaml};

const CASES: usize = 500;
/// Only messages up to this depth get steps, which keeps the cases small.
const STEPS_DEPTH_MAX: usize = 2;
#[rustfmt::skip]
const AWKWARD: &[&str] = &[
    "", "no", "Y", "null", "~", "true", "08:30", "1e3", "007", "0x1f", ".inf", "2031-04-05", "10m", "<<", "=", "---",
    "...", "- ", ": ", " #", "? ", "&a", "*a", "!", "|", ">", "%", "@", "`", "'", "\"", "\\", "{", "]", ",", " ", "\t",
    "\n", "\n", "\r", "\r\n", "\0", "\u{7f}", "\u{85}", "\u{a0}", "\u{2028}", "\u{feff}", "\u{ffff}", "é", "😀", "word",
    "echo 1\n", "a\n\n  b", "{\"a\": 1.0}",
];

/// Generates messages from their descriptors, so that a new field is covered without a change here.
struct Generator {
    rng: Rng,
    /// The fields that have had a value other than their default.
    covered: BTreeSet<String>,
    depth: usize,
}

impl Generator {
    fn message(&mut self, descriptor: &MessageDescriptor) -> DynamicMessage {
        let mut message = DynamicMessage::new(descriptor.clone());
        self.depth += 1;
        for field in descriptor.fields() {
            if self.rng.bool() || field.name() == "steps" && self.depth > STEPS_DEPTH_MAX {
                continue;
            }
            let count = self.rng.usize(0..4);
            let value = if field.is_map() {
                let entries =
                    (0..count).map(|_| (MapKey::String(self.text()), self.value(&entry_value(&field))));
                Value::Map(entries.collect())
            } else if field.is_list() {
                Value::List((0..count).map(|_| self.value(&field)).collect())
            } else {
                self.value(&field)
            };
            message.set_field(&field, value);
        }
        self.depth -= 1;
        let present = descriptor.fields().filter(|field| message.has_field(field));
        self.covered.extend(present.map(|field| field.full_name().to_owned()));
        message
    }

    fn value(&mut self, field: &FieldDescriptor) -> Value {
        if let Some(descriptor) = object_type(field) {
            return Value::Message(self.message(&descriptor));
        }
        let kind = field.kind();
        let ms = self.rng.u64(..100_000) * [1, 1000, 60_000, 86_400_000][self.rng.usize(..4)];
        let text = match &kind {
            Kind::Bytes if self.rng.bool() => return Value::Bytes(vec![0xFF, self.rng.u8(..), 0].into()),
            Kind::String | Kind::Bytes => self.text(),
            Kind::Bool => self.rng.bool().to_string(),
            Kind::Int32 => self.rng.i32(..).to_string(),
            Kind::Uint32 => self.rng.u32(..).to_string(),
            Kind::Int64 => self.rng.i64(..).to_string(),
            Kind::Enum(values) => {
                let numbers: Vec<i32> = values.values().map(|value| value.number()).collect();
                return Value::EnumNumber(numbers[self.rng.usize(..numbers.len())]);
            }
            Kind::Message(message) if message.name() == "Duration" => Millis::new(ms).to_string(),
            Kind::Message(message) if message.name() == "Timestamp" => Timestamp::from_millis(ms).to_string(),
            _ => panic!("add a generator for the type of {}", field.full_name()),
        };
        from_text(&kind, &text).unwrap()
    }

    fn text(&mut self) -> String {
        let text: String =
            (0..self.rng.usize(1..4)).map(|_| AWKWARD[self.rng.usize(..AWKWARD.len())]).collect();
        // YAML writes long keys differently.
        if self.rng.usize(..100) == 0 { text.repeat(1100) } else { text }
    }
}

fn all_fields(message: &MessageDescriptor) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for field in message.fields() {
        names.insert(field.full_name().to_owned());
        names.extend(object_type(&field).iter().filter(|inner| *inner != message).flat_map(all_fields));
    }
    names
}

/// Reads the only job of a file and the names of its secrets, without validating the job.
fn read_unvalidated(written: &str, format: FileFormat) -> (pb::Job, Vec<String>) {
    let (text, mut budget) = (source::decode(written.as_bytes()).unwrap(), Budget(0));
    let mut builder = Builder::new(&mut budget);
    let parsed = match format {
        FileFormat::Yaml => yaml::parse(&text, &mut builder),
        FileFormat::Json => json::parse(&text, &mut builder),
    };
    assert_eq!(parsed, Ok(()), "{written}");
    let (job, findings) = to_job(&builder.documents[0].entry("jobs").unwrap().value.items().unwrap()[0]);
    assert!(builder.problems.is_empty() && findings.problems.is_empty(), "{findings:?}\n{written}");
    (job, findings.secrets.into_iter().map(|secret| secret.name).collect())
}

fn definition(job: pb::Job) -> pb::JobDefinition {
    pb::JobDefinition { job: Some(job), ..Default::default() }
}

#[test]
fn every_field_survives_writing_and_reading() {
    let seed = std::env::var("RAFTSMAN_SEED").ok().and_then(|text| text.parse().ok());
    let seed: u64 = seed.unwrap_or_else(|| fastrand::u64(..));
    println!("seed {seed}: replay it with RAFTSMAN_SEED={seed}");
    let mut generator = Generator { rng: Rng::with_seed(seed), covered: BTreeSet::new(), depth: 0 };
    for _ in 0..CASES {
        let mut job: pb::Job = generator.message(&job_descriptor()).transcode_to().unwrap();
        let definitions = [definition(job.clone())];
        let names = std::mem::take(&mut job.secret_params).into_keys().collect::<Vec<_>>();
        let expected = (job, names);
        for format in [FileFormat::Yaml, FileFormat::Json] {
            let written = write_exactly(&definitions, &[], None, format);
            assert_eq!(read_unvalidated(&written, format), expected, "{written}");
        }
    }
    assert_eq!(generator.covered, all_fields(&job_descriptor()), "every field must be generated");
}

#[test]
fn defaults_and_secret_values_are_omitted() {
    let text = r#"set: reports
jobs:
  - task_id: nightly
    node_group: "no"
    kind: sh
    payload: |
      echo 1
      echo 2
    params:
      at: "08:30"
      filter: '{"a": 1}'
    cron:
      expression: "0 2 * * *"
    retry:
      retries_max: 3
    run_timeout: 2h
    secret_params:
      PASSWORD:
    tags:
      - daily
"#;
    let job = read("a.yaml", text).unwrap().definitions.remove(0).job;
    let mut stored = pb::Job::from(parse_job(job, Timestamp::ZERO).unwrap());
    stored.secret_params.insert("PASSWORD".into(), "hunter2".into());
    assert_eq!(write_jobs(&[definition(stored)], Some("reports"), FileFormat::Yaml), text);
}

//! Steps and sharding in job files, in the file of a submit, and in the output of a script.

use raftsman_domain::Timestamp;
use raftsman_protocol::{parse_job, pb};

use super::read;
use crate::job_files::fragment::read_job;
use crate::job_files::source::Source;
use crate::job_files::{FileFormat, parse_steps, write_jobs};

const WORKFLOW: &str = "jobs:
  - task_id: close
    node_group: finance
    steps:
      - name: split
        kind: accounts.list
        shards: auto
        tolerate: all
      - name: page
        kind: oncall.page
        retry:
          retries_max: 2
        after:
          - split
        when: FAILURE
        delay: 5m
";

fn submitted(text: &str) -> Result<pb::Job, String> {
    read_job(&Source { path: "a.yaml".into(), bytes: text.into() }, &mut Default::default())
}

#[test]
fn stored_workflow_is_exported_as_it_was_written() {
    let job = read("a.yaml", WORKFLOW).unwrap().definitions.remove(0).job;
    assert_eq!(
        (job.steps[0].fan_out.clone(), job.steps[0].tolerate),
        (Some(pb::step::FanOut::AutoShards(true)), -1)
    );
    let job = Some(pb::Job::from(parse_job(job, Timestamp::ZERO).unwrap()));
    let definition = pb::JobDefinition { job, ..Default::default() };
    assert_eq!(write_jobs(&[definition], None, FileFormat::Yaml), WORKFLOW);
}

#[test]
fn error_in_a_step_has_the_line_of_its_field() {
    let errors = read("a.yaml", WORKFLOW.replace("- split", "- spilt")).unwrap_err();
    assert_eq!(errors, ["a.yaml:13:9: steps[1].after: names the unknown step spilt; did you mean split?"]);
}

#[test]
fn submit_reads_a_bare_job_or_the_only_job_of_a_file() {
    assert_eq!(submitted(WORKFLOW).unwrap().steps.len(), 2);
    let bare = submitted("kind: sh\nshards: auto\ntrigger_delay: 1m").unwrap();
    assert_eq!((bare.task_id.as_str(), bare.sharding), ("", Some(pb::job::Sharding::AutoShards(true))));
    for (text, start) in [
        ("", "a.yaml:1:1: the file is empty"),
        ("jobs: []", "a.yaml:1:1: the file has 0 jobs"),
        ("kind: sh\nshards: 0", "a.yaml:2:1: shards: is 0"),
        ("secret_params:\n  KEY:", "a.yaml:2:3: secret_params.KEY: has no value"),
    ] {
        let error = submitted(text).unwrap_err();
        assert!(error.starts_with(start), "{error}");
    }
}

#[test]
fn script_returns_a_list_or_a_mapping() {
    let (steps, _) =
        parse_steps("- {name: a, kind: k, each_item: true}\n- {name: b, after: a, when: always}").unwrap();
    assert_eq!((steps[1].after.join(","), steps[1].when()), ("a".to_owned(), pb::When::Always));
    let (steps, on_failure) =
        parse_steps(r#"{"steps": [{"name": "a", "payload": {"n": 1}}], "on_failure": "stop"}"#).unwrap();
    assert_eq!((steps[0].payload.as_deref(), on_failure), (Some(&br#"{"n":1}"#[..]), pb::OnFailure::Stop));
    assert_eq!(parse_steps("\n"), Ok((Vec::new(), pb::OnFailure::Unspecified)));
    for (text, start) in [
        ("name: a", "line 1, column 1: name: is unknown"),
        ("- name: a\n  knid: k", "line 2, column 3: steps[0].knid: is unknown"),
        ("- name: a\n  tolerate: -2", "line 2, column 3: steps[0].tolerate: is -2"),
    ] {
        let error = parse_steps(text).unwrap_err();
        assert!(error.starts_with(start), "{error}");
    }
}

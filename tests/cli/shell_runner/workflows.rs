//! Scripts emit items, return steps and read inputs through a real cluster.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::cluster::TestCluster;

/// The cases share one cluster, because starting it takes longer than they do.
#[test]
fn scripts_build_workflows_and_a_failed_producer_starts_nothing() {
    let cluster = TestCluster::start();
    let directory = tempfile::tempdir().expect("a temporary directory");
    returned_steps_get_items_and_inputs(&cluster, directory.path());
    failed_producer_starts_nothing(&cluster, directory.path());
}

fn returned_steps_get_items_and_inputs(cluster: &TestCluster, directory: &Path) {
    // The payload of each child is its script. The background process makes the supervisor outlive the run.
    let script = r#"
for key in a b c; do
  printf '%s\t%s\r\n' "$key" 'printf "$RAFTSMAN_STEP $RAFTSMAN_ITEM_KEY $RAFTSMAN_SHARD_INDEX/$RAFTSMAN_SHARD_TOTAL"'
done > "$RAFTSMAN_ITEMS"
cat > "$RAFTSMAN_STEPS" <<'END'
- name: map
  kind: sh
  each_item: true
- name: reduce
  kind: sh
  after: [map]
  payload: cp "$RAFTSMAN_INPUTS" "$RAFTSMAN_PARAM_REPORT"
END
sleep 1 >/dev/null 2>&1 &
"#;
    let report = directory.join("report");
    let param = format!("report={}", report.display());
    let run = run_to_end(
        cluster,
        &["sh", "-g", "work", "--may-spawn", "sh", "--param", &param, "--payload", script],
    );
    assert_eq!(run["state"], "SUCCEEDED", "{run:#}");

    let report = fs::read_to_string(report).expect("the last step wrote the report");
    let inputs: Vec<Value> =
        report.lines().map(|line| serde_json::from_str(line).expect("each line is JSON")).collect();
    let expected = [(0, "a"), (1, "b"), (2, "c")].map(|(index, key)| {
        let result = format!("map {key} {index}/3");
        json!({"step": "map", "index": index, "key": key, "state": "SUCCEEDED", "result": result, "error": ""})
    });
    assert_eq!(inputs, expected);
}

fn failed_producer_starts_nothing(cluster: &TestCluster, directory: &Path) {
    let text = format!(
        r#"jobs:
  - task_id: broken
    node_group: work
    params: {{directory: '{}'}}
    steps:
      - name: list
        kind: sh
        payload: echo 'touch "$RAFTSMAN_PARAM_DIRECTORY/child"' > "$RAFTSMAN_ITEMS"; exit 3
      - name: map
        kind: sh
        items_from: list
        when: always
      - name: clean
        kind: sh
        after: [map]
        when: always
        payload: touch "$RAFTSMAN_PARAM_DIRECTORY/cleaned"
"#,
        directory.display()
    );
    let file = directory.join("broken.yaml");
    fs::write(&file, text).expect("the directory is writable");
    let run = run_to_end(cluster, &["-f", file.to_str().expect("the path is UTF-8")]);
    assert_ne!(run["state"], "SUCCEEDED", "{run:#}");
    assert!(directory.join("cleaned").exists(), "{run:#}");
    assert!(!directory.join("child").exists());
}

/// Submits a job and returns its finished run.
fn run_to_end(cluster: &TestCluster, arguments: &[&str]) -> Value {
    let id = cluster.submit_with(arguments);
    cluster.wait_for(std::iter::once(id.as_str()));
    cluster.jobtrackers.run_of(&id)
}

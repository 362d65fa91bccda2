//! Tests what `raftsman job approvals` shows an approver.

use raftsman_test_kit::wait;

use crate::support::DevCluster;

const REFUND: &str = r#"
task_id: refund
node_group: default
on_demand: true
params: {amount: "10", currency: EUR}
secret_params: {key: {env: PATH}}
steps:
  - {name: quote, kind: sh, payload: "echo total-$RAFTSMAN_PARAM_AMOUNT"}
  - {name: unrelated, kind: sh, payload: "true"}
  - name: settle
    after: [quote]
    steps:
      - {name: review, approval: true}
      - {name: pay, kind: sh, after: [review], payload: "true"}
  - {name: receipt, kind: sh, after: [settle], payload: "true"}
  - {name: apologise, kind: sh, after: [settle], when: failure, payload: "true"}
"#;

#[test]
fn approver_sees_the_params_and_results_of_each_run() {
    let dev = DevCluster::start();
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("refund.yaml");
    std::fs::write(&file, REFUND).expect("the directory is writable");
    let job = dev.ok(&format!("job submit -f {} -o id", file.display()));
    for amount in [70, 90] {
        dev.ok(&format!("job trigger refund --param amount={amount}"));
    }
    let listed = wait::until("both approvals", || dev.json("job approvals").get(1).cloned());
    assert_eq!(listed["approval"]["run_id"], listed["run_id"]);

    let shown = dev.ok("job approvals");
    let entry = shown.split("\n\n").find(|entry| entry.contains(&format!("Run: {job}/1,")));
    let details: Vec<&str> =
        entry.expect(&shown).lines().map(str::trim).skip_while(|line| !line.starts_with("Param:")).collect();
    let expected = [
        "Param: amount=90",
        "Param: currency=EUR",
        "Step quote: SUCCEEDED, total-90",
        "Releases: settle/pay, receipt",
    ];
    assert_eq!(details, expected);
}

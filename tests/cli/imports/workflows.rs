//! Tests that imported dependent jobs run as workflows, and that no import makes a job run twice.

use serde_json::json;

use super::{dkron_job, import, spec};
use crate::support::DevCluster;

#[test]
fn dependent_jobs_are_imported_once_and_run_after_their_parent() {
    let dev = DevCluster::start();
    let run = |parent: &str, flags: &str| {
        let mut child = dkron_job(&format!("{parent}-child"), "");
        child["parent_job"] = parent.into();
        let jobs = json!([dkron_job(parent, "@every 900h"), child]).to_string();
        import(Some(&dev), format!("dkron {flags}").trim_end(), &[("jobs.json", &jobs)])
    };

    let first = run("new", "");
    assert_eq!((first.code, &first.report["totals"]), (0, &json!({ "IMPORTED": 1, "FOLDED": 1 })));
    for flags in ["", "--dry-run"] {
        assert_eq!(run("new", flags).report["totals"], json!({ "ALREADY_THERE": 1, "FOLDED": 1 }));
    }
    assert_eq!(dev.run(&["job", "trigger", "--task-id", "new"]).0, 0);
    let (code, stdout, stderr) =
        dev.run(&["job", "steps", "--task-id", "new", "--watch", "--timeout", "60s"]);
    assert!(code == 0 && stdout.contains("new-child"), "{stdout}{stderr}");

    let plain = run("old", "--one-node --without-workflows");
    assert_eq!(plain.report["totals"], json!({ "IMPORTED": 1, "LEFT": 1 }));
    for flags in ["", "--dry-run"] {
        let report = run("old", flags).report;
        assert_eq!(report["totals"], json!({ "ALREADY_THERE": 1, "LEFT": 1 }), "{report}");
        assert!(report["rows"][1]["reason"]["message"].to_string().contains("lacks steps"), "{report}");
    }
    assert!(!spec(&dev, "old").contains("old-child"));
}

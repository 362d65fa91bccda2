//! Tests on-demand jobs through job files and `job trigger`.

use crate::support::DevCluster;

#[test]
fn on_demand_job_is_applied_triggered_exported_and_scheduled() {
    let dev = DevCluster::start();
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("jobs.yaml");
    let file = path.display();
    let define = |schedule: &str| {
        let job = "task_id: greet, node_group: default, kind: sh, payload: 'echo $RAFTSMAN_PARAM_NAME'";
        std::fs::write(&path, format!("set: tools\njobs:\n- {{{job}, {schedule}}}\n"))
            .expect("the file is written");
    };
    let rejected = |line: &str, expected: &str| {
        let (code, _, stderr) = dev.run_line(line);
        assert!(code == 2 && stderr.contains(expected), "{line}: {code}: {stderr}");
    };
    define("on_demand: true");
    dev.ok(&format!("apply -f {file}"));
    let job = dev.ok("job list --type on-demand --state waiting -o id");
    assert_eq!(dev.ok("job list --type repeat -o id"), "");
    assert!(dev.ok(&format!("job explain {job}")).contains("runs on demand"));

    let trigger = format!("job trigger {job} --param name=Ada --request-id first -o id");
    assert_eq!([dev.ok(&trigger), dev.ok(&trigger)], [format!("{job}/0"), format!("{job}/0")]);
    assert_eq!(dev.ok(&format!("job trigger {job} --param name=Bob --wait --raw")), "Bob");
    assert_eq!(dev.ok(&format!("job wait {job}/0 --raw")), "Ada");

    let exported = dev.ok("job export");
    assert!(exported.contains("on_demand: true") && !exported.contains("repeat"), "{exported}");
    std::fs::write(&path, exported).expect("the file is written");
    dev.ok(&format!("diff -f {file}"));

    rejected(&format!("job update {job} --every 1h"), "this is an on-demand job");
    rejected(&format!("job backfill {job} --from 1d --to 0s"), "is an on-demand job");
    rejected("job submit sh --on-demand --wait", "job trigger --wait");
    define("on_demand: true, repeat: {interval: 1h}");
    rejected(&format!("apply -f {file}"), "cannot be combined with a schedule");

    define("repeat: {interval: 1h, first_time: '2100-01-01T00:00:00Z'}");
    dev.ok(&format!("apply -f {file}"));
    assert_eq!(dev.ok("job list --type repeat -o id"), job);
    define("on_demand: true");
    dev.ok(&format!("apply -f {file}"));
    dev.ok(&format!("job suspend {job}"));
    assert_eq!(dev.ok(&format!("job trigger {job} -o id")), format!("{job}/2"));
    dev.ok(&format!("job trigger {job}"));
    let (code, _, stderr) = dev.run_line(&format!("job terminate {job}"));
    assert!(code == 6 && stderr.contains("several active runs"), "{code}: {stderr}");
    dev.ok(&format!("job terminate {job}/3"));
    dev.ok(&format!("job terminate {job}"));
}

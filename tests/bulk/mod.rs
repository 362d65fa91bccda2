//! Tests that `raftsman job bulk` changes only the selected runs.

use crate::DevCluster;

/// Runs a command whose arguments have no spaces, and returns its exit code, stdout and stderr.
fn run(dev: &DevCluster, line: &str) -> (i32, String, String) {
    dev.told(&line.split(' ').collect::<Vec<_>>())
}

fn ok(dev: &DevCluster, line: &str) -> String {
    let (code, stdout, stderr) = run(dev, line);
    assert_eq!(code, 0, "{line}: {stdout}{stderr}");
    stdout.trim().to_owned()
}

#[test]
fn a_selection_of_runs_never_removes_a_live_schedule() {
    let dev = DevCluster::start();
    let cron = ok(&dev, "job submit sh --task-id nightly --payload false --cron @yearly -o id");
    let dead = ok(&dev, &format!("job trigger {cron} -o json"));
    assert!(dead.contains(&format!("{cron}/0")), "{dead}");
    assert_eq!(run(&dev, &format!("job wait {cron}/0")).0, 7);
    let once = ok(&dev, "job submit sh --task-id once --payload true -o id");
    ok(&dev, &format!("job wait {once}"));

    assert_eq!(ok(&dev, "job bulk delete --queue finished --dry-run -o id"), once);
    let (_, _, asked) = run(&dev, "job bulk delete --queue finished");
    assert!(asked.contains("default/once") && !asked.contains("nightly"), "{asked}");
    ok(&dev, "job bulk delete --queue finished --yes");
    ok(&dev, "job bulk cancel --queue dead --yes");
    ok(&dev, "group pause default");
    ok(&dev, &format!("job trigger {cron}"));
    ok(&dev, "job bulk cancel --queue ready --yes");
    assert_eq!(ok(&dev, "job list -o id"), cron);
    assert_eq!(ok(&dev, "job list --queue cron -o id"), cron);

    ok(&dev, "job bulk dismiss -g default --yes");
    assert_eq!(ok(&dev, "job list --queue dead -o id"), "");
    assert!(ok(&dev, &format!("job dismiss {cron}/0")).contains("ALREADY_DISMISSED"));
    assert_eq!(run(&dev, &format!("job dismiss {cron}/1")).0, 6);
}

#[test]
fn failed_jobs_are_retried_by_their_state() {
    let dev = DevCluster::start();
    let (_, job, _) = dev.told(&["job", "submit", "sh", "--payload", "sleep 600", "-o", "id"]);
    let job = job.trim();
    // Exit code 6 means that it does not execute yet.
    while run(&dev, &format!("job terminate {job}")).0 == 6 {}
    assert_eq!(run(&dev, &format!("job wait {job}")).0, 7);
    ok(&dev, "group pause default");
    for _ in 0..2 {
        ok(&dev, "job bulk retry --state failed --yes");
        assert_eq!(ok(&dev, "job list --queue ready -o id"), format!("{job}/1"));
    }
}

#[test]
fn a_dry_run_lists_the_feedback_that_would_be_dropped() {
    let dev = DevCluster::start();
    assert_eq!(
        dev.told(&["job", "submit", "echo", "--task-id", "paid", "--feedback", "shop", "--wait"]).0,
        0
    );
    let preview = || dev.told(&["feedback", "drop", "shop", "--pending", "--dry-run"]).1;
    assert!(preview().contains("paid") && preview().contains("paid"));
    assert_eq!(dev.told(&["feedback", "drop", "shop", "--pending"]).0, 0);
    assert!(!preview().contains("paid"));
}

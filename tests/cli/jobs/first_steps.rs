//! Tests that a newcomer's guesses lead to the right command.

use crate::support::{DevCluster, offline, words};

#[test]
fn missing_command_prints_the_help_although_the_address_is_set() {
    for (arguments, expected) in [(&[][..], "Work with jobs:"), (&["job"][..], "Inspect:")] {
        let (code, _, stderr) = offline(arguments);
        assert!(code == 2 && stderr.contains(expected) && !stderr.contains("error:"), "{stderr}");
    }
    assert!(offline(&["help", "checkpoints"]).1.starts_with("# "));
}

#[test]
fn words_of_other_tools_get_a_tip() {
    for (line, expected) in [
        ("job show nightly", "exists: 'get'"),
        ("job pause nightly", "exists: 'suspend'"),
        ("group suspend trade", "exists: 'pause'"),
        ("job create", "exists: 'submit'"),
        ("job cancle", "'cancel'"),
        ("job runs --name nightly", "use --task-id"),
        ("job submit sh --schedule=@daily", "use --cron"),
    ] {
        let (code, _, stderr) = offline(&words(line));
        assert!(code == 2 && stderr.contains(expected) && !stderr.contains("'c'"), "{line}: {stderr}");
    }
}

#[test]
fn failed_run_is_found_and_shows_its_error() {
    let dev = DevCluster::start();
    let script = "echo $RAFTSMAN_PARAM_DISK is full >&2; exit 1";
    let job = dev.succeed(&["job", "submit", "sh", "--on-demand", "--payload", script, "-o", "id"]);
    let job = job.trim();
    for disk in ["sda", "sdb"] {
        assert_eq!(dev.run_line(&format!("job trigger {job} --param disk={disk} --wait")).0, 7);
    }
    assert!(dev.ok(&format!("job runs {job}")).contains("sda is full"));
    let shown = dev.ok(&format!("job get {job}/0"));
    assert!(shown.contains("disk=sda") && shown.contains("sda is full") && !shown.contains("sdb"), "{shown}");
    assert_eq!(dev.run_line(&format!("job get {job}/9")).0, 3);

    dev.ok("job submit echo -g east --task-id nightly --in 1d");
    let (code, _, stderr) = dev.run_line("job wait --task-id nightly");
    assert!(code == 3 && stderr.contains("groups do: east;") && !stderr.contains("retain"), "{stderr}");
}

//! Tests how jobs are named and found, and how their failures and output are shown. The cases share one cluster.

use crate::support::{DevCluster, capture, words};

#[test]
fn jobs_and_failures_can_be_found_and_read() {
    let dev = DevCluster::start();
    jobs_are_named_and_found_by_their_input(&dev);
    runs_are_found_by_the_input_of_their_trigger(&dev);
    failure_is_shown_with_its_last_output(&dev);
    plain_log_has_only_the_output(&dev);
    schedule_shows_its_local_time_and_its_failure(&dev);
}

#[test]
fn entry_of_problems_retries_only_the_runs_that_it_counted() {
    let dev = DevCluster::start();
    let fail = |order: &str| {
        let script = format!("echo order {order} is unpaid >&2; exit 3");
        let job = dev.succeed(&["job", "submit", "sh", "--payload", &script, "-o", "id"]).trim().to_owned();
        assert_eq!(dev.run_line(&format!("job wait {job}")).0, 7);
        job
    };
    let counted = ["4711", "4712"].map(fail);
    let problems = dev.ok("job problems");
    assert!(problems.starts_with("sh in default (") && problems.contains(", 2 runs, "), "{problems}");
    assert!(problems.contains("echo order 4711") && problems.contains("echo order 4712"), "{problems}");
    let later = fail("4713");
    let command = problems.split('`').find_map(|part| part.strip_prefix("raftsman job bulk retry "));
    dev.ok(&format!("job bulk retry {} --yes", command.expect(&problems)));
    let runs = |job: &String| dev.ok(&format!("job runs {job} -o id")).lines().count();
    assert_eq!([&counted[0], &counted[1], &later].map(runs), [2, 2, 1]);
}

fn jobs_are_named_and_found_by_their_input(dev: &DevCluster) {
    let generated = dev.ok(r#"job submit mail.send --in 1d --payload {"order":"A-4711"} -o id"#);
    let line = "job submit mail.send --in 1d --task-id welcome --payload key:plums --secret-param KEY -o id";
    let (_, chosen, _) = capture(dev.command(&words(line)).env("KEY", "plums"));
    let listed = dev.json("job list");
    let shown = |at: usize| [&listed[at]["name"], &listed[at]["input_preview"]].map(|text| text.as_str());
    assert_eq!(shown(0), [Some("mail.send"), Some(r#"{"order":"A-4711"}"#)]);
    assert_eq!(shown(1), [Some("welcome"), Some("key:***")]);
    assert!(dev.ok("job list").contains("A-4711"));

    assert_eq!(dev.ok("job list --input-contains a-47 -o id"), generated);
    assert_eq!(dev.ok("job list --input-contains plum -o id"), "");
    assert_eq!(dev.ok("job list --search a-4711 -o id"), "");
    let (code, _, stderr) = dev.run_line(&format!("job list --input-contains {}", "x".repeat(257)));
    assert!(code == 2 && stderr.contains("at most 256"), "{stderr}");
    assert_eq!(dev.run(&["job", "bulk", "cancel", "--input-contains", "", "--yes"]).0, 2);
    dev.ok("job bulk cancel --input-contains 4711 --yes");
    assert_eq!(dev.ok("job list --state waiting -o id"), chosen.trim());
}

fn runs_are_found_by_the_input_of_their_trigger(dev: &DevCluster) {
    let job = dev.ok("job submit echo --on-demand --task-id deploy --param env=none -o id");
    for env in ["staging", "production"] {
        dev.ok(&format!("job trigger deploy --param env={env} --wait"));
    }
    let found = dev.json("job list --queue finished --input-contains env=staging");
    assert_eq!(found.as_array().map(Vec::len), Some(1), "{found}");
    assert_eq!(found[0]["run"]["run_id"], format!("{job}/0"));
    assert_eq!(found[0]["input_preview"], "env=staging");
}

fn failure_is_shown_with_its_last_output(dev: &DevCluster) {
    let script = r"printf 'rows:\n  \033[31mrow 7\033[0m\n' >&2; echo disk full >&2; exit 3";
    let output = "Last output:\n    rows:\n      row 7\n    disk full\n";
    let (code, stdout, stderr) =
        dev.run(&["job", "submit", "sh", "--task-id", "load", "--payload", script, "--wait"]);
    assert!(code == 7 && stdout.lines().count() == 2, "{stdout}");
    assert!(stderr.contains("\nload printf") && stderr.ends_with(output), "{stderr}");
    for command in ["get", "explain"] {
        let shown = dev.succeed(&["job", command, "load"]);
        assert!(shown.contains("exit code 3: disk full\n") && shown.ends_with(output), "{shown}");
    }
    assert_eq!(dev.json("job get load")["run"]["error_line"], "exit code 3: disk full");
    assert!(dev.ok("job list --task-id load").ends_with("exit code 3: disk full"));
}

fn plain_log_has_only_the_output(dev: &DevCluster) {
    dev.succeed(&["job", "submit", "sh", "--task-id", "count", "--payload", "seq 1200", "--wait"]);
    let numbers = |first: u32| (first..=1200).map(|number| number.to_string()).collect::<Vec<_>>().join("\n");
    assert_eq!(dev.ok("job logs count --plain"), numbers(1));
    assert_eq!(dev.ok("job logs count --plain --tail 3"), numbers(1198));
    assert_eq!(dev.ok("job logs count --plain --tail 1100"), numbers(101));
    assert_eq!(dev.ok("job logs count --plain --tail 0"), "");
    assert_eq!(dev.json("job logs count --type biz --tail 2")[1]["text"], "1200");
}

fn schedule_shows_its_local_time_and_its_failure(dev: &DevCluster) {
    dev.ok("job submit sh --task-id yearly --cron @yearly --tz Europe/Berlin --payload false");
    assert_eq!(dev.run_line("job trigger yearly --wait").0, 7);
    for line in ["job get yearly", "job schedules --search yearly"] {
        let shown = dev.ok(line);
        assert!(shown.contains("(Europe/Berlin)") && shown.contains("-01-01 00:00:00 +01:00"), "{shown}");
    }
    let runs = dev.ok("job runs yearly");
    let (header, row) = runs.split_once('\n').expect("there is a run");
    let duration = row[header.find("DURATION").expect(header)..].split(' ').next().unwrap_or_default();
    assert!(duration.ends_with('s') && row.contains(" +0"), "{runs}");
    let (_, stdout, stderr) = dev.run_line("job list --state dead");
    assert!(!stdout.contains("yearly") && stderr.contains("job problems"), "{stdout}{stderr}");
}

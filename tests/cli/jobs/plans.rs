//! Tests dry runs, warnings and the choice among several runs.

use std::fs;

use raftsman_test_kit::process::isolated_command;
use raftsman_test_kit::wait;

use crate::support::{DevCluster, RAFTSMAN, capture, words};

/// Submits a workflow from the text of its steps, and returns the job's id.
fn submit(dev: &DevCluster, steps: &str, fields: &str) -> String {
    let file = tempfile::Builder::new().suffix(".yaml").tempfile().expect("a temporary file");
    fs::write(&file, format!("task_id: payout\nnode_group: default\n{fields}\nsteps:\n{steps}"))
        .expect("the file is writable");
    dev.ok(&format!("job submit --file {} -o id", file.path().display())).trim().to_owned()
}

fn effects(dev: &DevCluster, line: &str) -> Vec<String> {
    let plan = dev.json(&format!("{line} --dry-run"));
    let items = plan["items"].as_array().expect("a list").iter();
    items
        .map(|item| {
            format!("{} {}", item["effect"].as_str().expect("text"), item["step"].as_str().expect("text"))
        })
        .collect()
}

#[test]
fn dry_runs_show_the_plan_and_change_nothing() {
    let (dev, directory) = (DevCluster::start(), tempfile::tempdir().unwrap());
    let ledger = directory.path().join("ledger");
    let steps = format!(
        "- {{name: pay, kind: sh, payload: echo paid >> {}}}\n- {{name: mail, kind: sh, payload: exit 1, after: [pay]}}",
        ledger.display()
    );
    let job = submit(&dev, &steps, "");
    assert_eq!(dev.run_line(&format!("job wait {job}")).0, 7);
    dev.ok("job update payout --priority 5");
    let before = dev.json("job list");
    assert_eq!(effects(&dev, "job retry payout"), ["KEEP pay", "RUN mail"]);
    assert_eq!(effects(&dev, "job retry payout --rerun pay --skip mail"), ["REPEAT pay", "DROP mail"]);
    assert_eq!(effects(&dev, "job trigger payout"), ["REPEAT pay", "RUN mail"]);
    for line in
        ["update payout --priority 6", "rollback payout --to 1", "submit echo", "bulk retry --queue dead"]
    {
        dev.ok(&format!("job {line} --dry-run"));
    }
    assert_eq!(dev.json("job list"), before);

    let (_, _, stderr) = dev.run_line("job trigger payout --wait");
    assert!(stderr.contains("pay [REPEATS_SUCCESS]"), "{stderr}");
    assert_eq!(fs::read_to_string(ledger).unwrap(), "paid\npaid\n");
}

#[test]
fn retry_continues_a_failed_retry_from_the_start_without_confirmation() {
    let dev = DevCluster::start();
    let steps = "- {name: pay, kind: echo}\n- {name: mail, kind: sh, payload: exit 1, after: [pay]}";
    let job = submit(&dev, steps, "");
    for flag in [" --from-start", "", "", " --from-start", ""] {
        assert_eq!(dev.run_line(&format!("job wait {job}")).0, 7);
        assert_eq!(effects(&dev, "job retry payout"), ["KEEP pay", "RUN mail"]);
        dev.ok(&format!("job retry payout{flag}"));
    }
    assert_eq!(dev.run_line(&format!("job wait {job}")).0, 7);
    let (code, _, stderr) = dev.run_line(&format!("job retry {job}/0"));
    assert!(code == 6 && stderr.contains("[REPEATS_STARTED_WORK]"), "{stderr}");
}

#[test]
fn trigger_warns_only_if_a_failed_run_has_begun_the_same_work() {
    let dev = DevCluster::start();
    submit(
        &dev,
        "- {name: pay, kind: echo}\n- {name: mail, kind: sh, payload: exit 1, after: [pay]}",
        "on_demand: true",
    );
    let warns = |order| {
        dev.run_line(&format!("job trigger payout --param order={order} --wait"))
            .2
            .contains("[REPEATS_STARTED_WORK]")
    };
    assert_eq!([1, 2, 1].map(warns), [false, false, true]);
}

#[test]
fn approval_of_a_job_names_the_other_waiting_run() {
    let dev = DevCluster::start();
    let job = submit(&dev, "- {name: review, approval: true}", "on_demand: true");
    for _ in 0..2 {
        dev.ok(&format!("job trigger {job}"));
    }
    let (code, _, stderr) = dev.run_line(&format!("job approve {job} review"));
    assert!(
        code == 0 && stderr.contains(&format!("run {job}/1 was chosen, but the request also fits {job}/0")),
        "{stderr}"
    );
}

#[test]
fn rejection_in_a_suspended_workflow_passes_over_an_approved_child() {
    let dev = DevCluster::start();
    let job = submit(&dev, "- {name: pay, kind: unserved, node_group: idle, approval: true, shards: 2}", "");
    let approved = dev.ok(&format!("job approve {job} pay -o id"));
    dev.ok(&format!("job suspend {job}"));
    assert_ne!(dev.ok(&format!("job approve {job} pay --reject -o id")), approved);
}

#[test]
fn advised_retry_is_refused_once_a_trigger_has_done_the_work() {
    let (dev, directory) = (DevCluster::start(), tempfile::tempdir().unwrap());
    let books = directory.path().join("books");
    let steps =
        format!("- {{name: pay, kind: sh, payload: echo $RAFTSMAN_PARAM_TO >> {}/ledger}}", books.display());
    submit(&dev, &steps, "on_demand: true");
    let trigger = |to: &str| dev.run_line(&format!("job trigger payout --param to={to} --wait")).0;
    let [for_ann, for_bob] = ["ann", "bob"].map(|to| {
        assert_eq!(trigger(to), 7);
        let job = dev.json("job get payout");
        job["problems"][0]["command"].as_str().expect("a command").replace("raftsman ", "")
    });
    fs::create_dir(&books).unwrap();
    assert_eq!(trigger("ann"), 0);
    let (code, _, stderr) = dev.run_line(&for_ann);
    assert!(code == 6 && stderr.contains("[REPEATS_TRIGGER]"), "{stderr}");
    let retry = dev.ok(&format!("{for_bob} -o id"));
    dev.ok(&format!("job wait {}", retry.trim()));
    assert_eq!([for_bob.as_str(), "job trigger payout --if-safe"].map(|line| dev.run_line(line).0), [6, 6]);
    assert_eq!(fs::read_to_string(books.join("ledger")).unwrap(), "ann\nbob\n");
}

#[test]
fn usual_warnings_appear_only_in_plans() {
    let dev = DevCluster::start();
    let steps = "- {name: pay, kind: sh, payload: exit 0}";
    let job = submit(&dev, steps, "cron: {expression: '0 0 1 1 *'}");
    let warns = |line: &str, code: &str| {
        [" --dry-run", ""].map(|flag| {
            let (status, _, stderr) = dev.run_line(&format!("{line}{flag}"));
            assert_eq!(status, 0, "{stderr}");
            stderr.contains(code)
        })
    };
    let missing = "job backfill payout --from 2021-01-01 --to 2021-01-01";
    assert_eq!(warns(missing, "HISTORY_INCOMPLETE"), [true, false]);
    let response = dev.json("job backfill payout --from 2022-01-01 --to 2022-01-01");
    assert_eq!(response["plan"]["warnings"][0]["code"], "HISTORY_INCOMPLETE");
    dev.ok("job trigger payout --wait");
    assert_eq!(warns(&format!("job retry {job}/0 --rerun pay"), "REPEATS_SUCCESS"), [true, false]);
}

#[test]
fn deploy_during_a_periodic_run_is_quiet() {
    let (dev, directory) = (DevCluster::start(), tempfile::tempdir().unwrap());
    let file = directory.path().join("jobs.yaml");
    let apply = |version: u32, flag: &str| {
        let job = format!(
            "{{task_id: report, every: 1d, params: {{version: '{version}'}}, steps: [{{name: review, approval: true}}]}}"
        );
        fs::write(&file, format!("set: reports\ndefaults: {{node_group: default}}\njobs:\n- {job}\n"))
            .unwrap();
        let (status, _, stderr) = dev.run_line(&format!("apply -f {}{flag}", file.display()));
        assert_eq!(status, 0, "{stderr}");
        stderr.contains("RUN_KEEPS_OLD_DEFINITION")
    };
    apply(1, "");
    wait::until("the run has started", || dev.ok("job runs report").contains("EXECUTING"));
    assert_eq!([apply(2, " --dry-run"), apply(2, "")], [true, false]);
}

#[test]
fn backfill_of_missing_times_names_and_omits_those_of_a_moved_schedule() {
    let dev = DevCluster::start();
    submit(&dev, "- {name: pay, kind: sh, payload: exit 0}", "cron: {expression: '0 0 1 1 *'}");
    let backfill = dev.ok("job backfill payout --from 2020-01-01 --to 2020-01-01 -o id");
    dev.ok(&format!("job wait {}", backfill.trim()));
    dev.succeed(&["job", "update", "payout", "--cron", "0 6 1 1 *"]);
    assert_eq!(dev.run_line("job backfill payout --from 2020-01-01 --to 2020-12-31 --missing").0, 2);
    let line = "job backfill payout --from 2020-01-01 --to 2022-12-31 --missing";
    let response = dev.json(&format!("{line} --dry-run"));
    assert_eq!([&response["planned_times"]["count"], &response["doubtful_times"]["count"]], [2, 1]);
    let (code, _, stderr) = dev.run_line(line);
    assert!(code == 0 && stderr.contains("left out") && stderr.contains("2020-01-01T06:00:00"), "{stderr}");
}

#[test]
fn backfill_finds_the_gap_of_a_moved_schedule_and_is_quiet_about_dates() {
    let dev = DevCluster::start();
    submit(&dev, "- {name: pay, kind: sh, payload: exit 0}", "cron: {expression: '30 2 * * *'}");
    for range in ["--from 2020-12-20 --to 2020-12-21", "--from 2020-12-23 --to 2020-12-24"] {
        let (code, backfill, stderr) = dev.run_line(&format!("job backfill payout {range} -o id"));
        assert!(code == 0 && !stderr.contains("offset"), "{stderr}");
        dev.ok(&format!("job wait {}", backfill.trim()));
    }
    let line = "job backfill payout --from 2020-12-20 --to 2020-12-24 --missing --dry-run";
    for hour in [4, 1] {
        dev.succeed(&["job", "update", "payout", "--cron", &format!("0 {hour} * * *")]);
        let times = &dev.json(line)["planned_times"];
        let first = times["first_time"].as_str().unwrap();
        assert!(times["count"] == 1 && first.starts_with(&format!("2020-12-22T0{hour}:00")), "{times}");
    }
    // The success on 23 December may stand for the evening before it.
    dev.succeed(&["job", "update", "payout", "--cron", "0 23 * * *"]);
    let (code, _, stderr) = dev.run_line(line);
    let gap = "2020-12-22T23:00:00.000Z (it succeeded for 2020-12-23T02:30:00.000Z)";
    assert!(code == 2 && stderr.contains(gap), "{stderr}");
    let advised =
        dev.json("job backfill payout --from 2020-12-22T23:00:00Z --to 2020-12-22T23:00:01Z --allow-repeat");
    assert_eq!(advised["planned_times"]["count"], 1);
}

#[test]
fn advice_names_the_command_that_runs_an_edit_and_no_retry_of_a_success() {
    let (dev, directory) = (DevCluster::start(), tempfile::tempdir().unwrap());
    let (file, proceed) = (directory.path().join("jobs.yaml"), directory.path().join("proceed"));
    let apply = |payload: &str| {
        let job = format!("{{task_id: report, steps: [{{name: a, kind: sh, payload: '{payload}'}}]}}");
        fs::write(&file, format!("set: reports\ndefaults: {{node_group: default}}\njobs:\n- {job}\n"))
            .unwrap();
        dev.ok(&format!("apply -f {}", file.display()));
    };
    apply(&format!("touch {0}.started; until test -e {0}; do sleep 0.1; done", proceed.display()));
    wait::until("the step has started", || proceed.with_extension("started").exists());
    apply("exit 0");
    fs::write(&proceed, "").unwrap();
    wait::until("the edit needs a choice", || dev.run_line("job problems").1.contains("edit_needs_choice"));
    let (_, problems, _) = dev.run_line("job problems");
    assert!(problems.contains("step a has succeeded with its earlier definition"), "{problems}");
    let fix = problems.lines().find(|line| line.contains("Fix:")).unwrap();
    let command = fix.split('`').nth(1).unwrap().replace("raftsman ", "");
    let retry = dev.ok(&format!("{command} -o id"));
    dev.ok(&format!("job wait {}", retry.trim()));
    let (code, _, stderr) = dev.run_line(command.strip_suffix(" --rerun a").unwrap());
    assert!(code == 6 && stderr.contains("has succeeded, so no retry is needed"), "{stderr}");
}

#[test]
fn advice_for_one_halt_does_not_release_the_next() {
    let dev = DevCluster::start();
    dev.ok("gate set orders --ordered --on-failure halt");
    for task in ["reserve", "charge", "ship"] {
        dev.ok(&format!("job submit sh --task-id {task} --gate orders --key 17 --payload false"));
    }
    let advice_after = |task: &str| {
        assert_eq!(dev.run_line(&format!("job wait {task}")).0, 7);
        dev.json("job get ship")["problems"][0]["command"]
            .as_str()
            .expect("a command")
            .replace("raftsman ", "")
    };
    let first = advice_after("reserve");
    dev.ok(&first);
    let second = advice_after("charge");
    let (code, _, stderr) = dev.run_line(&first);
    assert!(code == 6 && stderr.contains("PRECONDITION_FAILED"), "{first}: {stderr}");
    assert_eq!(dev.json(&second)["outcome"], "RELEASED");
}

#[test]
fn advised_trigger_is_refused_once_the_job_is_stopped() {
    let dev = DevCluster::start();
    let job = submit(&dev, "- {name: pay, kind: sh, payload: exit 0}", "trigger_time: 2099-01-01T00:00:00Z");
    for stop in ["suspend", "cancel"] {
        dev.ok(&format!("job {stop} {job}"));
        assert_eq!(dev.run_line(&format!("job trigger {job} --if-safe")).0, 6, "{stop}");
    }
}

#[test]
fn explanation_of_a_cancelled_schedule_gives_the_reason() {
    let dev = DevCluster::start();
    let job =
        submit(&dev, "- {name: pay, kind: sh, payload: exit 0}", "cron: {expression: '0 0 0 1 1 ? 2099'}");
    dev.ok(&format!("job cancel {job} --reason obsolete"));
    let explanation = dev.ok(&format!("job explain {job}"));
    assert!(explanation.contains("no further run") && explanation.contains("obsolete"), "{explanation}");
}

#[test]
fn command_in_a_terminal_names_its_choice_of_run_and_does_not_ask() {
    // The terminal's input would decline a prompt.
    const IN_TERMINAL: &str = "
import os, subprocess, sys
screen, terminal = os.openpty()
os.write(screen, b'no\\n')
code = subprocess.call(sys.argv[1:], stdin=terminal, stdout=terminal, stderr=terminal)
os.write(terminal, b'[end]')
while b'[end]' not in (text := os.read(screen, 65536)):
    os.write(1, text)
os.write(1, text)
sys.exit(code)";
    let dev = DevCluster::start();
    let check = |action: &str, job: &str| {
        let mut command = isolated_command("python3");
        command.args(["-c", IN_TERMINAL, RAFTSMAN, "job", action, job]);
        let (code, screen, stderr) = capture(command.env("RAFTSMAN_ADDR", &dev.address));
        assert!(code == 0 && screen.contains("was chosen"), "{action}: {code}: {screen}{stderr}");
    };
    let submit = |script: &str| {
        let line = words("job submit sh --every 100ms --count 2 --allow-overlap -o id --payload");
        dev.succeed(&[&line[..], &[script]].concat()).trim().to_owned()
    };
    let (dead, running) = (submit("exit 75"), submit("sleep 600"));
    dev.run_line(&format!("job wait {dead}"));
    check("retry", &dead);
    wait::until("two executing runs", || {
        dev.ok(&format!("job runs {running}")).matches("EXECUTING").count() == 2
    });
    check("terminate", &running);
}

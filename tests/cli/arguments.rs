//! Tests that the command line never silently ignores an argument or widens its meaning.

use serde_json::Value;

use crate::support::{DevCluster, capture, offline, raftsman, words};

fn job(dev: &DevCluster, task_id: &str) -> Value {
    let (_, stdout, stderr) = dev.run(&["job", "get", "--task-id", task_id, "-o", "json"]);
    serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("{error}: {stderr}"))
}

/// Collects each flag whose help describes a filter, together with the path of its subcommand.
fn filters(command: &clap::Command, path: &str, found: &mut Vec<(String, String)>) {
    for arg in command.get_arguments().filter(|arg| arg.get_action().takes_values()) {
        let is_filter = arg.get_help().is_some_and(|help| help.to_string().starts_with("Only "));
        found.extend(
            arg.get_long().filter(|_| is_filter).map(|long| (path.trim().to_owned(), format!("--{long}"))),
        );
    }
    for inner in command.get_subcommands() {
        filters(inner, &format!("{path} {}", inner.get_name()), found);
    }
}

#[test]
fn every_filter_of_every_command_rejects_an_empty_value() {
    let mut found = Vec::new();
    filters(&raftsman::cli::command(), "", &mut found);
    assert!(found.len() > 50, "only {} filters were found", found.len());
    for (path, flag) in found {
        let required = match path.as_str() {
            "job bulk" => " cancel --yes --state waiting",
            "alarm set-target" => " ops --type mail",
            "auth create" => " name --role viewer",
            "cron preview" => " @daily",
            "feedback list" => " shop",
            "tasktracker run" => " -g shop --runner shell --command true",
            _ => "",
        };
        let line = format!("{path}{required} --request-timeout 1ms {flag} ''");
        let (code, _, stderr) = offline(&words(&line));
        assert!(
            code == 2 && stderr.contains(&flag) && !stderr.contains("required arguments"),
            "{line}: {stderr}"
        );
    }
}

#[test]
fn an_empty_name_does_not_mean_all() {
    for line in [
        "alarm silence dead_run ''",
        "cluster transfer-leader --to ''",
        "feedback drop '' --dead",
        "job logs --task-id ''",
        "node info ''",
        "tasktracker drain w1 -g ''",
    ] {
        let (code, _, stderr) = offline(&words(line));
        assert!(code == 2 && stderr.contains("is empty"), "{line}: {stderr}");
    }
    assert_eq!(
        capture(raftsman(&words("job bulk cancel --all --yes")).env("RAFTSMAN_ADDR", "")).0,
        2,
        "an empty variable is not the default cluster"
    );
}

#[test]
fn a_value_may_start_with_a_dash_but_a_flag_is_never_swallowed() {
    let dev = DevCluster::start();
    for payload in ["- first", "-la", "--- a\n+++ b", "--verbose", "--wait for it", "-", ""] {
        let (code, stdout, stderr) =
            dev.run(&["job", "sub", "echo", "--payload", payload, "--wait", "--raw"]);
        assert_eq!((code, stdout.as_str()), (0, payload), "{stderr}");
    }
    assert_eq!(dev.run_line("job submit echo --task-id -x --in 1d").0, 0);
    for flag in ["--dry-run", "--dryrun", "--dry", "-gshop", "--kind=other"] {
        let (code, _, stderr) = dev.run_line(&format!("job bulk cancel --all --yes --reason {flag}"));
        assert_eq!(code, 2, "{flag}: {stderr}");
    }
    assert_eq!(job(&dev, "-x")["state"], "WAITING");
}

#[test]
fn a_time_without_an_offset_is_read_in_the_zone_of_tz() {
    let dev = DevCluster::start();
    for (line, task_id, due) in [
        ("submit echo --at 2040-01-02T09:00 --tz Asia/Shanghai", "once", "2040-01-02T01:00"),
        ("update --at 2040-07-02T09:00 --tz America/New_York", "once", "2040-07-02T13:00"),
        ("submit echo --every 1h --first 2040-01-02T09:00 --tz GMT+9", "often", "2040-01-02T00:00"),
        ("update --first 2040-01-03T09:00 --tz GMT+7", "often", "2040-01-03T02:00"),
    ] {
        let (code, _, stderr) = dev.run_line(&format!("job {line} --task-id {task_id}"));
        assert!(code == 0 && !stderr.contains("warning"), "{line}: {stderr}");
        let next = job(&dev, task_id)["next_time"].to_string();
        assert!(next.contains(due), "{line}: {next}");
    }
    let (code, _, stderr) = dev.run_line("job submit echo --at 2040-01-02T09:00 --tz Asia/Shangai");
    assert!(code == 2 && stderr.contains("Asia/Shanghai"), "{stderr}");
    let (_, next, _) =
        offline(&words("cron preview @hourly --tz Asia/Tokyo --after 2040-01-02T09:30 -n 1 -o id"));
    assert_eq!(next, "2040-01-02T01:00:00.000Z\n");
}

#[test]
fn a_flag_without_effect_causes_a_warning_and_the_command_succeeds() {
    let dev = DevCluster::start();
    for (line, flag) in [
        ("job submit echo --at 2040-01-02T09:00Z --tz Asia/Tokyo", "--tz"),
        ("job submit echo --in 1d --tz Mars", "--tz"),
        ("job submit echo --every 1d --dst skip-first", "--dst"),
        ("job submit echo --cron @daily --count 3", "--count"),
        ("job submit echo --cron @daily --first 2040-01-02T09:00Z", "--first"),
        ("job submit echo --backoff 5s", "--backoff"),
        ("job submit echo --retries 2 --jitter 5", "--jitter"),
        ("job submit echo --wait --raw -o json", "--output"),
        ("job list --queue ready --newest", "--newest"),
        ("--tls require config validate", "--tls"),
        ("version -o json --no-headers", "--no-headers"),
    ] {
        let (code, stdout, stderr) = dev.run_line(line);
        let warning = format!("warning: {flag} has no effect");
        assert!(code == 0 && stderr.contains(&warning) && !stdout.contains("warning"), "{line}: {stderr}");
    }
    for line in [
        "job submit echo --cron @daily --tz UTC --dst auto --retries 1 --backoff 1s..1m --jitter 5",
        "version",
    ] {
        let (code, _, stderr) = dev.run_line(line);
        assert!(code == 0 && !stderr.contains("warning"), "{line}: {stderr}");
    }
}

#[test]
fn misspelled_group_or_subcommand_causes_a_warning_with_the_nearest_name() {
    let dev = DevCluster::start();
    let (_, id, _) = dev.run_line("job submit echo --in 1d -o id");
    for line in ["group pause defualt", "group pause defualt", "group resume Default", "job list -g defalt"] {
        let (code, stdout, stderr) = dev.run_line(line);
        assert!(code == 0 && stderr.contains("did you mean \"default\"?"), "{line}: {stderr}");
        assert!(!stdout.contains("warning"), "{stdout}");
    }
    assert_eq!(dev.run_line("group pause default").2, "");

    let (abbreviated, full) = (dev.run(&["job", "run", id.trim()]), dev.run(&["job", "runs", id.trim()]));
    assert_eq!((abbreviated.0, &abbreviated.1, full.2.as_str()), (0, &full.1, ""));
    assert!(abbreviated.2.contains("job trigger"), "{}", abbreviated.2);
}

#[test]
fn submit_and_update_print_the_schedule_in_words() {
    let dev = DevCluster::start();
    let submit = ["job", "submit", "report", "--task-id", "r", "--cron", "0 0 0 ? * 2", "--tz", "Asia/Tokyo"];
    let (_, stdout, stderr) = dev.run(&submit);
    assert_eq!(stdout.lines().count(), 2, "{stdout}");
    assert!(
        stderr.contains("on Monday (Asia/Tokyo)") && stderr.contains("from Spring, write TUE"),
        "{stderr}"
    );
    assert!(!dev.run(&submit).2.contains("schedule:"), "an existing job keeps its own schedule");
    let (_, _, stderr) = dev.run(&["job", "update", "--task-id", "r", "--cron", "0 0 9 ? * FRI"]);
    assert_eq!(stderr, "schedule: at 09:00, on Friday (Asia/Tokyo)\n");
}

#[test]
fn other_cron_dialects_are_named_and_translated() {
    let rejection = |text: &str| raftsman::calendar::normalize_expression(text).expect_err(text).problem;
    for (text, dialect, advice) in [
        ("Mon..Fri 05:00:00", "systemd", "write \"0 5 * * MON-FRI\""),
        ("*-*-* 6,18:00", "systemd", "write \"0 6,18 * * *\""),
        ("OnCalendar=*:0/15", "systemd", "write \"0/15 * * * *\""),
        ("Sat,Sunday *-*-* 08..10:00:30", "systemd", "write \"30 0 8-10 ? * SAT,SUN\""),
        (
            "2031-03-05 05:40 Europe/Berlin",
            "systemd",
            "write \"0 40 5 5 3 ? 2031\" with the time zone Europe/Berlin",
        ),
        ("*-02~03", "systemd", "write \"0 0 0 L-2 2 ?\""),
        ("quarterly", "systemd", "write \"0 0 1 1,4,7,10 *\""),
        ("weekly", "systemd", "\"0 0 * * MON\""),
        ("Mon *-*-01..07 09:00", "systemd", "write a cron expression"),
        ("0 5 * * 1 tar -zcf /b/home.tgz /home/", "crontab", "write \"0 5 * * 1\""),
        ("0 5 * * * cd /srv && make", "crontab", "write \"0 5 * * *\""),
        ("0 5 * * * ls", "crontab", "write \"0 5 * * *\""),
        ("@daily root /usr/bin/backup", "crontab", "write \"@daily\""),
        ("MAILTO=ops\n# backup\n0 5 * * * backup\n", "crontab", "write \"0 5 * * *\""),
        ("0 0 9 ? * 0", "Spring", "write SUN"),
        ("cron(0 9 ? * MON-FRI *)", "EventBridge", "write \"0 0 9 ? * MON-FRI *\""),
    ] {
        let problem = rejection(text);
        assert!(problem.contains(dialect) && problem.contains(advice), "{text}: {problem}");
    }
    assert!(rejection("0 0 9 * * MOM").contains("weekday"), "a misspelled weekday is still reported as one");
}

#[test]
fn time_without_an_offset_is_read_in_the_local_zone_and_echoed() {
    let dev = DevCluster::start();
    let line = ["job", "submit", "sh", "--at", "2031-04-05 06:07", "--task-id", "local", "-o", "id"];
    let (code, _, stderr) = capture(dev.command(&line).env("TZ", "Asia/Shanghai"));
    assert!(code == 0 && stderr.contains("(Asia/Shanghai) as 2031-04-04T22:07:00.000Z"), "{code}: {stderr}");
    let (_, stdout, _) = dev.run(&["job", "get", "--task-id", "local"]);
    assert!(stdout.contains("2031-04-04T22:07:00.000Z"), "{stdout}");
}

#[test]
fn certificate_that_outlives_its_ca_gives_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let run = |line: &str| capture(raftsman(&words(line)).current_dir(&dir));
    assert_eq!(run("tls ca create --days 30").0, 0);
    for (days, warns) in [(29, false), (31, true)] {
        let (code, _, stderr) = run(&format!("tls cert create n{days} --days {days}"));
        assert_eq!((code, stderr.contains("the CA expires at")), (0, warns), "{stderr}");
    }
}

#[test]
fn pattern_or_list_in_a_scope_gives_a_warning() {
    let dev = DevCluster::start();
    for (number, (scope, warns)) in
        [("-g a,b", true), ("--kind order.*", true), ("-g a -g b", false)].into_iter().enumerate()
    {
        let (code, _, stderr) = dev.run(&words(&format!("auth create t{number} --role viewer {scope}")));
        assert_eq!((code, stderr.contains("matched literally")), (0, warns), "{stderr}");
    }
}

//! Tests `raftsman calendar` and `raftsman cron preview`.

use std::path::Path;

use serde_json::{Value, json};

use crate::support::{DevCluster, capture, offline, raftsman, words};

/// A cluster and a folder for the files to import.
struct Workspace {
    dev: DevCluster,
    folder: tempfile::TempDir,
}

impl Workspace {
    fn with(files: &[(&str, &str)]) -> Workspace {
        let folder = tempfile::tempdir().expect("a temporary directory");
        for (name, content) in files {
            std::fs::write(folder.path().join(name), content).expect("the directory is writable");
        }
        Workspace { dev: DevCluster::start(), folder }
    }

    /// Runs a command whose arguments are separated by spaces. `_` stands for a space inside an argument.
    fn run(&self, line: &str) -> (i32, String, String) {
        let mut command = self.dev.command(&[]);
        command.args(line.split(' ').map(|word| word.replace('_', " ")));
        capture(command.current_dir(self.folder.path()))
    }

    fn json(&self, line: &str) -> Value {
        let (code, stdout, stderr) = self.run(&format!("{line} -o json"));
        assert_eq!(code, 0, "{line}: {stderr}");
        serde_json::from_str(&stdout).expect("the output is one JSON document")
    }

    fn dates(&self, name: &str) -> Vec<String> {
        texts(&self.json(&format!("calendar show {name}"))["days"], "date")
    }
}

fn texts(list: &Value, member: &str) -> Vec<String> {
    let text = |item: &Value| item[member].as_str().expect("the field is a string").to_owned();
    list.as_array().expect("the value is a list").iter().map(text).collect()
}

fn sample(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cli/calendars/data").join(name);
    std::fs::read_to_string(path).expect("the sample exists")
}

#[test]
fn imports_merge_by_year_and_type_and_bad_files_change_nothing() {
    let workspace = Workspace::with(&[
        ("a.csv", "2091-05-01,May Day\n2091-05-02\n"),
        ("fixed.csv", "2091-05-01,Labor Day\n2091-05-03\n"),
        ("next.csv", "2092-05-01\n"),
        ("work.csv", "2091-05-04\n"),
        ("bad.csv", "2091-01-01\n1/2/2091\n"),
        ("empty.csv", ""),
    ]);
    let created =
        workspace.json("calendar set office --holidays a.csv --workdays work.csv --weekend Fri,sat");
    assert_eq!((&created["created"], &created["covered_until"]), (&json!(true), &json!("2091-12-31")));
    workspace.json("calendar set office --holidays next.csv");
    let before = workspace.json("calendar show office");
    assert_eq!((&before["weekend"], &before["covered_until"]), (&json!([5, 6]), &json!("2092-12-31")));
    assert_eq!(workspace.dates("office"), ["2091-05-01", "2091-05-02", "2091-05-04", "2092-05-01"]);

    assert_eq!(workspace.json("calendar set office --holidays next.csv")["changed"], false);
    let dry_run = workspace.json("calendar set office --holidays fixed.csv --dry-run");
    assert_eq!(texts(&dry_run["changes"], "change"), ["changed", "removed", "added"]);
    for (flags, expected) in [
        ("--holidays fixed.csv --workdays bad.csv", "bad.csv: line 2: 1/2/2091 is ambiguous"),
        ("--holidays empty.csv --replace", "empty.csv: is empty"),
        ("--ics missing.ics", "missing.ics"),
        ("--replace", "needs a file"),
        ("--weekend sat,son", "not a day of the week"),
    ] {
        let (code, _, stderr) = workspace.run(&format!("calendar set office {flags}"));
        assert!(code == 2 && stderr.contains(expected), "{flags}: {stderr}");
    }
    let (code, _, stderr) = workspace.run("calendar set office --holidays fixed.csv");
    assert!(code == 6 && stderr.contains("removes 1 existing day"), "{stderr}");
    assert_eq!(workspace.json("calendar show office"), before);

    workspace.json("calendar set office --holidays fixed.csv --accept-doubts");
    assert_eq!(workspace.dates("office"), ["2091-05-01", "2091-05-03", "2091-05-04", "2092-05-01"]);
    workspace.json("calendar set office --holidays a.csv --replace --weekend none");
    assert_eq!(workspace.dates("office"), ["2091-05-01", "2091-05-02"]);
    let listed = workspace.json("calendar list");
    assert_eq!((&listed[0]["weekend"], &listed[0]["covered_until"]), (&json!([]), &json!("2091-12-31")));
}

#[test]
fn a_month_shows_its_runs_and_a_calendar_in_use_is_not_deleted() {
    let workspace = Workspace::with(&[("a.csv", "2091-05-01,May Day\n")]);
    workspace.json("calendar set office --holidays a.csv --weekend none");
    workspace.json(
        "job submit echo --task-id daily --cron 0_9_*_*_* --calendar office --start 2091-01-01T00:00:00Z",
    );
    let month = workspace.json("calendar show office --month 2091-05");
    assert_eq!((&month[0]["name"], &month[0]["runs"]), (&json!("May Day"), &json!([])));
    assert_eq!(texts(&month[1]["runs"], "task_id"), ["daily"]);
    let dry_run = workspace.json("calendar set office --weekend mon,tue,wed,thu,fri,sat,sun --dry-run");
    let warnings = dry_run["warnings"].to_string();
    assert!(warnings.contains("job daily") && warnings.contains("has no next run"), "{warnings}");
    assert_eq!(workspace.json("calendar show office")["weekend"], json!([]));
    assert_eq!(workspace.run("calendar delete office").0, 6);
    assert_eq!(workspace.run("job delete --task-id daily").0, 0);
    assert_eq!(workspace.run("calendar delete office").0, 0);
    assert_eq!(workspace.run("calendar show office").0, 3);
    assert_eq!(workspace.run("cron preview @daily --calendar office").0, 3);
}

#[test]
fn a_preview_explains_exclusions_and_warns_about_hidden_make_up_days() {
    let workspace = Workspace::with(&[("cn.csv", &sample("cn.csv"))]);
    let (_, _, stderr) = workspace.run("calendar set cn --holidays cn.csv --dry-run");
    assert!(stderr.contains("--workday-match '补班'"), "{stderr}");
    for flags in ["", " --workday-match typo", " --workday-match 补班 --exclude typo"] {
        let (code, _, stderr) = workspace.run(&format!("calendar set cn --holidays cn.csv{flags}"));
        assert!(code == 6 && stderr.contains("--accept-doubts"), "{flags}: {stderr}");
    }
    assert_eq!(workspace.json("calendar list"), json!([]));
    workspace.json("calendar set cn --holidays cn.csv --workday-match 补班");
    let flags = "--calendar cn --tz Asia/Shanghai --after 2026-09-30T12:00:00Z -n 4";
    let (code, stdout, stderr) = workspace.run(&format!("cron preview 0_9_*_*_* {flags}"));
    assert!(code == 0 && stdout.contains("Sat 2026-10-10 09:00:00 +08:00"), "{stdout}{stderr}");
    assert!(stderr.contains("2026-10-01 left out (holiday: 国庆节)"), "{stderr}");
    let times = workspace.json(&format!("cron preview 0_9_*_*_* {flags}"));
    assert_eq!(texts(&times[0]["exclusions"], "date").len(), 7);
    assert_eq!(texts(&times[3]["exclusions"], "date"), ["2026-10-11"]);
    let (_, _, stderr) = workspace.run(&format!("cron preview 0_9_*_*_MON-FRI {flags}"));
    assert!(stderr.contains("warning: "), "{stderr}");
}

#[test]
fn start_is_inclusive_and_end_is_exclusive_without_a_cluster() {
    let line = "cron preview @daily --start 2091-01-01T00:00:00Z --end 2091-01-03T00:00:00Z -o id";
    let (code, stdout, stderr) = offline(&words(line));
    assert_eq!(
        (code, stdout.as_str()),
        (0, "2091-01-01T00:00:00.000Z\n2091-01-02T00:00:00.000Z\n"),
        "{stderr}"
    );
}

/// The calendar files are written independently of the reference, which `generate_reference.py` creates.
#[test]
fn working_days_agree_with_the_reference_for_three_countries() {
    let reference = sample("reference.txt");
    let workspace = Workspace::with(&[
        ("cn.csv", &sample("cn.csv")),
        ("de.ics", &sample("de.ics")),
        ("us.ics", &sample("us.ics")),
    ]);
    for (country, zone, flags) in [
        ("cn", "Asia/Shanghai", "--holidays cn.csv --workday-match 补班"),
        ("de", "Europe/Berlin", "--ics de.ics"),
        ("us", "America/Chicago", "--ics us.ics"),
    ] {
        workspace.json(&format!("calendar set {country} {flags} --until 2026-12-31"));
        let working_days = |line: &str| {
            let (month, marks) = line.strip_prefix(country)?.trim().split_once(' ')?;
            let working = marks.chars().zip(1..).filter(|(mark, _)| *mark == 'w');
            Some(working.map(|(_, day)| format!("{month}-{day:02}")).collect::<Vec<_>>())
        };
        let months: Vec<Vec<String>> = reference.lines().filter_map(working_days).collect();
        assert_eq!(months.len(), 36);
        let each_month =
            |pick: fn(&[String]) -> &String| months.iter().map(|days| pick(days).clone()).collect();
        let cases: [(&str, Vec<String>); 5] = [
            ("0_30_0_*_*_?", months.concat()),
            ("0_30_23_1_*_? --shift 1", each_month(|days| &days[0])),
            ("0_0_9_1_*_? --shift 4", each_month(|days| &days[3])),
            ("0_0_9_L_*_? --shift -1", each_month(|days| &days[days.len() - 1])),
            ("0_0_9_L_*_? --shift -3", each_month(|days| &days[days.len() - 3])),
        ];
        for (schedule, expected) in cases {
            let period = "--after 2023-12-01T00:00 --start 2024-01-01T00:00 --end 2027-01-01T00:00 -n 1000";
            let times =
                workspace.json(&format!("cron preview {schedule} --calendar {country} --tz {zone} {period}"));
            let dates: Vec<String> =
                texts(&times, "local_time").iter().map(|time| time[4..14].to_owned()).collect();
            assert_eq!(dates, expected, "{country}: {schedule}");
        }
    }
}

#[test]
fn cron_preview_needs_no_cluster() {
    let line = [
        "cron",
        "preview",
        "0 30 2 * * ?",
        "--tz",
        "America/New_York",
        "-n",
        "2",
        "--after",
        "2026-03-07T08:00:00Z",
    ];
    let (code, stdout, stderr) = capture(&mut raftsman(&line));
    assert_eq!((code, stderr.as_str()), (0, "at 02:30 (America/New_York)\n"));
    expect_test::expect![[r#"
        LOCAL                           UTC
        Sun 2026-03-08 03:30:00 -04:00  2026-03-08T07:30:00.000Z
        Mon 2026-03-09 02:30:00 -04:00  2026-03-09T06:30:00.000Z
    "#]]
    .assert_eq(&stdout);
    let never = capture(&mut raftsman(&["cron", "preview", "0 0 0 31 2 ?"]));
    assert!(never.0 == 2 && never.2.contains("cron.expression:"), "{never:?}");
}

//! Tests the ends of pauses on the command line, and that every pause can be found.

use raftsman_test_kit::wait;

use crate::support::{DevCluster, healthy_report, http};

fn line_with<'a>(text: &'a str, part: &str) -> &'a str {
    text.lines().find(|line| line.contains(part)).unwrap_or_else(|| panic!("no line has {part:?} in\n{text}"))
}

#[test]
fn every_pause_is_shown_with_its_reason_and_end() {
    let dev = DevCluster::start();
    let nightly = dev.ok("job submit echo --task-id nightly --cron @yearly -o id");
    dev.ok("group pause default --reason ledger --until 2999-01-01T00:00:00Z");
    dev.ok("group pause --all --reason window --for 1h");
    dev.ok("alarm silence --all --reason quiet");
    let suspended = dev.ok(&format!("job suspend {nightly} --reason audit --until 2998-01-01T00:00:00Z"));
    assert!(suspended.contains("2998-01-01"), "{suspended}");

    let report = healthy_report(dev.run_line("doctor"));
    for (reason, details) in [
        (": ledger", "until 2999-01-01"),
        (": window", "all node groups are paused"),
        (": quiet", "all alarms are silenced"),
        (": audit", "until 2998-01-01"),
    ] {
        let line = line_with(&report, reason);
        assert!(line.contains(details) && line.contains(" open ") && line.contains(" by "), "{line}");
    }
    let groups = dev.ok("group list");
    assert!(line_with(&groups, "until 2999-01-01T00:00:00.000Z: ledger").ends_with(" 1"), "{groups}");
    for command in ["get", "explain"] {
        let shown = dev.ok(&format!("job {command} {nightly}"));
        assert!(shown.contains("2998-01-01") && shown.contains("audit"), "{shown}");
    }
    let audit = dev.ok("audit list -o json");
    assert!(
        ["until 2999", "until 2998", "all node groups until", "all alarms until"]
            .iter()
            .all(|it| audit.contains(it)),
        "{audit}"
    );

    let (_, _, stderr) = dev.run_line("group resume --all");
    assert!(stderr.contains("node group default is still paused"), "{stderr}");
}

#[test]
fn end_in_the_past_is_rejected_and_a_shorter_one_is_reported() {
    let dev = DevCluster::start();
    let job = dev.ok("job submit echo --in 1d -o id");
    for command in ["group pause default", &format!("job suspend {job}")] {
        for end in ["2001-01-01T00:00:00Z", "2h"] {
            let (code, _, stderr) = dev.run_line(&format!("{command} --until {end}"));
            assert!(code == 2 && stderr.contains("+2h"), "{stderr}");
        }
        dev.ok(command);
        let (code, stdout, stderr) = dev.run_line(&format!("{command} --until +2h"));
        assert!(
            code == 0 && stdout.contains("ALREADY_") && stderr.contains("has no end"),
            "{stdout}{stderr}"
        );
    }
}

#[test]
fn bulk_suspension_gives_all_jobs_the_same_end() {
    let dev = DevCluster::start();
    (0..3).for_each(|_| _ = dev.ok("job submit echo --in 1d"));
    assert_eq!(dev.run_line("job bulk cancel --all --yes --for 1h").0, 2);
    dev.ok("job bulk suspend --all --yes --for 1h");
    let listed = http::json(&dev.address, "/v1/pauses?jobs_max=2");
    let end = |index: usize| listed["jobs"][index]["suspension"]["until_time"].as_str();
    assert!(
        end(0).is_some() && end(0) == end(1) && end(2).is_none() && listed["more_jobs"] == true,
        "{listed}"
    );
}

#[test]
fn messages_of_a_maintenance_window_name_the_pause_of_all_groups() {
    let dev = DevCluster::start();
    let (_, _, stderr) = dev.run_line("group pause all");
    assert!(stderr.contains("`raftsman group pause --all`"), "{stderr}");
    dev.ok("group pause --all --for 1h");
    let job = dev.ok("job submit echo -o id");
    let explain = || dev.ok(&format!("job explain {job}"));
    wait::until("the job to wait for the pause", || explain().contains("group resume"));
    let advice = explain();
    assert!(
        advice.contains("wait until the pause ends") && advice.contains("group resume --all"),
        "{advice}"
    );
    dev.ok("alarm silence --all");
    assert!(dev.ok("alarm unsilence --all").contains("no longer silenced"));
}

#[test]
fn time_of_day_is_its_next_occurrence() {
    let dev = DevCluster::start();
    // The clocks of Berlin advance in the night before 30 March 2031.
    for (from, to, resolved) in [
        ("2031-03-29T22:00", "6:00", "2031-03-30T04:00"),
        ("2031-03-29T22:00", "23:30", "2031-03-29T22:30"),
        ("2031-03-29T22:00", "22:00", "2031-03-30T20:00"),
    ] {
        let (code, _, stderr) =
            dev.run_line(&format!("job upcoming --tz Europe/Berlin --from {from} --to {to}"));
        assert!(code == 0 && stderr.contains(&format!("as {resolved}")), "{stderr}");
    }
    dev.ok("job upcoming --from 22:00 --to 06:00");
    assert!(dev.ok("group pause default --until 06:00").contains("UNTIL"));
    for wrong in ["25:00", "06", "06:"] {
        assert_eq!(dev.run_line(&format!("job upcoming --to {wrong}")).0, 2, "{wrong}");
    }
}

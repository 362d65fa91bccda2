//! Tests `raftsman config`.

use crate::support::{capture, raftsman};

#[test]
fn renamed_setting_keeps_its_old_key_in_json() {
    let show = |format: &str| {
        let arguments = ["config", "show", "--set", "storage.write_buffer_age=1s", "-o", format];
        capture(&mut raftsman(&arguments)).1
    };
    let (table, json) = (show("table"), show("json"));
    assert!(table.contains("storage.write_buffer_age"), "{table}");
    assert!(json.contains("\"storage.layer_age\""), "{json}");
}

#[test]
fn config_shows_sources_and_reports_every_invalid_setting() {
    let (code, stdout, _) = capture(raftsman(&["config", "show"]).env("RAFTSMAN_RAFT__HEARTBEAT", "50ms"));
    assert!(code == 0 && stdout.contains("environment RAFTSMAN_RAFT__HEARTBEAT"), "{code}: {stdout}");
    let invalid = [
        "config",
        "validate",
        "--set",
        "raft.heartbeat=1s",
        "--set",
        "raft.election_timeout_min=500ms",
        "--set",
        "raft.heartbaet=1s",
        "--set",
        "tls.peer_mode=require",
    ];
    let (code, _, stderr) = capture(&mut raftsman(&invalid));
    assert_eq!(code, 1);
    for message in [
        "raft.election_timeout_min: is 500ms",
        "raft.heartbaet: is not a setting",
        "tls.cert_file: is empty although TLS is enabled",
    ] {
        assert!(stderr.contains(message), "{stderr}");
    }
}

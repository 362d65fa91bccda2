//! Tests the precedence of configuration sources and the validation errors.

use super::*;
use crate::NodeOptions;

fn sources(
    file: &str,
    environment: &[(&str, &str)],
    flags: &[(&str, &str, &str)],
) -> (tempfile::TempDir, ConfigSources) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("raftsman.toml");
    std::fs::write(&path, file).unwrap();
    let environment = environment.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    let flag = |(name, key, value): &(&str, &str, &str)| Flag {
        name: (*name).into(),
        key: (*key).into(),
        value: (*value).into(),
    };
    let flags = flags.iter().map(flag).collect();
    (directory, ConfigSources { file: Some(path), environment, flags })
}

/// Returns the settings that do not come from the defaults, or the error text.
fn load_and_describe(file: &str, environment: &[(&str, &str)], flags: &[(&str, &str, &str)]) -> String {
    let (directory, layers) = sources(file, environment, flags);
    let result = load(&layers);
    let text = match result {
        Ok(loaded) => {
            let changed = loaded.effective().into_iter().filter(|setting| setting.origin != "default");
            let line = |setting: EffectiveSetting| {
                format!("{} = {} ({})", setting.key, setting.value, setting.origin)
            };
            changed.map(line).collect::<Vec<_>>().join("\n")
        }
        Err(error) => error.to_string(),
    };
    text.replace(&format!("{}/", directory.path().display()), "")
}

fn errors_of(file: &str) -> String {
    load_and_describe(file, &[], &[])
}

#[test]
fn proxy_is_validated_and_its_credentials_are_never_shown() {
    let describe = |proxy: &str, exceptions: &str| {
        errors_of(&format!("[alarms]\nproxy = \"{proxy}\"\nno_proxy = [{exceptions}]\n"))
    };
    let shown = describe("http://ann:hidden@proxy.example:3128", r#"".corp.example", "10.0.0.0/8", "::1""#);
    assert!(shown.contains(r#"alarms.proxy = "http://***@proxy.example:3128" ("#), "{shown}");
    for invalid in
        ["socks5://ann:hidden@proxy.example", "ann:hidden@proxy.example", "http://ann:1/hidden@proxy"]
    {
        let error = describe(invalid, "");
        assert!(error.starts_with("alarms.proxy: is invalid") && !error.contains("hidden"), "{error}");
    }
    for invalid in [r#""*.example""#, r#""example:443""#, r#""10.0.0.0/33""#] {
        assert!(describe("", invalid).starts_with("alarms.no_proxy: has"), "{invalid}");
    }
}

#[test]
fn later_source_overrides_earlier_and_origin_is_shown() {
    let file = "[raft]\nheartbeat = \"50ms\"\nelection_timeout_min = \"300ms\"\n\n[node]\njoin = [\"n1:5871\", \"n2:5871\"]\n";
    let environment = [("RAFTSMAN_RAFT__HEARTBEAT", "60ms"), ("RAFTSMAN_SCHEDULER__RECLAIM_AFTER", "20s")];
    let flags = [("--set", "scheduler.reclaim_after", "30s"), ("--data-dir", "node.data_dir", "/data")];
    expect_test::expect![[r#"
        node.data_dir = "/data" (flag --data-dir)
        node.join = ["n1:5871", "n2:5871"] (raftsman.toml:6)
        raft.heartbeat = "60ms" (environment RAFTSMAN_RAFT__HEARTBEAT)
        raft.election_timeout_min = "300ms" (raftsman.toml:3)
        scheduler.reclaim_after = "30s" (flag --set)"#]]
    .assert_eq(&load_and_describe(file, &environment, &flags));
}

#[test]
fn hash_covers_settings_under_their_output_keys() {
    let text = Config::default().hashed_text();
    for (old, new) in output_keys::OUTPUT_KEYS {
        assert!(is_known(new) && !is_known(old), "{new}");
        assert!(text.contains(&format!("{old} = ")) && !text.contains(new), "{old}: {text}");
    }
}

#[test]
fn names_that_kubernetes_injects_are_not_settings() {
    let injected = [
        ("RAFTSMAN_PORT", "tcp://10.0.0.1:5870"),
        ("RAFTSMAN_SERVICE_HOST", "10.0.0.1"),
        ("RAFTSMAN_ADDR", "n1:5870"),
        ("OTHER_RAFT__HEARTBEAT", "1ms"),
    ];
    assert_eq!(load_and_describe("", &injected, &[]), "");
}

#[test]
fn all_errors_are_reported_with_their_origin() {
    let file = "[raft]\nheartbaet = \"50ms\"\nheartbeat = 50\n[rafft]\nx = 1\n[limits]\ndisk_free_min_percent = -1\n";
    expect_test::expect![[r#"
        rafft.x: is not a setting; the sections are [node] [listen] [raft] [storage] [backup] [outbox] [scheduler] [limits] [alarms] [smtp] [tls] [auth] [sso] [telemetry] (raftsman.toml:5)
        raft.heartbaet: is not a setting; [raft] has heartbeat, election_timeout_min, election_timeout_max, fast_failover, fast_failover_step, snapshot_entries, snapshot_timeout, keep_entries, promote_lag_max, repair_timeout (raftsman.toml:2)
        node.nmae: is not a setting; [node] has name, data_dir, advertise, advertise_client, join, single (environment RAFTSMAN_NODE__NMAE)
        raft.heartbeat: is 50; expected a duration such as "250ms", "10s", "5m", "2h" or "7d" (raftsman.toml:3)
        limits.disk_free_min_percent: is -1; expected a non-negative integer (raftsman.toml:7)"#]]
    .assert_eq(&load_and_describe(file, &[("RAFTSMAN_NODE__NMAE", "n1")], &[]));
}

#[test]
fn timer_constraints_are_enforced() {
    let file = "[raft]\nheartbeat = \"200ms\"\nelection_timeout_max = \"400ms\"\nfast_failover_step = \"600ms\"\n\
                election_timeout_min = \"500ms\"\n[scheduler]\nsession_heartbeat = \"3s\"\nreclaim_after = \"7s\"\n";
    expect_test::expect![[r#"
        raft.election_timeout_min: is 500ms; must be at least 3 x raft.heartbeat (600ms) (raftsman.toml:5)
        raft.election_timeout_max: is 400ms; must be more than raft.election_timeout_min (500ms) (raftsman.toml:3)
        raft.fast_failover_step: is 600ms; must be at least 1ms and less than raft.election_timeout_min (500ms), or a normal election would be faster (raftsman.toml:4)
        scheduler.stop_working_after: is 7s; must be at least 3 x scheduler.session_heartbeat, 9s (default)
        scheduler.reclaim_after: is 7s; must be at least 1s more than scheduler.stop_working_after, 8s, or a run could execute twice concurrently (raftsman.toml:8)"#]]
    .assert_eq(&errors_of(file));
}

#[test]
fn unset_timers_adapt_only_if_their_defaults_conflict() {
    for (key, value, expected) in [
        ("raft.election_timeout_min", "900ms", [100, 900, 1_000]),
        ("raft.election_timeout_min", "2s", [100, 2_000, 4_000]),
        ("raft.election_timeout_min", "50ms", [10, 50, 1_000]),
        ("raft.election_timeout_max", "400ms", [40, 200, 400]),
        ("raft.heartbeat", "150ms", [150, 500, 1_000]),
        ("raft.heartbeat", "1s", [1_000, 3_000, 6_000]),
    ] {
        let (_directory, sources) = sources("", &[], &[("--set", key, value)]);
        let raft = load(&sources).unwrap().config.raft;
        let timers = [raft.heartbeat, raft.election_timeout_min, raft.election_timeout_max];
        assert_eq!(timers.map(|timer| timer.get()), expected, "{key}={value}");
    }
}

#[test]
fn size_constraints_are_enforced() {
    let file = "[limits]\nqueue_log_bytes = \"1MiB\"\ndisk_free_min_percent = 91\n\
                [storage]\nwrite_buffer_bytes = \"64MiB\"\nflush_bytes = \"1MiB\"\n";
    expect_test::expect![[r#"
        storage.write_buffer_bytes: is 64MiB; must be 1MiB to 32MiB (raftsman.toml:5)
        storage.flush_bytes: is 1MiB; must be at least storage.write_buffer_bytes, 64MiB (raftsman.toml:6)
        limits.queue_log_bytes: is 1MiB; must be at least 8MiB, or the largest request would not fit (raftsman.toml:2)
        limits.disk_free_min_percent: is 91; must be 0 to 90 (raftsman.toml:3)"#]].assert_eq(&errors_of(file));
}

#[test]
fn invalid_alarm_settings_are_rejected() {
    let file = "[alarms]\noff = [\"backlog\"]\nseverities = [\"disk_low=bad\"]\n\
                webhooks = [\"ops=ftp://x\", \"mail=http://h/\", \"a=http://h/\", \"a=http://h/\", \"http://h/\"]\n\
                webhook_secrets = [\"b=/s\"]\nroutes = [\"dead_run=a+mail\", \"dead=a\", \"disk_low=\"]\n\
                failure_percent = 101\ndead_run_window = \"0ms\"\ntasktracker_missed_for = \"1s\"\n\
                [smtp]\nto = [\"ops\"]\nport = 0\nuser = \"u\"\n";
    expect_test::expect![[r#"
        alarms.off: unknown rule "backlog"; the rules are no_tasktracker, backlog_age, backlog_count, failure_ratio, dead_run, cron_lateness, tasktracker_offline, jobtracker_down, clock_skew, no_leader, disk_low, open_files, memory, feedback_backlog, open_ports, token_expiry, job_failed, run_failures, job_slow, job_stale, calendar_expiry, slow_disk, backup_stale, job_blocked, approval_pending, step_failed, job_late, job_skipped, signal_unread, target_failing, outbox_unreachable, outbox_claimed, outbox_rejected, outbox_lag, split_brain (raftsman.toml:2)
        alarms.severities: "bad" is neither "warning" nor "critical" (raftsman.toml:3)
        alarms.webhooks: webhook ops has an invalid URL; expected a URL such as https://ops.example/hook (raftsman.toml:4)
        alarms.webhooks: invalid webhook name mail; a name must not be `mail` or contain `+` (raftsman.toml:4)
        alarms.webhooks: duplicate webhook name a; each name must be unique (raftsman.toml:4)
        alarms.webhooks: has an entry without a valid name; expected NAME=URL (raftsman.toml:4)
        alarms.webhook_secrets: unknown target b; configured targets: a (raftsman.toml:5)
        alarms.routes: unknown target mail; configured targets: a (raftsman.toml:6)
        alarms.routes: unknown rule "dead"; the rules are no_tasktracker, backlog_age, backlog_count, failure_ratio, dead_run, cron_lateness, tasktracker_offline, jobtracker_down, clock_skew, no_leader, disk_low, open_files, memory, feedback_backlog, open_ports, token_expiry, job_failed, run_failures, job_slow, job_stale, calendar_expiry, slow_disk, backup_stale, job_blocked, approval_pending, step_failed, job_late, job_skipped, signal_unread, target_failing, outbox_unreachable, outbox_claimed, outbox_rejected, outbox_lag, split_brain (raftsman.toml:6)
        alarms.dead_run_window: is 0ms; must be at least 10ms (raftsman.toml:8)
        alarms.failure_percent: is 101; must be 1 to 100 (raftsman.toml:7)
        alarms.tasktracker_missed_for: is 1s; must be more than alarms.tasktracker_offline_after, 30s (raftsman.toml:9)
        smtp.host: is empty although smtp.to is set; set the SMTP server (default)
        smtp.port: is 0; must be 1 to 65535 (raftsman.toml:12)
        smtp.password_file: is empty although smtp.user is set; set the password file (default)
        smtp.to: is "ops"; expected an email address such as ops@example.com (raftsman.toml:11)"#]].assert_eq(&errors_of(file));
    let chats = "[alarms]\nwebhooks = [\"a=http://h/\"]\nwebhook_chats = [\"a=icq\", \"b=wecom\"]\n";
    expect_test::expect![[r#"
        alarms.webhook_chats: unknown chat service "icq"; expected dingtalk, feishu, wecom, slack, teams, discord, telegram or pagerduty (raftsman.toml:3)
        alarms.webhook_chats: unknown target b; configured targets: a (raftsman.toml:3)"#]]
    .assert_eq(&errors_of(chats));
    let mail = "[smtp]\nhost = \"mail.example\"\nsecurity = \"ssl\"\n";
    expect_test::expect![[
        r#"smtp.security: is "ssl"; expected "starttls" or "tls" or "plain" (raftsman.toml:3)"#
    ]]
    .assert_eq(&errors_of(mail));
    let mail = "[smtp]\nhost = \"mail.example\"\n";
    expect_test::expect![[
        r#"smtp.from: is ""; expected an email address such as ops@example.com (default)"#
    ]]
    .assert_eq(&errors_of(mail));
}

#[test]
fn smtp_server_without_recipients_defines_no_target() {
    let file = "[smtp]\nhost = \"mail.example\"\nfrom = \"r@example.com\"\n";
    let (_directory, layers) = sources(file, &[], &[]);
    let alarms = load(&layers).unwrap().config.node_options("n1").alarms;
    assert!(alarms.mail.is_some() && alarms.targets().is_empty(), "{alarms:?}");
}

#[test]
fn alarm_settings_become_node_options() {
    let file = "[alarms]\noff = [\"backlog_count\"]\nseverities = [\"dead_run=critical\"]\n\
                webhooks = [\"ops=https://ops.example/hook?a=b\"]\nwebhook_secrets = [\"ops=/etc/s\"]\n\
                webhook_chats = [\"ops=feishu\"]\nroutes = [\"dead_run=ops+mail\", \"disk_low=\"]\nmemory_max = \"1GiB\"\n\
                [smtp]\nhost = \"mail.example\"\nfrom = \"Raftsman <r@example.com>\"\nto = [\"ops@example.com\"]\n";
    let (_directory, layers) = sources(file, &[], &[]);
    let alarms = load(&layers).unwrap().config.node_options("n1").alarms;
    expect_test::expect![[r#"{BacklogCount} {DeadRun: Critical} {DeadRun: {mail, ops}, DiskLow: {}} [WebhookOptions { name: ops, url: "https://ops.example/hook?a=b", secret_file: Some("/etc/s"), bot: Some(Feishu) }] Some(MailOptions { host: "mail.example", port: 587, security: StartTls, user: "", password_file: "", from: "Raftsman <r@example.com>", to: ["ops@example.com"], batch: 30s, timeout: 20s }) 1073741824"#]].assert_eq(&format!(
        "{:?} {:?} {:?} {:?} {:?} {}",
        alarms.off,
        alarms.severities,
        alarms.routes,
        alarms.webhooks,
        alarms.mail,
        alarms.thresholds.memory_max
    ));
}

#[test]
fn console_url_must_be_a_base_for_links() {
    for url in ["raftsman.example", "ftp://h/", "https://h/#/jobs", "https://ann:secret@h/"] {
        let errors = errors_of(&format!("[alarms]\nconsole_url = \"{url}\"\n"));
        assert!(errors.starts_with("alarms.console_url: is invalid"), "{url}: {errors}");
    }
    let (_directory, layers) = sources("[alarms]\nconsole_url = \"https://h/console/\"\n", &[], &[]);
    let alarms = load(&layers).unwrap().config.node_options("n1").alarms;
    assert_eq!(alarms.console_url.as_deref(), Some("https://h/console/"));
}

#[test]
fn failure_rules_follow_the_route_of_dead_run_unless_they_have_their_own() {
    let file = "[alarms]\nwebhooks = [\"a=http://h/\", \"b=http://h/\"]\n\
                routes = [\"dead_run=a\", \"run_failures=b\"]\n";
    let (_directory, layers) = sources(file, &[], &[]);
    let alarms = load(&layers).unwrap().config.node_options("n1").alarms;
    let routed = |rule: &str| {
        ["a", "b"].map(|name| alarms.is_routed_to(&name.parse().unwrap(), rule.parse().unwrap()))
    };
    assert_eq!(routed("job_failed"), [true, false]);
    assert_eq!(routed("run_failures"), [false, true]);
    assert_eq!(routed("job_slow"), [true, true]);
}

#[test]
fn default_settings_match_default_node_options() {
    let defaults = NodeOptions::on_loopback("n1", "/data");
    let mut configured = Config::default().node_options("n1");
    configured.data_dir = "/data".into();
    (configured.listen_client, configured.listen_peer) = ("127.0.0.1:0".into(), "127.0.0.1:0".into());
    assert_eq!(format!("{configured:?}"), format!("{defaults:?}"));
    assert_eq!(Config::default().raft.heartbeat, Config::default().node_options("n1").raft.heartbeat);
    assert_eq!(configured.raft.check(), Ok(()));
}

#[test]
fn unprotected_port_requires_insecure_flag_and_advertised_address() {
    expect_test::expect![[r#"
        listen.client: is not a loopback address, so without TLS and authentication any host that reaches it controls the cluster; set listen.insecure = true only if the network is trusted (raftsman.toml:2)
        node.advertise_client: is empty, and other hosts cannot connect to 0.0.0.0:5870; set this node's host:port (default)"#]]
    .assert_eq(&errors_of("[listen]\nclient = \"0.0.0.0:5870\"\n"));
    let closed =
        "[listen]\nclient = \"0.0.0.0:5870\"\ninsecure = true\n[node]\nadvertise_client = \"n1:5870\"\n";
    assert!(errors_of(closed).contains("listen.insecure = true (raftsman.toml:3)"), "{}", errors_of(closed));
    let addresses = "[node]\nadvertise = \"n1\"\njoin = [\"http://n1:5871\", \"n2:0\"]\n";
    expect_test::expect![[r#"
        node.advertise: is "n1"; expected host:port such as n1.example:5871 (raftsman.toml:2)
        node.join: is "http://n1:5871"; expected host:port such as n1.example:5871 (raftsman.toml:3)
        node.join: is "n2:0"; expected host:port such as n1.example:5871 (raftsman.toml:3)"#]]
    .assert_eq(&errors_of(addresses));
}

#[test]
fn incomplete_tls_settings_are_rejected() {
    let file = "[tls]\npeer_mode = \"require\"\nkey_file = \"/k.pem\"\n[auth]\nmode = \"token\"\n";
    expect_test::expect![[r#"
        tls.cert_file: is empty although TLS is enabled; set the PEM file of this node's certificate (default)
        tls.ca_file: is empty although TLS is enabled; set the PEM file of the CA of the other JobTrackers (default)
        tls.peer_names: is empty, and so are node.join and node.advertise; list the names in the JobTrackers' certificates (default)"#]]
    .assert_eq(&errors_of(file));
}

#[test]
fn token_auth_requires_tls_on_non_loopback_ports() {
    let open = "[listen]\nclient = \"10.0.0.1:5870\"\npeer = \"10.0.0.1:5871\"\ninsecure = true\n[auth]\nmode = \"token\"\n";
    expect_test::expect![[r#"
        auth.mode: is "token", which requires tls.peer_mode = "require", because that port accepts plain text on a non-loopback address (raftsman.toml:6)
        auth.mode: is "token", which requires tls.client_mode = "require", because that port accepts plain text on a non-loopback address (raftsman.toml:6)"#]].assert_eq(&errors_of(open));
    let kinds = "[auth]\nscript_kinds = [\"sh\", \"\"]\n";
    expect_test::expect!["auth.script_kinds: is empty; give 1 to 64 printable characters (raftsman.toml:2)"]
        .assert_eq(&errors_of(kinds));
}

#[test]
fn missing_or_invalid_file_is_named_in_the_error() {
    let missing = ConfigSources { file: Some("/does/not/exist.toml".into()), ..ConfigSources::default() };
    let error = load(&missing).unwrap_err().to_string();
    assert_eq!(error, "/does/not/exist.toml: No such file or directory (os error 2)");
    let broken = errors_of("[raft\n");
    assert!(broken.starts_with("raftsman.toml: TOML parse error at line 1"), "{broken}");
    let sections = errors_of("raft = 1\n[node.name]\nx = 2\n");
    assert!(
        sections.contains("raft: is not a setting") && sections.contains("node.name.x: is not a setting"),
        "{sections}"
    );
}

#[test]
fn unsafe_or_incomplete_single_sign_on_is_rejected() {
    let provider = r#"[sso]
        issuer = "http://login.example/.well-known/openid-configuration"
        redirect_urls = ["https://jobs.example/", "http://jobs.example/sso/callback", "https://Jobs.example:443/sso/callback"]
        roles = ["ops=root"]"#;
    let proxy = r#"auth.mode = "token"
        [sso]
        client_id = "raftsman"
        proxy_user_header = "X-User:"
        proxy_addresses = ["0.0.0.0/0"]
        proxy_logout_url = "javascript:leave()"
        session_lifetime = "31d"
        "#;
    expect_test::expect![[r#"
        auth.mode: is "off", so every caller is an admin; single sign-on requires "token" (default)
        sso.roles: has "ops=root"; expected the role admin, operator, submitter or viewer (raftsman.toml:4)
        sso.issuer: is the URL of the discovery document; remove /.well-known/openid-configuration (raftsman.toml:2)
        sso.client_id: is empty; set the id of the client at the provider (default)
        sso.issuer: has "http://login.example/.well-known/openid-configuration"; expected an https URL without a query or a user (http is allowed only on loopback) (raftsman.toml:2)
        sso.redirect_urls: has "https://jobs.example/"; expected the console's URL followed by /sso/callback (raftsman.toml:3)
        sso.redirect_urls: has "http://jobs.example/sso/callback"; expected an https URL without a query or a user (http is allowed only on loopback) (raftsman.toml:3)
        sso.redirect_urls: has "https://Jobs.example:443/sso/callback"; write it as "https://jobs.example/sso/callback", here and at the provider (raftsman.toml:3)
        sso.issuer: is empty although the client is configured; set the provider's URL (default)
        sso.roles: is empty, so no person would get access; add an entry such as "raftsman-admins=admin" (default)
        sso.session_lifetime: is 2678400s; must be 1s to 30d (raftsman.toml:7)
        sso.proxy_logout_url: is "javascript:leave()"; expected a URL or a path such as /oauth2/sign_out (raftsman.toml:6)
        sso.proxy_addresses: has "0.0.0.0/0", which would let any host log in as any person; list only the proxy (raftsman.toml:5)
        sso.proxy_user_header: is "X-User:"; expected a header name such as X-Forwarded-Email (raftsman.toml:4)"#]].assert_eq(&format!("{}\n{}", errors_of(provider), errors_of(proxy)));
}

#[test]
fn single_sign_on_changes_the_hash_only_if_it_is_configured() {
    let mut config = Config::default();
    assert!(!config.hashed_text().contains("sso."), "the hash must equal that of the previous release");
    config.sso.roles.push("ops=admin".into());
    assert_ne!(config.hash(), Config::default().hash());
}

#[test]
fn role_entries_that_a_proxy_cannot_match_are_rejected() {
    let errors = errors_of(
        r#"auth.mode = "token"
        sso = { proxy_user_header = "X-User", proxy_addresses = ["::1"], roles = ["cn=ops,dc=example=admin"] }"#,
    );
    assert!(
        errors.contains("a comma separates") && errors.contains("sso.proxy_groups_header: is empty"),
        "{errors}"
    );
    assert!(!errors_of("sso.issuer = 'https://user:classified@login.example'").contains("classified"));
}

#[test]
fn invalid_backup_settings_are_rejected() {
    let errors =
        errors_of("backup = { dir = '/var/lib/raftsman/backups', every = '9ms', keep = 0, age_max = '5ms' }");
    for key in ["dir", "every", "keep", "age_max"] {
        assert!(errors.contains(&format!("backup.{key}: is ")), "{errors}");
    }
}

#[test]
fn backup_and_default_slow_disk_settings_keep_the_hash_of_the_previous_release() {
    let mut config = Config::default();
    assert!(!config.hashed_text().contains("backup.") && !config.hashed_text().contains("slow_disk"));
    config.alarms.slow_disk_latency = Millis::new(50);
    assert_ne!(config.hash(), Config::default().hash());
}

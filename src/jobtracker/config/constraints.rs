//! Checks the range of each setting and the constraints between settings. All violations are reported
//! together, each with the setting and its valid values.

use std::net::SocketAddr;

use raftsman_domain::{FieldError, Kind, Millis};
use raftsman_net::listener::Network;
use reqwest::Url;

use super::alarms::check_list_entries;
use super::{AuthMode, Config, Size, TlsMode};
use crate::alarm::is_address;

/// The minimum number of heartbeat intervals between a TaskTracker's last acknowledged heartbeat and stopping
/// its jobs.
const HEARTBEATS_BEFORE_STOP: u64 = 3;
/// The time that a TaskTracker may need to interrupt its jobs. Executions are reclaimed at least this long
/// after it starts to stop them.
const STOP_MARGIN: Millis = Millis::from_secs(1);
/// A single lost heartbeat must not trigger an election.
pub(super) const HEARTBEATS_BEFORE_ELECTION: u64 = 3;
/// The longest election timeout that is still useful.
pub(super) const ELECTION_TIMEOUT_MAX: Millis = Millis::from_secs(60);
/// A join list that is longer than this is almost certainly a mistake.
const JOIN_MAX: usize = 32;

/// More file descriptors than any system provides.
const CONNECTIONS_MAX: u64 = 1_000_000;
/// A longer timeout would not protect the connections.
const BODY_TIMEOUT_MAX: Millis = Millis::from_secs(3600);
/// The minimum for alarm durations. Alarms are not meant for finer timing.
const ALARM_DURATION_MIN: Millis = Millis::new(10);

/// An admission queue must fit the largest request, including the overhead of its commands.
const QUEUE_BYTES_MIN: Size = Size::mib(8);

/// The result of one check: whether it passed, the setting's key, and the message to report if it did not.
pub(super) type Constraint = (bool, &'static str, String);

/// Checks all constraints.
///
/// # Errors
/// Returns every violated constraint.
pub(super) fn check(config: &Config) -> Result<(), Vec<FieldError>> {
    let rules = [
        node(config),
        listen(config),
        raft(config),
        storage(config),
        super::backup::check(config),
        super::outbox::check(config),
        scheduler(config),
        limits(config),
        alarms(config),
        smtp(config),
        telemetry(config),
        tls(config),
        auth(config),
        super::sso::check(config),
    ];
    let broken: Vec<FieldError> = rules
        .into_iter()
        .flatten()
        .filter(|(holds, _, _)| !holds)
        .map(|(_, key, problem)| FieldError::new(key, problem))
        .collect();
    if broken.is_empty() { Ok(()) } else { Err(broken) }
}

fn node(config: &Config) -> Vec<Constraint> {
    let node = &config.node;
    let printable = !node.name.chars().any(char::is_control) && node.name.chars().count() <= 64;
    let mut rules = vec![
        (printable, "node.name", format!("is {:?}; must be at most 64 printable characters", node.name)),
        (!node.data_dir.as_os_str().is_empty(), "node.data_dir", "is empty; expected a directory".into()),
        (
            !node.single || node.join.is_empty(),
            "node.single",
            "cannot be combined with node.join, because a lost disk would then start a second cluster; remove one of them".into(),
        ),
        (
            node.join.len() <= JOIN_MAX,
            "node.join",
            format!("has {} addresses; must be at most {JOIN_MAX}", node.join.len()),
        ),
    ];
    for (key, address) in
        [("node.advertise", &node.advertise), ("node.advertise_client", &node.advertise_client)]
    {
        rules.push((address.is_empty() || is_host_port(address), key, host_port_error(address)));
    }
    rules.extend(
        node.join.iter().map(|address| (is_host_port(address), "node.join", host_port_error(address))),
    );
    rules
}

fn is_host_port(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let strange = |c: char| c.is_whitespace() || c.is_control() || ['/', '@', ','].contains(&c);
    !host.is_empty() && !host.contains(strange) && port.parse::<u16>().is_ok_and(|port| port != 0)
}

fn host_port_error(text: &str) -> String {
    format!("is {text:?}; expected host:port such as n1.example:5871")
}

fn listen(config: &Config) -> Vec<Constraint> {
    let (listen, node) = (&config.listen, &config.node);
    let open = |address: SocketAddr| !address.ip().is_loopback();
    let exposed = "is not a loopback address, so without TLS and authentication any host that reaches it \
     controls the cluster; set listen.insecure = true only if the network is trusted";
    let invalid_proxy = listen.trusted_proxies.iter().find_map(|proxy| proxy.parse::<Network>().err());
    let peers_verified = config.tls.peer_mode == TlsMode::Require;
    let tokens_required = config.auth.mode == AuthMode::Token;
    let unroutable = |address: SocketAddr| {
        format!("is empty, and other hosts cannot connect to {address}; set this node's host:port")
    };
    vec![
        (
            (1..=CONNECTIONS_MAX).contains(&listen.connections_max),
            "listen.connections_max",
            format!("is {}; must be 1 to {CONNECTIONS_MAX}", listen.connections_max),
        ),
        (!listen.head_timeout.is_zero(), "listen.head_timeout", "is 0; must be at least 1ms".into()),
        (
            (Millis::new(1)..=BODY_TIMEOUT_MAX).contains(&listen.body_timeout),
            "listen.body_timeout",
            format!("is {}; must be 1ms to {BODY_TIMEOUT_MAX}", listen.body_timeout),
        ),
        (invalid_proxy.is_none(), "listen.trusted_proxies", invalid_proxy.unwrap_or_default()),
        (listen.insecure || tokens_required || !open(listen.client), "listen.client", exposed.into()),
        (listen.insecure || peers_verified || !open(listen.peer), "listen.peer", exposed.into()),
        (
            listen.client.port() == 0 || listen.client != listen.peer,
            "listen.peer",
            format!("is {}, the same as listen.client; use a different port", listen.peer),
        ),
        (
            node.single || !node.advertise.is_empty() || !listen.peer.ip().is_unspecified(),
            "node.advertise",
            unroutable(listen.peer),
        ),
        (
            node.single || !node.advertise_client.is_empty() || !listen.client.ip().is_unspecified(),
            "node.advertise_client",
            unroutable(listen.client),
        ),
    ]
}

fn raft(config: &Config) -> Vec<Constraint> {
    let raft = &config.raft;
    let shortest = Millis::new(raft.heartbeat.get().saturating_mul(HEARTBEATS_BEFORE_ELECTION));
    vec![
        (!raft.heartbeat.is_zero(), "raft.heartbeat", "is 0; must be at least 1ms".into()),
        (
            raft.election_timeout_min >= shortest,
            "raft.election_timeout_min",
            format!(
                "is {}; must be at least {HEARTBEATS_BEFORE_ELECTION} x raft.heartbeat ({shortest})",
                raft.election_timeout_min
            ),
        ),
        (
            raft.election_timeout_max > raft.election_timeout_min,
            "raft.election_timeout_max",
            format!(
                "is {}; must be more than raft.election_timeout_min ({})",
                raft.election_timeout_max, raft.election_timeout_min
            ),
        ),
        (
            raft.election_timeout_max <= ELECTION_TIMEOUT_MAX,
            "raft.election_timeout_max",
            format!("is {}; must be at most {ELECTION_TIMEOUT_MAX}", raft.election_timeout_max),
        ),
        (
            !raft.fast_failover_step.is_zero() && raft.fast_failover_step < raft.election_timeout_min,
            "raft.fast_failover_step",
            format!(
                "is {}; must be at least 1ms and less than raft.election_timeout_min ({}), or a \
                 normal election would be faster",
                raft.fast_failover_step, raft.election_timeout_min
            ),
        ),
        (
            raft.snapshot_timeout >= raft.election_timeout_max,
            "raft.snapshot_timeout",
            format!(
                "is {}; must be at least raft.election_timeout_max ({})",
                raft.snapshot_timeout, raft.election_timeout_max
            ),
        ),
        (raft.snapshot_entries > 0, "raft.snapshot_entries", "is 0; must be at least 1".into()),
        (
            raft.repair_timeout >= Millis::from_secs(1),
            "raft.repair_timeout",
            format!("is {}; must be at least 1s", raft.repair_timeout),
        ),
    ]
}

fn storage(config: &Config) -> Vec<Constraint> {
    let storage = &config.storage;
    let is_buffer_in_range = (Size::mib(1)..=Size::mib(32)).contains(&storage.write_buffer_bytes);
    vec![
        (
            is_buffer_in_range,
            "storage.write_buffer_bytes",
            format!("is {}; must be 1MiB to 32MiB", storage.write_buffer_bytes),
        ),
        (
            !storage.write_buffer_age.is_zero(),
            "storage.write_buffer_age",
            "is 0; must be at least 1ms".into(),
        ),
        (
            storage.flush_bytes >= storage.write_buffer_bytes,
            "storage.flush_bytes",
            format!(
                "is {}; must be at least storage.write_buffer_bytes, {}",
                storage.flush_bytes, storage.write_buffer_bytes
            ),
        ),
    ]
}

fn scheduler(config: &Config) -> Vec<Constraint> {
    let scheduler = &config.scheduler;
    let minimum = Millis::new(scheduler.session_heartbeat.get().saturating_mul(HEARTBEATS_BEFORE_STOP));
    let stopped = Millis::new(scheduler.stop_working_after.get().saturating_add(STOP_MARGIN.get()));
    vec![
        (
            !scheduler.session_heartbeat.is_zero(),
            "scheduler.session_heartbeat",
            "is 0; must be at least 1ms".into(),
        ),
        (
            scheduler.stop_working_after >= minimum,
            "scheduler.stop_working_after",
            format!(
                "is {}; must be at least {HEARTBEATS_BEFORE_STOP} x scheduler.session_heartbeat, {minimum}",
                scheduler.stop_working_after
            ),
        ),
        (
            scheduler.reclaim_after >= stopped,
            "scheduler.reclaim_after",
            format!(
                "is {}; must be at least {STOP_MARGIN} more than \
                 scheduler.stop_working_after, {stopped}, or a run could execute twice \
                 concurrently",
                scheduler.reclaim_after
            ),
        ),
    ]
}

fn limits(config: &Config) -> Vec<Constraint> {
    let settings = &config.limits;
    let queues = [
        ("limits.queue_completion_bytes", settings.queue_completion_bytes),
        ("limits.queue_request_bytes", settings.queue_request_bytes),
        ("limits.queue_log_bytes", settings.queue_log_bytes),
    ];
    let check_size = |(key, size)| {
        let problem =
            format!("is {size}; must be at least {QUEUE_BYTES_MIN}, or the largest request would not fit");
        (size >= QUEUE_BYTES_MIN, key, problem)
    };
    let percent = settings.disk_free_min_percent;
    let mut rules: Vec<Constraint> = queues.map(check_size).into();
    rules.push((percent <= 90, "limits.disk_free_min_percent", format!("is {percent}; must be 0 to 90")));
    rules
}

fn telemetry(config: &Config) -> Vec<Constraint> {
    let endpoint = &config.telemetry.otlp_endpoint;
    let is_valid = endpoint.is_empty()
        || Url::parse(endpoint).is_ok_and(|url| ["http", "https"].contains(&url.scheme()) && url.has_host());
    vec![(
        is_valid,
        "telemetry.otlp_endpoint",
        format!("is {endpoint:?}; expected a URL such as http://collector:4318"),
    )]
}

fn alarms(config: &Config) -> Vec<Constraint> {
    let settings = &config.alarms;
    let mut rules = check_list_entries(config);
    let durations = [
        ("alarms.webhook_timeout", settings.webhook_timeout),
        ("alarms.evaluate_every", settings.evaluate_every),
        ("alarms.failure_window", settings.failure_window),
        ("alarms.dead_run_window", settings.dead_run_window),
        ("alarms.backlog_age_max", settings.backlog_age_max),
        ("alarms.cron_lateness_max", settings.cron_lateness_max),
        ("alarms.slow_disk_latency", settings.slow_disk_latency),
    ];
    rules.extend(durations.map(|(key, duration)| {
        (duration >= ALARM_DURATION_MIN, key, format!("is {duration}; must be at least {ALARM_DURATION_MIN}"))
    }));
    let percents = [
        ("alarms.failure_percent", settings.failure_percent),
        ("alarms.feedback_percent", settings.feedback_percent),
        ("alarms.open_files_percent", settings.open_files_percent),
    ];
    rules.extend(percents.map(|(key, percent)| {
        ((1..=100).contains(&percent), key, format!("is {percent}; must be 1 to 100"))
    }));
    let missed = settings.tasktracker_missed_for > settings.tasktracker_offline_after;
    rules.push((
        missed,
        "alarms.tasktracker_missed_for",
        format!(
            "is {}; must be more than alarms.tasktracker_offline_after, {}",
            settings.tasktracker_missed_for, settings.tasktracker_offline_after
        ),
    ));
    rules.push((
        settings.backlog_count_max > 0,
        "alarms.backlog_count_max",
        "is 0; must be at least 1".into(),
    ));
    rules
}

fn smtp(config: &Config) -> Vec<Constraint> {
    let smtp = &config.smtp;
    let is_on = !smtp.host.is_empty();
    let address = |text: &str| is_address(text);
    let no_address = |text: &str| format!("is {text:?}; expected an email address such as ops@example.com");
    let mut rules = vec![
        (
            is_on || smtp.to.is_empty(),
            "smtp.host",
            "is empty although smtp.to is set; set the SMTP server".into(),
        ),
        ((1..=65_535).contains(&smtp.port), "smtp.port", format!("is {}; must be 1 to 65535", smtp.port)),
        (!is_on || address(&smtp.from), "smtp.from", no_address(&smtp.from)),
        (
            smtp.user.is_empty() || !smtp.password_file.as_os_str().is_empty(),
            "smtp.password_file",
            "is empty although smtp.user is set; set the password file".into(),
        ),
        (!smtp.timeout.is_zero(), "smtp.timeout", "is 0; must be at least 1ms".into()),
    ];
    rules.extend(smtp.to.iter().map(|to| (address(to), "smtp.to", no_address(to))));
    rules
}

fn tls(config: &Config) -> Vec<Constraint> {
    let (tls, node) = (&config.tls, &config.node);
    let (clients, peers) = (tls.client_mode != TlsMode::Off, tls.peer_mode != TlsMode::Off);
    let given = |path: &std::path::Path| !path.as_os_str().is_empty();
    let needed = |content: &str| format!("is empty although TLS is enabled; set the PEM file of {content}");
    let named =
        node.single || !tls.peer_names.is_empty() || !node.join.is_empty() || !node.advertise.is_empty();
    let (peer_cert, peer_key) = (given(&tls.peer_cert_file), given(&tls.peer_key_file));
    let uses_common = clients || (peers && !peer_cert);
    vec![
        (!uses_common || given(&tls.cert_file), "tls.cert_file", needed("this node's certificate")),
        (!uses_common || given(&tls.key_file), "tls.key_file", needed("this node's key")),
        (
            !peer_key || peer_cert,
            "tls.peer_cert_file",
            "is empty although tls.peer_key_file is set; set both".into(),
        ),
        (
            !peer_cert || peer_key,
            "tls.peer_key_file",
            "is empty although tls.peer_cert_file is set; set both".into(),
        ),
        (
            !peers || given(&tls.ca_file) || given(&tls.peer_ca_file),
            "tls.ca_file",
            needed("the CA of the other JobTrackers"),
        ),
        (
            !peers || named,
            "tls.peer_names",
            "is empty, and so are node.join and node.advertise; list the names in the \
             JobTrackers' certificates"
                .into(),
        ),
    ]
}

/// Token authentication requires TLS on non-loopback ports, because callers send their tokens and JobTrackers
/// forward their requests. Both must be able to verify the other side.
fn auth(config: &Config) -> Vec<Constraint> {
    let (listen, tls) = (&config.listen, &config.tls);
    let is_protected = |address: SocketAddr, mode| address.ip().is_loopback() || mode == TlsMode::Require;
    let off = config.auth.mode == AuthMode::Off;
    let first = |key: &str| {
        format!(
            "is \"token\", which requires {key} = \"require\", because that port accepts plain \
             text on a non-loopback address"
        )
    };
    let mut rules = vec![
        (off || is_protected(listen.peer, tls.peer_mode), "auth.mode", first("tls.peer_mode")),
        (off || is_protected(listen.client, tls.client_mode), "auth.mode", first("tls.client_mode")),
    ];
    let (has_text, has_file) =
        (config.auth.first_token.0.is_some(), !config.auth.first_token_file.as_os_str().is_empty());
    let key = if has_text { "auth.first_token" } else { "auth.first_token_file" };
    rules.extend([
        (!(has_text && has_file), key, "cannot be combined with auth.first_token_file; set only one".into()),
        (
            !off || !(has_text || has_file),
            key,
            "is set, but no token would be required; set auth.mode = \"token\"".into(),
        ),
        (
            config.node.single || !(has_text || has_file),
            key,
            "applies only with node.single; remove it. An existing cluster keeps its tokens, and `raftsman cluster init` prints the first of a new one".into(),
        ),
    ]);
    let wrong = config.auth.script_kinds.iter().filter_map(|kind| Kind::new(kind).err());
    rules.extend(wrong.map(|wrong| (false, "auth.script_kinds", wrong.problem)));
    rules
}

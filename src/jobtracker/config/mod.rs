//! Defines the settings of a JobTracker, and loads and validates them before the node starts.
//!
//! One list of settings generates the types, the defaults, the commented `raftsman.toml` and
//! `docs/reference/configuration.md`. The precedence is default < file < `RAFTSMAN_SECTION__KEY` < flag. An
//! unknown key is an error. All violations are reported together, each with its key, its origin and the valid
//! values. Limits that affect `apply` are not settings: they are replicated and changed by a command
//! (`state_machine::schema::limits`).

mod alarms;
mod backup;
mod constraints;
#[cfg(feature = "test-support")]
#[doc(hidden)]
pub mod fuzz;
mod node_options;
mod outbox;
mod output_keys;
mod raft_timers;
mod reference;
mod setting;
mod sources;
mod sso;

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

use ::config::Value;
use raftsman_domain::{FieldError, Millis};
use raftsman_net::tls::Mode as TlsMode;
use xxhash_rust::xxh3::xxh3_64;

use setting::Setting;
use sources::SourceValue;

pub use reference::default_file;
pub use setting::{AuthMode, ChosenToken, LogFormat, ProxyUrl, Size, SmtpSecurity};
pub use sources::{ConfigSources, Flag};

/// The name and description of a section, for the reference.
struct SectionText {
    name: &'static str,
    about: &'static [&'static str],
    settings: &'static [SettingText],
}

/// The name and description of a setting, for the reference.
struct SettingText {
    name: &'static str,
    about: &'static [&'static str],
}

macro_rules! settings {
    ($(
        $(#[doc = $section_about:literal])*
        [$section:ident] $Section:ident {
            $( $(#[doc = $about:literal])* $name:ident: $type:ty = $default:expr, )*
        }
    )*) => {
        /// The complete configuration of a JobTracker.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct Config {
            $( $(#[doc = $section_about])* pub $section: $Section, )*
        }

        $(
            $(#[doc = $section_about])*
            #[derive(Clone, Debug, PartialEq, Eq)]
            pub struct $Section {
                $( $(#[doc = $about])* pub $name: $type, )*
            }

            impl Default for $Section {
                fn default() -> $Section {
                    $Section { $( $name: $default, )* }
                }
            }
        )*

        const SECTIONS: &[SectionText] = &[$(
            SectionText {
                name: stringify!($section),
                about: &[$($section_about),*],
                settings: &[$( SettingText { name: stringify!($name), about: &[$($about),*] }, )*],
            },
        )*];

        impl Config {
            /// Applies the given values to the defaults. An invalid value is reported, and its setting keeps
            /// the default.
            fn read(read: &BTreeMap<String, Value>, wrong: &mut Vec<FieldError>) -> Config {
                let mut config = Config::default();
                $( $( read_one(
                    read,
                    concat!(stringify!($section), ".", stringify!($name)),
                    &mut config.$section.$name,
                    wrong,
                ); )* )*
                config
            }

            /// Returns every key with its value in TOML syntax, in the order of the reference.
            fn values(&self) -> Vec<(&'static str, String)> {
                vec![$( $(
                    (concat!(stringify!($section), ".", stringify!($name)), self.$section.$name.toml()),
                )* )*]
            }
        }
    };
}

settings! {
    /// The identity of this JobTracker and the addresses of the initial members.
    [node] NodeSettings {
        /// The human-readable name of this JobTracker. If empty, the host name is used.
        name: String = String::new(),
        /// The directory for the Raft log and the state. It also holds the node's identity: a node whose
        /// directory is wiped becomes a new node without a vote.
        data_dir: PathBuf = PathBuf::from("/var/lib/raftsman"),
        /// The `host:port` at which other JobTrackers reach this one. If empty, `listen.peer` is used.
        advertise: String = String::new(),
        /// The `host:port` at which clients and TaskTrackers reach this JobTracker. If empty, `listen.client`
        /// is used.
        advertise_client: String = String::new(),
        /// The `node.advertise` addresses of the initial JobTrackers, including this one. Use the same list
        /// on each of them.
        join: Vec<String> = Vec::new(),
        /// Makes this JobTracker a cluster of one, which it creates if its data directory is empty. It then
        /// advertises its host name by default. To add JobTrackers, replace this setting with `node.join`.
        single: bool = false,
    }

    /// Listening addresses and connection limits.
    [listen] ListenSettings {
        /// The IP address and port for clients, TaskTrackers, health checks and metrics.
        client: SocketAddr = SocketAddr::from(([127, 0, 0, 1], 5870)),
        /// The IP address and port for traffic between JobTrackers.
        peer: SocketAddr = SocketAddr::from(([127, 0, 0, 1], 5871)),
        /// The maximum number of open connections on the client port. The effective limit is lower if the
        /// open file limit, minus a reserve for the node itself, is lower. At the limit, a new connection
        /// evicts one that has been idle for `listen.head_timeout`, or waits until one can be evicted.
        connections_max: u64 = 20_000,
        /// A connection is closed if it has not sent its request headers within this time.
        head_timeout: Millis = Millis::from_secs(10),
        /// A request fails if its body stalls for this long, or falls this far behind a rate of 1 KiB/s.
        body_timeout: Millis = Millis::from_secs(10),
        /// The addresses or networks of reverse proxies whose `X-Forwarded-For` header is trusted, such as
        /// `["127.0.0.1", "10.0.0.0/8"]`. The login rate limit, the audit log and the logs then use the
        /// client's address instead of the proxy's.
        trusted_proxies: Vec<String> = Vec::new(),
        /// Additional host names under which browsers may reach the client port, such as the name of a proxy.
        /// IP addresses, `localhost` and the names in the `[node]` section and in `sso.redirect_urls` are always
        /// allowed. Clients other than browsers may use any name.
        hosts: Vec<String> = Vec::new(),
        /// Allows the client and peer ports to listen on non-loopback addresses without TLS or
        /// authentication. Use it only in a trusted network.
        insecure: bool = false,
    }

    /// Raft consensus between the JobTrackers. Use the same values on all of them.
    [raft] RaftSettings {
        /// The interval between the heartbeats of an idle leader.
        heartbeat: Millis = Millis::new(100),
        /// The lower bound of the randomized election timeout. A follower that receives nothing from the
        /// leader for that timeout starts an election. Round trips between JobTrackers may take up to 45% of
        /// this value.
        election_timeout_min: Millis = Millis::new(500),
        /// The upper bound of the randomized election timeout. It is also the duration of the leader's lease.
        election_timeout_max: Millis = Millis::new(1_000),
        /// Enables fast failover: another JobTracker takes over at once when the leader's process has exited,
        /// and after 1.5 times `election_timeout_min` when the leader has stopped responding.
        fast_failover: bool = true,
        /// The delay between successive candidates in a fast failover. Each surviving JobTracker waits this
        /// long for the previous one to take over.
        fast_failover_step: Millis = Millis::new(50),
        /// The number of log entries between Raft snapshots.
        snapshot_entries: u64 = 200_000,
        /// A snapshot transfer restarts if it makes no progress for this long, or if installing the snapshot
        /// takes longer than this. The total transfer time is not limited.
        snapshot_timeout: Millis = Millis::from_secs(600),
        /// The number of log entries to retain after a snapshot covers them, so that a follower can catch up
        /// from the log after a short absence. Fewer are retained if they exceed 256 MiB.
        keep_entries: u64 = 50_000,
        /// The maximum number of log entries by which a learner may lag and still be promoted to a voter.
        promote_lag_max: u64 = 1_000,
        /// A node with damaged files stops if, for this long, it is not contacted by a leader that has a
        /// majority of the other voters. Keep it above the time that a JobTracker takes to restart.
        repair_timeout: Millis = Millis::from_secs(60),
    }

    /// How the state is written to disk. These settings do not affect durability, because every acknowledged
    /// change is in the synced Raft log.
    [storage] StorageSettings {
        /// The size at which the in-memory write buffer is sealed and a new one is started.
        write_buffer_bytes: Size = Size::mib(16),
        /// The age at which the in-memory write buffer is sealed, even if it has not reached
        /// `storage.write_buffer_bytes`.
        write_buffer_age: Millis = Millis::from_secs(2),
        /// The total size of small sealed write buffers that triggers a flush to disk. Changes that are not
        /// flushed yet are replayed from the Raft log after a restart.
        flush_bytes: Size = Size::mib(64),
    }

    /// Scheduled backups. Each JobTracker that has a `backup.dir` writes and deletes its own files, so several can
    /// share a directory.
    [backup] BackupSettings {
        /// The directory for backups, preferably on another host or disk. If empty, this JobTracker writes none.
        dir: PathBuf = PathBuf::new(),
        /// The interval between backups.
        every: Millis = Millis::from_secs(24 * 3600),
        /// The number of this JobTracker's backups to retain. The directory needs space for one more.
        keep: u64 = 7,
        /// Raises `backup_stale` when this JobTracker's newest backup is this old. `0ms` means 1.5 times
        /// `backup.every`.
        age_max: Millis = Millis::ZERO,
    }

    /// The outboxes whose rows the leader turns into jobs; see `raftsman help outbox`. Use the same values on all
    /// JobTrackers.
    [outbox] OutboxSettings {
        /// The outboxes, each as `NAME=FILE`. The file holds the URL of a PostgreSQL, MySQL or MariaDB database,
        /// and a change to it takes effect without a restart.
        url_files: Vec<String> = Vec::new(),
        /// The node groups that each outbox may submit to, as `NAME=GROUP+GROUP`, or `NAME=*` for all. Every outbox needs an entry.
        node_groups: Vec<String> = Vec::new(),
        /// The kinds that each outbox may submit, as `NAME=KIND+KIND`. `*` stands for all kinds but `sh`, `raftsman.http` and
        /// `auth.script_kinds`, which must be named. Every outbox needs an entry.
        kinds: Vec<String> = Vec::new(),
        /// Raises `outbox_lag` when the first row of an outbox has waited this long.
        lag_max: Millis = crate::node_state::outboxes::OutboxOptions::LAG_MAX_DEFAULT,
    }

    /// Timeouts for TaskTracker sessions and for shutdown. Use the same values on all JobTrackers.
    [scheduler] SchedulerSettings {
        /// The interval between the heartbeats of a TaskTracker.
        session_heartbeat: Millis = Millis::from_secs(1),
        /// A TaskTracker stops its running jobs if none of its heartbeats has been acknowledged for this
        /// long.
        stop_working_after: Millis = Millis::from_secs(7),
        /// A TaskTracker that has been silent for this long is marked offline, and its executions are
        /// reclaimed so that they can run elsewhere.
        reclaim_after: Millis = Millis::from_secs(10),
        /// How much longer the at-most-once runs of such a TaskTracker stay EXECUTING, because it may still report them. They then end
        /// with an unknown outcome.
        out_of_contact_max: Millis = Millis::from_secs(60),
        /// How long a run may take to stop after it was asked to terminate. After that, it is killed.
        terminate_grace: Millis = Millis::from_secs(10),
        /// How long a JobTracker that is shutting down waits for in-flight requests to complete.
        drain_timeout: Millis = Millis::from_secs(25),
    }

    /// Limits on the admission queues and on disk usage. Retention and quotas are replicated cluster limits
    /// instead; `raftsman cluster limits` shows and changes them.
    [limits] LimitSettings {
        /// The capacity of the admission queue for completions, heartbeats and time updates. While it is
        /// full, the leader applies backpressure by not reading from TaskTracker streams.
        queue_completion_bytes: Size = Size::mib(256),
        /// The capacity of the admission queue for requests such as submissions and cancellations. While it
        /// is full, requests are rejected with `BUSY`.
        queue_request_bytes: Size = Size::mib(64),
        /// The capacity of the admission queue for log lines from job code. While it is full, lines are
        /// dropped, and the job log records how many.
        queue_log_bytes: Size = Size::mib(8),
        /// The minimum free disk space, in percent. Below it, submissions are rejected, while completions and
        /// cancellations are still accepted. 0 disables the check.
        disk_free_min_percent: u64 = 10,
    }

    /// Alarm rules and notification targets; see `raftsman help alarms`. Use the same values on all
    /// JobTrackers, because the current leader evaluates the rules with its own settings.
    [alarms] AlarmSettings {
        /// The names of the rules to disable, such as `backlog_count`.
        off: Vec<String> = Vec::new(),
        /// Overrides of the default severities in `raftsman help alarms`, each as `RULE=warning` or
        /// `RULE=critical`.
        severities: Vec<String> = Vec::new(),
        /// The webhooks that receive alarm notifications, each as `NAME=https://...`.
        webhooks: Vec<String> = Vec::new(),
        /// The files with the secrets that sign webhook requests, each as `NAME=FILE`. `NAME` refers to an
        /// entry of `alarms.webhooks`.
        webhook_secrets: Vec<String> = Vec::new(),
        /// The entries of `alarms.webhooks` that need the format of a chat or paging service, each as
        /// `NAME=SERVICE`. The services are slack, teams, discord, telegram, dingtalk, feishu, wecom and pagerduty.
        webhook_chats: Vec<String> = Vec::new(),
        /// The URL at which the recipients of notifications reach the console, such as
        /// `https://raftsman.example/`. Links to runs start with it.
        console_url: String = String::new(),
        /// How long a webhook may take to respond before the attempt counts as failed.
        webhook_timeout: Millis = Millis::from_secs(10),
        /// The HTTP proxy for all targets but email, such as `http://user:password@proxy.example:3128`. Its user
        /// and password are never shown. If empty, no proxy is used, even if `HTTPS_PROXY` is set.
        proxy: ProxyUrl = ProxyUrl::default(),
        /// The targets' hosts that are reached without `alarms.proxy`. An entry is a domain, which includes its
        /// subdomains, an IP address, or a network such as `10.0.0.0/8`.
        no_proxy: Vec<String> = Vec::new(),
        /// The targets to notify for a rule, each as `RULE=NAME+NAME`. `RULE=` notifies no target, and the
        /// name `mail` refers to the recipients in `smtp.to`. A rule without an entry notifies all targets.
        routes: Vec<String> = Vec::new(),
        /// The interval between reminders for an alarm that stays raised. `0ms` disables reminders.
        repeat_every: Millis = Millis::ZERO,
        /// The interval between evaluations of the alarm rules.
        evaluate_every: Millis = Millis::from_secs(5),
        /// How long a rule's condition must be false before its alarm recovers.
        recover_after: Millis = Millis::from_secs(60),
        /// Raises `no_tasktracker` when a node group has had ready runs but no online TaskTracker for this
        /// long.
        no_tasktracker_after: Millis = Millis::from_secs(30),
        /// Raises `backlog_age` when a run has been ready for this long without starting.
        backlog_age_max: Millis = Millis::from_secs(600),
        /// Raises `backlog_count` when a node group has had at least this many ready runs for
        /// `alarms.backlog_count_after`.
        backlog_count_max: u64 = 100_000,
        /// How long a node group must have at least `alarms.backlog_count_max` ready runs before
        /// `backlog_count` is raised.
        backlog_count_after: Millis = Millis::from_secs(60),
        /// Raises `failure_ratio` when at least this percentage of a node group's runs that finished within
        /// `alarms.failure_window` are failed or dead.
        failure_percent: u64 = 80,
        /// The minimum number of runs that must finish in a node group within `alarms.failure_window` for
        /// `failure_ratio` to be evaluated.
        failure_min_finished: u64 = 20,
        /// The sliding window over which `failure_ratio` counts finished runs.
        failure_window: Millis = Millis::from_secs(300),
        /// Raises `dead_run` while a node group has a run that became dead within this time.
        /// `run_failures` recovers after this long without a failure.
        dead_run_window: Millis = Millis::from_secs(600),
        /// Raises `cron_lateness` when a ready run of a periodic job has not started this long after its
        /// scheduled time, and `job_slow` when a run that makes its job skip occurrences has executed this long.
        cron_lateness_max: Millis = Millis::from_secs(60),
        /// Raises `tasktracker_offline` when a TaskTracker whose heartbeats stopped has been offline for this
        /// long.
        tasktracker_offline_after: Millis = Millis::from_secs(30),
        /// Ends the `tasktracker_offline` alarm once the TaskTracker has been offline for this long, because
        /// it is not expected to return.
        tasktracker_missed_for: Millis = Millis::from_secs(24 * 3600),
        /// Raises `jobtracker_down` when another JobTracker has not responded to the leader for this long.
        jobtracker_down_after: Millis = Millis::from_secs(10),
        /// Raises `clock_skew` when a JobTracker's clock differs from the majority by more than this.
        clock_skew_max: Millis = Millis::new(500),
        /// Raises `no_leader` when a JobTracker has had no leader with a majority for this long.
        no_leader_after: Millis = Millis::from_secs(10),
        /// Raises `slow_disk` when a JobTracker's syncs typically take this long, or one has not returned after
        /// this long.
        slow_disk_latency: Millis = Millis::new(500),
        /// How long the latency must stay at or above `alarms.slow_disk_latency` before `slow_disk` is raised.
        slow_disk_after: Millis = Millis::from_secs(10),
        /// Raises `feedback_backlog` when the pending or dead-letter feedback of a JobClient group reaches
        /// this percentage of the cluster limit `feedback_max`.
        feedback_percent: u64 = 80,
        /// Raises `token_expiry` this long before a used token or a TLS certificate expires.
        token_expiry_within: Millis = Millis::from_secs(7 * 24 * 3600),
        /// Raises `open_files` when a JobTracker's open files and connections reach this percentage of its
        /// open file limit.
        open_files_percent: u64 = 80,
        /// Raises `memory` when a JobTracker process uses this much memory. `0B` means 75% of the host's
        /// memory.
        memory_max: Size = Size(0),
    }

    /// The SMTP server for alarm notifications by email.
    [smtp] SmtpSettings {
        /// The host name of the SMTP server. If empty, no email is sent.
        host: String = String::new(),
        /// The TCP port of the SMTP server.
        port: u64 = 587,
        /// How the connection is encrypted: `starttls` (a required upgrade to TLS), `tls` (TLS from the first
        /// byte) or `plain` (no encryption).
        security: SmtpSecurity = SmtpSecurity::StartTls,
        /// The user name for SMTP authentication. If empty, email is sent without authentication.
        user: String = String::new(),
        /// The file that holds the password for `smtp.user`.
        password_file: PathBuf = PathBuf::new(),
        /// The sender address, such as `Raftsman <raftsman@example.com>`.
        from: String = String::new(),
        /// The recipients of the target `mail`. If empty, only stored email targets use the server.
        to: Vec<String> = Vec::new(),
        /// How long to collect notifications before sending them together in one email.
        batch: Millis = Millis::from_secs(30),
        /// How long the SMTP server may take to accept an email, including the time to connect.
        timeout: Millis = Millis::from_secs(20),
    }

    /// TLS for the client port and the peer port. In mode `off` a port accepts only plain text, in `require`
    /// only TLS, and in `allow` and `prefer` both. Connections to other JobTrackers use plain text in `off`
    /// and `allow`, TLS in `require`, and TLS if the peer supports it in `prefer`. To enable TLS in a running
    /// cluster, do three rolling restarts: `allow`, `prefer`, `require`. The files are reloaded when they
    /// change.
    [tls] TlsSettings {
        /// The TLS mode of the client port: `off` (plain text only), `allow` or `prefer` (plain text and
        /// TLS), or `require` (TLS only).
        client_mode: TlsMode = TlsMode::Off,
        /// The mode of the peer port, which uses mutual TLS: `off` (plain text only), `allow` (accepts both,
        /// connects in plain text), `prefer` (accepts both, tries TLS first) or `require` (TLS only).
        peer_mode: TlsMode = TlsMode::Off,
        /// The PEM file of the trusted certificate authorities (CAs). The peer port uses it to verify the
        /// other JobTrackers.
        ca_file: PathBuf = PathBuf::new(),
        /// The PEM file of this node's certificate, followed by any intermediate certificates.
        cert_file: PathBuf = PathBuf::new(),
        /// The PEM file of this node's private key. It must not be world-readable.
        key_file: PathBuf = PathBuf::new(),
        /// The PEM file of the CAs for the peer port. If empty, `tls.ca_file` is used.
        peer_ca_file: PathBuf = PathBuf::new(),
        /// The PEM file of a separate certificate for the peer port, valid for serverAuth and clientAuth. If
        /// empty, `tls.cert_file` is used.
        peer_cert_file: PathBuf = PathBuf::new(),
        /// The PEM file of the private key for `tls.peer_cert_file`. Set both or neither.
        peer_key_file: PathBuf = PathBuf::new(),
        /// The certificate names that identify a peer as a JobTracker, such as `n1.example` or
        /// `*.jobs.example`. If empty, the hosts of `node.join`, `node.advertise` and the cluster's current
        /// members are used.
        peer_names: Vec<String> = Vec::new(),
    }

    /// Authentication and authorization of callers.
    [auth] AuthSettings {
        /// `off` disables authentication. With `token`, every caller needs an API token or a login session,
        /// which has a role. `raftsman cluster init` prints the first token.
        mode: AuthMode = AuthMode::Off,
        /// With `node.single`, the first admin token of a new cluster: `rft_first_` and 64 random hexadecimal
        /// digits. It is never shown.
        first_token: ChosenToken = ChosenToken::default(),
        /// The file that holds that token, as an alternative to `auth.first_token`.
        first_token_file: PathBuf = PathBuf::new(),
        /// Whether `/metrics` can be read without a token.
        open_metrics: bool = false,
        /// Whether `raftsman cluster init` is allowed without a token from a loopback address. Turn it off if
        /// a proxy or tunnel on this host forwards to the client port, because forwarded requests may be
        /// indistinguishable from local ones.
        init_from_loopback: bool = true,
        /// The job kinds whose payload is run as a script, such as `["sh"]`. Only admins and tokens that list
        /// the kind may submit or change such jobs.
        script_kinds: Vec<String> = Vec::new(),
    }

    /// Single sign-on for the console, through an OpenID Connect provider or an authenticating proxy; see
    /// `raftsman help single-sign-on`. Use the same values on all JobTrackers.
    [sso] SsoSettings {
        /// The issuer URL of the OpenID Connect provider, exactly as its discovery document states it. If
        /// empty, OpenID Connect is off.
        issuer: String = String::new(),
        /// The id under which Raftsman is registered at the provider.
        client_id: String = String::new(),
        /// The file that holds the client secret. It is read for each login. Leave it empty for a public
        /// client.
        client_secret_file: PathBuf = PathBuf::new(),
        /// Each URL under which browsers reach the console, followed by `/sso/callback`. Register the same
        /// URLs at the provider.
        redirect_urls: Vec<String> = Vec::new(),
        /// The PEM file of a private CA that issued the provider's certificate. The system's CAs are trusted
        /// too.
        ca_file: PathBuf = PathBuf::new(),
        /// The scopes to request in addition to `openid`.
        scopes: Vec<String> = vec!["profile".into(), "email".into()],
        /// The claim that lists a person's groups. Dots select a nested claim, as in `realm_access.roles`.
        groups_claim: String = "groups".into(),
        /// The first of these claims that a person has is their name in the audit log and in job histories.
        /// `email` counts only if it is verified. If none is present, `sub` is used.
        name_claims: Vec<String> = vec!["preferred_username".into(), "email".into(), "name".into()],
        /// The header in which an authenticating proxy sends the person's name, such as `X-Forwarded-Email`.
        /// Use either this or `sso.issuer`.
        proxy_user_header: String = String::new(),
        /// The header in which the proxy sends the person's comma-separated groups, such as
        /// `X-Forwarded-Groups`.
        proxy_groups_header: String = String::new(),
        /// The addresses or networks of the authenticating proxy. Its headers are ignored on connections from
        /// any other address.
        proxy_addresses: Vec<String> = Vec::new(),
        /// The URL that logs a person out of the proxy, such as `/oauth2/sign_out`. If empty, the console
        /// has no logout button for people whom the proxy identifies.
        proxy_logout_url: String = String::new(),
        /// Who gets which role, each as `GROUP=ROLE`, `GROUP=ROLE:NODE_GROUP+NODE_GROUP` or
        /// `user:EMAIL=ROLE`. A person who matches no entry has no access.
        roles: Vec<String> = Vec::new(),
        /// Whom a person without access should ask, such as `the platform team (ops@example.com)`.
        contact: String = String::new(),
        /// How long a login lasts. A change of a person's groups at the provider applies at their next login.
        session_lifetime: Millis = Millis::from_secs(8 * 3600),
    }

    /// Logging and tracing.
    [telemetry] TelemetrySettings {
        /// The log format: `text` (human-readable) or `json`.
        log_format: LogFormat = LogFormat::Text,
        /// The events to log: a level such as `info`, or levels per module such as
        /// `info,raftsman::raft=debug`.
        log_filter: String = "info,openraft=warn".into(),
        /// The URL of an OpenTelemetry collector that receives traces of runs over OTLP/HTTP, such as
        /// `http://collector:4318`. If empty, `OTEL_EXPORTER_OTLP_ENDPOINT` is used. If that is not set
        /// either, no traces are exported.
        otlp_endpoint: String = String::new(),
    }
}

impl Config {
    /// Returns a hash of the settings that should be the same on all JobTrackers, which is all except
    /// `[node]`, `[listen]` and `[backup]`.
    pub fn hash(&self) -> String {
        format!("{:016x}", xxh3_64(self.hashed_text().as_bytes()))
    }

    /// Renamed settings appear under their old keys, so that the hash can be compared across releases. For the
    /// same reason, `[sso]`, `[outbox]` and the settings of `slow_disk` and the proxy are omitted while they have their defaults.
    fn hashed_text(&self) -> String {
        let has_sso = self.sso != SsoSettings::default();
        let has_outbox = self.outbox != OutboxSettings::default();
        let slow_disk = |alarms: &AlarmSettings| (alarms.slow_disk_latency, alarms.slow_disk_after);
        let has_slow_disk = slow_disk(&self.alarms) != slow_disk(&AlarmSettings::default());
        let has_proxy = self.alarms.proxy != ProxyUrl::default();
        let is_shared = |key: &str| {
            !["node.", "listen.", "backup."].iter().any(|section| key.starts_with(section))
                && (has_slow_disk || !key.starts_with("alarms.slow_disk_"))
                && (has_proxy || !["alarms.proxy", "alarms.no_proxy"].contains(&key))
                && (has_sso || !key.starts_with("sso."))
                && (has_outbox || !key.starts_with("outbox."))
        };
        let shared = self.values().into_iter().filter(|(key, _)| is_shared(key));
        shared.map(|(key, value)| format!("{} = {value}\n", output_keys::stable_key(key))).collect()
    }
}

fn read_one<S: Setting>(
    given: &BTreeMap<String, Value>,
    key: &'static str,
    setting: &mut S,
    invalid: &mut Vec<FieldError>,
) {
    match given.get(key).map(|value| S::read(&value.kind)) {
        None => {}
        Some(Ok(read)) => *setting = read,
        Some(Err(problem)) => invalid.push(FieldError::new(key, problem)),
    }
}

/// The reason why a configuration cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("{path}: {error}")]
    File { path: String, error: std::io::Error },
    #[error("{path}: {problem}")]
    Toml { path: String, problem: String },
    #[error("cannot merge the configuration sources: {0}")]
    Merge(String),
    #[error("{}", Violation::list(.0))]
    Invalid(Vec<Violation>),
}

/// An invalid setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The setting's key, such as `raft.heartbeat`.
    pub key: String,
    /// A lower-case phrase that describes the problem and the valid values.
    pub problem: String,
    /// Where the value came from.
    pub origin: String,
}

impl Violation {
    fn list(violations: &[Violation]) -> String {
        violations.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} ({})", self.key, self.problem, self.origin)
    }
}

/// A validated configuration, with the origin of each value.
#[derive(Clone, Debug)]
pub struct LoadedConfig {
    pub config: Config,
    origins: BTreeMap<String, String>,
}

/// One line of `config show --effective`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EffectiveSetting {
    pub key: &'static str,
    /// The value in TOML syntax.
    pub value: String,
    /// `default`, `FILE:LINE`, `environment NAME` or `flag NAME`.
    pub origin: String,
}

impl EffectiveSetting {
    /// Returns the key for output that programs read.
    pub fn stable_key(&self) -> &'static str {
        output_keys::stable_key(self.key)
    }
}

const DEFAULT: &str = "default";

impl LoadedConfig {
    /// Returns every setting with its origin, in the order of the reference.
    pub fn effective(&self) -> Vec<EffectiveSetting> {
        let origin = |key: &str| self.origins.get(key).cloned().unwrap_or_else(|| DEFAULT.into());
        let values = self.config.values().into_iter();
        values.map(|(key, value)| EffectiveSetting { key, value, origin: origin(key) }).collect()
    }
}

/// Reads, merges and validates the configuration.
///
/// # Errors
/// Fails if the file cannot be read or any setting is invalid. The error lists all invalid settings.
pub fn load(sources: &ConfigSources) -> Result<LoadedConfig, ConfigError> {
    resolve(sources.read()?)
}

fn resolve(given: Vec<Vec<SourceValue>>) -> Result<LoadedConfig, ConfigError> {
    let mut invalid = Vec::new();
    for unknown in given.iter().flatten().filter(|given| !is_known(&given.key)) {
        let problem = describe_unknown_key(&unknown.key);
        invalid.push(Violation { key: unknown.key.clone(), problem, origin: origin(&unknown.value) });
    }
    let known =
        given.into_iter().map(|source| source.into_iter().filter(|given| is_known(&given.key)).collect());
    let merged = sources::merge(known.collect())?;
    let mut origins: BTreeMap<String, String> =
        merged.iter().map(|(key, value)| (key.clone(), origin(value))).collect();

    let mut unreadable = Vec::new();
    let mut config = Config::read(&merged, &mut unreadable);
    let derived = raft_timers::derive(&mut config.raft, |key| merged.contains_key(key));
    origins
        .extend(derived.into_iter().map(|key| (key.to_owned(), "derived from the other timers".to_owned())));
    let readable = unreadable.is_empty();
    // An unparsable value is replaced by its default, and constraint errors about that default would be
    // confusing.
    let broken_constraints =
        if readable { constraints::check(&config).err().unwrap_or_default() } else { Vec::new() };
    invalid.extend(unreadable.into_iter().chain(broken_constraints).map(|invalid| {
        let origin = origins.get(invalid.field.as_ref()).cloned().unwrap_or_else(|| DEFAULT.into());
        Violation { key: invalid.field.into_owned(), problem: invalid.problem, origin }
    }));
    if invalid.is_empty() { Ok(LoadedConfig { config, origins }) } else { Err(ConfigError::Invalid(invalid)) }
}

fn origin(value: &Value) -> String {
    value.origin().unwrap_or(DEFAULT).to_owned()
}

fn is_known(key: &str) -> bool {
    SECTIONS.iter().any(|section| {
        let name = key.strip_prefix(section.name).and_then(|rest| rest.strip_prefix('.'));
        name.is_some_and(|name| section.settings.iter().any(|setting| setting.name == name))
    })
}

/// Describes an unknown key. Lists the settings of its section, or all sections if the section is unknown
/// too.
fn describe_unknown_key(key: &str) -> String {
    let section = key.split('.').next().unwrap_or_default();
    match SECTIONS.iter().find(|known| known.name == section) {
        Some(known) => {
            let names: Vec<&str> = known.settings.iter().map(|setting| setting.name).collect();
            format!("is not a setting; [{section}] has {}", names.join(", "))
        }
        None => {
            let names: Vec<String> = SECTIONS.iter().map(|known| format!("[{}]", known.name)).collect();
            format!("is not a setting; the sections are {}", names.join(" "))
        }
    }
}

#[cfg(test)]
mod tests;

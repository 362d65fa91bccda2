//! Translates log filters that name the modules of earlier releases, such as `raftsman::rpc=debug`.

/// The old and the current path of each module that logs and has moved. The state machine does not log, but
/// is listed because filters name it.
const MOVED: &[(&str, &str)] = &[
    ("raftsman::dispatch::planner", "raftsman::jobtracker::dispatch::cron_planner"),
    ("raftsman::front", "raftsman::net::http_guard"),
    ("raftsman::jobtracker::access", "raftsman::jobtracker::auth::authenticate"),
    ("raftsman::jobtracker::alarm::targets", "raftsman::jobtracker::alarm::delivery"),
    ("raftsman::jobtracker::asking", "raftsman::jobtracker::node::audit_events"),
    ("raftsman::jobtracker::disk_guard", "raftsman::jobtracker::background::disk_guard"),
    ("raftsman::jobtracker::leader::leading", "raftsman::jobtracker::leader::term"),
    ("raftsman::jobtracker::leader::leading::entry", "raftsman::jobtracker::leader::term::entry"),
    ("raftsman::jobtracker::leader::leading::sessions", "raftsman::jobtracker::leader::term::sessions"),
    ("raftsman::jobtracker::monitor", "raftsman::jobtracker::background::stats_reporter"),
    ("raftsman::jobtracker::node", "raftsman::jobtracker::startup"),
    ("raftsman::jobtracker::snapshots", "raftsman::jobtracker::background::log_compaction"),
    ("raftsman::link", "raftsman::connection"),
    ("raftsman::machine", "raftsman::state_machine"),
    ("raftsman::ports", "raftsman::net::listener"),
    ("raftsman::ports::places", "raftsman::net::listener::limiter"),
    ("raftsman::process::log_filter", "raftsman::platform::log_filter"),
    ("raftsman::process::private", "raftsman::platform::permissions"),
    ("raftsman::raft::belonging", "raftsman::raft::removal"),
    ("raftsman::raft::hand_over", "raftsman::raft::fast_failover"),
    ("raftsman::raft::moved", "raftsman::raft::address_change"),
    ("raftsman::raft::network", "raftsman::raft::transport::network"),
    ("raftsman::refusals", "raftsman::net::rejection_log"),
    ("raftsman::rpc", "raftsman::api"),
    ("raftsman::rpc::called", "raftsman::api::common::call_metrics"),
    ("raftsman::rpc::init", "raftsman::api::services::cluster::init"),
    ("raftsman::rpc::job_client_service", "raftsman::api::services::job_client"),
    ("raftsman::rpc::relay", "raftsman::api::forwarding::peer_calls"),
    ("raftsman::rpc::session_stream", "raftsman::api::streams::session_stream"),
    ("raftsman::rpc::upgrade", "raftsman::api::services::cluster::feature_level"),
    ("raftsman::store::anew", "raftsman::storage::new_cluster"),
    ("raftsman::store::blocking", "raftsman::storage::blocking"),
    ("raftsman::store::damage", "raftsman::storage::damage"),
    ("raftsman::store::data_dir", "raftsman::storage::data_dir"),
    ("raftsman::store::fatal", "raftsman::storage::fatal"),
    ("raftsman::store::files", "raftsman::storage::files"),
    ("raftsman::store::log::synced", "raftsman::storage::log::sync_record"),
    ("raftsman::store::log::writer", "raftsman::storage::log::writer"),
    ("raftsman::store::rocks::log", "raftsman::storage::rocks::log"),
    ("raftsman::store::salvage", "raftsman::storage::salvage"),
    ("raftsman::store::snapshot", "raftsman::storage::snapshot"),
    ("raftsman::store::state::cataloguer", "raftsman::storage::state::index_builder"),
    ("raftsman::store::state::flusher", "raftsman::storage::state::flusher"),
    ("raftsman::tasktracker::shell::keepers", "raftsman::tasktracker::shell::supervisor_pool"),
    ("raftsman::tasktracker::shell::mark", "raftsman::tasktracker::shell::marker"),
    ("raftsman::tls::files", "raftsman::net::tls::files"),
    ("raftsman::tls::port", "raftsman::net::tls::port"),
];

/// Returns `filter` with an additional directive for each moved module that it selects by its old path.
///
/// As in `EnvFilter`, a target selects every path that starts with it, and the longest target wins. Of two
/// directives with the same target, `EnvFilter` uses the later one. The additions are therefore ordered by the
/// length of the target that they come from, and `filter` itself comes last.
pub fn translate_log_filter(filter: &str) -> String {
    let mut directives: Vec<(&str, &str)> = filter
        .split(',')
        .map(|directive| directive.split_at(directive.find(['[', '=']).unwrap_or(directive.len())))
        .collect();
    directives.sort_by_key(|(target, _)| target.len());
    let mut translated = Vec::new();
    for (target, rest) in directives {
        let moved = MOVED.iter().filter(|(old, new)| old.starts_with(target) && !new.starts_with(target));
        translated.extend(moved.map(|(_, new)| format!("{new}{rest}")));
    }
    translated.push(filter.to_owned());
    translated.join(",")
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tracing::Level;
    use tracing_subscriber::filter::Targets;

    use super::*;

    fn logs_debug(filter: &str, module: &str) -> bool {
        let targets: Targets = translate_log_filter(filter).parse().unwrap();
        targets.would_enable(&format!("raftsman::{module}"), &Level::DEBUG)
    }

    #[test]
    fn old_path_selects_the_moved_module() {
        assert!(logs_debug("info,raftsman::rpc=debug", "api::forwarding::peer_calls"));
        assert!(!logs_debug("info,raftsman::rpc=debug", "storage::log::writer"));
        assert!(logs_debug("raftsman::store::log=trace", "storage::log::sync_record"));
        assert!(!logs_debug("raftsman::store::log=trace", "storage::rocks::log"));
        assert!(logs_debug("raftsman::raft::network=debug", "raft::transport::network"));
        assert!(logs_debug(
            "raftsman::jobtracker::alarm::targets=debug",
            "jobtracker::alarm::delivery::round"
        ));
        assert!(logs_debug("raftsman::machine", "state_machine::apply"));
    }

    #[test]
    fn longest_old_path_wins_in_any_order() {
        for filter in [
            "raftsman::store=debug,raftsman::store::log=off",
            "raftsman::store::log=off,raftsman::store=debug",
        ] {
            assert!(logs_debug(filter, "storage::snapshot"), "{filter}");
            assert!(!logs_debug(filter, "storage::log::writer"), "{filter}");
        }
    }

    #[test]
    fn filter_without_old_paths_is_unchanged() {
        for filter in [
            "",
            "info,openraft=warn",
            "raftsman=info,raftsman::api=debug",
            "raftsman::raft=debug",
            "[job]=debug",
        ] {
            assert_eq!(translate_log_filter(filter), filter);
        }
    }

    #[test]
    fn span_and_level_are_preserved() {
        assert_eq!(
            translate_log_filter("raftsman::link[job{run=1}]=debug"),
            "raftsman::connection[job{run=1}]=debug,raftsman::link[job{run=1}]=debug"
        );
    }

    #[test]
    fn every_current_path_is_a_module() {
        let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        for (_, new) in MOVED {
            let path = sources.join(
                new.replace("jobtracker::dispatch", "dispatch")
                    .trim_start_matches("raftsman::")
                    .replace("::", "/"),
            );
            assert!(path.is_dir() || path.with_extension("rs").is_file(), "{new} has moved; update MOVED");
        }
    }
}

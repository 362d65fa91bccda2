//! The keys under which `config hash` and JSON output name some settings. They differ from the keys of the configuration file,
//! because nodes compare their hashes during a rolling upgrade, and programs read the JSON.

/// The output key and the configuration key of each such setting.
pub(super) const OUTPUT_KEYS: [(&str, &str); 7] = [
    ("raft.hand_over", "raft.fast_failover"),
    ("raft.hand_over_step", "raft.fast_failover_step"),
    ("storage.layer_bytes", "storage.write_buffer_bytes"),
    ("storage.layer_age", "storage.write_buffer_age"),
    ("limits.lane_drain_bytes", "limits.queue_completion_bytes"),
    ("limits.lane_request_bytes", "limits.queue_request_bytes"),
    ("limits.lane_log_bytes", "limits.queue_log_bytes"),
];

/// Returns the output key of a setting.
pub(super) fn stable_key(key: &'static str) -> &'static str {
    OUTPUT_KEYS.into_iter().find(|(_, configured)| *configured == key).map_or(key, |(output, _)| output)
}

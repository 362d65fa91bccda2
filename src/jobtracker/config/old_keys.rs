//! The keys that settings had in earlier releases. Every source accepts them, and `config hash` and output for
//! programs still use them.

use super::sources::SourceValue;
use super::{Violation, origin};

/// The old and the current key of each renamed setting.
pub(super) const RENAMED: [(&str, &str); 7] = [
    ("raft.hand_over", "raft.fast_failover"),
    ("raft.hand_over_step", "raft.fast_failover_step"),
    ("storage.layer_bytes", "storage.write_buffer_bytes"),
    ("storage.layer_age", "storage.write_buffer_age"),
    ("limits.lane_drain_bytes", "limits.queue_completion_bytes"),
    ("limits.lane_request_bytes", "limits.queue_request_bytes"),
    ("limits.lane_log_bytes", "limits.queue_log_bytes"),
];

/// Returns the key under which a setting was first released.
pub(super) fn stable_key(key: &'static str) -> &'static str {
    RENAMED.into_iter().find(|(_, new)| *new == key).map_or(key, |(old, _)| old)
}

/// Replaces the old keys in one source with the current ones. Reports each setting that the source has under
/// both keys.
pub(super) fn rename(source: &mut [SourceValue], invalid: &mut Vec<Violation>) {
    for (old, new) in RENAMED {
        let find = |key: &str| source.iter().find(|given| given.key == key).map(|given| origin(&given.value));
        if let (Some(old_origin), Some(new_origin)) = (find(old), find(new)) {
            let problem = format!("is also set under its old name, {old} ({old_origin}); remove one of them");
            invalid.push(Violation { key: new.into(), problem, origin: new_origin });
        }
        for given in source.iter_mut().filter(|given| given.key == old) {
            given.key = new.into();
        }
    }
}

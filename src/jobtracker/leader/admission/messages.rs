//! The error messages for a full admission queue and for low disk space. Those for the rate limits and the
//! limit on waiting runs are in `rate_limits`.

use std::time::Duration;

use raftsman_domain::NodeGroup;

use super::controller::AdmissionQueue;

/// Describes a queue of `capacity` bytes that is full, or in which `group` has used up its share.
pub(crate) fn queue_full(
    queue: AdmissionQueue,
    capacity: usize,
    group: Option<&NodeGroup>,
    retry_after: Duration,
) -> String {
    let setting = match queue {
        AdmissionQueue::Completion => "limits.queue_completion_bytes",
        AdmissionQueue::Request => "limits.queue_request_bytes",
        AdmissionQueue::Log => "limits.queue_log_bytes",
    };
    let for_group = group.map(|group| format!(" for node group \"{group}\"")).unwrap_or_default();
    format!(
        "the leader's admission queue{for_group} is full (`{setting}` = {capacity} bytes); retry after {} ms",
        retry_after.as_millis()
    )
}

/// Describes low disk space. Each JobTracker applies its own setting, and `min_percent` is the leader's.
pub(crate) fn disk_low(min_percent: u64) -> String {
    format!(
        "submits need a majority of the JobTrackers, including the leader, that is running and has the free disk space of \
         `limits.disk_free_min_percent` ({min_percent}% on the leader); free up space on the nodes that \
         `raftsman doctor` names, or start the stopped ones, then retry"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_queue_names_its_setting_capacity_and_group() {
        let (group, delay) = (NodeGroup::new("trade").unwrap(), Duration::from_millis(50));
        assert_eq!(
            queue_full(AdmissionQueue::Request, 1024, Some(&group), delay),
            "the leader's admission queue for node group \"trade\" is full \
             (`limits.queue_request_bytes` = 1024 bytes); retry after 50 ms"
        );
        assert_eq!(
            queue_full(AdmissionQueue::Log, 8, None, delay),
            "the leader's admission queue is full (`limits.queue_log_bytes` = 8 bytes); retry after 50 ms"
        );
    }

    #[test]
    fn low_disk_space_names_its_setting_and_value() {
        let message = disk_low(10);
        assert!(message.contains("`limits.disk_free_min_percent` (10% on the leader)"), "{message}");
    }
}

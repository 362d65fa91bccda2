//! Describes the limits of gates and keys in words.

use raftsman_domain::{Clock, SystemClock};
use raftsman_protocol::{pb, timestamp};

use crate::common::json::time;
use crate::job::details::duration_text;

/// Describes the limits of a gate, such as `4 per key, 100/s in total`.
pub(crate) fn limits_text(limits: &pb::GateLimits) -> String {
    let total = |count| if count == 0 { "paused".to_owned() } else { format!("{count} in total") };
    let parts = [
        limits.ordered.then(|| "ordered".to_owned()),
        limits.halt_on_failure.then(|| "halts on failure".to_owned()),
        limits.concurrency.filter(|_| !limits.ordered).map(|count| format!("{count} per key")),
        limits.total_concurrency.map(total),
        rate_text(&limits.rate, limits.burst).map(|rate| format!("{rate} per key")),
        rate_text(&limits.total_rate, limits.total_burst).map(|rate| format!("{rate} in total")),
        (limits.hold() == pb::GateHold::Run && !limits.ordered).then(|| "held per run".to_owned()),
        limits.breaker.map(breaker_text),
    ];
    joined(parts).unwrap_or_else(|| "no limits".into())
}

/// Describes the override of a key. It is empty if the key follows its gate.
pub(super) fn override_text(limits: &pb::KeyLimits) -> String {
    let concurrency = |count| if count == 0 { "paused".to_owned() } else { format!("concurrency {count}") };
    let parts = [
        limits.concurrency.map(concurrency),
        rate_text(&limits.rate, limits.burst).map(|rate| format!("rate {rate}")),
        limits.weight.map(|weight| format!("weight {weight}")),
    ];
    joined(parts).unwrap_or_default()
}

/// Describes the breaker of a tripped key.
pub(super) fn trip_text(status: &pb::BreakerStatus) -> String {
    let state = match status.next_probe_time {
        Some(at) if at.seconds < timestamp(SystemClock.wall()).seconds => {
            "tripped, next probe as soon as a run can start".to_owned()
        }
        Some(at) => format!("tripped, next probe {}", time(Some(at))),
        None => "gave up".to_owned(),
    };
    if status.last_error.is_empty() { state } else { format!("{state}: {}", status.last_error) }
}

fn breaker_text(breaker: pb::Breaker) -> String {
    let probes = breaker.probe_initial.zip(breaker.probe_max);
    let times = [
        probes.map(|(initial, max)| format!("probe {}..{}", duration_text(initial), duration_text(max))),
        breaker.give_up_after.map(|after| format!("gives up after {}", duration_text(after))),
    ];
    match (breaker.failures(), joined(times)) {
        (0, _) => "no breaker".to_owned(),
        (failures, None) => format!("breaker {failures}"),
        (failures, Some(times)) => format!("breaker {failures} ({times})"),
    }
}

fn rate_text(rate: &str, burst: Option<i32>) -> Option<String> {
    let burst = burst.map(|burst| format!(" (burst {burst})")).unwrap_or_default();
    (!rate.is_empty()).then(|| format!("{rate}{burst}"))
}

fn joined(parts: impl IntoIterator<Item = Option<String>>) -> Option<String> {
    parts.into_iter().flatten().reduce(|text, part| format!("{text}, {part}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probe_that_is_overdue_has_no_time() {
        let text = |seconds| {
            let next_probe_time = Some(prost_types::Timestamp { seconds, nanos: 0 });
            trip_text(&pb::BreakerStatus { next_probe_time, ..pb::BreakerStatus::default() })
        };
        assert_eq!(text(1), "tripped, next probe as soon as a run can start");
        assert!(text(32_503_680_000).starts_with("tripped, next probe 3000-01-01"));
    }
}

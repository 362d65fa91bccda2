//! Formats events for the PagerDuty Events API v2.
//!
//! An event may have 512 KB. The limits on names, errors and log lines keep it far below that.

use std::time::Duration;

use raftsman_protocol::truncate_utf8;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::notification::WebhookBody;
use super::run_log::one_line;

/// The URL of a target that names no other.
pub(super) const DEFAULT_URL: &str = "https://events.pagerduty.com/v2/enqueue";
/// The minimum time between two events. PagerDuty allows 120 per minute and integration key.
pub(super) const INTERVAL: Duration = Duration::from_millis(500);
const SUMMARY_BYTES_MAX: usize = 1024;
const DEDUP_KEY_BYTES_MAX: usize = 255;

/// Returns the event that triggers or resolves the alarm's incident.
pub(super) fn event(routing_key: &str, body: &WebhookBody) -> Value {
    let mut event = json!({ "routing_key": routing_key, "dedup_key": dedup_key(&body.dedup_key) });
    if matches!(body.state, "recovered" | "ended") {
        event["event_action"] = "resolve".into();
        return event;
    }
    let summary = one_line(&format!("{} {}: {}", body.rule, body.subject, body.summary));
    event["event_action"] = "trigger".into();
    event["client"] = "Raftsman".into();
    event["payload"] = json!({
        "summary": truncate_utf8(summary, SUMMARY_BYTES_MAX),
        "source": body.node,
        // PagerDuty has the same names for Raftsman's two severities.
        "severity": body.severity,
        "class": body.rule,
        "custom_details": body,
    });
    if let Some(job) = &body.job {
        event["payload"]["group"] = job.node_group.as_str().into();
        event["payload"]["component"] = job.task_id.as_str().into();
        event["links"] = json!([{ "href": job.url, "text": "Open in Raftsman" }]);
    }
    event
}

/// Replaces the end of a key that is too long with a hash, so that different keys stay different.
fn dedup_key(key: &str) -> String {
    if key.len() <= DEDUP_KEY_BYTES_MAX {
        return key.to_owned();
    }
    let hash: String = Sha256::digest(key.as_bytes()).iter().map(|byte| format!("{byte:02x}")).collect();
    truncate_utf8(key.to_owned(), DEDUP_KEY_BYTES_MAX - hash.len()) + &hash
}

#[cfg(test)]
mod tests {
    use raftsman_state_machine::schema::alarm::AlarmTransition;

    use super::super::notification::tests::{job_failure, source};
    use super::*;

    #[test]
    fn recovery_resolves_the_incident_that_the_failure_triggered() {
        let mut failure = job_failure("ledger", "exit status 3", &["refused"]);
        let trigger = event("key", &source().body(&failure));
        assert_eq!(trigger["event_action"], "trigger");
        assert_eq!(trigger["dedup_key"], "c1/job_failed/reports/ledger");
        assert_eq!(trigger["payload"]["severity"], "warning");
        assert_eq!(trigger["payload"]["source"], "n1");
        assert_eq!(trigger["payload"]["custom_details"]["job"]["log"][0], "refused");
        assert_eq!(trigger["links"][0]["href"], "https://console.example/jobs/42.0?open=42.0%2F3");
        failure.pending.transition = AlarmTransition::Recovered;
        assert_eq!(
            event("key", &source().body(&failure)),
            json!({ "routing_key": "key", "event_action": "resolve", "dedup_key": trigger["dedup_key"] })
        );
    }

    #[test]
    fn long_summary_and_keys_stay_within_the_limits() {
        let trigger = |last: char| {
            let mut body = source().body(&job_failure(&format!("{}{last}", "𠀀".repeat(63)), "", &[]));
            body.summary = "a".repeat(2000);
            event("key", &body)
        };
        let (first, second) = (trigger('a'), trigger('b'));
        assert_eq!(first["payload"]["summary"].as_str().unwrap().len(), 1024);
        assert!(first["dedup_key"].as_str().unwrap().len() <= 255);
        assert_ne!(first["dedup_key"], second["dedup_key"]);
        assert_eq!(first["dedup_key"], trigger('a')["dedup_key"]);
    }
}

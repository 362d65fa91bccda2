//! The metrics of outboxes. `raftsman doctor` reads them too.

use metrics::{counter, gauge};

use super::seconds;
use crate::JobTracker;

pub(super) fn record(tracker: &JobTracker) {
    let statuses = tracker.outboxes().lock();
    for outbox in &tracker.options().outboxes {
        let status = statuses.get(&outbox.name).cloned().unwrap_or_default();
        let name = ("outbox", outbox.name.to_string());
        let scope = outbox.scope_hash(&tracker.options().script_kinds);
        gauge!(
            "raftsman_outbox_info",
            &[name.clone(), ("state", status.state.as_str().into()), ("scope", scope)]
        )
        .set(1.0);
        let labels = [name];
        counter!("raftsman_outbox_submitted_total", &labels).absolute(status.submitted);
        if let Some(survey) = status.survey {
            gauge!("raftsman_outbox_lag_seconds", &labels).set(seconds(survey.lag.get()));
            gauge!("raftsman_outbox_lag_max_seconds", &labels).set(seconds(outbox.lag_max.get()));
            gauge!("raftsman_outbox_rejected_rows", &labels).set(survey.rejected as f64);
        }
    }
}

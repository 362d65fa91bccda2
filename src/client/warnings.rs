//! Logs the coded warnings in the plans of the cluster's responses.

use std::time::Duration;

use parking_lot::Mutex;
use raftsman_protocol::pb;
use tokio::time::Instant;

/// A loop of submits logs at most this many different warnings in a period.
const WARNINGS_MAX: usize = 20;
const PERIOD: Duration = Duration::from_secs(60);

/// The warnings of the last period. All clients share them, as they share the log.
static LOGGED: Mutex<Vec<(Instant, pb::Warning)>> = Mutex::new(Vec::new());

pub(super) fn log(plan: Option<&pb::Plan>) {
    for warning in plan.into_iter().flat_map(|plan| &plan.warnings).filter(|warning| admit(warning)) {
        raftsman_log::warn!("{}: {}", warning.code, warning.message);
    }
}

fn admit(warning: &pb::Warning) -> bool {
    let mut logged = LOGGED.lock();
    logged.retain(|(at, _)| at.elapsed() < PERIOD);
    let is_admitted = logged.len() < WARNINGS_MAX && logged.iter().all(|(_, other)| other != warning);
    if is_admitted {
        logged.push((Instant::now(), warning.clone()));
    }
    is_admitted
}

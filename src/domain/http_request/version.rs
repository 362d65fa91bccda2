//! Decides which workers know all fields of a request.
//!
//! Version 2 of the request added three fields. A worker that knows them offers [`V2_LABEL`], and a run whose request has one
//! of them requires that label. The state machine stores the result, so these rules must never change.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;

use crate::{JobSpec, Route, Workflow};

/// The name and the value of the label.
pub const V2_LABEL: (&str, &str) = ("raftsman.http.v2", "true");

/// Names the fields of version 2 in messages.
pub const V2_FIELD_NAMES: &str = "retry_statuses, expect_body and log_response";

pub(super) const V2_FIELDS: [&str; 3] = ["retry_statuses", "expect_body", "log_response"];

/// Whether the payload has a field of version 2. Its value does not matter, because older workers reject the name.
pub fn needs_v2(payload: &[u8]) -> bool {
    let payload = payload.strip_prefix("\u{feff}".as_bytes()).unwrap_or(payload);
    serde_json::from_slice::<BTreeMap<String, IgnoredAny>>(payload)
        .is_ok_and(|fields| V2_FIELDS.iter().any(|name| fields.contains_key(*name)))
}

impl JobSpec {
    /// Whether the request of the job or of one of its steps has a field of version 2.
    #[doc(hidden)]
    pub fn has_v2_request(&self) -> bool {
        match &self.extension.workflow {
            Some(steps) => steps.has_v2_request(),
            None => self.kind.is_http() && needs_v2(&self.payload),
        }
    }

    /// Returns the route of a run of this job that has this payload.
    #[doc(hidden)]
    pub fn route_for(&self, payload: &[u8]) -> Option<Box<Route>> {
        let mut route = self.extension.route.clone();
        if self.kind.is_http() && !self.is_workflow() && needs_v2(payload) {
            route.get_or_insert_default().labels.insert(V2_LABEL.0.into(), V2_LABEL.1.into());
        }
        route
    }
}

impl Workflow {
    /// Whether the request of any step, including a nested one, has a field of version 2.
    #[doc(hidden)]
    pub fn has_v2_request(&self) -> bool {
        self.all_steps().iter().any(|step| {
            step.kind.as_ref().is_some_and(crate::Kind::is_http)
                && step.payload.as_deref().is_some_and(needs_v2)
        })
    }
}

//! Restrictions on which TaskTrackers of a node group may execute a job.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Identity;

/// Names and values that a TaskTracker offers or a job requires.
pub type Labels = BTreeMap<String, String>;

/// The TaskTrackers that may execute a job. It is stored by position, so its fields never change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Route {
    /// A TaskTracker must offer all of these labels.
    pub labels: Labels,
    /// Jobs with the same key run on the same TaskTracker while it is available.
    pub sticky_key: Option<String>,
    /// The only TaskTracker that may execute the job. Only a broadcast sets it, and it overrides `sticky_key`.
    pub pin: Option<Identity>,
}

impl Route {
    /// The maximum number of labels that a job requires.
    pub const REQUIRED_LABELS_MAX: usize = 8;
    /// The maximum number of labels that a TaskTracker offers.
    pub const OFFERED_LABELS_MAX: usize = 32;

    /// Returns the route in the form that a job stores: `None` if it restricts nothing.
    pub fn unless_empty(self) -> Option<Box<Route>> {
        (self != Route::default()).then(|| Box::new(self))
    }
}

//! Job params whose values are sent only to the TaskTracker that runs the job.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// Secret params of a job. `Debug` prints only their names; reading the values requires
/// [`SecretParams::reveal`].
#[derive(Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SecretParams(BTreeMap<String, String>);

impl SecretParams {
    pub fn new(params: BTreeMap<String, String>) -> SecretParams {
        SecretParams(params)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the params with their values, for the code that runs the job.
    pub fn reveal(&self) -> &BTreeMap<String, String> {
        &self.0
    }
}

impl fmt::Debug for SecretParams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

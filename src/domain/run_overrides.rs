//! Input that replaces a job's own payload or params for one manually triggered run.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{ContentType, JobSpec};

/// The input of one run, where it differs from the job's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RunOverrides {
    pub payload: Option<Bytes>,
    pub content_type: Option<ContentType>,
    /// Added to the job's params, replacing those with the same name.
    pub params: BTreeMap<String, String>,
}

impl RunOverrides {
    /// The maximum of [`RunOverrides::bytes`]. The overrides are rewritten with each change of the run's state.
    pub const BYTES_MAX: usize = 64 << 10;

    /// Returns the total size of the payload and the params.
    pub fn bytes(&self) -> usize {
        let params: usize = self.params.iter().map(|(name, value)| name.len() + value.len()).sum();
        self.payload.as_ref().map_or(0, Bytes::len) + params
    }

    /// Returns the specification that the run executes.
    pub fn applied_to(&self, job: &JobSpec) -> JobSpec {
        let mut job = job.clone();
        if let Some(payload) = &self.payload {
            job.payload = payload.clone();
        }
        if let Some(content_type) = &self.content_type {
            job.content_type = content_type.clone();
        }
        job.params.extend(self.params.clone());
        job
    }
}

//! The scope that an envelope carries. `apply::common::scope_guard` checks the envelope's command against it.

use raftsman_domain::{Kind, Scope};
use serde::{Deserialize, Serialize};

/// The jobs that a caller may touch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Guard {
    pub scope: Scope,
    /// Kinds whose payload is a script and that the token does not name. The caller may not submit, update or replace such jobs.
    pub script_kinds: Vec<Kind>,
}

//! What a TaskTracker declares about itself, and which kinds it therefore accepts.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::Kind;
use crate::shell_command::SHELL_KIND;

/// The declarations of a TaskTracker process. They are stored by position, and never change while the process runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TrackerTraits {
    /// It would take a command for its own data, so it gets none.
    pub excludes_commands: bool,
    /// A restarted process has the same identity, so broadcasts wait for it after a crash.
    pub fixed_identity: bool,
    /// A lost lease does not stop its at-most-once executions, and their late successes are complete.
    pub continues_at_most_once: bool,
}

impl TrackerTraits {
    pub const NONE: TrackerTraits =
        TrackerTraits { excludes_commands: false, fixed_identity: false, continues_at_most_once: false };

    /// Whether the TaskTracker has ruled this kind out, whatever kinds it names.
    pub fn excludes(self, kind: &Kind) -> bool {
        self.excludes_commands && kind.as_str() == SHELL_KIND
    }
}

/// The kinds that a TaskTracker accepts.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct AcceptedKinds {
    named: BTreeSet<Kind>,
    excludes_commands: bool,
}

impl AcceptedKinds {
    pub fn new(named: BTreeSet<Kind>, traits: TrackerTraits) -> AcceptedKinds {
        AcceptedKinds { named, excludes_commands: traits.excludes_commands }
    }

    /// A TaskTracker that names no kind accepts all except that of requests, which it would take for a script or for its own
    /// data.
    pub fn contains(&self, kind: &Kind) -> bool {
        let is_excluded = self.excludes_commands && kind.as_str() == SHELL_KIND;
        !is_excluded && (self.named.contains(kind) || self.named.is_empty() && !kind.is_http())
    }
}

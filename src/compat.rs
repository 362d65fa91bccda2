//! Keeps the Rust paths and names of earlier releases working. Nothing here appears in the documentation.
//!
//! Every module that was public keeps its path, under the same features. Every item that was available with
//! the default features also keeps its name. Aliases in modules that did not move are declared in those
//! modules. `tests/old_names.rs` names them all.
//!
//! The aliases are not `#[deprecated]`, because that would break programs built with `-D warnings`.

#[cfg(feature = "server")]
#[doc(hidden)]
pub use crate::api as rpc;
#[doc(hidden)]
pub use crate::fault_injection::{failpoint, planted};
#[cfg(feature = "cli")]
#[doc(hidden)]
pub use crate::import::{dkron, lts, xxl_job};
#[cfg(feature = "machine")]
#[doc(hidden)]
pub use crate::jobtracker::dispatch;
#[cfg(feature = "node")]
#[doc(hidden)]
pub use crate::net::listener as ports;
#[cfg(feature = "sdk")]
#[doc(hidden)]
pub use crate::net::tls;
#[cfg(feature = "sdk")]
#[doc(hidden)]
pub use crate::platform as process;
#[cfg(feature = "simulation")]
#[doc(hidden)]
pub use crate::simulation as sim;

#[cfg(feature = "sdk")]
#[doc(hidden)]
pub mod link {
    pub use crate::connection::*;
    pub use crate::connection::{
        ClusterConnection as Link, ClusterView as View, GrpcChannel as Line, load_identity as identity,
        parse_tls_mode as mode,
    };
}

#[cfg(feature = "machine")]
#[doc(hidden)]
pub mod machine {
    pub use crate::state_machine::query::time_series as series;
    pub use crate::state_machine::schema::guard;
    pub use crate::state_machine::schema::{
        alarm, audit, codec, command, command_table, extension, level, limits, reply, row, stats, token,
    };
    pub use crate::state_machine::*;
}

#[cfg(feature = "sdk")]
#[doc(hidden)]
pub mod refusals {
    pub use crate::net::rejection_log::{HANDSHAKE, RejectionLog as Refusals};
}

#[cfg(feature = "node")]
#[doc(hidden)]
pub mod store {
    #[cfg(feature = "server")]
    pub use crate::storage::new_cluster as anew;
    #[cfg(feature = "simulation")]
    pub use crate::storage::simulated_disk as mem_disk;
    pub use crate::storage::*;
}

#[cfg(feature = "sdk")]
#[doc(hidden)]
pub mod wire {
    pub use crate::protocol::*;
    pub use crate::protocol::{LtsResponse as LtsAnswer, RpcError as Fault, truncate_utf8 as cut};
}

mod domain_methods {
    use crate::domain::{JobSpec, Millis, Timestamp};

    impl JobSpec {
        #[doc(hidden)]
        pub fn has_grown(&self) -> bool {
            self.uses_level_4_fields()
        }
    }

    impl Timestamp {
        #[doc(hidden)]
        pub const fn has_after(self, duration: Millis) -> bool {
            self.can_add(duration)
        }
    }
}

#[cfg(feature = "sdk")]
mod sdk_methods {
    use std::collections::BTreeMap;
    use std::path::Path;
    use std::time::Duration;

    use bytes::Bytes;

    use crate::client::{FailStoreContents, JobAction, JobClientBuilder};
    use crate::connection::{ClusterConnection, FailStore, FailStoreError, Target};
    use crate::domain::FieldError;
    use crate::platform::{Probe, ProcessInfo};
    use crate::protocol::{LtsResponse, RpcError};
    use crate::tasktracker::{HandleError, TaskTrackerHandle};

    impl ClusterConnection {
        #[doc(hidden)]
        pub async fn asked(&self) -> Target {
            self.configured_target().await
        }

        #[doc(hidden)]
        pub fn broken(&self, target: &Target) {
            self.report_broken(target);
        }

        #[doc(hidden)]
        pub async fn refused(&self) -> RpcError {
            self.rejection().await
        }
    }

    impl FailStore {
        #[doc(hidden)]
        pub fn forget(&mut self, numbers: impl IntoIterator<Item = u64>) -> Result<(), FailStoreError> {
            self.remove(numbers)
        }

        #[doc(hidden)]
        pub fn forget_through(&mut self, number: u64) -> Result<(), FailStoreError> {
            self.remove_through(number)
        }

        #[doc(hidden)]
        pub fn look(directory: &Path) -> Result<BTreeMap<u64, Bytes>, FailStoreError> {
            FailStore::read_records(directory)
        }
    }

    impl FailStoreContents {
        #[doc(hidden)]
        pub fn look(directory: &Path) -> Result<FailStoreContents, FailStoreError> {
            FailStoreContents::read(directory)
        }
    }

    impl JobAction {
        #[doc(hidden)]
        #[must_use]
        pub fn because(self, reason: impl Into<String>) -> JobAction {
            self.reason(reason)
        }

        #[doc(hidden)]
        #[must_use]
        pub fn of_revision(self, revision: u64) -> JobAction {
            self.expect_revision(revision)
        }
    }

    impl JobClientBuilder {
        #[doc(hidden)]
        pub fn patience(self, request_timeout: Duration) -> JobClientBuilder {
            self.request_timeout(request_timeout)
        }
    }

    impl LtsResponse {
        #[doc(hidden)]
        pub fn refused(code: impl Into<String>, msg: impl Into<String>) -> LtsResponse {
            LtsResponse::rejected(code, msg)
        }
    }

    impl Probe {
        #[doc(hidden)]
        pub fn look(&self) -> ProcessInfo {
            self.sample()
        }
    }

    impl RpcError {
        #[doc(hidden)]
        pub fn wrong_fields(violations: Vec<FieldError>) -> RpcError {
            RpcError::invalid_fields(violations)
        }
    }

    impl TaskTrackerHandle {
        #[doc(hidden)]
        pub async fn set_slots(&self, slots: u32) -> Result<(), HandleError> {
            self.set_concurrency(slots).await
        }
    }
}

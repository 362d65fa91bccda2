//! Keeps the Rust paths and names of earlier releases working. Nothing here appears in the documentation.
//!
//! Every module that was public keeps its path, under the same features. Every item that was available with
//! the default features also keeps its name. Aliases in modules that did not move are declared in those
//! modules. `tests/repository/old_names.rs` names them all.
//!
//! The aliases are not `#[deprecated]`, because that would break programs built with `-D warnings`.

#[cfg(feature = "server-base")]
#[doc(hidden)]
pub use crate::api as rpc;
#[doc(hidden)]
pub use crate::fault_injection::failpoint;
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

/// Empty, because planted bugs are patches in `jepsen-style-tests/planted/`.
#[doc(hidden)]
pub mod planted {}

#[cfg(feature = "sdk")]
#[doc(hidden)]
pub mod refusals {
    pub use crate::net::rejection_log::{HANDSHAKE, RejectionLog as Refusals};
}

#[cfg(feature = "node")]
#[doc(hidden)]
pub mod store {
    #[cfg(feature = "server-base")]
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

//! The `raftsman` binary. It sets the allocator, registers the build commit and calls `raftsman::cli`.

use std::process::ExitCode;

use raftsman::domain::CommitSources;

#[cfg(feature = "server")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    let sources = CommitSources {
        archive: "$Format:%H$",
        variable: option_env!("RAFTSMAN_COMMIT"),
        directory: env!("CARGO_MANIFEST_DIR"),
    };
    sources.register();
    raftsman::cli::main()
}

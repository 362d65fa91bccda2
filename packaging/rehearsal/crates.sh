#!/usr/bin/env bash
# Compiles the Rust SDK alone, publishes its crates with cargo, and runs a job with the downloaded ones. The other crates come from the
# usual registry, in the versions of Cargo.lock.
set -euo pipefail
# shellcheck source=packaging/rehearsal/common.sh
. "$(dirname "$0")/common.sh"

export CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0
packaging/rust_sdk.py "$WORK/sdk" > /dev/null
(cd "$WORK/sdk" && expect_success Finished cargo build)
! grep -A 12 '^warning' "$WORK/log" || fail "the SDK alone compiles with warnings"

start_registry
export CARGO_REGISTRY_DEFAULT=rehearsal CARGO_REGISTRIES_REHEARSAL_INDEX=sparse+$registry/cargo/index/ \
    CARGO_REGISTRIES_REHEARSAL_TOKEN=$SECRET CARGO_REGISTRY_TOKEN=$SECRET RAFTSMAN_RETRY_SECONDS=0
fail_next_upload 400 raftsman-net
expect_failure "cannot publish raftsman-net" publish crates
fail_next_upload 429 raftsman-client
expect_success "rate limit delays raftsman-client" publish crates
expect_output "raftsman-domain $version is already published"
expect_nothing_published "$WORK/registry" publish crates

enter_empty_project
cp "$REPOSITORY/Cargo.lock" .
cat > Cargo.toml << END
[package]
name = "shop"
edition = "2024"

[[bin]]
name = "shop"
path = "$REPOSITORY/packaging/rehearsal/first_job.rs"

[dependencies]
raftsman = { version = "$version", registry = "rehearsal" }
serde = { version = "1", features = ["derive"] }
tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
END
expect_success Finished cargo build
run_job "hello Ann" "$CARGO_TARGET_DIR/debug/shop"

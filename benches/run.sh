#!/usr/bin/env bash
# Builds and runs one benchmark, for `make bench`: run.sh NAME [OPTION...]. Relative paths start at the root of the checkout.
set -euo pipefail
cd "$(dirname "$0")/.."

usage() {
    cat << 'EOF'
Usage: make bench NAME=<benchmark> [ARGS="<options>"] [BINARY=<raftsman>] [PROFILE=release|dist|dev]

  realistic       typical and batched jobs over HTTP, retention, large payloads, fleets, timers, slow networks and disks
  end_to_end      peak throughput, latency and CPU time per job with the Rust SDK
  steady_state    sustained throughput and latency during retention cleanup
  failover        the gap in processing when the leader is killed, frozen or shut down
  versions        the last three against another binary, or with TLS and tokens
  cron_lateness   how late cron jobs start at a steady rate and in a burst, also when the leader is killed
  scale           a million waiting jobs and cron jobs, and a large backlog
  sessions        10,000 TaskTrackers
  idle_workers    the log entries, CPU time and memory that 1,000 idle HTTP workers cost
  gates           the CPU time of gated jobs, and the memory per key
  purge_cost      the CPU time to purge a run, and disk usage over time
  sdk_peers       each SDK against Celery, BullMQ, River or db-scheduler; isolation between node groups; the memory of workers
  workflow_peers  chains and fan-outs against Celery, DBOS, Restate and Temporal
  checkpoints     ten checkpointed steps against Restate and DBOS, side effects after kills, and the memory of a parked run
  celery_broker   one Celery application on Raftsman against Redis
  outbox          jobs that are submitted in PostgreSQL transactions, against River's transactional insert
  sweep           the CPU time of each feature through each interface, at two sizes and beside its floor

ARGS=--help lists a benchmark's options. Without BINARY, the checkout is built and measured. See benches/README.md.
EOF
}

profile=${PROFILE:-release}

[[ $profile =~ ^(dev|release|dist)$ ]] || { echo "unknown PROFILE \"$profile\"; use dev, release or dist" >&2; exit 2; }
[[ -z ${BINARY:-} || -x $BINARY ]] || { echo "BINARY \"$BINARY\" is not an executable file" >&2; exit 2; }

run_cargo() {
    if [ "$profile" = dev ]; then
        scripts/build/setup.sh
        cargo "$1" --profile dev "${@:2}"
    else
        scripts/build/setup.sh --no-libraries
        # For `cargo bench`, the package `raftsman` would bring its dev-dependencies, and the server would be compiled again.
        local product=()
        [ "$1" = bench ] || product=(-p raftsman)
        [ "$profile" != release ] || product+=(--config scripts/build/quick-build.toml)
        scripts/build/with-static-rocksdb.sh cargo "$1" --profile "$profile" "${product[@]}" -p raftsman-benches --features raftsman-benches/jemalloc "${@:2}"
    fi
}

# Sets BINARY, unless the caller has chosen one.
build_binary() {
    [ -z "${BINARY:-}" ] || return 0
    run_cargo build --bin raftsman
    BINARY=${CARGO_TARGET_DIR:-target}/${profile/#dev/debug}/raftsman
}

name=${1:-}
[ $# -eq 0 ] || shift
case $name in
    end_to_end | steady_state | failover | scale | sessions | gates | purge_cost)
        [ "${1:-}" != --help ] || exec sed -nE 's|^//! ?||p' "benches/$name.rs"
        # `purge_cost` runs the storage engine in its own process, and starts no cluster.
        if [ "$name" != purge_cost ]; then
            build_binary
            set -- "$@" --binary "$BINARY"
        fi
        run_cargo bench --bench "$name" -- "$@"
        ;;
    realistic | versions | cron_lateness | idle_workers | sdk_peers | workflow_peers | checkpoints | celery_broker | outbox | sweep)
        script=benches/$name.py
        [ -f "$script" ] || script=benches/$name/run.py
        [[ ${1:-} != --help && ${1:-} != --list ]] || exec "$script" "$1"
        build_binary
        [ ! -f "benches/$name/setup.sh" ] || "benches/$name/setup.sh"
        # The Rust client takes minutes to build, so it is left out if the options cannot select it.
        if [[ $name = sdk_peers && ($* != *--only* || $* =~ rust|isolation|all) || $name = sweep && $* != *--rust-client* ]]; then
            client=$(run_cargo bench --bench "${name}_client" --no-run --message-format json-render-diagnostics |
                sed -n 's/.*"executable":"\([^"]*'"$name"'_client[^"]*\)".*/\1/p')
            set -- "$@" --rust-client "$client"
        fi
        exec "$script" "$BINARY" "$@"
        ;;
    "")
        usage
        ;;
    *)
        echo "unknown benchmark \"$name\"" >&2
        usage >&2
        exit 2
        ;;
esac

#!/usr/bin/env bash
# Usage: test-image.sh BINARY
#
# Packages the binary, builds the Dockerfile with buildah, and runs a job in the image. It needs root, but no container engine or image
# registry: a minimal Debian stands in for the base image.
set -euo pipefail
# shellcheck source=packaging/common.sh
. "$(dirname "$0")/../../packaging/common.sh"
[ $# = 1 ] || fail "usage: test-image.sh BINARY"
[ "$(id -u)" = 0 ] || fail "run this as root, which debootstrap needs"
binary=$(realpath "$1")
cd "$REPOSITORY"
# The cluster starts and runs its job within seconds.
RUN_SECONDS_MAX=180

type buildah ip > /dev/null 2>&1 || scripts/test/apt.sh install buildah iproute2
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT
buildah=(buildah --storage-driver vfs --root "$work/storage" --runroot "$work/run")
release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)

build_base_image() {
    local container
    container=$("${buildah[@]}" from scratch)
    scripts/test/minimal-debian.sh "$("${buildah[@]}" mount "$container")"
    "${buildah[@]}" commit --quiet --rm "$container" "docker.io/library/debian:$release-slim" > /dev/null
}

# Only Docker's image format stores the health check.
build_image() {
    "${buildah[@]}" build --isolation chroot --pull-never --format docker --build-arg "DEBIAN=$release" --tag raftsman \
        --file packaging/container/Dockerfile "$work/package" > "$work/log" 2>&1 || fail "the build failed: $(tail -n 30 "$work/log")"
}

# Prints a list of the image's configuration as words.
image_setting() { "${buildah[@]}" inspect --type image --format "{{range .Docker.Config.$1}}{{.}} {{end}}" raftsman; }

# The image listens on fixed ports of all interfaces, so it gets a private network. The PID namespace ends any remaining process.
run_job() {
    local container command health_check
    container=$("${buildah[@]}" from --pull-never raftsman)
    # `buildah run` applies the image's user, environment and volumes, but not these commands.
    command=$(image_setting Entrypoint)$(image_setting Cmd)
    health_check=$(image_setting Healthcheck.Test)
    timeout --kill-after=5 "$RUN_SECONDS_MAX" unshare --net --pid --fork --kill-child --mount-proc sh -c 'ip link set lo up && "$@"' sh \
        "${buildah[@]}" run --isolation chroot --volume "$PWD/tests/containers:/tests:ro" "$container" -- \
        /tests/run-job.sh "$command" "${health_check#CMD }" < /dev/null
}

LEVEL=0 packaging/build.sh "$binary" "$work/package"
build_base_image
build_image
run_job
say "ok"

#!/usr/bin/env bash
# Builds and publishes the image, adds an empty stand-in for ARM later, and runs a job in the pulled image. It needs root, but no container
# engine: a minimal Debian stands in for the base image.
set -euo pipefail
# shellcheck source=packaging/rehearsal/common.sh
. "$(dirname "$0")/common.sh"
[ "$(id -u)" = 0 ] || fail "run this part as root, which debootstrap needs"
# The cluster starts and runs its job within seconds.
RUN_SECONDS_MAX=180

type buildah ip > /dev/null 2>&1 || scripts/test/apt.sh install buildah iproute2
build_files
start_container_registry
export IMAGE_REPOSITORY=$address/owner/raftsman IMAGE_USERNAME=owner IMAGE_PASSWORD=$SECRET BUILDAH_ISOLATION=chroot \
    CONTAINERS_STORAGE_CONF=$WORK/storage.conf CONTAINERS_REGISTRIES_CONF=$WORK/registries.conf REGISTRY_AUTH_FILE=$WORK/auth.json
printf '[storage]\ndriver = "vfs"\ngraphroot = "%s"\nrunroot = "%s"\n' "$WORK/storage" "$WORK/run" > "$CONTAINERS_STORAGE_CONF"
image=$IMAGE_REPOSITORY:$version
touch "$CONTAINERS_REGISTRIES_CONF"
buildah login --username owner --password "$SECRET" "$address" > /dev/null

# Every pull of the default registry goes to the one on loopback.
publish_base_image() {
    local container base default_registry
    base=debian:$(sed -n 's/^ARG DEBIAN=//p' packaging/container/Dockerfile)-slim
    container=$(buildah from scratch)
    scripts/test/minimal-debian.sh "$(buildah mount "$container")"
    buildah commit --quiet --rm --disable-compression "$container" "oci:$WORK/base" > /dev/null
    skopeo copy --quiet --preserve-digests "oci:$WORK/base" "docker://$address/library/$base"
    # skopeo completes a short name with the default registry.
    skopeo copy --quiet "oci:$WORK/base" "containers-storage:$base"
    default_registry=$(buildah images --noheading --format '{{.Name}}' | cut -d / -f 1)
    printf '[[registry]]\nprefix = "%s"\nlocation = "%s"\n' "$default_registry" "$address" > "$CONTAINERS_REGISTRIES_CONF"
}

digest() { skopeo inspect --raw "docker://$1" | sha256sum | cut -d ' ' -f 1; }

# Prints a list of the image's configuration as words.
image_setting() { buildah inspect --type image --format "{{range .Docker.Config.$1}}{{.}} {{end}}" "$image"; }

# The image listens on fixed ports of all interfaces, so it gets a private network. The PID namespace ends any remaining process.
run_job_in_image() {
    local container command health_check
    container=$(buildah from --quiet --pull-always "$image")
    grep -q '^jemalloc' "$(buildah mount "$container")/usr/share/doc/raftsman/copyright" || fail "the image lacks the notices"
    # `buildah run` applies the image's user, environment and volumes, but not these commands.
    command=$(image_setting Entrypoint)$(image_setting Cmd)
    health_check=$(image_setting Healthcheck.Test)
    timeout --kill-after=5 "$RUN_SECONDS_MAX" unshare --net --pid --fork --kill-child --mount-proc sh -c 'ip link set lo up && "$@"' sh \
        buildah run --volume "$PWD/tests/containers:/tests:ro" "$container" -- /tests/run-job.sh "$command" "${health_check#CMD }"
}

IMAGE_PASSWORD=wrong expect_failure "cannot tell whether" publish image "$FILES"
publish_base_image
own=$(dpkg --print-architecture)
[ "$own" = amd64 ] && other=arm64 || other=amd64
expect_success "added $own to $image" publish image "$FILES"
first=$(digest "$image-$own")

buildah commit --quiet --rm --format docker "$(buildah from --arch "$other" scratch)" "docker://$image-$other" > /dev/null
expect_success "added $other to $image" publish image "$FILES"
skopeo inspect --raw "docker://$image" > "$WORK/log"
expect_output "$first"
expect_output "$(digest "$image-$other")"
[ "$(digest "$IMAGE_REPOSITORY:latest")" = "$(digest "$image")" ] || fail "the tag latest does not follow $image"
expect_nothing_published "$WORK/registry" publish image "$FILES"

buildah rmi --all --force > /dev/null
run_job_in_image

#!/usr/bin/env bash
# Usage: image.sh FILES_DIR
#
# Builds the image of this host's architecture from the Debian package, and publishes it as IMAGE_REPOSITORY:VERSION-ARCHITECTURE. The tag
# VERSION lists the images that exist so far, so it only ever gains an architecture. The tag `latest` follows the highest
# version. Two hosts must not run this at the same time.
set -euo pipefail
# shellcheck source=packaging/publish/common.sh
. "$(dirname "$0")/common.sh"
cd "${1:?usage: image.sh FILES_DIR}"
require_settings IMAGE_REPOSITORY IMAGE_USERNAME IMAGE_PASSWORD
type buildah skopeo > /dev/null 2>&1 || "$REPOSITORY/scripts/test/apt.sh" install buildah skopeo

ARCHITECTURES=(amd64 arm64)
credentials=$IMAGE_USERNAME:$IMAGE_PASSWORD
image=$IMAGE_REPOSITORY:$version

# Only Docker's image format stores the health check.
publish_image() {
    local manifest
    manifest=$(read_manifest "$image-$1" "$credentials")
    [ -z "$manifest" ] || { report "$image-$1 is already published"; return; }
    install -D -m 644 -t "$work/package" "raftsman_${version}_$1.deb"
    buildah build --format docker --iidfile "$work/id" --label "org.opencontainers.image.version=$version" \
        --file "$REPOSITORY/packaging/container/Dockerfile" "$work/package"
    buildah push --quiet --format v2s2 --creds "$credentials" "$(< "$work/id")" "docker://$image-$1"
    report "published $image-$1"
}

publish_list() {
    local listed list manifest architecture added=()
    listed=$(read_manifest "$image" "$credentials")
    [[ -z $listed || $listed == *'"manifests"'* ]] || fail "$image exists, but it is not a list of images; choose another IMAGE_REPOSITORY"
    list=$(buildah manifest create "raftsman-list-$$")
    for architecture in "${ARCHITECTURES[@]}"; do
        manifest=$(read_manifest "$image-$architecture" "$credentials")
        [ -n "$manifest" ] || continue
        buildah manifest add --creds "$credentials" "$list" "docker://$image-$architecture" > /dev/null
        [[ $listed == *"\"$architecture\""* ]] || added+=("$architecture")
    done
    if [ ${#added[@]} = 0 ]; then
        report "$image is already published"
    else
        buildah manifest push --quiet --all=false --format v2s2 --creds "$credentials" "$list" "docker://$image"
        report "added ${added[*]} to $image"
    fi
    buildah manifest rm "$list" > /dev/null
}

publish_latest() {
    local highest
    highest=$(skopeo list-tags --creds "$credentials" "docker://$IMAGE_REPOSITORY" | grep -oE '"[0-9]+[.][0-9]+[.][0-9]+"' | sort -V | tail -n 1)
    [ "$highest" = "\"$version\"" ] || return 0
    [ "$(read_manifest "$IMAGE_REPOSITORY:latest" "$credentials")" != "$(read_manifest "$image" "$credentials")" ] || return 0
    skopeo copy --quiet --multi-arch index-only --src-creds "$credentials" --dest-creds "$credentials" \
        "docker://$image" "docker://$IMAGE_REPOSITORY:latest"
    report "published $IMAGE_REPOSITORY:latest"
}

publish_image "$(dpkg --print-architecture)"
publish_list
publish_latest

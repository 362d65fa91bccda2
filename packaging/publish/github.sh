#!/usr/bin/env bash
# Usage: github.sh FILES_DIR
#
# Attaches the release files to the tag's release on GitHub, and publishes it. Each architecture has its own list of checksums, so that
# the ARM files can be added later.
set -euo pipefail
# shellcheck source=packaging/publish/common.sh
. "$(dirname "$0")/common.sh"
cd "${1:?usage: github.sh FILES_DIR}"
require_settings GH_TOKEN
export GH_REPO=$GITHUB_REPOSITORY

is_attached() { grep -qxF "$1" <<< "$attached"; }

# Usage: attach CHECKSUM_FILE FILE...
attach() {
    local file
    mkdir "$work/$1"
    for file in "${@:2}"; do
        if is_attached "$file"; then
            report "$file is already published"
            # A second build need not have the same bytes, and the checksums must be those of the published files.
            is_attached "$1" || gh release download "$tag" --pattern "$file" --dir "$work/$1"
        else
            upload "$file"
            cp "$file" "$work/$1"
        fi
    done
    ! is_attached "$1" || return 0
    (cd "$work/$1" && sha256sum "${@:2}" > "$1" && upload "$1")
}

# --clobber only removes what an interrupted upload has left under that name.
upload() {
    gh release upload "$tag" "$1" --clobber
    report "published $1"
}

files=() arm_files=()
for file in raftsman[-_]*; do
    case $file in
        *aarch64.* | *arm64.*) arm_files+=("$file") ;;
        *) files+=("$file") ;;
    esac
done
sha256sum --check --strict --quiet SHA256SUMS

if ! gh release view "$tag" > /dev/null 2> "$work/error"; then
    grep -q 'release not found' "$work/error" || fail "cannot tell whether the release exists: $(< "$work/error")"
    gh release create "$tag" --draft --verify-tag --generate-notes --title "Raftsman $version"
fi
attached=$(gh release view "$tag" --json assets --jq '.assets[] | select(.state == "uploaded") | .name')
attach SHA256SUMS "${files[@]}"
if [ ${#arm_files[@]} = 0 ]; then report "there are no ARM files to publish"; else attach SHA256SUMS-aarch64 "${arm_files[@]}"; fi
gh release edit "$tag" --draft=false

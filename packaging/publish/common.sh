# shellcheck shell=bash
# Each script in this folder publishes the tag in GITHUB_REF_NAME to one place, and is one job of .github/workflows/release.yml.
#
# A script succeeds without publishing if its account is not configured. It never replaces a published file, so it can always run again.
# Sourcing this file checks that the commit may be published at all.

# shellcheck source=packaging/common.sh
. "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

# Prints a result, and shows it on the summary page of the workflow's run.
report() {
    say "$*"
    [ -z "${GITHUB_STEP_SUMMARY:-}" ] || echo "- $*" >> "$GITHUB_STEP_SUMMARY"
}

not_configured() {
    report "not configured, so nothing was published: $*; see docs/internals/releasing.md"
    [ -z "${GITHUB_ACTIONS:-}" ] || echo "::warning title=Not configured::$*"
    exit 0
}

# Usage: require_settings VARIABLE...
#
# Some settings without the others are a mistake, which must not look like a missing account.
require_settings() {
    local name missing=()
    for name in "$@"; do [ -n "${!name:-}" ] || missing+=("$name"); done
    [ ${#missing[@]} != $# ] || not_configured "set $*"
    [ ${#missing[@]} = 0 ] || fail "the configuration is incomplete; also set ${missing[*]}"
}

# Usage: require_enabled VARIABLE
require_enabled() {
    local value=${!1:-false}
    case ${value,,} in
        true) ;;
        false) not_configured "set $1 to true" ;;
        *) fail "$1 is '$value', but it must be true or false" ;;
    esac
}

# Usage: read_manifest REFERENCE USER:PASSWORD
#
# Prints the manifest of an image or a chart, or nothing if the registry has none. Any other error is not taken for absence, because a
# container registry would let the next push replace the tag.
read_manifest() {
    skopeo inspect --raw --creds "$2" "docker://$1" 2> "$work/error" || grep -qiE '(manifest|name) unknown' "$work/error" \
        || fail "cannot tell whether $1 exists: $(< "$work/error")"
}

version=$(cargo_field version)
tag=v$version
[ "$(repository_owner)" != "$OWNER_PLACEHOLDER" ] \
    || fail "the repository's owner is still the placeholder $OWNER_PLACEHOLDER; run packaging/set-owner.sh, commit, and tag that commit"
[ "${GITHUB_REF_NAME:-}" = "$tag" ] \
    || fail "the tag is '${GITHUB_REF_NAME:-}', but Cargo.toml has version $version; delete the tag, and push $tag or change the version"
[ "$(cargo_field repository)" = "https://github.com/${GITHUB_REPOSITORY:-}" ] \
    || fail "this is the repository '${GITHUB_REPOSITORY:-}', but the packages link to $(cargo_field repository); run packaging/set-owner.sh"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

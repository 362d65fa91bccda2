# shellcheck shell=bash
# Functions that the packaging scripts share.

REPOSITORY=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")

# The oldest libraries with which a released binary must run. They are those of RHEL 9.
OLDEST_GLIBC=2.34
OLDEST_GCC=11
# The newest symbol version of each family that those libraries define.
SYMBOL_VERSIONS_MAX=("GLIBC_$OLDEST_GLIBC" "GCC_$OLDEST_GCC.0" GLIBCXX_3.4.29 CXXABI_1.3.13)

# The owner in the repository's address until set-owner.sh replaces it. No account can have this name.
export OWNER_PLACEHOLDER=UNSET_OWNER
TOOLS=${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}
HELM=4.2.0
export PIP_DISABLE_PIP_VERSION_CHECK=1

say() { echo "$(basename "$0" .sh): $*" >&2; }
fail() { say "$*"; exit 1; }

# Prints a string field of the root package, which may be inherited from the workspace.
cargo_field() {
    awk -F '"' -v key="$1 = " '
        /^\[/ { is_package = $0 == "[package]" || $0 == "[workspace.package]" }
        is_package && $1 == key { value = $2 }
        END { print value; exit value == "" }' "$REPOSITORY/Cargo.toml" || fail "Cargo.toml has no $1"
}

repository_owner() { cargo_field repository | cut -d / -f 4; }
go_module() { sed -n 's/^module //p' "$REPOSITORY/sdk/go/go.mod"; }
# Go downloads a module from the address in its path, so only this path can be published.
publishable_go_module() { echo "$(cargo_field repository | cut -d / -f 3-)/sdk/go"; }

# Usage: export_commit DIRECTORY [PATH...]
#
# Packages are built from the last commit, so that they contain no stray files.
export_commit() {
    mkdir -p "$1"
    git -C "$REPOSITORY" -c tar.umask=022 archive HEAD -- "${@:2}" | tar -x -C "$1"
}

# Usage: make_links_absolute PAGE
#
# A registry shows a README without the files around it. The page's path is relative to the root of an exported commit.
make_links_absolute() {
    sed -i -E "s,\]\(([^:)#]+(#[^)]*)?)\),]($(cargo_field repository)/blob/v$(cargo_field version)/$(dirname "$1")/\1),g" "$1"
}

# Usage: add_license_to_jars JAVA_FOLDER
add_license_to_jars() {
    local pom
    for pom in "$1"/raftsman*/pom.xml; do install -D -m 644 -t "${pom%/*}/src/main/resources/META-INF" "$REPOSITORY/LICENSE"; done
}

# Puts the Python packaging tools on the PATH.
use_python_tools() {
    local environment
    environment=$("$REPOSITORY/scripts/tools/python-env.sh" packaging) || fail "cannot install the Python packaging tools"
    PATH=$environment/bin:$PATH
}

# Installs Helm once if the system has none, and puts it on the PATH.
use_helm() {
    PATH=$PATH:$TOOLS/helm-$HELM/bin
    ! command -v helm > /dev/null || return 0
    command -v micromamba > /dev/null || fail "install Helm, or micromamba, which then installs it"
    micromamba create --yes --quiet --prefix "$TOOLS/helm-$HELM" -c conda-forge "kubernetes-helm=$HELM" >&2
}

# A development build may load RocksDB from a cache directory, which users do not have.
require_self_contained() {
    local dynamic library
    dynamic=$(readelf --dynamic "$1") || fail "cannot read $1 as a Linux executable"
    if library=$(grep NEEDED <<< "$dynamic" | grep -m 1 -oE 'lib(rocksdb|jemalloc)[^]]*'); then
        fail "$1 links the shared library $library, so it would not run on other hosts; use \`make release\`"
    fi
}

# The dynamic loader does not start a binary that needs a symbol version that the system's libraries lack.
require_supported_symbol_versions() {
    local needed version unsupported=()
    needed=$(LC_ALL=C readelf --version-info --wide "$1" | awk '$2 == "Name:" { print $3 }' | sort -uV) \
        || fail "cannot read $1 as a Linux executable"
    for version in $needed; do
        is_supported_symbol_version "$version" || unsupported+=("$version")
    done
    [ ${#unsupported[@]} = 0 ] || fail "$1 needs ${unsupported[*]}, so it would not run with glibc $OLDEST_GLIBC and the libraries of" \
        "GCC $OLDEST_GCC; build it on Debian 12, or find the symbols with \`objdump -T\`"
}

is_supported_symbol_version() {
    local newest
    for newest in "${SYMBOL_VERSIONS_MAX[@]}"; do
        if [ "${1%_*}" = "${newest%_*}" ] && printf '%s\n' "$1" "$newest" | sort -CV; then return 0; fi
    done
    return 1
}

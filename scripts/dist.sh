#!/usr/bin/env bash
# Builds a program as it is installed, and prints where it lies: `dist.sh bin raftsman`, `dist.sh bench end_to_end`.
#
# Each job passes a few thousand functions, which the linker leaves strewn over 28 megabytes, and a process that was idle gets
# them from memory one by one. So after the build a cluster of the program rehearses for some seconds, and BOLT puts together what
# ran. The result has to pass the same rehearsal. Where there is no BOLT, the program stays as the linker left it; so it does with
# --as-linked, which starts and installs nothing.
set -euo pipefail
cd "$(dirname "$0")/.."

say() { echo "dist: $*" >&2; }

as_linked=
[[ ${1:-} == --as-linked ]] && as_linked=1 && shift
if [[ $# != 2 ]]; then
    say "say what to build, such as \`bin raftsman\` or \`bench end_to_end\`"
    exit 2
fi
kind=$1
name=$2

# The newest LLVM with BOLT; its directory has the tools under their plain names.
bolt_directory() {
    local bolt
    bolt=$(find /usr/lib/llvm-*/bin /usr/local/bin -name llvm-bolt 2> /dev/null | sort -V | tail -n 1)
    [[ -n $bolt ]] && dirname "$bolt"
}

install_bolt() {
    [[ $(id -u) == 0 ]] && command -v apt-get > /dev/null || return 1
    local package
    apt-get update -qq >&2 || return 1
    package=$(apt-cache search --names-only '^bolt-[0-9]+$' | cut -d ' ' -f 1 | sort -V | tail -n 1)
    [[ -n $package ]] || return 1
    say "installing $package"
    DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "$package" >&2
}

# One job after the other: what runs for each of many is among it, and counts that a peak has driven up would hide what runs once
# a job.
rehearse_end_to_end() {
    "$1" --only unloaded
}

# The jobs come from the program as it was built, since hundreds of processes start sooner that count nothing.
rehearse_raftsman() {
    local said=$work/said address cluster jobs=1
    "$1" dev --nodes 3 --port 0 --demo > "$said" &
    cluster=$!
    for _ in {1..300}; do
        grep -q '^Try:' "$said" && break
        sleep 0.1
    done
    address=$(sed -n 's/^Try:.* --addr \([^ ]*\) .*/\1/p' "$said")
    # Without an address they would go to whatever cluster this machine has.
    if [[ -n $address ]]; then
        seq 400 | xargs -I '{}' "$built" --addr "$address" job submit echo --payload '{}' --wait
        jobs=$?
    fi
    kill -INT "$cluster"
    wait "$cluster" && return "$jobs"
}

# Each step says what it does to a log, which is shown if it fails.
lay_out() {
    # BOLT's counters cannot be written down with names that are longer than a few kilobytes, as some generic ones are.
    nm "$built" | awk 'length($3) > 1500 { print $3, "long_name_" ++count }' > "$work/names" \
        && objcopy --redefine-syms="$work/names" "$built" "$work/named" \
        && "$bolt/llvm-bolt" "$work/named" -o "$work/counting" -instrument \
            -instrumentation-file="$work/counts" -instrumentation-file-append-pid \
        && "rehearse_$name" "$work/counting" \
        && find "$work" -name 'counts*' -size 0 -delete \
        && "$bolt/merge-fdata" "$work"/counts* > "$work/all-counts" \
        && "$bolt/llvm-bolt" "$work/named" -o "$work/laid-out" -data="$work/all-counts" \
            -reorder-blocks=ext-tsp -reorder-functions=cdsort -split-functions -split-all-cold -split-eh \
        && "rehearse_$name" "$work/laid-out" \
        && mv "$work/laid-out" "$laid_out"
}

# What cargo tells a program that it runs would make build scripts run anew, and everything that needs them.
unset "${!CARGO_PKG_@}" "${!CARGO_MANIFEST_@}"

say "building $name with all optimisations: this is the longest build, and its last step says nothing for minutes"
# With a benchmark cargo names the binary as well.
built=$(cargo rustc --profile dist --features server "--$kind" "$name" --message-format=json-render-diagnostics \
    -- -C link-arg=-Wl,--emit-relocs \
    | sed -n "/\"kind\":\[\"$kind\"\].*\"name\":\"$name\"/ s/.*\"executable\":\"\([^\"]*\)\".*/\1/p")
laid_out=$built.laid-out

if [[ -n $as_linked ]] || ! declare -F "rehearse_$name" > /dev/null; then
    laid_out=$built
elif [[ ! $laid_out -nt $built ]]; then
    work=$(mktemp -d "$(dirname "$built")/laying-out.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    if ! bolt=$(bolt_directory || { install_bolt && bolt_directory; }); then
        say "no BOLT here (package bolt-N of Debian and Ubuntu, installed by root): the program stays as linked, and starts jobs later when idle"
        laid_out=$built
    else
        say "laying out $name by what a rehearsal runs"
        if ! lay_out > "$work/log" 2>&1; then
            tail -n 20 "$work/log" >&2
            say "BOLT failed, see above: the program stays as the linker left it"
            laid_out=$built
        fi
    fi
fi
echo "$laid_out"

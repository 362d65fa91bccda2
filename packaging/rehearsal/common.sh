# shellcheck shell=bash
# Functions for the parts of packaging/rehearse.sh. A part runs in the rehearsal's clone, with these variables: BINARY is the server, FILES
# is the folder of the release files, and WORK is an empty folder of its own.

# shellcheck source=packaging/common.sh
. "$(dirname "${BASH_SOURCE[0]}")/../common.sh"
: "${WORK:?run this part through packaging/rehearse.sh}"

START_SECONDS_MAX=60
JOB_SECONDS_MAX=120
# The loopback registries accept only this secret.
SECRET=rehearsal-secret
version=$(cargo_field version)
servers=()

stop_servers() {
    [ ${#servers[@]} != 0 ] || return 0
    kill "${servers[@]}" 2> /dev/null || true
    wait "${servers[@]}" || true
}
trap stop_servers EXIT

# Usage: start_server LOG COMMAND...
#
# Starts a server that picks a free port and prints its address, which this stores in `address`.
start_server() {
    local deadline=$((SECONDS + START_SECONDS_MAX))
    "${@:2}" > "$1" 2>&1 &
    servers+=($!)
    until address=$(grep -som 1 '127\.0\.0\.1:[1-9][0-9]*' "$1"); do
        if ((SECONDS > deadline)) || ! kill -0 "${servers[-1]}" 2> /dev/null; then fail "$2 did not start: $(< "$1")"; fi
        sleep 0.1
    done
    address=${address%%$'\n'*}
}

# Starts the stand-in for the registries of Python, npm, Maven and Cargo. It stores its files in $WORK/registry, and this stores its URL in `registry`.
start_registry() {
    start_server "$WORK/registry.log" "$REPOSITORY/packaging/rehearsal/registry.py" "$WORK/registry" "$SECRET"
    # shellcheck disable=SC2034  # The parts use it.
    registry=http://$address
}

# Usage: fail_next_upload STATUS PART_OF_A_NAME
fail_next_upload() { echo "$1 $2" > "$WORK/registry/failure"; }

# Starts a real container registry with TLS and a password, and stores its address in `address`.
start_container_registry() {
    local program=$TOOLS/docker-registry/usr/bin/docker-registry
    [ -x "$program" ] || "$REPOSITORY/scripts/test/apt.sh" unpack docker-registry "$TOOLS/docker-registry"
    command -v skopeo > /dev/null || "$REPOSITORY/scripts/test/apt.sh" install skopeo
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=rehearsal -addext subjectAltName=IP:127.0.0.1 \
        -keyout "$WORK/tls.key" -out "$WORK/tls.crt" 2> /dev/null
    perl -e 'print "owner:", crypt($ARGV[0], q($2b$04$) . "." x 22), "\n"' "$SECRET" > "$WORK/passwords"
    cat > "$WORK/registry.yaml" << END
version: 0.1
storage: {filesystem: {rootdirectory: "$WORK/registry"}}
auth: {htpasswd: {realm: rehearsal, path: "$WORK/passwords"}}
http: {addr: "127.0.0.1:0", tls: {certificate: "$WORK/tls.crt", key: "$WORK/tls.key"}}
END
    start_server "$WORK/registry.log" "$program" serve "$WORK/registry.yaml"
    export SSL_CERT_FILE=$WORK/tls.crt
}

# Builds the release files, unless an earlier part has.
build_files() {
    [ -d "$FILES" ] || "$REPOSITORY/packaging/release.sh" "$BINARY" "$FILES" > "$WORK/log" 2>&1 || fail "$(< "$WORK/log")"
}

# Usage: expect_success TEXT COMMAND...
#        expect_failure TEXT COMMAND...
#
# The command's output must contain the text. It stays in $WORK/log.
expect_success() {
    "${@:2}" > "$WORK/log" 2>&1 || fail "${*:2} failed: $(tail -n 60 "$WORK/log")"
    expect_output "$1"
}
expect_failure() {
    ! "${@:2}" > "$WORK/log" 2>&1 || fail "${*:2} should have failed: $(tail -n 60 "$WORK/log")"
    expect_output "$1"
}
expect_output() { grep -qF -- "$1" "$WORK/log" || fail "expected \"$1\" in this output: $(tail -n 60 "$WORK/log")"; }

publish() { "$REPOSITORY/packaging/publish/$1.sh" "${@:2}"; }

# Usage: expect_nothing_published FOLDER COMMAND...
#
# The command must succeed without writing to the folder, even if it would write the same bytes.
expect_nothing_published() {
    local before
    before=$(find "$1" -type f -printf '%p %T@\n' | sort)
    expect_success "published" "${@:2}"
    [ "$before" = "$(find "$1" -type f -printf '%p %T@\n' | sort)" ] || fail "a rerun of ${*:2} changed published files"
}

# Usage: readme_example SDK LANGUAGE
#
# Prints the first example in that language, so that the empty projects run what a new user would.
readme_example() { awk -v fence='```'"$2" '$0 == fence { inside = 1; next } inside && /^```/ { exit } inside' "$REPOSITORY/sdk/$1/README.md"; }

# Usage: run_job RESULT COMMAND...
run_job() {
    start_server "$WORK/cluster.log" "$BINARY" dev --port 0
    RAFTSMAN_ADDR=$address expect_success "$1" timeout --kill-after=5 "$JOB_SECONDS_MAX" "${@:2}"
}

enter_empty_project() {
    mkdir "$WORK/project"
    cd "$WORK/project" || exit
}

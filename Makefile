# Raftsman's build and test commands. Run `make` to list them. Each target is a few plain commands that also work in a shell.
#
# Build output goes outside the checkout, so that several checkouts share it. Clusters run the `release` profile, and tests reuse
# its dependencies. Installed binaries and benchmarks use `dist`, which is the slowest to build and the fastest to run.

CACHE := $(HOME)/.cache/raftsman
export CARGO_TARGET_DIR ?= $(CACHE)/target
# Tools that `make lint` needs and that the Rust toolchain does not include.
export RAFTSMAN_TOOLS ?= $(CACHE)/tools

# Links the libraries that `make setup` built, instead of compiling RocksDB and jemalloc in each target directory. The paths are
# looked up when a command runs, because they do not exist before `setup`. ROCKSDB_LIB_DIR and JEMALLOC_OVERRIDE override them.
ROCKS := ROCKSDB_STATIC=1 ROCKSDB_LIB_DIR="$${ROCKSDB_LIB_DIR:-$$(scripts/build/rocksdb-cache.sh)}" \
	JEMALLOC_OVERRIDE="$${JEMALLOC_OVERRIDE:-$$(scripts/build/jemalloc-cache.sh)}"
FOR_TESTS := $(ROCKS) scripts/build/cargo-for-tests.sh
TESTED := $(CARGO_TARGET_DIR)/tests/release
BENCH := cargo bench --profile dist
END_TO_END := program="$$($(ROCKS) scripts/build/dist.sh bench end_to_end)" && "$$program"
SEPARATE_CRATES := proto/generator benches/peers
GENERATOR := cargo run --quiet --locked --manifest-path proto/generator/Cargo.toml --
PREFIX ?= /usr/local
RAFTSMAN := "$(CARGO_TARGET_DIR)/release/raftsman"
SIMULATION := "$(CARGO_TARGET_DIR)-simulation/release/raftsman-simulation"
# Binaries with planted bugs and failpoints are stored apart from the shipped ones.
FAULT_BINARIES = $(CARGO_TARGET_DIR)/hurt
# The seed of randomized runs. By default it is derived from the commit.
SEED ?= $(shell printf '%d' "0x$$(git rev-parse --short=6 HEAD 2>/dev/null || echo 1)")

# The commit that the binary reports. Only src/main.rs reads it, so a new commit does not recompile the library.
ifndef RAFTSMAN_COMMIT
export RAFTSMAN_COMMIT := $(shell git describe --always --dirty --abbrev=7 --exclude='*' 2>/dev/null)
endif

# Let each cargo choose its own number of parallel jobs.
unexport MAKEFLAGS

.PHONY: help
.PHONY: dev demo build test lint fix install setup
.PHONY: proto package
.PHONY: test-console test-sdk test-examples test-upgrade test-package test-containers test-monitoring test-git long
.PHONY: jepsen jepsen-long simulation test-damage failpoints planted soak fuzz fuzz-http
.PHONY: bench bench-e2e bench-aged bench-failover bench-scale bench-realistic bench-peers bench-python bench-long
.PHONY: jepsen-simulated jepsen-clusters claim fault-binaries simulation-binary planted-tests hurt
.DEFAULT_GOAL := help

# Prints each "##@" heading and each target with a "##" description, in the order of this file.
help:
	@awk -F ':.*## ' '/^##@ / { printf "%s%s:\n", gap, substr($$0, 5); gap = "\n" } \
		/^[a-z0-9-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

##@ Main targets

dev: build ## run a cluster in one process with a sample job, until Ctrl-C (ONCE=1: exit after the job)
	$(RAFTSMAN) dev $(if $(ONCE),--once,--demo)

demo: build ## run three JobTrackers and two TaskTrackers, kill the leader, and check every job
	$(ROCKS) cargo run --release --features server --example demo

# It does not depend on `setup`, so that a first build compiles RocksDB, jemalloc and the Rust dependencies at the same time.
build: claim ## build the raftsman binary
	scripts/build/setup.sh --no-libraries
	scripts/build/with-libraries.sh cargo build --release --features server
	scripts/build/write-cargo-config.sh

# One cargo command, so that all tests share one build.
test: setup ## run the tests that need no root or other machines; 14 min after the build (ONLY=part of a test name)
	$(FOR_TESTS) test -p raftsman -p jepsen-style-tests --features raftsman/server $(ONLY)
	for check in $(if $(ONLY),,check.sh cli-user.sh); do tests/released/e74a56c/$$check "$(TESTED)/raftsman" || exit 1; done

# Lint with all features at once. Other targets compile the smaller feature sets.
EVERYTHING := $(foreach feature,server failpoints planted-bugs simulation fuzzing,--features raftsman/$(feature))
lint: setup ## check formatting, lints, generated code, dependencies, the protocol, scripts and SDKs
	cargo fmt --all --check
	for crate in $(SEPARATE_CRATES); do cargo fmt --check --manifest-path $$crate/Cargo.toml || exit 1; done
	$(GENERATOR) --check
	$(FOR_TESTS) clippy -p raftsman -p jepsen-style-tests $(EVERYTHING) --all-targets -- -D warnings
	scripts/lint/lint-dependencies.sh
	scripts/lint/lint-protocol.sh
	scripts/lint/lint-scripts.sh
	scripts/lint/lint-console.sh
	scripts/lint/lint-sdk.sh
	scripts/test/planted-patches.sh --check

fix: setup proto ## format, apply clippy's fixes, and update generated code and snapshots
	$(FOR_TESTS) clippy --fix --allow-dirty --allow-staged --features server --all-targets
	cargo fmt
	for crate in $(SEPARATE_CRATES); do cargo fmt --manifest-path $$crate/Cargo.toml || exit 1; done
	UPDATE_EXPECT=1 cargo test --no-default-features --features machine
	UPDATE_EXPECT=1 $(FOR_TESTS) test --features server

# It checks the prerequisites before it builds, and writes only to PREFIX and the cache.
install: ## build the fully optimised binary and install it (PREFIX=/usr/local)
	packaging/install.sh --check "$(DESTDIR)$(PREFIX)"
	scripts/build/setup.sh --check
	scripts/build/claim-target-dir.sh
	program="$$(scripts/build/with-libraries.sh scripts/build/dist.sh bin raftsman)" \
		&& packaging/install.sh "$$program" "$(DESTDIR)$(PREFIX)"

setup: claim ## install missing system packages, build RocksDB and jemalloc once, and configure plain cargo
	scripts/build/setup.sh

##@ Code generation and packaging

proto: claim ## regenerate the Rust code from the protos
	$(GENERATOR)

package: $(if $(RELEASE),build,setup) ## build a Debian package and an archive (RELEASE=1: from the binary of `make build`)
	program=$(if $(RELEASE),$(RAFTSMAN),"$$($(ROCKS) scripts/build/dist.sh bin raftsman)") \
		&& $(if $(RELEASE),LEVEL=1) packaging/build.sh "$$program" "$(CARGO_TARGET_DIR)/package"

##@ More tests (times exclude the build)

test-console: $(if $(BINARY),,build) ## test the console in a browser; up to 10 min (BINARY=, PARTS="common-tasks pages")
	scripts/test/test-console.sh $(or $(BINARY),$(RAFTSMAN)) $(PARTS)

test-sdk: $(if $(BINARY),,build) ## run the conformance tests on every packaged SDK; 5 min (BINARY=, SDK="go rust")
	$(ROCKS) scripts/test/test-sdk.sh $(or $(BINARY),$(RAFTSMAN)) $(SDK)

test-examples: $(if $(BINARY),,build) ## take the Django and Spring Boot examples through faults on PostgreSQL; 2 min (BINARY=, EXAMPLE=django)
	scripts/test/test-examples.sh $(or $(BINARY),$(RAFTSMAN)) $(EXAMPLE)

# It selects the packages of `make test` and one test, so that cargo resolves the same features and compiles nothing twice.
test-upgrade: build ## check data, SDKs, protocol and rolling upgrades against the releases; 4 min, needs root (PARTS="fixtures rust")
	scripts/test/setup-faults.sh
	$(FOR_TESTS) build -p raftsman -p jepsen-style-tests --features raftsman/server --bin jst --test docs
	tests/released/test-upgrade.sh $(RAFTSMAN) "$(TESTED)/jst" $(PARTS)

test-package: package ## install the package in a minimal Debian and start three nodes; 3 min, needs root (RELEASE=1)
	packaging/test.sh "$(CARGO_TARGET_DIR)"/package/*.deb

test-containers: $(if $(BINARY),,build) ## check the Dockerfile, compose files and Helm chart; 2 min (BINARY=)
	scripts/test/test-containers.sh $(or $(BINARY),$(RAFTSMAN))

test-monitoring: $(if $(BINARY),,build) ## check the alert rules and dashboard against Prometheus; 1 min (BINARY=)
	scripts/test/test-monitoring.sh $(or $(BINARY),$(RAFTSMAN))

test-git: setup ## use the last commit as a git dependency and with `cargo install --git`; 5 min after `make test`
	scripts/test/test-git-install.sh sdk
	$(ROCKS) scripts/test/test-git-install.sh binary

long: setup ## run the randomized and crash tests for much longer than `make test` (SEEDS=, CYCLES=)
	RAFTSMAN_SEEDS=$(or $(SEEDS),5000) cargo test --release --no-default-features --features machine --lib simulation -- --nocapture
	RAFTSMAN_SEEDS=$(or $(SEEDS),5000) cargo test --release --no-default-features --features machine -- --skip simulation::
	CYCLES=$(or $(CYCLES),200) $(ROCKS) cargo test --release --features server sigkill

##@ Fault injection and fuzzing

# The simulation uses the same seeds for every commit, so a failure is caused by the commit. `make simulation FROM=` tries new
# seeds. SEED selects the real cluster runs, failpoints and planted bugs.
SIMULATION_SECONDS := 90
CLUSTER_SECONDS := 270
PLANTED_TESTS := cargo test --no-default-features --features machine,planted-bugs --lib
jepsen: jepsen-simulated jepsen-clusters ## run the simulation, real clusters under faults, failpoints and planted bugs; 8 min, needs root (SEED=)

# Each half needs about one core, so `make -j2 jepsen` runs them side by side. This one uses virtual time and can yield the CPU.
jepsen-simulated: simulation-binary
	nice -n 19 $(PLANTED_TESTS) simulation::planted
	nice -n 19 $(SIMULATION) --regressions jepsen-style-tests/seeds/regressions.txt --seconds $(SIMULATION_SECONDS) --at-least 40 --from 0 --minimise

jepsen-clusters: fault-binaries
	scripts/test/setup-faults.sh
	@echo "seed $(SEED)"
	$(FAULT_BINARIES)/jst ci --seconds $(CLUSTER_SECONDS) --seed $(SEED) --binary $(RAFTSMAN) --hurt-binary $(FAULT_BINARIES)/raftsman

jepsen-long: SIMULATION_SECONDS := 600
jepsen-long: CLUSTER_SECONDS := 1200
jepsen-long: jepsen ## run `make jepsen` with more seeds and workloads; 30 min, needs root (SEED=)

simulation: simulation-binary ## simulate whole clusters on virtual time, each seed twice (FROM=, TO= or SECONDS=)
	$(SIMULATION) --regressions jepsen-style-tests/seeds/regressions.txt --twice --minimise \
		$(if $(SECONDS),--seconds $(SECONDS) --from $(or $(FROM),0) --at-least 40,--seeds $(or $(FROM),0)..$(or $(TO),100))

test-damage: $(if $(BINARY),,build) ## combine a corrupt file, a lagging node and a leader restart; seconds per run (RUNS=200, JOBS=4, FROM=0, BINARY=)
	$(FOR_TESTS) build -p raftsman -p jepsen-style-tests --features raftsman/server --bin jst --test docs
	"$(TESTED)/jst" damage --runs $(or $(RUNS),200) --jobs $(or $(JOBS),4) --seed $(or $(FROM),0) --binary $(or $(BINARY),$(RAFTSMAN))

failpoints: fault-binaries ## panic at every failpoint and check that the cluster recovers; needs root
	scripts/test/setup-faults.sh
	$(FAULT_BINARIES)/jst failpoints --binary $(FAULT_BINARIES)/raftsman

planted: SIMULATION_FEATURES := simulation,planted-bugs
planted: fault-binaries simulation-binary ## enable each planted bug and check that it is detected; needs root
	scripts/test/setup-faults.sh
	cp $(SIMULATION) $(FAULT_BINARIES)
	cargo test --features planted-bugs --lib fail_store::planted
	scripts/test/planted-patches.sh
	$(FAULT_BINARIES)/jst planted --binary $(FAULT_BINARIES)/raftsman --simulation $(FAULT_BINARIES)/raftsman-simulation $(if $(SOUND),--sound)

soak: build ## run real clusters under faults repeatedly and record the result in runs/soaks.md; needs root (HOURS=)
	cargo run --release -p jepsen-style-tests -- soak --hours $(or $(HOURS),1) --commit $$(git rev-parse --short HEAD)

fuzz: setup ## fuzz every parser of untrusted input, guided by coverage (SECONDS= per target, TARGETS=)
	$(ROCKS) scripts/test/fuzz.sh $(or $(SECONDS),15) $(TARGETS)

fuzz-http: build ## fuzz the HTTP API from its OpenAPI document; 3 min (SECONDS=, SEED=)
	scripts/test/fuzz-http.sh $(RAFTSMAN) $(SECONDS)

##@ Benchmarks (see benches/README.md)

bench: setup ## run the standard benchmarks
	$(BENCH) --no-default-features --features machine --bench apply
	$(ROCKS) $(BENCH) --features server --bench components
	$(END_TO_END)
	$(ROCKS) $(BENCH) --features server --bench failover
	$(BENCH) --bench lower_bound

bench-e2e: setup ## measure end-to-end throughput, latency and CPU time per job (ARGS="--seconds 10")
	$(END_TO_END) $(ARGS)

bench-aged: setup ## measure sustained throughput and latency during retention cleanup; 5 min (ARGS="--rounds 60 --percent 100")
	$(ROCKS) $(BENCH) --features server --bench steady_state -- $(ARGS)

bench-failover: setup ## measure the downtime after 50 killed, 20 frozen and 50 stopped leaders (ARGS=)
	$(ROCKS) $(BENCH) --features server --bench failover -- $(ARGS)

bench-scale: setup ## measure a million waiting runs and cron jobs, with 100,000 due at once (ARGS="--waiting 10000000")
	$(ROCKS) $(BENCH) --features server --bench scale -- $(ARGS)

bench-realistic: build ## measure typical jobs, retention, large payloads, fleets and timers (ARGS="--baseline OLD --only typical")
	benches/realistic/run.py $(RAFTSMAN) $(ARGS)

bench-peers: setup ## run the same workload on RabbitMQ, NATS, etcd, PostgreSQL and BullMQ, interleaved (ARGS="--only raftsman,rabbitmq")
	scripts/test/setup-peers.sh
	$(ROCKS) cargo run --release --locked --manifest-path benches/peers/Cargo.toml -- $(ARGS)

bench-python: build ## compare the Python SDK with Celery, DBOS, Restate and Temporal (ARGS="--only raftsman,celery")
	benches/python_peers/setup.sh
	benches/python_peers/run.py $(RAFTSMAN) $(ARGS)

bench-long: setup ## run millions of jobs, 10,000 TaskTrackers, and 30 min with a leader killed every minute
	$(ROCKS) $(BENCH) --features server --bench scale
	$(ROCKS) $(BENCH) --features server --bench sessions
	$(ROCKS) $(BENCH) --features server --bench soak

# Internal targets, which `make help` does not list.

claim:
	@scripts/build/claim-target-dir.sh

# Builds raftsman and jst with planted bugs and failpoints. Their speed does not matter, so they use the test profile.
fault-binaries: build
	$(FOR_TESTS) build -p raftsman -p jepsen-style-tests --bins \
		--features raftsman/server,raftsman/planted-bugs,raftsman/failpoints,jepsen-style-tests/planted-bugs,jepsen-style-tests/failpoints
	mkdir -p $(FAULT_BINARIES)
	cp $(TESTED)/raftsman $(TESTED)/jst $(FAULT_BINARIES)

# Only builds them, so that CI can do that while it waits for other tests.
planted-tests: claim
	$(PLANTED_TESTS) --no-run

# It has its own target directory, because its RUSTFLAGS would invalidate everything in the shared one.
SIMULATION_FEATURES := simulation
simulation-binary: claim
	CARGO_TARGET_DIR=$(CARGO_TARGET_DIR)-simulation RUSTFLAGS="--cfg tokio_unstable" \
		cargo build --release --no-default-features --features $(SIMULATION_FEATURES) --bin raftsman-simulation

# The former name of `fault-binaries`.
hurt: fault-binaries

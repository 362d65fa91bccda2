# Raftsman's build and test commands. `make` lists the common ones, and `make help-all` lists all.
# Each target is a few plain commands that also work in a shell.
#
# `make dev`, `make test` and plain cargo share one unoptimised build. `make build`, `make install`, benchmarks and cluster tests use the
# `release` profile. Release files use `dist` with profile-guided optimisation, which is the slowest to build and the fastest to run.

export CARGO_TARGET_DIR ?= $(CURDIR)/target
# Tools that `make lint` needs and that the Rust toolchain does not include.
export RAFTSMAN_TOOLS ?= $(HOME)/.cache/raftsman/tools

STATIC := scripts/build/with-static-rocksdb.sh
# Selecting the package leaves out the features that only tests need.
BUILD_RELEASE := $(STATIC) cargo build -p raftsman --features server --release --config scripts/build/quick-build.toml
DEBUG := $(CARGO_TARGET_DIR)/debug
DIST := "$(CARGO_TARGET_DIR)/pgo/raftsman"
PACKAGED = $(or $(BINARY),$(if $(RELEASE),$(RAFTSMAN),$(DIST)))
BUILD_PACKAGED = $(if $(BINARY),,$(if $(RELEASE),build,dist))
GENERATOR := cargo run --quiet --locked --manifest-path proto/generator/Cargo.toml --
PREFIX ?= /usr/local
RAFTSMAN := "$(CARGO_TARGET_DIR)/release/raftsman"
SIMULATION := "$(CARGO_TARGET_DIR)/simulation/release/raftsman-simulation"
# The second package has no tests. It keeps the features of a whole build, so that most dependencies are shared.
PACKAGES = $(if $(CRATE),-p raftsman-$(subst _,-,$(CRATE)) -p raftsman-test-features)
# The list of the tests that `make test` and CI leave out. `make test` does not even compile those of the test tools.
SUITES := tests/suites.txt
QUICK_PACKAGES := --workspace $(foreach package,jepsen-style-tests raftsman-fuzz raftsman-simulation,--exclude $(package))
# Binaries with failpoints are stored apart from the shipped ones.
FAULT_BINARIES = "$(CARGO_TARGET_DIR)/failpoints"
# The seed of real cluster tests and of HTTP fuzzing. It is fixed, so that a failure is caused by the commit.
SEED ?= 7
TEST_UPGRADE = tests/released/test-upgrade.sh $(or $(BINARY),$(RAFTSMAN)) "$(DEBUG)/jst"
# RELEASE=1 packages the binary without the slowest compression.
LONG_CHECK = RELEASE=1 BINARY=$(or $(BINARY),$(RAFTSMAN)) scripts/test/long-check.sh

# The commit that the binary reports. Only src/main.rs reads it, so a new commit does not recompile the library.
ifndef RAFTSMAN_COMMIT
export RAFTSMAN_COMMIT := $(shell git describe --always --dirty --abbrev=7 --exclude='*' 2>/dev/null)
endif

# Let each cargo choose its own number of parallel jobs.
unexport MAKEFLAGS

.PHONY: help help-all
.PHONY: dev demo build test test-rest lint fix install setup
.PHONY: proto docs package release
.PHONY: test-sdk test-console bench check-sdks check-console check-faults check-packages
.PHONY: test-released test-released-sdks test-upgrade test-slow jepsen-clusters jepsen-simulated jepsen-coverage failpoints test-damage
.PHONY: test-balancer test-outbox test-outbox-faults test-http-calls fuzz-http test-monitoring test-package test-containers rehearse test-git test-examples
.PHONY: simulation liveness long combinations soak fuzz planted celery-upstream advisories check-targets
.PHONY: dist clippy runner debug-binary jst fault-binaries simulation-binary
.DEFAULT_GOAL := help

# Prints each "##@" heading and each target with a "##" description, in the order of this file.
LIST_TARGETS = awk -F ':.*\#\# ' -v target=$@ 'target == "help" && /^\# `make help` stops/ { exit } \
	/^\#\#@ / { printf "%s%s:\n", gap, substr($$0, 5); gap = "\n" } \
	/^[a-z0-9-]+:.*\#\# / { printf "  make %-21s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

help:
	@$(LIST_TARGETS)
	@printf '\n`make help-all` also lists the targets for packages, the parts of these checks, and the manual checks.\n'

help-all:
	@$(LIST_TARGETS)

##@ Build and run

dev: setup ## run a cluster in one process with a sample job, until Ctrl-C (ONCE=1: exit after the job)
	cargo run -- dev $(if $(ONCE),--once,--demo)

demo: setup ## run three JobTrackers and two TaskTrackers, kill the leader, and check every job
	cargo build --bin raftsman --example demo
	"$(DEBUG)/examples/demo"

build: ## build an optimised, self-contained binary in target/release
	scripts/build/setup.sh --no-libraries
	$(BUILD_RELEASE)

# It checks the prerequisites before it builds, and installs no system packages.
install: ## build the binary of `make build` and install it (PREFIX=/usr/local)
	packaging/install.sh --check "$(DESTDIR)$(PREFIX)"
	scripts/build/setup.sh --check
	$(BUILD_RELEASE)
	packaging/install.sh $(RAFTSMAN) "$(DESTDIR)$(PREFIX)"

setup: ## install missing system packages, and fetch or build RocksDB once for plain cargo
	scripts/build/setup.sh

##@ Check a change

test: runner ## run the quick tests, which need no root (or chosen ones: ONLY=part of a name, CRATE=a folder of src)
	"$(DEBUG)/run-tests" $(if $(ONLY)$(CRATE),$(ONLY) -- --tests $(PACKAGES),--quick $(SUITES) -- --tests $(QUICK_PACKAGES))

test-rest: runner ## run the other Rust tests of CI, and all seeds of the generated tests
	"$(DEBUG)/run-tests" --rest $(SUITES) -- --tests
	"$(DEBUG)/run-tests" --rest $(SUITES) --slow --jobs $(or $(JOBS),2) -- --tests
	cargo test --doc

lint: clippy ## check formatting, lints, generated code, dependencies, the protocol, scripts and SDKs
	cargo fmt --all --check
	cargo fmt --check --manifest-path proto/generator/Cargo.toml
	$(GENERATOR) --check
	scripts/lint/lint-dependencies.sh
	scripts/lint/lint-protocol.sh
	scripts/lint/lint-scripts.sh
	scripts/lint/lint-console.sh
	scripts/lint/lint-sdk.sh
	scripts/test/planted-patches.sh --check
	packaging/rehearse.sh --quick

fix: setup proto ## format, apply clippy's fixes, and update generated code and snapshots
	cargo clippy --fix --allow-dirty --allow-staged --all-targets
	cargo fmt --all
	cargo fmt --manifest-path proto/generator/Cargo.toml
	scripts/lint/lint-console.sh --fix
	UPDATE_EXPECT=1 cargo test

proto: ## regenerate the Rust code from the protos
	$(GENERATOR)

docs: ## build the manual as a searchable site in target/site
	scripts/docs/build.sh

test-sdk: $(if $(BINARY),,build) setup ## run the conformance tests on every packaged SDK (BINARY=, SDK="go rust", QUICK=1)
	scripts/test/test-sdk.sh $(if $(QUICK),--quick) $(or $(BINARY),$(RAFTSMAN)) $(SDK)

test-console: $(if $(BINARY),,build) ## test the console in a browser (BINARY=, PARTS="common-tasks pages")
	scripts/test/test-console.sh $(or $(BINARY),$(RAFTSMAN)) $(PARTS)

bench: ## run a benchmark of benches/README.md, or list them (NAME=, ARGS=, BINARY=, PROFILE=)
	@benches/run.sh "$(NAME)" $(ARGS)

##@ Long checks (all need root; BINARY= tests that binary instead of the one of `make build`)

check-sdks: $(if $(BINARY),,build) ## the SDKs, Celery, Django, Spring and LTS
	$(LONG_CHECK) test-sdk test-released-sdks test-balancer

check-console: $(if $(BINARY),,build) ## the console, the HTTP API behind it, and the dashboard
	$(LONG_CHECK) test-console fuzz-http test-monitoring

check-faults: $(if $(BINARY),,build) simulation-binary fault-binaries ## faults and upgrades; required for a change to the state machine, Raft or sessions
	$(LONG_CHECK) test-slow jepsen-simulated test-upgrade jepsen-coverage failpoints test-damage test-outbox-faults test-http-calls

check-packages: $(if $(BINARY),,build) ## packages, containers, the release and the example applications
	$(LONG_CHECK) test-package test-containers rehearse test-git test-examples

# `make help` stops here.

##@ Packaging

package: $(BUILD_PACKAGED) ## build a Debian package and an archive (RELEASE=1: from the binary of `make build`; BINARY=)
	$(if $(RELEASE),LEVEL=1) packaging/build.sh $(PACKAGED) "$(CARGO_TARGET_DIR)/package"

release: $(BUILD_PACKAGED) ## build those, the SDK packages and a wheel with the binary into target/package, with checksums (RELEASE=1, BINARY=)
	$(if $(RELEASE),LEVEL=1) packaging/release.sh $(PACKAGED) "$(CARGO_TARGET_DIR)/package"

##@ Parts of CI and of the long checks

test-released: $(if $(BINARY),,build) ## open the data of all releases, and run the programs of the previous one (BINARY=, PARTS="fixtures rust")
	$(TEST_UPGRADE) $(PARTS)

test-released-sdks: $(if $(BINARY),,build) ## run the Rust SDK and the Celery worker of the previous release (BINARY=)
	$(TEST_UPGRADE) rust-released celery-released

test-balancer: $(if $(BINARY),,build) setup ## take workers of all SDKs and Celery through leader pauses behind nginx (BINARY=, PAUSES=30, SEED=)
	scripts/test/test-balancer.sh $(or $(BINARY),$(RAFTSMAN)) --seed $(SEED) $(if $(PAUSES),--pauses $(PAUSES))

test-upgrade: $(if $(BINARY),,build) jst ## upgrade a busy cluster from the previous release, and roll it back; needs root (BINARY=)
	scripts/test/setup-faults.sh
	$(TEST_UPGRADE) rolling

test-slow: runner ## run the slow Rust tests that CI leaves out (or chosen slow ones: ONLY=, CRATE=; JOBS=2)
	"$(DEBUG)/run-tests" --jobs $(or $(JOBS),2) $(if $(ONLY)$(CRATE),--slow $(ONLY),--long $(SUITES)) -- --tests $(PACKAGES)

jepsen-clusters: $(if $(BINARY),,build) jst ## run a sample of the workloads on real clusters under faults; needs root (BINARY=, SEED=, RUNS=2)
	scripts/test/setup-faults.sh
	"$(DEBUG)/jst" ci --runs $(or $(RUNS),2) --seed $(SEED) --binary $(or $(BINARY),$(RAFTSMAN))

# The seeds are the same for every commit. `make simulation FROM=` tries new ones.
jepsen-simulated: simulation-binary ## simulate whole clusters on virtual time, with fixed seeds
	$(SIMULATION) --liveness --seeds 0..48
	$(SIMULATION) --regressions jepsen-style-tests/seeds/regressions.txt --seeds 0..60 --minimise
	$(SIMULATION) --twice --seed 4 --seed 17

jepsen-coverage: $(if $(BINARY),,build) fault-binaries ## run every workload and kind of fault on real clusters; needs root (BINARY=, ONLY=cron,lists)
	scripts/test/setup-faults.sh
	released=$$(tests/released/binary.sh --unoptimised 45aea031) && $(FAULT_BINARIES)/jst coverage $(if $(ONLY),--only $(ONLY)) \
		--binary $(or $(BINARY),$(RAFTSMAN)) --failpoints-binary $(FAULT_BINARIES)/raftsman --released "$$released"

failpoints: fault-binaries ## panic at every failpoint and check that the cluster recovers; needs root
	scripts/test/setup-faults.sh
	$(FAULT_BINARIES)/jst failpoints --binary $(FAULT_BINARIES)/raftsman

test-damage: $(if $(BINARY),,build) jst ## combine a corrupt file, a lagging node and a leader restart; seconds per run (RUNS=20, JOBS=4, FROM=0, BINARY=)
	"$(DEBUG)/jst" damage --runs $(or $(RUNS),20) --jobs $(or $(JOBS),4) --seed $(or $(FROM),0) --binary $(or $(BINARY),$(RAFTSMAN))

test-outbox: $(if $(BINARY),,build) ## check the outbox on PostgreSQL, PgBouncer and MariaDB; needs root to install them (BINARY=, DATABASES=mysql)
	scripts/test/test-outbox.sh $(or $(BINARY),$(RAFTSMAN)) $(DATABASES)

test-outbox-faults: $(if $(BINARY),,build) ## add MySQL, and take 20,000 transactions on each database through faults; needs micromamba (BINARY=, DATABASES=)
	scripts/test/test-outbox.sh $(or $(BINARY),$(RAFTSMAN)) $(or $(DATABASES),mysql)
	scripts/test/test-outbox.sh $(or $(BINARY),$(RAFTSMAN)) --faults $(or $(DATABASES),postgres mariadb mysql)

test-http-calls: $(if $(BINARY),,build) ## verify signed calls with the Standard Webhooks libraries, and take calls through faults (BINARY=, CALLS=10000)
	scripts/test/test-http-calls.sh $(or $(BINARY),$(RAFTSMAN)) $(if $(CALLS),--calls $(CALLS))

fuzz-http: $(if $(BINARY),,build) ## fuzz the HTTP API from its OpenAPI document (BINARY=, SECONDS=180, SEED=)
	SEED=$(SEED) scripts/test/fuzz-http.sh $(or $(BINARY),$(RAFTSMAN)) $(SECONDS)

test-monitoring: $(if $(BINARY),,build) ## check the alert rules and dashboard against Prometheus (BINARY=)
	scripts/test/test-monitoring.sh $(or $(BINARY),$(RAFTSMAN))

test-package: package ## replace cron and form a cluster with the package in a minimal Debian; needs root (RELEASE=1, BINARY=)
	packaging/test.sh "$$(ls -t "$(CARGO_TARGET_DIR)"/package/*.deb | head -n 1)"

test-containers: $(if $(BINARY),,build) ## check the Dockerfile, compose files and Helm chart (BINARY=)
	scripts/test/test-containers.sh $(or $(BINARY),$(RAFTSMAN))

rehearse: $(if $(BINARY),,build) ## publish the last commit to registries on loopback, and run a job with each package; needs root (BINARY=, PARTS="npm go")
	packaging/rehearse.sh $(or $(BINARY),$(RAFTSMAN)) $(PARTS)

test-git: setup ## use the last commit as a git dependency and with `cargo install --git`; compiles both
	scripts/test/test-git-install.sh sdk
	scripts/test/test-git-install.sh binary

test-examples: $(if $(BINARY),,build) ## take the Django, Spring Boot and XXL-JOB examples through faults (BINARY=, EXAMPLE=django)
	scripts/test/test-examples.sh $(or $(BINARY),$(RAFTSMAN)) $(EXAMPLE)

##@ Manual checks

simulation: simulation-binary ## simulate whole clusters on virtual time, each seed twice (FROM=, TO= or SECONDS=)
	$(SIMULATION) --regressions jepsen-style-tests/seeds/regressions.txt --twice --minimise \
		$(if $(SECONDS),--seconds $(SECONDS) --from $(or $(FROM),0) --at-least 40,--seeds $(or $(FROM),0)..$(or $(TO),100))

liveness: simulation-binary ## require simulated clusters to run jobs under permanent disk and network faults (FROM=0, TO=1000)
	$(SIMULATION) --liveness --seeds $(or $(FROM),0)..$(or $(TO),1000)

long: setup ## run the randomized and crash tests for much longer than `make test` (SEEDS=, CYCLES=)
	RAFTSMAN_SEEDS=$(or $(SEEDS),5000) $(STATIC) cargo test --release $(foreach crate,calendar dispatch simulation state-machine,-p raftsman-$(crate)) \
		-- --include-ignored --skip first_seeds_pass
	CYCLES=$(or $(CYCLES),200) $(STATIC) cargo test --release -p raftsman-storage sigkill -- --include-ignored

combinations: setup ## run the generated tests of feature combinations on many more cases; 20 min (SEEDS=10000)
	RAFTSMAN_SEEDS=$(or $(SEEDS),10000) cargo test --lib combinations:: -- --include-ignored

soak: build ## run real clusters under faults repeatedly and record the result in runs/soaks.md; needs root (HOURS=)
	scripts/test/setup-faults.sh
	$(STATIC) cargo run --release -p jepsen-style-tests -- soak --hours $(or $(HOURS),1) --commit $$(git rev-parse --short HEAD)

fuzz: setup ## fuzz every parser of untrusted input, guided by coverage (SECONDS= per target, TARGETS=)
	$(STATIC) scripts/test/fuzz.sh $(or $(SECONDS),15) $(TARGETS)

planted: setup ## apply each planted bug and check that it is detected; some need root (ONLY=names)
	scripts/test/planted-patches.sh $(ONLY)

celery-upstream: $(if $(BINARY),,build) ## download Celery's integration tests, and compare Raftsman with the Redis broker; 30 min (BINARY=)
	RAFTSMAN_BINARY="$$(realpath $(or $(BINARY),$(RAFTSMAN)))" sdk/python/celery_tests/upstream/run.sh

advisories: ## check the lock files for known vulnerabilities; needs GitHub (RAFTSMAN_ADVISORY_DB=)
	scripts/lint/lint-dependencies.sh advisories

check-targets: setup ## type-check the code and tests for macOS and Linux on 64-bit ARM; needs rustup (TARGETS=)
	scripts/lint/check-targets.sh $(TARGETS)

# Internal targets, which `make help-all` does not list.

dist:
	scripts/build/setup.sh --no-libraries
	scripts/build/build-with-profile.sh

# These are all features but `server`, which would compile jemalloc to check two lines.
clippy: setup
	cargo clippy --features raftsman/simulation,raftsman/fuzzing,jepsen-style-tests/failpoints --all-targets -- -D warnings

debug-binary: setup
	cargo build --bin raftsman

runner: setup
	cargo build --bin run-tests

jst: setup
	cargo build --bin jst

# Builds raftsman and jst with failpoints. Their speed does not matter, so they are not optimised.
fault-binaries: setup
	cargo build --bin raftsman --bin jst --features jepsen-style-tests/failpoints
	mkdir -p $(FAULT_BINARIES)
	cp "$(DEBUG)/raftsman" "$(DEBUG)/jst" $(FAULT_BINARIES)

# It has its own target directory, because its RUSTFLAGS would invalidate everything in the shared one. It is incremental, because
# each planted bug needs a rebuild.
simulation-binary:
	CARGO_TARGET_DIR="$(CARGO_TARGET_DIR)/simulation" RUSTFLAGS="--cfg tokio_unstable" CARGO_PROFILE_RELEASE_OPT_LEVEL=2 \
		CARGO_INCREMENTAL=$(or $(CARGO_INCREMENTAL),1) CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16 cargo build --release -p raftsman-simulation --features simulation

# The verbs of this repository; `make` alone lists them. Each is a few plain commands that can be typed by hand.
#
# What is built lands outside the checkout, so that several checkouts share it. What runs a cluster is built in `release`, tests
# on its dependencies, and what is installed and measured in `dist`, which takes longest to build and least to run.

CACHE := $(HOME)/.cache/raftsman
export CARGO_TARGET_DIR ?= $(CACHE)/target
# Tools that `make lint` needs and no Rust toolchain has.
export RAFTSMAN_TOOLS ?= $(CACHE)/tools

# Links what `make setup` built, instead of compiling RocksDB and jemalloc in each target directory. They are asked for when a
# command runs, since before `setup` there are none; ROCKSDB_LIB_DIR and JEMALLOC_OVERRIDE name others.
ROCKS := ROCKSDB_STATIC=1 ROCKSDB_LIB_DIR="$${ROCKSDB_LIB_DIR:-$$(scripts/rocksdb-cache.sh)}" \
	JEMALLOC_OVERRIDE="$${JEMALLOC_OVERRIDE:-$$(scripts/jemalloc-cache.sh)}"
FOR_TESTS := $(ROCKS) scripts/cargo-for-tests.sh
TESTED := $(CARGO_TARGET_DIR)/tests/release
BENCH := cargo bench --profile dist
END_TO_END := program="$$($(ROCKS) scripts/dist.sh bench end_to_end)" && "$$program"
SEPARATE_CRATES := proto/generator benches/peers
GENERATOR := cargo run --quiet --locked --manifest-path proto/generator/Cargo.toml --
PREFIX ?= /usr/local
RAFTSMAN := "$(CARGO_TARGET_DIR)/release/raftsman"
SIMULATION := "$(CARGO_TARGET_DIR)-simulation/release/raftsman-simulation"
# What has planted bugs and failpoints lies apart from what is shipped.
HURT = $(CARGO_TARGET_DIR)/hurt
# What a commit's runs draw from; each commit has its own.
SEED ?= $(shell printf '%d' "0x$$(git rev-parse --short=6 HEAD 2>/dev/null || echo 1)")

# The commit that the binary reports. Only src/main.rs reads it, so a new commit does not recompile the library.
ifndef RAFTSMAN_COMMIT
export RAFTSMAN_COMMIT := $(shell git describe --always --dirty --abbrev=7 --exclude='*' 2>/dev/null)
endif

# Each cargo finds out itself how many jobs it may have.
unexport MAKEFLAGS

.PHONY: help claim setup build install package test-package test-git dev demo test test-upgrade test-damage test-console test-monitoring test-containers test-sdk lint proto fix bench bench-e2e bench-aged bench-failover bench-scale bench-peers bench-long long jepsen jepsen-long planted failpoints fuzz fuzz-http simulation simulation-binary soak hurt
.DEFAULT_GOAL := help

help: ## lists the verbs
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

claim:
	@scripts/claim-target-dir.sh

setup: claim ## installs the system packages that are missing and builds RocksDB once
	scripts/setup.sh

# It does not depend on `setup`, so that a first build compiles RocksDB, jemalloc and the Rust dependencies at the same time.
build: claim ## builds the raftsman binary
	scripts/setup.sh --no-libraries
	scripts/with-libraries.sh cargo build --release --features server
	scripts/write-cargo-config.sh

# It says what is missing before it builds, and changes nothing but PREFIX and the cache.
install: ## builds the fastest binary and puts it into PREFIX=/usr/local
	packaging/install.sh --check "$(DESTDIR)$(PREFIX)"
	scripts/setup.sh --check
	scripts/claim-target-dir.sh
	program="$$(scripts/with-libraries.sh scripts/dist.sh bin raftsman)" \
		&& packaging/install.sh "$$program" "$(DESTDIR)$(PREFIX)"

package: $(if $(RELEASE),build,setup) ## a Debian package and an archive of the fastest binary (RELEASE=1: of the one that `make build` builds)
	program=$(if $(RELEASE),$(RAFTSMAN),"$$($(ROCKS) scripts/dist.sh bin raftsman)") \
		&& $(if $(RELEASE),LEVEL=1) packaging/build.sh "$$program" "$(CARGO_TARGET_DIR)/package"

test-package: package ## the package in a small Debian, and a cluster of three as the docs say, 3 minutes after the build; needs root (RELEASE=1)
	packaging/test.sh "$(CARGO_TARGET_DIR)"/package/*.deb

test-git: setup ## the SDK as a git dependency and `cargo install --git`, from this checkout's last commit: 5 minutes after `make test`
	scripts/test-git-install.sh sdk
	$(ROCKS) scripts/test-git-install.sh binary

dev: build ## a cluster in one process that has run a job; Ctrl-C ends it (ONCE=1: ends by itself)
	$(RAFTSMAN) dev $(if $(ONCE),--once,--demo)

demo: build ## three JobTrackers and two TaskTrackers, real work, killed leaders, and a check of every run
	$(ROCKS) cargo run --release --features server --example demo

# One build of everything.
test: setup ## all tests that need no other machine, no root and no faults of the kernel: 9 minutes after the build (ONLY=a part of their names)
	$(FOR_TESTS) test -p raftsman -p jepsen-style-tests --features raftsman/server $(ONLY)
	for check in $(if $(ONLY),,check.sh cli-user.sh); do tests/released/e74a56c/$$check "$(TESTED)/raftsman" || exit 1; done

# It names the packages of `make test` and one test, whose dependencies change the features of others: so nothing is built twice.
test-upgrade: build ## checks compatibility with the releases: data, SDKs, protocol, rolling upgrades; 4 minutes, needs root (PARTS="fixtures rust")
	scripts/setup-faults.sh
	$(FOR_TESTS) build -p raftsman -p jepsen-style-tests --features raftsman/server --bin jst --test docs
	tests/released/test-upgrade.sh $(RAFTSMAN) "$(TESTED)/jst" $(PARTS)

test-damage: $(if $(BINARY),,build) ## a damaged file, a lagging node and a leader restart, a few seconds a run (RUNS=200, JOBS=4, FROM=0, BINARY=)
	$(FOR_TESTS) build -p raftsman -p jepsen-style-tests --features raftsman/server --bin jst --test docs
	"$(TESTED)/jst" damage --runs $(or $(RUNS),200) --jobs $(or $(JOBS),4) --seed $(or $(FROM),0) --binary $(or $(BINARY),$(RAFTSMAN))

test-console: $(if $(BINARY),,build) ## the console in a real browser, at most eight minutes after the build (BINARY=, PARTS="stories pages")
	scripts/test-console.sh $(or $(BINARY),$(RAFTSMAN)) $(PARTS)

test-monitoring: $(if $(BINARY),,build) ## alert rules and dashboard with a real Prometheus, one minute after the build (BINARY=)
	scripts/test-monitoring.sh $(or $(BINARY),$(RAFTSMAN))

test-containers: $(if $(BINARY),,build) ## Dockerfile, compose file and Helm chart with their tools, two minutes after the build (BINARY=)
	scripts/test-containers.sh $(or $(BINARY),$(RAFTSMAN))

test-sdk: $(if $(BINARY),,build) ## all SDKs by the same stories, on a real cluster, as packages: five minutes after the build (BINARY=, SDK="go rust")
	$(ROCKS) scripts/test-sdk.sh $(or $(BINARY),$(RAFTSMAN)) $(SDK)

# All features at once: what fewer leave out is compiled by the other verbs.
EVERYTHING := $(foreach feature,server failpoints planted-bugs simulation fuzzing,--features raftsman/$(feature))
lint: setup ## formatting, lints, the floors, dependencies, the protocol
	cargo fmt --all --check
	for crate in $(SEPARATE_CRATES); do cargo fmt --check --manifest-path $$crate/Cargo.toml || exit 1; done
	$(GENERATOR) --check
	$(FOR_TESTS) clippy -p raftsman -p jepsen-style-tests $(EVERYTHING) --all-targets -- -D warnings
	scripts/lint-dependencies.sh
	scripts/lint-protocol.sh
	scripts/lint-scripts.sh
	scripts/lint-console.sh
	scripts/lint-sdk.sh

proto: claim ## regenerates the Rust code from the protos
	$(GENERATOR)

fix: setup proto ## formats, applies what clippy can, and rewrites generated files and snapshots
	$(FOR_TESTS) clippy --fix --allow-dirty --allow-staged --features server --all-targets
	cargo fmt
	for crate in $(SEPARATE_CRATES); do cargo fmt --manifest-path $$crate/Cargo.toml || exit 1; done
	UPDATE_EXPECT=1 cargo test --no-default-features --features machine
	UPDATE_EXPECT=1 $(FOR_TESTS) test --features server

bench: setup ## the benchmarks; benches/README.md says what they mean
	$(BENCH) --no-default-features --features machine --bench apply
	$(ROCKS) $(BENCH) --features server --bench parts
	$(END_TO_END)
	$(ROCKS) $(BENCH) --features server --bench failover
	$(BENCH) --bench floor

bench-e2e: setup ## a job's whole way: throughput, latency, processor time a job (ARGS="--seconds 10")
	$(END_TO_END) $(ARGS)

bench-aged: setup ## what lasts, and what jobs wait for, once as many runs are forgotten as end: 5 minutes (ARGS="--rounds 60 --percent 100")
	$(ROCKS) $(BENCH) --features server --bench aged -- $(ARGS)

bench-failover: setup ## the silence around 50 killed, 20 frozen and 50 stopped leaders (ARGS=)
	$(ROCKS) $(BENCH) --features server --bench failover -- $(ARGS)

bench-scale: setup ## a million waiting runs and crons, 100,000 due at once (ARGS="--waiting 10000000")
	$(ROCKS) $(BENCH) --features server --bench scale -- $(ARGS)

bench-peers: setup ## the same work on RabbitMQ, NATS, etcd, PostgreSQL and BullMQ, by turns (ARGS="--only raftsman,rabbitmq")
	scripts/setup-peers.sh
	$(ROCKS) cargo run --release --locked --manifest-path benches/peers/Cargo.toml -- $(ARGS)

bench-long: setup ## millions of jobs; 10,000 TaskTrackers; half an hour with a leader killed every minute
	$(ROCKS) $(BENCH) --features server --bench scale
	$(ROCKS) $(BENCH) --features server --bench sessions
	$(ROCKS) $(BENCH) --features server --bench steady

long: setup ## the random tests and the crash tests, much longer than in `make test` (SEEDS=, CYCLES=)
	RAFTSMAN_SEEDS=$(or $(SEEDS),5000) cargo test --release --no-default-features --features machine --lib sim -- --nocapture
	RAFTSMAN_SEEDS=$(or $(SEEDS),5000) cargo test --release --no-default-features --features machine -- --skip sim::
	CYCLES=$(or $(CYCLES),200) $(ROCKS) cargo test --release --features server sigkill

# In the profile that builds fastest: it is there to fail.
hurt: build
	$(FOR_TESTS) build -p raftsman -p jepsen-style-tests --bins \
		--features raftsman/server,raftsman/planted-bugs,raftsman/failpoints,jepsen-style-tests/planted-bugs,jepsen-style-tests/failpoints
	mkdir -p $(HURT)
	cp $(TESTED)/raftsman $(TESTED)/jst $(HURT)

# The simulated worlds are the same for each commit, so that one that breaks is the commit's doing; `make simulation FROM=` looks for
# new ones. The real clusters, failpoints and planted bugs are drawn from SEED.
SIMULATION_SECONDS := 90
CLUSTER_SECONDS := 270
jepsen-long: SIMULATION_SECONDS := 600
jepsen-long: CLUSTER_SECONDS := 1200
jepsen-long: jepsen ## the same with more worlds and workloads: half an hour (SEED=)

jepsen: hurt simulation-binary ## simulation, real clusters under faults, failpoints and planted bugs: 8 minutes; needs root (SEED=)
	scripts/setup-faults.sh
	cargo test --no-default-features --features machine,planted-bugs --lib sim::planted
	@echo "seed $(SEED)"
	$(SIMULATION) --regressions jepsen-style-tests/seeds/regressions.txt --seconds $(SIMULATION_SECONDS) --at-least 40 --from 0 --minimise
	$(HURT)/jst ci --seconds $(CLUSTER_SECONDS) --seed $(SEED) --binary $(RAFTSMAN) --hurt-binary $(HURT)/raftsman

planted: SIMULATION_FEATURES := simulation,planted-bugs
planted: hurt simulation-binary ## plants each bug and looks whether its checker sees it; needs root
	scripts/setup-faults.sh
	cp $(SIMULATION) $(HURT)
	cargo test --features planted-bugs --lib fail_store::planted
	$(HURT)/jst planted --binary $(HURT)/raftsman --simulation $(HURT)/raftsman-simulation $(if $(SOUND),--sound)

failpoints: hurt ## panics at every failpoint, and judges what the cluster made of it; needs root
	scripts/setup-faults.sh
	$(HURT)/jst failpoints --binary $(HURT)/raftsman

fuzz: setup ## everything that reads bytes of strangers, guided by coverage, so long each (SECONDS=, TARGETS=)
	$(ROCKS) scripts/fuzz.sh $(or $(SECONDS),15) $(TARGETS)

fuzz-http: build ## three minutes of made-up requests at the HTTP API, by its OpenAPI document (SECONDS=, SEED=)
	scripts/fuzz-http.sh $(RAFTSMAN) $(SECONDS)

# A target directory of its own: its flags would compile everything anew in the other one.
SIMULATION_FEATURES := simulation
simulation-binary: claim
	CARGO_TARGET_DIR=$(CARGO_TARGET_DIR)-simulation RUSTFLAGS="--cfg tokio_unstable" \
		cargo build --release --no-default-features --features $(SIMULATION_FEATURES) --bin raftsman-simulation

simulation: simulation-binary ## whole clusters on virtual time, each seed twice (FROM=, TO= or SECONDS=); docs/decisions/simulation.md
	$(SIMULATION) --regressions jepsen-style-tests/seeds/regressions.txt --twice --minimise \
		$(if $(SECONDS),--seconds $(SECONDS) --from $(or $(FROM),0) --at-least 40,--seeds $(or $(FROM),0)..$(or $(TO),100))

soak: build ## real clusters under faults, one run after another, and a row in runs/soaks.md (HOURS=); needs root
	cargo run --release -p jepsen-style-tests -- soak --hours $(or $(HOURS),1) --commit $$(git rev-parse --short HEAD)

# Each target first installs what it needs (.ci/setup), which costs nothing when all is there.
# .ci/README.md explains the variables that `make help` names.

.DEFAULT_GOAL := help
SHELL := /bin/sh
.DELETE_ON_ERROR:

TARGET_DIR := $(or $(CARGO_TARGET_DIR),$(CURDIR)/target)
MUSL := $(shell uname -m)-unknown-linux-musl
THUMB := thumbv7em-none-eabihf

STATIC := $(TARGET_DIR)/$(MUSL)/release/midge
TINY := $(TARGET_DIR)/$(MUSL)/tiny/midge
MINI := $(TARGET_DIR)/$(MUSL)/tiny/midge-mini
CLOCKLESS := $(TARGET_DIR)/clockless
PEERS := $(TARGET_DIR)/peers
FIRMWARE := $(TARGET_DIR)/$(THUMB)/release/firmware

# Chooses the portable code for encryption, instead of that for vector instructions.
PORTABLE_CIPHER := --cfg chacha20_backend=\"soft\" --cfg poly1305_backend=\"soft\"

# Flags of the smallest binaries. docs/decisions/size.md says what they save, and which ones are left out.
# - The standard library is built with the program, for size. A panic stops the process at once and
#   without a message, so no text for messages is linked.
# - musl-gcc links the program, without unwind tables, without a build id, and without padding between pages.
# - Values are computed again, instead of kept in registers for later. Blocks are laid out for few jumps.
# - The outliner turns repeated instructions into functions.
# - The inliner's costs are four times the usual ones, so its bonus for a function with one caller counts a quarter. The
#   whole bonus makes huge functions, whose variables are far from the stack pointer.
# - A `match` becomes comparisons, because these are smaller than a table of addresses.
# - The portable code for encryption is the smallest, and fast enough.
# - `no_io_statics` removes the messages of std::io::Error, which the agent never prints.
NO_UNWIND := $(TARGET_DIR)/no-unwind
TINY_FLAGS := -Zunstable-options -Cpanic=immediate-abort -Zlocation-detail=none \
	--cfg no_io_statics -Zfmt-debug=none -Cforce-unwind-tables=no -Crelocation-model=static \
	-Clinker=musl-gcc -Clink-self-contained=no -Lnative=$(NO_UNWIND) \
	-Clink-arg=-Wl,-z,noseparate-code -Clink-arg=-Wl,-z,norelro -Clink-arg=-Wl,--build-id=none \
	-Clink-arg=-Wl,--no-eh-frame-hdr -Clink-arg=-Wl,-z,common-page-size=16 \
	-Cllvm-args=-disable-machine-licm -Cllvm-args=-disable-machine-cse -Cllvm-args=-apply-ext-tsp-for-size \
	-Cllvm-args=-enable-machine-outliner \
	-Cllvm-args=-inline-threshold=20 -Cllvm-args=-inline-instr-cost=20 -Cllvm-args=-inline-call-penalty=100 \
	-Cjump-tables=no $(PORTABLE_CIPHER)
BUILD_STD := -Zbuild-std=std,panic_abort -Zbuild-std-features=optimize_for_size

# Builds PROGRAM with these flags.
define BUILD_TINY
@.ci/setup base tiny
@mkdir -p $(NO_UNWIND) && ar rc $(NO_UNWIND)/libunwind.a
RUSTFLAGS="$(TINY_FLAGS)" .ci/cargo unstable rustc --profile tiny $(BUILD_STD) --target $(MUSL) \
	--package midge-agent --bin $(notdir $(PROGRAM)) -- -Clink-arg=-Wl,-Map=$(PROGRAM).map
@ls -l $(PROGRAM)
endef

.PHONY: help setup build test test-32 test-official test-api model sim nightly package bench bench-peers bench-etcd bench-locks soak \
	soak-clock test-clockbound chaos numbers \
	all-forms static-all lint static tiny clockless size size-embedded firmware fuzz miri manual page run doc clean

help:
	@awk '/^##@ / { print (groups++ ? "\n" : "") substr($$0, 5) } \
		/^[a-z0-9-]+:.*## / { sub(":.*## ", " "); name = $$1; sub("[^ ]+ ", ""); printf "  make %-16s %s\n", name, $$0 }' Makefile

##@ To begin with

run: ## watch three nodes on loopback, until Ctrl-C
	@.ci/setup base
	@cargo build --package midge-agent
	@sh examples/three-nodes.sh $(TARGET_DIR)/debug/midge

test: test-workspace test-sim ## run every test: units, real processes, simulator

.PHONY: test-workspace test-sim
test-workspace:
	@.ci/setup base tests
	@# Tests with real processes mostly wait, so more of them run than there are cores.
	@# Without `--tests`, cargo would also compile the examples, which no test runs.
	RUST_TEST_THREADS=$${RUST_TEST_THREADS:-$$(($$(nproc) * 10))} cargo test --workspace --tests
	cargo test --workspace --doc

test-sim:
	@.ci/setup base
	@# The simulator seals many short datagrams. For these, the portable code is faster.
	@# The simulator turns no rule off. With the same features as for the walks, cargo compiles the core only once.
	RUSTFLAGS="$(PORTABLE_CIPHER)" cargo test --profile sim --features mutants \
		--test council --test lock --test message --test sim

build: ## build the agent and the library, for development
	@.ci/setup base
	cargo build --workspace

lint: ## check formatting, clippy, documentation and dependencies
	@.ci/setup base lint
	cargo fmt --all --check
	cargo fmt --check --manifest-path size-report/firmware/Cargo.toml
	cargo fmt --check --manifest-path examples/cortex-m/Cargo.toml
	cargo fmt --check --manifest-path fuzz/Cargo.toml
	cargo fmt --check --manifest-path benches/Cargo.toml
	cargo fmt --check --manifest-path tests/official_clock/Cargo.toml
	cargo clippy --workspace --all-targets -- -D warnings
	cargo clippy --workspace --features midge/mutants --test sim --test council --test lock --test message \
		-- -D warnings
	RUSTDOCFLAGS="-D warnings" cargo doc --package midge --no-deps
	RUSTDOCFLAGS="-D warnings -A rustdoc::private-intra-doc-links" \
		cargo doc --package midge-agent --no-deps --document-private-items
	.ci/dependencies
	.ci/service

bench: ## measure agents, API, decoders and clock reader
	@.ci/setup base bench
	cargo bench --package midge-agent --bench processes
	cargo bench --package midge-agent --bench messages
	cargo bench --package midge-agent --bench embedded
	cargo bench --package midge-agent --bench busy
	PATH="$$PATH:$(PEERS)/usr/sbin" cargo bench --package midge-agent --bench requests
	CARGO_TARGET_DIR=$(TARGET_DIR)/benches benches/times.sh
	CARGO_TARGET_DIR=$(TARGET_DIR)/benches benches/instructions.sh
	cargo bench --manifest-path tests/official_clock/Cargo.toml --features midge-agent \
		--target-dir $(TARGET_DIR) --bench reading

##@ To install

static: ## one static binary
	@.ci/setup base musl
	.ci/cargo target $(MUSL) rustc --release --package midge-agent \
		--bin midge -- -Clink-arg=-Wl,-Map=$(STATIC).map
	@ls -l $(STATIC)

tiny: PROGRAM := $(TINY)
tiny: ## the smallest static binary, with unstable flags
	$(BUILD_TINY)

.PHONY: mini
mini: PROGRAM := $(MINI)
mini: ## midge-mini: a second program, for small appliances
	$(BUILD_TINY)

package: static manual ## a Debian package, an archive, and the files of a container image, in target/package
	@.ci/package $(STATIC) $(TARGET_DIR)/manual $(TARGET_DIR)/package

static-all: ## static binaries for five processors, joined to one cluster (PROCESSORS, PROFILE)
	@.ci/setup base processors
	.ci/processors $(PROCESSORS)

manual: ## man page and shell completions, in target/manual
	@.ci/setup base
	@# With `--workspace`, cargo finds what `make test` has built.
	@cargo build --quiet --workspace --example manual
	@$(TARGET_DIR)/debug/examples/manual $(TARGET_DIR)/manual

##@ More tests

sim: ## simulate over 10,000 runs, and large clusters (SIM_SEEDS, SIM_FIRST_SEED)
	@.ci/setup base
	.ci/sim
	cargo build --profile sim --example fleet
	set -e; for run in 'burst --nodes 2000' 'partition-tenth --nodes 2000' 'idle --nodes 1000' \
		'sawtooth --nodes 150' 'loss --nodes 100 --hours 24'; do \
		echo "fleet --scenario $$run"; $(TARGET_DIR)/sim/examples/fleet --scenario $$run; done

model: ## explore all states of three voters (MODEL_INCIDENTS)
	@.ci/setup base
	cargo test --profile sim --features mutants --test model -- --nocapture --test-threads=1

fuzz: ## fuzz the decoders and a whole node (FUZZ_SECONDS, FUZZ_RUNS)
	@.ci/setup base fuzz
	.ci/fuzz

miri: ## the core's unit tests under Miri, which takes long
	@.ci/setup base miri
	.ci/miri

test-32: ## the tests of the core and of the agent's clocks with 32-bit pointers
	@.ci/setup base i686
	.ci/cargo target i686-unknown-linux-musl test --package midge
	.ci/cargo target i686-unknown-linux-musl test --package midge-agent --lib -- monotonic:: os::

test-official: ## compare the clock arithmetic with the official ClockBound clients
	@.ci/setup base
	cargo test --manifest-path tests/official_clock/Cargo.toml \
		--target-dir $(TARGET_DIR)

all-forms: ## agent, midge-mini, Rust program and emulated microcontroller in one cluster (root)
	@.ci/setup base thumb board
	cargo build --package midge-agent --bins --example member
	cd examples/cortex-m && ../../.ci/cargo target $(THUMB) build --target-dir $(TARGET_DIR)
	.ci/all-forms $(TARGET_DIR)/debug/midge $(TARGET_DIR)/debug/midge-mini \
		$(TARGET_DIR)/debug/examples/member $(TARGET_DIR)/$(THUMB)/debug/midge-cortex-m

test-clockbound: ## read from the real ClockBound daemon while it restarts
	@.ci/setup base clockbound
	CLOCKBOUND=$(PEERS)/bin/clockbound CHRONYD=$(PEERS)/usr/sbin/chronyd \
		cargo test --package midge-agent --test clockbound real_daemon

test-api: ## compare answers of an agent with docs/openapi.json
	@.ci/setup base
	cargo build --package midge-agent
	.ci/openapi $(TARGET_DIR)/debug/midge

# The short form uses what `make test` has compiled: cargo finds that with `--workspace` and an example. But `lease`
# leaves each agent 1% of a processor, and unoptimised agents need more than that for the requests of their clients.
chaos: BUILD := $(if $(QUICK),$(if $(filter lease,$(ONLY)),sim,debug),sim)
chaos: tiny ## real agents under faults of network, disk and clock (root; QUICK=1, ONLY=NAME)
	@.ci/setup base chaos
	@# The soak changes the clocks of agents through the C library, so its agents are linked dynamically.
	cargo build --workspace --bin midge --bin chaos $(if $(filter sim,$(BUILD)),--profile sim,--example manual)
	MIDGE_BIN=$(TINY) SOAK_BIN=$(TARGET_DIR)/$(BUILD)/midge \
		$(TARGET_DIR)/$(BUILD)/chaos $(if $(QUICK),--quick) $(if $(ONLY),--only $(ONLY))

soak: ## 30 busy agents for 10 minutes, and a flood: no heap use, no growth (SOAK_SECONDS, FLOOD_DATAGRAMS)
	@.ci/setup base
	cargo bench --package midge-agent --bench soak
	FLOOD_DATAGRAMS=$${FLOOD_DATAGRAMS:-1000000} cargo test --package midge-agent --test process flood_on_a_sealed

soak-clock: ## the clock reader beside a hostile writer, 10 minutes (CLOCK_TORTURE_SECONDS)
	@.ci/setup base
	CLOCK_TORTURE_SECONDS=$${CLOCK_TORTURE_SECONDS:-600} \
		cargo test --release --package midge-agent --test clockbound

nightly: export FUZZ_RUNS := $(or $(FUZZ_RUNS),10000000)
nightly: sim model miri test-32 fuzz test-clockbound test-api size-embedded static-all ## all tests that take long: sim, model, miri, test-32, fuzz, test-clockbound, test-api, size-embedded, static-all

##@ Sizes and figures

size: tiny static mini clockless firmware ## check bytes, memory and stacks against their budgets (BASELINE=write)
	@# With the flags and the features of `static`, cargo finds the compiled core.
	.ci/cargo target $(MUSL) build --release --package midge-agent --package size-report \
		--bin size-report
	$(dir $(STATIC))size-report $(if $(filter write,$(BASELINE)),--write) \
		size-report/budget.toml size-report/baseline.toml $(TINY) \
		static=$(STATIC) tiny=$(TINY) mini=$(MINI) firmware=$(FIRMWARE) \
		clock=$(TINY),$(dir $(TINY))clockless

size-embedded: ## check how many bytes an agent adds to a Rust program
	@.ci/setup base
	.ci/embedded

firmware: ## a Cortex-M4 image with membership only, for make size
	@.ci/setup base thumb
	.ci/cargo target $(THUMB) build --release \
		--manifest-path size-report/firmware/Cargo.toml --target-dir $(TARGET_DIR)

clockless: tiny ## the smallest binary without the ClockBound reader, for make size
	@rm -rf $(CLOCKLESS) && mkdir -p $(CLOCKLESS)
	@# The files keep their times, so cargo finds the compiled core.
	@cp -Rp Cargo.toml Cargo.lock src platform size-report tests examples $(CLOCKLESS)
	@cp size-report/clockless.rs $(CLOCKLESS)/platform/src/clock/mod.rs
	@sed -i '1i #![allow(dead_code, missing_docs)]' $(CLOCKLESS)/platform/src/lib.rs
	@# With another version, cargo can tell the two packages apart.
	@sed -i 's/^version.workspace = true$$/version = "0.0.0"/' $(CLOCKLESS)/platform/Cargo.toml
	@sed -i 's/^\(name\|default-run\) = "midge"$$/\1 = "clockless"/' $(CLOCKLESS)/platform/Cargo.toml
	RUSTFLAGS="$(TINY_FLAGS)" .ci/cargo unstable rustc --profile tiny $(BUILD_STD) --target $(MUSL) \
		--manifest-path $(CLOCKLESS)/Cargo.toml --target-dir $(TARGET_DIR) --package midge-agent --bin clockless

bench-peers: tiny ## compare with serf and foca, and update docs/peers.md and the README (root; QUICK=1, SEALED=1)
	@.ci/setup base chaos peers
	cargo build --profile sim --package netlab --bin peers
	MIDGE_BIN=$(TINY) FOCA_BIN=$(PEERS)/bin/foca_insecure_udp_agent SERF_BIN=$(PEERS)/usr/bin/serf \
		$(TARGET_DIR)/sim/peers $(if $(QUICK),--quick) $(if $(SEALED),--sealed)

bench-etcd: tiny ## compare with etcd, and update docs/peers.md (root; QUICK=1)
	@.ci/setup base chaos etcd
	cargo build --profile sim --package netlab --bin leaders
	MIDGE_BIN=$(TINY) ETCD_BIN=$(PEERS)/usr/bin/etcd \
		$(TARGET_DIR)/sim/leaders $(if $(QUICK),--quick)

bench-locks: tiny ## compare locks with etcd, and update docs/peers.md and the README (root; QUICK=1)
	@.ci/setup base chaos etcd
	cargo build --profile sim --package netlab --bin locks
	MIDGE_BIN=$(TINY) ETCD_BIN=$(PEERS)/usr/bin/etcd \
		$(TARGET_DIR)/sim/locks $(if $(QUICK),--quick)

numbers: ## measure all figures of the documentation: a night (root; PARTS="size bench")
	@.ci/setup base tests bench tiny chaos peers etcd
	.ci/measure $(PARTS)

##@ Other

doc: ## the documentation of both crates, in target/doc
	@.ci/setup base
	cargo doc --package midge --no-deps
	cargo doc --package midge-agent --no-deps --document-private-items

page: ## compress the status page, after a change of page.html
	@# Without indentation and comments, the page is short enough for the agent to send it in one piece.
	sed -E 's/^ +//; /^\/\/ /d' platform/src/api/page.html | gzip -9nc > platform/src/api/page.html.gz

setup: ## install what most targets need
	@.ci/setup base tests clients lint musl thumb board aarch64 tiny fuzz

clean: ## remove what was built
	cargo clean

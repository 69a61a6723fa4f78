# Each target first installs what it needs (.ci/setup), which costs nothing when all is there.
# .ci/README.md has the targets that `make help` does not list, and their variables.

.DEFAULT_GOAL := help
SHELL := /bin/sh
# No target is a file: cargo knows what is up to date.
MAKEFLAGS += --always-make

TARGET_DIR := $(or $(CARGO_TARGET_DIR),$(CURDIR)/target)
MUSL := $(shell uname -m)-unknown-linux-musl
THUMB := thumbv7em-none-eabihf
PEERS := $(TARGET_DIR)/peers
ETCD_BIN ?= $(PEERS)/usr/bin/etcd
FIRMWARE := $(TARGET_DIR)/$(THUMB)/release/firmware

# Tests and benchmarks run the programs that are shipped.
export MIDGE_BIN := $(TARGET_DIR)/$(MUSL)/release/midge
export MIDGE_MINI_BIN := $(MIDGE_BIN)-mini

# With the same selection in each command, cargo compiles each crate once.
export ALL := --workspace --features midge/mutants
QUICK_FLAG := $(if $(QUICK),--quick)

help:
	@sed -n 's/^\([a-z-]*\):.*## /\1\t/p' Makefile | awk -F '\t' '{ printf "  make %-12s %s\n", $$1, $$2 }'

run: static ## watch three nodes on loopback, until Ctrl-C
	@sh examples/three-nodes.sh $(MIDGE_BIN)

static: ## the binary, and its symbol file
	@.ci/setup base musl
	@.ci/static midge

mini: ## midge-mini, for small appliances
	@.ci/setup base musl
	@.ci/static midge-mini

package: static manual ## a Debian package, an archive and the files of an image, in target/package
	@.ci/package $(MIDGE_BIN) $(TARGET_DIR)/manual $(TARGET_DIR)/package

test: ## all quick tests: units, the simulator, real processes
	@.ci/setup base musl tests clients
	@.ci/test

lint: ## formatting, clippy, shellcheck, ruff, mypy, documentation and dependencies
	@.ci/setup base lint
	cargo fmt --all --check
	for crate in size-report/firmware examples/cortex-m fuzz benches tests/official_clock tests/etcd_locks; do \
		cargo fmt --check --manifest-path $$crate/Cargo.toml || exit; done
	cargo clippy $(ALL) --all-targets --test sim --test model -- -D warnings
	RUSTDOCFLAGS="-D warnings" cargo doc $(ALL) --exclude midge-agent --no-deps --lib
	RUSTDOCFLAGS="-D warnings -A rustdoc::private-intra-doc-links" cargo doc --package midge-agent --no-deps --lib
	shellcheck .ci/run .ci/test .ci/static .ci/crash .ci/numbers .ci/monitoring .ci/hosts deploy/midge-claim-gcs \
		deploy/midge-claim-s3 deploy/midge-claim-configmap
	$(PEERS)/lint/bin/ruff format --no-cache --check examples/*.py examples/clients/*.py tests/hosts tests/python
	$(PEERS)/lint/bin/ruff check --no-cache examples/*.py examples/clients/*.py tests/hosts tests/python
	$(PEERS)/lint/bin/mypy --strict --python-version 3.10 --cache-dir $(TARGET_DIR)/mypy examples/*.py examples/clients/*.py
	.ci/dependencies
	.ci/service
	.ci/numbers check

size: static mini firmware ## bytes, memory and stacks, against their budgets
	cargo run --quiet --release --package size-report -- size-report/budget.toml $(MIDGE_BIN) $(MIDGE_MINI_BIN) $(FIRMWARE)

fuzz: ## fuzz the decoders and a whole node (FUZZ_SECONDS)
	@.ci/setup base fuzz
	.ci/fuzz

nightly: export FUZZ_RUNS := $(or $(FUZZ_RUNS),10000000)
nightly: ## all that takes long: long runs, imitated clouds, other processors (root)
	$(MAKE) --keep-going sim model fuzz coverage miri chaos soak soak-clock test-clockbound test-official test-api \
		test-install test-clouds test-32 static-all all-forms size-embedded

numbers: ## measure the figures of docs/numbers.md, which takes an hour (root)
	{ $(MAKE) test size bench-peers bench-etcd bench-locks && cargo bench --package midge-agent --bench busy && \
		.ci/hosts $(MIDGE_BIN) && \
		$(MAKE) chaos ONLY=shrink && $(MAKE) chaos ONLY=takeover && $(MAKE) chaos ONLY=slow_disks; } >$(TARGET_DIR)/numbers.log 2>&1
	.ci/numbers write $(TARGET_DIR)/numbers.log

bench-peers: static ## compare with serf and foca (root)
	@.ci/setup chaos peers
	cargo build --profile sim --package netlab --bin peers
	FOCA_BIN=$(PEERS)/bin/foca_insecure_udp_agent SERF_BIN=$(PEERS)/usr/bin/serf $(TARGET_DIR)/sim/peers $(QUICK_FLAG)

bench-etcd: static ## compare leaders with etcd (root)
	@.ci/setup chaos etcd
	cargo build --profile sim --package netlab --bin leaders
	ETCD_BIN=$(ETCD_BIN) $(TARGET_DIR)/sim/leaders $(QUICK_FLAG)

bench-locks: static ## compare locks with etcd (root)
	@.ci/setup chaos etcd grpc
	cargo build --release --manifest-path tests/etcd_locks/Cargo.toml --target-dir $(TARGET_DIR)
	ETCD_BIN=$(ETCD_BIN) $(TARGET_DIR)/release/etcd-locks $(QUICK_FLAG)

bench-doors: static ## time each feature by command line, HTTP and Rust
	cargo bench --package midge-agent --bench doors

doc: ## the documentation of both crates, in target/doc
	@.ci/setup base
	cargo doc --package midge --package midge-agent --no-deps --lib

clean: ## remove what was built
	cargo clean

# Parts of the above

setup:
	@.ci/setup base musl tests clients lint thumb fuzz

manual:
	@.ci/setup base
	@cargo run --quiet --package midge-agent --example manual -- $(TARGET_DIR)/manual

firmware:
	@.ci/setup base thumb
	.ci/cargo target $(THUMB) build --release --manifest-path size-report/firmware/Cargo.toml --target-dir $(TARGET_DIR)

no-std:
	@.ci/setup base thumb
	cd examples/cortex-m && ../../.ci/cargo target $(THUMB) build --release --target-dir $(TARGET_DIR)

# Without indentation and comments, the page is short enough for the agent to send it in one piece.
page:
	sed -E 's/^ +//; /^\/\/ /d' platform/src/api/page.html | gzip -9nc > platform/src/api/page.html.gz

# Parts of `nightly`

sim:
	@.ci/setup base
	SIM_SEEDS=$${SIM_SEEDS:-320} cargo test --profile sim --features mutants --test sim -- --nocapture --test-threads 1
	set -e; for run in 'burst --nodes 2000' 'partition-tenth --nodes 2000' 'idle --nodes 1000' \
		'sawtooth --nodes 150' 'loss --nodes 100 --hours 24'; do \
		cargo run --quiet --profile sim --example fleet -- --scenario $$run; done

model:
	@.ci/setup base
	cargo test --profile sim --features mutants --test model -- --nocapture --test-threads=1

coverage:
	@.ci/setup base coverage
	.ci/coverage

miri:
	@.ci/setup base miri
	.ci/miri

# The soak changes the clocks of agents through the C library, so its agents are linked dynamically.
chaos: static
	@.ci/setup chaos
	cargo build --workspace --profile sim --bin midge --bin chaos
	SOAK_BIN=$(TARGET_DIR)/sim/midge $(TARGET_DIR)/sim/chaos $(QUICK_FLAG) $(if $(ONLY),--only $(ONLY))

soak: static
	cargo bench --package midge-agent --bench soak
	FLOOD_DATAGRAMS=$${FLOOD_DATAGRAMS:-1000000} cargo test $(ALL) --test process flood

soak-clock:
	@.ci/setup base
	CLOCK_TORTURE_SECONDS=$${CLOCK_TORTURE_SECONDS:-600} cargo test --release --package midge-agent --test clockbound

test-clockbound: static
	@.ci/setup clockbound
	CLOCKBOUND=$(PEERS)/bin/clockbound CHRONYD=$(PEERS)/usr/sbin/chronyd cargo test $(ALL) --test clockbound real_daemon

test-official:
	@.ci/setup base
	cargo test --manifest-path tests/official_clock/Cargo.toml --target-dir $(TARGET_DIR)

test-api: static
	.ci/openapi $(MIDGE_BIN)

test-install:
	@.ci/setup base
	.ci/install

test-clouds: static manual
	.ci/claims
	.ci/deploy $(MIDGE_BIN) ec2 gcp

test-32:
	@.ci/setup base i686
	.ci/cargo target i686-unknown-linux-musl test --package midge
	.ci/cargo target i686-unknown-linux-musl test --package midge-agent --lib -- sys::

static-all:
	@.ci/setup base processors
	.ci/processors $(PROCESSORS)

all-forms: static mini no-std
	@.ci/setup board
	cargo build $(ALL) --example member
	.ci/all-forms $(MIDGE_BIN) $(MIDGE_MINI_BIN) $(TARGET_DIR)/debug/examples/member \
		$(TARGET_DIR)/$(THUMB)/release/midge-cortex-m

size-embedded:
	@.ci/setup base
	.ci/embedded

# Times of single parts, which no page repeats

bench: static
	@.ci/setup bench
	PATH="$$PATH:$(PEERS)/usr/sbin" cargo bench --package midge-agent --bench '*'
	CARGO_TARGET_DIR=$(TARGET_DIR)/benches benches/times.sh
	CARGO_TARGET_DIR=$(TARGET_DIR)/benches benches/instructions.sh
	cargo bench --manifest-path tests/official_clock/Cargo.toml --features midge-agent --target-dir $(TARGET_DIR) \
		--bench reading

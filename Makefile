# Every target works in a fresh clone and is safe to repeat.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

TOPOLOGY ?= topologies/triangle.yaml
FUZZ ?= long
VENV := .venv
BIN := $(VENV)/bin
# Tests without a lab get one more worker than there are cores, because many of them wait for restic or sshd.
EVERY_CORE := -n $(shell expr $$(nproc) + 1) --dist worksteal
TWO_LABS := -n 2 --dist loadgroup --no-loadscope-reorder  # tests/lab/conftest.py sets the order
NO_LAB := -m "not lab and not vagrantfile"
CAN_INSTALL := { [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; }
HAS_LAB = $(BIN)/python -m meshctl.lab.kernel_features $@
# The name contains a hash, so the environment is rebuilt when the directory or one of these files changes.
READY := $(VENV)/.ready-$(shell { echo $(CURDIR); cat .python-version requirements.lock pyproject.toml; } | sha256sum | cut -c1-16)

# The Debian packages that the lab needs, and those that only checks and tests need.
PACKAGES := python3-venv ca-certificates mmdebstrap systemd-container iproute2 nftables apt-utils busybox-static \
	debian-archive-keyring openssh-client iputils-ping procps util-linux mount
TEST_PACKAGES := shellcheck graphviz groff-base pipx qemu-utils zstd lzop busybox-static cpio mtools xorriso e2fsprogs \
	git rclone restic fuse3 python3-pyfuse3 chromium libnss3-tools

.PHONY: help setup packages images demo test test-all test-results test-long test-life test-faults fuzz test-unit test-lab test-matrix lint typecheck format docs bench bench-backup bench-host-loss bench-drain bench-failover bench-soak lock clean \
	site long-packages mutation-packages emulation-packages lab-packages test-packages test-vagrantfile vagrant-packages vagrant-box test-vagrant test-ordinary test-installer test-bmc test-kernel test-stock test-mutation

help: ## Show this list
	@sed -nE 's/^([a-z-]+):[^#]*## (.*)/  make \1\t\2/p' $(MAKEFILE_LIST) | expand -t 25

setup: packages $(READY) ## Install the lab's Debian packages (root) and create the virtual environment

packages:
	@missing=$$(for p in $(PACKAGES); do \
	    dpkg-query -W -f='$${db:Status-Status}' $$p 2>/dev/null | grep -qx installed || echo $$p; done); \
	if [ -n "$$missing" ]; then \
	    if [ "$$(id -u)" != 0 ]; then \
	        echo "Packages are missing: run \`sudo apt-get install" $$missing"\`, or run this target as root." >&2; exit 1; fi; \
	    echo "Installing" $$missing; \
	    export DEBIAN_FRONTEND=noninteractive; \
	    apt-get -qq update && apt-get -qq -y install --no-install-recommends $$missing; \
	fi

# Only root on Debian gets these. Elsewhere, a test that lacks a program is skipped, and `lab up` names what it lacks.
test-packages:
	@! $(CAN_INSTALL) || $(MAKE) packages PACKAGES="$(TEST_PACKAGES)"

lab-packages:
	@! $(CAN_INSTALL) || $(MAKE) packages

# The version in .python-version comes first. Any Python from 3.11 on works, because meshctl also runs on the hosts' own.
# As root, the package that has `venv` is installed when it is missing.
$(READY):
	@python=$$(for p in python$$(cat .python-version) python3 /usr/bin/python3; do \
	    $$p -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null && echo $$p && break; done) || true; \
	if [ -z "$$python" ]; then \
	    echo "meshctl needs Python 3.11 or later; found $$(python3 --version 2>/dev/null || echo none)." \
	        "Debian 12, Ubuntu 24.04 and later have it (apt-get install python3-venv)." >&2; exit 1; fi; \
	if ! $$python -c 'import ensurepip, venv' 2>/dev/null; then \
	    name=$$($$python -c 'import sys; print("python%d.%d-venv" % sys.version_info[:2])'); \
	    if [ "$$(id -u)" != 0 ]; then echo "$$python has no venv: sudo apt-get install $$name" >&2; exit 1; fi; \
	    apt-get -qq update && DEBIAN_FRONTEND=noninteractive apt-get -qq -y install --no-install-recommends $$name; fi; \
	[ "$$($(BIN)/python --version 2>/dev/null)" = "$$($$python --version)" ] || $$python -m venv --clear $(VENV)
	@echo "Installing dependencies into $(VENV)"
	@$(BIN)/python -m pip --disable-pip-version-check install -q --require-hashes -r requirements.lock
	@$(BIN)/python -m pip --disable-pip-version-check install -q --no-deps --no-build-isolation -e .
	@$(BIN)/python -m compileall -q meshctl roles  # also where PYTHONDONTWRITEBYTECODE is set: 0.7 s of every run
	@rm -f $(VENV)/.ready-* && touch $@

demo: lab-packages $(READY) ## Boot three hosts, build a cluster on them, and leave it running (root)
	@$(HAS_LAB)
	@$(BIN)/meshctl lab up $(TOPOLOGY)
	@$(BIN)/meshctl --lab bootstrap $(TOPOLOGY) --yes
	@echo "$$LOOK_AROUND"

define LOOK_AROUND

The cluster is running. Look around:
  $(BIN)/meshctl lab ssh $(TOPOLOGY) node1                     a shell on node1
  $(BIN)/meshctl lab ssh $(TOPOLOGY) node1 incus cluster list  its Incus members
  $(BIN)/meshctl lab ssh $(TOPOLOGY) node2 ceph -s             Ceph's health
  $(BIN)/meshctl lab ssh $(TOPOLOGY) node3 vtysh -c "'show ip ospf neighbor'"
Unplug a cable, see what the checks report, and plug it in again:
  $(BIN)/meshctl lab cut $(TOPOLOGY) node1 node2
  $(BIN)/meshctl --lab verify $(TOPOLOGY)
  $(BIN)/meshctl lab heal $(TOPOLOGY) node1 node2
Bootstrap again (nothing changes), and take it all down when you are done:
  $(BIN)/meshctl --lab bootstrap $(TOPOLOGY) --yes
  $(BIN)/meshctl lab down $(TOPOLOGY)
Start a virtual machine (its CPU is emulated), watch it boot, and move it while it runs:
  $(BIN)/meshctl lab ssh $(TOPOLOGY) node1                     then, in that shell:
    incus image import /srv/guest.tar.gz --alias guest
    incus launch guest vm1 --vm -c security.secureboot=false --target node1
    incus console vm1                                          leave with Ctrl-a q
    incus move vm1 --target node2
endef
export LOOK_AROUND

images: lab-packages $(READY) ## Build the missing images of the lab's hosts (root)
	@$(BIN)/python -c 'import asyncio; from meshctl.lab.image import build, guest; asyncio.run(guest.ensure(print)); \
	    [asyncio.run(build.ensure(name, print, release)) for name, release in \
	        (("full", "trixie-backports"), ("full", "trixie"), ("bare", "trixie"), ("pc", "trixie"), ("full", "bookworm"))]'

test: lab-packages test-packages $(READY) ## Run the linters and the unit tests, and as root the short lab tests and a short life
	@if reason=$$($(HAS_LAB) 2>&1); then \
	    $(MAKE) -j -Otarget lint typecheck site images test-unit; \
	    $(BIN)/pytest $(TWO_LABS) -m "lab and not long" --durations=20 tests/lab tests/life; \
	elif [ -n "$${CI-}" ]; then echo "$$reason" >&2; exit 1; \
	else \
	    $(MAKE) -j -Otarget lint typecheck site test-unit; \
	    printf '\n%s\n' "LEFT OUT: all tests with real daemons, and the short life. The other checks have passed." "$$reason"; \
	fi

# ONLY has names and options for the runner. The argument of RUN is the selection if ONLY has no names.
ONLY ?= $(LONG)
RUN = set -f; $(BIN)/python -m tests.runner $(if $(HOURS),--hours=$(HOURS)) \
	$(or $(filter-out --%,$(ONLY)),$(1)) $(filter --%,$(ONLY))

test-all: long-packages emulation-packages mutation-packages vagrant-box ## Run or resume all tests, for 14 hours; HOURS=8, ONLY="crashes lab/backup" (root)
	$(if $(ONLY),,$(MAKE) -j -Otarget lint typecheck site images test-unit)
	$(call RUN)

test-results: $(READY) ## Print all tests on real daemons with their durations and results; ONLY=--not-run
	@$(call RUN) $(if $(filter --not-run,$(ONLY)),,--list)

# These targets are selections of test-all, and install only the packages that they need.
test-long: long-packages ## Run or resume the tests on container hosts, for ten hours (root)
	$(call RUN,containers)

test-life: long-packages ## Take clusters through random events, for some hours; ONLY=seeded/witness (root)
	$(call RUN,life/seeded)

test-faults: long-packages ## Run or resume the table of faults; ONLY=faults/disks (root)
	$(call RUN,faults)

test-matrix: setup ## Run or resume the kill matrix; ONLY=matrix/node1 (root)
	$(call RUN,matrix)

test-kernel: long-packages ## Run or resume the tests with hosts on Debian's kernel (root)
	$(call RUN,kernel)

test-stock: emulation-packages ## Run or resume the tests on an emulated PC with Debian's stock packages (root)
	$(call RUN,stock)

test-installer: emulation-packages ## Install and bootstrap an emulated machine (root)
	$(call RUN,installer/installation)

test-ordinary: emulation-packages ## Run `make demo` on Debian's kernels, emulated (root)
	$(call RUN,ordinary)

test-bmc: $(READY) ## Test `power` and `doctor` against the Redfish emulator of sushy-tools
	$(call RUN,installer/bmc)

long-packages: setup
	@$(MAKE) packages PACKAGES="$(TEST_PACKAGES) gcc libc6-dev age strace"

# The second line is for a mirror without the installer's components, which the test then builds.
emulation-packages: setup
	@$(MAKE) packages PACKAGES="e2fsprogs fdisk git mtools openvswitch-switch ovmf qemu-system-x86 qemu-utils xorriso \
	    build-essential debhelper dh-di kmod libdebconfclient0-dev libdebian-installer4-dev libparted-dev pkg-config"

test-unit: $(READY) test-packages ## Run the tests that need no lab
	$(BIN)/pytest $(EVERY_CORE) $(NO_LAB) --durations=10

fuzz: $(READY) ## Fuzz 40 times as long as test-unit, with new inputs; FUZZ=night: 400 times
	MESHCTL_FUZZ=$(FUZZ) $(BIN)/pytest tests/fuzz

mutation-packages: $(READY)
	@$(BIN)/python -m pip --disable-pip-version-check install -q -r tests/mutation/requirements.txt

test-mutation: mutation-packages ## Run mutmut on the code that deletes, skips or kills; MUTATION="retention keys"
	$(BIN)/pytest -s $(or $(MUTATION:%="tests/mutation/test_mutants.py::test_group[%]"),tests/mutation/test_mutants.py)

test-lab: setup test-packages ## Run only the short lab tests (root)
	$(BIN)/pytest $(TWO_LABS) -m "lab and not long" tests/lab

# Apart from `setup`: half a gigabyte that nothing else here needs.
VAGRANT_PACKAGES := vagrant vagrant-libvirt libvirt-daemon-system libvirt-clients qemu-system-x86 qemu-utils dnsmasq-base iptables \
	libfaketime
vagrant-packages: ## Install the Debian packages that vagrant/ needs (root)
	@$(MAKE) packages PACKAGES="$(VAGRANT_PACKAGES)"

vagrant-box: setup vagrant-packages ## Build the Vagrant box from Debian packages for all users; BOX=--again (root)
	vagrant/build-box $(BOX)

test-vagrantfile: $(READY) vagrant-packages ## Install Ruby and Vagrant, and test the Vagrantfile without booting machines (root)
	$(BIN)/pytest -m vagrantfile tests/unit/vagrant

test-vagrant: vagrant-box ## Run or resume the tests in Vagrant's machines; ONLY=ordinary_user (root)
	$(call RUN,vagrant)

lint: $(READY) test-packages ## Check Python with ruff, and shell scripts with ShellCheck
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	@if [ -z "$${CI-}" ] && ! command -v shellcheck >/dev/null; then echo "Skipped: ShellCheck is not installed."; else \
	    find meshctl roles tests docs vagrant -name '*.sh' | grep -vxFf .ci/unchecked-scripts | xargs shellcheck .ci/run; fi

format: $(READY) ## Apply ruff's automatic fixes and formatting
	$(BIN)/ruff check --fix .
	$(BIN)/ruff format .

typecheck: $(READY) ## Check the types of the source with mypy
	$(BIN)/mypy

docs: $(READY) ## Regenerate the reference pages, the schema, the pictures, the man page and the completions
	@$(BIN)/python -c 'import meshctl.topology.reference as r; \
	    open("docs/reference/topology.md", "w").write(r.markdown()); open("docs/reference/lint.md", "w").write(r.lint_page()); \
	    open("docs/reference/ports.md", "w").write(r.ports_page())'
	@$(BIN)/python -c 'import meshctl.condition.reference as r; open("docs/reference/issues.md", "w").write(r.issues_page())'
	@$(BIN)/python -c 'import pathlib, meshctl.topology as t, meshctl.roles.monitoring.reference as r; \
	    open("docs/reference/alerts.md", "w").write(r.alerts_page(t.load(pathlib.Path("topologies/triangle.yaml"))))'
	@$(BIN)/meshctl schema > topologies/topology.schema.json
	@$(BIN)/meshctl graph topologies/triangle.yaml --view cabling --out docs/images/triangle.svg
	@$(BIN)/meshctl graph topologies/triangle.yaml --view layers --out docs/images/layers.svg
	@$(BIN)/meshctl graph topologies/three-pcs.yaml --view cabling --out docs/images/tutorial.svg
	@$(BIN)/meshctl man > meshctl/share/man/man1/meshctl.1
	@$(BIN)/meshctl completion bash > meshctl/share/bash-completion/completions/meshctl
	@$(BIN)/meshctl completion zsh > meshctl/share/zsh/site-functions/_meshctl
	@$(BIN)/meshctl completion fish > meshctl/share/fish/vendor_completions.d/meshctl.fish

site: $(READY) ## Build the manual as a web site in build/site; any warning is an error
	NO_MKDOCS_2_WARNING=1 $(BIN)/mkdocs build --strict --config-file docs/site/mkdocs.yml

# Each benchmark is a list of modules in tests/bench. Any other value of BENCH is an argument of the default one.
BENCH_failover := failover
BENCH_host-loss := twenty_guests host_loss local_reads
BENCH_drain := drain
BENCH_outages := outages
BENCH_daily := daily
BENCH_guests := guests
BENCH_migration := migration
BENCH_page := page
BENCH_backup := fifty_guests
BENCH_soak := soak
bench: setup test-packages ## Run a benchmark; BENCH=idle, installed, bare, failover, host-loss, outages, drain, daily, guests, migration, page, backup or soak (root)
	for module in $(or $(BENCH_$(BENCH)),"bench $(BENCH)"); do $(BIN)/python -m tests.bench.$$module; done

bench-failover bench-host-loss bench-drain bench-backup bench-soak:
	@$(MAKE) bench BENCH=$(@:bench-%=%)

# The lock file has the newest version of each library for every Python from 3.11 on. It keeps no index's address.
lock: $(READY) ## Lock the newest versions with their hashes into requirements.lock
	@mkdir -p build && $(BIN)/python -m venv build/lock
	@build/lock/bin/pip --disable-pip-version-check install -q uv
	@build/lock/bin/uv pip compile -q --universal --python-version 3.11 --upgrade --generate-hashes --no-header --no-annotate \
	    --group dev -o requirements.lock pyproject.toml
	@sed -i '1i # Generated by `make lock` from pyproject.toml; every version and hash is exact.' requirements.lock
	@! grep -nE '[a-z]+://|^-' requirements.lock

clean: ## Remove the virtual environment and build files; labs and their images stay
	rm -rf $(VENV) build dist out .mypy_cache .ruff_cache .pytest_cache .hypothesis
	find meshctl roles tests -name __pycache__ -prune -exec rm -rf {} +

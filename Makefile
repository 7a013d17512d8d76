# `make` alone prints what there is. docs/maintainers/testing.md says which job is for what.
.DEFAULT_GOAL := help
SHELL := bash
GO ?= go
export GO

# Only these need more than Go: lint and fmt (golangci-lint), race (a C compiler), compat (python3), browser (Chromium).
GOLANGCI_LINT ?= golangci-lint
export GOLANGCI_LINT
FUZZTIME ?= 10s

.PHONY: help build test test-all test-rest test-slow race browser webapp release-check compat shake soak mutants fuzz bench cover lint fmt vuln docs dist deb clean

help: ## print this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-15s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## build bin/ringcore
	CGO_ENABLED=0 $(GO) build -trimpath -o bin/ringcore ./cmd/ringcore

# Simulations and in-process clusters keep their files in memory if 2 GB are free there; TMPFS= uses the disk.
TMPFS ?= $(shell df -Pk /dev/shm 2>/dev/null | awk 'NR == 2 && $$4 > 2000000 { print "/dev/shm" }')
test test-all test-rest test-slow race browser shake cover: export RINGCORE_TEST_TMPFS = $(TMPFS)

# These jobs check what is known, so their seed is fixed. The examples use ringcoretest as users do, which by itself
# draws a fresh seed and has no limit of virtual time.
test test-all test-rest test-slow race cover: export RINGCORE_SIM_SEED = $(or $(SEED),1)
test test-all test-rest test-slow race cover: export RAPID_SEED = $(or $(SEED),1)
test test-all test-rest test-slow race cover shake: export RINGCORE_SIM_LIMIT = 10m

# One more package runs at a time than there are cores, since some wait. The slowest start first. Lint runs go vet.
# TESTFLAGS=-json, for example, adds flags to go test.
testflags = -count=1 -vet=off -p $$(($$(getconf _NPROCESSORS_ONLN) + 1)) $(TESTFLAGS)
slowest = ./cli/e2e/ ./cli/internal/stories/ ./tests/% ./workflow/ ./vnodes/storage/ ./vnodes/kv/ ./vnodes/vnodetest/ ./vnodes/host/%

# The directories of this module's packages that have tests. They are listed once, when a job first needs them.
directory-if-tested = {{if or .TestGoFiles .XTestGoFiles .Error}}.{{slice .ImportPath (len .Module.Path)}}/{{end}}
test-packages = $(eval test-packages := $(sort $(shell $(GO) list -e -find -f '$(directory-if-tested)' ./...)))$(test-packages)
slowest-first = $(filter $(slowest),$(test-packages)) $(filter-out $(slowest),$(test-packages))

# The packages of the short suite. It leaves out the maintainers' tools, and the packages that run nothing under -short.
long-packages = ./cli/e2e/ ./tests/deployment/ ./tests/proxied/ ./tests/redisclients/ ./tools/% $(dir $(shell grep -rl --include='*_test.go' 'testenv.RunSimulations' .))
short-packages = $(filter-out $(long-packages),$(test-packages))

# These set no compiler flag, so they use what go install has compiled. The compiler and the linker are faster with more
# heap. The tests keep the default.
default-heap = -exec "sh -c 'unset GOGC; exec \"\$$@\"' sh"
gotest = GOGC=400 $(GO) test -ldflags=-s $(default-heap) $(testflags)

# $(call run-tests,FLAGS,PACKAGES) keeps the test programs in bin/tests, so that only changed ones are linked again.
# Go names each program after its directory, so of those with the same name only the first is kept.
same-name = $(shell printf '%s\n' $(test-packages) | awk -F / 'seen[$$(NF - 1)]++')
define run-tests
status=0; \
$(gotest) $1 -o bin/tests/ $(filter-out $(same-name),$2) || status=1; \
$(if $(filter $(same-name),$2),$(gotest) $1 $(filter $(same-name),$2) || status=1;) \
exit $$status
endef

test: ## run the short suite: unit tests, examples, and five stories on three nodes; needs only Go
	@$(call run-tests,-short,$(short-packages))
	@echo "That was the short suite. make test-all adds the longer tests and all stories; make help lists the other jobs."

test-all: ## run the short suite, the longer tests and all stories, with fixed seeds; needs only Go; PACKAGES=
	@$(call run-tests,-timeout 20m,$(or $(PACKAGES),$(slowest-first)))

# What test-all adds to test, for .ci/run. SKIPPED has the names of the tests that make test has skipped, joined by |.
test-rest:
	@status=0; \
	($(call run-tests,-timeout 20m,$(filter $(long-packages),$(slowest-first)))) || status=1; \
	($(call run-tests,-timeout 20m -run '^($(SKIPPED))$$',$(filter-out $(long-packages),$(slowest-first)))) || status=1; \
	exit $$status

# The tests whose first line is testenv.Slow(t), and their packages.
slow-files = $(shell grep -rl --include='*_test.go' 'testenv.Slow(t)' .)
slow-tests = $(shell grep -h -B1 'testenv.Slow(t)' $(slow-files) | grep -o 'Test[A-Za-z0-9_]*' | paste -sd '|' -)

test-slow: export RINGCORE_TEST_JOB = slow
test-slow: ## run the tests of real processes, the tutorials, long stories, and the short forms of the soaks
	@$(call run-tests,-timeout 10m -run '^($(slow-tests))$$',$(sort $(dir $(slow-files))))

race: ## run the short tests of concurrent code, and a story for each feature, under the race detector; STORIES=all LONG=1
	@GOGC=400 tools/jobs/race.sh $(default-heap) $(testflags)

release-check: ## run what .ci/run leaves for a release: cross-builds, the newest dependencies, all older releases, the longer tests under the race detector
	@tools/jobs/release.sh

browser: ## test the web console and the chat with headless Chromium and axe-core; SHOTS=1 saves every page in dist/screenshots
	SHOTS=$(SHOTS) tools/jobs/browser.sh

webapp: ## test examples/webapp, a module of its own, with PostgreSQL and Chromium
	$(GO) -C examples/webapp test -vet=off -ldflags=-s -count=1 $(TESTFLAGS) .

compat: ## check that programs and data of the releases work with this commit; NAME=… (alone, it lists the names)
	@tools/jobs/compat.sh $(NAME)

shake: ## run each test many times on a busy machine, and list failures by rate; ROUNDS=40 SEED= CPU= JOBS= PACKAGES= ONLY= SHORT=1 SLOW=1
	@RINGCORE_TEST_JOB=$(if $(SLOW),slow) $(GO) run ./tools/shake $(if $(SHORT),-short) $(if $(ROUNDS),-rounds $(ROUNDS)) $(if $(SEED),-seed $(SEED)) \
		$(if $(CPU),-cpu $(CPU)) $(if $(JOBS),-jobs $(JOBS)) $(if $(ONLY),-run '$(value ONLY)') $(or $(PACKAGES),$(if $(SHORT),$(short-packages),./...))

soak: ## search for faults, with fresh seeds and for long; NAME=… (alone, it lists the names)
	@tools/jobs/soak.sh $(NAME)

mutants: ## put known faults into the product, and check that a random run or the matrix finds each; ONLY=<patch> ROUNDS=100 SEED= JOBS= QUICK=1
	@tools/mutants/run.sh $(ONLY)

fuzz: ## run each fuzz test; FUZZTIME=10s
	@set -e; for pkg in $$($(GO) list ./...); do \
		for name in $$($(GO) test -list '^Fuzz' $$pkg | grep '^Fuzz' || true); do \
			echo "$$pkg $$name"; \
			$(GO) test -run '^$$' -fuzz "^$$name\$$" -fuzztime $(FUZZTIME) $$pkg; \
		done; \
	done

bench: ## measure; NAME=… (alone, it lists the names)
	@tools/jobs/bench.sh $(NAME)

cover: ## write test coverage by function to dist/cover.txt
	@mkdir -p dist
	RINGCORE_TEST_JOB=slow $(GO) test -timeout 30m -coverpkg=./... -coverprofile=dist/cover.out ./...
	$(GO) tool cover -func=dist/cover.out >dist/cover.txt
	@tail -1 dist/cover.txt

lint: ## run golangci-lint on all modules, check imports and exported names, and that an external module builds and the mutants apply
	tools/mutants/run.sh --check
	tools/floors/floors.sh
	$(GO) run ./tools/machinery
	tools/outside/build.sh
	tools/jobs/lint.sh

fmt: ## format the code
	tools/jobs/lint.sh fmt

vuln: ## look for known vulnerabilities; needs to reach vuln.go.dev, or VULNDB=<url>
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 $(if $(VULNDB),-db $(VULNDB)) ./...

docs: ## regenerate docs/reference/cli.md, docs/reference/http.md and admin/openapi.json; write manual pages to dist/man
	$(GO) run ./cmd/ringcore docs markdown docs/reference
	$(GO) run ./cmd/ringcore docs man dist/man
	RINGCORE_TEST_UPDATE=1 $(GO) test -count=1 -run '^TestOpenAPIIsCurrent$$' ./admin/ >/dev/stderr

dist: ## build reproducible archives and SHA256SUMS in dist/; PLATFORMS=linux/amd64
	PLATFORMS="$(PLATFORMS)" deploy/dist.sh

deb: ## build the Debian package in dist/; ARCH=amd64
	deploy/deb.sh $(ARCH)

clean: ## remove bin/ and dist/
	rm -rf bin dist

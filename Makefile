# `make` alone prints what there is.
.DEFAULT_GOAL := help
SHELL := bash
GO ?= go

# Only these need more than Go: lint (golangci-lint), race (a C compiler).
GOLANGCI_LINT ?= golangci-lint
FUZZTIME ?= 10s

.PHONY: help build test race lint vuln floors outside upgrade bench bench-exact bench-tls bench-storage bench-start bench-big bench-list bench-backup bench-archive bench-transfers bench-overload bench-peers bench-fastpaths bench-resp bench-services bench-guard bench-growth anti-entropy mutants soak-changes soak-resize soak-crash soak-sim soak-s3 soak-sites soak-site-steps soak-faults soak-feed soak-lots soak-month soak-slow soak-scripts soak-memory soak-outages soak-stalls soak-nodes soak-zones soak-transfers soak-model claim-table flips browser screenshots newcomer demo docs man dist deb fmt vet cover fuzz clean

help: ## print this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

build: ## build bin/ringcore
	CGO_ENABLED=0 $(GO) build -trimpath -o bin/ringcore ./cmd/ringcore

# Three packages run at a time: tests of real processes mostly wait, and simulations fill two cores beside them.
# The slowest start first. Lint runs go vet. TESTFLAGS=-json, for example, adds flags to go test.
testflags = -vet=off -p 3 $(TESTFLAGS)
slowest = ./cmd/ringcore ./internal/stories/... ./internal/node ./vnodes/host/...

# Packages that are sequential, or only use what others test under the race detector.
sequential = examples/.*|metadata/ring|dataplane/wire|vnodes/(consensus|vnodetest|kv/(codec|internal/(engine|lua|script)))|admin/(console|problem|request)|client/history|internal/(certs|document|view)
concurrent = $(shell $(GO) list ./... | grep -vE '/ringcore/($(sequential))$$')

# Simulations and in-process clusters keep their files in memory if 2 GB are free there; TMPFS= uses the disk.
TMPFS ?= $(shell df -Pk /dev/shm 2>/dev/null | awk 'NR == 2 && $$4 > 2000000 { print "/dev/shm" }')
test race browser: export RINGCORE_TEST_TMPFS = $(TMPFS)

test: ## run all tests; needs only Go
	CGO_ENABLED=0 $(GO) test -timeout 15m $(testflags) $(slowest) ./...

# Without debug information, compiling takes a quarter less time.
race: ## run the tests of concurrent code under the race detector; LONG=1 runs all
	RINGCORE_TEST_LONG=$(LONG) GORACE=atexit_sleep_ms=0 CGO_ENABLED=1 $(GO) test -race -gcflags=all=-dwarf=false -timeout $(if $(LONG),60m,20m) $(testflags) $(slowest) $(if $(LONG),./...,$(concurrent))

lint: ## run golangci-lint, and check that the patches of make mutants still apply
	testdata/mutants/run.sh --check
	$(GOLANGCI_LINT) run ./...

vuln: ## look for known vulnerabilities; needs to reach vuln.go.dev, or VULNDB=<url>
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 $(if $(VULNDB),-db $(VULNDB)) ./...

floors: ## check the import rules, and that an external module builds
	testdata/floors/floors.sh
	testdata/outside/build.sh

outside: ## build and run an external module that requires this one
	testdata/outside/build.sh

bench: ## puts and gets against three local processes; REPLICAS=3 DURATION=5s CALLERS=1,16,64,256
	testdata/bench/three-nodes.sh

soak-outages: ## simulated nodes fail and return in random order; ROUNDS=20
	$(GO) test -count=$(or $(ROUNDS),20) -timeout 60m -run '^TestRandomOutages$$' ./vnodes/host/internal/hints/

soak-stalls: ## stall or fill a raft follower's disk for 5 s, then close a node; ROUNDS=10
	RINGCORE_SOAK_STALLS=$(or $(ROUNDS),10) $(GO) test -count=1 -timeout 30m -run '^TestFollowerWithoutDisk$$' -v ./metadata/

claim-table: ## print balance, moves and time of placement for 16 to 1,024 partitions and 1 to 100 nodes
	RINGCORE_CLAIM_TABLE=1 $(GO) test -count=1 -timeout 30m -run '^TestClaimTable$$' ./metadata/ring/ >/dev/stderr
	@cat metadata/ring/testdata/claim.md

flips: ## flip a bit in each page of a node's files, one page at a time
	RINGCORE_TEST_DEEP=1 $(GO) test -count=1 -timeout 60m -run '^TestFlippedBits$$' -v ./internal/stories/failures/

bench-exact: ## exact against quorum buckets; fails above 1.2 times for puts, 1.1 for gets; LENGTH=1s
	RINGCORE_BENCH_EXACT=$(or $(LENGTH),1s) $(GO) test -count=1 -timeout 30m -run '^TestExactBench$$' -v ./cmd/ringcore/

bench-tls: ## CPU per put and get with and without TLS; fails above 1.3 times; LENGTH=1s
	RINGCORE_BENCH_TLS=$(or $(LENGTH),1s) $(GO) test -count=1 -timeout 30m -run '^TestTLSBench$$' -v ./cmd/ringcore/

bench-storage: ## the storage engine against a raw write+sync loop; LENGTH=5s SUSTAINED=60s KEYS=2000000
	RINGCORE_BENCH_STORAGE=$(or $(LENGTH),5s) RINGCORE_BENCH_SUSTAINED=$(or $(SUSTAINED),60s) RINGCORE_BENCH_KEYS=$(or $(KEYS),2000000) \
		$(GO) test -count=1 -timeout 30m -run '^Test(Storage|Stall)Bench$$' -v ./vnodes/storage/

bench-start: ## startup time after kill -9, with 1 GB of data, a full log, 1,024 partitions; MB=1200 SOFT=1 DIR=…
	$(if $(DIR),TMPDIR=$(DIR) )SOFT=$(SOFT) RINGCORE_BENCH_START=$(or $(MB),1200) $(GO) test -count=1 -timeout 30m -run '^TestStartBench$$' -v ./cmd/ringcore/

bench-big: ## memory and latency with ten million records, and compaction after deletes; RECORDS=10000000 WAIT=600 SOFT=1 DIR=…
	$(if $(DIR),TMPDIR=$(DIR) )SOFT=$(SOFT) RINGCORE_BENCH_BIG=$(or $(RECORDS),10000000) RINGCORE_BENCH_WAIT=$(or $(WAIT),600) \
		$(GO) test -count=1 -timeout 120m -run '^TestBigBench$$' -v ./cmd/ringcore/

bench-backup: ## full and incremental backup, with and without load, and restore; RECORDS=300000 SOFT=1 DIR=…
	$(if $(DIR),TMPDIR=$(DIR) )SOFT=$(SOFT) RINGCORE_BENCH_BACKUP=$(or $(RECORDS),300000) $(GO) test -count=1 -timeout 60m -run '^TestBackupBench$$' -v ./cmd/ringcore/

bench-archive: ## puts/s with and without an archive, its lag at half load, its writes at rest; LENGTH=4s PAIRS=7 SOFT=1
	SOFT=$(SOFT) RINGCORE_BENCH_ARCHIVE=$(or $(LENGTH),4s) RINGCORE_BENCH_PAIRS=$(PAIRS) $(GO) test -count=1 -timeout 30m -run '^TestArchiveBench$$' -v ./cmd/ringcore/

soak-s3: ## switch-over and loss of a site under load, through SeaweedFS's S3; needs Linux and micromamba; ONLY=backups|sites ROUNDS=1
	ONLY=$(ONLY) ROUNDS=$(ROUNDS) testdata/soak-s3.sh

bench-list: ## time and memory to list a million keys; RECORDS=1000000 SOFT=1
	SOFT=$(SOFT) RINGCORE_BENCH_LIST=$(or $(RECORDS),1000000) $(GO) test -count=1 -timeout 30m -run '^TestListBench$$' -v ./cmd/ringcore/

bench-overload: ## p99 of other callers while a vnode or node hangs; LENGTH=10s SOFT=1
	SOFT=$(SOFT) RINGCORE_BENCH_OVERLOAD=$(or $(LENGTH),10s) $(GO) test -count=1 -timeout 10m -run '^Test(Overload|StoppedNode)Bench$$' -v ./internal/stories/data/ ./cmd/ringcore/

bench-peers: ## the speed goals, against Redis, bbolt, etcd and others; ROWS=put,get,resp,bulk,raft,large,memory,growth,disk,slow,settle,reboot,resize,join,replace, more in peers.sh
	testdata/bench/peers.sh

bench-fastpaths: ## each fast path on against off, in paired turns; FASTPATHS='cork=get-64,put-64' ROUNDS=40 DURATION=100ms
	FASTPATHS='$(or $(FASTPATHS),all)' ROUNDS=$(or $(ROUNDS),40) DURATION=$(or $(DURATION),100ms) RECORDS=$(or $(RECORDS),4000000) testdata/bench/peers.sh

bench-services: ## the goals of timers, messages, following and HTTP; ROWS=counter,http,messages,timers,rest,wake,watched SOFT=1
	$(build-lots)
	SOFT=$(SOFT) RINGCORE_BENCH_SERVICES=$(or $(ROWS),all) $(GO) test -count=1 -timeout 30m -run '^TestServicesBench$$' -v ./cmd/ringcore/

soak-lots: ## timers close lots and messages credit wallets, each once, through kill -9, a join and a leave; LOTS=100000
	$(build-lots)
	RINGCORE_SOAK_LOTS=$(or $(LOTS),100000) $(GO) test -count=1 -timeout 30m -run '^TestSoakLots$$' -v ./cmd/ringcore/

soak-month: ## a recurring job for a month of virtual time: records, files, heap and goroutines must not grow; six minutes
	RINGCORE_SOAK_MONTH=1 $(GO) test -count=1 -timeout 60m -run '^TestMonth$$' -v ./vnodes/host/internal/deferred/

bench-services soak-lots soak-resize: export RINGCORE_LOTS_NODE = $(abspath bin/lots)
build-lots = CGO_ENABLED=0 $(GO) build -o bin/lots ./testdata/bench/lots/node

bench-resp: export ROWS = resp
bench-growth: export ROWS = large,growth
bench-transfers: export ROWS = join
bench-resp bench-growth bench-transfers: bench-peers

bench-guard: ## fail if allocations exceed testdata/bench/baseline.json by 15 %; CPU=1 also compares CPU with its commit, UPDATE=1 writes it
	RINGCORE_GUARD=$(if $(UPDATE),update,check) CGO_ENABLED=0 $(GO) test -vet=off -count=1 -run '^TestGuard$(if $(UPDATE),Update,Allocations)$$' -v $(TESTFLAGS) ./cmd/ringcore/
	$(if $(CPU),testdata/older.sh $$(sed -n 's/.*"commit": "\(.*\)".*/\1/p' testdata/bench/baseline.json) TestGuardCPU)

anti-entropy: ## check that wiped and diverged replicas converge; RECORDS=100000
	RINGCORE_TEST_RECORDS=$(or $(RECORDS),100000) $(GO) test -count=1 -timeout 30m -run '^Test(WipedReplicaComesBack|DivergedReplicasConverge)$$' -v ./vnodes/host/internal/repair/ ./internal/stories/failures/

soak-resize: ## simulated crashes at every step of a resize, then real processes under load, kill -9 and older clients; COUNT=10 ROUNDS=3
	RINGCORE_SOAK_RESIZE=1 $(GO) test -count=$(or $(COUNT),10) -timeout 30m ./internal/stories/resize/
	$(build-lots)
	RINGCORE_SOAK_RESIZE=$(or $(ROUNDS),3) testdata/soak-resize.sh

soak-changes: ## change modes, replica counts and members under load: plain, with a node down, with a full disk
	RINGCORE_SOAK_CHANGES=1 $(GO) test -count=1 -timeout 30m -run '^TestChangesUnderLoad$$' -v ./internal/stories/members/

soak-sim: ## random faults and operations on simulated clusters, with all answers checked; SEEDS=2000 FIRST=<seed> JOBS=<cores>
	SEEDS=$(SEEDS) FIRST=$(FIRST) JOBS=$(JOBS) testdata/soak-sim.sh

soak-sites: ## two simulated sites through switch-overs and a disaster, under faults; SEEDS=200 FIRST=<seed> JOBS=<cores>
	RINGCORE_SOAK_SITES=1 STORIES=sites SEEDS=$(or $(SEEDS),200) FIRST=$(FIRST) JOBS=$(JOBS) testdata/soak-sim.sh

soak-site-steps: ## kill the archiver, the follower, a promotion and a restore at each of their steps; about ten minutes
	RINGCORE_SOAK_SITES=1 $(GO) test -count=1 -timeout 1h -run '^TestKilledAtEachStep$$' ./internal/stories/sites/

mutants: ## put known faults into the product, and check that the random run finds each; ONLY=<patch> LIMIT=600
	LIMIT=$(LIMIT) testdata/mutants/run.sh $(ONLY)

soak-crash: ## the storage engine's random tests at full length, then kill -9 of whole nodes at random moments; ROUNDS=300
	RINGCORE_SOAK_ROUNDS=$(or $(ROUNDS),300) $(GO) test -count=1 -timeout 60m ./vnodes/storage/ ./vnodes/storage/internal/bolt/
	RINGCORE_SOAK_ROUNDS=$(or $(ROUNDS),300) $(GO) test -count=1 -timeout 60m -run '^TestSoakNode$$' -v ./cmd/ringcore/

soak-feed: ## watchers follow a join, a kill -9 and a leave, and may miss nothing; CHANGES=100000
	RINGCORE_SOAK_FEED=$(or $(CHANGES),100000) $(GO) test -count=1 -timeout 30m -run '^TestWatchThroughFaults$$' -v ./cmd/ringcore/

soak-scripts: ## generated Lua scripts give the same values as in redis-server; SCRIPTS=100000 SEED=0
	@command -v redis-server >/dev/null || { echo "install redis-server: the scripts are compared with it" >&2; exit 1; }
	RINGCORE_SOAK_SCRIPTS=$(or $(SCRIPTS),100000) RINGCORE_SOAK_SEED=$(or $(SEED),0) $(GO) test -count=1 -timeout 60m -run '^TestGeneratedScripts$$' -v ./vnodes/kv/

soak-memory: ## peak memory of a node with GOMEMLIMIT=512MiB while hundreds of clients stall (Linux)
	RINGCORE_SOAK_MEMORY=1 $(GO) test -count=1 -timeout 20m -run '^TestSoakMemory$$' -v ./cmd/ringcore/

soak-faults: ## real processes meet each fault of cmd/ringcore/nemesis_linux_test.go under load; needs root; ROUNDS=10 ONLY=kill,cut,…
	RINGCORE_SOAK_FAULTS=$(or $(ROUNDS),10) RINGCORE_SOAK_ONLY=$(ONLY) $(GO) test -count=1 -timeout 0 -run '^TestSoakFaults$$' -v ./cmd/ringcore/

soak-slow: ## a real process gets a slow link, then a slow disk, and must be named and avoided; needs root and cgroups
	RINGCORE_SOAK_SLOW=1 $(GO) test -count=1 -run '^TestSoakSlow$$' -v ./cmd/ringcore/

upgrade: ## rolling upgrade from a commit, rollback and upgrade again, under load; FROM=30fa2c8
	testdata/older.sh $(or $(FROM),30fa2c8) TestUpgradeFrom

soak-transfers: ## simulated transfers with crashes, broken streams and lost proposals; TRANSFERS=10000
	RINGCORE_SOAK_TRANSFERS=$(or $(TRANSFERS),10000) $(GO) test -count=1 -timeout 120m -run '^TestRandomWalk$$' -v ./vnodes/host/

soak-model: ## model-check handoff and consensus with large bounds; seven minutes, 1 GB
	RINGCORE_SOAK_MODEL=1 $(GO) test -count=1 -timeout 60m -run '^TestTransferModel' -v ./metadata/
	RINGCORE_SOAK_MODEL=1 $(GO) test -count=1 -timeout 60m -run '^TestModel' -v ./vnodes/consensus/

soak-nodes: ## metadata propagation and idle cost with 10, 25 and 50 nodes; idle cost needs root
	RINGCORE_SOAK_NODES=1 $(GO) test -count=1 -timeout 10m -run '^Test(ManyNodes|IdleNodes)$$' -v ./metadata/ ./cmd/ringcore/

soak-zones: ## simulated nodes with 1,024 partitions form, rest, lose a zone and recover; NODES=100 or a list
	RINGCORE_SOAK_ZONES=$(or $(NODES),100) $(GO) test -count=1 -timeout 60m -run '^TestLosingAZone$$' -v ./internal/stories/scale/

browser: ## test the web console with headless Chromium and axe-core, installing them if possible
	admin/console/testdata/chromium.sh
	RINGCORE_BROWSER=1 RINGCORE_AXE="$$(admin/console/testdata/axe.sh)" $(GO) test -count=1 -timeout 20m -run '^TestConsole(Login|Service)?$$' -v $(TESTFLAGS) ./admin/console/

screenshots: ## save every page of the web console at 3 and 20 nodes into SHOTS (dist/screenshots); NODES=3 or 20 for one size
	admin/console/testdata/chromium.sh
	RINGCORE_BROWSER=1 RINGCORE_SHOTS=$(abspath $(or $(SHOTS),dist/screenshots)) $(GO) test -count=1 -timeout 30m -run '^TestScreenshots$$/$(NODES)' -v ./admin/console/

newcomer: ## time the README's steps from a fresh clone; CACHE=cold,build,warm
	CACHE=$(CACHE) testdata/newcomer/newcomer.sh

demo: ## run three nodes in one process until Ctrl-C; data in ./ringcore-data
	$(GO) run ./cmd/ringcore dev

docs: ## regenerate docs/cli.md, docs/http.md, the wire tables and admin/openapi.json
	$(GO) run ./cmd/ringcore docs markdown docs
	RINGCORE_WRITE_REFERENCE=1 $(GO) test -count=1 -run '^(TestWirePage|TestOpenAPIIsCurrent)$$' ./dataplane/wire/ ./admin/ >/dev/stderr

man: ## write manual pages to dist/man
	$(GO) run ./cmd/ringcore docs man dist/man

dist: ## build reproducible archives and SHA256SUMS in dist/; PLATFORMS=linux/amd64
	PLATFORMS="$(PLATFORMS)" deploy/dist.sh

deb: ## build the Debian package in dist/; ARCH=amd64
	deploy/deb.sh $(ARCH)

fmt: ## format the code
	$(GOLANGCI_LINT) fmt ./...

vet: ## run go vet
	$(GO) vet ./...

cover: ## write test coverage by function to dist/cover.txt
	@mkdir -p dist
	$(GO) test -timeout 15m -coverpkg=./... -coverprofile=dist/cover.out ./...
	$(GO) tool cover -func=dist/cover.out >dist/cover.txt
	@tail -1 dist/cover.txt

fuzz: ## run each fuzz test; FUZZTIME=10s
	@set -e; for pkg in $$($(GO) list ./...); do \
		for name in $$($(GO) test -list '^Fuzz' $$pkg | grep '^Fuzz' || true); do \
			echo "$$pkg $$name"; \
			$(GO) test -run '^$$' -fuzz "^$$name\$$" -fuzztime $(FUZZTIME) $$pkg; \
		done; \
	done

clean: ## remove bin/ and dist/
	rm -rf bin dist

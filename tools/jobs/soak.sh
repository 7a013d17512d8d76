#!/usr/bin/env bash
# make soak: the search for faults. Lines that begin with "#>" end the list of jobs.
#>
#> Each run draws a fresh seed and prints it; SEED=n repeats it. DIR=… puts the files on another disk.
# shellcheck source=tools/jobs/common.sh
. "$(dirname "$0")/common.sh"
seed=${SEED:-$((RANDOM * 32768 + RANDOM + 1))}
export RINGCORE_TEST_JOB=soak RINGCORE_SIM_SEED=$seed RAPID_SEED=$seed

job-sim() { ## random faults and operations on simulated clusters; ROUNDS=2000 seeds, ONLY=<episodes>, COUNT=<most episodes>, JOBS=<cores>
	seeds "${ROUNDS:-2000}" ./tests/random TestRandom
}

job-matrix() { ## every workload through every disturbance, in four kinds of cluster; PAIRS=1 adds COUNT=2400 pairs, ONLY=<a cell, or a regular expression>, JOBS=<cores>
	"$GO" test -vet=off -c -o "$work/test" ./tests/matrix
	(cd tests/matrix && RINGCORE_TEST_PAIRS=${PAIRS:-} RINGCORE_TEST_JOBS=${JOBS:-} "$work/test" -test.v -test.timeout 0 -test.run '^TestMatrix$')
}

job-workflows() { ## random programs of steps end as a model says, through faults, a resize, a restore and a promotion; ROUNDS=300 seeds
	seeds "${ROUNDS:-300}" ./workflow TestRandomProgramsEndAsTheModelSays
}

job-branches() { ## random programs whose branches share variables are never held, through signals, cancels, backlogs, faults and retries; ROUNDS=300 seeds
	seeds "${ROUNDS:-300}" ./workflow TestRandomBranchesAreNeverHeld
}

job-requests() { ## random functions serve requests while runs restart and end, through faults: each caller gets its answer; ROUNDS=300 seeds
	seeds "${ROUNDS:-300}" ./workflow TestRandomRequestsAreAllAnswered
}

job-limits() { ## tenants that hang, fail and pause, through random faults: limits hold at the provider, and healthy tenants go on; ROUNDS=300 seeds
	seeds "${ROUNDS:-300}" ./tests/applications TestRandomFaultsKeepLimitsAndHealthyGroupsGoing
}

job-schedules() { ## a simulated year in five time zones, with faults, a resize and a switch-over, has each due time once; a crash at each step
	tests 'Test(YearOfSchedules|NightlyJob).*' ./workflow
}

job-batches() { ## a batch on three simulated nodes with a crash at each step, and one with too many large results
	tests 'TestBatch(Survives|Drops).*' ./workflow
}

job-sites() { ## two simulated sites through switch-overs and a disaster, under faults; ROUNDS=200 seeds
	seeds "${ROUNDS:-200}" ./tests/sites TestRandomSites
}

job-distance() { ## backup, standby, join, resize and more at round trips of 70 to 300 ms, with no failed call; ONLY=resize/300
	"$GO" test -vet=off -count=1 -v -timeout 30m -run "^TestAcrossRegions\$/${ONLY:-}" ./tests/sites
}

job-site-steps() { ## kill the archiver, the importer, a promotion and a restore at each of their steps; ten minutes
	tests TestKilledAtEachStep ./tests/sites
}

job-changes() { ## change modes, replica counts and members under load: plain, with a node down, with a full disk
	tests TestChangesUnderLoad ./tests/members
}

job-resize-steps() { ## simulated crashes at every step of a resize; ROUNDS=10 seeds
	seeds "${ROUNDS:-10}" ./tests/resize 'Test.*'
}

job-outages() { ## simulated nodes with hints fail and return in random order; ROUNDS=20 seeds
	seeds "${ROUNDS:-20}" ./vnodes/host/internal/hints TestRandomOutages
}

job-transfers() { ## simulated transfers with crashes, broken streams and lost proposals; COUNT=10000 transfers
	tests TestRandomWalk ./vnodes/host
}

job-stalls() { ## stall or fill a raft follower's disk for 5 s, then close a node; ROUNDS=10
	RINGCORE_TEST_ROUNDS=${ROUNDS:-10} tests TestFollowerWithoutDisk ./metadata
}

job-flips() { ## flip a bit in each page of a node's files, one page at a time
	tests TestFlippedBits ./tests/failures
}

job-files() { ## each kind of file is missing, empty, cut short, flipped, another node's or deleted, on one node, on all and on a lone one; ONLY=log.bolt
	"$GO" test -vet=off -count=1 -timeout 60m -run "^TestSweep\$/${ONLY:-}" ./tests/files
}

job-healing() { ## interrupt the replacement of a lost log of raft after each message and each write; ONLY=4_nodes
	"$GO" test -vet=off -count=1 -v -timeout 60m -run "^TestInterruptedHealing\$/${ONLY:-}" ./metadata
}

job-mounts() { ## a volume at each level of the data directory is absent, returns or is old, on one, two and all nodes; ONLY=kv,old
	"$GO" test -vet=off -count=1 -timeout 60m -run "^TestMounts\$/${ONLY:-}" ./tests/files
}

job-anti-entropy() { ## wiped and diverged replicas converge; COUNT=100000 records
	RINGCORE_TEST_COUNT=${COUNT:-100000} tests 'Test(WipedReplicaComesBack|DivergedReplicasConverge)' \
		./vnodes/host/internal/repair ./tests/failures
}

job-feed() { ## watchers follow a join, a power failure and a leave, and may miss nothing; COUNT=100000 changes
	RINGCORE_TEST_COUNT=${COUNT:-100000} tests TestWatchThroughFaults ./cli/e2e
}

job-kills() { ## kill -9 real nodes whose timers, messages and tasks run: none may be parked for it; COUNT=200 kills
	tests TestKillsParkNothing ./tests/entities
}

job-month() { ## a recurring job for a month of virtual time: records, files, heap and goroutines must not grow; six minutes
	tests TestMonth ./vnodes/host/internal/deferred
}

job-backlog() { ## simulated messages for one key delay neither its callers, nor an archive, a backup or a resize; COUNT=800000 messages
	tests TestSoakHotReceiver ./tests/cuts
}

job-zones() { ## simulated nodes with 1,024 partitions form, rest, lose a zone and recover; COUNT=100 nodes
	tests TestLosingAZone ./tests/scale
}

job-model() { ## model-check handoff and consensus with large bounds; seven minutes, 1 GB
	tests 'TestTransferModel.*' ./metadata
	tests 'TestModel.*' ./vnodes/consensus
}

job-scripts() { ## generated Lua scripts give the same values as in redis-server; COUNT=100000 scripts
	command -v redis-server redis-check-rdb >/dev/null || { echo "install redis-server: the scripts are compared with it" >&2 && exit 1; }
	RINGCORE_TEST_COUNT=${COUNT:-100000} tests TestGeneratedScripts ./vnodes/kv
}

job-crash() { ## the storage engine's random tests at full length, then kill -9 of real nodes; ROUNDS=300 kills
	export RINGCORE_TEST_ROUNDS=${ROUNDS:-300}
	tests 'Test.*' ./vnodes/storage ./vnodes/storage/internal/bolt
	tests TestSoakNode ./cli/e2e
}

job-faults() { ## real processes meet each fault of cli/e2e/nemesis_linux_test.go under load; needs root; ROUNDS=10 ONLY=kill,cut,…
	tests TestSoakFaults ./cli/e2e
}

job-slow() { ## a real process gets a slow link, then a slow disk, and must be named and avoided; needs root and cgroups
	tests TestSoakSlow ./cli/e2e
}

job-memory() { ## peak memory of a real node with GOMEMLIMIT=512MiB while hundreds of clients stall, call and follow; needs Linux
	tests 'TestSoakMemory(OfCalls)?' ./cli/e2e
}

job-end-users() { ## visitors and one user stall and flood a real node, directly and behind nginx: another is served; needs Linux; ONLY=direct LENGTH=15s
	export PATH=$PATH:/usr/sbin
	command -v nginx >/dev/null || { echo "install nginx: the node is also tried behind it" >&2 && exit 1; }
	isolated -test.timeout 30m -test.run "^TestSoakEndUsers\$/${ONLY:-}"
}

job-nodes() { ## metadata propagation and idle cost with 10, 25 and 50 nodes; idle cost needs root
	tests 'Test(ManyNodes|IdleNodes)' ./metadata ./cli/e2e
}

job-owned-memory() { ## real processes keep data in memory through replacements, stops, an upgrade and timeouts; needs Linux; COUNT=200 ONLY=Stops
	local release=${releases[${#releases[@]} - 1]} program=internal/testkit/inmemory
	"$GO" build -o "$RINGCORE_TEST_PROGRAMS/inmemory" "./$program"
	checkout "$release"
	copy-into "$release" "$program"
	"$GO" build -C "$work/$release" -trimpath -o "$RINGCORE_TEST_PROGRAMS/released-inmemory" "./$program"
	"$GO" test -vet=off -c -o "$work/test" ./tests/leading
	on-loopback "$work/test" -test.v -test.timeout 0 -test.run "^TestSoak${ONLY:-}"
}

job-lots() { ## real processes: timers close lots and messages credit wallets, each once, through kill -9, a join and a leave; COUNT=100000
	build-lots
	tests TestSoakLots ./cli/e2e
}

job-orders() { ## real processes: workflows conserve stock and money through kill -9, a join and an upgrade that adds a step; COUNT=100000
	build-lots
	tests TestSoakOrders ./cli/e2e
}

job-deploys() { ## real processes: no task runs twice through rolling restarts, a join, a leave and a resize; COUNT=1000 at a time
	build-lots
	tests TestSoakDeploys ./cli/e2e
}

job-workers() { ## real processes behind nginx: workers' tries start once through a rolling deploy; then workers stop, are killed and run out of memory; needs Linux; LENGTH=1m of a try
	export PATH=$PATH:/usr/sbin
	command -v nginx >/dev/null || { echo "install nginx: the workers reach the nodes through it" >&2 && exit 1; }
	tests TestWorkersBehindNginx ./tests/proxied
}

job-routes() { ## real workers behind nginx and haproxy: nodes freeze, an upstream answers 400, the token changes, the link is cut; Prometheus reads the autoscaler's query; needs Linux and 7 minutes
	local program
	export PATH=$PATH:/usr/sbin
	for program in nginx haproxy prometheus python3; do
		command -v $program >/dev/null || { echo "install $program" >&2 && exit 1; }
	done
	"$GO" test -vet=off -c -o "$work/test" ./tests/proxied
	(cd tests/proxied && on-loopback "$work/test" -test.v -test.timeout 0 -test.run '^TestWorkersOutlastTheirRoute$')
}

job-forever() { ## the manual's programs wait out outages of 15 minutes and three days; then real processes, for LENGTH=15m; needs Linux
	tools/forever/build.sh "$work/forever"
	"$work/forever" -test.v -test.run Simulated
	unshare -rn sh -c 'ip link set lo up && "$0" -test.v -test.run Processes' "$work/forever"
}

job-outage() { ## real processes and Prometheus: a provider is down, alerts name the method, and the playbook finishes all runs; needs Linux; COUNT=10000
	export PATH=$PATH:${XDG_CACHE_HOME:-$HOME/.cache}/ringcore-ci/prometheus/usr/bin
	command -v prometheus >/dev/null || { echo "install prometheus: it evaluates the alerts" >&2 && exit 1; }
	build-lots
	isolated -test.timeout 30m -test.run '^TestSoakOutage$'
}

job-deployment() { ## play the files of deploy/ for Kubernetes and Compose under load; needs root; ONLY=compose,canary,… JOBS=4 COUNT=16 partitions
	local program release=9e350f8 # the last whose files founded a cluster by themselves
	export PATH=$PATH:/usr/sbin:${XDG_CACHE_HOME:-$HOME/.cache}/ringcore-ci/prometheus/usr/bin
	[ "$(id -u)" = 0 ] || { echo "run it as root: it makes namespaces, mounts and users' files" >&2 && exit 1; }
	for program in ip nft prometheus; do
		command -v $program >/dev/null || { echo "there is no $program: install iproute2, nftables and prometheus" >&2 && exit 1; }
	done
	checkout $release
	ln -s "$work/$release" "$RINGCORE_TEST_PROGRAMS/released"
	ln -s "$(command -v prometheus)" "$RINGCORE_TEST_PROGRAMS"
	"$GO" build -trimpath -ldflags=-s -o "$RINGCORE_TEST_PROGRAMS" ./cmd/ringcore
	tests TestSoakDeployment ./tests/deployment -parallel "${JOBS:-4}"
}

job-resize() { ## real processes resize under load and kill -9, with the Go clients of the releases; ROUNDS=3
	local release
	build-lots
	for release in "${releases[@]}"; do
		checkout "$release" || continue
		build-older "$release" ringcore
		if [ -f "$work/$release/client/watch.go" ]; then
			cp -r testdata/older/transactor "$work/$release/cmd/"
			build-older "$release" transactor
		fi
	done
	tests TestSoakResize ./cli/e2e
}

job-s3() { ## switch-over and loss of a site through SeaweedFS's S3, and listings of that and rclone's; needs Linux and micromamba; ONLY=backups|sites|seaweedfs|rclone ROUNDS=1
	local pair package program installed path
	for pair in seaweedfs:weed rclone:rclone; do
		package=${pair%:*} program=${pair#*:}
		installed=${XDG_CACHE_HOME:-$HOME/.cache}/ringcore-ci/$package
		if ! path=$(PATH=$PATH:$installed/bin command -v "$program"); then
			command -v micromamba >/dev/null || { echo "install $program of $package, or micromamba, which then installs it" >&2 && exit 1; }
			micromamba create --yes --quiet --prefix "$installed" --override-channels --channel conda-forge "$package"
			path=$installed/bin/$program
		fi
		ln -s "$path" "$RINGCORE_TEST_PROGRAMS/$program"
	done
	isolated -test.timeout 20m -test.count "${ROUNDS:-1}" -test.run "^TestSoak(Site|Listings)\$/${ONLY:-}"
}

# seeds N PACKAGE PATTERN runs the tests with N seeds in a row, and prints each failure when it happens. Each seed
# has a process with one thread, which is the cheapest way to run it, and JOBS run at a time.
seeds() {
	"$GO" test -vet=off -c -o "$work/test" "$2"
	: >"$work/passed"
	export -f one-seed
	seq "$seed" $((seed + $1 - 1)) |
		work=$work package=$2 pattern=$3 xargs -n 1 -P "${JOBS:-$(getconf _NPROCESSORS_ONLN)}" bash -c 'one-seed "$0"'
	awk -v seeds="$1" -v first="$seed" '{ s += $1 }
		END {
			printf "%d of %d seeds from %d passed", NR, seeds, first
			print s ? sprintf(", %.1f simulated hours", s / 3600) : ""
			exit NR != seeds
		}' "$work/passed"
}

one-seed() {
	local log=$work/seed-$1
	if (cd "$package" && RINGCORE_SIM_SEED=$1 RAPID_SEED=$1 "$work/test" -test.v -test.run "^$pattern\$") >"$log" 2>&1; then
		awk '/: simulated [0-9]+ s$/ { s += $(NF - 1) } END { print s + 0 }' "$log" >>"$work/passed"
	else
		echo "SEED=$1 fails:"
		grep -v '^=== ' "$log"
	fi
	rm "$log"
}

[ $# = 0 ] || echo "SEED=$seed"
choose soak "$@"

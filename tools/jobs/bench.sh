#!/usr/bin/env bash
# make bench: the figures of docs/operate/performance.md. Lines that begin with "#>" end the list of jobs.
#>
#> A missed goal fails the job, unless SOFT=1. DIR=… puts the files on the disk to measure.
# shellcheck source=tools/jobs/common.sh
. "$(dirname "$0")/common.sh"
export RINGCORE_TEST_JOB=bench

job-kv() { ## puts and gets against three local processes; REPLICAS=3 DURATION=5s CALLERS=1,16,64,256
	tools/bench/three-nodes.sh
}

job-peers() { ## the speed goals, against Redis, bbolt, etcd and others; ROWS=put,get,resp,… and more in tools/bench/peers.sh
	tools/bench/peers.sh
}

job-sustained() { ## large nodes on throttled volumes; needs Linux, root and PostgreSQL; ONLY=put-4,put-25,ascending,update,query,run,run-asc,overload,faults,aged,background,rollback BUILDS='188b89b this postgres pebble dbos' LENGTH=1m
	local name binary folder flags=() builds=() source=tools/bench/sustained
	for name in ${BUILDS:-${releases[${#releases[@]} - 1]} this postgres pebble dbos}; do
		binary=$RINGCORE_TEST_PROGRAMS/$name
		case $name in
		*/*) binary=$name ;;
		this) "$GO" build -trimpath -o "$binary" ./$source/node ;;
		postgres | pebble | dbos) GOWORK=off "$GO" build -C tools/bench/stores -o "$binary" ;;
		*)
			checkout "$name"
			copy-into "$name" $source
			"$GO" build -C "$work/$name" -trimpath -o "$binary" ./$source/node
			;;
		esac
		builds+=("${name##*/}=$binary")
	done
	for name in ONLY LENGTH SCALE MEMORY BUFFER SIZE AGE NODES CALLERS IOPS MBPS CGROUP LOGS SOFT; do
		[ -z "${!name:-}" ] || flags+=("-${name,,}=${!name}")
	done
	for folder in /usr/lib/postgresql/*/bin; do
		PATH=$folder:$PATH
	done
	"$GO" build -o "$work/sustained" ./$source
	on-loopback unshare --mount "$work/sustained" "${flags[@]}" "${builds[@]}"
}

job-links() { ## large values, congestion and catching up between regions; needs Linux, root and etcd; ONLY=1mb,8mib,beside,congested,catch-up BUILDS='etcd 188b89b this' LOSS=0.001
	local name server tree flags=() source=tools/bench/links
	for name in ONLY LOSS COUNT SOFT; do
		[ -z "${!name:-}" ] || flags+=("-${name,,}=${!name}")
	done
	mkdir -p "${LOGS:-$work}"
	for name in ${BUILDS:-etcd ${releases[${#releases[@]} - 1]} this}; do
		tree=.
		server=$work/ringcore
		case $name in
		etcd) server=$(command -v etcd) || { echo "put etcd on the PATH, or leave it out with BUILDS=this" >&2 && exit 1; } ;;
		this) ;;
		*)
			checkout "$name"
			tree=$work/$name
			copy-into "$name" $source
			copy-into "$name" internal/testkit/launch
			;;
		esac
		[ "$name" = etcd ] || "$GO" build -C "$tree" -trimpath -o "$server" ./cmd/ringcore
		"$GO" build -C "$tree" -trimpath -o "$work/links" ./$source
		on-loopback "$work/links" -name "$name" -binary "$server" -results "${LOGS:-$work}" "${flags[@]}"
	done
}

job-fastpaths() { ## each fast path on against off, in paired trials; FASTPATHS='cork=get-64,put-64' ROUNDS=40 DURATION=100ms
	FASTPATHS=${FASTPATHS:-all} ROUNDS=${ROUNDS:-40} DURATION=${DURATION:-100ms} RECORDS=${RECORDS:-4000000} tools/bench/peers.sh
}

job-services() { ## the goals of timers, messages, following and HTTP; ONLY=counter,http,index,messages,questions,tasks,timers,rest,skip,wake,watched
	build-lots
	tests TestServicesBench ./cli/e2e
}

job-cost() { ## CPU and allocations of a command, a message, a run and more, against a put; needs Linux; ONLY=run,ask,… ROUNDS=5
	"$GO" build -o "$work/cost" ./tools/bench/cost
	TMPDIR=$work on-loopback "$work/cost" -only "${ONLY:-}" -trials "${ROUNDS:-5}" ${SOFT:+-soft}
}

job-paired() { ## CPU, allocations and latency of puts and runs against a release, beside the noise; needs Linux; ONLY=run,run+removal,one-put,one-run,idle ROUNDS=9 FROM=<another release>
	local folder release=${FROM:-${releases[${#releases[@]} - 1]}}
	checkout "$release"
	for folder in tools/bench/cost tools/bench/internal internal/testkit/launch internal/testkit/units; do
		copy-into "$release" $folder
	done
	"$GO" build -C "$work/$release" -trimpath -tags released -o "$work/older" ./tools/bench/cost
	"$GO" build -trimpath -o "$work/cost" ./tools/bench/cost
	TMPDIR=$work on-loopback "$work/cost" -against "$work/older" -only "${ONLY:-}" -trials "${ROUNDS:-9}" -trial 1s
}

job-neighbours() { ## other callers beside a hot key or slow queries; needs Linux; ONLY=wait,compute,tenfold,http,three-keys,retries,queries,beside-queries,busy-cores LENGTH=20s FROM=<an older commit>
	local folder tree=.
	if [ -n "${FROM:-}" ]; then
		checkout "$FROM"
		tree=$work/$FROM
		for folder in tools/bench/neighbours tools/bench/internal internal/testkit/launch; do
			copy-into "$FROM" $folder
		done
	fi
	"$GO" build -C "$tree" -trimpath -o "$work/neighbours" ./tools/bench/neighbours
	TMPDIR=$work on-loopback "$work/neighbours" -only "${ONLY:-}" -length "${LENGTH:-20s}" ${SOFT:+-soft}
}

job-limits() { ## tasks under a Limit, as an HTTP provider sees them, and short ones against a release; needs Linux; ONLY=rate,tenants,short,short-groups COUNT=100000 tasks of a dead tenant, ROUNDS=5 FROM=<another release>
	local folder release=${FROM:-${releases[${#releases[@]} - 1]}}
	checkout "$release"
	for folder in tools/bench/limits tools/bench/internal internal/testkit/launch; do
		copy-into "$release" $folder
	done
	"$GO" build -C "$work/$release" -trimpath -o "$work/older" ./tools/bench/limits
	"$GO" build -trimpath -o "$work/limits" ./tools/bench/limits
	TMPDIR=$work on-loopback "$work/limits" -against "$work/older" -rounds "${ROUNDS:-5}" -only "${ONLY:-}" ${COUNT:+-backlog "$COUNT"} ${SOFT:+-soft}
}

job-scale() { ## commits, frames and bytes of a put, a message and a run on 3, 12 and 48 simulated nodes
	tests TestScaleBench ./tests/cost
}

job-workflows() { ## workflows against DBOS and Restate; needs Linux, root, PostgreSQL and npm; ONLY=dbos,one-node,long,restate,waiting,worker,worker-restate,worker-start,idle-workers ROUNDS=11 LENGTH=1m of idling
	local folder installed=${XDG_CACHE_HOME:-$HOME/.cache}/ringcore-ci/restate
	if [[ ${ONLY:-restate} = *restate* && ! -d $installed/node_modules ]]; then
		mkdir -p "$installed"
		npm install --prefix "$installed" --no-audit --no-fund --ignore-scripts @restatedev/restate-server@1.8.1
	fi
	for folder in /usr/lib/postgresql/*/bin "$installed"/node_modules/@restatedev/restate-server-linux-*/bin; do
		PATH=$folder:$PATH
	done
	GOWORK=off "$GO" build -C tools/bench/rivals -o "$RINGCORE_TEST_PROGRAMS/rivals"
	build-lots
	"$GO" build -o "$RINGCORE_TEST_PROGRAMS/remote" ./tools/bench/remote
	RINGCORE_TEST_ROUNDS=${ROUNDS:-11} isolated -test.run '^TestWorkflowsBench$'
}

job-replay() { ## CPU of a step in long resident runs against short ones, and their memory; needs Linux; ONLY=steps,signals,arguments,branches,short,waiting ROUNDS=5 COUNT=100000
	build-lots
	if [[ ${ONLY:-short} = *short* ]]; then
		build-released-lots
	fi
	isolated -test.run '^TestReplayBench$'
}

job-idle() { ## 30 idle services against 3, and bytes written for a run; needs Linux; ONLY=idle,reports,restart,join,disk COUNT=64 partitions, LENGTH=20m of runs
	"$GO" build -o "$RINGCORE_TEST_PROGRAMS/idle" ./tools/bench/idle
	"$RINGCORE_TEST_PROGRAMS/idle" ${ONLY:+-only "$ONLY"} ${COUNT:+-partitions "$COUNT"} ${LENGTH:+-length "$LENGTH"} ${SOFT:+-soft}
}

job-age() { ## a listing an hour after 30,000 deletions; starts among ended runs; needs Linux; COUNT=5000000 runs
	build-lots
	tests TestListingBench ./tests/entities
	tests TestEndedRunsBench ./cli/e2e
}

job-find() { ## CPU of a search among 100,000 kept runs against a release's List, and puts beside it; needs Linux; COUNT=1000000 runs, to see time and memory grow
	local folder release=${FROM:-188b89b} # the last whose List reads each run
	checkout "$release"
	for folder in tools/bench/find tools/bench/internal internal/testkit/launch; do
		copy-into "$release" $folder
	done
	"$GO" build -C "$work/$release" -trimpath -tags released -o "$work/older" ./tools/bench/find
	"$GO" build -trimpath -o "$work/find" ./tools/bench/find
	TMPDIR=$work on-loopback "$work/find" -against "$work/older" ${COUNT:+-count "$COUNT"} ${SOFT:+-soft}
}

job-batches() { ## CPU of workflow.Each for 100,000 items against 10,000, and of a fan-out of 1,000 tasks against 100; COUNT=100000
	tests 'Test(Batch|FanOut)Bench' ./workflow
}

job-release() { ## common work against the last release, in paired trials; the goal is 0.95, for the query 0.8; ONLY=counter,query,update,put,get,run,watched ROUNDS=151 FROM=<another release>
	build-lots
	build-released-lots
	RINGCORE_TEST_ROUNDS=${ROUNDS:-151} tests TestReleaseBench ./cli/e2e
}

job-exact() { ## exact against quorum buckets; the goal is 1.2 times the CPU for puts, 1.1 for gets; LENGTH=1s
	tests TestExactBench ./cli/e2e
}

job-tls() { ## CPU per put and get with and without TLS; the goal is 1.3 times; LENGTH=1s
	tests TestTLSBench ./cli/e2e
}

job-storage() { ## the storage engine against a raw loop of writes and syncs; LENGTH=5s COUNT=2000000 keys
	tests 'Test(Storage|Stall)Bench' ./vnodes/storage
}

job-start() { ## startup time after kill -9, with much data, a full log and 1,024 partitions; COUNT=1200 megabytes
	tests TestStartBench ./cli/e2e
}

job-big() { ## memory and latency with many records, and compaction after deletes; COUNT=10000000 records, LENGTH=10m for it
	tests TestBigBench ./cli/e2e
}

job-list() { ## time and memory to list keys; COUNT=1000000
	tests TestListBench ./cli/e2e
}

job-backup() { ## full and incremental backup, with and without load, and restore; COUNT=300000 records
	tests TestBackupBench ./cli/e2e
}

job-archive() { ## puts/s with and without an archive, its lag at half load, its writes at rest; LENGTH=4s ROUNDS=7
	tests TestArchiveBench ./cli/e2e
}

job-overload() { ## p99 of other callers while a vnode or node hangs; large calls served under overload; LENGTH=10s
	tests 'Test(Overload|StoppedNode|LargeCalls)Bench' ./tests/data ./cli/e2e
}

job-allocations() { ## fail if allocations exceed testdata/bench/baseline.json by 15 %, or a unit of work exceeds its budget of counts
	tests 'Test(GuardAllocations|Counts)' ./cli/e2e ./tests/cost
}

job-instructions() { ## fail if a unit of work needs 1 % more instructions than in testdata/bench/instructions.txt; needs Linux and valgrind; ONLY=put,run,… FROM=<a commit to compare with> UPDATE=1
	local folder source=tools/bench/instructions baseline=testdata/bench/instructions.txt flags=()
	command -v valgrind >/dev/null || { echo "install valgrind: it counts the instructions" >&2 && exit 1; }
	if [ -n "${FROM:-}" ]; then
		checkout "$FROM"
		for folder in $source internal/testkit/units internal/testkit/testenv/bubble; do
			copy-into "$FROM" $folder
		done
		"$GO" test -C "$work/$FROM" -trimpath -vet=off -ldflags=-w -c -o "$work/older" ./$source/work
		flags+=(-against "$work/older")
	elif [ -z "${UPDATE:-}" ]; then
		read -r GOTOOLCHAIN _ <$baseline # another version of Go would emit other instructions
		export GOTOOLCHAIN
	fi
	"$GO" test -trimpath -vet=off -ldflags=-w -c -o "$work/this" ./$source/work
	"$GO" run ./$source -baseline $baseline -only "${ONLY:-}" ${UPDATE:+-update} ${SOFT:+-soft} "${flags[@]}" "$work/this"
}

job-cpu() { ## CPU per operation against the commit of that baseline
	local commit
	commit=$(sed -n 's/.*"commit": "\(.*\)".*/\1/p' testdata/bench/baseline.json)
	checkout "$commit"
	build-older "$commit" ringcore
	tests TestGuardCPU ./cli/e2e
}

job-baseline() { ## write that baseline
	tests TestGuardUpdate ./cli/e2e
}

job-claim() { ## balance, moves and time of placement for 16 to 1,024 partitions and 1 to 100 nodes; rewrites its table
	tests TestClaimTable ./metadata/ring >&2
	cat metadata/ring/testdata/claim.md
}

job-size() { ## bytes that Ringcore adds to a program with pgx, Prometheus and OpenTelemetry
	local flags with without
	for flags in -s ''; do
		GOWORK=off "$GO" build -C examples/webapp -trimpath -ldflags="$flags" -o "$work/" . ./baseline
		with=$(wc -c <"$work/webapp")
		without=$(wc -c <"$work/baseline")
		echo "-ldflags='$flags': $((without)) bytes without Ringcore, $((with)) with it, $((with - without)) added"
	done
}

job-newcomer() { ## time the README's steps from a fresh clone; CACHE=cold,build,warm
	tools/newcomer/newcomer.sh
}

choose bench "$@"

#!/usr/bin/env bash
# make compat: what was written for a release, or stored by it, works with this commit. Lines that begin with "#>" end
# the list of jobs.
#>
#> All but tests, workers and limits run once for each release; FROM=<commit> picks one. All but tests, loads, limits and upgrade need python3.
# shellcheck source=tools/jobs/common.sh
. "$(dirname "$0")/common.sh"
[ -z "${FROM:-}" ] || releases=("$FROM")

job-all() { ## all that follow
	local name status=0
	for name in api tests cli data redis services workflows fields jobs schedules loads workers limits upgrade; do
		"$script" "$name" || status=1
	done
	return $status
}

job-api() { ## Go programs compile, and find their records
	check api
}

job-tests() { ## the newest release's own tests of public packages, and its examples, pass unchanged; CHANGED=1
	tools/compat/tests "${releases[${#releases[@]} - 1]}"
}

job-cli() { ## commands, flags, settings, and HTTP routes and fields
	check cli
}

job-data() { ## data directories, backups and exports
	check data
}

job-redis() { ## Redis commands, hashes, tags, and a watcher's position
	check redis
}

job-services() { ## timers, tasks, parked calls, maps, stored replies, a resized ring, an archive, and the names of metrics
	check services
}

job-workflows() { ## runs in flight, an index and versioned states, through an upgrade and a rollback
	check workflows
}

job-fields() { ## a program that lacks a stored field goes on writing, or keeps its protection, as under its release
	check fields
}

job-jobs() { ## a schedule, half of a batch and failed runs; it waits for the clock for two minutes
	check jobs
}

job-schedules() { ## a schedule among old and new nodes, and through a rollback; it waits for the clock for five minutes
	check schedules
}

job-loads() { ## no caller fares clearly worse under load than with releases 6 and later; SEED=1 COUNT=24 ONLY=resize
	local all=" ${releases[*]}"
	# shellcheck disable=SC2086 # a list
	tools/compat/loads/run ${FROM:-50c76de ${all##* 50c76de}}
}

job-workers() { ## real workers of the newest release serve today's nodes, and today's workers serve its nodes; needs Linux and nginx
	local release=${releases[${#releases[@]} - 1]}
	checkout "$release" || return 0
	[ -d "$work/$release/tests/proxied" ] || { echo "$release has no workers" && return 0; }
	"$GO" test -C "$work/$release" -vet=off -trimpath -c -o "$RINGCORE_TEST_PROGRAMS/released-proxied" ./tests/proxied
	ln -s "$work/$release/examples/workers" "$RINGCORE_TEST_PROGRAMS/released-example"
	tests 'TestWorkers(Of|Serve)TheLastRelease.*' ./tests/proxied
}

job-limits() { ## a provider sees no limit exceeded while real nodes go from the newest release to this one, back, and forward; needs Linux and nginx
	local release=${releases[${#releases[@]} - 1]} source=tools/compat/limited
	checkout "$release" || return 0
	[ -d "$work/$release/worker" ] || { echo "$release has no workers" && return 0; }
	copy-into "$release" $source
	"$GO" build -C "$work/$release" -trimpath -o "$RINGCORE_TEST_PROGRAMS/released-limited" ./$source
	"$GO" build -trimpath -o "$RINGCORE_TEST_PROGRAMS/limited" ./$source
	tests TestLimitsHoldThroughAnUpgradeAndARollback ./tests/proxied
}

job-upgrade() { ## a rolling upgrade, a rollback and another upgrade, under load; the same with crashes and moved directories
	local release
	for release in "${releases[@]}"; do
		checkout "$release" || continue
		build-older "$release" ringcore -pgo=off # a release's profile would have all its dependencies compiled again
	done
	RINGCORE_TEST_JOB=slow tests 'TestUpgrade(From|KeepsFiles|EndsTheWaitForARaftLog)' ./cli/e2e
}

check() {
	local release status=0
	command -v python3 >/dev/null || { echo "install python3: the checks are written in it" >&2 && exit 1; }
	for release in "${releases[@]}"; do
		echo "from $release:"
		FROM=$release tools/compat/check "$1" || status=1
	done
	return $status
}

choose compat "$@"

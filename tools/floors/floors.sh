#!/usr/bin/env bash
# Checks what packages import against the floors of docs/design.md, and what they assert of each other; `make lint` runs
# it. Lines are "importer imported", with the module called ringcore.
set -euo pipefail
cd "$(dirname "$0")/../.."
module=$(go list -m)

lines() { GOOS=linux go list -f "{{\$p := .ImportPath}}{{range .$1}}{{\$p}} {{.}}{{\"\\n\"}}{{end}}" ./... | sed "s#$module#ringcore#g"; }
direct=$(lines Imports)
deps=$(lines Deps) # direct ones and theirs
foreign='ringcore[^ ]*|[^ /]+\.[^ ]*' # not the standard library
bad=0

# report RULE: every line of stdin breaks it.
report() {
	while read -r importer imported; do
		echo "floors: $importer must not import $imported: $1" >&2
		bad=1
	done
}
# only IMPORTER ALLOWED RULE: beside the standard library, IMPORTER depends on ALLOWED alone.
only() { report "$3" < <(grep -E "^$1 ($foreign)$" <<<"$deps" | grep -vE " ($2)$"); }
# never IMPORTER IMPORTED RULE: IMPORTER does not depend on IMPORTED.
never() { report "$3" < <(grep -E "^$1 ($2)$" <<<"$deps"); }
# door MODULE IMPORTER RULE: only IMPORTER imports MODULE's packages itself.
door() { report "$3" < <(grep -E " ($1)(/[^ ]*)?$" <<<"$direct" | grep -vE "^($2) "); }

pure='ringcore/(metadata/ring|internal/(admission|waiting)|dataplane/wire|vnodes/kv/codec)'
floor1="$pure|ringcore/admin/problem|ringcore/dataplane/socket|ringcore/internal/(fastpath|leaders|membercaps|memory|network|tracing|platform/(backlog|fact|outbox|roundtrip|system)|waiting/classify|services/(follow|header|pinned|slowcall)|kv/(kvcall|feedera))|golang.org/x/sys/.*|ringcore/vnodes/kv/(txn|feed)"
only "($floor1)" "$floor1" 'floor 1 stands on the standard library alone'
# net/netip only parses, and wire only compares errors with context.DeadlineExceeded.
report 'the pure floor does no I/O, starts nothing and draws nothing' < <(
	grep -E "^$pure (os|net|log|sync|syscall|context|math/rand|crypto/rand)(/[^ ]*)?$" <<<"$direct" | grep -vE ' net/netip$|/wire context$')
only 'ringcore/client' "$floor1|ringcore/internal/(certs|platform/document)|golang.org/x/sys/.*" 'the client stands on floor 1, and reads certificates'
only 'ringcore/client/(history|load)' 'nothing' 'histories and loads stand on the standard library alone: any test may use them'

only 'ringcore/internal/(services/header|platform/fact)' "$pure" 'every plane reads headers and errors, so they stand on the pure floor'
never 'ringcore/metadata' 'ringcore|ringcore/(admin|client|cmd|dataplane|vnodes)' 'metadata, dataplane and vnodes do not know each other'
never 'ringcore/dataplane' 'ringcore|ringcore/(admin|client|cmd|metadata|vnodes)' 'metadata, dataplane and vnodes do not know each other'
never 'ringcore/vnodes(/[^ ]*)?' 'ringcore|ringcore/(admin|client|cmd|dataplane|metadata)' 'metadata, dataplane and vnodes do not know each other'
never 'ringcore/dataplane/internal/(routing|coverage)' 'ringcore/dataplane/internal/(routing|coverage|transport|gossip)' 'routing and coverage know neither each other nor a connection'
never 'ringcore/dataplane/internal/(transport|gossip)' 'ringcore/dataplane/internal/(routing|coverage|cluster)' 'connections know no routes'
only 'ringcore/vnodes' "$pure|ringcore/vnodes/internal/bridge|ringcore/internal/services/(txstate|roster|covering)" 'what users write does not depend on what runs it'
never 'ringcore/vnodes/(host|storage)[^ ]*' 'ringcore/vnodes/(kv|backup|vnodetest)[^ ]*' 'the toolkit knows none of its services'
parts='ringcore/vnodes/host/internal/(exact|handoff|hints|repair|resize|cut|deferred|leading)'
never "$parts" "$parts" 'the parts of the host do not know each other'
observers='ringcore/vnodes/host/internal/(follow|expiry|fold|tail|quiesce)'
never "$observers" "($observers|$parts)" 'the observers of a vnode know neither each other nor the parts'
kinds='ringcore/vnodes/host/internal/(pending/(timers|messages|tasks)|maps)'
never "$kinds" "$kinds|ringcore/vnodes/host/internal/(slot|env)" 'timers, messages, tasks and maps know neither each other nor a vnode'
never 'ringcore/vnodes/host/internal/(inbox|diskqueue|deliveries|held|querypool|fairqueue)' 'ringcore/vnodes/host/internal/slot' 'the queues know no vnode'
report 'storage knows neither the host nor the ring' < <(grep -E '^ringcore/vnodes/storage[^ ]* ringcore/(vnodes/host|metadata/ring)$' <<<"$direct")
never 'ringcore/vnodes/storage/(wal|vfs)' 'ringcore/vnodes(/storage)?' 'the log and the file system know no records'
never 'ringcore/internal/node/view' 'ringcore/internal/node/(backup|control|restore|standby)' 'the view shows, and does not act'
never 'ringcore/admin' 'ringcore|ringcore/(client|cmd|dataplane|metadata|vnodes)' 'admin sees a node as an interface'
never 'ringcore' 'ringcore/(client|cmd|cli)[^ ]*' 'a node is no client and no command'
never 'ringcore/workflow/internal/replay' 'ringcore/workflow/internal/(recovery|calendar|schedule)' 'the replay can be read without retries and schedules'
never 'ringcore' 'ringcore/workflow' 'a node knows no workflows'
report 'the subjects of the command line do not know each other' < <(
	grep -E '^ringcore/cli/internal/[^ ]* ringcore/cli/internal/' <<<"$direct" | grep -vE '/commands |/base$|/serve .*/otlp$')

# Prometheus' client imports expvar, and who imports ringcoreprom has that client already.
report 'an import publishes nothing on http.DefaultServeMux' < <(
	grep -E ' (net/http/pprof|expvar|golang.org/x/net/trace)$' <<<"$deps" | grep -vx 'ringcore/admin/ringcoreprom expvar')
never 'ringcore[^ ]*' 'ringcore/admin/ringcore(otel|prom)' 'only their users compile the adapters'
never 'ringcore/admin/ringcoreotel' 'ringcore|go.opentelemetry.io/otel(/sdk[^ ]*)?' 'the adapter links no node, no SDK and no global provider'

door 'github.com/hashicorp/(raft|raft-boltdb|go-hclog|go-msgpack)' 'ringcore/metadata(/internal/raftfiles)?' 'raft has one door, metadata'
door 'github.com/hashicorp/memberlist' 'ringcore/dataplane/internal/gossip' 'memberlist has one door, gossip'
door 'go.etcd.io/bbolt' 'ringcore/(vnodes/storage/internal/bolt|metadata/internal/raftfiles)' 'bbolt is for vnodes/storage, and for the options of the raft log'
door 'github.com/tidwall/[^ /]+' 'ringcore/vnodes[^ ]*' 'btree and redcon have one door, vnodes'
door 'github.com/yuin/gopher-lua' 'ringcore/vnodes/kv/internal/lua' 'Lua runs only in the sandbox'
door 'github.com/netresearch/go-cron' 'ringcore/workflow/internal/calendar' 'cron expressions have one door, calendar'
door 'go.opentelemetry.io' 'ringcore/admin/ringcoreotel' 'OpenTelemetry has one door, ringcoreotel'
door 'github.com/prometheus/[^ /]+' 'ringcore/(admin/internal/scrape|admin/ringcoreprom|cli/internal/[^ ]*)' 'Prometheus is for admin and the command line'
door 'github.com/(spf13|BurntSushi)/[^ /]+' 'ringcore/cli/internal/[^ ]*' 'cobra and toml are for the command line'
door 'github.com/aws/[^ /]+' 'ringcore/internal/archive/s3' 'the AWS SDK has one door, s3'
door 'filippo.io/[^ /]+' 'ringcore/internal/archive/agekey' 'age has one door, agekey'
door 'ringcore/internal/archive/(s3|agekey)' 'ringcore/cli/internal/backups' 'only the command line reaches S3 and holds keys'
never 'ringcore(/(client|typed|ringcoretest|internal/node))?' '(github.com/aws|filippo.io)/[^ ]*' 'nodes and clients link neither S3 nor age'
door 'testing|pgregory.net/[^ ]+|go.uber.org/goleak|github.com/(redis|google/go-cmp|rogpeppe)/[^ ]+' 'ringcore/(vnodes/vnodetest|vnodes/internal/storagetest|vnodes/host/internal/hosttest|internal/testkit/[^ ]*|ringcoretest)' 'tests are not part of the program'

# An assertion to an anonymous interface still compiles when the method is renamed, and then quietly fails. The methods of
# the standard library keep their names.
standard='(CloseWrite|CloseNotify|SetDeadline|NetConn|ConnectionState|Unwrap|Equal)\('
while read -r place; do
	echo "floors: $place asserts an anonymous interface: name it, and have each implementation assert it with var _" >&2
	bad=1
done < <(go list -f '{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}' ./... | sed "s#^$PWD/##" |
	xargs grep -nE '(\.\(|case |AsType\[)interface ?\{' | grep -vE "interface\{ $standard" | cut -d: -f1,2)

[ "$bad" = 0 ] && echo "floors: $(wc -l <<<"$direct") imports, all as they should be"
exit "$bad"

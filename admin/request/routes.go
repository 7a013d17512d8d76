package request

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Limits, in bytes.
const (
	MaxJSON    = 64 << 10 // default limit of a body
	MaxRecords = 16 << 20 // the records of POST /v1/restore/{service}/{partition}

	MaxFields = 32 << 10 // the header: two causal contexts, and what proxies add

	// MaxLine is the request line: a key and a bucket at their longest, percent-encoded, and the rest of the query.
	MaxLine = 3*(codec.MaxKey+codec.MaxBucket) + 8<<10
)

// Param is a parameter of the query.
type Param struct {
	Name, About string
	Needed      bool
	Of          any      // a value of its type, for the reference; text if nil
	OneOf       []string // the allowed values, if restricted
	Many        bool     // it may be given more than once
	Own         bool     // other routes refuse it: it narrows a request, so ignoring it could do harm
	Alike       []string // its names in other systems, for suggestions
}

// route is what requests for one route may carry.
type route struct {
	params []Param
	body   int64 // bytes; MaxJSON if 0
}

// The parameters that several routes have.
var (
	quorumR  = Param{Name: "r", About: "replicas that must have answered a read", Of: wire.Quorum(0)}
	quorumW  = Param{Name: "w", About: "replicas on which a write must be durable", Of: wire.Quorum(0)}
	primaryR = Param{Name: "pr", About: "primaries among those that answer a read", Of: wire.Quorum(0)}
	primaryW = Param{Name: "pw", About: "primaries among those that have the write", Of: wire.Quorum(0)}
	sloppy   = Param{Name: "sloppy", About: "true: fallbacks count; false: they do not", Of: false}
	timeout  = Param{Name: "timeout", About: "for the whole request: 2s, 300ms, or a number of milliseconds"}
	bucket   = Param{Name: "bucket", About: "default, if none is named"}
	service  = Param{Name: "service", About: "kv, if none is named. For any other, the bucket is empty if none is named"}
	key      = Param{Name: "key", Needed: true}
	member   = Param{Name: "node", About: "only this member"}
	ringSize = Param{Name: "of", About: "the partitions of the ring, from GET /v1/backup; if it has been resized since, an export goes on and a backup gets conflict", Of: 0}
	since    = Param{Name: "since", About: "only what is newer: a time such as 2027-01-01T00:00:00Z, or an age such as 15m", Own: true}

	deferredParams = []Param{
		{Name: "key", About: "only the calls that are addressed to it"},
		{Name: "limit", About: "1 to 10000; 100 by default", Of: 0, Own: true},
		{Name: "retrying", About: "true: only the calls whose last try has failed", OneOf: []string{"true", "false"}, Own: true},
	}
)

// routes lists the routes with parameters or a larger body limit. A parameter known to any route is
// tolerated by all, unless it is Own, so that clients can send the same ones everywhere.
var routes = map[string]route{
	"GET /v1/kv/{bucket}/{key}": {params: []Param{quorumR, primaryR, sloppy, timeout}},
	"PUT /v1/kv/{bucket}/{key}": {body: codec.MaxValue, params: []Param{quorumW, primaryW, sloppy, timeout, {
		Name: "expires", About: "when the value expires, as in 2027-01-01T00:00:00Z", Alike: []string{"ttl", "ex", "px", "exat", "pxat", "expiry", "max_age"},
	}}},
	"DELETE /v1/kv/{bucket}/{key}": {params: []Param{quorumW, primaryW, sloppy, timeout}},
	"GET /v1/kv/{bucket}": {params: []Param{
		{Name: "list", About: "keys or values", Needed: true, OneOf: []string{"keys", "values"}, Alike: []string{"keys", "values"}},
		quorumR, sloppy, timeout,
		{Name: "prefix", About: "only keys that begin with it; the answer is one page, in key order", Own: true},
		{Name: "limit", About: "keys on the page, 1 to 10000; 1000 by default", Of: 0, Own: true},
		{Name: "cursor", About: "next, from the last line of the previous page", Own: true, Alike: []string{"after", "next", "continuation"}},
	}},
	"POST /v1/import":        {body: codec.MaxValue, params: []Param{bucket, quorumW, primaryW, sloppy, timeout}},
	"DELETE /v1/kv/{bucket}": {params: []Param{quorumW, primaryW, sloppy, timeout}},
	"GET /v1/ping":           {params: []Param{{Name: "key", About: "the empty key if there is none"}, bucket, timeout}},
	"GET /v1/preflist": {params: []Param{key, bucket, service, {
		Name: "n", About: "length of the list, 1 to 7; the service's replica count by default", Of: 0, Alike: []string{"n_val", "replicas"},
	}}},
	"GET /v1/explain": {params: []Param{key, bucket, service, {
		Name: "record", About: "the key under which the service stores the record, if that is not key", Own: true,
	}}},
	"POST /v1/services/{service}/{method}/{key}": {params: []Param{timeout}},
	"GET /v1/services/{service}/{method}/{key}":  {params: []Param{{Name: "args", About: "the arguments, as JSON", Own: true}, timeout}},
	"POST /v1/services/{service}/{method}": {params: []Param{
		{Name: "limit", About: "asks a coverage query for a page of 1 to 1000 items", Of: 0, Own: true},
		{Name: "after", About: "the next of the last item of the page before", Own: true},
		timeout,
	}},
	"GET /v1/pending/{service}":             {params: deferredParams},
	"GET /v1/parked/{service}":              {params: deferredParams},
	"GET /v1/vnodes":                        {params: []Param{{Name: "node", About: "name"}, {Name: "service", About: "name"}, {Name: "partition", Of: 0}}},
	"GET /metrics":                          {params: []Param{{Name: "name[]", About: "only the metrics of that name; may be repeated", Many: true}}},
	"GET /v1/export/{partition}":            {params: []Param{{Name: "bucket", About: "of this bucket only; of all, if none is named"}, ringSize}},
	"POST /v1/backup/{service}/{partition}": {params: []Param{ringSize}},
	"GET /v1/restore/{service}/{partition}": {params: []Param{{Name: "of", About: "partitions of the ring", Needed: true, Of: 0}}},
	"GET /v1/base/{service}/{partition}":    {params: []Param{{Name: "of", About: "partitions of the ring", Needed: true, Of: 0}}},
	"POST /v1/restore/{service}/{partition}": {body: MaxRecords, params: []Param{
		{Name: "of", About: "partitions of the ring that the records are from", Needed: true, Of: 0},
		{Name: "missing", About: "store only the keys of kv that do not exist", Of: false},
	}},
	"POST /v1/standby/import/begin": {body: MaxRecords},
	"GET /v1/standby": {params: []Param{
		{Name: "confirm", About: "have raft's majority confirm the answer, which may otherwise lag behind a change of role; for admins", Of: false},
	}},
	"POST /v1/standby/import/records": {body: MaxRecords, params: []Param{{Name: "archive", About: "the id of the archive", Needed: true}}},
	"POST /v1/work/{service}/report":  {body: work.MaxBody},
	"POST /v1/work/{service}/command": {body: work.MaxBody},
	"POST /v1/merge/{service}":        {body: MaxRecords},
	"GET /v1/state/{service}": {params: []Param{
		key,
		{Name: "bucket", About: "that of the key's commands; empty by default"},
		{Name: "cursor", About: "a next of an earlier answer: the maps are shown from there on", Own: true},
	}},
	"DELETE /v1/state/{service}": {params: []Param{key, {Name: "bucket", About: "that of the key's commands; empty by default"}}},
	"GET /v1/watch": {params: []Param{
		bucket,
		{Name: "prefix", About: "only keys that begin with it", Own: true},
		{Name: "from", About: "the id of an event, to continue after it; now by default", Own: true, Alike: []string{"position", "since", "after"}},
	}},
	"GET /v1/cluster/events": {params: []Param{
		member, since,
		{Name: "kind", About: "only events of this kind", Own: true},
		{Name: "limit", About: "1 to 1000; 100 by default", Of: 0, Own: true},
	}},
	"POST /v1/node/drain":         {params: []Param{forceDrain}},
	"POST /v1/nodes/{node}/drain": {params: []Param{forceDrain}},
	"GET /v1/history":             {params: []Param{member, since}},
	"GET /v1/traffic":             {params: []Param{member}},
	"GET /v1/nodes/{node}/log":    {params: []Param{{Name: "limit", About: "1 to 1000; 200 by default", Of: 0, Own: true}}},
}

var forceDrain = Param{Name: "force", About: "even if another node is out, so that a stop would end a majority", Of: false, Own: true}

// Params are the parameters of a route, written as in the routing table.
func Params(route string) []Param { return routes[route].params }

// MaxBody is how many bytes the body of a request for a route may have.
func MaxBody(route string) int64 {
	if n := routes[route].body; n > 0 {
		return n
	}
	return MaxJSON
}

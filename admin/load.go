package admin

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Insights collects diagnostics from all live members. The results name those that did not answer
// within a second or are too old to support the request.
type Insights interface {
	// Load returns a summary of each node's load.
	Load(ctx context.Context) (LoadView, error)
	// Vnodes returns the vnodes that match q, sorted by service, partition and slot.
	Vnodes(ctx context.Context, q VnodesQuery) (VnodesView, error)
	// Explain reports a key's placement and each node's copy of it.
	Explain(ctx context.Context, bucket string, key []byte) (ExplainView, error)
}

// LoadView is the answer to GET /v1/load. Counters start at zero when a node starts.
type LoadView struct {
	At       time.Time  `json:"at"`        // by the clock of the node that answers
	Nodes    []NodeLoad `json:"nodes"`     // by name
	BucketUS []float64  `json:"bucket_us"` // upper bounds of the latency buckets, in microseconds; the last bucket is unbounded
	Silent   []string   `json:"silent"`    // members that are up but did not report
}

// NodeLoad is the load of one node.
type NodeLoad struct {
	Node       string       `json:"node"`
	Commands   RequestsView `json:"commands"`
	Queries    RequestsView `json:"queries"`
	Open       int          `json:"open"`     // vnodes that have been used since the start
	Unopened   int          `json:"unopened"` // slots whose files are not open: their records are not counted
	Queue      int          `json:"queue"`    // requests and tasks that wait for a vnode
	Deepest    int          `json:"deepest"`  // length of the longest vnode queue
	Busy       int          `json:"busy"`     // vnodes stuck in one request
	Records    int64        `json:"records"`  // tombstones included
	Bytes      int64        `json:"bytes"`    // size of the records' keys and values
	DiskFree   int64        `json:"disk_free"`
	DiskTotal  int64        `json:"disk_total"` // 0: not known
	DiskLevel  int          `json:"disk_level"` // 0: there is room, 1: low, 2: critical
	LogBytes   int64        `json:"log_bytes"`
	TableBytes int64        `json:"table_bytes"` // size of the memtables
	CPUSeconds float64      `json:"cpu_seconds"` // CPU time of the node's process
	Memory     int64        `json:"memory"`      // bytes that the process holds from the OS; 0 if unknown
}

// RequestsView has the statistics of the client requests that a node received.
type RequestsView struct {
	Count   uint64   `json:"count"`
	Failed  uint64   `json:"failed"`
	Seconds float64  `json:"seconds"` // sum of the latencies
	Buckets []uint64 `json:"buckets"` // requests per bucket of LoadView.BucketUS; trailing zeros are omitted
}

// VnodesQuery filters vnodes. Empty fields match all.
type VnodesQuery struct {
	Node      string // name
	Service   string
	Partition *int
}

// VnodesView is the answer to GET /v1/vnodes.
type VnodesView struct {
	Vnodes []VnodeView `json:"vnodes"`
	Silent []string    `json:"silent"` // members that are up but did not report
}

// VnodeView is one vnode.
type VnodeView struct {
	Node      string `json:"node"`
	Service   string `json:"service"`
	Partition int    `json:"partition"`
	Slot      int    `json:"slot"`          // -1 for a fallback or a vnode awaiting removal
	For       string `json:"for,omitempty"` // for a fallback, the node that it stands in for
	State     string `json:"state"`         // serving, switching, catching up, waiting, lost, gone or idle
	Reason    string `json:"reason,omitempty"`
	Queue     int    `json:"queue"`
	Busy      bool   `json:"busy,omitempty"`
	Requests  uint64 `json:"requests"`   // since it was opened
	LatencyUS int64  `json:"latency_us"` // recent latency, sampled from 1 request in 16; 0 without samples
	Records   *int64 `json:"records"`    // tombstones included; null: its file is not open, or cannot be read
	Live      *int64 `json:"live"`       // without tombstones
	Bytes     *int64 `json:"bytes"`

	Consensus *ConsensusView `json:"consensus,omitempty"` // absent unless the partition's log is in use
}

// insightRoutes returns the routes served by Insights.
func (a *api) insightRoutes() []route {
	return []route{
		{"GET", "/v1/load", "requests, latencies, queues, records and disk space of each node", answer(a.getLoad)},
		{"GET", "/v1/vnodes", "?node=N&service=S&partition=P: state, queue, latency and size of vnodes", answer(a.getVnodes)},
		{"GET", "/v1/explain", "?bucket=B&key=K: where a key belongs, and what each node holds of it", answer(a.getExplain)},
	}
}

func (a *api) getLoad(r *http.Request) (any, error) {
	view, err := a.node.Load(r.Context())
	view.Nodes = orEmpty(view.Nodes)
	view.BucketUS = orEmpty(view.BucketUS)
	view.Silent = orEmpty(view.Silent)
	for i := range view.Nodes {
		n := &view.Nodes[i]
		n.Commands.Buckets = orEmpty(n.Commands.Buckets)
		n.Queries.Buckets = orEmpty(n.Queries.Buckets)
	}
	return view, err
}

func (a *api) getVnodes(r *http.Request) (any, error) {
	form := r.URL.Query()
	q := VnodesQuery{Node: form.Get("node"), Service: form.Get("service")}
	if s := form.Get("partition"); s != "" {
		p, err := strconv.Atoi(s)
		if err != nil || p < 0 {
			return nil, wire.Errorf(wire.BadRequest, "partition is %q; it is a number from 0 on", s)
		}
		q.Partition = &p
	}
	view, err := a.node.Vnodes(r.Context(), q)
	view.Vnodes = orEmpty(view.Vnodes)
	view.Silent = orEmpty(view.Silent)
	return view, err
}

// ExplainView is the answer to GET /v1/explain.
type ExplainView struct {
	Service   string           `json:"service,omitempty"` // absent for kv
	Record    string           `json:"record,omitempty"`  // with a service, the key of the record that is shown
	Bucket    string           `json:"bucket"`
	Key       string           `json:"key"`
	Hash      string           `json:"hash"` // 160 bits in hexadecimal
	Epoch     uint64           `json:"epoch"`
	Partition int              `json:"partition"`
	Index     string           `json:"index"`
	Gen       uint64           `json:"gen"`
	Preflist  []PreflistEntry  `json:"preflist"`
	Props     wire.BucketProps `json:"props"`           // the bucket's properties
	Exact     bool             `json:"exact,omitempty"` // the bucket is exact, by its properties or by default
	Copies    []CopyView       `json:"copies"`
	Agree     bool             `json:"agree"`   // all replicas answered, with the same version or without a value
	Verdict   string           `json:"verdict"` // human-readable summary

	Leader string `json:"leader,omitempty"` // the node that leads the partition, if one does; its copy has the term and lease
}

// CopyView is what one node holds of a key, in its slot or as a hint for another node.
type CopyView struct {
	Service string      `json:"service,omitempty"` // absent for kv
	Node    string      `json:"node"`
	Slot    int         `json:"slot"`          // -1: no slot of the ring
	For     string      `json:"for,omitempty"` // for a hint, the node that it is kept for
	State   string      `json:"state"`         // the vnode's state; empty if unknown
	Found   bool        `json:"found"`         // a record or a tombstone exists
	Deleted bool        `json:"deleted"`       // the record is a tombstone
	Version string      `json:"version,omitempty"`
	Written *time.Time  `json:"written,omitempty"` // time of the record's stamp
	By      string      `json:"by,omitempty"`      // the node that stamped it
	Bytes   int         `json:"bytes"`             // size of the record's value
	Values  []ValueView `json:"values"`            // one, or siblings, the newest first
	Error   string      `json:"error,omitempty"`   // why the copy could not be read

	Consensus *ConsensusView `json:"consensus,omitempty"` // absent unless the partition's log is in use
}

// ValueView is one value of a key.
type ValueView struct {
	Bytes   int        `json:"bytes"`
	Preview string     `json:"preview"`           // the start of the value
	Text    bool       `json:"text"`              // the preview is text, not hexadecimal
	Cut     bool       `json:"cut,omitempty"`     // the preview is truncated
	Expires *time.Time `json:"expires"`           // null: never
	Expired bool       `json:"expired,omitempty"` // it reads as absent
}

// serviceInsights is a Node that locates the records of other services than kv.
type serviceInsights interface {
	ExplainService(ctx context.Context, service, bucket string, key, record []byte) (ExplainView, error)
	ServicePreflist(ctx context.Context, service, bucket string, key []byte, n int) ([]PreflistEntry, error)
}

var errOnlyKV = wire.Errorf(wire.NotSupported, "this node locates only the keys of kv")

// addressOf returns the service that q names, empty for kv, and the bucket. Only kv has a default bucket.
func addressOf(q url.Values) (service, bucket string) {
	service = q.Get("service")
	if service != "" && service != codec.Service {
		return service, q.Get("bucket")
	}
	return "", cmp.Or(q.Get("bucket"), defaultBucket)
}

func (a *api) explain(ctx context.Context, q url.Values) (ExplainView, error) {
	service, bucket := addressOf(q)
	key, record := q.Get("key"), q.Get("record")
	node := a.can.serviceInsights
	switch {
	case key == "" && (service == "" || !q.Has("key")):
		return ExplainView{}, wire.Errorf(wire.BadRequest, "which key? pass ?key=K")
	case service == "" && record != "":
		return ExplainView{}, wire.Errorf(wire.BadRequest, "record needs a service other than kv, whose records are named by bucket and key")
	case service == "":
		return a.node.Explain(ctx, bucket, []byte(key))
	case node == nil:
		return ExplainView{}, errOnlyKV
	}
	return node.ExplainService(ctx, service, bucket, []byte(key), []byte(cmp.Or(record, key)))
}

func (a *api) preflist(ctx context.Context, q url.Values, n int) ([]PreflistEntry, error) {
	service, bucket := addressOf(q)
	node := a.can.serviceInsights
	switch {
	case service == "":
		return a.node.Preflist(ctx, bucket, []byte(q.Get("key")), n)
	case node == nil:
		return nil, errOnlyKV
	}
	list, err := node.ServicePreflist(ctx, service, bucket, []byte(q.Get("key")), n)
	for i := range list {
		list[i].Service = service
	}
	return list, err
}

func (a *api) getExplain(r *http.Request) (any, error) {
	view, err := a.explain(r.Context(), r.URL.Query())
	view.Preflist = orEmpty(view.Preflist)
	view.Copies = orEmpty(view.Copies)
	for i := range view.Copies {
		view.Copies[i].Values = orEmpty(view.Copies[i].Values)
	}
	return view, err
}

package admin

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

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
	if service = q.Get("service"); service != "" && service != codec.Service {
		return service, q.Get("bucket")
	}
	return "", cmp.Or(q.Get("bucket"), defaultBucket)
}

func (a *api) explain(ctx context.Context, q url.Values) (ExplainView, error) {
	service, bucket := addressOf(q)
	key, record := q.Get("key"), q.Get("record")
	node, ok := a.node.(serviceInsights)
	switch {
	case key == "" && (service == "" || !q.Has("key")):
		return ExplainView{}, wire.Errorf(wire.BadRequest, "which key? pass ?key=K")
	case service == "" && record != "":
		return ExplainView{}, wire.Errorf(wire.BadRequest, "record needs a service other than kv, whose records are named by bucket and key")
	case service == "":
		return a.node.Explain(ctx, bucket, []byte(key))
	case !ok:
		return ExplainView{}, errOnlyKV
	}
	return node.ExplainService(ctx, service, bucket, []byte(key), []byte(cmp.Or(record, key)))
}

func (a *api) preflist(ctx context.Context, q url.Values, n int) ([]PreflistEntry, error) {
	service, bucket := addressOf(q)
	node, ok := a.node.(serviceInsights)
	switch {
	case service == "":
		return a.node.Preflist(ctx, bucket, []byte(q.Get("key")), n)
	case !ok:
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
	view.Preflist, view.Copies = orEmpty(view.Preflist), orEmpty(view.Copies)
	for i := range view.Copies {
		view.Copies[i].Values = orEmpty(view.Copies[i].Values)
	}
	return view, err
}

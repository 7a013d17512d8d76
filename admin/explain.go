package admin

import (
	"cmp"
	"net/http"
	"time"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// ExplainView is the answer to GET /v1/explain.
type ExplainView struct {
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
	Agree     bool             `json:"agree"`   // all replicas answered with the same version
	Verdict   string           `json:"verdict"` // human-readable summary

	Leader string `json:"leader,omitempty"` // the node that leads the partition, if one does; its copy has the term and lease
}

// CopyView is what one node holds of a key, in its slot or as a hint for another node.
type CopyView struct {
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

func (a *api) getExplain(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	if q.Get("key") == "" {
		problem.Write(w, r, wire.Errorf(wire.BadRequest, "which key? pass ?key=K"))
		return
	}
	view, err := a.node.Explain(r.Context(), cmp.Or(q.Get("bucket"), defaultBucket), []byte(q.Get("key")))
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	view.Preflist, view.Copies = orEmpty(view.Preflist), orEmpty(view.Copies)
	for i := range view.Copies {
		view.Copies[i].Values = orEmpty(view.Copies[i].Values)
	}
	writeJSON(w, http.StatusOK, view)
}

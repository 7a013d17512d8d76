package admin

import (
	"net/http"
	"time"

	"github.com/ringcore/ringcore/admin/problem"
)

// RepairRequest is the body of POST /v1/repair. It selects one partition, the partitions of one
// node, or all partitions if it is empty.
type RepairRequest struct {
	Partition *int   `json:"partition,omitempty"`
	Node      string `json:"node,omitempty"` // name or id
}

// RepairStarted is the answer to POST /v1/repair.
type RepairStarted struct {
	ID         string   `json:"id"`
	Partitions int      `json:"partitions"` // number of partitions being repaired
	Nodes      []string `json:"nodes"`      // the nodes that share the work
	Skipped    []int    `json:"skipped"`    // partitions of which no replica could be reached
}

// RepairsView is the answer to GET /v1/repairs.
type RepairsView struct {
	Repairs  []RepairView   `json:"repairs"`  // the newest first
	Compared []ComparedView `json:"compared"` // by partition
}

// RepairView is one node's part of a repair.
type RepairView struct {
	ID         string     `json:"id"`
	Node       string     `json:"node"`
	Partitions int        `json:"partitions"` // partitions assigned to this node
	Done       int        `json:"done"`       // partitions finished
	Failed     int        `json:"failed"`     // finished partitions that were not compared with every live replica
	Started    time.Time  `json:"started"`
	Ended      *time.Time `json:"ended"`     // null while it runs
	Compared   int64      `json:"compared"`  // records compared
	Sent       int64      `json:"sent"`      // records that were missing or stale on another replica
	Received   int64      `json:"received"`  // records that were missing or stale on this node
	Unreached  []string   `json:"unreached"` // nodes whose replicas were down or catching up
	Errors     []string   `json:"errors"`    // the first few
}

// ComparedView says when a node last compared its replica of a partition with all
// others that were up.
type ComparedView struct {
	Partition int        `json:"partition"`
	Node      string     `json:"node"`
	At        time.Time  `json:"at"`
	Floor     *time.Time `json:"floor"` // tombstone GC watermark: the time up to which all replicas agreed; null if unknown
}

func (a *api) postRepair(w http.ResponseWriter, r *http.Request) {
	var req RepairRequest
	if err := readJSON(w, r, &req); err != nil {
		problem.Write(w, r, err)
		return
	}
	started, err := a.node.Repair(r.Context(), req)
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	a.log.Info("repair begun", "repair", started.ID, "items", started.Partitions)
	started.Nodes, started.Skipped = orEmpty(started.Nodes), orEmpty(started.Skipped)
	writeJSON(w, http.StatusAccepted, started)
}

func (a *api) getRepairs(r *http.Request) (any, error) {
	view, err := a.node.Repairs(r.Context())
	view.Repairs, view.Compared = orEmpty(view.Repairs), orEmpty(view.Compared)
	for i := range view.Repairs {
		r := &view.Repairs[i]
		r.Unreached, r.Errors = orEmpty(r.Unreached), orEmpty(r.Errors)
	}
	return view, err
}

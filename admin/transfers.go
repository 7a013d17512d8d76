package admin

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// Transferring limits and aborts transfers.
type Transferring interface {
	// SetLimits applies the limits set in req, and returns all limits.
	SetLimits(ctx context.Context, req LimitsRequest) (LimitsView, error)
	// AbortTransfer aborts an open transfer, which is then retried.
	AbortTransfer(ctx context.Context, req AbortRequest) error
}

// Limits bound the concurrency and rate of a node's transfers. In a request, an unset field is left
// unchanged. A rate of -1 means unlimited.
type Limits struct {
	In       int   `json:"in,omitempty"`        // transfers that a node receives at a time
	Out      int   `json:"out,omitempty"`       // transfers that a node sends at a time
	Pair     int   `json:"pair,omitempty"`      // transfers at a time between the same two nodes
	BytesIn  int64 `json:"bytes_in,omitempty"`  // bytes per second that a node receives
	BytesOut int64 `json:"bytes_out,omitempty"` // bytes per second that a node sends
}

// LimitsRequest is the body of POST /v1/transfers/limits.
type LimitsRequest struct {
	Node   string `json:"node"`  // name or id; empty for the cluster-wide defaults
	Reset  bool   `json:"reset"` // return to the defaults
	Limits        // what is to change
}

// LimitsView is the limits in force.
type LimitsView struct {
	Limits                   // cluster-wide defaults
	Nodes  map[string]Limits `json:"nodes,omitempty"` // overrides, by node name
}

// AbortRequest is the body of POST /v1/transfers/abort.
type AbortRequest struct {
	Session string `json:"session"`
	Reason  string `json:"reason"` // free text, shown in the history
}

// EndedView is a transfer that has ended.
type EndedView struct {
	Session   string    `json:"session"`
	Kind      string    `json:"kind"`
	Partition int       `json:"partition"`
	Slot      int       `json:"slot"`
	From      string    `json:"from"`
	To        string    `json:"to"`
	Outcome   string    `json:"outcome"`          // committed or aborted
	Reason    string    `json:"reason,omitempty"` // why it was aborted
	Records   int64     `json:"records"`
	Bytes     int64     `json:"bytes"`
	Started   time.Time `json:"started,omitzero"` // started and ended may come from different nodes' clocks
	Ended     time.Time `json:"ended,omitzero"`
	Seconds   float64   `json:"seconds"`
}

func (a *api) getLimits(r *http.Request) (any, error) {
	view, err := a.node.Transfers(r.Context())
	return view.Limits, err
}

// limitsBody is a LimitsRequest that tells an explicit 0 from an absent limit. That would silently change nothing,
// although the caller may have meant to pause transfers.
type limitsBody struct {
	Node     string `json:"node"`
	Reset    bool   `json:"reset"`
	In       *int   `json:"in"`
	Out      *int   `json:"out"`
	Pair     *int   `json:"pair"`
	BytesIn  *int64 `json:"bytes_in"`
	BytesOut *int64 `json:"bytes_out"`
}

func (a *api) postLimits(r *http.Request, body limitsBody) (any, error) {
	req := LimitsRequest{Node: body.Node, Reset: body.Reset}
	err := errors.Join(
		copyLimit("in", body.In, &req.In), copyLimit("out", body.Out, &req.Out), copyLimit("pair", body.Pair, &req.Pair),
		copyLimit("bytes_in", body.BytesIn, &req.BytesIn), copyLimit("bytes_out", body.BytesOut, &req.BytesOut))
	if err != nil {
		return nil, err
	}
	a.log.Info("change of transfers' limits asked for", "node", req.Node)
	return a.node.SetLimits(r.Context(), req)
}

// copyLimit copies a limit that is present in the request, and rejects 0.
func copyLimit[T int | int64](name string, from, to *T) error {
	switch {
	case from == nil:
		return nil
	case *from == 0:
		return wire.Errorf(wire.BadRequest, "%s is 0: give a number, or reset for the default", name)
	}
	*to = *from
	return nil
}

func (a *api) postAbort(r *http.Request, req AbortRequest) (any, error) {
	if req.Session == "" {
		return nil, wire.Errorf(wire.BadRequest, `which transfer? pass "session" of /v1/transfers`)
	}
	a.log.Info("abort of a transfer asked for", "transfer", req.Session)
	return committed{true}, a.node.AbortTransfer(r.Context(), req)
}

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
	started.Nodes = orEmpty(started.Nodes)
	started.Skipped = orEmpty(started.Skipped)
	writeJSON(w, r, http.StatusAccepted, started)
}

func (a *api) getRepairs(r *http.Request) (any, error) {
	view, err := a.node.Repairs(r.Context())
	view.Repairs = orEmpty(view.Repairs)
	view.Compared = orEmpty(view.Compared)
	for i := range view.Repairs {
		r := &view.Repairs[i]
		r.Unreached = orEmpty(r.Unreached)
		r.Errors = orEmpty(r.Errors)
	}
	return view, err
}

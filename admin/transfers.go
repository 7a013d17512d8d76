package admin

import (
	"context"
	"errors"
	"net/http"
	"time"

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

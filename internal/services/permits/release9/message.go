package release9

import (
	"cmp"
	"time"

	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Request is a message between the keeper, which grants a task's permits, and a node's desk, which uses them. With an
// Update it comes from the keeper. Otherwise it is a farewell, or a nudge, by which a desk asks the keeper for an
// update.
type Request struct {
	Name   permits.Name `json:"name"`
	From   ring.NodeID  `json:"from"`
	To     ring.NodeID  `json:"to"` // any other member that receives the request forwards it there
	Term   term         `json:"term"`
	Update *update      `json:"update,omitempty"`

	Formerly  []string `json:"formerly,omitempty"`   // the task's earlier names
	Farewell  bool     `json:"farewell,omitempty"`   // the sender stops, and runs no tries
	HoldsNone bool     `json:"holds_none,omitempty"` // the sender's desk has no permit
	Process   int64    `json:"process,omitempty"`    // when the sender was started; 0 from or through release 8
}

// Reply answers a Request.
type Reply struct {
	Term   term    `json:"term"`
	Report *report `json:"report,omitempty"` // nil for a nudge, and for an update that is out of date

	Process int64 `json:"process,omitempty"` // as in Request
}

// term identifies the period in which one node is the keeper of a task's permits, like a term of Raft.
type term struct {
	Number uint64      `json:"number"`
	Keeper ring.NodeID `json:"keeper"`
}

func (t term) after(other term) bool {
	return cmp.Or(cmp.Compare(t.Number, other.Number), cmp.Compare(t.Keeper, other.Keeper)) > 0
}

// update carries new grants and delays from the keeper to a desk. Each desk has at most one in flight.
type update struct {
	permits.Update
	Number uint64         `json:"number"`          // rises by one within a term
	Lease  *time.Duration `json:"lease,omitempty"` // how much longer the desk may use its permits
}

// report is a desk's reply to an update. Its counts include the permits that this update has granted.
type report struct {
	permits.Report
	Idle   time.Duration `json:"idle,omitempty"`  // how long the desk had been without an update before this one
	Obeyed term          `json:"obeyed,omitzero"` // with Survey: the latest earlier term in which the desk had an update; zero from release 8

	Forgotten time.Duration `json:"forgotten,omitempty"` // how much longer workers may use permits of the node's previous process
}

package permits

import (
	"cmp"
	"time"

	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Capability is the cluster's feature flag for shared limits. Until all members have it, each node enforces the limits
// on its own.
const Capability = taskcall.LimitCapability

// groupsPerMessage bounds the size of an update and of a report.
const groupsPerMessage = 1024

// Name identifies a task that has a limit.
type Name struct {
	Service string `json:"service"`
	Task    string `json:"task"`
}

// Request is a message between the keeper, which grants a task's permits, and a node's desk, which uses them. With an
// Update it comes from the keeper. Otherwise it is a farewell, or a nudge, by which a desk asks the keeper for an
// update.
type Request struct {
	Name   Name        `json:"name"`
	From   ring.NodeID `json:"from"`
	To     ring.NodeID `json:"to"` // any other member that receives the request forwards it there
	Term   term        `json:"term"`
	Update *update     `json:"update,omitempty"`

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
	Number uint64  `json:"number"`           // rises by one within a term
	Survey bool    `json:"survey,omitempty"` // the desk is to report all its groups
	Grants []grant `json:"grants,omitempty"`
	Delays []delay `json:"delays,omitempty"`

	Lease *time.Duration `json:"lease,omitempty"` // how much longer the desk may use its permits

	TermAge time.Duration `json:"term_age,omitempty"` // the time since the keeper's term began: see termClock
}

type grant struct {
	Group   string `json:"group"`
	Permits int    `json:"permits"`

	// These are the times at which tries may start, if the limit has a rate: see slot.go.
	Timings []sentTiming `json:"timings,omitempty"` // one for each permit
	Renewed []sentTiming `json:"renewed,omitempty"` // new times for tries that have missed theirs
}

// sentTiming says when a permit was granted, and when its try may start. Both are relative to the sending of the
// update, so the nodes' clocks need not agree.
type sentTiming struct {
	Granted time.Duration `json:"granted"`
	Slot    time.Duration `json:"slot"`
}

// delay says for how long a group gets no permit. All desks remember long delays, so that a new keeper can learn them.
type delay struct {
	Group string        `json:"group"`
	Pause time.Duration `json:"pause,omitempty"` // what is left of the pause that a task's RetryAfter has caused
	Gap   time.Duration `json:"gap,omitempty"`   // the time until the rate allows the next try
}

// report is a desk's reply to an update: the groups whose state has changed. Its counts include the permits that this
// update has granted.
type report struct {
	Rule   Rule    `json:"rule"`
	Survey bool    `json:"survey,omitempty"` // a list of all groups begins here, and ends with the first report without More
	More   bool    `json:"more,omitempty"`
	Groups []usage `json:"groups,omitempty"`

	Idle   time.Duration `json:"idle,omitempty"`  // how long the desk had been without an update before this one
	Obeyed term          `json:"obeyed,omitzero"` // with Survey: the latest earlier term in which the desk had an update; zero from release 8

	Forgotten time.Duration `json:"forgotten,omitempty"` // how much longer workers may use permits of the node's previous process
}

// Rule is a limit as the program of one node declares it.
type Rule struct {
	taskcall.Limit
	OnNode int `json:"on_node"` // the most tries that run at once on the node, in all groups together

	Reserve int `json:"reserve,omitempty"` // how many of OnNode are reserved for groups that run few tries: see share.hasRoom
}

// usage is the state of one group at a desk.
type usage struct {
	delay
	Wanted int  `json:"wanted,omitempty"`
	Held   int  `json:"held,omitempty"`
	Unused int  `json:"unused,omitempty"` // positive if the desk's newest permit has come back without a try
	Lifted bool `json:"lifted,omitempty"` // an operator has ended the pause

	Late int           `json:"late,omitempty"` // how many held permits have missed their start time, and need a new one
	Took time.Duration `json:"took,omitempty"` // the longest time from grant to try, among the permits that came too late
}

// schedule says when a group's pause ends and when its rate allows the next try, on this node's clock. It is sent to
// other nodes as a delay.
type schedule struct{ pausedUntil, nextTry time.Time }

func (s schedule) opens() time.Time { return later(s.pausedUntil, s.nextTry) }

func (s schedule) delay(group string, now time.Time) delay {
	return delay{Group: group, Pause: max(s.pausedUntil.Sub(now), 0), Gap: max(s.nextTry.Sub(now), 0)}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

package permits

import (
	"cmp"
	"time"

	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Capability says that all members answer a Request. Until then each node keeps its own permits.
const Capability = taskcall.LimitCapability

// groupsPerMessage bounds the size of an update and of a report.
const groupsPerMessage = 1024

// Name is a task that has a limit.
type Name struct {
	Service string `json:"service"`
	Task    string `json:"task"`
}

// Request is a keeper's update for a desk. Without one it is a nudge, by which a desk asks the keeper for an update.
type Request struct {
	Name   Name        `json:"name"`
	From   ring.NodeID `json:"from"`
	To     ring.NodeID `json:"to"` // any other member passes the request on
	Term   term        `json:"term"`
	Update *update     `json:"update,omitempty"`

	Formerly  []string `json:"formerly,omitempty"`   // the task's earlier names
	Farewell  bool     `json:"farewell,omitempty"`   // the sender stops, and runs no tries
	HoldsNone bool     `json:"holds_none,omitempty"` // the sender's desk has no permit
}

// Reply answers a Request.
type Reply struct {
	Term   term    `json:"term"`
	Report *report `json:"report,omitempty"` // nil for a nudge, and for an update that is out of date
}

// term is the time in which one node keeps a task's permits.
type term struct {
	Number uint64      `json:"number"`
	Keeper ring.NodeID `json:"keeper"`
}

func (t term) after(other term) bool {
	return cmp.Or(cmp.Compare(t.Number, other.Number), cmp.Compare(t.Keeper, other.Keeper)) > 0
}

// update is what has changed at the keeper. One is under way to each desk at a time.
type update struct {
	Number uint64  `json:"number"`           // rises by one within a term
	Survey bool    `json:"survey,omitempty"` // the desk is to report all its groups
	Grants []grant `json:"grants,omitempty"`
	Delays []delay `json:"delays,omitempty"`

	Lease *time.Duration `json:"lease,omitempty"` // what is left of it

	TermAge time.Duration `json:"term_age,omitempty"` // see termClock
}

type grant struct {
	Group   string `json:"group"`
	Permits int    `json:"permits"`

	// These are for a limit with a rate: see slot.go.
	Timings []sentTiming `json:"timings,omitempty"` // of each permit
	Renewed []sentTiming `json:"renewed,omitempty"` // for tries that have missed their slots
}

// sentTiming is a timing, relative to the time at which its update is sent.
type sentTiming struct {
	Granted time.Duration `json:"granted"`
	Slot    time.Duration `json:"slot"`
}

// delay says for how long a group gets no permit. All desks remember the long ones, so that these outlast their keeper.
type delay struct {
	Group string        `json:"group"`
	Pause time.Duration `json:"pause,omitempty"` // after a RetryAfter
	Gap   time.Duration `json:"gap,omitempty"`   // because of the rate
}

// report is what has changed at a desk, counting the grants of the update that it answers.
type report struct {
	Rule   Rule    `json:"rule"`
	Survey bool    `json:"survey,omitempty"` // a list of all groups begins here, and ends with the first report without More
	More   bool    `json:"more,omitempty"`
	Groups []usage `json:"groups,omitempty"`

	Idle time.Duration `json:"idle,omitempty"` // the time since the update before
}

// Rule is a limit as the program of one node declares it.
type Rule struct {
	taskcall.Limit
	OnNode int `json:"on_node"` // tries at once, in all groups together

	Reserve int `json:"reserve,omitempty"` // of OnNode: see share.hasRoom
}

// usage is the state of one group at a desk.
type usage struct {
	delay
	Wanted int  `json:"wanted,omitempty"`
	Held   int  `json:"held,omitempty"`
	Unused int  `json:"unused,omitempty"` // positive if the desk's newest permit has come back without a try
	Lifted bool `json:"lifted,omitempty"` // an operator has ended the pause

	Late int           `json:"late,omitempty"` // of Held: the tries that have missed their slots, and wait for new ones
	Took time.Duration `json:"took,omitempty"` // the longest that a permit has taken which came after its slot
}

// schedule is a delay on the clock of one node.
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

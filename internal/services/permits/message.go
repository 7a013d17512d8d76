package permits

import (
	"time"

	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Capability is the cluster's feature flag for shared limits. Until all members have it, each node enforces the limits
// on its own. From RecordsVersion on, permits are records.
const (
	Capability     = taskcall.LimitCapability
	RecordsVersion = 2
)

// These bound the size of a message, and of the writes of one command.
const (
	groupsPerMessage  = 1024
	permitsPerMessage = 4096
)

// Name identifies a task that has a limit.
type Name struct {
	Service string `json:"service"`
	Task    string `json:"task"`
}

// request is the body of a command to the home. It has one of its last two fields.
type request struct {
	From     ring.NodeID `json:"from"`
	Greeting *greeting   `json:"greeting,omitempty"`
	Sync     *syncing    `json:"sync,omitempty"`
}

// greeting says what a node knows about the home's past: see head.go.
type greeting struct {
	Unused bool `json:"unused,omitempty"` // no try has ever run under a limit in this cluster
	Young  bool `json:"young,omitempty"`  // the home is too young to have granted a permit
	Loss   bool `json:"loss,omitempty"`   // the home may have lost records

	Close   bool `json:"close,omitempty"`   // the cluster goes back to the protocol of release 9
	Settled bool `json:"settled,omitempty"` // all its tries have records, and it knows of no worker that could run a limited one
}

// syncing is all that one desk has to tell the keeper. Each desk has at most one in flight.
type syncing struct {
	Names   []Name        `json:"names"`             // the task's present name, and its former ones
	Term    uint64        `json:"term,omitempty"`    // of the last reply
	Process uint64        `json:"process"`           // tells the node's processes apart
	Number  uint64        `json:"number"`            // rises by one
	Trip    time.Duration `json:"trip,omitempty"`    // the shortest round trip in this term
	Longest time.Duration `json:"longest,omitempty"` // the longest lease that a try of the task may have
	Report  *Report       `json:"report"`

	First    uint64   `json:"first"`              // the number for the first permit of the reply; the others follow it
	Void     uint64   `json:"void,omitempty"`     // so many numbers before First were for replies that have not arrived
	Released []uint64 `json:"released,omitempty"` // the records to delete
	Renewed  []uint64 `json:"renewed,omitempty"`  // the records that are still in use
	Claimed  []record `json:"claimed,omitempty"`  // the records to write without asking: see lease.go
}

// reply answers a syncing.
type reply struct {
	Update
	Term    uint64   `json:"term"`              // identifies the keeper
	Unknown []uint64 `json:"unknown,omitempty"` // those of Renewed that have no record
	Poll    bool     `json:"poll,omitempty"`    // the keeper's nudges do not reach the desk

	Refused doubt         `json:"refused,omitempty"` // if set, the sync has had no effect, and must be repeated
	Next    time.Duration `json:"next,omitempty"`    // the time until the ledger's next timer; 0 if it has none
}

// Update carries new grants and delays from the keeper to a desk.
type Update struct {
	Survey bool    `json:"survey,omitempty"` // the desk is to report all its groups
	Grants []grant `json:"grants,omitempty"`
	Delays []delay `json:"delays,omitempty"`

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

// delay says for how long a group gets no permit. The desks remember long delays too, in case the home loses them.
type delay struct {
	Group string        `json:"group"`
	Pause time.Duration `json:"pause,omitempty"` // what is left of the pause that a task's RetryAfter has caused
	Gap   time.Duration `json:"gap,omitempty"`   // the time until the rate allows the next try
}

// Report has the groups whose state has changed at a desk.
type Report struct {
	Rule   Rule    `json:"rule"`
	Survey bool    `json:"survey,omitempty"` // a list of all groups begins here, and ends with the first report without More
	More   bool    `json:"more,omitempty"`
	Groups []usage `json:"groups,omitempty"`
}

// Rule is a limit as the program of one node declares it.
type Rule struct {
	taskcall.Limit
	OnNode int `json:"on_node"` // the most tries that run at once on the node, in all groups together

	Reserve int `json:"reserve,omitempty"` // how many of OnNode are reserved for groups that run few tries: see share.hasRoom

	Remote        bool          `json:"remote,omitempty"` // the tries run on workers
	WorkerTimeout time.Duration `json:"-"`
}

// RuleOf returns the rule of a task.
func RuleOf(policy *taskcall.Policy) Rule {
	rule := Rule{Limit: policy.Limit, OnNode: policy.OnNode(), Remote: policy.Remote, WorkerTimeout: policy.WorkerTimeout}
	if policy.Grouped && policy.AtOnce == 0 && policy.Limit.AtOnce == 0 { // or one hanging group could fill the node
		rule.Reserve = rule.OnNode / placesPerReserved
	}
	return rule
}

// placesPerReserved sets Rule.Reserve: one in eight of the tries that a node may run at once is reserved for groups that run few.
const placesPerReserved = 8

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

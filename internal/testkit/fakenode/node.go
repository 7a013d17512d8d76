package fakenode

import (
	"sync"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// State is what a Node shows. A test replaces its slices and maps, and never changes them.
type State struct {
	Err      error // every view and change fails with it
	NotReady bool  // Drain sets it too

	Ring         admin.RingView
	Members      []admin.MemberView
	Transfers    admin.TransfersView
	Status       admin.StatusView      // without what Ring, Members and Transfers say
	Preflist     []admin.PreflistEntry // of every key
	Explain      admin.ExplainView     // of every key
	Capabilities []admin.CapabilityView
	Services     []admin.ServiceView
	Metrics      []admin.Metric

	// Load and Vnodes get the number of calls of Node.Load so far, so that counters can rise.
	Load   func(looks int) admin.LoadView
	Vnodes func(looks int) admin.VnodesView

	Repairs admin.RepairsView
	Started map[string]admin.RepairStarted // by the node that a repair names; "" stands for all other repairs

	Plan       admin.PlanView // while nothing is staged
	StagedPlan admin.PlanView // otherwise, without the hash and the changes

	Keys       []string // of the records of every partition
	Unreadable []int    // partitions whose backup fails
}

// Requests is what has reached a Node.
type Requests struct {
	Joins    []admin.JoinRequest
	Changes  []admin.ChangeRequest
	Commits  []string // hashes of plans
	Cleared  bool     // the plan
	Repairs  []admin.RepairRequest
	Preflist PreflistQuery     // the last
	Vnodes   admin.VnodesQuery // the last
}

// PreflistQuery is the arguments of Node.Preflist.
type PreflistQuery struct {
	Bucket, Key string
	N           int
}

// users embeds admin.Users under another name than that of its method Users.
type users = admin.Users

// Node is the member n1 of a cluster that does not exist. It is safe for concurrent use.
type Node struct {
	admin.Hub
	admin.Observer // nil
	users          // nil

	Log admin.LogTail

	mu      sync.Mutex // guards the fields below
	state   State
	asked   Requests
	looks   int // calls of Load
	buckets map[string]wire.BucketProps
	staged  []admin.PlanChange
}

var _ admin.Node = (*Node)(nil)

// New returns a Node that shows s.
func New(s State) *Node { return &Node{state: s, buckets: make(map[string]wire.BucketProps)} }

// Set changes what the node shows.
func (n *Node) Set(change func(*State)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change(&n.state)
}

// Asked returns what has reached the node so far.
func (n *Node) Asked() Requests {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.asked
}

func (n *Node) current() State {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.state
}

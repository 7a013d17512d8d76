package metadata

import (
	"fmt"

	"github.com/ringcore/ringcore/internal/services/unknownfields"
	"github.com/ringcore/ringcore/metadata/ring"
)

// ChangeKind says what a Change changes.
type ChangeKind string

// The kinds of changes. They are stored in raft's log, so never rename or remove one.
const (
	ChangeJoin         ChangeKind = "join"          // Node, which is staged, gets a share
	ChangeLeave        ChangeKind = "leave"         // Node hands off its slots and leaves
	ChangeReplace      ChangeKind = "replace"       // Node hands off exactly its slots to New and leaves
	ChangeForceRemove  ChangeKind = "force-remove"  // Node, stopped for good, is removed without handoff
	ChangeForceReplace ChangeKind = "force-replace" // Node is removed without handoff, and New takes its slots
	ChangeDown         ChangeKind = "down"          // Node cannot be reached
	ChangeWeight       ChangeKind = "weight"        // set Node's weight to Number
	ChangeZone         ChangeKind = "zone"          // set Node's zone to Zone
	ChangeReplicas     ChangeKind = "replicas"      // set the cluster's replica count to Number
	ChangeService      ChangeKind = "service"       // set the replica count of Service to Number

	ChangeRemoveService ChangeKind = "remove-service" // delete Service and its data on all members
	ChangePartitions    ChangeKind = "partitions"     // raise the number of partitions to Number; the present one cancels that

	changeUnknownFields ChangeKind = unknownfields.Name // give Service the setting UnknownFields
)

// Change is one topology change. State.applyChange applies it.
type Change struct {
	Kind    ChangeKind  `json:"kind"`
	Node    ring.NodeID `json:"node,omitempty"` // the subject; in a replacement, the node that leaves
	New     ring.NodeID `json:"new,omitempty"`  // the successor in a replacement
	Number  int         `json:"number,omitempty"`
	Zone    string      `json:"zone,omitempty"`
	Service string      `json:"service,omitempty"`
	// Stopped is the operator's assertion that Node is stopped for good. Forced changes require it, because a
	// running node would keep serving its data.
	Stopped bool `json:"stopped,omitempty"`

	UnknownFields string `json:"unknown_fields,omitempty"` // refuse or warn
}

// String describes c, with node ids.
func (c *Change) String() string { return c.Words(func(id ring.NodeID) string { return string(id) }) }

// Words describes c, with the node names that name returns.
func (c *Change) Words(name func(ring.NodeID) string) string {
	switch c.Kind {
	case ChangeReplace, ChangeForceReplace:
		return fmt.Sprintf("%s %s by %s", c.Kind, name(c.Node), name(c.New))
	case ChangeWeight:
		return fmt.Sprintf("weight of %s: %d", name(c.Node), c.Number)
	case ChangeZone:
		return fmt.Sprintf("zone of %s: %q", name(c.Node), c.Zone)
	case ChangeService:
		return fmt.Sprintf("replicas of service %s: %d", c.Service, c.Number)
	case changeUnknownFields:
		return fmt.Sprintf("%s of service %s: %s", c.Kind, c.Service, c.UnknownFields)
	case ChangeRemoveService:
		return "remove service " + c.Service
	case ChangePartitions:
		return fmt.Sprintf("partitions: %d", c.Number)
	case ChangeReplicas:
		return fmt.Sprintf("replicas: %d", c.Number)
	}
	return fmt.Sprintf("%s %s", c.Kind, name(c.Node))
}

// sameSubject reports whether a later c takes the place of o in a plan.
func (c *Change) sameSubject(o *Change) bool {
	if c.Kind != o.Kind || c.Node != o.Node || c.Service != o.Service {
		return false
	}
	switch c.Kind {
	case ChangeWeight, ChangeZone, ChangeReplicas, ChangeService, ChangePartitions, changeUnknownFields:
		return true
	}
	return false
}

// Forces reports whether c removes a member without handoff.
func (c *Change) Forces() bool { return c.Kind == ChangeForceRemove || c.Kind == ChangeForceReplace }

// removes reports whether c removes a member, with or without handoff.
func (c *Change) removes() bool {
	return c.Kind == ChangeLeave || c.Kind == ChangeReplace || c.Forces()
}

// Stage adds c to the staged plan, which has no effect until CommitPlan. It is Refused if c is invalid
// after the changes staged before it. It is idempotent.
func Stage(c Change) Command { return Command{Op: opStage, Changes: []Change{c}} }

// StageJoin admits m as a member without slots until its join is committed. If the plan is cleared, m is
// removed and may join again.
func StageJoin(m Member) Command {
	return Command{Op: opStage, Member: &m, Changes: []Change{{Kind: ChangeJoin, Node: m.ID}}}
}

// Make applies c at once. It leaves the staged plan alone.
func Make(c Change) Command { return Command{Op: opChange, Changes: []Change{c}} }

// ClearPlan forgets what is staged.
func ClearPlan() Command { return Command{Op: opClear} }

// CommitPlan applies the staged plan, all or nothing. It is a Conflict unless hash equals the current
// State.PlanHash.
func CommitPlan(hash string) Command { return Command{Op: opCommitPlan, Plan: hash} }

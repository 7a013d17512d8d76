package admission

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Facts are all that a verdict depends on. The zero value of each is the ordinary state, so a caller leaves out what
// it does not know: the router knows only of a resize, and a vnode knows all but Joining.
type Facts struct {
	// The node.
	Joining  bool // it is about to give up its data, to join another cluster
	Stopping bool
	Hold     bool // new transactions and deliveries wait, for a cut, a resize or a demotion

	// The cluster.
	Role   ring.Role  // for the slot's service
	Resize ring.Phase // 0 without a resize

	// The slot.
	Phase      Phase
	Reason     string // why it is Lost or Stranded
	Voters     Voters
	Conversion Conversion // of the request's bucket or service
	Unapplied  bool       // it has become the only replica, and its log has writes that its records lack

	// The ring that the request was planned with, against the slot's.
	Plan        Plan
	ModeChanged bool // it was planned for a leader although its bucket has none, or the reverse
}

// Conversion says whether a slot has yet to be converted to a new mode, replica count or role.
type Conversion uint8

// The states of a conversion.
const (
	Converted Conversion = iota
	Converting
	ConvertingWithoutRoom // its disk is full, so that may take any time
)

// Quiescing reports whether Decide tells Opening and Ending from Command. Finding out which a command is calls the
// service's code, which callers may skip otherwise.
func (f *Facts) Quiescing() bool { return f.Hold || f.Role == ring.Demoting }

// Decide says whether r may run now. The first rule that objects gives the verdict.
func Decide(f *Facts, r Request) Verdict {
	if f.Joining && r.is(queued&^queries) {
		return refuse(wire.Unavailable, "this node is joining another cluster")
	}
	if verdict := byGate(f, r); !verdict.Runs() {
		return verdict
	}
	if f.Stopping && r.is(commands) {
		return refuse(wire.ShuttingDown, "the node is stopping: the command was not run")
	}
	if verdict := byRole(f.Role, r); !verdict.Runs() {
		return verdict
	}
	if verdict := byResize(f.Resize, r); !verdict.Runs() {
		return verdict
	}
	// An exact query is right in either mode, since the log checks that this replica leads.
	if f.ModeChanged && r.is(routed) && !(r.Exact && r.is(queries)) {
		return refuse(wire.Stale, "the bucket or the service has changed")
	}
	if verdict := byConversion(f.Conversion, r); !verdict.Runs() {
		return verdict
	}
	if f.Hold && r.is(Opening|Backlog) {
		return Verdict{Action: WaitForHold}
	}
	// These bypass the log, so they would miss its writes or overtake them.
	if f.Unapplied && r.is(routed|Effect) && !r.Exact {
		return Verdict{Action: WaitForLog}
	}
	return Verdict{}
}

func byRole(role ring.Role, r Request) Verdict {
	switch {
	case r.Kind == Import && (role == ring.Primary || role == ring.Demoting):
		return refuse(wire.Refused, "this cluster is no standby, and imports nothing")
	case role == ring.Primary, r.Kind == Import:
		return Verdict{}
	case r.Exact && r.Retry:
		// A refusal says that nothing was done, and only the log knows that. If it lacks the first reply, the vnode
		// asks again, without Retry, before the command runs.
		return Verdict{}
	case r.Kind == Timer:
		return Verdict{Action: Wait}
	case role == ring.Restoring && r.is(routed&^Restore|Cover):
		return refuse(wire.Refused, "a restore is unfinished, and the cluster serves none of it: ringcore standby status says what to do")
	case role == ring.Standby && r.is(commands), role == ring.Demoting && r.is(commands&^(Ending|Deferred)):
		return refuse(wire.Refused, wire.ReadOnly+": send them to the primary, or see ringcore standby status")
	}
	return Verdict{}
}

func byResize(phase ring.Phase, r Request) Verdict {
	switch {
	case phase < ring.Paused:
		return Verdict{}
	case r.Kind == Operation:
		return Verdict{Action: Wait}
	case r.is(Forwarded | commands&^Import), // their router cannot report the pause until it has an answer
		r.is(Effect|Merge) && phase == ring.Sealed: // until then they pass, since their commands have run
		return refuse(wire.Busy, "the ring is being resized")
	}
	return Verdict{}
}

func byConversion(c Conversion, r Request) Verdict {
	switch {
	case c == Converted:
		return Verdict{}
	case r.is(Compare | ExactCover): // the slot may lack a write, or have a record that was deleted
		return refuse(wire.Unavailable, "the partition is being converted")
	case !r.is(routed):
		return Verdict{}
	case c == ConvertingWithoutRoom:
		return refuse(wire.NotReadable, "the slot is being converted, and its disk is full")
	case r.goesElsewhere():
		return refuse(wire.NotReadable, "the slot is being converted")
	}
	return Verdict{Action: Wait}
}

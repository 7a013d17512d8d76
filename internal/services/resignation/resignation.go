// Package resignation lets a node ask the members to have their calls of WhileLeading return, before it does something that
// takes the lead from them. The protocol is in docs/maintainers/protocols/leading.md.
//
// A [Request] stands at each member until it is withdrawn, or has not been repeated for [Lease]. While it stands, no
// call begins in the partitions that it concerns. [Ask] starts goroutines, and waits for them.
package resignation

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	// Lease is how long a request stands unless it is repeated. Its withdrawal may be lost.
	Lease = 10 * time.Second
	// ShortGrace is how long an operator's command waits for the calls. With a silent member and a commit, that still fits into the
	// 10 s that the command line allows by default.
	ShortGrace = 3 * time.Second
	// CallTimeout is how long a member has to answer, on a network without delay. One that does not is left out.
	CallTimeout = 2 * time.Second
)

var pollPauses = system.Backoff{First: 10 * time.Millisecond, Limit: 200 * time.Millisecond}

// Scope says which calls are to return. The zero value is all.
type Scope struct {
	Service    string           `json:"service,omitempty"`    // only of this service
	Partitions []ring.Partition `json:"partitions,omitempty"` // only in these partitions
	Stops      bool             `json:"stops,omitempty"`      // only where a majority needs the sender, which is about to stop
}

// Covers reports whether a partition is within Service and Partitions.
func (s *Scope) Covers(service string, p ring.Partition) bool {
	ofService := s.Service == "" || s.Service == service
	return ofService && (len(s.Partitions) == 0 || slices.Contains(s.Partitions, p))
}

// Request is what a member is asked. It answers with the number of calls that have yet to return.
type Request struct {
	Scope
	From ring.NodeID `json:"from"`
	ID   uint64      `json:"id"` // tells the requests of one sender apart

	// Withdrawn ends the request, once the member has installed the ring of Epoch. With an older ring it would begin calls that
	// the change is about to interrupt.
	Withdrawn bool       `json:"withdrawn,omitempty"`
	Epoch     ring.Epoch `json:"epoch,omitempty"`
}

// Call sends a request to a member, and returns its answer. It must limit its own time.
type Call func(ctx context.Context, member ring.NodeID, r Request) (running int, err error)

// Ask repeats r until no call runs at any of the members, patience is over, or ctx ends. It leaves out a member that fails to answer,
// as one does that is down or runs release 9. It returns the members at which r stands.
func Ask(ctx context.Context, call Call, members []ring.NodeID, r Request, patience time.Duration) (asked []ring.NodeID) {
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	asked, running := Send(ctx, call, members, r) // also without patience, or a member might hold calls that nobody releases
	answering := asked
	for pauses := pollPauses; running > 0 && pauses.Sleep(waiting); {
		answering, running = Send(waiting, call, answering, r)
	}
	return asked
}

// Send sends r to all members at once. It returns those that have answered, and the sum of their answers.
func Send(ctx context.Context, call Call, members []ring.NodeID, r Request) (answered []ring.NodeID, running int) {
	counts := make([]int, len(members))
	errs := make([]error, len(members))
	var calls sync.WaitGroup
	for i, member := range members {
		calls.Go(func() { counts[i], errs[i] = call(ctx, member, r) })
	}
	calls.Wait()
	for i, member := range members {
		if errs[i] == nil {
			answered = append(answered, member)
			running += counts[i]
		}
	}
	return answered, running
}

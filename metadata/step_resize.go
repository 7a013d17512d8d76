package metadata

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A resize raises the number of partitions. It goes through the phases of ring.Split, each of which ends when all
// members have reported it:
//
//	copying → draining → paused → sealed → the switch
//	   ↑──────────┴─────────┴────────┘ a member gives the ballot up, or the replicas' logs differ
//
// Slots stay where they are meanwhile. Until the switch, a resize can be cancelled without a trace.

// Resize is the progress of a resize. Its size and phase are in the ring's policy.
type Resize struct {
	Begun ring.Epoch    `json:"begun"`
	Basis ring.Epoch    `json:"basis"`           // when the phase began
	Done  []ring.NodeID `json:"done,omitempty"`  // the members that have reported the phase
	Sum   uint64        `json:"sum,string"`      // of their reports
	Tries int           `json:"tries,omitempty"` // the ballots that were given up
	Why   string        `json:"why,omitempty"`   // the reason for giving up the last ballot
}

// ResizeDone reports that member id has finished the phase that began at basis. The sums of all members must add up
// to zero, or the ballot is given up.
func ResizeDone(id ring.NodeID, basis ring.Epoch, sum uint64) Command {
	return Command{Op: opResizeDone, Node: id, Basis: basis, Sum: sum}
}

// ResizeRetry returns from the phase that began at basis to copying, which lets requests run again.
func ResizeRetry(basis ring.Epoch, why string) Command {
	return Command{Op: opResizeRetry, Basis: basis, Reason: why}
}

// ResizeCancel cancels the resize that has begun at an epoch.
func ResizeCancel(begun ring.Epoch, why string) Command {
	return Command{Op: opResizeCancel, Basis: begun, Reason: why}
}

// ResizePending returns the members that have not reported the present phase of the resize.
func (s *State) ResizePending() []ring.NodeID {
	return slices.DeleteFunc(s.Others(""), func(id ring.NodeID) bool { return slices.Contains(s.Resize.Done, id) })
}

// setPartitions begins a resize to q partitions. The present number cancels one.
func (s *State) setPartitions(q int) error {
	now := s.Ring.Q()
	to := s.Ring.Policy.Split.To
	switch {
	case !ring.ValidPartitions(q):
		return wire.Errorf(wire.BadRequest, "%d partitions: must be a power of two from %d to %d", q, ring.MinPartitions, ring.MaxPartitions)
	case q == now:
		s.cancelResize("")
		s.ResizeCancelled = ""
		return nil
	case q == to:
		return nil
	case q < now:
		return wire.Errorf(wire.Refused, "%d partitions: the cluster has %d, and that number can only rise: for fewer, let a new cluster follow this one as a standby, and switch over", q, now)
	case to != 0:
		return s.resizing()
	case s.Ring.Policy.Role != ring.Primary:
		return wire.Errorf(wire.Refused, "%d partitions: the cluster is %s: promote it first, or let a new cluster of that size follow", q, s.Ring.Policy.Role)
	case s.Target != nil || len(s.Transfers) > 0 || s.Ring.Policy.Placing != 0:
		return wire.Errorf(wire.Refused, "%d partitions: slots are still moving: wait until ringcore transfers shows none", q)
	case s.Ring.Policy.Changed != 0:
		return wire.Errorf(wire.Refused, "%d partitions: a bucket or a service is still being converted: wait until ringcore cluster status no longer shows that", q)
	}
	s.editPolicy().Split = ring.Split{To: q, Phase: ring.Copying}
	s.Resize = &Resize{Begun: s.Epoch, Basis: s.Epoch}
	s.ResizeCancelled = ""
	return nil
}

// resizing is the refusal of a change that must wait for the resize.
func (s *State) resizing() error {
	return wire.Errorf(wire.Refused, "the ring is being resized to %d partitions: wait for that, or cancel it with ringcore cluster set partitions %d",
		s.Ring.Policy.Split.To, s.Ring.Q())
}

// fitResize is applyAll's check of a plan against a resize. Forced changes cancel one, since they cannot wait.
func (s *State) fitResize(forced bool) error {
	switch {
	case s.Resize == nil:
		return nil
	case s.Resize.Begun == s.Epoch && (forced || s.Ring.Policy.Changed != 0):
		return wire.Errorf(wire.Refused, "a resize cannot share a plan with a forced change, or with one of a service's replicas: commit that first")
	case forced:
		s.cancelResize("a member was removed by force")
	case s.Ring.Policy.Changed != 0:
		return s.resizing()
	}
	return nil
}

func (s *State) cancelResize(why string) {
	if s.Resize != nil {
		s.editPolicy().Split = ring.Split{}
		s.Resize = nil
		s.ResizeCancelled = why
	}
}

// resize applies a member's report.
func (s *State) resize(c *Command) (changed bool) {
	switch r := s.Resize; {
	case r == nil:
		return false
	case c.Op == opResizeCancel && c.Basis == r.Begun:
		s.cancelResize(c.Reason)
	case c.Op == opResizeRetry && c.Basis == r.Basis:
		s.retryResize(c.Reason)
	case c.Op == opResizeDone && c.Basis == r.Basis && slices.Contains(s.ResizePending(), c.Node):
		next := *r
		next.Done = append(slices.Clone(r.Done), c.Node)
		next.Sum = r.Sum + c.Sum
		s.Resize = &next
	default:
		return false
	}
	return true
}

// mostBallots bounds the ballots of one resize, each of which pauses the cluster.
const mostBallots = 12

func (s *State) retryResize(why string) {
	if s.Resize.Tries+1 == mostBallots {
		// The text becomes part of the State, which all versions must compute alike.
		s.cancelResize(fmt.Sprintf("%d tries to switch were given up, the last for this reason: %s", mostBallots, why))
		return
	}
	split := &s.editPolicy().Split
	split.Phase = ring.Copying
	split.Try = 0
	s.Resize = &Resize{Begun: s.Resize.Begun, Basis: s.Epoch, Tries: s.Resize.Tries + 1, Why: why}
}

// advanceResize follows every command: a phase also ends when the last member that it waits for leaves. at is the
// command's time.
func (s *State) advanceResize(at int64) error {
	switch r := s.Resize; {
	case r == nil:
		return nil
	case s.Ring.Policy.Changed != 0, s.Ring.Policy.Role != ring.Primary:
		return s.resizing()
	case len(s.ResizePending()) > 0:
		return nil
	case s.Ring.Policy.Split.Phase < ring.Sealed:
		split := &s.editPolicy().Split
		split.Phase++
		split.Try = cmp.Or(split.Try, s.Epoch)
		s.Resize = &Resize{Begun: r.Begun, Basis: s.Epoch, Tries: r.Tries, Why: r.Why}
	case r.Sum != 0:
		s.retryResize("the replicas of a partition had not applied the same log")
	case at == 0:
		s.retryResize("a member has left")
	default:
		s.switchRing(at)
	}
	return nil
}

// switchRing ends the resize: each partition's children take its place. A rebalance is due afterwards.
func (s *State) switchRing(at int64) {
	from := s.Ring.Q()
	s.Ring = s.Ring.Divided(s.Epoch, at)
	if floors := s.Floors; floors != nil {
		s.Floors = make([]Floor, s.Ring.Q())
		for p := range s.Floors {
			s.Floors[p] = floors[ring.Partition(p).Parent(len(s.Floors), from)]
		}
	}
	s.Resize = nil
	s.Target = nil
	s.Roster = s.Epoch
}

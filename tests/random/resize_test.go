package random

import (
	"fmt"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/workload"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

func (r *run) partitions() int { return r.running().Parts().Meta.Ring().Q() }

// resize raises the number of partitions. One of its phases, or the moment after the switch, meets much load and
// then a fault, a cancellation, a backup, or nothing. In the last case no call may fail.
func (r *run) resize() {
	from := r.partitions()
	to, phase := min(from<<(1+r.rand.IntN(4)/3), disturbance.MaxPartitions), ring.Copying+ring.Phase(r.rand.IntN(5))
	var commit time.Duration
	if r.rand.IntN(2) == 0 {
		commit = r.slowDownDisks()
	}
	meets, pause := r.rand.IntN(8), 4*intense
	if meets < 2 { // else transactions queue for their locks on a slow disk, and need most of their time without a resize
		pause = max(pause, 6*(commit+r.trips(2)))
	}
	r.stage(admin.ChangeRequest{Kind: "set", Partitions: &to})
	began := r.load.Mark()
	r.load.SetPause(pause)
	r.sleep(time.Millisecond, 200*time.Millisecond)
	r.insist("commit the plan", r.CommitPlan)
	r.awaitPhase(r.running(), from, phase)
	r.sleep(10*time.Microsecond, 50*time.Millisecond)
	cancelled := false
	switch meets {
	case 0, 1:
		r.awaitResize()
		time.Sleep(r.promised(stallLimit))
		r.wantNoErrors(began)
	case 2:
		r.backUp()
	case 3:
		_, err := r.running().Admin().Change(r.ctx(), admin.ChangeRequest{Kind: "set", Partitions: &from, Commit: true})
		r.c.Logf("cancel: %v", err)
		cancelled = true
		r.hold(time.Second)
	case 4:
		for _, n := range r.c.Nodes() {
			r.c.Kill(n)
		}
	default:
		r.faultInResize()
	}
	r.load.SetPause(busy)
	r.EndFaults()
	if st := r.awaitResize(); st.Ring.Q() != to && !cancelled && !strings.Contains(st.ResizeCancelled, "make room") { // a fault may fill a disk
		r.t.Errorf("the ring has %d partitions, not %d: %s", st.Ring.Q(), to, st.ResizeCancelled)
	}
	r.hold(time.Second)
}

// faultInResize holds one fault. If a node has failed, the others must serve once the ballot has had its time.
func (r *run) faultInResize() {
	f, victim := testcluster.Pick(r.rand, r.faults()), r.running()
	disturbance.InjectAt(r.c, r.rand, f, disturbance.Victim{Node: victim})
	d := testcluster.Between(r.rand, 100*time.Millisecond, 15*time.Second)
	pause := min(d, max(metadata.LongestTry, r.trips(roundtrip.Ballot)))
	if r.hold(pause); d > pause && f.Reach == disturbance.Fails && min(r.Replicas, len(r.Members())) >= 3 {
		defer r.startProbes("in a resize, through "+f.Name+" at "+victim.Name(), r.c.Others(victim))()
	}
	r.hold(d - pause)
}

// awaitPhase waits until n sees the resize of a ring of q in a phase, or later. The phase after the last is the switch.
func (r *run) awaitPhase(n *node.Node, q int, phase ring.Phase) {
	for end := time.Now().Add(r.c.Patience()); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if now := n.Parts().Meta.Ring(); now.Policy.Split.Phase >= phase || now.Q() > q {
			r.c.Logf("%s has %d partitions, and the resize is %+v", n.Name(), now.Q(), now.Policy.Split)
			return
		}
	}
	r.t.Fatalf("the resize stays %+v at %s", n.Parts().Meta.State().Resize, n.Name())
}

// awaitResize waits until all nodes have the same ring size, without a resize, and returns the state of one.
func (r *run) awaitResize() (st *metadata.State) {
	testcluster.Within(r.t, r.c.Patience(), "the resize ends", func() error {
		sizes := map[int]bool{}
		for _, n := range r.c.Nodes() {
			parts := n.Parts()
			if parts == nil {
				return fmt.Errorf("%s is starting", n.Name())
			}
			if st = parts.Meta.State(); st.Resize != nil || len(st.Plan) > 0 {
				return fmt.Errorf("at %s it is %+v, %+v", n.Name(), st.Ring.Policy.Split, st.Resize)
			}
			sizes[st.Ring.Q()], sizes[parts.Vnodes.Ring().Q()] = true, true
		}
		if len(sizes) != 1 {
			return fmt.Errorf("the nodes have the sizes %v", sizes)
		}
		return nil
	})
	r.c.Logf("%d partitions", st.Ring.Q())
	return st
}

// wantNoErrors checks the calls since a mark. A quorum bucket refuses transactions at any time.
func (r *run) wantNoErrors(since workload.Mark) {
	for kind, s := range r.load.Since(since, r.hasTimeToWait) {
		if len(s.Errors) > 0 && kind != workload.SwitchingTransactions {
			r.t.Errorf("%s: an error in a resize without faults: %s", kind, s.FirstError)
		}
	}
}

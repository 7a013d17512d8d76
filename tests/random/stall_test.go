package random

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

const handlerLimit = 15 * time.Second

// A stall is a timer or a message of the relay whose handler takes long.
type stall struct {
	Name    string
	Takes   time.Duration
	Message bool
}

var (
	planStall = typed.Command[stall, none]{Service: relayName, Name: "plan stall"}
	stalling  = typed.Command[stall, none]{Service: relayName, Name: "stall", Internal: true}
)

func onPlanStall(tx *ringcore.Tx, s *station, st stall) error {
	if slices.Contains(s.Planned, st.Name) {
		return nil
	}
	s.Planned = append(s.Planned, st.Name)
	if st.Message {
		return stalling.Send(tx, string(tx.Key()), st)
	}
	return stalling.At(tx, st.Name, tx.Now(), st)
}

func onStall(_ *ringcore.Tx, s *station, st stall) error {
	time.Sleep(st.Takes)
	s.Stalled = append(s.Stalled, st.Name)
	return nil
}

// stallHandler has a deferred command be slow or hang. A slow one runs once. One that hangs is named by the status,
// and is parked without a trace. wantRelayed finds the other calls of its partition that either has lost or doubled.
func (r *run) stallHandler() {
	key, hangs := fmt.Sprint(r.rand.IntN(relayKeys)), r.rand.IntN(2) == 0
	st := stall{Name: fmt.Sprint("stall at ", r.c.World().Elapsed()), Message: r.rand.IntN(2) == 0}
	st.Takes = testcluster.Between(r.rand, time.Second, handlerLimit-2*time.Second)
	if hangs {
		st.Takes = handlerLimit + 5*time.Second
	}
	r.insist("plan a stall", func(at *node.Node) error {
		_, err := planStall.Do(r.ctx(), at, key, st)
		return err
	})
	want := 1
	if hangs {
		want = 0
		r.c.AwaitLevel(r.running(), admin.Degraded, stalling.Name, fmt.Sprintf("key %q", key))
		r.dropStall()
	}
	r.hold(st.Takes) // by then an abandoned one has tried to write
	r.insist("read the station", func(at *node.Node) error {
		s, err := look.Do(r.ctx(), at, key, none{})
		if runs := len(slices.DeleteFunc(s.Stalled, func(name string) bool { return name != st.Name })); err == nil && runs != want {
			err = fmt.Errorf("%s has been committed %d times, want %d", st.Name, runs, want)
		}
		return err
	})
}

// dropStall waits until a stall is parked, and drops it. A drop may take effect although its request times out, so only
// the listing shows that there was one.
func (r *run) dropStall() {
	r.insist("find the parked stall", func(at *node.Node) error {
		parked, err := at.Admin().(admin.ServiceOperator).DeferredCalls(r.ctx(), relayName, admin.DeferredQuery{Parked: true, Limit: 2})
		if err == nil && (parked.Total != 1 || parked.Calls[0].Method != stalling.Name) {
			err = fmt.Errorf("parked: %+v", parked)
		}
		return err
	})
	r.insist("drop the parked stall", func(at *node.Node) error {
		_, err := at.Admin().(admin.ServiceOperator).Unpark(r.ctx(), relayName, admin.UnparkRequest{All: true}, true)
		return err
	})
}

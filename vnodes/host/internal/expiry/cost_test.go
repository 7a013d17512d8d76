package expiry_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

const timedRecords = 5000 // of 1 kB

// timedVnode's command writes every nth record, with a time of expiry in seconds; 0 for never.
type timedVnode struct{ expiringVnode }

func (timedVnode) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	var first, step, at int
	_, err := fmt.Sscan(string(cmd), &first, &step, &at)
	for i := first; i < timedRecords; i += step {
		tx.Put(fmt.Appendf(nil, "k%04d", i), fmt.Append(nil, at, strings.Repeat(" ", 1000)))
	}
	return nil, err
}

func (v timedVnode) Expires(r vnodes.Record) time.Time {
	v.looks.Add(1)
	var at int64
	fmt.Sscan(string(r.Value), &at)
	if at == 0 {
		return time.Time{}
	}
	return time.Unix(at, 0)
}

// timedSlot is a node with one slot of a timedVnode.
type timedSlot struct {
	*hosttest.Node
	t    *testing.T
	user timedVnode
}

// withTimedSlot runs a test on records that all have one time to live.
func withTimedSlot(t *testing.T, ttl time.Duration, test func(timedSlot)) {
	testenv.Long(t)
	sim.Bubble(t, func(t *testing.T) {
		s := timedSlot{t: t, user: timedVnode{expiringVnode{new(atomic.Int32)}}}
		s.Node = hosttest.NewWorld(t, 1, 1, func(n *hosttest.Node) {
			n.Services = []vnodes.Service{{Name: "kv", N: 1, New: func(ring.Partition) vnodes.Vnode { return s.user }}}
			n.Tune = func(c *env.Config) { c.SweepEvery = time.Second }
		}).Node(1)
		s.put(0, 1, ttl)
		if err := s.Host.Load().Env.Disk.Flush(); err != nil {
			t.Fatal(err)
		}
		s.wantSwept(0, 2*timedRecords)
		test(s)
	})
}

func (s timedSlot) put(first, step int, ttl time.Duration) {
	s.t.Helper()
	var at int64
	if ttl != 0 {
		at = time.Now().Add(ttl).Unix()
	}
	s.AwaitComparable(hosttest.PartitionOf("a"))
	if got := s.Command("a", fmt.Sprint(first, step, at)); got.Code != wire.OK {
		s.t.Fatal(got)
	}
}

// wantSwept waits for some sweeps. It checks how many records are gone in all, and how many were read since its last call.
func (s timedSlot) wantSwept(gone int64, mostLooks int32) {
	s.t.Helper()
	time.Sleep(10 * time.Second)
	got := timedRecords - s.StoreOf(hosttest.PartitionOf("a")).Digest().Live
	if looks := s.user.looks.Swap(0); got != gone || looks > mostLooks {
		s.t.Errorf("%d records are gone after %d were read, want %d after at most %d", got, looks, gone, mostLooks)
	}
}

func TestSweepReadsOnlyTheFewRecordsThatExpire(t *testing.T) {
	withTimedSlot(t, 0, func(s timedSlot) {
		s.put(0, 100, time.Second)
		s.wantSwept(50, 250)
	})
}

func TestSweepAmongManyThatExpireLater(t *testing.T) {
	withTimedSlot(t, time.Minute, func(s timedSlot) {
		s.put(1000, 1000, time.Second)
		s.wantSwept(4, timedRecords+50) // the first sweep divides the keys into zones
		s.Restart()
		s.put(1500, 1000, time.Second)
		s.wantSwept(8, 400)
		time.Sleep(time.Minute)
		s.wantSwept(timedRecords, 4*timedRecords)
	})
}

func TestRestartNeedsNoSurvey(t *testing.T) {
	withTimedSlot(t, 0, func(s timedSlot) {
		s.put(0, 1000, 5*time.Second)
		s.Restart()
		s.wantSwept(5, 50)
		s.put(1, 1000, 5*time.Second)
		s.Crash()
		s.Start()
		s.wantSwept(10, 50)
	})
}

// A program that keeps no schedule, such as an older release, leaves a saved one that lacks its writes.
func TestOutdatedScheduleIsIgnored(t *testing.T) {
	withTimedSlot(t, 0, func(s timedSlot) {
		type withoutExpiry struct {
			vnodes.Vnode
			vnodes.Merger
		}
		with := s.Services
		s.Services = []vnodes.Service{{Name: "kv", N: 1, New: func(ring.Partition) vnodes.Vnode { return withoutExpiry{s.user, s.user} }}}
		s.Restart()
		s.put(0, 1000, time.Second)
		s.Services = with
		s.Restart()
		s.wantSwept(5, timedRecords+400) // the survey, and five zones when they are due
	})
}

package expiry_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/expiry"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

const sweptRecords = 3*expiry.SweepChunk + 1

// expiringVnode fills its store on any command. Its last record has expired.
type expiringVnode struct{ looks *atomic.Int32 }

func (expiringVnode) Command(tx *vnodes.Tx, _ []byte) ([]byte, error) {
	for i := range sweptRecords - 1 {
		tx.Put(fmt.Append(nil, i), []byte("stays"))
	}
	tx.Put([]byte("last"), []byte("expired"))
	return nil, nil
}

func (expiringVnode) Merge(_ []byte, have, incoming vnodes.Record) vnodes.Record {
	if n := have.Stamp.Compare(incoming.Stamp); n > 0 || n == 0 && have.Deleted() {
		return have
	}
	return incoming
}

func (v expiringVnode) Expires(r vnodes.Record) time.Time {
	if v.looks.Add(1); string(r.Value) == "expired" {
		return time.UnixMilli(1)
	}
	return time.Time{}
}

func (expiringVnode) Expire(r vnodes.Record, _ time.Time) vnodes.Record {
	return vnodes.Record{Stamp: r.Stamp, Flags: vnodes.FlagTombstone}
}

// After a restart a survey finds what has expired. It stops when its time is over, continues from there,
// and is made once.
func TestSurvey(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		user := expiringVnode{new(atomic.Int32)}
		w := hosttest.NewWorld(t, 1, 1, func(n *hosttest.Node) {
			n.Services = []vnodes.Service{{Name: "kv", N: 1, New: func(ring.Partition) vnodes.Vnode { return user }}}
			n.Tune = func(c *env.Config) { c.SweepEvery = 1000 * time.Hour }
		})
		n, p := w.Node(1), hosttest.PartitionOf("a")
		n.MustPut("a", "all")
		m := n.Restart()
		n.AwaitComparable(p)
		v, werr := m.Slots.Open(m.Env.Services[wire.ServiceID("kv")], p, 0)
		if werr != nil {
			t.Fatal(werr)
		}
		user.looks.Store(0)
		survey := func(end time.Duration, looks int32, tombstones int) {
			t.Helper()
			err := expiry.Survey(t.Context(), v, time.Now().Add(end))
			if got := user.looks.Swap(0); err != nil || got < looks || got > looks+2 || n.Tombstones(p) != tombstones {
				t.Fatalf("%d records were looked at, want %d; %d tombstones; %v", got, looks, n.Tombstones(p), err)
			}
		}
		survey(0, 0, 0)
		if err := expiry.SurveySlice(t.Context(), v); err != nil || user.looks.Swap(0) != expiry.SweepChunk {
			t.Fatal("the first time slice:", err)
		}
		survey(time.Hour, sweptRecords-expiry.SweepChunk, 1)
		survey(time.Hour, 0, 1)
	})
}

package slot_test

import (
	"errors"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

func TestReconcileRefuses(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		_, n := hosttest.OneNode(t, 3, func(ring.Partition) vnodes.Vnode { return &mergingVnode{} })
		m, id := n.Host.Load(), wire.ServiceID("kv")
		if _, err := m.Reconcile(id+1, 0, nil); !errors.Is(err, &wire.Error{Code: wire.BadRequest}) {
			t.Errorf("no such service: %v", err)
		}
		if _, err := m.Reconcile(id, 0, [][]byte{{9}}); !errors.Is(err, wire.ErrBody) {
			t.Errorf("no records: %v", err)
		}
		record := func(v string) []byte {
			return storage.AppendWrites(nil, []storage.Write{{Key: []byte("a"), Record: vnodes.Record{Value: []byte(v)}}})
		}
		if _, err := m.Reconcile(id, 0, [][]byte{record("x"), record("panic")}); !errors.Is(err, service.ErrPanicked) {
			t.Errorf("a panic in Merge: %v", err)
		}
	})
}

// A read for records tells what the query has read, tombstones too, whatever the query
// makes of it; not what is not there, nor what is not durable.
func TestReadForRecords(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		n, s := scriptedNode(t)
		runScript(n, s, func(tx *vnodes.Tx) ([]byte, error) {
			tx.Put([]byte("x"), []byte("1"))
			tx.Put([]byte("y"), []byte("2"))
			tx.Delete([]byte("z"))
			return nil, nil
		})
		ask := func(query func(tx *vnodes.Tx) ([]byte, error)) hosttest.Answer {
			s.query = query
			r := hosttest.Request(wire.OpRead, n.World.Ring(), "kv", "a", "")
			r.Flags = wire.FlagRecords
			return n.Ask(r)
		}
		got := ask(func(tx *vnodes.Tx) ([]byte, error) {
			tx.Get([]byte("x"))
			tx.Get([]byte("z"))
			tx.Get([]byte("nothing"))
			return []byte("reply"), wire.Errorf(wire.NotFound, "says the service")
		})
		writes, err := storage.ParseWrites(got.Body)
		if err != nil || got.Code != wire.OK || len(writes) != 2 || string(writes[0].Record.Value) != "1" ||
			string(writes[1].Key) != "z" || !writes[1].Record.Deleted() || writes[1].Record.Stamp.IsZero() {
			t.Errorf("%v, %v, %v", got, writes, err)
		}
		if got := ask(func(*vnodes.Tx) ([]byte, error) { panic("as told") }); got.Code != wire.Internal {
			t.Errorf("a panic: %v", got)
		}
		if got := ask(func(tx *vnodes.Tx) ([]byte, error) { tx.Put([]byte("x"), nil); return nil, nil }); got.Code == wire.OK {
			t.Errorf("a query that writes: %v", got)
		}
	})
}

// A read whose deadline has passed is not done.
func TestLateReadIsDropped(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		n, s := scriptedNode(t)
		for i := range 2 {
			ran := false
			s.query = func(*vnodes.Tx) ([]byte, error) { ran = true; return nil, nil }
			r := hosttest.Request(wire.OpRead, n.World.Ring(), "kv", "a", "")
			if i == 1 { // the first has opened the vnode
				r.Deadline = time.Now().Add(-time.Second)
			}
			if got := n.Ask(r); ran != (i == 0) || i == 1 && got.Code != wire.Deadline {
				t.Errorf("%v, ran %v", got, ran)
			}
		}
	})
}

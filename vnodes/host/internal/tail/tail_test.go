package tail_test

import (
	"testing"
	"testing/synctest"

	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/tail"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// startingStore starts a tail in the middle of Append.
type startingStore struct {
	storage.Store
	v    *slot.Vnode
	tail *tail.Tail
}

func (s *startingStore) Append(writes []storage.Write, done func(error)) {
	s.tail = tail.Start(s.v)
	s.Store.Append(writes, done)
}

// A tail that begins while a record is being appended has its key, because its reader's sync may come too early for it.
func TestTailBegunDuringAppend(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		_, n := hosttest.OneNode(t, 1, func(p ring.Partition) vnodes.Vnode { return &hosttest.Vnode{P: p} })
		n.MustPut("a", "creates the file")
		st := &startingStore{v: hosttest.VnodeOf(n.Host.Load(), hosttest.PartitionOf("a"))}
		synctest.Wait()
		st.v.Do(func(v slot.Turn) {
			st.Store = v.Store.Use(st)
			defer v.Store.Use(st.Store)
			v.Append([]storage.Write{hosttest.Write("k", "v", 1)}, func(error) {})
		})
		if _, ok := st.tail.Take()["k"]; !ok {
			t.Error("the tail has missed the record")
		}
	})
}

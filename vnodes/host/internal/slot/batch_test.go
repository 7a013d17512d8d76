package slot_test

import (
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// markingVnode writes the record that a command names, and replies whether it was there.
type markingVnode struct{}

func (markingVnode) Command(tx *vnodes.Tx, key []byte) ([]byte, error) {
	old, _ := tx.Record(key)
	tx.Put(key, []byte("marked"))
	return old.Value, nil
}

// mapMarkingVnode is markingVnode for an entry of a map.
type mapMarkingVnode struct{}

func (mapMarkingVnode) Command(tx *vnodes.Tx, key []byte) ([]byte, error) {
	old, _ := tx.Map("m").Get(key)
	tx.Map("m").Put(key, []byte("marked"))
	return old, nil
}

func TestCommandsOfABatchHaveTheirOwnMaps(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 1, 1, func(n *hosttest.Node) {
			n.Services = []vnodes.Service{{Name: "kv", N: 1, New: func(ring.Partition) vnodes.Vnode { return mapMarkingVnode{} }}}
			n.TunedBy(func(c *env.Config) { c.Capability = func(string) int { return 1 } })
		})
		n := w.Node(1)
		r := hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "")
		r.Call.Flags = wire.CallBatch
		for _, key := range []string{"b", "a"} {
			r.Call.Body = (&wire.BatchedCall{Partition: r.Partition, Key: []byte(key), Body: []byte("entry")}).Append(r.Call.Body)
		}
		if a := n.Ask(r); a.Code != wire.OK {
			t.Fatalf("the batch: %v", a)
		}
		if a := n.Command("a", "entry"); string(a.Body) != "marked" {
			t.Errorf("the map of the second command: %v", a)
		}
	})
}

// A failure of one command's Tx, such as a damaged record, must not become the result of the others.
func TestBatchWithFailedTxIsRefused(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w, n := hosttest.OneNode(t, 1, func(ring.Partition) vnodes.Vnode { return markingVnode{} })
		r := hosttest.Request(wire.OpCommand, w.Ring(), "kv", "a", "")
		r.Call.Flags = wire.CallBatch
		for _, key := range []string{"valid", ""} {
			r.Call.Body = (&wire.BatchedCall{Partition: r.Partition, Key: r.Call.Key, Body: []byte(key)}).Append(r.Call.Body)
		}
		if a := n.Ask(r); a.Code != wire.Refused {
			t.Errorf("the batch: %v, want it refused", a)
		}
		if a := n.Command("a", "valid"); a.Code != wire.OK || len(a.Body) > 0 {
			t.Errorf("the valid command alone: %v", a)
		}
	})
}

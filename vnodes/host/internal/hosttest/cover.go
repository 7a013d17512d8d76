package hosttest

import (
	"context"
	"errors"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

// Cover is Manager.Cover, retried while the slot polls for hints, as it does after a restart or a stall.
func (n *Node) Cover(ctx context.Context, c *wire.CoverCall, emit func(*wire.Item) error) (err error) {
	n.World.T.Helper()
	n.World.Until("the slot takes coverage calls", func() bool {
		err = n.Host.Load().Cover(ctx, c, emit)
		return !errors.Is(err, &wire.Error{Code: wire.Unavailable}) || n.Phase(ring.Partition(c.Partition)) == admission.Proposed
	})
	return err
}

// Pairs is a vnode whose commands write several records at once: "set v k1 k2 …", and
// "del k1 …".
type Pairs struct{}

func (Pairs) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	words := strings.Fields(string(cmd))
	for _, key := range words[1:] {
		switch {
		case words[0] == "del":
			tx.Delete([]byte(key))
		case key != words[1]:
			tx.Put([]byte(key), []byte(words[1]))
		}
	}
	return nil, nil
}

// Fold returns what a fold of node n's copy of p has.
func (n *Node) Fold(p ring.Partition, body []byte, each func(it *wire.Item)) (map[string]string, error) {
	r := n.World.Ring()
	c := &wire.CoverCall{Service: wire.ServiceID("kv"), Partition: uint16(p), Gen: uint64(r.Gen(p)), Epoch: uint64(r.Epoch), Fold: true, Body: body}
	got := make(map[string]string)
	err := n.Cover(context.Background(), c, func(it *wire.Item) error {
		if each != nil {
			each(it)
		}
		if !it.Deleted {
			got[string(it.Key)] = string(it.Value)
		}
		return nil
	})
	return got, err
}

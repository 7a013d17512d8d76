package repair_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/repair"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// laggingPeer is a Stream to a replica whose tree differs for some rounds.
type laggingPeer struct {
	env.Stream
	lag   uint64
	asked uint64
}

func (p *laggingPeer) WriteFrame(h *wire.Header, _ []byte) error             { p.asked = h.ID; return nil }
func (p *laggingPeer) Dial(context.Context, ring.NodeID) (env.Stream, error) { return p, nil }
func (*laggingPeer) Flush() error                                            { return nil }
func (*laggingPeer) SetDeadline(time.Time) error                             { return nil }

func (p *laggingPeer) ReadFrame() (wire.Frame, error) {
	var leaves storage.Leaves
	if p.asked <= p.lag {
		leaves.Set(1)
	}
	return wire.Frame{Header: wire.Header{ID: p.asked}, Body: leaves[:]}, nil
}

// sizedStore claims a size.
type sizedStore struct {
	storage.Store
	bytes int64
}

func (s *sizedStore) Digest() storage.Digest { return storage.Digest{Bytes: s.bytes} }

// A large slot gives writes in flight more time to arrive, before it lists its records.
func TestLargeSlotComparesTreesLonger(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		n := hosttest.NewWorld(t, 1, 1, func(n *hosttest.Node) {
			n.TunedBy(func(c *env.Config) { c.SettleTime, c.CompareEvery = time.Hour, -1 })
		}).Node(1)
		seed(n, compareP, old("k", 1, "v"))
		m, st := n.Host.Load(), n.StoreOf(compareP)
		sized := new(sizedStore)
		sized.Store = st.Use(sized)
		defer st.Use(sized.Store)
		for size, lists := range map[int64]bool{1 << 10: true, 1 << 40: false} {
			sized.bytes = size
			if differ, err := m.Repairer.CompareTrees(hosttest.VnodeOf(m, compareP), &laggingPeer{lag: repair.TreeRounds + 1}); err != nil || differ != lists {
				t.Errorf("%d bytes: a listing follows: %v; %v", size, differ, err)
			}
		}
	})
}

// Neither side compares a replica that is about to get what it lacks from its leader.
func TestCompareWaitsForACatchUp(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 2, 2, quickCompares)
		for i := 1; i <= 2; i++ {
			restore := w.Node(i).Host.Load().Repairer.PretendCatchUp()
			w.Until("a comparison is refused", func() bool {
				_, err := w.Node(1).Host.Load().Repairer.CompareOnce(compareP)
				return errors.Is(err, &wire.Error{Code: wire.NotReadable})
			})
			restore()
		}
	})
}

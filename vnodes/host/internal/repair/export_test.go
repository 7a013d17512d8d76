package repair

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const (
	TreeRounds  = treeRounds
	RunsKept    = runsKept
	HeadsAtOnce = headsAtOnce
)

// CompareOnce compares p by hash trees. whole reports that all replicas were found equal in the end.
func (rp *Part) CompareOnce(p ring.Partition) (whole bool, err error) {
	o, err := rp.compare(p)
	return o.whole(), err
}

// CompareTrees compares v's hash tree with that of the node which d dials, and reports whether they keep differing.
func (rp *Part) CompareTrees(v *slot.Vnode, d env.Dialer) (differ bool, err error) {
	cp := rp.comparer
	p, err := transfer.Dial(context.Background(), &env.Env{Config: env.Config{Dialer: d}, Rings: cp.Rings}, "", wire.OpCompare, 0, 0)
	if err != nil {
		return false, err
	}
	c := exchange{
		comparer: cp, pipe: p, leaves: storage.AllLeaves(),
		side: &comparedSlot{Needs: cp.Needs, svc: v.Service, p: v.ID.Partition, gen: v.Gate().Gen},
	}
	err = c.compareTrees()
	return !c.leaves.Empty(), err
}

type catchingUp struct{ Logs }

func (catchingUp) CatchesUp(service.VnodeID) bool { return true }

// PretendCatchUp has comparisons take every slot for one that is catching up with its leader.
func (rp *Part) PretendCatchUp() (restore func()) {
	logs := rp.comparer.Logs
	rp.comparer.Logs = catchingUp{logs}
	return func() { rp.comparer.Logs = logs }
}

func (rp *Part) Round()                                   { rp.round(0) }
func (rp *Part) CollectInMemory()                         { rp.gc.collectInMemory() }
func (rp *Part) Keeps(t uint64) ([]ring.Partition, error) { return rp.gc.keeps(t) }

package matrix

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	histories "github.com/ringcore/ringcore/internal/testkit/workload"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// stallLimit is by how much the failure of one node may delay a request.
const stallLimit = 2 * time.Second

// history is a workload of package workload, whose judges check the history of the answers.
type history struct {
	*trial
	kinds []histories.Kind
	load  *histories.Load
}

func newTransactions(tr *trial) workload {
	return &history{trial: tr, kinds: []histories.Kind{histories.Lists}}
}

func (*history) services(disturbance.Release, *testcluster.Process) []ringcore.Service { return nil }

func (h *history) start() {
	h.load = histories.StartAmong(h.t, h.c, h.stage.Serving, histories.Options{Kinds: h.kinds, Pause: time.Second})
}

func (h *history) judge() []complaint {
	var cs complaints
	healthy := h.load.Mark()
	err := h.await(func() error {
		for _, kind := range h.kinds {
			if s := h.load.Since(healthy)[kind]; s.Written == 0 {
				return fmt.Errorf("%s: none of %d calls has written since the cluster was healed. %s", kind, s.Calls, s.FirstError)
			}
		}
		return nil
	})
	if err != nil {
		cs.add(isStuck, "%v", err)
	}
	for _, kind := range h.kinds {
		unreadable, wrong := h.load.Verdict(kind)
		if unreadable != nil {
			cs.add(isStuck, "%s: %v", kind, unreadable)
		}
		if wrong != nil {
			cs.add(isWrong, "%s: %v", kind, wrong)
		}
	}
	return cs.list()
}

// keys is the workload of exact and leaderless keys. Beside the histories, it times writes through the nodes that no row hits.
type keys struct {
	history

	mu     sync.Mutex
	stalls complaints
}

func newKeys(tr *trial) workload {
	tr.program.SwitchingBucket = histories.SwitchingBucket
	kinds := []histories.Kind{histories.ExactRegisters, histories.Counters, histories.QuorumRegisters, histories.SwitchingRegisters}
	return &keys{history: history{trial: tr, kinds: kinds}}
}

func (k *keys) start() {
	k.history.start()
	k.every(300*time.Millisecond, k.probe)
}

func (k *keys) probe() {
	key, began := fmt.Append(nil, k.rand.IntN(64)), time.Now()
	var through *node.Node
	err := k.call(func(ctx context.Context, on *node.Node) error {
		ready, _ := on.Admin().Ready()
		if !ready || k.wasHit(on) {
			return nil
		}
		through = on
		return on.KV().Put(ctx, "probes", key, key, kv.Options{})
	})
	took := time.Since(began)
	if through == nil || k.wasHit(through) || errors.Is(err, errCallerGone) || err == nil && took < stallLimit {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.stalls.add(isLate, "a put through %s at %s has taken %v: %v", through.Name(), clock(began), took, err)
}

func (k *keys) judge() []complaint {
	if k.mayStop() {
		return k.history.judge()
	}
	return append(k.history.judge(), k.stalls.list()...)
}

package permits

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/metadata/ring"
)

// provider is called by one partition on each node, whose tasks never run out.
type provider struct {
	*network
	steps  sync.Map // by node: how long its partition takes to start a try that has a permit
	remote bool     // the tries run on workers

	mu    sync.Mutex
	calls []time.Time
}

// serve has the provider called under a limit while a story lasts.
func (p *provider) serve(limit taskcall.Limit, story func()) {
	ctx, cancel := context.WithCancel(p.t.Context())
	var all sync.WaitGroup
	for _, id := range testNodes {
		woken := make(chan struct{}, 1)
		w := p.broker(id).NewWaiter(testName, Rule{Limit: limit, OnNode: 1000, Remote: p.remote}, woken)
		w.Want("", 1e6)
		all.Go(func() {
			for {
				select {
				case <-woken:
				case <-ctx.Done():
					return
				}
				for _, permit := range w.Take(1000) {
					all.Go(func() { p.try(ctx, id, permit) })
				}
			}
		})
	}
	story()
	cancel()
	all.Wait()
}

func (p *provider) try(ctx context.Context, id ring.NodeID, permit Permit) {
	defer permit.Release("", 0)
	system.Sleep(ctx, durationOf(&p.steps, id))
	if permit.Await(ctx) && ctx.Err() == nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.calls = append(p.calls, time.Now())
	}
}

// want checks the busiest second, and the last one.
func (p *provider) want(most, least int) {
	p.t.Helper()
	var first, busiest, inLast int
	for i, at := range p.calls {
		for at.Sub(p.calls[first]) >= time.Second {
			first++
		}
		busiest = max(busiest, i-first+1)
		if time.Since(at) <= time.Second {
			inLast++
		}
	}
	if busiest > most || inLast < least {
		p.t.Errorf("%d calls in the busiest second and %d in the last, want at most %d and at least %d", busiest, inLast, most, least)
	}
}

// The other nodes take over the share of the late one, and nobody can tell them that its permits are still to be spent.
func TestRateHoldsWhenLatePermitsAreNotReported(t *testing.T) {
	const late = 400 * time.Millisecond
	onEachNode(t, func(_ *testing.T, n *network, node, _ ring.NodeID) {
		p := provider{network: n}
		p.serve(taskcall.Limit{PerSecond: 100}, func() {
			time.Sleep(time.Second)
			p.steps.Store(node, late)
			time.Sleep(late - 50*time.Millisecond)
			p.deaf.Store(node)
			time.Sleep(3 * late)
			p.deaf.Store(ring.NodeID(""))
			time.Sleep(3 * time.Second)
		})
		p.want(101, 95)
	})
}

func TestRateHoldsWhenTheKeeperIsCutOff(t *testing.T) {
	onEachNode(t, func(_ *testing.T, n *network, node, _ ring.NodeID) {
		p := provider{network: n}
		p.serve(taskcall.Limit{PerSecond: 100}, func() {
			time.Sleep(time.Second)
			p.isolated.Store(node)
			time.Sleep(6 * time.Second)
		})
		p.want(101, 95)
	})
}

// A desk cannot tell whether calls to it are slow or its replies are, so it may be wrong about the keeper's time.
func TestRateHoldsOverALinkThatIsSlowInOneDirection(t *testing.T) {
	onEachNode(t, func(_ *testing.T, n *network, node, _ ring.NodeID) {
		p := provider{network: n}
		p.delays.Store(node, 300*time.Millisecond)
		p.serve(taskcall.Limit{PerSecond: 100}, func() {
			time.Sleep(4 * time.Second)
			p.delays.Delete(node)
			time.Sleep(3 * time.Second)
		})
		p.want(101, 95)
	})
}

func TestSlowStepsCostNoPlaceUnderARate(t *testing.T) {
	onEachNode(t, func(_ *testing.T, n *network, _, _ ring.NodeID) {
		p := provider{network: n}
		for _, id := range testNodes {
			p.steps.Store(id, 90*time.Millisecond)
		}
		p.serve(taskcall.Limit{AtOnce: 2, PerSecond: 100}, func() { time.Sleep(3 * time.Second) })
		p.want(23, 19)
	})
}

// If the late try takes a little longer to reach its worker than the next one, they must not begin within one second.
func TestTryAfterALateOneLeavesRoomForTheWayToAWorker(t *testing.T) {
	onEachNode(t, func(t *testing.T, n *network, _, _ ring.NodeID) {
		p := provider{network: n, remote: true}
		p.serve(taskcall.Limit{PerSecond: 1}, func() {
			for _, step := range []time.Duration{0, 300 * time.Millisecond, 0} {
				for _, id := range testNodes {
					p.steps.Store(id, step)
				}
				time.Sleep(4 * time.Second)
			}
		})
		p.want(1, 0)
		if len(p.calls) < 10 {
			t.Fatalf("%d calls in 12 s", len(p.calls))
		}
		for i, at := range p.calls[1:] {
			if distance := at.Sub(p.calls[i]); distance < time.Second+5*time.Millisecond {
				t.Errorf("call %d comes %v after the one before", i+1, distance)
			}
		}
	})
}

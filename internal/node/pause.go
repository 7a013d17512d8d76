package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// pauseAll stands for all services in Config.Pause.
const pauseAll = "all"

// missedPauseTime is how long deferred calls wait, after a start, for a newer State that a peer is known to have.
const missedPauseTime = 2 * time.Second

// checkPause refuses an unknown name: the service that was meant would run its calls.
func (c *Config) checkPause() error {
	known := slices.Sorted(maps.Keys(c.inventory().Running))
	for _, name := range c.Pause {
		if name != pauseAll && !slices.Contains(known, name) {
			return fmt.Errorf("--pause: this program has no service %q: name some of %s, or %s", name, strings.Join(known, ", "), pauseAll)
		}
	}
	return nil
}

// pausedServices returns the names that c.Pause stands for.
func (c *Config) pausedServices() (names []string) {
	for _, s := range c.Services {
		if slices.Contains(c.Pause, s.Name) || slices.Contains(c.Pause, pauseAll) {
			names = append(names, s.Name)
		}
	}
	return names
}

// pausedAtStart returns the services that Config.Pause has paused, and that nobody has resumed since.
func (n *Node) pausedAtStart() []string { return *n.startPauses.Load() }

// brake knows whose deferred calls must not run on this node.
type brake struct {
	c *core

	// A node that was down may have missed a pause. All calls wait until it has the State that its peers had at its start.
	heardEpoch atomic.Uint64 // the highest that a peer has named before the vnodes were opened
	informed   atomic.Bool

	mu   sync.Mutex // held to change Node.startPauses
	last atomic.Pointer[pausedSet]
}

// pausedSet is the ids of the services that are paused by a State and a value of Node.startPauses. It is immutable.
type pausedSet struct {
	state   *metadata.State
	atStart *[]string
	ids     map[uint32]bool
}

// paused implements host.Config.Paused.
func (b *brake) paused(service uint32) bool { return !b.informed.Load() || b.current().ids[service] }

// current is cheap while nothing changes.
func (b *brake) current() *pausedSet {
	st := b.c.meta.State()
	atStart := b.c.n.startPauses.Load()
	if last := b.last.Load(); last != nil && last.state == st && last.atStart == atStart {
		return last
	}
	set := &pausedSet{st, atStart, make(map[uint32]bool)}
	for _, name := range *atStart {
		set.ids[wire.ServiceID(name)] = true
	}
	if b.c.self.Can(metadata.PauseCapability) > 0 {
		for name := range st.Paused() {
			set.ids[wire.ServiceID(name)] = true
		}
	}
	b.last.Store(set)
	return set
}

// hear notes the epoch of a peer.
func (b *brake) hear(epoch uint64) {
	for !b.informed.Load() {
		before := b.heardEpoch.Load()
		if epoch <= before || b.heardEpoch.CompareAndSwap(before, epoch) {
			return
		}
	}
}

// endStartPause ends what Config.Pause has done to a service.
func (b *brake) endStartPause(service string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	left := slices.DeleteFunc(slices.Clone(b.c.n.pausedAtStart()), func(name string) bool { return name == service })
	b.c.n.startPauses.Store(&left)
	b.c.vnodes().WakeDeferred()
	b.c.alarms.Wake()
}

// follow tells the vnodes when a service is paused or resumed, until the core closes.
func (b *brake) follow() {
	c := b.c
	ctx, cancel := context.WithTimeout(c.ctx, c.trips.Wait(missedPauseTime, roundtrip.Stream+roundtrip.Commit))
	err := c.meta.WaitEpoch(ctx, ring.Epoch(b.heardEpoch.Load()))
	cancel()
	if err != nil {
		c.n.log.Debug("deferred calls begin without the newest metadata", "err", err)
	}
	b.informed.Store(c.ctx.Err() == nil)
	var told *pausedSet
	for {
		changed := c.meta.Changed()
		now := b.current()
		if told == nil || !maps.Equal(now.ids, told.ids) {
			c.vnodes().WakeDeferred()
			c.alarms.Wake()
		}
		told = now
		select {
		case <-changed:
		case <-c.ctx.Done():
			return
		}
	}
}

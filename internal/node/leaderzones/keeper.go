// Package leaderzones keeps a node's part of the cluster's leader zones: it publishes an operator's choices, repeats
// those of other members, and checks them against the members' zones. Package leaders has the format, and the order
// of leaders that follows from it. A [Keeper] has no goroutine.
package leaderzones

import (
	"context"
	"sync/atomic"

	"github.com/ringcore/ringcore/internal/leaders"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
)

// Keeper is safe for concurrent use.
type Keeper struct {
	// Publish commits the node's Notes, and stores the State that has them.
	Publish func(context.Context) error

	choosing system.LongLock                 // held by Choose
	proposed atomic.Pointer[leaders.Setting] // nil outside Choose
	cached   atomic.Pointer[cachedOrder]
}

type cachedOrder struct {
	state *metadata.State
	order *leaders.Order
}

func membersOf(st *metadata.State) (members []leaders.Member) {
	for i := range st.Members {
		if m := &st.Members[i]; !m.Gone() {
			members = append(members, leaders.Member{ID: m.ID, Zone: m.Zone, Caps: m.Caps, Staged: m.Staged})
		}
	}
	return members
}

// Read returns the setting of st, also if some member does not obey it.
func Read(st *metadata.State) leaders.Setting { return leaders.Read(membersOf(st)) }

// Staged returns the zones in the plan of st. There are none while an older member would show a plan without them.
func Staged(st *metadata.State) leaders.Choice { return leaders.InForce(membersOf(st)).Staged }

// Order returns the order of leaders in st. It returns the same pointer while the order stays the same, and is cheap.
func (k *Keeper) Order(st *metadata.State) *leaders.Order {
	last := k.cached.Load()
	if last != nil && last.state == st {
		return last.order
	}
	order := leaders.NewOrder(st.Ring, membersOf(st))
	if last != nil && last.order.Equal(order) {
		order = last.order
	}
	k.cached.Store(&cachedOrder{st, order})
	return order
}

// Notes is for metadata.Config.Notes.
func (k *Keeper) Notes(st *metadata.State) []string {
	s := Read(st)
	if proposed := k.proposed.Load(); proposed != nil {
		s = s.Later(*proposed)
	}
	return s.Notes()
}

// Choose publishes the choices of s that have an epoch. That must be the epoch of a State that is known to be current,
// or an earlier choice may override them.
func (k *Keeper) Choose(ctx context.Context, s leaders.Setting) error {
	k.choosing.Lock()
	defer k.choosing.Unlock()
	k.proposed.Store(&s)
	defer k.proposed.Store(nil)
	return k.Publish(ctx)
}

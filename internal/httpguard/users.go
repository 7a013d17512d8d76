package httpguard

import (
	"context"
	"net/http"
	"sync"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/waiting"
)

// Resource is something of which each end user gets a share.
type Resource int

// The resources.
const (
	requestCount Resource = iota // with streams, since each may take a connection
	requestMemory
	StreamCount
	StreamMemory
	resources
)

var resourceNames = [resources]string{"requests", "memory for requests", "event streams", "memory for event streams"}

type amounts [resources]int

// users are the end users that have requests under way.
type users struct {
	budget *memory.Budget

	mu     sync.Mutex // guards the rest, and the fields of users and visits
	byName map[string]*user
	held   amounts
}

type user struct {
	name   string
	budget *memory.Budget
	visits int
	held   amounts
	queues map[any]chan struct{} // each has an element for each place that is taken
}

// Visit is one request of an end user. A nil Visit is that of a trusted caller, and has no limits.
type Visit struct {
	guard *Guard
	user  *user
	held  amounts
}

// Admit counts r for the user of that name, unless that user's share is in use. The caller must End the visit.
func (g *Guard) Admit(r *http.Request, name string) (*Visit, error) {
	g.Public.passing.Add(1)
	defer g.Public.passing.Add(-1)
	v := &Visit{guard: g, user: g.users.enter(name)}
	err := v.Take(requestCount, 1, g.sizes.Connections)
	if err == nil {
		err = v.Take(requestMemory, costOf(r), g.sizes.Memory)
	}
	if err != nil {
		v.End()
		return nil, err
	}
	return v, nil
}

func (all *users) enter(name string) *user {
	all.mu.Lock()
	defer all.mu.Unlock()
	u := all.byName[name]
	if u == nil {
		u = &user{name: name, budget: memory.Half(all.budget), queues: make(map[any]chan struct{})}
		all.byName[name] = u
	}
	u.visits++
	return u
}

type visitKey struct{}

// Context returns a context in which VisitOf finds v.
func (v *Visit) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, visitKey{}, v)
}

// VisitOf returns the Visit of ctx, or nil.
func VisitOf(ctx context.Context) *Visit {
	v, _ := ctx.Value(visitKey{}).(*Visit)
	return v
}

// Budget is the user's part of the memory for long arguments and replies. v must not be nil.
func (v *Visit) Budget() *memory.Budget { return v.user.budget }

// Take holds n of a resource, of which the node has total, until the visit ends. It never refuses a user who holds none:
// the total is enforced where the resource is. One user alone can take three quarters, which serves programs whose
// visitors all have one name.
func (v *Visit) Take(r Resource, n, total int) error {
	if v == nil || n == 0 {
		return nil
	}
	all := &v.guard.users
	all.mu.Lock()
	held := v.user.held[r]
	fits := held == 0 || int64(held+n) <= waiting.ShareFactor*int64(total-all.held[r]-n)
	if fits {
		v.add(r, n)
	}
	all.mu.Unlock()
	if fits {
		return nil
	}
	v.guard.Reached(UserShare, "user", v.user.name, "resource", resourceNames[r])
	return wire.Errorf(wire.Overload, "your share of this node's %s is in use: try again, with fewer at a time", resourceNames[r])
}

// add needs the mutex of the users.
func (v *Visit) add(r Resource, n int) {
	v.held[r] += n
	v.user.held[r] += n
	v.guard.users.held[r] += n
}

func (v *Visit) release(r Resource) {
	if v == nil {
		return
	}
	v.guard.users.mu.Lock()
	defer v.guard.users.mu.Unlock()
	v.add(r, -v.held[r])
}

// TakePlace waits until fewer than most of the user's visits are in a queue that all users share. So another user finds at
// most that many of them ahead. The caller must call leave, unless ctx has ended first.
func (v *Visit) TakePlace(ctx context.Context, queue any, most int) (leave func(), err error) {
	if v == nil {
		return func() {}, nil
	}
	v.guard.users.mu.Lock()
	places := v.user.queues[queue]
	if places == nil {
		places = make(chan struct{}, most)
		v.user.queues[queue] = places
	}
	v.guard.users.mu.Unlock()
	select {
	case places <- struct{}{}:
		return func() { <-places }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// End gives back all that v holds.
func (v *Visit) End() {
	if v == nil {
		return
	}
	all := &v.guard.users
	all.mu.Lock()
	defer all.mu.Unlock()
	for r := range resources {
		v.add(r, -v.held[r])
	}
	v.user.visits--
	if v.user.visits == 0 {
		delete(all.byName, v.user.name)
	}
}

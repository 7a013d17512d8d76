package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/builtin"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

const (
	// trustInventories is how long after the last contact with the raft leader the declared inventories
	// count as current. Without a leader, a restarted node cannot declare a new service, so requests try it.
	trustInventories = 2 * time.Second

	// declarationLag is how long the declaration of a node that has started may take to reach this one.
	declarationLag = 600 * time.Millisecond

	askOlderEvery = 30 * time.Second // besides each time that a member comes up
)

// registry knows which members run which services. It adds to the committed State what is not committed:
// this node's own inventory, and what members of older versions have answered. It implements host.Registry.
type registry struct {
	c *core

	mu    sync.Mutex // guards heard, and is held to replace last
	heard map[ring.NodeID]metadata.Inventory
	last  atomic.Pointer[knownServices]
}

// knownServices is what the registry derives from one committed State. It is immutable.
type knownServices struct {
	committed *metadata.State
	state     *metadata.State // committed, with the uncommitted inventories
	services  []metadata.Service
	gaps      map[uint32]*serviceGap // by id: the services that some member does not run
}

// serviceGap is a service that some member does not run.
type serviceGap struct {
	metadata.Service
	why   string
	stale []ring.NodeID // members that may still hold the data of a removed service of that name
}

// inventory returns the services of the node's program.
func (c *Config) inventory() metadata.Inventory {
	running := make(map[string]int)
	if !c.WithoutKV {
		running[codec.Service] = 0
	}
	for _, s := range c.Services {
		running[s.Name] = s.N
	}
	return metadata.Inventory{Running: running}
}

// known is cheap while neither the State nor an inventory changes.
func (r *registry) known() *knownServices {
	if k := r.last.Load(); k != nil && k.committed == r.c.meta.State() {
		return k
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	st := r.c.meta.State()
	if k := r.last.Load(); k != nil && k.committed == st {
		return k
	}
	maps.DeleteFunc(r.heard, func(id ring.NodeID, _ metadata.Inventory) bool { return id != r.c.self.ID && !undeclared(st, id) })
	k := &knownServices{committed: st, state: st.Assuming(r.heard), gaps: make(map[uint32]*serviceGap)}
	k.services = k.state.Services()
	for _, svc := range k.services {
		if len(svc.Missing) > 0 {
			k.gaps[wire.ServiceID(svc.Name)] = &serviceGap{svc, k.state.NotRunning(svc), k.state.Removing(svc.Name)}
		}
	}
	r.last.Store(k)
	return k
}

func undeclared(st *metadata.State, id ring.NodeID) bool {
	m, ok := st.Member(id)
	_, declared := m.Inventory()
	return ok && !m.Gone() && !declared
}

// hear records an inventory that the State may lack.
func (r *registry) hear(id ring.NodeID, v metadata.Inventory) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !reflect.DeepEqual(r.heard[id], v) {
		r.heard[id] = v
		r.last.Store(nil)
	}
}

func (r *registry) state() *metadata.State { return r.known().state }

func (r *registry) Declared() host.Inventory {
	me, _ := r.c.meta.State().Member(r.c.self.ID)
	v, _ := me.Inventory()
	return host.Inventory(v)
}

func (r *registry) Removed() map[string]ring.Epoch { return r.c.meta.State().Removed }

func (r *registry) Lacks(node ring.NodeID, service uint32) bool {
	gap := r.known().gaps[service]
	return gap != nil && slices.Contains(gap.Missing, node)
}

func (r *registry) CheckStep(step ring.Step) error {
	k := r.known()
	return k.refusal(k.state.Blocking(step, k.services))
}

func (r *registry) CheckMembers() error {
	k := r.known()
	return k.refusal(k.services)
}

func (k *knownServices) refusal(services []metadata.Service) error {
	if why := k.state.NotRunning(services...); why != "" {
		return wire.Errorf(wire.Refused, "%s", why)
	}
	return nil
}

// missing implements dataplane.RouterConfig.Missing.
func (r *registry) missing(service uint32, p ring.Partition) (why string, unserved bool) {
	k := r.known()
	gap := k.gaps[service]
	if gap == nil {
		return "", false
	}
	return gap.why, !k.state.Serves(gap.Service, p) && r.c.meta.LeaderContact() < trustInventories
}

// refuse says why this node exchanges no requests for a service with node, which may be itself. With service
// 0 it is about streams, which may carry any service: the data of a removed one must not reach its successor.
func (r *registry) refuse(node ring.NodeID, service uint32) string {
	if !r.c.hasMeta.Load() {
		return ""
	}
	gaps := r.known().gaps
	self := r.c.self.ID
	if service == 0 {
		for _, gap := range gaps {
			if slices.Contains(gap.stale, node) && slices.Contains(gap.Running, self) {
				return fmt.Sprintf("%s has not deleted the data of the removed service %s yet", r.c.name(node), gap.Name)
			}
		}
		return ""
	}
	gap := gaps[service]
	if gap == nil || !slices.Contains(gap.Missing, node) {
		return ""
	}
	if node == self || slices.Contains(gap.stale, node) || r.c.meta.LeaderContact() < trustInventories {
		return gap.why
	}
	return ""
}

var permitsID = wire.ServiceID(builtin.Permits)

// refuseRequest answers req if this node does not run its service, or its sender holds a removed one's data. To clients, the
// built-in service does not exist.
func (r *registry) refuseRequest(req *dataplane.Request) bool {
	if req.From == "" && req.Service == permitsID {
		req.Reply(wire.BadRequest, r.c.epoch(), []byte("unknown service"))
		return true
	}
	k := r.known()
	gap := k.gaps[req.Service]
	if gap == nil || !slices.Contains(gap.Missing, r.c.self.ID) && !slices.Contains(gap.stale, req.From) {
		return false
	}
	if req.From != "" || int(req.Partition) >= k.state.Ring.Q() {
		req.Reply(wire.Unavailable, r.c.epoch(), []byte(gap.why))
	} else if !r.c.tasks.Go(func() { r.refuseClient(req) }) {
		req.Reply(wire.ShuttingDown, r.c.epoch(), nil)
	}
	return true
}

// refuseClient sends a client on to the other replicas, unless too few of them run the service. It says that only
// after declarationLag, since one may just have started with it.
func (r *registry) refuseClient(req *dataplane.Request) {
	ctx, cancel := context.WithTimeout(req.Context(), r.c.trips.Wait(declarationLag, roundtrip.Commit))
	defer cancel()
	var why string
	_, err := r.c.meta.Await(ctx, func(*metadata.State) bool {
		var unserved bool
		why, unserved = r.missing(req.Service, ring.Partition(req.Partition))
		return !unserved
	})
	code := wire.NotReadable // clients of all versions then ask another node
	if err != nil {
		code = wire.Unavailable
	}
	req.Reply(code, r.c.epoch(), []byte(why))
}

// blocksConversion reports whether the conversion under way concerns a service that this node does not run.
func (r *registry) blocksConversion() bool {
	k := r.known()
	return slices.ContainsFunc(k.services, func(svc metadata.Service) bool {
		concerned := svc.Name == codec.Service || k.state.Ring.Policy.Services[svc.Name].Changing()
		return concerned && slices.Contains(svc.Missing, r.c.self.ID)
	})
}

// start makes this node's inventory count, and keeps the registry current until the core closes.
func (r *registry) start() {
	r.hear(r.c.self.ID, metadata.Inventory(r.c.vnodes().Inventory()))
	r.c.tasks.Go(r.follow)
	r.c.tasks.Go(r.followOlder)
}

// follow applies the removals of services, and keeps this node's inventory committed.
func (r *registry) follow() {
	c := r.c
	for {
		changed := c.meta.Changed()
		err := c.vnodes().ApplyRemovals()
		if errors.Is(err, host.ErrReopen) {
			c.n.tasks.Go(func() { c.n.reopen(c, err) })
			return
		}
		if err != nil && !errors.Is(err, context.Canceled) { // else the host is closed, or being replaced
			c.n.log.Warn("removal of a service not applied yet", "err", err)
		}
		var retry <-chan time.Time
		if errors.Join(err, r.declare()) != nil {
			retry = time.After(policyRetryMost)
		}
		select {
		case <-changed:
		case <-retry:
		case <-c.ctx.Done():
			return
		}
	}
}

func (r *registry) declare() error {
	v := metadata.Inventory(r.c.vnodes().Inventory())
	r.hear(r.c.self.ID, v)
	if r.c.n.env.Undeclared {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.c.ctx, policyTimeout)
	defer cancel()
	return r.c.meta.Declare(ctx, v)
}

// followOlder asks the members that declare nothing which services they run.
func (r *registry) followOlder() {
	c := r.c
	var asked []ring.NodeID // those that have answered since the last change of liveness
	liveness := c.live.Changed()
	for {
		changed := c.meta.Changed()
		st := c.meta.State()
		var again <-chan time.Time
		wait := askOlderEvery
		for _, id := range st.Others(c.self.ID) {
			if !undeclared(st, id) {
				continue
			}
			if c.live.Up(id) && !slices.Contains(asked, id) {
				if r.ask(id) == nil {
					asked = append(asked, id)
				} else {
					wait = time.Second
				}
			}
			again = time.After(wait)
		}
		select {
		case <-changed:
		case <-liveness:
			asked = nil
			liveness = c.live.Changed()
		case <-again:
			asked = nil
		case <-c.ctx.Done():
			return
		}
	}
}

// ask uses OpSizes, whose reply has an entry for each service in every version.
func (r *registry) ask(id ring.NodeID) error {
	ctx, cancel := context.WithTimeout(r.c.ctx, policyTimeout)
	defer cancel()
	f, err := r.c.peers.Call(ctx, id, wire.Header{Op: wire.OpSizes}, nil)
	if err != nil {
		return err
	}
	var sizes map[string]json.RawMessage
	if err := json.Unmarshal(f.Body, &sizes); err != nil {
		return err
	}
	running := make(map[string]int)
	for name := range sizes {
		svc, _ := r.state().Service(name)
		running[name] = svc.Replicas
	}
	r.hear(id, metadata.Inventory{Running: running})
	return nil
}

// reopen closes the core and opens it again from disk.
func (n *Node) reopen(c *core, why error) {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	if n.closed || n.core.Load() != c {
		return
	}
	n.log.Warn("reopening the node's data", "err", why)
	n.closeCore(c)
	if err := n.openCore(c.clusterID, nil); err != nil {
		n.fail(fmt.Errorf("%w, and reopening it has failed: %w", why, err))
	}
}

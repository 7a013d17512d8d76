package metadata

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/unknownfields"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A conversion follows each change of a bucket's mode or a service's replica count. The change raises all
// gens, which fences off requests planned under the old policy. Every node with slots then brings them up
// to date and proposes Converted. Slots do not move to or from a node before that, so a handoff never
// carries an unconverted slot.

// Converted reports that all slots of id are converted to the policy whose Changed is basis.
func Converted(id ring.NodeID, basis ring.Epoch) Command {
	return Command{Op: opConverted, Node: id, Basis: basis}
}

// editPolicy gives s its own copy of the ring's policy, and returns that.
func (s *State) editPolicy() *ring.Policy {
	s.Ring = s.Ring.WithEpoch(s.Epoch)
	p := &s.Ring.Policy
	p.Buckets = maps.Clone(p.Buckets)
	p.Services = maps.Clone(p.Services)
	p.Pending = maps.Clone(p.Pending)
	return p
}

// beginConversion aborts the open transfers, which the leader restarts later, and makes all nodes with slots
// convert them. For forced, see ring.Ring.Fence.
func (s *State) beginConversion(forced bool) error {
	for len(s.Transfers) > 0 {
		abort := Abort(&s.Transfers[0], "a bucket or a service was changed")
		if _, err := s.abort(&abort); err != nil {
			return err
		}
	}
	s.Ring = s.Ring.Fence(forced)
	p := s.editPolicy()
	p.Changed = s.Epoch
	for _, id := range s.Ring.Nodes() {
		if p.Pending[id] == 0 {
			put(&p.Pending, id, s.Epoch)
		}
	}
	return nil
}

func (s *State) converted(id ring.NodeID, basis ring.Epoch) (bool, error) {
	if p := &s.Ring.Policy; p.Pending[id] == 0 || basis != p.Changed {
		return false, nil
	}
	delete(s.editPolicy().Pending, id)
	return true, s.advanceConversion()
}

// convertWithout goes on with a conversion after nodes were forced out. The slots behind theirs have moved
// up, so a change of replica counts repeats its current stage.
func (s *State) convertWithout(lost map[ring.NodeID]bool) error {
	if s.Ring.Policy.Changed == 0 {
		return nil
	}
	p := s.editPolicy()
	maps.DeleteFunc(p.Pending, func(id ring.NodeID, _ ring.Epoch) bool { return lost[id] })
	if p.Resizing() {
		return s.beginConversion(false)
	}
	return s.advanceConversion()
}

// advanceConversion ends a conversion that all nodes have done, or begins its next stage.
func (s *State) advanceConversion() error {
	if len(s.Ring.Policy.Pending) > 0 {
		return nil
	}
	p := s.editPolicy()
	modes := p.Buckets
	resized := p.Resizing()
	p.Changed = 0
	p.Promoted = 0
	p.Pending = nil
	p.Buckets = nil
	for name, m := range modes {
		if m.Exact != p.Default.Exact {
			put(&p.Buckets, name, ring.Mode{Exact: m.Exact})
		}
	}
	forced := false
	for name, c := range p.Services {
		p.Services[name] = ring.Count{N: c.N}
		if c.Next > 0 {
			p.Services[name] = ring.Count{N: c.Next, Old: c.N}
			forced = forced || ring.Majority(c.Next) < c.Next // only one of those that stay is sure to have the whole log
		}
	}
	switch {
	case p.Resizing():
		return s.beginConversion(forced)
	case resized:
		s.Ring = s.Ring.Fence(false) // read quorums have changed
	}
	return nil
}

// awaitsConversion reports whether step must wait for a conversion.
func (s *State) awaitsConversion(step ring.Step) bool {
	p := &s.Ring.Policy
	return p.Changed != 0 && (p.Resizing() || slices.ContainsFunc(needs(s, step), func(id ring.NodeID) bool { return p.Pending[id] != 0 }))
}

// RemovalVersion is the metadata version that brought ChangeRemoveService.
const RemovalVersion = 5

// Register records the replica counts of services, by name; 0 follows the cluster. Only a service's first
// registration counts.
func Register(services map[string]int) Command { return Command{Op: opRegister, Services: services} }

func (s *State) register(services map[string]int) (changed bool, err error) {
	p := s.editPolicy()
	for name, n := range services {
		if name == "" || n < 0 || n > ring.MaxReplicas {
			return false, wire.Errorf(wire.BadRequest, "register: a service needs a name and 0 to %d replicas", ring.MaxReplicas)
		}
		if _, known := p.Services[name]; !known {
			put(&p.Services, name, ring.Count{N: n})
			changed = true
		}
	}
	return changed, nil
}

// removeService unregisters a service. Each member deletes its data when it learns of that, and says so in
// its Inventory. Until then, what it has declared about the service does not count.
func (s *State) removeService(name string) error {
	_, listed := s.Ring.Policy.Services[name] // a built-in service is only there
	if _, known := s.Service(name); !known && !listed {
		return notRegistered(name)
	}
	delete(s.editPolicy().Services, name)
	s.Removed = withEntry(s.Removed, name, s.Epoch)
	s.UnknownFields = maps.Clone(s.UnknownFields)
	delete(s.UnknownFields, name)
	return nil
}

func (s *State) setUnknownFields(name, value string) error {
	if !unknownfields.Valid(value) {
		return wire.Errorf(wire.BadRequest, "unknown-fields is %.100q: give refuse or warn", value)
	}
	if _, known := s.Service(name); !known {
		return notRegistered(name)
	}
	s.UnknownFields = withEntry(s.UnknownFields, name, value)
	return nil
}

func notRegistered(name string) error {
	return wire.Errorf(wire.Refused, "service %q is not registered: ringcore service list shows those that are", name)
}

// setServiceReplicas begins to change the replica count of a service; see ring.Count.
func (s *State) setServiceReplicas(name string, n int) error {
	count, known := s.Ring.Policy.Services[name]
	switch {
	case !known:
		return notRegistered(name)
	case n < 1 || n > ring.MaxReplicas:
		return wire.Errorf(wire.BadRequest, "%d replicas: must be 1 to %d", n, ring.MaxReplicas)
	case n > s.Wanted():
		return wire.Errorf(wire.Refused, "service %s cannot have %d replicas while the cluster keeps %d: run ringcore cluster set replicas %d first", name, n, s.Wanted(), n)
	case n == count.Wanted():
		return nil
	case count.Changing():
		return wire.Errorf(wire.Refused, "service %s is still changing to %d replicas: wait for that; ringcore service list shows which nodes are not done", name, count.Wanted())
	}
	services := s.editPolicy().Services
	switch old := cmp.Or(count.N, s.Ring.N); {
	case n > old:
		services[name] = ring.Count{N: n, Old: old}
		return s.beginConversion(true)
	case n < old:
		services[name] = ring.Count{N: old, Next: n}
		return s.beginConversion(false)
	}
	services[name] = ring.Count{N: n}
	return nil
}

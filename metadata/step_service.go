package metadata

import (
	"cmp"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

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
	if _, known := s.Service(name); !known {
		return notRegistered(name)
	}
	delete(s.editPolicy().Services, name)
	s.Removed = withEntry(s.Removed, name, s.Epoch)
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

package metadata

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcore/ringcore/internal/membercaps"
	"github.com/ringcore/ringcore/internal/platform/builtin"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Each member declares its services in Member.Caps, in entries that are no capability claims:
//
//	services:EPOCH       the member declares its services, and has applied the removals up to EPOCH
//	services:run:NAME:N  it runs the service, which asks for N replicas
//	services:idle:NAME:N it ran the service earlier, and may hold its data

// Inventory is what a member declares about its services. The maps hold replica counts by name; 0 follows
// the cluster.
type Inventory struct {
	Running map[string]int
	Idle    map[string]int // not in its program any more, and not removed
	Removed ring.Epoch     // it has deleted the data of the services that were removed up to this epoch
}

// SetInventory replaces m's Inventory.
func (m *Member) SetInventory(v Inventory) { m.Caps = withInventory(m.Caps, v) }

// withInventory returns a sorted copy of caps that declares v.
func withInventory(caps []string, v Inventory) []string {
	texts := []string{strconv.FormatUint(uint64(v.Removed), 10)}
	for kind, services := range map[string]map[string]int{"run": v.Running, "idle": v.Idle} {
		for name, n := range services {
			texts = append(texts, fmt.Sprintf("%s:%s:%d", kind, name, n))
		}
	}
	caps = membercaps.Services.Replace(caps, texts)
	slices.Sort(caps)
	return caps
}

// Inventory returns what m has declared. Members of older versions declare nothing.
func (m *Member) Inventory() (v Inventory, declared bool) {
	for text := range membercaps.Services.Read(m.Caps) {
		fields := strings.Split(text, ":")
		n, err := strconv.ParseUint(fields[len(fields)-1], 10, 64)
		switch {
		case err != nil:
		case len(fields) == 1:
			v.Removed = ring.Epoch(n)
			declared = true
		case len(fields) != 3 || n > ring.MaxReplicas:
		case fields[0] == "run":
			put(&v.Running, fields[1], int(n))
		case fields[0] == "idle":
			put(&v.Idle, fields[1], int(n))
		}
	}
	return v, declared
}

// Declare commits this node's Inventory, unless the State has it already.
func (s *Store) Declare(ctx context.Context, v Inventory) error {
	s.inventory.Store(&v)
	known, member := s.State().Member(s.self)
	if !member || known.Gone() || slices.Equal(known.Caps, s.profile().Caps) {
		return nil
	}
	return s.proposeProfile(ctx)
}

// Assuming returns s as it would be if some members had declared these inventories.
func (s *State) Assuming(inventories map[ring.NodeID]Inventory) *State {
	c := *s
	c.Members = slices.Clone(s.Members)
	for id, v := range inventories {
		if i, ok := c.find(id); ok {
			c.Members[i].SetInventory(v)
		}
	}
	return &c
}

// Service is a registered service: one that a member runs or has run, until it is removed. Staged members
// do not count, and those that declare nothing are in none of the lists.
type Service struct {
	Name     string
	Replicas int           // 0: as many as the cluster
	Running  []ring.NodeID // the members that run it
	Missing  []ring.NodeID // those that do not
	Idle     []ring.NodeID // those of Missing that may hold its data
}

// Services returns the registered services, sorted by name.
func (s *State) Services() []Service {
	replicas := make(map[string]int)
	inventories := make(map[ring.NodeID]Inventory)
	for i := range s.Members {
		m := &s.Members[i]
		v, declared := m.Inventory()
		if !declared || m.Gone() || m.Staged {
			continue
		}
		removed := func(name string, _ int) bool { return s.Removed[name] > v.Removed }
		maps.DeleteFunc(v.Running, removed)
		maps.DeleteFunc(v.Idle, removed)
		maps.Copy(replicas, v.Idle)
		maps.Copy(replicas, v.Running)
		inventories[m.ID] = v
	}
	for name, count := range s.Ring.Policy.Services {
		replicas[name] = count.N
	}
	delete(replicas, builtin.Permits)
	members := slices.Sorted(maps.Keys(inventories))
	var all []Service
	for _, name := range slices.Sorted(maps.Keys(replicas)) {
		svc := Service{Name: name, Replicas: replicas[name]}
		for _, id := range members {
			if _, runs := inventories[id].Running[name]; runs {
				svc.Running = append(svc.Running, id)
				continue
			}
			svc.Missing = append(svc.Missing, id)
			if _, idle := inventories[id].Idle[name]; idle {
				svc.Idle = append(svc.Idle, id)
			}
		}
		all = append(all, svc)
	}
	return all
}

// Service returns the registered service of that name.
func (s *State) Service(name string) (Service, bool) {
	all := s.Services()
	if i := slices.IndexFunc(all, func(svc Service) bool { return svc.Name == name }); i >= 0 {
		return all[i], true
	}
	return Service{}, false
}

// Removing returns the members that have not yet deleted their data of a removed service.
func (s *State) Removing(name string) (ids []ring.NodeID) {
	for i := range s.Members {
		m := &s.Members[i]
		if v, _ := m.Inventory(); !m.Gone() && !m.Staged && v.Removed < s.Removed[name] {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// NamesOf returns the names of members, sorted.
func (s *State) NamesOf(ids []ring.NodeID) (names []string) {
	for _, id := range ids {
		names = append(names, s.NameOf(id))
	}
	slices.Sort(names)
	return names
}

// NotRunning says which members do not run which of the services; empty if all run all.
func (s *State) NotRunning(services ...Service) string {
	var gaps []string
	for _, svc := range services {
		if len(svc.Missing) > 0 {
			gaps = append(gaps, fmt.Sprintf("service %s is not running on %s", svc.Name, strings.Join(s.NamesOf(svc.Missing), ", ")))
		}
	}
	return strings.Join(gaps, "; ")
}

// Blocking returns those of services that a node which step needs does not run. The step must wait for
// them, because it would leave their data behind.
func (s *State) Blocking(step ring.Step, services []Service) (blocking []Service) {
	for _, svc := range services {
		if len(svc.Missing) > 0 && slices.ContainsFunc(needs(s, step), func(id ring.NodeID) bool { return slices.Contains(svc.Missing, id) }) {
			blocking = append(blocking, svc)
		}
	}
	return blocking
}

// Blocked counts the partitions whose next step waits for svc.
func (s *State) Blocked(svc Service) (partitions int) {
	for p := range ring.Partition(s.Ring.Q()) {
		if step, more := s.pending(p); more && s.Blocking(step, []Service{svc}) != nil {
			partitions++
		}
	}
	return partitions
}

// Serves reports whether a majority of svc's replicas of p run it.
func (s *State) Serves(svc Service, p ring.Partition) bool {
	voters := s.Ring.Voters(p, svc.Replicas)
	need := ring.Majority(len(voters))
	return len(slices.DeleteFunc(voters, func(id ring.NodeID) bool { return slices.Contains(svc.Missing, id) })) >= need
}

// serviceWarnings tell which of steps would wait for a service.
func (s *State) serviceWarnings(steps []ring.Step) (all []string) {
	for _, svc := range s.Services() {
		waiting := 0
		for _, step := range steps {
			waiting += len(s.Blocking(step, []Service{svc}))
		}
		if waiting > 0 {
			all = append(all, fmt.Sprintf("%s: %d transfers wait until it runs there, or is removed", s.NotRunning(svc), waiting))
		}
	}
	return all
}

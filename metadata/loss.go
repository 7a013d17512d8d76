package metadata

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/metadata/ring"
)

// Copy is what a node has of one partition of a service.
type Copy struct {
	Service   string
	Partition ring.Partition
	Node      ring.NodeID
}

// Losses describes the partitions that forced changes would leave with no copy (lost) or with
// too few (scarce). A copy on a member that is merely down counts, since it may come back.
func Losses(s *State, changes []Change, f Facts) (lost, scarce []string) {
	out := forcedOut(changes)
	services := f.Services
	if services == nil {
		services = map[string]int{"": 0}
	}
	for _, name := range slices.Sorted(maps.Keys(services)) {
		n := services[name]
		what := "all services"
		if name != "" {
			what = "service " + name
		}
		if n == 0 {
			n = s.Ring.N
		}
		none, one, behind := s.copiesLeft(name, n, out, f.Lacks)
		if none > 0 {
			lost = append(lost, fmt.Sprintf("DATA LOSS: %d partitions of %s have no other copy (it keeps %d): what they hold is lost for good", none, what, n))
		}
		if one > 0 {
			scarce = append(scarce, fmt.Sprintf("%d partitions of %s have one copy left until the transfers are done", one, what))
		}
		if behind > 0 {
			scarce = append(scarce, fmt.Sprintf("%d partitions of %s may lose recent writes: a majority of their replicas is gone, and the rest may be behind", behind, what))
		}
	}
	return lost, scarce
}

// forcedOut returns the members that changes remove without handoff.
func forcedOut(changes []Change) map[ring.NodeID]bool {
	out := make(map[ring.NodeID]bool)
	for i := range changes {
		if changes[i].Forces() {
			out[changes[i].Node] = true
		}
	}
	return out
}

// copiesLeft counts the partitions of a service with n replicas that lose a copy to out, and are
// left with no intact copy, or one. A partition whose copies are all damaged counts as lost when
// any of them is removed. It is behind if a majority may have acknowledged writes that no copy left has.
func (s *State) copiesLeft(service string, n int, out map[ring.NodeID]bool, lacks func(Copy) bool) (none, one, behind int) {
	for p := range ring.Partition(s.Ring.Q()) {
		has := 0
		goes := false
		for _, x := range s.Ring.Replicas(p, n) {
			switch {
			case x.CatchingUp: // it is no copy yet
			case out[x.Node]:
				goes = true
			case lacks == nil || !lacks(Copy{service, p, x.Node}):
				has++
			}
		}
		if !goes {
			continue
		}
		voters := len(s.Ring.Replicas(p, n))
		if s.Ring.Assignments[p].Forced != 0 {
			voters = n // an earlier forced change may have shortened the list
		}
		if has > 0 && has+ring.Majority(voters) <= voters {
			behind++
		}
		switch has {
		case 0:
			none++
		case 1:
			one++
		}
	}
	return none, one, behind
}

// outages describes the partitions that would not be served right after the change from s to next, with the
// nodes that are up now.
func outages(s, next *State, f Facts) (all []string) {
	if f.Up == nil {
		return nil
	}
	for _, service := range slices.Sorted(maps.Keys(f.Services)) {
		partitions := 0
		missing := make(map[string]bool)
		for p := range ring.Partition(s.Ring.Q()) {
			former := s.Ring.Voters(p, f.Services[service])
			voters := next.Ring.Voters(p, f.Services[service])
			if elects(former, voters, f.Up) {
				continue
			}
			partitions++
			for _, id := range voters {
				if !f.Up(id) {
					missing[next.NameOf(id)] = true
				}
			}
		}
		if partitions > 0 {
			all = append(all, fmt.Sprintf("%d partitions of service %s will have no majority until %s is back or removed too: their requests fail",
				partitions, service, strings.Join(slices.Sorted(maps.Keys(missing)), " or ")))
		}
	}
	return all
}

// elects reports whether the voters that are up can elect a leader. That takes all of them, or a majority
// that is also one of the former voters.
func elects(former, voters []ring.NodeID, up func(ring.NodeID) bool) bool {
	live := 0
	stayed := 0
	for _, id := range voters {
		if up(id) {
			live++
			if slices.Contains(former, id) {
				stayed++
			}
		}
	}
	return live == len(voters) || live >= ring.Majority(len(voters)) && stayed >= ring.Majority(len(former))
}

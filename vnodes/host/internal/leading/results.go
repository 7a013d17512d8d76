package leading

import (
	"cmp"
	"slices"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// Failures are this node's replicas of one service whose last Lead has failed.
type Failures struct {
	Service    string           `json:"service"`
	Partitions []ring.Partition `json:"partitions"`
	// Due are those of them that give way, or are the preferred leader. The others may never lead again, and so never find out
	// that the cause is gone.
	Due []ring.Partition `json:"due,omitempty"`
}

// Failures returns an element for each service that has any, by name.
func (l *Part) Failures() (all []Failures) {
	for _, svc := range l.withLead() {
		if f := l.failuresOf(svc); len(f.Partitions) > 0 {
			all = append(all, f)
		}
	}
	return all
}

// HasLead reports whether any service has the hook.
func (l *Part) HasLead() bool { return len(l.withLead()) > 0 }

func (l *Part) withLead() (all []*service.Service) {
	for _, svc := range l.env.Listed {
		if _, ok := svc.Proto.(vnodes.Leader); ok {
			all = append(all, svc)
		}
	}
	slices.SortFunc(all, func(a, b *service.Service) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

func (l *Part) failuresOf(svc *service.Service) Failures {
	f := Failures{Service: svc.Name}
	r := l.slots.Ring()
	for p := range ring.Partition(r.Q()) {
		last := l.slots.Get(svc, p).LastLead()
		if !last.Failed() || !svc.PlacedOn(r, p, l.env.Node) {
			continue
		}
		f.Partitions = append(f.Partitions, p)
		if last.GivesWay() || l.isPreferred(svc, r, p) {
			f.Due = append(f.Due, p)
		}
	}
	return f
}

// isPreferred reports whether this node is a voter of p, and no voter that could lead is preferred to it.
func (l *Part) isPreferred(svc *service.Service, r *ring.Ring, p ring.Partition) bool {
	voters := svc.Voters(r, p)
	order := l.env.Config.LeaderOrder().Slots(p, voters)
	for _, i := range order[:len(voters)] {
		switch node := voters[i].Node; {
		case node == l.env.Node:
			return true
		case l.runs(node, svc) && !l.env.Config.Avoided(node):
			return false
		}
	}
	return false
}

// runs reports whether a node is up, and has the service.
func (l *Part) runs(node ring.NodeID, svc *service.Service) bool {
	return node == l.env.Node || l.env.Config.Up(node) && !l.env.Config.Registry.Lacks(node, svc.ID)
}

// Trial is an exact service with several replicas, whose Lead has not been seen to work on this node.
type Trial struct {
	Service string
	// Err is that of a Lead which is Due; nil if there is none.
	Err error
	// Keys has a key of each partition whose Lead is Due. If there is none, it has one of each partition that this node should
	// lead. It leaves out those in which no other replica could serve.
	Keys []string
}

// Trials returns them by name.
func (l *Part) Trials() (all []Trial) {
	r := l.slots.Ring()
	for _, svc := range l.withLead() {
		if svc.Info.Exact == nil || !svc.Info.Exact("") || svc.Replicas(r) == 1 {
			continue
		}
		if trial, open := l.trialOf(svc, r); open {
			all = append(all, trial)
		}
	}
	return all
}

func (l *Part) trialOf(svc *service.Service, r *ring.Ring) (_ Trial, open bool) {
	failed := Trial{Service: svc.Name}
	untried := Trial{Service: svc.Name}
	worked := false
	for p := range ring.Partition(r.Q()) {
		last := l.slots.Get(svc, p).LastLead()
		worked = worked || last != nil && !last.Failed()
		due := last.GivesWay() || l.isPreferred(svc, r, p)
		switch {
		case !due || !l.othersCouldServe(svc, r, p):
		case last.Failed():
			failed.Err = last.Err
			failed.Keys = append(failed.Keys, l.keys()[p])
		default:
			untried.Keys = append(untried.Keys, l.keys()[p])
		}
	}
	if failed.Err != nil {
		return failed, true
	}
	return untried, !worked
}

// othersCouldServe reports whether p has several voters, of which a majority runs.
func (l *Part) othersCouldServe(svc *service.Service, r *ring.Ring, p ring.Partition) bool {
	voters := svc.Voters(r, p)
	running := 0
	for _, x := range voters {
		if l.runs(x.Node, svc) {
			running++
		}
	}
	return len(voters) > 1 && running >= ring.Majority(len(voters))
}

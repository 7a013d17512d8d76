package contain

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// A task may run for hours, and that alone is no trouble. It becomes one in two cases:
//
//   - It has run for LongTask, and nothing says that this is intended: it is not on course.
//   - Slow tries have taken all places of its name, so that no further task of that name can start.
//
// A node knows the places of its partitions and its own. Those of a Limit are spread over the cluster, so each node
// reports its Shares of them, and the status adds those up with FullGroups.

const (
	// LongTask is when a task is reported, unless it is on course.
	LongTask = time.Minute
	// TasksAtOnce is how many tasks of one name run in a partition at a time, by default.
	TasksAtOnce = 16
	// MostTasks bounds those together with the ones that have run for the handler limit, and so given up their places.
	MostTasks = 16 * TasksAtOnce

	// maxShares limits what Shares lists.
	maxShares = 256
)

// Try is the try of a task, as the watchdog sees it. Its methods are called from the watchdog, and must not block.
type Try interface {
	// OnCourse reports whether the try is known to make progress, or has a time limit of its own.
	OnCourse() bool
	Places() Places
}

// Places says how many tries of a task may run at a time. The zero value is TasksAtOnce in each partition.
type Places struct {
	OnNode  int
	InGroup int    // in the whole cluster, under a Limit; any number if zero
	Group   string // of the try
}

func (p Places) inPartition() bool { return p.OnNode == 0 }

// placesID is the same for the tries that share places on a node.
type placesID struct {
	method    uint64
	partition int // -1 if the places are the node's
}

func (s *sighting) placesID() placesID {
	if s.places.inPartition() {
		return placesID{s.method, s.Partition}
	}
	return placesID{s.method, -1}
}

// markTakenPlaces sets PlacesTaken for the slow tries that leave no place in their partition, or on this node.
func (p *Pool) markTakenPlaces(seen []sighting) {
	slow := make(map[placesID]int)
	keepPlace := make(map[placesID]int)
	for i := range seen {
		s := &seen[i]
		if s.State != LongRunning {
			continue
		}
		slow[s.placesID()]++
		if p.cfg.HandlerLimit < 0 || s.Age < p.cfg.HandlerLimit {
			keepPlace[s.placesID()]++
		}
	}
	for i := range seen {
		s := &seen[i]
		switch id := s.placesID(); {
		case s.State != LongRunning:
		case s.places.inPartition():
			s.PlacesTaken = keepPlace[id] >= TasksAtOnce || slow[id] >= MostTasks
		default:
			s.PlacesTaken = slow[id] >= s.places.OnNode
		}
	}
}

// isHarmless reports whether s is a task that need not be reported. An author who has chosen the number of places
// expects them to be full at times, so that counts only after LongTask.
func (s *sighting) isHarmless() bool {
	switch {
	case s.State != LongRunning:
		return false
	case s.Age < LongTask:
		return !s.PlacesTaken || !s.places.inPartition()
	}
	return s.onCourse && !s.PlacesTaken
}

// Group is the tries that share the places of a Limit.
type Group struct {
	Service string `json:"service"`
	Task    string `json:"task"`
	Name    string `json:"name,omitempty"`
}

// Share is the places of a Group that slow tries on one node have taken.
type Share struct {
	Group  Group   `json:"group"`
	Places int     `json:"places"` // in the whole cluster
	Taken  int     `json:"taken"`
	Oldest Trouble `json:"oldest,omitzero"` // of the tries that have run for LongTask, and that Troubles leaves out
}

// Shares returns this node's, those with the oldest tries first.
func (p *Pool) Shares() []Share {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.shares)
}

// sharesOf needs markTakenPlaces to have run.
func sharesOf(seen []sighting) []Share {
	byGroup := make(map[Group]Share)
	for i := range seen {
		s := &seen[i]
		if s.State != LongRunning || s.places.InGroup == 0 {
			continue
		}
		group := Group{Service: s.Service, Task: s.Method, Name: s.places.Group}
		share := byGroup[group]
		share.Group = group
		share.Places = s.places.InGroup
		share.Taken++
		if s.isHarmless() && s.Age >= max(LongTask, share.Oldest.Age) {
			share.Oldest = s.Trouble
		}
		byGroup[group] = share
	}
	all := slices.SortedFunc(maps.Values(byGroup), func(a, b Share) int { return cmp.Compare(b.Oldest.Age, a.Oldest.Age) })
	return all[:min(len(all), maxShares)]
}

// FullGroups takes the Shares of all nodes. For each group whose places are all taken, it returns the oldest try on each node.
func FullGroups[Node comparable](shares map[Node][]Share) map[Node][]Trouble {
	taken := make(map[Group]int)
	for _, ofNode := range shares {
		for _, share := range ofNode {
			taken[share.Group] += share.Taken
		}
	}
	troubles := make(map[Node][]Trouble)
	for node, ofNode := range shares {
		for _, share := range ofNode {
			if share.Oldest.Age > 0 && taken[share.Group] >= share.Places {
				share.Oldest.PlacesTaken = true
				troubles[node] = append(troubles[node], share.Oldest)
			}
		}
	}
	return troubles
}

package calls

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// A tenant whose endpoint is dead may store tasks without end, and those must not fill the backlog for other tenants. So a
// partition counts the bytes of its largest groups of tasks under a Limit. A large group is no part of the backlog that
// other calls are measured against.
//
// A task's group comes from an author's code, and may change with a release. It is therefore found once, when the task is
// added, and stored in place of the root of the task's Chain. The task then counts against its group wherever it waits: for
// a permit, for its next try, or among the parked calls.
const (
	// groupedFrom is the size of a partition's calls from which it finds the groups of new tasks.
	groupedFrom = 4 << 20
	// largeGroup is the size from which a group has room of its own.
	largeGroup = 1 << 20
	// listedGroups is how many groups a partition counts.
	listedGroups = 32
)

// Group is the tasks that share a Limit.
type Group struct{ Task, Name string }

// Groups knows the groups of tasks.
type Groups interface {
	// LimitedGroup returns the group of a task; false if it has no Limit. It runs an author's code.
	LimitedGroup(task []byte) (Group, bool)
	// WarnOfGroup reports a group that has used half of its room.
	WarnOfGroup(g Group, bytes int64)
}

func (g Group) String() string {
	if g.Name == "" {
		return fmt.Sprintf("the task %q", g.Task)
	}
	return fmt.Sprintf("the group %q of the task %q", g.Name, g.Task)
}

func (g Group) root() uint32 {
	return max(uint32(xxhash.Sum64String(g.Task)^3*xxhash.Sum64String(g.Name)), 1)
}

// groupSizes is like chainSizes, and takes no room while no group is listed.
type groupSizes []chainSize

func (gs *groupSizes) add(ch Chain, bytes int64) {
	if len(*gs) < listedGroups && sizes(*gs).find(ch) == nil {
		*gs = append(*gs, chainSize{root: int64(ch.Root)})
	}
	sizes(*gs).add(ch, bytes, largeGroup)
}

func (gs *groupSizes) remove(ch Chain, bytes int64) {
	sizes(*gs).remove(ch, bytes)
	*gs = slices.DeleteFunc(*gs, func(listed chainSize) bool { return listed.bytes == 0 })
}

// upTo adds up the large groups, each to at most a size.
func (gs groupSizes) upTo(size int64) (bytes int64) {
	for _, listed := range gs {
		if listed.bytes >= largeGroup {
			bytes += min(listed.bytes, size)
		}
	}
	return bytes
}

func (gs groupSizes) largest() (bytes int64) {
	for _, listed := range gs {
		bytes = max(bytes, listed.bytes)
	}
	return bytes
}

func (gs groupSizes) append(b []byte) []byte {
	for _, listed := range gs {
		b = binary.AppendVarint(b, listed.root)
		b = binary.AppendVarint(b, listed.bytes)
	}
	return b
}

// parseGroupSizes undoes append, for that many groups.
func parseGroupSizes(b []byte, groups int64) (gs groupSizes) {
	for range min(groups, listedGroups) {
		var listed chainSize
		b = parseNumbers(b, &listed.root, &listed.bytes)
		gs = append(gs, listed)
	}
	return gs
}

// besideGroupsOf returns the counts that a call of a group with that size is measured against: they include each large group
// only up to that size. So the largest group meets every limit first, and a call outside the large groups meets none
// because of them.
func (c Counts) besideGroupsOf(size int64) Counts {
	if size < largeGroup {
		size = 0
	}
	c.Bytes -= c.groups.upTo(c.Bytes) - c.groups.upTo(size)
	c.groups = nil
	return c
}

// assignGroup has a new task count against its group, if it has one and the partition has many calls.
func (store Store) assignGroup(s *state, c *Call) (g Group, assigned bool) {
	if c.Kind != Task || store.Groups == nil || s.Bytes-s.retained <= groupedFrom || !store.KeepsChains() {
		return g, false
	}
	g, assigned = store.Groups.LimitedGroup(slices.Clone(c.Body)) // a copy, or the fields of every call would escape to the heap
	if assigned {
		c.Chain = Chain{Root: g.root(), Rank: c.Chain.Rank, OfGroup: true}
	}
	return g, assigned
}

// admitToGroup is admit for a task that assignGroup has put into g. before is its chain until then.
//
// A message does not meet the limits of its task's group. Its sender has long been answered, so it can only wait, and the
// only question is where. In its outbox it would hold up all messages between the two partitions, and then fill the backlog
// of a partition that cannot know its group. As a task it counts against its group, and is in nobody's way.
func (store Store) admitToGroup(s state, g Group, c *Call, before Chain, size int) error {
	stored := sizes(s.groups).of(c.Chain)
	if stored >= largeGroup {
		backlog := s.besideGroupsOf(stored).Backlog()
		if backlog > MaxPending/2 {
			store.Groups.WarnOfGroup(g, stored)
		}
		isNewWork := store.Limit == ForCaller && store.freed() == 0
		if isNewWork && backlog > MaxPending {
			return wire.Errorf(wire.Overload, "%v has %d MiB of waiting and parked tasks in partition %d, which is all its room: try again when some have run, and see ringcore service pending",
				g, stored>>20, s.partition)
		}
	}
	if store.Limit != ForArrival {
		s.Counts = s.besideGroupsOf(stored)
	}
	return store.admit(&s, c, before, size)
}

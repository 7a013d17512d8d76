package calls

import (
	"encoding/binary"
	"errors"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden/hiddentest"
)

type silentGroups struct{ Groups }

func (silentGroups) WarnOfGroup(Group, int64) {}

func TestLargestGroupMeetsEachLimitFirst(t *testing.T) {
	const mib = 1 << 20
	const dead, busy, small = 1, 2, 3
	overload := &wire.Error{Code: wire.Overload}
	for name, tc := range map[string]struct {
		dead  int64
		limit Limit
		want  error
	}{
		"a caller":  {MaxPending, ForCaller, overload},
		"a message": {maxRetried, ForArrival, nil},
		"growth":    {maxGrown, ForDeferred, ErrRunaway},
		"a kill":    {maxReserve, ForReserve, overload},
	} {
		store := Store{Limit: tc.limit, Groups: silentGroups{}}
		s := state{Counts: Counts{Bytes: tc.dead + 11*mib, groups: groupSizes{{dead, tc.dead}, {busy, 10 * mib}, {small, 100}}}}
		for root, want := range map[uint32]error{dead: tc.want, busy: nil, small: nil} {
			c := &Call{Lane: hidden.Tasks, Kind: Task, Chain: Chain{Root: root, OfGroup: true}}
			if err := store.admitToGroup(s, Group{}, c, Chain{}, 100); !errors.Is(err, want) {
				t.Errorf("%s of group %d: %v, want %v", name, root, err, want)
			}
		}
		if err := store.admit(&s, &Call{Lane: hidden.Queue, Kind: Timer}, Chain{}, 100); err != nil {
			t.Errorf("%s with a timer: %v", name, err)
		}
	}
}

func TestMessageForALargeGroupWaitsIfTheOtherCallsFillThePartition(t *testing.T) {
	store := Store{Limit: ForArrival, Groups: silentGroups{}}
	s := state{Counts: Counts{Bytes: maxArrived + 1 + largeGroup, groups: groupSizes{{1, largeGroup}}}}
	c := &Call{Lane: hidden.Tasks, Kind: Task, Chain: Chain{Root: 1, OfGroup: true}}
	if err := store.admitToGroup(s, Group{}, c, Chain{}, 100); !errors.Is(err, ErrNoRoom) {
		t.Errorf("got %v", err)
	}
}

func TestGroupIsCountedUntilItsTasksAreGone(t *testing.T) {
	store := Store{Tx: hiddentest.New().Tx(), Partitions: 8}
	task := &Call{Lane: hidden.Tasks, Kind: Task, Chain: Chain{Root: 7, OfGroup: true}}
	add := func() { store.change(func(s *state) { s.count(task, 1, largeChain) }) }
	remove := func() { store.change(func(s *state) { s.count(task, -1, largeChain) }) }
	add()
	if c := store.Counts(); c.Backlog() != 0 || c.Fullness() == 0 {
		t.Errorf("with the task: %+v", c)
	}
	remove()
	if c := store.Counts(); c.Bytes != 0 || len(c.groups) != 0 {
		t.Errorf("without it: %+v", c)
	}

	// Release 7 takes the group for a chain, and writes only the numbers that it knows.
	add()
	s := store.state()
	s.chains[0] = chainSize{root: 7, bytes: largeChain}
	var older []byte
	for _, n := range s.numbers() {
		older = binary.AppendVarint(older, *n)
	}
	store.Tx.Put(stateKey, older)
	remove()
	if c := store.Counts(); c.chains != (chainSizes{}) || len(c.groups) != 0 {
		t.Errorf("after a rollback: %+v", c)
	}
}

func TestResultOfAGroupsTaskBeginsAChain(t *testing.T) {
	task := Call{ID: 1, Chain: Chain{Root: 7, Rank: 3, OfGroup: true}}
	if next := task.NextChain(); next.OfGroup || next.Root == 7 || next.Rank != 3 {
		t.Errorf("got %+v", next)
	}
}

// Release 7 took these, unless the group's tasks waited for a permit.
func TestGroupIsRefusedNothingBelowTheLimitOfCallers(t *testing.T) {
	const mib = 1 << 20
	store := Store{Limit: ForCaller, Groups: silentGroups{}}
	for name, group := range map[string]int64{"a group that retries": 60 * mib, "a group beside many timers": 2 * mib} {
		s := state{Counts: Counts{Bytes: MaxPending - mib, groups: groupSizes{{1, group}}}}
		c := &Call{Lane: hidden.Tasks, Kind: Task, Chain: Chain{Root: 1, OfGroup: true}}
		if err := store.admitToGroup(s, Group{}, c, Chain{}, 100); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

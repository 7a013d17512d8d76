package roster

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// model is a roster with the headers that it was told of.
type model struct {
	*Roster
	stored map[string]Head
	reads  int
}

func newModel(limits Limits) *model {
	return &model{Roster: New(limits), stored: make(map[string]Head)}
}

// write deletes the run if state is empty.
func (m *model) write(key, state string, started int64) {
	m.Remove([]byte(key), func() (Head, bool) {
		m.reads++
		h, found := m.stored[key]
		return h, found
	})
	delete(m.stored, key)
	if state != "" {
		m.stored[key] = Head{State: []byte(state), Started: started}
		m.Add([]byte(key), m.stored[key])
	}
}

func (m *model) ask(q *Query) *Selection {
	if m.Stale(q) {
		m.Roster = New(m.limits)
		for _, key := range slices.Sorted(maps.Keys(m.stored)) {
			m.reads++
			m.Add([]byte(key), m.stored[key])
		}
	}
	return m.Select(q, nil)
}

func (m *model) scan(q *Query) (keys []string, others map[Class]int) {
	var all []Position
	for key, h := range m.stored {
		all = append(all, Position{Started: h.Started, Key: key})
	}
	slices.SortFunc(all, Position.compare)
	others = make(map[Class]int)
	left := q.Newest
	for _, at := range all {
		switch c := (Class{State: string(m.stored[at.Key].State)}); {
		case q.Need(c) == All:
			keys = append(keys, at.Key)
		case left > 0 && at.compare(*q.After) > 0:
			keys = append(keys, at.Key)
			left--
		case q.Counts:
			others[c]++
		}
	}
	slices.Sort(keys)
	return keys, others
}

func allFailed(c Class) Need {
	if c.State == "failed" {
		return All
	}
	return Newest
}

func TestAnswersAreThoseOfAScan(t *testing.T) {
	states := []string{"", "", "failed", "running", "running", Completed, Completed, Completed}
	answered := make(map[bool]int)
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		m := newModel(Limits{Bytes: random.IntN(80 * bytesPerRun), Completed: random.IntN(20), Lookups: random.IntN(30)})
		for range 100 {
			for range random.IntN(20) {
				m.write(fmt.Sprint(random.IntN(80)), states[random.IntN(len(states))], random.Int64N(20))
			}
			if len(m.listed)*bytesPerRun > m.limits.Bytes {
				t.Fatalf("seed %d: it lists %d runs", seed, len(m.listed))
			}
			q := &Query{Need: allFailed, Counts: random.IntN(2) == 0, Newest: random.IntN(5), After: &Position{Started: random.Int64N(40), Key: "4"}}
			got := m.ask(q)
			answered[got != nil]++
			if got == nil {
				continue
			}
			slices.Sort(got.Keys)
			if keys, others := m.scan(q); !slices.Equal(got.Keys, keys) || !maps.Equal(got.Others, others) {
				t.Fatalf("seed %d: got %v, want %v and %v", seed, got, keys, others)
			}
		}
	}
	if min(answered[true], answered[false]) < 500 {
		t.Errorf("answered: %v", answered)
	}
}

func TestCompletedRunsAreNotRead(t *testing.T) {
	const lookups = 100
	m := newModel(Limits{Bytes: 100 * bytesPerRun, Completed: 16, Lookups: lookups})
	m.write("bad", "failed", 0)
	for i := range int64(10_000) {
		m.write(fmt.Sprint(i), "running", i)
		m.write(fmt.Sprint(i), Completed, i)
	}
	if got := m.ask(&Query{Need: allFailed}); len(got.Keys) != 1 || m.reads > lookups+1 {
		t.Errorf("got %v after %d reads", got, m.reads)
	}
	page := &Query{Need: allFailed, Counts: true, Newest: 3}
	m.ask(page) // it counts again
	m.reads = 0
	for i := range 1000 {
		m.write(fmt.Sprint(i), "", 0)
		if got := m.ask(page); len(got.Keys) != 4 || m.reads != i+1 {
			t.Fatalf("got %v after %d reads", got, m.reads)
		}
	}
}

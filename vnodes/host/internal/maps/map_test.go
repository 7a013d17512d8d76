package maps

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden/hiddentest"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// mapHost is a partition with maps.
type mapHost struct {
	*hiddentest.Partition
	t *testing.T
}

func newMapHost(t *testing.T) *mapHost { return &mapHost{hiddentest.New(), t} }

func (h *mapHost) open(owner string) *Map {
	return &Map{Tx: h.Tx(), Records: h, Clock: h, Owner: hidden.Owner{Key: []byte(owner)}, Name: "m"}
}

func (h *mapHost) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

// runChores runs up to n chores that are due.
func (h *mapHost) runChores(n int) {
	for from := uint64(0); n > 0; n-- {
		var c calls.Call
		h.must(calls.Each(h.Ascend, hidden.Queue, from, func(first calls.Call) bool { c = first; return false }))
		if from = c.Time; from == 0 || from > hidden.Time(h.Clock) {
			return
		}
		h.Records.Delete(string(c.RecordKey()))
		h.must(h.open(string(c.Key)).RunChore(c.Body))
	}
}

func (h *mapHost) collectTombstones() {
	for key, r := range h.Records.Copy().Scan {
		if r.Deleted() {
			h.Records.Delete(key)
		}
	}
}

// first returns up to n entries of a range, as key=value.
func (h *mapHost) first(m *Map, from, to []byte, descending bool, n int) (found []string) {
	h.must(m.Scan(from, to, descending, func(key, value []byte) bool {
		found = append(found, string(key)+"="+string(value))
		return len(found) < n
	}))
	return found
}

func point(i int) []byte { return fmt.Appendf(nil, "%07d", i) }

func TestExclusiveMapLeavesNoChoreOfAReplacedEntry(t *testing.T) {
	h := newMapHost(t)
	m := h.open("a")
	m.Exclusive = true
	for _, getsBetween := range []bool{false, true} {
		m.Get(point(1))
		h.must(m.Put(point(1), nil, h.Clock.Add(time.Hour)))
		if getsBetween {
			m.Get(point(1))
		}
		h.must(m.Put(point(1), nil, time.Time{}))
		h.collectTombstones()
		if n := h.Records.Len(); n != 1 {
			t.Errorf("one entry has %d records", n)
		}
	}
}

// A map agrees with a model while chores lag, tombstones are collected and the clock jumps, and leaves nothing behind.
func TestMapLikeModel(t *testing.T) {
	testenv.Long(t)
	const keys = 1500
	type value struct {
		text    string
		expires time.Time
	}
	for seed := range uint64(3) {
		h, r, model := newMapHost(t), rand.New(rand.NewPCG(seed, 0)), map[string]value{}
		m := h.open("b")
		m.Exclusive = seed > 0
		h.must(h.open("a").Put(point(1), []byte("before"), time.Time{}))
		h.must(h.open("c").Put(point(1), []byte("behind"), time.Time{}))
		for step := range 300 {
			low := r.IntN(keys)
			high := min(low+1<<r.IntN(12), keys)
			from, to := point(low)[:7*min(r.IntN(8), 1)], point(high)[:7*min(r.IntN(8), 1)]
			within := func(key string) bool { return key >= string(from) && (len(to) == 0 || key < string(to)) }
			switch r.IntN(10) {
			case 0, 1, 2, 3:
				v := value{text: fmt.Sprint(step)}
				if r.IntN(4) == 0 {
					v.expires = h.Clock.Add(time.Duration(r.IntN(100)-5) * time.Hour)
				}
				for i, stride := low, 1+r.IntN(2); i < high; i += stride {
					h.must(m.Put(point(i), []byte(v.text), v.expires))
					model[string(point(i))] = v
				}
			case 4:
				for i := low; i < min(high, low+100); i++ {
					h.must(m.Delete(point(i)))
					delete(model, string(point(i)))
				}
			case 5, 6:
				h.must(m.DeleteRange(from, to))
				maps.DeleteFunc(model, func(key string, _ value) bool { return within(key) })
			case 7:
				h.runChores(1 << r.IntN(10))
				m = h.open("b")
				m.Exclusive = seed > 0
			case 8:
				h.Clock = h.Clock.Add(time.Duration(r.Int64N(int64(30 * time.Hour))))
			case 9:
				h.collectTombstones()
			}
			maps.DeleteFunc(model, func(_ string, v value) bool { return !v.expires.IsZero() && h.Passed(v.expires) })
			if step%2 == 0 {
				from, to = nil, nil
			}
			var want []string
			for key, v := range model {
				if within(key) {
					want = append(want, key+"="+v.text)
				}
			}
			descending := r.IntN(2) == 0
			if slices.Sort(want); descending {
				slices.Reverse(want)
			}
			if got := h.first(m, from, to, descending, keys); !slices.Equal(got, want) {
				t.Fatalf("seed %d, step %d: %q to %q has %d entries, want %d, or others", seed, step, from, to, len(got), len(want))
			}
			got, ok, err := m.Get(point(low))
			if v, has := model[string(point(low))]; err != nil || ok != has || string(got) != v.text {
				t.Fatalf("seed %d, step %d: got %q, %v, %v, want %q", seed, step, got, ok, err, v.text)
			}
		}
		h.must(m.DeleteRange(nil, nil))
		for range 2 {
			h.runChores(10 * keys)
			h.collectTombstones()
			h.Clock = h.Clock.Add(tidyEvery)
		}
		if left := h.Records.Keys(); len(left) != 2 {
			t.Fatalf("seed %d: %d records are left beside those of the neighbours: %q", seed, len(left)-2, left[:min(len(left), 5)])
		}
	}
}

// A query finds a key that a command overwrites, after a purge elsewhere, between its reads of header and entry.
func TestMapGetBesidePurge(t *testing.T) {
	const half = 2 * batchEntries
	h := newMapHost(t)
	m := h.open("k")
	for i := range 2 * half {
		h.must(m.Put(point(i), nil, time.Time{}))
	}
	h.must(m.DeleteRange(nil, point(half)))
	h.must(m.Put(point(1), []byte("old"), time.Time{}))
	h.AfterRead = func() {
		h.must(m.DeleteRange(point(half), nil))
		h.must(m.Put(point(1), []byte("new"), time.Time{}))
	}
	if got, ok, err := h.open("k").Get(point(1)); !ok || err != nil {
		t.Errorf("got %q, %v, %v", got, ok, err)
	}
	// An entry from an earlier header, whose clock was ahead, stays deleted.
	m.Tx.Put(m.key(atFirst+string(point(2))), append(binary.AppendUvarint(nil, m.header().generation+1), 0))
	if _, ok, err := m.Get(point(2)); ok || err != nil {
		t.Errorf("an entry in a purge: %v, %v", ok, err)
	}
}

// However a series is trimmed, its oldest point is found without reading the tombstones before it.
func TestMapSkipsTombstones(t *testing.T) {
	testenv.Long(t)
	const points, kept = 20_000, 10
	for name, trim := range map[string]func(h *mapHost, m *Map){
		"at once, before the chores": func(h *mapHost, m *Map) {
			if h.must(m.DeleteRange(nil, point(points-kept))); h.Written > 5 {
				t.Errorf("the command has written %d records", h.Written)
			}
		},
		"at once, then a late point": func(h *mapHost, m *Map) {
			h.must(m.DeleteRange(nil, point(points-kept)))
			h.runChores(points)
			h.must(m.Put(point(points/2), nil, time.Time{}))
			h.must(m.DeleteRange(nil, point(points-kept)))
		},
		"in small ranges": func(h *mapHost, m *Map) {
			for i := 0; i <= points-kept; i += 5 {
				h.must(m.DeleteRange(nil, point(i)))
			}
		},
		"one by one": func(h *mapHost, m *Map) {
			for i := range points - kept {
				h.must(m.Delete(point(i)))
			}
		},
		"by one deadline": func(h *mapHost, m *Map) {
			for i := range points - kept {
				h.must(m.Put(point(i), nil, h.Clock.Add(time.Second)))
			}
			h.Clock = h.Clock.Add(time.Minute)
			h.runChores(points)
		},
		"by expiry": func(h *mapHost, m *Map) {
			for i := range points - kept {
				h.must(m.Put(point(i), nil, h.Clock.Add(time.Duration(i+1)*time.Second)))
			}
			h.Clock = h.Clock.Add(points * time.Second)
			h.runChores(points)
		},
	} {
		h := newMapHost(t)
		m := h.open("k")
		for i := range points {
			h.must(m.Put(point(i), nil, time.Time{}))
		}
		h.Written = 0
		trim(h, m)
		trimming := h.Scanned
		oldest, newest := h.first(m, nil, nil, false, 1), h.first(m, nil, nil, true, points)
		if len(oldest) != 1 || !bytes.HasPrefix([]byte(oldest[0]), point(points-kept)) || len(newest) != kept {
			t.Errorf("%s: the oldest is %q, of %d", name, oldest, len(newest))
		}
		if reading := h.Scanned - trimming; reading > 10*minGap || trimming > 20*points {
			t.Errorf("%s: trimming has scanned %d records, and reading %d", name, trimming, reading)
		}
	}
}

// That version would otherwise run the message in the service that has sent it.
func TestOlderVersionCannotRunAnUnsentMessage(t *testing.T) {
	body := calls.UnsentBody(1, hidden.Owner{Key: []byte("to")}, []byte("command"))
	if m := newMapHost(t).open(""); !hidden.Is(body) || m.RunChore(body) == nil {
		t.Error("it does not fail as a chore")
	}
}

package entities

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// span is the points from From up to To.
type span struct {
	From, To int
	TTL      time.Duration
	Fail     bool
}

// ends describes a series: the values of its first and last point, and how many it has.
type ends struct{ First, Last, Count int }

var (
	points = typed.Map[int]{Name: "points"}

	record  = typed.Command[span, ends]{Service: service, Name: "record"}
	trim    = typed.Command[span, ends]{Service: service, Name: "trim"}
	pop     = typed.Command[none, int]{Service: service, Name: "pop"}
	look    = typed.Query[none, ends]{Service: service, Name: "look"}
	count   = typed.Aggregate[none, int]{Service: service, Name: "count", Reduce: typed.Sum[int]}
	listing = typed.Cover[none, none]{Service: service, Name: "listing"}
)

func at(i int) string { return fmt.Sprintf("%08d", i) }

func series() ringcore.Vnode { return seriesMethods() }

func seriesMethods() typed.Methods {
	return typed.Methods{
		record.By(onRecord),
		trim.By(func(tx *ringcore.Tx, s span) (ends, error) {
			if err := points.DeleteRange(tx, at(s.From), at(s.To)); err != nil || s.Fail {
				return ends{}, errors.New("not after all")
			}
			return onLook(tx, none{})
		}),
		pop.By(func(tx *ringcore.Tx, _ none) (int, error) {
			for key, v := range points.Ascend(tx, "", "") {
				return v, points.Delete(tx, key)
			}
			return -1, nil
		}),
		look.By(onLook),
		count.By(func(none, []byte, ringcore.Record) (int, bool, error) { return 1, true, nil }),
		listing.By(func(none, []byte, ringcore.Record) (none, bool, error) { return none{}, true, nil }),
	}
}

func onRecord(tx *ringcore.Tx, s span) (ends, error) {
	var expires time.Time
	if s.TTL > 0 {
		expires = tx.Now().Add(s.TTL)
	}
	for i := s.From; i < s.To; i++ {
		_ = points.PutUntil(tx, at(i), i, expires) // the failure sticks
	}
	tx.Put(tx.Key(), nil)
	return onLook(tx, none{})
}

func onLook(tx *ringcore.Tx, _ none) (e ends, _ error) {
	for _, v := range points.Ascend(tx, "", "") {
		e.First = v
		break
	}
	for _, v := range points.Descend(tx, "", "") {
		e.Last, e.Count = max(e.Last, v), e.Count+1
	}
	return e, nil
}

func want[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: %+v, want %+v", what, got, want)
	}
}

// awaitLive waits until each replica has at most so many records that are no tombstones, hidden ones included.
func awaitLive(t testing.TB, c *testcluster.Cluster, replicas, most int) {
	t.Helper()
	testcluster.Eventually(t, "deleted records are removed", func() error {
		live := 0
		for _, n := range c.Nodes() {
			for _, v := range n.Parts().Vnodes.Vnodes() {
				if v.Service == service && v.Digest != nil {
					live += int(v.Digest.Live)
				}
			}
		}
		if live > most*replicas {
			return fmt.Errorf("%d are left on %d replicas, want %d on each", live, replicas, most)
		}
		return nil
	})
}

func TestMap(t *testing.T) {
	testenv.SlowUnderRace(t)
	eachLayout(t, series, func(t *testing.T, c *testcluster.Cluster, replicas int) {
		want(t, "own writes", do(t, c, record, "k", span{To: 1500}), ends{0, 1499, 1500})
		want(t, "another key", do(t, c, record, "k2", span{From: 7, To: 9}), ends{7, 8, 2})
		_, err := trim.Do(t.Context(), c.Node(0), "k", span{To: 1400, Fail: true})
		c.WantError(err, "not after all")
		want(t, "an undone deletion", do(t, c, look, "k", none{}), ends{0, 1499, 1500})

		want(t, "a large deletion", do(t, c, trim, "k", span{To: 1400}), ends{1400, 1499, 100})
		want(t, "a point in the deleted range", do(t, c, record, "k", span{From: 1300, To: 1301}), ends{1300, 1499, 101})
		failOver(c, "k", replicas)
		want(t, "after a power failure", do(t, c, look, "k", none{}), ends{1300, 1499, 101})

		want(t, "expiring points", do(t, c, record, "k", span{From: 1490, To: 1600, TTL: time.Minute}), ends{1300, 1599, 201})
		do(t, c, record, "k", span{From: 1500, To: 1501}) // stays
		c.Join()
		c.Leave(c.LeaderOf(service, "", "k"))
		time.Sleep(time.Minute)
		awaitLive(t, c, replicas, 92+2+2+3) // the points of both keys, their records; a header, its chore, the queue's state
		want(t, "after a move and the expiry", do(t, c, look, "k", none{}), ends{1300, 1500, 92})

		n, err := count.Do(t.Context(), c.Node(0), none{})
		items, err2 := listing.All(t.Context(), c.Node(0), none{})
		if c.Must(errors.Join(err, err2)); n != 2 || len(items) != 2 {
			t.Errorf("an aggregate counts %d records and a listing %d, want 2", n, len(items))
		}
	})
}

// Commands that do not wait for each other's commits see each other's deletions, and queries see whole commands.
func TestMapUnderLoad(t *testing.T) {
	const n = 96
	eachLayout(t, series, func(t *testing.T, c *testcluster.Cluster, _ int) {
		do(t, c, record, "k", span{To: n})
		var popped [n]atomic.Bool
		testcluster.ForEach(t, n, func(int) error {
			v, err := pop.Do(t.Context(), c.Node(0), "k", none{})
			if err != nil || v < 0 || popped[v].Swap(true) {
				return fmt.Errorf("popped %d, again or instead of a point: %v", v, err)
			}
			e, err := look.Do(t.Context(), c.Node(1), "k", none{})
			if err != nil || e.Count > 0 && (e.First <= v || e.Count != n-e.First) {
				return fmt.Errorf("after %d was popped the series is %+v: %v", v, e, err)
			}
			return nil
		})
	})
}

// An entry is gone at its time, whether or not its record has been removed, and a full disk keeps no deletion back.
func TestMapExpiresOnTimeAndShrinksOnFullDisk(t *testing.T) {
	testcluster.Simulate(t, 1, config(1, series), func(t *testing.T, c *testcluster.Cluster) {
		do(t, c, record, "k", span{To: 600})
		do(t, c, record, "k", span{From: 599, To: 600, TTL: time.Second})
		time.Sleep(900 * time.Millisecond)
		want(t, "before the expiry", do(t, c, look, "k", none{}).Count, 600)
		time.Sleep(100 * time.Millisecond)
		want(t, "at the expiry", do(t, c, look, "k", none{}).Count, 599)
		c.FillDisk(c.Node(0))
		c.AwaitError(wire.DiskFull, func() error { _, err := record.Do(t.Context(), c.Node(0), "k", span{To: 1}); return err })
		want(t, "on a full disk", do(t, c, trim, "k", span{To: 598}), ends{598, 598, 1})
		awaitLive(t, c, 1, 1+1+3)
	})
}

// misuse is a byte-level vnode whose requests name a mistake.
type misuse struct{}

func (m misuse) Query(tx *ringcore.Tx, what []byte) ([]byte, error) { return m.Command(tx, what) }

func (misuse) Command(tx *ringcore.Tx, what []byte) ([]byte, error) {
	switch string(what) {
	case "long key":
		tx.Map("m").Put(make([]byte, 5000), nil)
	case "other key":
		tx.Map("m").Of("", []byte("other")).Get(nil)
	case "wrong type":
		tx.Map(points.Name).Put(nil, []byte(`"text"`))
		for range points.Ascend(tx, "", "") {
		}
	default:
		tx.Map("m").Put(nil, nil)
	}
	return nil, nil
}

type blindMisuse struct{ misuse }

func (blindMisuse) Blind([]byte) bool { return true }

func TestMapMisuse(t *testing.T) {
	cfg := node.Config{Services: []ringcore.Service{testcluster.Service(service, 1, misuse{}), testcluster.Service("blind", 1, blindMisuse{})}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		call := func(what string) ringcore.Call { return ringcore.Call{Key: []byte("k"), Body: []byte(what)} }
		for what, words := range map[string]string{"long key": "5000 bytes long", "other key": "of another key", "wrong type": "is no int"} {
			_, err := c.Node(0).Command(t.Context(), service, call(what))
			c.WantError(err, words)
		}
		_, err := c.Node(0).Query(t.Context(), service, call("put"))
		c.WantError(err, "read-only")
		_, err = c.Node(0).Command(t.Context(), "blind", call("put"))
		c.WantError(err, "need an exact service")
	})
}

// summed keeps the sum of all points of its partition in a field.
type summed struct {
	typed.Methods
	sum int
}

func (s *summed) Lead(_ context.Context, tx *ringcore.Tx) error {
	tx.Ascend(nil, func(key []byte, _ ringcore.Record) bool {
		for _, v := range points.Of("", string(key)).Ascend(tx, "", "") {
			s.sum += v
		}
		return true
	})
	return nil
}

func TestLeadReadsMaps(t *testing.T) {
	vnode := func() ringcore.Vnode {
		s := new(summed)
		s.Methods = append(seriesMethods(), size.By(func(*ringcore.Tx, none) (int, error) { return s.sum, nil }))
		return s
	}
	eachLayout(t, vnode, func(t *testing.T, c *testcluster.Cluster, replicas int) {
		do(t, c, record, "k", span{To: 5})
		failOver(c, "k", replicas)
		want(t, "the sum", do(t, c, size, "k", none{}), 10)
	})
}

// A followed query is run again when its map changes, and when an entry expires.
func TestFollowMap(t *testing.T) {
	eachLayout(t, series, func(t *testing.T, c *testcluster.Cluster, _ int) {
		steps := []struct {
			want ends
			then func()
		}{
			{ends{}, func() { do(t, c, record, "k", span{To: 400}) }},
			{ends{0, 399, 400}, func() { do(t, c, trim, "k", span{To: 390}) }},
			{ends{390, 399, 10}, func() { do(t, c, pop, "k", none{}) }},
			{ends{391, 399, 9}, func() { do(t, c, record, "k", span{From: 399, To: 401, TTL: time.Second}) }},
			{ends{391, 400, 10}, func() {}},
			{ends{391, 398, 8}, func() {}},
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		for got, err := range look.Follow(ctx, c.Node(1), "k", none{}) {
			c.Must(err)
			want(t, "the followed series", got, steps[0].want)
			steps[0].then()
			if steps = steps[1:]; len(steps) == 0 {
				break
			}
		}
		want(t, "values that were not seen", len(steps), 0)
	})
}

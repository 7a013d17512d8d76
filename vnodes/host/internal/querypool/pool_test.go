package querypool

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/internal/waiting"
)

// sleeper is any number of queries of one method.
type sleeper struct {
	method                      waiting.ID
	tie                         Tie
	takes                       time.Duration
	begun, refused, interrupted atomic.Int32
}

func (s *sleeper) Run() bool {
	s.begun.Add(1)
	time.Sleep(s.takes)
	return true
}

func (s *sleeper) Refuse(Reason) { s.refused.Add(1) }
func (s *sleeper) Tie() Tie      { return s.tie }
func (*sleeper) Detach() bool    { return true }
func (s *sleeper) Interrupt()    { s.interrupted.Add(1) }

func (s *sleeper) ticket(patience time.Duration) *waiting.Ticket {
	t := &waiting.Ticket{Service: 1, Caller: 1, Method: 100 + s.method, Key: 200 + s.method}
	t.SetDeadline(time.Now().Add(patience), time.Now(), waiting.CommitTime)
	return t
}

// submit makes n queries of one key.
func (s *sleeper) submit(p *Pool, n int, patience time.Duration) {
	t := s.ticket(patience)
	for range n {
		p.Submit(t, s)
	}
}

func (s *sleeper) want(t *testing.T, begun, refused, interrupted int) {
	t.Helper()
	got := [...]int{int(s.begun.Load()), int(s.refused.Load()), int(s.interrupted.Load())}
	if want := [...]int{begun, refused, interrupted}; got != want {
		t.Errorf("begun, refused and interrupted are %v, want %v", got, want)
	}
}

func withPool(t *testing.T, starting int, tight bool, test func(*testing.T, *Pool)) {
	bubble.Run(t, func(t *testing.T) {
		p := New(t.Context(), Config{Starting: starting, HeapIsTight: func() bool { return tight }})
		defer p.Close()
		test(t, p)
	})
}

func TestBounds(t *testing.T) {
	const alone = places * 3 / 4
	for name, c := range map[string]struct {
		queries, starting int
		tight             bool
		takes, patience   time.Duration
		begun             int
	}{
		"a burst with time":     {alone + 100, places, false, time.Second, 3 * time.Second, alone + 100},
		"a burst without":       {alone + 100, places, false, time.Second, 1900 * time.Millisecond, alone},
		"a small node":          {200, 12, false, 3 * time.Second, 5 * time.Second, 200},
		"a small node, a burst": {3000, 12, false, 3 * time.Second, 4500 * time.Millisecond, 3000},
		"a small node, filled":  {200, 12, true, 3 * time.Second, 4 * time.Second, 18},
		"more than may wait":    {queueSize + 100, 12, true, 900 * time.Millisecond, time.Second, 9},
		"quick ones, and tight": {200, 12, true, time.Millisecond, time.Second, 200},
	} {
		t.Run(name, func(t *testing.T) {
			withPool(t, c.starting, c.tight, func(t *testing.T, p *Pool) {
				q := &sleeper{takes: c.takes}
				q.submit(p, c.queries, c.patience)
				time.Sleep(c.patience)
				q.want(t, c.begun, c.queries-c.begun, 0)
			})
		})
	}
}

func TestSlowQueriesLeaveMemoryToOthers(t *testing.T) {
	withPool(t, 12, true, func(t *testing.T, p *Pool) {
		slow, quick := &sleeper{takes: time.Second}, &sleeper{method: 1}
		slow.submit(p, 100, time.Minute)
		time.Sleep(100 * time.Millisecond)
		quick.submit(p, 10, time.Second)
		time.Sleep(time.Millisecond)
		slow.want(t, 9, 0, 0)
		quick.want(t, 10, 0, 0)
	})
}

func TestOverdueQueriesGiveUpTheirPlaces(t *testing.T) {
	withPool(t, places, false, func(t *testing.T, p *Pool) {
		hung, other := &sleeper{takes: 3 * time.Second}, &sleeper{method: 1, takes: time.Second}
		hung.submit(p, 3000, time.Second)
		time.Sleep(1100 * time.Millisecond)
		hung.want(t, 3000, 0, 0)
		time.Sleep(200 * time.Millisecond)
		other.submit(p, 3000, 2*time.Second)
		time.Sleep(time.Millisecond)
		hung.want(t, 3000, 0, 3000)
		other.want(t, 3000, 0, 0)
	})
}

func TestSuspendAndClose(t *testing.T) {
	withPool(t, 12, true, func(t *testing.T, p *Pool) {
		(&sleeper{takes: time.Second}).submit(p, 1, time.Minute)
		time.Sleep(2 * time.Second)
		q := &sleeper{takes: time.Second}
		before := time.Now().Add(-1)
		q.submit(p, 10, time.Minute)
		time.Sleep(time.Millisecond)
		if !p.RunsSince(time.Now()) || p.RunsSince(before) {
			t.Error("they run since a moment ago")
		}
		p.Suspend()
		q.submit(p, 1, time.Minute)
		q.want(t, 9, 2, 0)
		if detached := p.Detach(); !detached || p.BoundAt(time.Now()) {
			t.Error("they do not need their vnodes")
		}
		p.Wait(t.Context())
		if waited := time.Since(before); waited < q.takes || waited > q.takes+sweepEvery {
			t.Errorf("Wait has returned after %v", waited)
		}
		p.Resume()
		q.submit(p, 10, time.Minute)
		time.Sleep(time.Millisecond)
		p.Close()
		q.submit(p, 1, time.Minute)
		q.want(t, 18, 4, 0)
	})
}

func TestBoundQueryIsJudgedByEarlierOnes(t *testing.T) {
	for name, c := range map[string]struct {
		earlier time.Duration
		bound   bool
	}{
		"the first of its method": {0, true},
		"slower than the others":  {time.Second, true},
		"far from its end":        {4 * time.Second, true},
		"near its end":            {2500 * time.Millisecond, false},
	} {
		t.Run(name, func(t *testing.T) {
			withPool(t, 12, false, func(t *testing.T, p *Pool) {
				if c.earlier > 0 {
					(&sleeper{takes: c.earlier}).submit(p, 1, time.Minute)
					time.Sleep(2 * c.earlier)
				}
				(&sleeper{takes: 3 * time.Second, tie: Bound}).submit(p, 1, time.Minute)
				time.Sleep(2 * time.Second)
				detached, bound := p.Detach(), p.BoundAt(time.Now().Add(time.Second))
				if detached || bound != c.bound {
					t.Errorf("detached: %t; bound in a second: %t", detached, bound)
				}
			})
		})
	}
}

func TestIdlePoolRunsAQueryThatHasWaitedElsewhere(t *testing.T) {
	withPool(t, 12, false, func(t *testing.T, p *Pool) {
		(&sleeper{takes: 4 * time.Second}).submit(p, 1, 5*time.Second)
		time.Sleep(5 * time.Second)
		quick := new(sleeper) // of the same method, as in any vnode that is written by hand
		ticket := quick.ticket(5 * time.Second)
		time.Sleep(time.Second)
		p.Submit(ticket, quick)
		time.Sleep(time.Millisecond)
		quick.want(t, 1, 0, 0)
	})
}

func TestHeavyQueriesStartInSmallBatchesBesideManyLightOnes(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		light, heavy := &sleeper{takes: 3 * time.Second}, &sleeper{takes: 3 * time.Second}
		p := New(t.Context(), Config{Starting: 12, HeapIsTight: func() bool { return heavy.begun.Load() > 0 }})
		defer p.Close()
		light.submit(p, 1000, time.Minute)
		time.Sleep(700 * time.Millisecond)
		light.want(t, 1000, 0, 0)
		heavy.submit(p, 1000, time.Minute)
		time.Sleep(time.Second)
		if begun := heavy.begun.Load(); begun == 0 || begun > 9 {
			t.Errorf("%d have begun, want one batch", begun)
		}
	})
}

func TestIdlePoolRunsAQueryUntilItsDeadline(t *testing.T) {
	withPool(t, 12, false, func(t *testing.T, p *Pool) {
		q := new(sleeper)
		ticket := q.ticket(time.Second)
		time.Sleep(time.Second - time.Millisecond)
		p.Submit(ticket, q)
		time.Sleep(time.Millisecond)
		q.want(t, 1, 0, 0)
		p.Submit(ticket, q)
		time.Sleep(time.Millisecond)
		q.want(t, 1, 1, 0)
	})
}

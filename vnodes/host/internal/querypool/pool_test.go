package querypool

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

type sleeper struct {
	takes          time.Duration
	begun, refused atomic.Int32
}

func (s *sleeper) Run() {
	s.begun.Add(1)
	time.Sleep(s.takes)
}

func (s *sleeper) Refuse() { s.refused.Add(1) }

func TestBounds(t *testing.T) {
	for name, c := range map[string]struct {
		queries, flows  int
		takes, patience time.Duration
		begun           int
	}{
		"a burst with time":  {500, 1, time.Second, 8 * time.Second, 500},
		"a burst without":    {500, 1, time.Second, 2500 * time.Millisecond, 2 * maxFlowRunning},
		"behind hung ones":   {500, 1, time.Minute, time.Second, maxFlowRunning},
		"more than the node": {maxRunning + 10, 100, time.Minute, time.Second, maxRunning},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				p, q := New(), &sleeper{takes: c.takes}
				defer p.Close()
				for i := range c.queries {
					p.Submit(uint64(i%c.flows), time.Now().Add(c.patience), q)
				}
				time.Sleep(c.patience * 9 / 10)
				if begun, refused := int(q.begun.Load()), int(q.refused.Load()); begun != c.begun || begun+refused != c.queries {
					t.Errorf("%d have begun and %d are refused, want %d and the rest", begun, refused, c.begun)
				}
			})
		})
	}
}

func TestHopelessQueryIsRefusedAtOnceAndWaitingOneAtClose(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		p, q := New(), &sleeper{takes: time.Minute}
		for range maxFlowRunning + 1 {
			p.Submit(1, time.Time{}, q)
		}
		time.Sleep(time.Second)
		p.Submit(1, time.Now().Add(time.Second), q)
		if q.refused.Load() != 1 {
			t.Errorf("%d are refused at once, want 1", q.refused.Load())
		}
		p.Close()
		p.Submit(2, time.Time{}, q)
		if q.refused.Load() != 3 {
			t.Errorf("%d are refused in the end, want 3", q.refused.Load())
		}
	})
}

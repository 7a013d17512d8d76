package diskqueue

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/internal/waiting"
)

func newWriteQueues() *Queues { return &Queues{Valve: new(pressure.Valve), Wake: func() {}} }

func TestWriteQueueRefusesOnlyNewWorkEarly(t *testing.T) {
	for name, c := range map[string]struct {
		class          Class
		waited         time.Duration // by the first write
		atNode         int64
		mustRun, taken bool
	}{
		"a short wait":   {waited: diskPatience / 2, taken: true},
		"a long wait":    {waited: diskPatience/2 + 1},
		"a crowd":        {waited: crowdPatience + 1, atNode: crowd},
		"a retry":        {waited: diskPatience, mustRun: true, taken: true},
		"finishing work": {class: Finishing, waited: diskPatience, taken: true},
	} {
		q, now := newWriteQueues(), time.Now()
		q.Valve.Waiting.Store(c.atNode)
		q.Add(c.class, numbered(1), now)
		second := numbered(2)
		second.SetTicket(&waiting.Ticket{Retry: c.mustRun})
		if taken := q.Add(c.class, second, now.Add(c.waited)); taken != c.taken {
			t.Errorf("%s: taken %v", name, taken)
		}
	}
}

func TestWriteQueueKeepsItsOrder(t *testing.T) {
	q, now, wakes := newWriteQueues(), time.Now(), 0
	q.Wake = func() { wakes++ }
	q.Add(Callers, numbered(1), now)
	ticket := waiting.Ticket{Retry: true}
	ticket.SetDeadline(now.Add(diskPatience/2), now, waiting.CommitTime)
	retry := &wire.Request{Gen: 2}
	retry.SetTicket(&ticket)
	q.Add(Callers, retry, now)
	q.Add(Callers, numbered(3), now)
	var got numbers
	q.DropOverdue(now.Add(diskPatience/2), got.add)
	got.expect(t, 1) // it stood in the way of one that must run
	q.AddAhead(func() { q.Add(Callers, numbered(0), now) })
	q.Stop(got.add)
	got.expect(t, 0, 2, 3)
	q.WakeAgain(0)
	if wakes != 1 || q.Valve.Waiting.Load() != 0 {
		t.Errorf("%d wakes, and %d count as waiting", wakes, q.Valve.Waiting.Load())
	}
}

func TestOnlyWritesOfOtherKeysPassTheQueue(t *testing.T) {
	q := newWriteQueues()
	q.Add(Callers, &wire.Request{Call: wire.Call{Key: []byte("a")}}, time.Now())
	for name, c := range map[string]struct {
		call   wire.Call
		passes bool
	}{
		"another key":  {wire.Call{Key: []byte("b")}, true},
		"the same key": {wire.Call{Key: []byte("a")}, false},
		"a batch":      {wire.Call{Key: []byte("b"), Flags: wire.CallBatch}, false},
	} {
		if q.MayShareKey(&wire.Request{Call: c.call}) == c.passes {
			t.Errorf("%s: passes is not %v", name, c.passes)
		}
	}
}

func numbered(n uint64) *wire.Request { return &wire.Request{Gen: n} }

// numbers collects those of the requests that are handed out.
type numbers []uint64

func (n *numbers) add(r *wire.Request) { *n = append(*n, r.Gen) }

// expect checks the numbers since its last call.
func (n *numbers) expect(t *testing.T, want ...uint64) {
	t.Helper()
	if !slices.Equal(*n, want) {
		t.Errorf("got the requests %v, want %v", *n, want)
	}
	*n = nil
}

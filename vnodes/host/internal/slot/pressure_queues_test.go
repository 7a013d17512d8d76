package slot

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/pressure"
)

func newWriteQueues() *writeQueues { return &writeQueues{valve: new(pressure.Valve), wake: func() {}} }

func TestWriteQueueRefusesOnlyNewWorkEarly(t *testing.T) {
	for name, c := range map[string]struct {
		class          writeClass
		waited         time.Duration // by the first write
		atNode         int64
		mustRun, taken bool
	}{
		"a short wait":   {waited: diskPatience / 2, taken: true},
		"a long wait":    {waited: diskPatience/2 + 1},
		"a crowd":        {waited: crowdPatience + 1, atNode: crowd},
		"a retry":        {waited: diskPatience, mustRun: true, taken: true},
		"finishing work": {class: finishingWrite, waited: diskPatience, taken: true},
	} {
		q, now := newWriteQueues(), time.Now()
		q.valve.Waiting.Store(c.atNode)
		q.add(c.class, numbered(1), now)
		second := numbered(2)
		second.Ticket.Retry = c.mustRun
		if taken := q.add(c.class, second, now.Add(c.waited)); taken != c.taken {
			t.Errorf("%s: taken %v", name, taken)
		}
	}
}

func TestWriteQueueKeepsItsOrder(t *testing.T) {
	q, now, wakes := newWriteQueues(), time.Now(), 0
	q.wake = func() { wakes++ }
	q.add(callerWrite, numbered(1), now)
	q.add(callerWrite, asRetry(numberedCall(2, "a", diskPatience/2)), now)
	q.add(callerWrite, numbered(3), now)
	var got numbers
	q.dropOverdue(now.Add(diskPatience/2), got.add)
	got.expect(t, 1) // it stood in the way of one that must run
	q.addAhead(func() { q.add(callerWrite, numbered(0), now) })
	q.stop(got.add)
	got.expect(t, 0, 2, 3)
	q.wakeAgain(0)
	if wakes != 1 || q.valve.Waiting.Load() != 0 {
		t.Errorf("%d wakes, and %d count as waiting", wakes, q.valve.Waiting.Load())
	}
}

func TestOnlyWritesOfOtherKeysPassTheQueue(t *testing.T) {
	queue := []waitingWrite{{r: &wire.Request{Call: wire.Call{Key: []byte("a")}}}}
	for name, c := range map[string]struct {
		call   wire.Call
		passes bool
	}{
		"another key":  {wire.Call{Key: []byte("b")}, true},
		"the same key": {wire.Call{Key: []byte("a")}, false},
		"a batch":      {wire.Call{Key: []byte("b"), Flags: wire.CallBatch}, false},
	} {
		if mayShareKey(&wire.Request{Call: c.call}, queue) == c.passes {
			t.Errorf("%s: passes is not %v", name, c.passes)
		}
	}
}

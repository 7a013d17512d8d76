package tasks

import (
	"time"

	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// lastChance is how long a retry waits for a permit in any case. The last one is often due just when Retry.For ends, and
// after an outage it may be queued much later.
const lastChance = time.Second

// deadlineOf returns when c, which is queued now, stops waiting for a permit; 0 if it never does.
func deadlineOf(c *calls.Call, p *taskcall.Policy, now uint64) uint64 {
	after := func(t uint64, d time.Duration) uint64 { return t + uint64(d.Microseconds()) }
	switch {
	case p.Patience > 0:
		return after(c.Time, p.Patience)
	case !c.HasFailed(), p.Retry.For == 0, p.Retry.For == taskcall.Forever:
		return 0
	}
	return max(after(c.ID, p.Retry.For), after(now, lastChance))
}

// deadlines is a heap of the waiting entries that have a deadline.
type deadlines []*Entry

func (d *deadlines) Len() int { return len(*d) }

func (d *deadlines) Less(i, j int) bool { return (*d)[i].deadline < (*d)[j].deadline }

func (d *deadlines) Swap(i, j int) {
	all := *d
	all[i], all[j] = all[j], all[i]
	all[i].inHeap = i
	all[j].inHeap = j
}

func (d *deadlines) Push(v any) {
	e := v.(*Entry)
	e.inHeap = len(*d)
	*d = append(*d, e)
}

func (d *deadlines) Pop() any {
	last := len(*d) - 1
	e := (*d)[last]
	(*d)[last] = nil
	*d = (*d)[:last]
	return e
}

package follow

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// runDue begins the due queries until none is left, or enough run.
func (f *Queries) runDue() {
	system.GrowStack()
	for {
		q := f.nextDue()
		if q == nil {
			return
		}
		f.v.ReadTracked(q.id.bucket, []byte(q.id.key), []byte(q.id.body), func(x *slot.TrackedRead) {
			if x.Code.Transient() && x.Code != wire.Overload { // most likely this replica no longer serves, which concerns all queries
				f.answer(f.takeAll(), x.Code, x.Body)
			}
			f.answer(f.settle(q, x), x.Code, x.Body)
		})
	}
}

// nextDue makes the first due query a running one; nil if none may begin, which ends the task.
func (f *Queries) nextDue() *query {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.queue) == 0 || len(f.running) == maxRunning {
		f.working = false
		return nil
	}
	q := f.queue[0]
	f.queue[0] = nil
	f.queue = f.queue[1:]
	f.running[q] = true
	q.due = false
	q.runs++
	return q
}

// settle ends the run x of q. It removes and returns the subscribers that get its reply.
func (f *Queries) settle(q *query, x *slot.TrackedRead) (answered []*subscriber) {
	digest := wire.ReplyDigest(x.Code, x.Body)
	f.mu.Lock()
	defer f.mu.Unlock()
	again := q.due || slices.ContainsFunc(q.missed, x.Reads.Covers)
	q.due = false
	q.missed = nil
	delete(f.running, q)
	f.work()
	if len(q.subscribers) == 0 { // it has been removed
		return nil
	}
	q.digest = digest
	over := !time.Now().Before(q.ends)
	for s := range q.subscribers {
		switch {
		case s.seen == digest && !over: // it has this reply, and waits on
		case s.joined == q.runs: // it came during the run, so its own reply may be the newer one
			again = true
		default:
			answered = append(answered, s)
			delete(q.subscribers, s)
		}
	}
	switch {
	case len(q.subscribers) == 0:
		f.remove(q)
	case again:
		f.wake(q)
	default:
		f.index(q, &x.Reads)
		f.wakeInTime(q)
	}
	return answered
}

// takeAll removes and returns all subscribers.
func (f *Queries) takeAll() (all []*subscriber) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.queue = nil
	for _, q := range f.queries {
		for s := range q.subscribers {
			all = append(all, s)
		}
		clear(q.subscribers)
		f.remove(q)
	}
	return all
}

// stop answers all subscribers, and admits no more.
func (f *Queries) stop() {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.answer(f.takeAll(), wire.Moved, []byte("the vnode has stopped here"))
}

func (f *Queries) answer(all []*subscriber, code wire.Code, reply []byte) {
	if cork := f.env.Config.Cork; cork != nil && len(all) > 1 {
		cork.Hold()
		defer cork.Release()
	}
	for _, s := range all {
		s.stop()
		s.to.Reply(code, f.env.Epoch(), reply)
	}
}

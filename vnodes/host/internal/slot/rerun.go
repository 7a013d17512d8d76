package slot

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// rerunTimeout bounds a run that waits for the worker, the gate or a majority.
const rerunTimeout = 2 * time.Second

// rerun is one run of a followed query. As the Replier of a request, it has the query's reads tracked.
type rerun struct {
	reads readSet
	code  wire.Code
	reply []byte
	done  chan struct{}
}

// Reply implements wire.Replier.
func (x *rerun) Reply(code wire.Code, _ uint64, body []byte) {
	x.code, x.reply = code, body
	close(x.done)
}

// runDue runs the due queries until none is left.
func (v *Vnode) runDue() {
	for q := v.followed.nextDue(); q != nil; q = v.followed.nextDue() {
		x := v.rerun(q.id)
		if x.code.Transient() { // most likely this replica no longer serves, which concerns all queries
			v.answerFollowers(v.followed.takeAll(false), x.code, x.reply)
		} else {
			v.answerFollowers(v.settle(q, x), x.code, x.reply)
		}
	}
}

// nextDue makes the first due query the running one; nil if there is none, which ends the task.
func (f *followed) nextDue() *followedQuery {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.running, f.missed = nil, nil
	if f.working = len(f.queue) > 0; f.working {
		f.running, f.queue[0], f.queue = f.queue[0], nil, f.queue[1:]
		f.running.due = false
		f.running.runs++
	}
	return f.running
}

// rerun runs a query as a linearizable read, and waits for its reply.
func (v *Vnode) rerun(id queryID) *rerun {
	g, now := v.Gate(), time.Now()
	x := &rerun{done: make(chan struct{})}
	r := &wire.Request{
		Op: wire.OpRead, Service: v.ID.Service, Partition: uint16(v.ID.Partition), Gen: g.Gen, Epoch: v.env.Epoch(),
		Call:  wire.Call{Bucket: id.bucket, Key: []byte(id.key), Body: []byte(id.body)},
		Exact: v.exact(g, id.bucket), Hasty: true, Arrived: now, Deadline: now.Add(rerunTimeout), Replier: x,
	}
	if !r.Exact && !v.sole() {
		return &rerun{code: wire.Stale, reply: []byte("the bucket or the service has changed")}
	}
	v.dispatch(r)
	select {
	case <-x.done:
	case <-v.env.Ctx.Done():
		return &rerun{code: wire.ShuttingDown, reply: []byte("the node is stopping")}
	}
	if len(x.reads.keys) == 0 && !x.reads.scans() { // it answers from fields, which any command may change
		x.reads.all = true
	}
	x.reads.addKey(r.Call.Key)
	return x
}

// settle ends the run x of q. It removes and returns the followers that get its reply.
func (v *Vnode) settle(q *followedQuery, x *rerun) (answered []*follower) {
	digest, f := wire.ReplyDigest(x.code, x.reply), &v.followed
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.running = nil; len(q.followers) == 0 { // it has been removed
		return nil
	}
	q.digest = digest
	over, again := !time.Now().Before(q.ends), slices.ContainsFunc(f.missed, x.reads.covers)
	for w := range q.followers {
		switch {
		case w.seen == digest && !over:
		case w.joined == q.runs:
			again = true
		default:
			answered = append(answered, w)
			delete(q.followers, w)
		}
	}
	switch {
	case len(q.followers) == 0:
		f.remove(q)
	case again || q.due:
		v.wake(q)
	default:
		f.index(q, &x.reads)
		v.wakeInTime(q)
	}
	return answered
}

// wakeInTime sets the timer of an idle query. followed.mu is held.
func (v *Vnode) wakeInTime(q *followedQuery) {
	wait := time.Until(q.ends)
	if !q.reads.until.IsZero() {
		wait = min(wait, q.reads.until.Sub(v.env.Now()))
	}
	if wait = max(wait, time.Millisecond); q.timer != nil {
		q.timer.Reset(wait)
		return
	}
	q.timer = time.AfterFunc(wait, func() {
		v.followed.mu.Lock()
		defer v.followed.mu.Unlock()
		v.wake(q)
	})
}

// takeAll removes and returns all followers. With last, no more are admitted.
func (f *followed) takeAll(last bool) (all []*follower) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.queue, f.closed = nil, f.closed || last
	for _, q := range f.queries {
		for w := range q.followers {
			all = append(all, w)
		}
		clear(q.followers)
		f.remove(q)
	}
	return all
}

// dismissFollowers answers all followers: the worker ends.
func (v *Vnode) dismissFollowers() {
	v.answerFollowers(v.followed.takeAll(true), wire.Moved, []byte("the vnode has stopped here"))
}

func (v *Vnode) answerFollowers(all []*follower, code wire.Code, reply []byte) {
	if cork := v.env.Config.Cork; cork != nil && len(all) > 1 {
		cork.Hold()
		defer cork.Release()
	}
	for _, w := range all {
		w.stop()
		w.to.Reply(code, v.env.Epoch(), reply)
	}
}

package worker

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/services/work"
)

const (
	// gatherTime is the longest that an outcome waits for the request before it.
	gatherTime = 20 * time.Millisecond
	// sharedTimeout limits a shared request. A node answers once the outcomes are stored, or after two seconds.
	sharedTimeout = 3 * time.Second
	// maxShared is the size of the largest report that shares a request.
	maxShared = work.MaxValue / work.MaxReports
)

// courier sends the outcomes of one service's tries in shared requests, and brings back the tries that follow from them.
//
// It is a fast path, and repeats no request that has failed: try.deliver then sends that outcome alone, and goes round any silent
// node. An outcome goes at once if no request is under way, so sharing delays no single caller. The others gather until that
// request is answered. Each request is sent by the goroutine of its first outcome.
type courier struct {
	p *poller
	// usable says that the last polled tries came from a node that takes shared requests, and that none has failed since.
	usable atomic.Bool

	mu        sync.Mutex // guards the rest, and the reports of gathering
	gathering *parcel    // nil if no outcome waits
	latest    *parcel    // that was sent
}

// parcel is one shared request.
type parcel struct {
	reports []work.Report
	done    chan struct{}

	// These are set before done is closed.
	sent    time.Time
	rulings work.Rulings
	err     error
}

func newParcel(first *work.Report) *parcel {
	return &parcel{reports: []work.Report{*first}, done: make(chan struct{})}
}

// takes reports whether an outcome may go by the courier.
func (c *courier) takes(last *work.Report) bool {
	size := len(last.Handle) + len(last.Result) + len(last.ResultBase64)
	if last.Error != nil {
		size += len(last.Error.Message)
	}
	return c.usable.Load() && size <= maxShared
}

// carry sends an outcome, and returns the answer and when its request was sent. The verdict is work.Done if it is stored.
func (c *courier) carry(at *cursor, last *work.Report) (work.Outlook, time.Time) {
	p, place := c.join(at, last)
	answer := p.answerTo(place)
	if answer.Verdict == work.Again && last.Next && len(p.reports) > 1 { // it was slower than the others, and may have a sequel
		p = newParcel(last)
		c.send(at, p)
		answer = p.answerTo(0)
	}
	return answer, p.sent
}

// join adds a report to the next request, and waits until that has ended.
func (c *courier) join(at *cursor, last *work.Report) (_ *parcel, place int) {
	c.mu.Lock()
	if p := c.gathering; p != nil && len(p.reports) < work.MaxReports {
		place = len(p.reports)
		p.reports = append(p.reports, *last)
		c.mu.Unlock()
		<-p.done
		return p, place
	}
	p := newParcel(last)
	c.gathering = p
	before := c.latest
	c.mu.Unlock()
	if before != nil {
		before.await(gatherTime)
	}
	c.mu.Lock()
	if c.gathering == p {
		c.gathering = nil
	}
	c.latest = p
	c.mu.Unlock()
	c.send(at, p)
	return p, 0
}

func (p *parcel) await(limit time.Duration) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-p.done:
	case <-timer.C:
	}
}

func (c *courier) send(at *cursor, p *parcel) {
	defer close(p.done)
	w := c.p.w
	body := &work.Reports{Report: p.reports[0], More: p.reports[1:]}
	if body.HasNext() {
		body.Tasks = c.p.offer.Tasks
		body.Queues = c.p.offer.Queues
	}
	p.sent = time.Now()
	p.err = w.client.post(w.process, at, sharedTimeout, c.p.service, "report", body, &p.rulings)
	if p.err != nil {
		c.usable.Store(false)
	}
}

// answerTo returns the zero value if the request has failed.
func (p *parcel) answerTo(place int) work.Outlook {
	switch {
	case p.err != nil || len(p.rulings.More) != len(p.reports)-1:
		return work.Outlook{}
	case place == 0:
		return p.rulings.Outlook
	}
	return p.rulings.More[place-1]
}

// offersSlot reports whether a try that has just returned should ask for a sequel, and then keeps a slot for that. ctx is that
// of its function.
func (t *try) offersSlot(ctx context.Context, last *work.Report) bool {
	succeeded := last.Error == nil && ctx.Err() == nil // so it has not lost its slot for hanging
	return succeeded && !t.p.stopped.Load() && t.p.courier.takes(last) && t.p.slots.reserve()
}

// share makes the first attempt to deliver an outcome, and starts its sequel. If it returns false, the outcome must be sent alone
// and without Next, which gives any sequel back.
func (t *try) share(last *work.Report) (delivered bool) {
	p := t.p
	if last.Next {
		defer p.slots.unreserve()
	} else if !p.courier.takes(last) {
		return false
	}
	answer, sent := p.courier.carry(&t.at, last)
	next := answer.Next
	switch {
	case next == nil || !last.Next:
		return answer.Verdict == work.Done
	case p.stopped.Load() || time.Since(sent) >= work.Duration(next.LeaseMS):
		return false
	}
	p.start(next, sent)
	return true
}

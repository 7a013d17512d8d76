package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	backoffFirst = 2 * time.Millisecond // doubles with each round in which nobody served
	backoffMost  = 250 * time.Millisecond
	attemptLeast = 250 * time.Millisecond // a try that another may follow gets a third of what is left, and at least this
)

// request is a command or query on its way to the node that will coordinate it.
type request struct {
	op       wire.Op
	service  uint32
	call     wire.Call
	safe     bool // running it twice does no harm
	deadline time.Time
}

// route is the retry state of a request.
type route struct {
	tried  []*peer // in this round
	space  [4]*peer
	rounds int
	ran    error // why it may have run already, though it is safe to try again
	unmet  error // a coordinator that is up reached too few replicas
	late   bool  // ... and used up its time in waiting for one
	last   error
	denied error // a node has refused the credentials
}

// try is one attempt at one node.
type try struct {
	view      *view
	partition ring.Partition
	peer      *peer
	begun     time.Time
	left      time.Duration // a third of the time that was left at its start
}

// do brings r to a node that holds its key and returns the reply, or an error
// whose code is final.
func (c *Client) do(ctx context.Context, r *request) ([]byte, error) {
	var to route
	to.tried = to.space[:0]
	return c.carry(ctx, r, &to)
}

// carry is do, starting from the retry state to.
func (c *Client) carry(ctx context.Context, r *request, to *route) ([]byte, error) {
	for {
		t, err := c.choose(ctx, r, to)
		if err != nil {
			return nil, err
		}
		f, err := c.attempt(ctx, t.view, t.peer, t.partition, r, to)
		if done, err := c.judge(ctx, r, to, &t, &f, err); done {
			return f.Body, err
		}
	}
}

// choose is the node to ask next. When all have been asked it waits for the next round.
func (c *Client) choose(ctx context.Context, r *request, to *route) (try, error) {
	for {
		v := c.view.Load()
		partition := v.ring.Locate(r.call.Bucket, r.call.Key)
		var p *peer
		if len(to.tried) == 0 && to.rounds == 0 {
			p = c.first(v, partition, r)
		} else {
			p = v.pick(partition, to.tried)
		}
		if to.unmet != nil && !to.late && (p == nil || !p.usable()) {
			return try{}, to.unmet
		}
		if to.denied != nil && (p == nil || !p.usable()) {
			to.last = to.denied
			return try{}, c.finalError(ctx, r, to)
		}
		if p == nil { // all have been asked
			if !c.backoff(ctx, to, r.deadline) {
				if to.unmet != nil && ctx.Err() == nil {
					return try{}, to.unmet
				}
				return try{}, c.finalError(ctx, r, to)
			}
			continue
		}
		to.tried = append(to.tried, p)
		return try{v, partition, p, time.Now(), time.Until(r.deadline) / 3}, nil
	}
}

// judge reports whether the request is finished after try t, and with which error. If not, it
// records the outcome in to.
func (c *Client) judge(ctx context.Context, r *request, to *route, t *try, f *wire.Frame, err error) (bool, error) {
	switch {
	case err == nil && f.Code == wire.OK:
		return true, nil
	case err == nil && f.Code == wire.Unauthenticated: // the next connection may present a renewed certificate
		err, f.Body = &Error{Code: f.Code, Message: string(f.Body)}, nil
	case errors.Is(err, ErrUnauthenticated): // at the hello: the node may not know a new user yet, so the others are asked
		to.denied = err
	case err == nil:
		err = &Error{Code: f.Code, Message: string(f.Body), Epoch: f.Epoch}
		f.Body = nil
		if f.Code == wire.QuorumNotMet && r.safe {
			// This coordinator may be the one that is cut off, so each is tried once. If it timed out on a
			// live replica, more rounds follow: a transfer's outcome may be unknown for a while.
			to.unmet, to.last = err, err
			to.late = to.late || time.Since(t.begun) >= t.left*3/4
			return false, nil
		}
		if f.Code == wire.Unavailable && to.ran == nil && t.view.betterThan(t.peer, t.partition, f.Epoch, to.tried) {
			to.last = err
			return false, nil
		}
		if !c.again(f.Code, r.safe) {
			if (to.ran != nil || to.unmet != nil && r.op == wire.OpCommand) && (f.Code == wire.Unavailable || f.Code == wire.DiskFull || f.Code == wire.Overload) {
				return true, c.finalError(ctx, r, to) // this try did not run; an earlier one may have, or has on too few replicas
			}
			return true, err
		}
		if f.Code == wire.Maybe {
			to.ran = err
		}
	case !errors.Is(err, errUnsent):
		to.ran = err
		if !r.safe {
			return true, c.finalError(ctx, r, to)
		}
	}
	to.last = err
	if f.Code == wire.Overload && !c.backoff(ctx, to, r.deadline) || ctx.Err() != nil || c.ctx.Err() != nil || !time.Now().Before(r.deadline) {
		return true, c.finalError(ctx, r, to)
	}
	return false, nil
}

// attempt sends r to one node. A slow query is hedged if to is not nil. A node that is
// unreachable or does not answer is avoided for a while.
func (c *Client) attempt(ctx context.Context, v *view, p *peer, partition ring.Partition, r *request, to *route) (wire.Frame, error) {
	left := r.attemptTimeout()
	limit := time.Now().Add(left)
	l, err := p.line(c.long(r)).connect(ctx, limit)
	if err != nil {
		if left >= attemptLeast || !errors.Is(err, context.DeadlineExceeded) {
			c.blame(ctx, p)
		}
		return wire.Frame{}, err
	}
	h := c.header(ctx, v, l, partition, r, left)
	var more *hedge
	if r.op == wire.OpQuery && to != nil {
		more = &hedge{v, partition, r, to}
	}
	a := l.roundTrip(ctx, &h, &r.call, limit, more)
	c.note(ctx, p, &a, left)
	c.noteReplySize(r, &a)
	return a.frame, a.err
}

// attemptTimeout is how long one node may take.
func (r *request) attemptTimeout() time.Duration {
	left := time.Until(r.deadline)
	if r.safe {
		left = min(left, max(left/3, attemptLeast))
	}
	return left
}

// header returns the header for sending r over l, with the timeout left.
func (c *Client) header(ctx context.Context, v *view, l *link, partition ring.Partition, r *request, left time.Duration) wire.Header {
	h := wire.Header{
		Kind: wire.KindRequest, Op: r.op, Cluster: v.check, Service: r.service, Partition: uint16(partition),
		Gen: uint64(v.ring.Gen(partition)), Epoch: uint64(v.ring.Epoch),
	}
	h.SetTimeout(left)
	if c.cfg.Trace != nil && l.traces {
		if t := c.cfg.Trace(ctx); t.Sampled() {
			h.Trace = t
		}
	}
	return h
}

// note updates p's health from the outcome of an attempt whose timeout was left.
func (c *Client) note(ctx context.Context, p *peer, a *answer, left time.Duration) {
	switch {
	case a.other:
		p.failed() // too slow: the others are asked before it until it has answered a probe
	case a.err == nil:
		p.answered()
	case left >= attemptLeast || errors.Is(a.err, errLost): // missing a very short timeout is not the node's fault
		c.blame(ctx, p)
	}
}

// blame marks p down and triggers a ring refresh, unless the caller gave up or the Client closed.
func (c *Client) blame(ctx context.Context, p *peer) {
	if ctx.Err() == nil && c.ctx.Err() == nil {
		p.failed()
		c.learnSoon()
	}
}

// betterThan reports whether another node is worth a try after p answered Unavailable for part:
// p has a newer ring than v, or it is not a replica, may be cut off, and a usable replica is
// untried.
func (v *view) betterThan(p *peer, part ring.Partition, epoch uint64, tried []*peer) bool {
	if epoch > uint64(v.ring.Epoch) {
		return true
	}
	left := false
	for _, x := range v.ring.Assignments[part].Replicas {
		q := v.peers[x.Node]
		if q == p {
			return false
		}
		left = left || q != nil && !x.CatchingUp && q.usable() && !slices.Contains(tried, q)
	}
	return left
}

// again reports whether a request that was answered with code may be tried once more.
func (c *Client) again(code wire.Code, safe bool) bool {
	switch code {
	case wire.Overload:
		return !c.cfg.NoBackoff
	case wire.Moved, wire.Stale, wire.Behind, wire.NotReadable, wire.OwnerUp, wire.WrongNode, wire.ShuttingDown:
		return true // it did not run
	case wire.Maybe, wire.Deadline:
		return safe
	}
	return false
}

// backoff waits before the next round; false if the time is over.
func (c *Client) backoff(ctx context.Context, to *route, deadline time.Time) bool {
	d := min(backoffFirst<<min(to.rounds, 10), backoffMost)
	d = d/2 + rand.N(d)
	to.rounds++
	to.tried = to.tried[:0]
	if time.Until(deadline) <= d || c.ctx.Err() != nil {
		return false
	}
	return pause(ctx, d)
}

// finalError returns the error with which a request gives up.
func (c *Client) finalError(ctx context.Context, r *request, to *route) error {
	if limit, ok := ctx.Deadline(); ok && !time.Now().Before(limit) {
		<-ctx.Done() // imminent: the caller must see ctx.Err set
	}
	why := to.last
	if to.ran != nil {
		why = to.ran
	}
	switch {
	case to.unmet != nil && to.ran == nil && r.op == wire.OpCommand:
		return to.unmet // some replica has it
	case c.ctx.Err() != nil && to.ran == nil:
		return ErrClosed
	case to.ran != nil && r.op == wire.OpCommand:
		if e, ok := asError(why); ok && e.Code == wire.Maybe {
			return why
		}
		if errors.Is(why, errLate) {
			why = fmt.Errorf("%w: %w", ErrDeadline, why)
		}
		return fmt.Errorf("%w: the command may have run: %w", ErrMaybe, why)
	case ctx.Err() != nil && errors.Is(why, errUnsent): // nobody could be reached in the time that there was
		return fmt.Errorf("%w: %w", ErrUnavailable, errors.Join(ctx.Err(), why))
	case ctx.Err() != nil:
		return fmt.Errorf("%w: %w", ErrDeadline, errors.Join(ctx.Err(), why))
	case errors.Is(why, errLate):
		return fmt.Errorf("%w: %w", ErrDeadline, why)
	}
	if _, ok := asError(why); ok {
		return why
	}
	if why == nil {
		why = errors.New("no member can be asked")
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, why)
}

// pick returns the next node to try for partition p, or nil if all were tried. Readable replicas
// come first, in slot order: near ones, then distant, then draining. Other nodes follow, and
// last those that failed recently.
func (v *view) pick(p ring.Partition, tried []*peer) *peer {
	replicas := v.ring.Assignments[p].Replicas
	var far, stopping *peer
	for _, x := range replicas {
		q := v.peers[x.Node]
		switch {
		case q == nil || x.CatchingUp || slices.Contains(tried, q) || !q.usable():
		case v.draining[q]:
			stopping = cmp.Or(stopping, q)
		case v.far(q, replicas, farTrip):
			far = cmp.Or(far, q)
		default:
			return q
		}
	}
	if q := cmp.Or(far, stopping); q != nil {
		return q
	}
	var shunned *peer
	for i := range v.order {
		q := v.order[(int(p)+i)%len(v.order)] // other partitions begin elsewhere
		if slices.Contains(tried, q) {
			continue
		}
		if q.usable() {
			return q
		}
		if shunned == nil {
			shunned = q
		}
	}
	return shunned
}

// first returns the node for the first try. That is pick's choice, except for quorum reads,
// which any replica coordinates equally well. Those are concentrated on few nodes, because
// larger batches mean fewer wakeups. Each client ranks the nodes differently, and skips a busy
// one.
func (c *Client) first(v *view, partition ring.Partition, r *request) (lead *peer) {
	replicas := v.ring.Assignments[partition].Replicas
	if len(replicas) > 1 && v.quorumRead(r) && !c.long(r) {
		for _, x := range replicas {
			q := v.peers[x.Node]
			if q != nil && !x.CatchingUp && (lead == nil || q.turn < lead.turn) && q.usable() && q.takesMore() && !v.draining[q] && !v.far(q, replicas, leadTrip) {
				lead = q
			}
		}
	}
	if lead != nil {
		return lead
	}
	return v.pick(partition, nil)
}

// quorumRead reports whether r reads several replicas, as far as the client can tell. A read of
// one replica goes to the owner, which sees this client's writes first.
func (v *view) quorumRead(r *request) bool {
	q := r.call.Quorum
	if q == wire.QuorumDefault {
		q = v.quorums[r.call.Bucket].R
	}
	return r.op == wire.OpQuery && (q > One || q == wire.QuorumDefault && r.service == kvService)
}

// far reports whether q's round-trip time is at least least, and much longer than another usable
// replica's. With q as coordinator, a write would cross the slow link four times instead of
// never.
func (v *view) far(q *peer, replicas []ring.Replica, least time.Duration) bool {
	trip := q.trip.Load()
	if trip < int64(least) {
		return false
	}
	return slices.ContainsFunc(replicas, func(x ring.Replica) bool {
		near := v.peers[x.Node]
		if near == nil || x.CatchingUp || !near.usable() || v.draining[near] {
			return false
		}
		t := near.trip.Load()
		return t > 0 && t*farTimes <= trip
	})
}

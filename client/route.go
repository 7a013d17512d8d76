package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// attemptLeast and overloadReserve grow with the round trip. The other times pace retries, and wait for no node.
const (
	backoffFirst = 2 * time.Millisecond // doubles with each round in which nobody served
	backoffMost  = 250 * time.Millisecond
	attemptLeast = 250 * time.Millisecond // a try that another may follow gets a third of what is left, and at least this

	overloadCalls   = 1024            // that pause at a time under a lasting overload; further ones fail at once
	overloadMemory  = 5 * time.Second // for how long overload counts as lasting
	overloadMost    = time.Second
	overloadReserve = 2 * time.Second // of a request's time, in which overload is not retried
)

// request is a command or query on its way to the node that will coordinate it.
type request struct {
	op       wire.Op
	service  uint32
	name     string // of the service; empty for the key/value store
	call     wire.Call
	safe     bool      // running it twice does no harm
	once     bool      // the cluster recognizes a retry by its id and age, and runs it at most once
	sent     time.Time // if once: the start of the first try that may have run
	deadline time.Time
}

// repeatable reports whether r may be sent again although it may have run.
func (r *request) repeatable() bool { return r.safe || r.once }

// mayHaveRun records that the outcome of t is unknown.
func (r *request) mayHaveRun(t *try) {
	if r.once && r.sent.IsZero() {
		r.sent = t.begun
	}
}

// route is the retry state of a request.
type route struct {
	tried    []*peer // without success, in this round
	rounds   int
	ran      error // why it may have run already, though it is safe to try again
	unmet    error // a coordinator that is up reached too few replicas
	isolated *peer // the first coordinator of an exact request that reached too few replicas
	late     bool  // a coordinator used up its time in waiting for a replica
	last     error
	denied   error // a node has refused the credentials

	overloads  int       // answers of that kind
	retryUntil time.Time // set at the first of them
}

// try is one attempt at one node.
type try struct {
	view      *view
	partition ring.Partition
	peer      *peer
	begun     time.Time
}

// do brings r to a node that holds its key and returns the reply, or an error
// whose code is final. A timeout of zero is Config.Timeout.
func (c *Client) do(ctx context.Context, r *request, timeout time.Duration) ([]byte, error) {
	now := time.Now()
	r.deadline = c.deadline(ctx, now, timeout)
	c.view.Load().identify(r)
	ctx, span := c.startSpan(ctx, "call", r.name)
	reply, err := c.carry(ctx, r, &route{}, now)
	endSpan(span, err)
	return reply, err
}

// carry is do, starting from the retry state to. It takes the present time from its caller, because
// reading the clock is a notable part of a request's cost.
func (c *Client) carry(ctx context.Context, r *request, to *route, now time.Time) ([]byte, error) {
	for ; ; now = time.Now() {
		t, err := c.choose(ctx, r, to, now)
		if err != nil {
			return nil, err
		}
		a := c.attempt(ctx, r, to, &t)
		if done, err := c.judge(ctx, r, to, &t, &a); done {
			return a.body, err
		}
	}
}

// choose is the node to ask next. When all have been asked it waits for the next round.
func (c *Client) choose(ctx context.Context, r *request, to *route, now time.Time) (try, error) {
	for ; ; now = time.Now() {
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
		return try{v, partition, p, now}, nil
	}
}

// judge reports whether the request is finished after try t, and with which error. If not, it
// records the outcome in to.
func (c *Client) judge(ctx context.Context, r *request, to *route, t *try, a *answer) (bool, error) {
	err := a.err
	if err == nil && a.code == wire.OK {
		if to.isolated != nil && to.isolated != t.peer {
			to.isolated.isolated.Store(isolatedTicks)
		}
		return true, nil
	}
	to.tried = append(to.tried, t.peer)
	switch {
	case err == nil && a.code == wire.Unauthenticated: // the next connection may present a renewed certificate
		err = &Error{Code: a.code, Message: string(a.body)}
		a.body = nil
	case errors.Is(err, ErrUnauthenticated): // at the hello: the node may not know a new user yet, so the others are asked
		to.denied = err
	case err == nil:
		e := &Error{Code: a.code, Message: string(a.body), Epoch: a.epoch}
		err = e
		a.body = nil
		late := time.Since(t.begun) >= r.deadline.Sub(t.begun)/4
		switch {
		case e.Code == wire.QuorumNotMet && r.repeatable():
			// This coordinator may be the one that is disconnected, so each is tried once. If it timed out on a
			// live replica, more rounds follow: a transfer's outcome may be unknown for a while.
			to.unmet = err
			to.last = err
			to.late = to.late || late
			if to.isolated == nil && t.view.toLeader(r) {
				to.isolated = t.peer
			}
			r.mayHaveRun(t)
			return false, nil
		case e.Code == wire.Unavailable && to.ran == nil && t.view.betterThan(t.peer, t.partition, a.epoch, to.tried):
			to.last = err
			return false, nil
		case e.Code == wire.Unavailable && late && t.view.toLeader(r): // it waited for a leader or a locked key
		case e.Code == wire.Deadline && c.handlerTimedOut(r, t):
			if r.op == wire.OpCommand && (to.ran != nil || to.unmet != nil) {
				return true, fmt.Errorf("%w; its retry: %w", c.finalError(ctx, r, to), err)
			}
			return true, err
		case e.Code == wire.Maybe && r.call.Age > 0 && !late: // the cluster cannot tell either
			return true, cmp.Or(to.unmet, err)
		case !c.again(e.Code, r.repeatable()):
			if (to.ran != nil || to.unmet != nil && r.op == wire.OpCommand) && r.leavesOpen(e.Code) {
				return true, c.finalError(ctx, r, to) // an earlier try may have run, or has on too few replicas
			}
			return true, err
		case e.Code == wire.Maybe || e.Code == wire.Deadline && r.once:
			to.ran = err
			r.mayHaveRun(t)
		}
	case !errors.Is(err, errUnsent):
		to.ran = err
		r.mayHaveRun(t)
		if !r.repeatable() {
			return true, c.finalError(ctx, r, to)
		}
	}
	to.last = err
	overloaded := a.code == wire.Overload || errors.Is(err, errCrowded)
	if overloaded && !c.backoffOverload(ctx, to, t.begun, r.deadline) || ctx.Err() != nil || c.ctx.Err() != nil || !time.Now().Before(r.deadline) {
		return true, c.finalError(ctx, r, to)
	}
	return false, nil
}

// leavesOpen reports whether code is the failure of one try, which says nothing about earlier ones. Only a leader's log can
// answer for all tries of a command. The listed codes do not come from that log. The log may also lack the earlier try of a
// blind write, which may have run while its bucket had no leader.
func (r *request) leavesOpen(code wire.Code) bool {
	switch code {
	case wire.Unavailable, wire.DiskFull, wire.Overload:
		return true
	case wire.Forbidden, wire.ClockAhead, wire.WrongCluster, wire.NotMember, wire.NotLeader:
		return r.op == wire.OpCommand
	}
	return r.op == wire.OpCommand && r.safe
}

// attempt sends r to one node. A slow query is hedged if to is not nil. A node that is
// unreachable or does not answer is avoided for a while.
func (c *Client) attempt(ctx context.Context, r *request, to *route, t *try) answer {
	now := t.begun
	left := c.attemptTimeout(t.view, r, t.begun)
	if to != nil && to.overloads > 0 && r.op == wire.OpCommand { // a try that is cut short may have run
		left = max(left, r.deadline.Sub(now)*2/3)
	}
	line := t.peer.line(c.long(r))
	l := line.open()
	if l == nil {
		var err error
		if l, err = line.connect(ctx, now.Add(left)); err != nil {
			if left >= t.peer.wait(attemptLeast, roundtrip.Call) || !errors.Is(err, context.DeadlineExceeded) {
				c.blame(ctx, t.peer)
			}
			return answer{err: err}
		}
		now = time.Now()
	}
	if r.op == wire.OpQuery && r.mayBeSlow() && len(l.slots) >= spillFrom {
		l = l.orEmptier(ctx, t.peer.line(line != &t.peer.long), now.Add(left/10))
		now = time.Now()
	}
	if !r.sent.IsZero() {
		r.call.Age = time.Since(r.sent) + l.latency.Bound()
	}
	rest := left - now.Sub(t.begun) // the node must not go on for longer than this caller waits
	h := c.header(ctx, t.view, l, t.partition, r, rest)
	var hedge func(uint64)
	if to != nil && c.hedged(t.view, r) {
		hedge = func(id uint64) { l.hedge(ctx, id, *r, to, *t) }
	}
	a := l.roundTrip(ctx, &h, r, now, rest, hedge)
	c.note(ctx, t.peer, &a, left)
	c.noteReplySize(r, &a)
	return a
}

// header returns the header for sending r over l, with the timeout left.
func (c *Client) header(ctx context.Context, v *view, l *link, partition ring.Partition, r *request, left time.Duration) wire.Header {
	h := wire.Header{
		Kind: wire.KindRequest, Op: r.op, Cluster: v.check, Service: r.service, Partition: uint16(partition),
		Gen: uint64(v.ring.Gen(partition)), Epoch: uint64(v.ring.Epoch),
	}
	h.SetTimeout(left)
	h.Trace = l.traces.Readable(c.traceOf(ctx))
	return h
}

// note updates p's health from the outcome of an attempt whose timeout was left.
func (c *Client) note(ctx context.Context, p *peer, a *answer, left time.Duration) {
	switch {
	case a.other:
		p.failed() // too slow: the others are asked before it until it has answered a probe
	case a.err == nil:
		p.answered()
	case errors.Is(a.err, errCrowded): // if the node hangs, the requests under way will show it
	case left >= p.wait(attemptLeast, roundtrip.Call) || errors.Is(a.err, errLost): // missing a very short timeout is not the node's fault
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
// p has a newer ring than v, or it is not a replica, may be disconnected, and a usable replica is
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
	case wire.Moved, wire.Stale, wire.Behind, wire.NotReadable, wire.OwnerUp, wire.WrongNode, wire.ShuttingDown, wire.Busy:
		return true // it did not run
	case wire.Maybe, wire.Deadline:
		return safe
	}
	return false
}

// backoff waits before the next round; false if the time is over.
func (c *Client) backoff(ctx context.Context, to *route, deadline time.Time) bool {
	d := backoffDelay(to.rounds)
	to.rounds++
	to.tried = to.tried[:0]
	if time.Until(deadline) <= d || c.ctx.Err() != nil {
		return false
	}
	return system.Sleep(ctx, d)
}

// backoffOverload is backoff after overload. Its pauses grow faster, since retries add to the load. It also gives up
// earlier: a try just before the deadline would end with "maybe", when the caller could know that nothing has run.
// The time that it keeps is counted from when the refused try has begun, since a node may hold a command before it refuses.
// A burst is retried whatever its size. Overload counts as lasting once it has outlasted the retries of a call.
func (c *Client) backoffOverload(ctx context.Context, to *route, begun, deadline time.Time) bool {
	if to.overloads == 0 {
		to.retryUntil = deadline.Add(-min(deadline.Sub(begun)/2, c.trips.Wait(overloadReserve, roundtrip.Stream)))
	}
	d := system.Jitter(system.Backoff{First: 2 * backoffFirst, Limit: overloadMost}.Delay(2 * to.overloads))
	to.overloads++
	to.rounds++
	to.tried = to.tried[:0]
	waiting := c.backingOff.Add(1)
	defer c.backingOff.Add(-1)
	if to.ran == nil { // otherwise only another try can tell
		lasting := time.Since(c.born) < time.Duration(c.shedUntil.Load())
		if lasting && waiting > overloadCalls {
			return false
		}
		deadline = to.retryUntil
	}
	if time.Until(deadline) <= d || c.ctx.Err() != nil {
		c.shedUntil.Store(int64(time.Since(c.born) + overloadMemory))
		return false
	}
	return system.Sleep(ctx, d)
}

// backoffDelay returns a random pause that grows with round.
func backoffDelay(round int) time.Duration {
	return system.Jitter(system.Backoff{First: backoffFirst, Limit: backoffMost}.Delay(round))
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
		return r.advise(fmt.Errorf("%w: %w", ErrDeadline, errors.Join(ctx.Err(), why)))
	case errors.Is(why, errLate):
		return r.advise(fmt.Errorf("%w: %w", ErrDeadline, why))
	}
	if _, ok := asError(why); ok {
		return why
	}
	if why == nil {
		why = errors.New("no member can be asked")
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, why)
}

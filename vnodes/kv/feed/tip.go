package feed

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// One waiting watcher at a time tends the tip: in rounds, it gives each partition the request that it needs next.
//
//	needQuery ─nothing new, or one change→ needWait ─sent→ waiting ─one change→ needWait
//	    ↑                                                     │
//	    └────────── more changes, or a failure ───────────────┘
//
// So a quiet partition has a query waiting at its leader, and busy ones are read in batches. A reply that asks for it
// is followed by a renewal of the feed.

// step is where a partition is in that cycle.
type step uint8

const (
	needQuery step = iota
	needWait
	needRenewal
	waiting
)

const (
	// A round is followed by a pause for each of its requests, in which the changes of a busy bucket gather.
	requestPause  = 500 * time.Microsecond
	maxRoundPause = 32 * time.Millisecond

	// A partition that cannot wait is queried after a fraction of the time since the bucket's last change.
	minPause     = 20 * time.Millisecond
	maxPause     = 500 * time.Millisecond
	pauseDivisor = 20

	abandonAfter = 5 * time.Second // without a waiting watcher, the hub cancels its waits
)

var (
	errClosed  = wire.Errorf(wire.ShuttingDown, "the node stops, or the client is closed")
	errNoAwait = wire.Errorf(wire.NotSupported, "the cluster cannot wait for a change")
)

// tending is the state of the watcher that tends the tip. pool.mu guards it.
type tending struct {
	tended   bool      // a watcher tends the tip
	round    []int     // partitions yet to be queried in this round
	roundAt  time.Time // no round begins before
	activeAt time.Time // when a change was last read

	waits     context.Context // of the partitions' waits
	abandoner *time.Timer     // ends waits; it runs while nobody tends the tip
}

// await waits for n, or until retry fires. If no other watcher tends the tip, it does so meanwhile.
func (h *hub) await(ctx context.Context, n *news, retry <-chan time.Time) error {
	var pause <-chan time.Time
	for tipLock, woken := h.tipLock, (chan struct{})(nil); ; {
		select {
		case tipLock <- struct{}{}:
			h.beginTending()
			defer h.endTending()
			tipLock = nil
			woken = h.woken
		case <-woken:
		case <-pause:
		case <-n.done:
			return n.err
		case <-retry:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-h.cluster.Closed:
			return errClosed
		}
		next, err := h.tend(ctx, n)
		if err != nil {
			return err
		}
		pause = nil
		if !next.IsZero() {
			pause = time.After(time.Until(next))
		}
	}
}

func (h *hub) beginTending() {
	h.pool.mu.Lock()
	defer h.pool.mu.Unlock()
	h.tended = true
	if h.abandoner == nil || !h.abandoner.Stop() {
		waits, cancel := context.WithCancel(context.Background())
		h.waits = waits
		h.abandoner = time.AfterFunc(abandonAfter, cancel)
		h.abandoner.Stop()
	}
}

func (h *hub) endTending() {
	h.pool.mu.Lock()
	defer h.pool.mu.Unlock()
	h.tended = false
	h.abandoner.Reset(abandonAfter)
	<-h.tipLock
}

// tend sends the requests that are due, until n comes. It returns when the next one is; zero if all partitions wait.
func (h *hub) tend(ctx context.Context, n *news) (next time.Time, err error) {
	h.pool.mu.Lock()
	defer h.pool.mu.Unlock()
	for err == nil && n == h.news {
		if len(h.round) > 0 {
			var group []request
			group, h.round = h.nextGroup(h.round, h.tip)
			err = h.read(ctx, group, h.tip)
			continue
		}
		next = h.nextRound()
		if next.IsZero() || next.After(time.Now()) {
			return next, nil
		}
		h.beginRound(ctx)
	}
	return time.Time{}, err
}

// nextRound returns when the next round is due; zero if all partitions wait. pool.mu is held.
func (h *hub) nextRound() (at time.Time) {
	for _, part := range h.parts {
		if due := latest(h.roundAt, part.askAt, part.retryAt); part.step != waiting && (at.IsZero() || due.Before(at)) {
			at = due
		}
	}
	return at
}

func latest(t time.Time, others ...time.Time) time.Time {
	for _, u := range others {
		if u.After(t) {
			t = u
		}
	}
	return t
}

// beginRound sends the waits and renewals that are due, and leaves the queries in h.round. The caller holds pool.mu,
// which is released meanwhile.
func (h *hub) beginRound(ctx context.Context) {
	var waits, renewals []request
	now := time.Now()
	limit := min(smallPage, groupWidth*smallPage/len(h.parts))
	for p, part := range h.parts {
		switch {
		case latest(part.askAt, part.retryAt).After(now):
		case part.step == needQuery:
			h.round = append(h.round, p)
		case part.step == needWait:
			part.step = waiting
			waits = append(waits, h.query(p, h.tip[p].next, limit))
		case part.step == needRenewal: // if it fails, the next reply asks for it again
			part.step = needQuery
			part.askAt = now.Add(minPause)
			renewals = append(renewals, renewal(p))
		}
	}
	shuffle(h.round)
	h.roundAt = now.Add(min(time.Duration(len(h.round)+len(waits))*requestPause, maxRoundPause))
	for _, r := range waits {
		h.wait(r)
	}
	if len(renewals) > 0 {
		h.pool.mu.Unlock()
		defer h.pool.mu.Lock()
		_ = h.ask(ctx, h.cluster.Commands, renewals, func(_ *request, _ *codec.FeedPage, _ *page, err error) error { return err })
	}
}

// wait has the leader answer the query r once there is more than an empty page. The caller holds pool.mu, which is
// released meanwhile.
func (h *hub) wait(r request) {
	part := h.parts[r.partition]
	call := h.call(&r)
	ctx := h.waits
	call.ID = wire.ReplyDigest(wire.OK, codec.AppendFeedPage(nil, &codec.FeedPage{ID: part.id, Next: r.from}))
	generation := h.generation
	began := time.Now()
	done := func(b []byte, err error) {
		reply, pg, err := r.parse(b, err)
		h.pool.mu.Lock()
		defer h.pool.mu.Unlock()
		part.step = needQuery
		switch {
		case err != nil && time.Since(began) < maxPause:
			part.askAt = time.Now().Add(min(max(time.Since(h.activeAt)/pauseDivisor, minPause), maxPause))
		case err != nil, reply.ID != part.id, generation != h.generation, r.from != h.tip[r.partition].next:
		case !h.tended: // a later round reads it along with the others' changes, which can then be merged by time
		case h.accept(r.partition, &reply, pg):
			h.announce(nil)
		}
		system.Wake(h.woken)
	}
	h.pool.mu.Unlock()
	defer h.pool.mu.Lock()
	if h.cluster.Await == nil {
		done(nil, errNoAwait)
	} else {
		h.cluster.Await(ctx, call, done)
	}
}

// accept takes a reply to a query of partition p, and reports whether the tip has moved. pool.mu is held.
func (h *hub) accept(p int, reply *codec.FeedPage, pg *page) (moved bool) {
	switch part := h.parts[p]; {
	case part.step == waiting, pg.next < h.tip[p].next:
	case reply.Due:
		part.step = needRenewal
	case pg.more:
		part.step = needQuery
		h.roundAt = time.Now()
	case pg.next-pg.from > 1:
		part.step = needQuery
	default:
		part.step = needWait
	}
	if len(pg.entries) > 0 {
		h.activeAt = time.Now()
	}
	system.Wake(h.woken)
	return h.store(p, pg)
}

package feed

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

const (
	confirmedFor = 2 * time.Second  // how long a partition's reply vouches for a position
	maxOpenWait  = 30 * time.Second // for other watchers to finish opening
)

var errOpenWait = wire.Errorf(wire.Overload, "other watchers of the bucket have been starting for %v: try again", maxOpenWait)

// hub is what the watchers of a bucket share. One of them at a time sends its requests, and it lives as long as one of
// them does.
type hub struct {
	pool    *Pool
	cluster Cluster
	bucket  string

	// A watcher holds an element of these while it begins, tends the tip, or reads behind the tip.
	opening, tipLock, filling chan struct{}
	woken                     chan struct{} // capacity 1: the next round may be due earlier

	// Guarded by pool.mu:
	prefix     []byte // common to the prefixes of all watchers so far
	identity   uint64 // of the partitions' feeds
	generation int    // changes with prefix and identity, which voids replies that are under way
	parts      []*partition
	tip        []cursor // the furthest that each partition is known to reach
	tending
	news     *news
	renewals int // how often all feeds have begun to be renewed
	renewed  int // which of those has ended last
	renewErr error
}

// partition is a hub's state for one partition.
type partition struct {
	key   []byte  // routes to it
	id    uint64  // of its feed
	pages []*page // by their first sequence number

	step  step
	askAt time.Time // when it may take that step

	confirmedAt           time.Time // of the last reply, unless a failure has followed
	failingSince, retryAt time.Time
	pageTimeout           time.Duration // of the next large page, if that is over requestTimeout

	inherited inheritance // the last answer to a seek; guarded by the hub's opening
}

// cursor is a place in a partition's changes.
type cursor struct {
	next uint64 // sequence number of the first change that is not consumed
	more bool   // there is a backlog
}

// news is the next event that waiting watchers must look at: the tip has moved, or a request has failed.
type news struct {
	done chan struct{}
	err  error // set before done is closed
}

func newHub(p *Pool, c Cluster, bucket string, prefix []byte, partitions int) *hub {
	token := func() chan struct{} { return make(chan struct{}, 1) }
	h := &hub{
		pool: p, cluster: c, tending: tending{roundAt: time.Now()}, bucket: bucket, prefix: prefix, news: &news{done: make(chan struct{})},
		opening: token(), tipLock: token(), filling: token(), woken: token(),
		parts: make([]*partition, partitions), tip: make([]cursor, partitions),
	}
	for i, left := int64(0), len(h.parts); left > 0; i++ {
		key := codec.FeedRoute(partitions, i)
		if p := ring.Locate(ring.HashKey(bucket, key), partitions); h.parts[p] == nil {
			h.parts[p] = &partition{key: key}
			left--
		}
	}
	return h
}

// announce wakes the waiting watchers. pool.mu is held.
func (h *hub) announce(err error) {
	h.news.err = err
	close(h.news.done)
	h.news = &news{done: make(chan struct{})}
}

// dropPages forgets all that was read. pool.mu is held.
func (h *hub) dropPages() {
	h.generation++
	for _, part := range h.parts {
		part.pages = nil
	}
}

// store takes a page of partition p, and reports whether the tip has moved. pool.mu is held.
func (h *hub) store(p int, pg *page) (moved bool) {
	part := h.parts[p]
	h.pool.add(part, pg)
	part.confirmedAt = pg.readAt
	part.failingSince = time.Time{}
	moved = pg.next > h.tip[p].next
	if pg.next >= h.tip[p].next {
		h.tip[p] = cursor{pg.next, pg.more}
	}
	return moved
}

// enter waits until no other watcher is opening. The caller takes the element of opening back.
func (h *hub) enter(ctx context.Context) error {
	select {
	case h.opening <- struct{}{}:
		return nil
	case <-time.After(maxOpenWait):
		return errOpenWait
	case <-ctx.Done():
		return ctx.Err()
	}
}

// beginNow puts w at the end of the feed. One renewal of all partitions serves all watchers that were
// waiting when it began.
func (w *Watcher) beginNow(ctx context.Context) error {
	h := w.hub
	mu := &w.hub.pool.mu
	mu.Lock()
	arrived := h.renewals
	mu.Unlock()
	if err := h.enter(ctx); err != nil {
		return err
	}
	defer func() { <-h.opening }()
	mu.Lock()
	defer mu.Unlock()
	if h.renewed <= arrived {
		h.renewals++
		all := make([]request, len(h.parts))
		for p := range all {
			all[p] = renewal(p)
		}
		err := h.survey(ctx, h.cluster.Commands, all, 0, new(replies))
		if err != nil && ctx.Err() != nil { // it is of no concern to the others
			return err
		}
		h.renewed = h.renewals
		h.renewErr = err
	}
	if h.renewErr == nil {
		w.identity = h.identity
		copy(w.at, h.tip)
	}
	return h.renewErr
}

// resume begins at w's position.
func (w *Watcher) resume(ctx context.Context) error {
	h := w.hub
	if err := h.enter(ctx); err != nil {
		return err
	}
	defer func() { <-h.opening }()
	return w.confirm(ctx, new(replies))
}

// confirm checks that the feed reaches back to w's position. It asks only the partitions that no other watcher has just
// read there. The caller holds opening.
func (w *Watcher) confirm(ctx context.Context, got *replies) error {
	h := w.hub
	h.pool.mu.Lock()
	defer h.pool.mu.Unlock()
	var unknown []request
	limit := min(smallPage, groupWidth*smallPage/len(h.parts))
	for p, part := range h.parts {
		confirmed := w.identity == h.identity && time.Since(part.confirmedAt) < confirmedFor
		if next := w.at[p].next; !confirmed || next != h.tip[p].next && part.find(next) == nil {
			unknown = append(unknown, h.query(p, next, limit))
		}
	}
	return h.survey(ctx, h.cluster.Queries, unknown, w.identity, got)
}

// replies is what a survey has received, by partition. A survey that has failed can be continued with them.
type replies struct {
	generation int // of the hub, when the survey began
	ids        map[int]uint64
	pages      map[int]*page
}

// dropEntries replaces each page with an empty one that ends at the same place.
func (r *replies) dropEntries() {
	for p, pg := range r.pages {
		r.pages[p] = &page{from: pg.next, next: pg.next, more: pg.more, readAt: pg.readAt}
	}
}

// collect sends those of the requests whose replies got lacks. Replies from an earlier generation of the hub do not count.
// The caller holds pool.mu, which is released meanwhile.
func (h *hub) collect(ctx context.Context, send Sender, requests []request, got *replies) error {
	if got.pages == nil || got.generation != h.generation {
		*got = replies{generation: h.generation, ids: map[int]uint64{}, pages: map[int]*page{}}
	}
	requests = slices.DeleteFunc(requests, func(r request) bool { return got.pages[r.partition] != nil })
	h.pool.mu.Unlock()
	defer h.pool.mu.Lock()
	return h.ask(ctx, send, requests, func(r *request, reply *codec.FeedPage, pg *page, err error) error {
		if err == nil {
			got.ids[r.partition] = reply.ID
			got.pages[r.partition] = pg
		}
		return err
	})
}

// survey sends requests that must all succeed, and makes h follow the feeds that reply. Unless identity is 0,
// it must be theirs. The caller holds opening and pool.mu, which is released meanwhile.
func (h *hub) survey(ctx context.Context, send Sender, requests []request, identity uint64, got *replies) error {
	defer got.dropEntries() // a watcher keeps got between calls, and only the pool's memory is bounded
	if err := h.collect(ctx, send, requests, got); err != nil {
		return err
	}
	ids := make([]uint64, len(h.parts))
	for p, part := range h.parts {
		ids[p] = cmp.Or(got.ids[p], part.id)
	}
	found := identify(h.bucket, ids)
	if identity != 0 && identity != found {
		return codec.ErrPositionGone
	}
	if got.generation != h.generation { // a new watcher has shortened the hub's prefix, and the pages lack its keys
		got.dropEntries()
	}
	moved := found != h.identity
	if moved { // the watchers so far have lost their feed
		h.dropPages()
		clear(h.tip)
		h.identity = found
	}
	for p, pg := range got.pages {
		h.parts[p].id = ids[p]
		if part := h.parts[p]; part.step == needWait { // a query merges the changes until the first Next by time
			part.step = needQuery
		}
		moved = h.store(p, pg) || moved
	}
	if moved {
		h.announce(nil)
	}
	h.activeAt = time.Now()
	system.Wake(h.woken)
	return nil
}

package feed

import (
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// When the ring gets more partitions, each successor of a partition continues its feed: it has a copy of the head,
// and the entries of its own keys under their old numbers. A watcher then moves to a hub of the new size, and
// asks each successor for its first entry from the old cursor on.

// resizedError is a vnode's answer that the ring has another number of partitions than the request has named.
type resizedError struct{ partitions int }

func (resizedError) Error() string { return codec.ErrPositionGone.Error() }
func (resizedError) Unwrap() error { return codec.ErrPositionGone }

// grown returns the number of partitions that err names, if that is more than h has.
func (h *hub) grown(err error) (partitions int, ok bool) {
	e, ok := errors.AsType[resizedError](err)
	return e.partitions, ok && e.partitions > len(h.parts) && ring.ValidPartitions(e.partitions)
}

// inheritance is a successor's answer to a codec.FeedSeek.
type inheritance struct {
	seek     codec.FeedSeek
	id, next uint64
}

// move is a watcher's progress towards a larger ring. Moving takes several requests in a row, and one call of Next may
// have time for only one of them. So the watcher keeps the answers, and the next call asks only for the rest.
type move struct {
	to        *hub
	inherited []inheritance // by partition; zero until that has answered
	confirmed replies       // from the successors that still have their changes from the inherited cursors on
}

// noteResize begins a move if err names a larger ring. It returns any other err.
func (w *Watcher) noteResize(err error) error {
	h := w.hub
	if w.move != nil {
		h = w.move.to
	}
	partitions, ok := h.grown(err)
	if !ok {
		return err
	}
	w.move = &move{
		to:        h.pool.join(h.cluster, h.bucket, w.prefix, partitions),
		inherited: make([]inheritance, partitions),
	}
	return nil
}

// followPatiently is follow for a watcher that has begun, which tolerates an outage.
func (w *Watcher) followPatiently(ctx context.Context) error {
	for began := time.Now(); ; {
		err := w.follow(ctx)
		if err == nil || !Transient(err) || time.Since(began) >= maxOutage {
			return err
		}
		select {
		case <-w.hub.cluster.Closed:
			return errClosed
		default:
		}
		if !system.Sleep(ctx, maxPause/5) {
			return ctx.Err()
		}
	}
}

// follow finishes w's move. Until it succeeds, w keeps its position in the smaller ring.
func (w *Watcher) follow(ctx context.Context) error {
	h := w.move.to
	moved := Watcher{hub: h, prefix: w.prefix, at: make([]cursor, len(h.parts))}
	var err error
	if w.identity == 0 { // it has not begun
		err = moved.beginNow(ctx)
	} else {
		err = moved.inherit(ctx, w)
	}
	if err == nil {
		*w = moved
	}
	return err
}

// inherit translates the position of old, a watcher with a move, to w's larger ring. It confirms that no change after
// that position has expired.
func (w *Watcher) inherit(ctx context.Context, old *Watcher) error {
	h := w.hub
	if err := h.enter(ctx); err != nil {
		return err
	}
	defer func() { <-h.opening }()
	if err := old.move.seek(ctx, old.at); err != nil {
		return err
	}

	// Entries expire in order. So none is missing if some successor still has the one at the old cursor.
	parent := func(p int) ring.Partition { return ring.Partition(p).Parent(len(w.at), len(old.at)) }
	ids := make([]uint64, len(w.at))
	oldIDs := make([]uint64, len(old.at))
	for p, found := range old.move.inherited {
		ids[p] = found.id
		w.at[p].next = found.next
		if found.next == found.seek.From {
			oldIDs[parent(p)] = found.id
		}
	}
	for p, id := range ids {
		if id != oldIDs[parent(p)] {
			return codec.ErrPositionGone
		}
	}
	if identify(h.bucket, oldIDs) != old.identity {
		return codec.ErrPositionGone
	}
	w.identity = identify(h.bucket, ids)
	return w.confirm(ctx, &old.move.confirmed)
}

// seek asks the successors that have not answered yet where they continue the cursors of the smaller ring. The hub
// remembers the last answer of each, since watchers that were at the tip all ask the same. The caller holds opening.
func (m *move) seek(ctx context.Context, at []cursor) error {
	h := m.to
	question := func(p int) codec.FeedSeek {
		parent := ring.Partition(p).Parent(len(h.parts), len(at))
		return codec.FeedSeek{Partitions: len(at), From: at[parent].next}
	}
	var unknown []request
	for p, part := range h.parts {
		switch s := question(p); s {
		case m.inherited[p].seek:
		case part.inherited.seek:
			m.inherited[p] = part.inherited
		default:
			unknown = append(unknown, request{partition: p, body: codec.AppendFeedSeek(nil, s)})
		}
	}
	return h.ask(ctx, h.cluster.Queries, unknown, func(r *request, reply *codec.FeedPage, _ *page, err error) error {
		if err == nil {
			p := r.partition
			m.inherited[p] = inheritance{question(p), reply.ID, reply.Next}
			h.parts[p].inherited = m.inherited[p]
		}
		return err
	})
}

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

// inheritance is the last answer to a codec.FeedSeek. Watchers that were at the tip all ask the same.
type inheritance struct {
	seek     codec.FeedSeek
	id, next uint64
}

// follow moves w to the larger ring that err may name. It returns any other err.
func (w *Watcher) follow(ctx context.Context, err error) error {
	for h := w.hub; ; {
		partitions, ok := h.grown(err)
		if !ok {
			return err
		}
		h = h.pool.join(h.cluster, h.bucket, w.prefix, partitions)
		moved := Watcher{hub: h, prefix: w.prefix, at: make([]cursor, partitions)}
		if w.identity == 0 { // it has not begun
			err = moved.beginNow(ctx)
		} else if err = moved.inherit(ctx, w); err == nil {
			err = moved.resume(ctx)
		}
		if err == nil {
			*w = moved
		}
	}
}

// followPatiently is follow for a watcher that has begun, which tolerates an outage.
func (w *Watcher) followPatiently(ctx context.Context, err error) error {
	if _, ok := w.hub.grown(err); !ok {
		return err
	}
	for began := time.Now(); ; {
		failed := w.follow(ctx, err)
		if failed == nil || !Transient(failed) || time.Since(began) >= maxOutage {
			return failed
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

// inherit gives w the position of old, a watcher of a smaller ring.
func (w *Watcher) inherit(ctx context.Context, old *Watcher) error {
	h := w.hub
	if err := h.enter(ctx); err != nil {
		return err
	}
	defer func() { <-h.opening }()
	parent := func(p int) ring.Partition { return ring.Partition(p).Parent(len(w.at), len(old.at)) }
	seek := func(p int) codec.FeedSeek {
		return codec.FeedSeek{Partitions: len(old.at), From: old.at[parent(p)].next}
	}
	var unknown []request
	for p, part := range h.parts {
		if s := seek(p); part.inherited.seek != s {
			unknown = append(unknown, request{partition: p, body: codec.AppendFeedSeek(nil, s)})
		}
	}
	err := h.ask(ctx, h.cluster.Queries, unknown, func(r *request, reply *codec.FeedPage, _ *page, err error) error {
		if err == nil {
			h.parts[r.partition].inherited = inheritance{seek(r.partition), reply.ID, reply.Next}
		}
		return err
	})
	if err != nil {
		return err
	}
	// Entries expire in order. So none is missing if some successor still has the one at the old cursor.
	ids := make([]uint64, len(w.at))
	oldIDs := make([]uint64, len(old.at))
	for p, part := range h.parts {
		ids[p] = part.inherited.id
		w.at[p].next = part.inherited.next
		if w.at[p].next == old.at[parent(p)].next {
			oldIDs[parent(p)] = ids[p]
		}
	}
	for p, id := range ids {
		if id != oldIDs[parent(p)] {
			return codec.ErrPositionGone
		}
	}
	w.identity = identify(h.bucket, ids)
	if identify(h.bucket, oldIDs) != old.identity {
		return codec.ErrPositionGone
	}
	return nil
}

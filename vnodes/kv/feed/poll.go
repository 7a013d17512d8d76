package feed

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

const (
	pollWidth = 64 // partitions that are asked at once
	smallPage = 32 << 10
	largePage = codec.MaxFeedValue + 2*codec.MaxKey // holds any entry

	// The pause between rounds is a fraction of the time since the last change.
	minPause     = 20 * time.Millisecond
	maxPause     = 500 * time.Millisecond
	pauseDivisor = 20

	requestTimeout = 5 * time.Second
	maxOutage      = time.Minute
)

var errClosed = wire.Errorf(wire.ShuttingDown, "the client is closed")

// poll reads the next group of partitions. All earlier entries must have been consumed.
func (w *Watcher) poll(ctx context.Context) error {
	if len(w.round) == 0 {
		select {
		case <-time.After(time.Until(w.pollAt)):
		case <-ctx.Done():
			return ctx.Err()
		case <-w.cluster.Closed:
			return errClosed
		}
		now := time.Now()
		w.round = slices.DeleteFunc(slices.Clone(w.parts), func(p *partition) bool { return p.retryAt.After(now) })
		w.pollAt = now.Add(min(max(now.Sub(w.activeAt)/pauseDivisor, minPause), maxPause))
	}
	group, limit := w.nextGroup()
	began := time.Now()
	err := w.ask(ctx, w.cluster.Queries, group, w.query(limit), func(p *partition, page codec.FeedPage, err error) error {
		if err != nil {
			return cmp.Or(ctx.Err(), p.failed(err, began))
		}
		return w.accept(p, page)
	})
	if err != nil {
		return err
	}
	// A failed renewal stays due, and is repeated after the next poll.
	due := slices.DeleteFunc(group, func(p *partition) bool { return !p.page.Due })
	return w.ask(ctx, w.cluster.Commands, due, renewal, func(p *partition, _ codec.FeedPage, err error) error {
		if p.page.Due = false; err == nil {
			w.hurry(minPause)
		}
		return nil
	})
}

// nextGroup takes partitions off the round, as many as the buffer allows. Those with a backlog get large
// pages.
func (w *Watcher) nextGroup() (group []*partition, limit uint64) {
	backlog := len(w.round) > 0 && w.round[0].page.More
	width, limit := pollWidth, uint64(smallPage)
	if backlog {
		width, limit = 2, largePage
	}
	rest := w.round[:0]
	for _, p := range w.round {
		if len(group) < width && p.page.More == backlog {
			group = append(group, p)
		} else {
			rest = append(rest, p)
		}
	}
	w.round = rest
	return group, limit
}

// accept takes a partition's reply to a poll.
func (w *Watcher) accept(p *partition, page codec.FeedPage) error {
	if page.ID != p.page.ID {
		return codec.ErrPositionGone
	}
	p.page, p.failingSince = page, time.Time{}
	if page.More {
		w.hurry(0)
	}
	if len(page.Entries) == 0 {
		p.next = page.Next
		return nil
	}
	w.ready, w.activeAt = append(w.ready, p), time.Now()
	w.hurry(minPause)
	return nil
}

// hurry makes the next round begin within d.
func (w *Watcher) hurry(d time.Duration) {
	if at := time.Now().Add(d); at.Before(w.pollAt) {
		w.pollAt = at
	}
}

// failed notes a failed poll, and returns the error if Next should. The partition rests for as long as the
// poll took, so that the others are read meanwhile.
func (p *partition) failed(err error, began time.Time) error {
	if !Transient(err) {
		return err
	}
	now := time.Now()
	p.retryAt = now.Add(now.Sub(began))
	if p.failingSince.IsZero() {
		p.failingSince = began
	} else if now.Sub(p.failingSince) >= maxOutage {
		p.failingSince = now
		return fmt.Errorf("a partition's changes have been unreadable for %v: %w", maxOutage, err)
	}
	return nil
}

// Transient reports whether a Watcher may succeed again after err.
func Transient(err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return !ok || e.Code.Transient()
}

func renewal(*partition) []byte { return []byte{byte(codec.OpFeed)} }

func (w *Watcher) query(limit uint64) func(*partition) []byte {
	return func(p *partition) []byte {
		return codec.AppendFeedQuery(nil, &codec.FeedQuery{From: p.next, Limit: limit, Prefix: w.prefix})
	}
}

// ask sends a request to each of parts, passes all results to each, and returns its first error.
func (w *Watcher) ask(ctx context.Context, send Sender, parts []*partition, body func(*partition) []byte,
	each func(*partition, codec.FeedPage, error) error,
) (failed error) {
	if len(parts) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	calls := make([]wire.Call, len(parts))
	for i, p := range parts { // the quorum overrides the bucket's
		calls[i] = wire.Call{Bucket: w.bucket, Key: p.key, Quorum: wire.QuorumMajority, Flags: wire.CallStrict, Body: body(p)}
	}
	send(ctx, calls, func(i int, reply []byte, err error) {
		var page codec.FeedPage
		if err == nil {
			page, err = codec.ParseFeedPage(bytes.Clone(reply))
		}
		failed = cmp.Or(failed, each(parts[i], page, err))
	})
	return failed
}

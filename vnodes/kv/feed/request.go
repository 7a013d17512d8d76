package feed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

const (
	groupWidth = 64 // partitions that are asked at once
	smallPage  = 32 << 10
	largePage  = codec.MaxFeedValue + 2*codec.MaxKey // holds any entry

	requestTimeout = 5 * time.Second
	maxPageTimeout = 45 * time.Second
	maxOutage      = time.Minute
)

// fill reads a group of the partitions in which w is behind the tip, and lacks a page.
func (w *Watcher) fill(ctx context.Context) error {
	h := w.hub
	select {
	case h.filling <- struct{}{}:
		defer func() { <-h.filling }()
	case <-ctx.Done():
		return ctx.Err()
	}
	h.pool.mu.Lock()
	defer h.pool.mu.Unlock()
	v, err := w.look() // others may have read it meanwhile
	if len(v.gaps) == 0 {
		return err
	}
	shuffle(v.gaps)
	group, _ := h.nextGroup(v.gaps, w.at)
	return h.read(ctx, group, w.at)
}

// shuffle puts partitions in a random order. A caller's timeout may allow for only the first group of them, so a fixed
// order would never reach the others.
func shuffle(partitions []int) {
	system.Choices.Rand().Shuffle(len(partitions), func(i, j int) { partitions[i], partitions[j] = partitions[j], partitions[i] })
}

// nextGroup takes as many partitions as a few MiB allow, and returns their queries. Those with a backlog get
// large pages.
func (h *hub) nextGroup(partitions []int, at []cursor) (group []request, rest []int) {
	backlog := len(partitions) > 0 && at[partitions[0]].more
	width, limit := groupWidth, smallPage
	if backlog {
		width, limit = 2, largePage
	}
	rest = partitions[:0]
	for _, p := range partitions {
		if len(group) < width && at[p].more == backlog {
			group = append(group, h.query(p, at[p].next, limit))
		} else {
			rest = append(rest, p)
		}
	}
	return group, rest
}

// read sends queries from the cursors at, and keeps their pages. The caller holds pool.mu, which is released
// meanwhile.
func (h *hub) read(ctx context.Context, group []request, at []cursor) error {
	var common error // an error that concerns all watchers
	mu := &h.pool.mu
	generation := h.generation
	began := time.Now()
	moved := false
	mu.Unlock()
	err := h.ask(ctx, h.cluster.Queries, group, func(r *request, reply *codec.FeedPage, pg *page, err error) error {
		mu.Lock()
		defer mu.Unlock()
		p := r.partition
		part := h.parts[p]
		if r.large {
			part.pageTimeout = nextPageTimeout(time.Since(began), err)
		}
		if err == nil && reply.ID != part.id {
			err = codec.ErrPositionGone
		}
		switch {
		case generation != h.generation || r.from != at[p].next:
			return nil
		case err != nil && ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			if err = part.failed(err, began); r.from == h.tip[p].next || Transient(err) {
				common = cmp.Or(common, err)
			}
			return err
		}
		at[p].more = pg.more
		moved = h.accept(p, reply, pg) || moved
		return nil
	})
	mu.Lock()
	if moved || common != nil {
		h.announce(common)
	}
	return err
}

// nextPageTimeout follows the time of the last large page, since a narrow link may need longer than requestTimeout for
// one value. It also allows for an abandoned reply that is still on the link. An outage earns no time.
func nextPageTimeout(took time.Duration, err error) time.Duration {
	if err != nil && !errors.Is(err, &wire.Error{Code: wire.Deadline}) {
		return 0
	}
	return min(3*took, maxPageTimeout)
}

// failed notes a failed query, and returns the error if Next should. The partition rests for as long as the
// query took, so that the others are read meanwhile.
func (part *partition) failed(err error, began time.Time) error {
	part.confirmedAt = time.Time{}
	if !Transient(err) {
		return err
	}
	now := time.Now()
	part.retryAt = now.Add(max(now.Sub(began), minPause))
	if part.failingSince.IsZero() {
		part.failingSince = began
	} else if now.Sub(part.failingSince) >= maxOutage {
		part.failingSince = now
		return fmt.Errorf("a partition's changes have been unreadable for %v: %w", maxOutage, err)
	}
	return nil
}

// Transient reports whether a Watcher may succeed again after err.
func Transient(err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	if !ok {
		return true
	}
	return e != errClosed && e.Code.Transient()
}

// request is a query or a renewal of one partition's feed.
type request struct {
	partition int
	from      uint64 // of a query
	body      []byte
	large     bool          // it asks for a largePage
	timeout   time.Duration // if that is over requestTimeout
}

func renewal(p int) request { return request{partition: p, body: []byte{byte(codec.OpFeed)}} }

// query returns a request for up to limit bytes of changes. pool.mu is held.
func (h *hub) query(p int, from uint64, limit int) request {
	r := request{partition: p, from: from, large: limit == largePage}
	r.body = codec.AppendFeedQuery(nil, &codec.FeedQuery{From: from, Limit: uint64(limit), Prefix: h.prefix})
	if r.large {
		r.timeout = h.parts[p].pageTimeout
	}
	return r
}

// call returns r as it is sent. Its quorums override the bucket's.
func (h *hub) call(r *request) wire.Call {
	return wire.Call{
		Bucket: h.bucket, Key: h.parts[r.partition].key, Body: r.body,
		Quorum: wire.QuorumMajority, Primary: wire.QuorumMajority, Flags: wire.CallStrict,
	}
}

// parse reads the reply b to r, unless r has failed.
func (r *request) parse(b []byte, failed error) (reply codec.FeedPage, pg *page, err error) {
	if failed != nil {
		return reply, nil, failed
	}
	if reply, err = codec.ParseFeedPage(b); err != nil {
		return reply, nil, err
	}
	if reply.ID == 0 {
		return reply, nil, resizedError{int(reply.Next)}
	}
	from := r.from
	if !codec.QueryFeed.Is(r.body) {
		from = reply.Next
	}
	pg, err = parsePage(&reply, from)
	return reply, pg, err
}

// ask sends requests, a group at a time, and passes their results to each. It ends with the group in which
// each first returns an error, and returns that.
func (h *hub) ask(ctx context.Context, send Sender, requests []request, each func(*request, *codec.FeedPage, *page, error) error) (failed error) {
	for group := range slices.Chunk(requests, groupWidth) {
		calls := make([]wire.Call, len(group))
		timeout := requestTimeout
		for i := range group {
			calls[i] = h.call(&group[i])
			timeout = max(timeout, group[i].timeout)
		}
		ctx, cancel := context.WithTimeout(ctx, timeout)
		send(ctx, calls, func(i int, b []byte, err error) {
			reply, pg, err := group[i].parse(b, err)
			failed = cmp.Or(failed, each(&group[i], &reply, pg, err))
		})
		cancel()
		if failed != nil {
			break
		}
	}
	return failed
}

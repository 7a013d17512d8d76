package coverage

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A stream costs three round trips, and a query reads only a few partitions at a time. But the parts of most queries are
// short, as those of a page are. So a query first asks each node for all its parts in one request, on the shared
// connection. The node returns those that it has read to their end within some bounds. Only the others need a stream.

const (
	prefetchBytes = 2 << 20 // of items, from all nodes together
	prefetchWait  = 2 * time.Second
	prefetchTrips = 16 // at a distance: half of them allow for an election, and for catching up with its winner
)

// prefetched is the parts of a partition that were read ahead.
type prefetched struct {
	gen   ring.Gen
	items map[origin][]byte
}

// wantedPart is a part that a reader is going to ask for.
type wantedPart struct {
	reader *partitionReader
	origin
}

// prefetch reads the short parts of the readers' first attempts.
func (q *query) prefetch(ctx context.Context, readers []*partitionReader) {
	g := q.c.Rings.Ring()
	if g.Q() != q.partitions || cluster.Rising(g, q.info.Name) { // such a ring must be confirmed first
		return
	}
	var hints, slots []wantedPart
	for _, r := range readers {
		r.ahead = prefetched{g.Gen(r.p), make(map[origin][]byte)}
		for _, part := range r.hints {
			hints = append(hints, wantedPart{r, part})
		}
	}
	q.fetchParts(ctx, g, hints)
	for _, r := range readers {
		if len(r.ahead.items) < len(r.hints) { // no slot may be read before a hint store
			continue
		}
		if err := r.chooseIn(g); err != nil {
			continue
		}
		for _, part := range r.parts[len(r.hints):] {
			slots = append(slots, wantedPart{r, part})
		}
	}
	q.fetchParts(ctx, g, slots)
}

// fetchParts asks all nodes at once, and gives the readers the parts that have come.
func (q *query) fetchParts(ctx context.Context, g *ring.Ring, wanted []wantedPart) {
	byNode := make(map[ring.NodeID][]wantedPart)
	for _, w := range wanted {
		byNode[w.node] = append(byNode[w.node], w)
	}
	wait := q.c.Trips.Wait(prefetchWait, prefetchTrips)
	if end, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(end)/2) // leaves time for streams
	}
	var asking sync.WaitGroup
	var mu sync.Mutex // guards the readers
	for node, parts := range byNode {
		ask := &partsAsk{
			Epoch: g.Epoch, Partitions: g.Q(), Body: q.body, Bytes: prefetchBytes / len(wanted) * len(parts), Within: wait / 2,
		}
		for _, w := range parts {
			ask.Parts = append(ask.Parts, askedPart{w.reader.p, g.Gen(w.reader.p), w.hintsFor})
		}
		asking.Go(func() {
			answer := q.askParts(ctx, node, ask, time.Now().Add(wait))
			mu.Lock()
			defer mu.Unlock()
			for i, items := range answer {
				if items != nil {
					parts[i].reader.ahead.items[parts[i].origin] = items
				}
			}
		})
	}
	asking.Wait()
}

// askParts returns nil if the node fails, or is of an older release.
func (q *query) askParts(ctx context.Context, node ring.NodeID, ask *partsAsk, until time.Time) partsAnswer {
	if node == q.c.Self {
		return q.c.readParts(ctx, q.service, ask)
	}
	body, _ := json.Marshal(ask) // numbers and bytes never fail
	h := wire.Header{Op: wire.OpFold, Service: q.service, Epoch: uint64(ask.Epoch)}
	for reply := range q.c.AskAll(ctx, h, nil, []cluster.Exchange{{Node: node, Body: body}}, until) {
		return parsePartsAnswer(reply.Body, len(ask.Parts))
	}
	return nil
}

// chooseIn is choose for the slots that g gives the partition.
func (r *partitionReader) chooseIn(g *ring.Ring) error {
	slots := g.Replicas(r.p, cmp.Or(g.Policy.Services[r.q.info.Name].Readable(), r.q.info.N))
	return r.choose(slots, cluster.CoverQuorum(r.q.r, len(slots)))
}

// bufferedSource yields the items of a part that was read ahead.
type bufferedSource struct {
	rest []byte
	item wire.Item
}

func (s *bufferedSource) next() (_ *wire.Item, err error) {
	if len(s.rest) == 0 {
		return nil, io.EOF
	}
	s.item, s.rest, err = wire.CutItem(s.rest)
	return &s.item, err
}

func (*bufferedSource) close() {}

package coverage

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/parallel"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	prefetchParallel = 256  // parts of one request that are under way; most of them wait for their leaders
	maxPrefetching   = 2048 // parts of all requests

	// A scan that takes longer is given up, and repeated on a stream. At a distance it may take as long as a stream
	// takes to open.
	shortScan   = 50 * time.Millisecond
	streamTrips = 3
)

// partsAsk asks a node for several parts of a coverage query. It is the body of an OpFold on the shared connection,
// where OpCover is taken by the queries of clients.
type partsAsk struct {
	Epoch      ring.Epoch    `json:"epoch"`
	Partitions int           `json:"partitions"` // of the ring
	Body       []byte        `json:"body"`
	Parts      []askedPart   `json:"parts"`
	Bytes      int           `json:"bytes"` // of all items, at most
	Within     time.Duration `json:"within"`
}

type askedPart struct {
	Partition ring.Partition `json:"p"`
	Gen       ring.Gen       `json:"gen"`
	HintsFor  ring.NodeID    `json:"for,omitempty"`
}

// partsAnswer has the encoded items of each asked part: nil if it was not read, and empty if it has none.
type partsAnswer [][]byte

// encode writes for each part:
//
//	0                     not read
//	1 | uvarint | items   the length of the items, and all of them
func (a partsAnswer) encode() (body []byte) {
	for _, items := range a {
		if items == nil {
			body = append(body, 0)
		} else {
			body = wire.AppendBytes(append(body, 1), items)
		}
	}
	return body
}

// parsePartsAnswer returns nil unless body has that many parts.
func parsePartsAnswer(body []byte, parts int) partsAnswer {
	answer := make(partsAnswer, parts)
	for i := range answer {
		if len(body) == 0 {
			return nil
		}
		if body[0] == 0 {
			body = body[1:]
			continue
		}
		var ok bool
		answer[i], body, ok = wire.CutBytes(body[1:])
		if !ok {
			return nil
		}
	}
	return answer
}

// ServeParts answers another node's request for the short parts of a query. It does not block.
func (c *Coverage) ServeParts(to Client, service uint32, body []byte) {
	ask := new(partsAsk)
	if err := json.Unmarshal(body, ask); err != nil {
		c.fail(to, wire.Errorf(wire.BadRequest, "decode the parts of a coverage query: %v", err))
		return
	}
	started := c.goroutines.Go(func() { to.Reply(wire.OK, c.Epoch(), c.readParts(c.stop, service, ask).encode()) })
	if !started {
		c.fail(to, wire.Errorf(wire.ShuttingDown, "the node shuts down"))
	}
}

var errLong = errors.New("the parts are too long to be read ahead")

// readParts reads parts until one is too long, or the service refuses one. It reports no error: the coordinator meets
// that again when it reads the part by itself.
func (c *Coverage) readParts(ctx context.Context, service uint32, ask *partsAsk) partsAnswer {
	answer := make(partsAnswer, len(ask.Parts))
	width := min(len(ask.Parts), prefetchParallel)
	underWay := c.prefetching.Add(int32(width))
	defer c.prefetching.Add(-int32(width))
	if underWay > maxPrefetching || ask.Partitions != c.Rings.Ring().Q() {
		return answer
	}
	ctx, giveUp := context.WithTimeout(ctx, ask.Within)
	defer giveUp()
	ctx = parallel.WithGate(ctx, scanGate(c.Trips.Wait(shortScan, streamTrips), giveUp))
	var room atomic.Int64
	room.Store(int64(min(ask.Bytes, prefetchBytes)))
	_ = parallel.For(ctx, len(ask.Parts), width, func(ctx context.Context, i int) error {
		part := ask.Parts[i]
		call := &wire.CoverCall{
			Service: service, Partition: uint16(part.Partition), Gen: uint64(part.Gen), Epoch: uint64(ask.Epoch),
			For: string(part.HintsFor), Body: ask.Body,
		}
		items := []byte{}
		err := c.Local.Cover(ctx, call, func(it *wire.Item) error {
			const overhead = 24 // about that of an encoded item
			left := room.Add(-int64(overhead + len(it.Key) + len(it.Value)))
			if left < 0 {
				giveUp()
				return errLong
			}
			items = wire.AppendItem(items, it)
			return nil
		})
		if cmp.Or(err, ctx.Err()) == nil { // a service may have dropped the error that cut it short
			answer[i] = items
		}
		return nil
	})
	return answer
}

// scanGate lets as many scans run at a time as a query on streams has. It calls giveUp when one fails or takes too long.
func scanGate(longest time.Duration, giveUp func()) parallel.Gate {
	places := make(chan struct{}, defaultParallel)
	return func(ctx context.Context, scan func(context.Context) error) error {
		places <- struct{}{} // the holders end with ctx
		defer func() { <-places }()
		if err := ctx.Err(); err != nil {
			return err
		}
		timer := time.AfterFunc(longest, giveUp)
		defer timer.Stop()
		err := scan(ctx)
		if err != nil {
			giveUp()
		}
		return err
	}
}

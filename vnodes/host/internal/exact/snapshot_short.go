package exact

import (
	"bytes"
	"context"
	"encoding/json"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Opening a stream, a connection of its own, costs two or three round trips. So a replica first asks its leader on the
// nodes' shared connection, both for a barrier (the committed position of the log) and for a snapshot. It needs a
// stream only if the answer is long, or the leader runs an older release.

const (
	shortBytes   = 16 << 10 // the most bytes in a request on the shared connection, and in the records of its answer
	shortRecords = 2048     // a snapshot that must scan a partition with more records needs a stream
)

// shortAnswer is the reply to an OpBarrier on the shared connection.
type shortAnswer struct {
	Barrier barrier  `json:"barrier"`
	Chunks  [][]byte `json:"chunks,omitempty"` // all records that were asked for
}

var errNeedsStream = wire.Errorf(wire.TooLarge, "the snapshot needs a stream")

// ServeShortBarrier answers another node's OpBarrier on the shared connection. It does not block.
func (gs *Groups) ServeShortBarrier(r *wire.Request) {
	var ask barrierAsk
	if err := json.Unmarshal(r.Effect, &ask); err != nil {
		gs.Fail(r, wire.BadRequest, "malformed request for a barrier")
		return
	}
	started := gs.Tasks.Go(func() {
		body, err := gs.answerShort(r, ask)
		gs.Reply(r, body, err)
	})
	if !started {
		gs.Fail(r, wire.ShuttingDown, "the node shuts down")
	}
}

func (gs *Groups) answerShort(r *wire.Request, ask barrierAsk) ([]byte, error) {
	ctx, cancel := context.WithTimeout(gs.Ctx, barrierTimeout)
	defer cancel()
	if err := gs.slots.Fetch(ctx, ring.Epoch(r.Epoch)); err != nil {
		return nil, err
	}
	g, err := gs.openGroup(ctx, gs.Services[r.Service], ring.Partition(r.Partition))
	if err != nil {
		return nil, err
	}
	var a shortAnswer
	if ask.Records {
		a, err = g.shortSnapshot(ctx, r.Gen, ask)
	} else {
		a.Barrier, err = g.ownBarrier(ctx, r.Gen, false)
	}
	if err != nil {
		return nil, err
	}
	body, err := json.Marshal(a)
	if len(body) > 2*shortBytes { // the records fit, but the outcomes of recent commands make the answer too long
		return nil, errNeedsStream
	}
	return body, err
}

// shortSnapshot returns a whole snapshot, or errNeedsStream.
func (g *group) shortSnapshot(ctx context.Context, gen uint64, ask barrierAsk) (a shortAnswer, err error) {
	g.keepFor(keepTime)
	defer g.keepFor(afterSnapshot)
	var keys *missedKeys
	a.Barrier, keys, err = g.snapshotPoint(gen, ask.Log)
	if err != nil {
		return a, err
	}
	scans := g.needsScan(ask.After, keys)
	if scans && g.v.Store.Glance().Records > shortRecords {
		return a, errNeedsStream
	}
	size := 0
	err = g.readRecords(ctx, ask.After, keys, func(o *transfer.Chunker) error {
		size += len(o.Body())
		if size > shortBytes {
			return errNeedsStream
		}
		a.Chunks = append(a.Chunks, bytes.Clone(o.Body()))
		return g.paceOut(ctx, o.Bytes)
	})
	if scans && err == nil {
		g.set.counts.scans.Add(1)
	}
	return a, err
}

// askShort is askBarrier on the shared connection.
func (g *group) askShort(ctx context.Context, node ring.NodeID, gen uint64, ask barrierAsk) (barrier, error) {
	body, err := json.Marshal(ask)
	if err != nil || len(body) > shortBytes {
		return barrier{}, errNeedsStream
	}
	var a shortAnswer
	answered := make(chan error, 1)
	h := wire.Header{Op: wire.OpBarrier, Service: g.v.ID.Service, Partition: uint16(g.v.ID.Partition), Gen: gen, Epoch: g.Epoch()}
	g.Config.Sender.Send(node, h, body, time.Now().Add(2*barrierTimeout), func(f wire.Frame, err error) {
		switch {
		case err != nil:
			answered <- err
		case f.Code != wire.OK:
			answered <- &wire.Error{Code: f.Code, Message: string(f.Body), Epoch: f.Epoch}
		default:
			answered <- json.Unmarshal(f.Body, &a)
		}
	})
	select {
	case err = <-answered:
	case <-ctx.Done():
		return barrier{}, ctx.Err()
	}
	if err != nil {
		return barrier{}, err
	}
	for _, chunk := range a.Chunks {
		writes, err := storage.ParseWrites(chunk)
		if err == nil {
			err = g.mergeChunk(ctx, len(chunk), writes)
		}
		if err != nil {
			return barrier{}, err
		}
	}
	return a.Barrier, nil
}

// askBarrier asks node for a barrier, and merges the records that come with it.
func (g *group) askBarrier(ctx context.Context, node ring.NodeID, gen uint64, ask barrierAsk) (barrier, error) {
	ask.Service = g.v.Service.Name
	b, err := g.askShort(ctx, node, gen, ask)
	if err == nil || ctx.Err() != nil || env.AsError(err).Code == wire.NotLeader {
		return b, err
	}
	if ask.Records {
		return g.streamSnapshot(ctx, node, gen, ask)
	}
	p, err := transfer.Dial(ctx, g.Env, node, wire.OpBarrier, g.v.ID.Partition, ring.Gen(gen))
	if err != nil {
		return b, err
	}
	defer p.Close()
	return g.askOn(ctx, p, ask)
}

// mergeChunk stores some records of a snapshot, after waiting for the bandwidth limit for transfers.
func (g *group) mergeChunk(ctx context.Context, size int, writes []storage.Write) error {
	if g.canSpareOne() && !g.Pacer.In.Pass(ctx, size) {
		return ctx.Err()
	}
	return g.v.MergeFrom(slot.FromReplica, writes)
}

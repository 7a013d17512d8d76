package restore

import (
	"cmp"
	"context"
	"encoding/binary"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const (
	batchBytes     = 256 << 10 // about, in one command
	recordOverhead = 40        // bytes that a record counts for, besides its encoding
	batchTimeout   = 30 * time.Second
)

// batcher groups the records of one restore or import request by partition, and sends them.
type batcher struct {
	send    func(ctx context.Context, b *batch, body []byte) error
	group   *errgroup.Group
	ctx     context.Context
	batches map[batchTarget]*batch
	stored  map[batchTarget]chan struct{} // closed when the last batch with messages has been stored
}

type batchTarget struct {
	service   string
	partition ring.Partition
}

// batch is the records of one command.
type batch struct {
	batchTarget
	encoded []byte // room for their count, then the records as storage.AppendWrites has them
	count   int
	bucket  string                   // of a restore: that of one of the records; all have the same mode
	ordered bool                     // of a restore: it has messages, and must not pass an earlier batch with some
	last    map[string]vnodes.Record // of an import: records that follow the others
}

// newBatcher returns a batcher with up to parallel commands in flight. finish must follow.
func newBatcher(ctx context.Context, parallel int, send func(ctx context.Context, b *batch, body []byte) error) *batcher {
	x := &batcher{send: send, batches: make(map[batchTarget]*batch), stored: make(map[batchTarget]chan struct{})}
	x.group, x.ctx = errgroup.WithContext(ctx)
	x.group.SetLimit(parallel)
	return x
}

// batchOf returns the open batch of a partition.
func (x *batcher) batchOf(service string, p ring.Partition) *batch {
	to := batchTarget{service, p}
	if x.batches[to] == nil {
		x.batches[to] = &batch{batchTarget: to, encoded: make([]byte, binary.MaxVarintLen32), last: make(map[string]vnodes.Record)}
	}
	return x.batches[to]
}

// add copies a record into b, and sends b if it is full.
func (x *batcher) add(b *batch, key []byte, r *vnodes.Record) error {
	b.encoded = storage.AppendWrite(b.encoded, key, r)
	b.count++
	if len(b.encoded)+recordOverhead*b.count >= batchBytes {
		x.flush(b)
	}
	return x.ctx.Err()
}

func (x *batcher) flush(b *batch) {
	delete(x.batches, b.batchTarget)
	for key, r := range b.last {
		b.encoded = storage.AppendWrite(b.encoded, []byte(key), &r)
	}
	count := binary.AppendUvarint(nil, uint64(b.count+len(b.last)))
	body := b.encoded[binary.MaxVarintLen32-len(count):]
	copy(body, count)
	before := x.stored[b.batchTarget]
	stored := make(chan struct{})
	if b.ordered {
		x.stored[b.batchTarget] = stored
	}
	x.group.Go(func() error {
		if before != nil {
			select {
			case <-before:
			case <-x.ctx.Done():
				return x.ctx.Err()
			}
		}
		ctx, cancel := context.WithTimeout(x.ctx, batchTimeout)
		defer cancel()
		err := x.send(ctx, b, body)
		if err == nil {
			close(stored) // only then, so that no later message of the partition is stored after a failed one
		}
		return err
	})
}

// finish sends the open batches unless the request has failed with err, and waits for all.
func (x *batcher) finish(err error) error {
	for _, b := range x.batches {
		if err == nil {
			x.flush(b)
		}
	}
	return cmp.Or(x.group.Wait(), err) // a failed batch is the root cause
}

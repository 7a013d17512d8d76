package restore

import (
	"bytes"
	"context"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/platform/parallel"
	"github.com/ringcore/ringcore/vnodes/backup"
	"github.com/ringcore/ringcore/vnodes/host"
)

// sortBytes is about how many bytes of a partition's messages are sorted at a time. More take further readings.
const sortBytes = 32 << 20

// recordSource is what a restore needs of a backup.Chain.
type recordSource interface {
	Newest() *backup.Set
	Records(service string, p int, begin func() error, emit func(*wire.Item) error) error
}

// restoreCalls stores the deferred calls of one stage.
func (r *Restorer) restoreCalls(ctx context.Context, chain backup.Chain, stage host.RestoreStage, parts []rounds.Part) error {
	wanted := func(it *wire.Item) bool {
		return host.IsHidden(it.Key) && new(host.RestoreSieve).Pass(it.Key, it.Value) == host.RestoreCalls && host.RestoreStageOf(it.Key, it.Value) == stage
	}
	var source recordSource = chain
	if stage < host.RestoreLastStage { // a message may run at once, and a chain has its newer ones first
		source = sorted{chain, wanted, sortBytes}
	}
	return parallel.For(ctx, len(parts), r.client.Parallel, func(ctx context.Context, i int) error {
		return r.restorePartition(ctx, source, parts[i].Service, parts[i].Partition, wanted)
	})
}

// sorted is some of the records of a source, in one row.
type sorted struct {
	recordSource
	wanted func(*wire.Item) bool
	limit  int // of the bytes that it sorts at a time
}

func (s sorted) Records(service string, p int, _ func() error, emit func(*wire.Item) error) error {
	for from := []byte{}; from != nil; {
		items, next, err := s.first(service, p, from)
		for i := 0; i < len(items) && err == nil; i++ {
			err = emit(&items[i])
		}
		if err != nil {
			return err
		}
		from = next
	}
	return nil
}

// first returns the first records from a key on, and the key of the next one; nil if there is none.
func (s sorted) first(service string, p int, from []byte) (items []wire.Item, next []byte, err error) {
	const overhead = 100 // of an item in memory
	sizeOf := func(it *wire.Item) int { return len(it.Key) + len(it.Value) + overhead }
	byKey := func(a, b wire.Item) int { return bytes.Compare(a.Key, b.Key) }
	size := 0
	err = s.recordSource.Records(service, p, func() error { return nil }, func(it *wire.Item) error {
		if bytes.Compare(it.Key, from) < 0 || next != nil && bytes.Compare(it.Key, next) >= 0 || !s.wanted(it) {
			return nil
		}
		items = append(items, wire.Item{Key: bytes.Clone(it.Key), Stamp: it.Stamp, Value: bytes.Clone(it.Value)})
		size += sizeOf(it)
		if size <= s.limit {
			return nil
		}
		slices.SortFunc(items, byKey)
		for last := len(items) - 1; last > 0 && size > s.limit*3/4; last-- {
			size -= sizeOf(&items[last])
			next = items[last].Key
			items = slices.Delete(items, last, last+1)
		}
		return nil
	})
	slices.SortFunc(items, byKey)
	return items, next, err
}

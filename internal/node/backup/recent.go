package backup

import (
	"bytes"
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// foldRecent is the kind of fold that the host's package service calls FoldRecent.
const foldRecent = 'C'

// FoldChanges is FoldOf for a caller that also takes changes. If the replicas remember all that was written since they
// had the tree known, it begins with no leaves and emits those records, tombstones included. That reads no file.
func (src *Source) FoldChanges(ctx context.Context, service string, partition, of int, known []byte, begin func(leaves []byte) error, emit func(*wire.Item) error) error {
	items, ok := src.recent(ctx, service, partition, of, known)
	if !ok {
		return src.FoldOf(ctx, service, partition, of, known, begin, emit)
	}
	var none storage.Leaves
	if err := begin(none[:]); err != nil {
		return err
	}
	for len(items) > 0 {
		it, rest, err := wire.CutItem(items)
		if err != nil {
			return err
		}
		if err := emit(&it); err != nil {
			return err
		}
		items = rest
	}
	return nil
}

// recent returns the encoded changes since the tree known. It leaves all errors for FoldOf to meet and report.
func (src *Source) recent(ctx context.Context, service string, partition, of int, known []byte) (items []byte, ok bool) {
	c, err := src.readablePartition(ctx, service, partition, of)
	if err != nil || len(known) != storage.TreeSize || c.Meta.Ring().Policy.Role == ring.Standby {
		return nil, false
	}
	err = c.Router.Fold(ctx, service, ring.Partition(partition), append([]byte{foldRecent}, known...), func(it *wire.Item) error {
		items, ok = bytes.CutPrefix(bytes.Clone(it.Value), []byte{foldRecent})
		return nil
	})
	return items, ok && err == nil && checkSize(c, of) == nil
}

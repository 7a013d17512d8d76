package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Export is ExportOf in the present ring.
func (src *Source) Export(ctx context.Context, partition int, bucket string, emit func(line []byte) error) error {
	return src.ExportOf(ctx, partition, src.partitions(), bucket, emit)
}

// ExportOf emits a partition's keys and values. The node decodes them, so that clients need not know
// the storage format.
func (src *Source) ExportOf(ctx context.Context, partition, of int, bucket string, emit func(line []byte) error) error {
	c, err := src.readablePartition(ctx, codec.Service, partition, of)
	if err != nil {
		return err
	}
	begun := time.Now()
	fold := host.FoldRecords(new(storage.AllLeaves()), nil)
	if bucket != "" && c.Meta.State().Common(metadata.MetadataCapability) >= metadata.ElasticVersion {
		fold = host.FoldPrefix(codec.RecordKey(bucket, nil))
	}
	return foldKeys(ctx, c, ring.Partition(partition), of, fold, nil, func(it *wire.Item) error {
		line, ok, err := codec.LineOf(it, begun)
		if err != nil {
			return err
		}
		if !ok || bucket != "" && string(line.Bucket) != bucket {
			return emit(nil)
		}
		b, err := line.Encode()
		if err != nil {
			return err
		}
		return emit(b)
	})
}

// foldKeys emits the key/value records of partition p of a ring whose size is of, beyond the key after. Once a resize has
// split p, it goes on in its children.
func foldKeys(ctx context.Context, c *view.Cluster, p ring.Partition, of int, fold, after []byte, emit func(*wire.Item) error) error {
	begun := false
	after = slices.Clone(after)
	err := c.Router.Fold(ctx, codec.Service, p, fold, func(it *wire.Item) error {
		if !begun {
			if err := checkSize(c, of); err != nil {
				return err
			}
		}
		begun = true
		if bytes.Compare(it.Key, after) <= 0 {
			return nil
		}
		after = append(after[:0], it.Key...)
		return emit(it)
	})
	if !begun {
		err = cmp.Or(checkSize(c, of), err)
	}
	q := c.Newest().Vnodes.Ring().Q()
	if q <= of || !errors.Is(err, &wire.Error{Code: wire.Conflict}) {
		return err
	}
	for _, child := range p.Children(of, q) {
		if err := foldKeys(ctx, c, child, q, fold, after, emit); err != nil {
			return err
		}
	}
	return nil
}

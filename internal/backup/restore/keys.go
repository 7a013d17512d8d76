package restore

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Keys chooses the keys of kv that a restore stores. The zero value stands for all.
type Keys struct {
	Buckets []string // all if empty
	// Missing leaves out the keys that exist. The client reads them from a majority first, because the one replica
	// that stores a batch of a quorum bucket may lack some. That replica leaves out those written since.
	Missing    bool
	Partitions int // of the cluster; needed with Missing
}

// Some reports whether k leaves out any keys.
func (k *Keys) Some() bool { return len(k.Buckets) > 0 || k.Missing }

// InBuckets reports whether a record of kv is a key of one of the chosen buckets.
func (k *Keys) InBuckets(record []byte) bool {
	bucket, _, _ := codec.SplitRecordKey(record)
	return len(bucket) > 0 && (len(k.Buckets) == 0 || slices.Contains(k.Buckets, string(bucket)))
}

// chosen returns the test of the records that are stored of a backup's partition, in a ring whose size is of. With
// Missing it holds 16 bytes for each key that the cluster has there.
func (r *Restorer) chosen(ctx context.Context, service string, partition, of int) (func(record []byte) bool, error) {
	switch {
	case service != codec.Service || !r.Keys.Some():
		return func([]byte) bool { return true }, nil
	case !r.Keys.Missing:
		return r.Keys.InBuckets, nil
	}
	exists := make(map[digest]bool)
	note := func(record []byte) error {
		exists[digestOf(record)] = true
		return nil
	}
	for _, p := range overlapping(ring.Partition(partition), of, r.Keys.Partitions) {
		if err := r.EachKey(ctx, int(p), note); err != nil {
			return nil, err
		}
	}
	return func(record []byte) bool { return r.Keys.InBuckets(record) && !exists[digestOf(record)] }, nil
}

// digest stands for a key in a set.
type digest [16]byte

func digestOf(key []byte) digest {
	sum := sha256.Sum256(key)
	return digest(sum[:])
}

// overlapping returns the partitions of a ring of q that have the keys of partition p in a ring whose size is of.
func overlapping(p ring.Partition, of, q int) []ring.Partition {
	if q < of {
		return []ring.Partition{p.Parent(of, q)}
	}
	return p.Children(of, q)
}

// EachKey calls fn with the record key of each key that a partition of the cluster has in the chosen buckets. A retry
// repeats some.
func (r *Restorer) EachKey(ctx context.Context, partition int, fn func(record []byte) error) error {
	req := backupclient.FoldRequest(codec.Service, partition, r.Keys.Partitions, new(storage.Tree).Append(nil))
	return r.eachRecord(ctx, req, partition, func(it *wire.Item) error {
		if !r.Keys.InBuckets(it.Key) {
			return nil
		}
		return fn(it.Key)
	})
}

// eachRecord calls fn with the records that req reads of a partition, in the order of their keys. A retry begins anew.
func (r *Restorer) eachRecord(ctx context.Context, req backupclient.Request, partition int, fn func(*wire.Item) error) error {
	read := func(body io.Reader) error {
		for in := wire.NewBlockReader(body); ; {
			it, err := in.Item(nil)
			if err == io.EOF {
				return nil
			}
			if err != nil {
				return fmt.Errorf("read the keys of partition %d: %w", partition, err)
			}
			if err := fn(&it); err != nil {
				return err
			}
		}
	}
	return r.client.Retry(ctx, func() error { return r.client.Send(ctx, req, read) })
}

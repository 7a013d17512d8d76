package typed

import (
	"cmp"
	"context"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/runcalls"
)

// Cover declares a coverage query: a scan that visits every record of the service once, and returns a T for each
// record that it selects.
type Cover[A, T any] struct {
	Service string
	Name    string          // unique among the service's coverage queries; keep it stable across releases
	Codec   Codec           // JSON if nil
	Quorum  ringcore.Quorum // replicas of each partition to read; if 0, enough to see every write that a majority has
}

// Item is one result of a [Cover].
type Item[T any] struct {
	Key       string
	Value     T
	Partition ringcore.Partition
}

// By sets the function that turns a record into an item, or returns false to skip the record. The function must
// depend only on its arguments, and may be called concurrently. It is not called for deleted records. key and r are
// valid only during the call.
func (c Cover[A, T]) By(fn func(args A, key []byte, r ringcore.Record) (T, bool, error)) Method {
	if fn == nil && readsKeys[A, T]() {
		return c.eachKey("", readKey[A, T])
	}
	return c.each(func(tx *ringcore.Tx, args A, it ringcore.Item, r ringcore.Record) (ringcore.Item, error) {
		v, ok, err := fn(args, it.Key, r)
		if err != nil || !ok {
			return it, err
		}
		it.Deleted = false
		it.Value, err = storingOf[T](or(c.Codec)).reply(tx, v)
		return it, err
	})
}

// each emits an item for every record. An item starts out as deleted, which hides older
// versions on other replicas; fill completes it unless the record is a tombstone.
func (c Cover[A, T]) each(fill func(*ringcore.Tx, A, ringcore.Item, ringcore.Record) (ringcore.Item, error)) Method {
	return Method{kind: cover, name: c.Name, service: c.Service, takes: parameterOf[A](c.Codec), endpoint: c.endpoint, cover: func(tx *ringcore.Tx, body []byte, emit func(ringcore.Item) error) error {
		args, err := arguments[A](c.Codec, body)
		if err != nil {
			return err
		}
		tx.Ascend(coverStart(tx), func(key []byte, r ringcore.Record) bool {
			it := ringcore.Item{Key: key, Stamp: r.Stamp, Deleted: true}
			if !r.Deleted() {
				it, err = fill(tx, args, it, r)
			}
			if err == nil {
				err = emit(it)
			}
			return err == nil
		})
		return err
	}}
}

// Body returns the encoded request that Do would send.
func (c Cover[A, T]) Body(args A) ([]byte, error) { return callBody(cover, c.Codec, c.Name, args) }

// Do scans all partitions and passes each item to emit, one at a time, in key order within each partition. The
// result reports whether every partition was read. If emit fails, Do stops and returns that error.
func (c Cover[A, T]) Do(ctx context.Context, on Caller, args A, emit func(Item[T]) error) (ringcore.CoverResult, error) {
	body, err := c.Body(args)
	if err != nil {
		return ringcore.CoverResult{}, err
	}
	result, err := on.Cover(ctx, c.Service, body, ringcore.CoverOptions{R: c.Quorum}, func(it ringcore.CoverItem) error {
		v, err := reply[T](c.Codec, c.Name, it.Item.Value, nil, wire.Internal)
		if err != nil {
			return err
		}
		return emit(Item[T]{Key: string(it.Item.Key), Value: v, Partition: it.Partition})
	})
	if c.Name == runcalls.FindQuery { // no replica that may lack a write answers it: see eachKey
		result.Reduced = false
	}
	return result, err
}

// All is like Do, but collects the items in memory. It never returns a partial list: if a partition cannot be read,
// the error is ErrUnavailable.
func (c Cover[A, T]) All(ctx context.Context, on Caller, args A) ([]Item[T], error) {
	var all []Item[T]
	result, err := c.Do(ctx, on, args, func(it Item[T]) error {
		all = append(all, it)
		return nil
	})
	if err := complete(c.Name, result, err); err != nil {
		return nil, err
	}
	return all, nil
}

// complete turns missing partitions into an error.
func complete(name string, result ringcore.CoverResult, err error) error {
	if err == nil && !result.Complete {
		return ringcore.Errorf(ringcore.CodeUnavailable, "%s could not read partitions %v: %s", name, result.Missing, cmp.Or(result.Cause, "see ringcore cluster status"))
	}
	return err
}

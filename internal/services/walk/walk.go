// Package walk runs a command at each key of a service that needs one.
//
// A coverage query of the service lists the commands. Nothing else records how far a walk has come, so after a
// failover, a resize or a restore it is simply repeated. The commands must therefore be idempotent.
//
// The package starts no goroutine.
package walk

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/follow"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Visit is the value of an item of the listing: a command, and the key at which it is to run.
type Visit struct {
	Buckets []string // a record does not name its bucket: the first that leads to the item's partition is used
	Key     []byte
	Command []byte
}

// Encode returns the key, the command and the buckets, each after its length as a uvarint.
func (v Visit) Encode() []byte {
	b := wire.AppendBytes(wire.AppendBytes(nil, v.Key), v.Command)
	for _, bucket := range v.Buckets {
		b = wire.AppendString(b, bucket)
	}
	return b
}

// Cluster is what a walk needs of a node.
type Cluster struct {
	Router *dataplane.Router
	Ring   func() *ring.Ring
	Trips  *roundtrip.Table
	// SkipStrays leaves out the records that no call of their key reaches. Otherwise the first ends the walk.
	SkipStrays bool
}

// List calls each with the calls that the coverage query listing yields. It fails unless it has read all partitions.
// It asks one replica of each, so the query must fail with unavailable unless its Tx is exact.
func List(ctx context.Context, c Cluster, service string, listing []byte, each func(wire.Call) error) error {
	r := c.Ring()
	result, err := c.Router.Cover(ctx, service, listing, dataplane.CoverOptions{R: 1, Parallel: 1}, func(it dataplane.CoverItem) error {
		call, err := callOf(r, it.Partition, bytes.Clone(it.Item.Value))
		if c.SkipStrays && errors.Is(err, &wire.Error{Code: wire.Refused}) {
			return nil
		}
		if err != nil {
			return err
		}
		return each(call)
	})
	switch {
	case c.Ring().Q() != r.Q():
		return wire.Errorf(wire.Unavailable, "the ring was resized meanwhile")
	case err == nil && !result.Complete:
		return wire.Errorf(wire.Unavailable, "partitions %v of service %s could not be read: %s", result.Missing, service, result.Cause)
	}
	return err
}

// callOf returns the call of an encoded Visit from partition p.
func callOf(r *ring.Ring, p ring.Partition, visit []byte) (wire.Call, error) {
	key, rest, _ := wire.CutBytes(visit)
	command, rest, ok := wire.CutBytes(rest)
	for ok && len(rest) > 0 {
		var bucket []byte
		bucket, rest, ok = wire.CutBytes(rest)
		if ok && r.Locate(string(bucket), key) == p {
			return wire.Call{Bucket: string(bucket), Key: key, Body: command}, nil
		}
	}
	if !ok {
		return wire.Call{}, wire.ErrBody
	}
	return wire.Call{}, wire.Errorf(wire.Refused, "the record %.200q may be no key's state, since calls to that key go to another partition: "+
		"declare a command with its Bucket, or keep such records in a Map", key)
}

// Pass is List, and runs the calls. It gives the outcome of each to done, and stops if that returns an error.
func Pass(ctx context.Context, c Cluster, service string, listing []byte, done func(key []byte, failure error) error) error {
	var batch []wire.Call
	batches := newSizer(c.Trips)
	flush := func() error {
		began := time.Now()
		err := run(ctx, c, service, batch, done)
		batches.note(time.Since(began))
		batch = nil
		return err
	}
	err := List(ctx, c, service, listing, func(call wire.Call) error {
		batch = append(batch, call)
		if len(batch) < batches.size {
			return nil
		}
		return flush()
	})
	if err != nil || len(batch) == 0 {
		return err
	}
	return flush()
}

// A call that fails for the moment is tried again, since a long walk would otherwise begin anew at each failover.
const (
	tries = 3
	pause = 500 * time.Millisecond
)

// run runs the calls of one batch.
func run(ctx context.Context, c Cluster, service string, batch []wire.Call, done func(key []byte, failure error) error) (stop error) {
	for try := 1; ; try++ {
		var again []wire.Call
		c.Router.Commands(ctx, service, batch, func(i int, _ []byte, failure error) {
			if try < tries && follow.Transient(failure) {
				again = append(again, batch[i])
			} else {
				stop = cmp.Or(stop, done(batch[i].Key, failure))
			}
		})
		if stop != nil || len(again) == 0 {
			return stop
		}
		system.Sleep(ctx, pause)
		batch = again
	}
}

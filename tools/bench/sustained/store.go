//go:build linux && (amd64 || arm64)

package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/rpc"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/tools/bench/sustained/internal/services"
)

// store is something that keeps a value under a key.
type store struct {
	servers servers
	records int
	batch   int // the most keys of a write
	write   func(ctx context.Context, keys ...string) error
}

const putBatch = 128

func key(n int) string { return fmt.Sprintf("%012d", n) }

func (s store) anyKey() string { return key(rand.IntN(s.records)) }

func (s store) writeAny(ctx context.Context) error { return s.write(ctx, s.anyKey()) }

// value cannot be compressed.
func value() []byte {
	v := make([]byte, 0, *valueSize+8)
	for len(v) < *valueSize {
		v = binary.LittleEndian.AppendUint64(v, rand.Uint64())
	}
	return v[:*valueSize]
}

func (c *cluster) kv() store {
	return store{c.nodes, c.trial.records(), putBatch, func(ctx context.Context, keys ...string) error {
		if len(keys) == 1 {
			return c.client.Put(ctx, bucket, []byte(keys[0]), value(), client.WriteOptions{})
		}
		writes := make([]client.Write, len(keys))
		for i, k := range keys {
			writes[i] = client.Write{Key: []byte(k), Value: value()}
		}
		return c.client.PutMany(ctx, bucket, writes, client.WriteOptions{})
	}}
}

// newPeer starts PostgreSQL, Pebble or DBOS.
func (t *trial) newPeer(ctx context.Context) (store, *rpc.Client, error) {
	s, err := t.newServer(ctx, "server")
	if err != nil {
		return store{}, nil, err
	}
	err = s.start(t.build.binary, "-store", t.build.name, "-dir", s.dir, "-addr", dataAddr(0), "-scale", fmt.Sprint(*scale), "-keep", services.Keep.String())
	if err != nil {
		return store{}, nil, err
	}
	var peer *rpc.Client
	err = eventually(ctx, t.build.name, func() (err error) {
		peer, err = rpc.Dial("tcp", dataAddr(0))
		return cmp.Or(s.crash(), err)
	})
	if err != nil {
		return store{}, nil, err
	}
	t.onCleanUp(peer.Close)
	return store{servers{s}, t.records(), putBatch, func(_ context.Context, keys ...string) error {
		values := make(map[string][]byte, len(keys))
		for _, k := range keys {
			values[k] = value()
		}
		return peer.Call("Store.Put", values, new(bool))
	}}, peer, nil
}

// prepare writes all records in the order of their keys, and then ages the files by so many random overwrites for each.
// To save time, neither the page cache nor the volumes are limited yet. The memtables are.
func (t *trial) prepare(ctx context.Context, s store, overwrites float64) error {
	progress("writing %d records", s.records)
	if err := s.writeAll(ctx, s.records, key); err != nil {
		return err
	}
	count := int(overwrites * float64(s.records))
	if count <= 0 {
		return nil
	}
	progress("overwriting %d records", count)
	began, before := time.Now(), s.servers.traffic()
	if err := s.writeAll(ctx, count, func(int) string { return s.anyKey() }); err != nil {
		return err
	}
	used, err := s.servers[0].usedMegabytes()
	t.printf("aged by %d unthrottled, cached writes in %.0f s, to %.0f MB; each %v",
		count, time.Since(began).Seconds(), used, s.servers.traffic().minus(before).per(float64(count)))
	return err
}

func (s store) writeAll(ctx context.Context, count int, keyOf func(int) string) error {
	const keysUnderWay = 4 * putBatch
	writers, writing := errgroup.WithContext(ctx)
	writers.SetLimit(keysUnderWay / s.batch)
	for first := 0; first < count && writing.Err() == nil; first += s.batch {
		keys := make([]string, min(s.batch, count-first))
		for i := range keys {
			keys[i] = keyOf(first + i)
		}
		writers.Go(func() error {
			return eventually(writing, "a write", func() error { return cmp.Or(s.servers.crash(), s.write(writing, keys...)) })
		})
	}
	return cmp.Or(writers.Wait(), ctx.Err())
}

// filledCluster returns a cluster whose kv is prepared.
func (t *trial) filledCluster(ctx context.Context, nodes int, overwrites float64) (*cluster, error) {
	c, err := t.newCluster(ctx, nodes)
	if err != nil {
		return nil, err
	}
	return c, t.prepare(ctx, c.kv(), overwrites)
}

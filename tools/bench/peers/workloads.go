package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/client/load"
)

// workload is a load for measuring fast paths. The workloads of one experiment share their clusters, so they must agree
// on the number of nodes.
type workload struct {
	prepare preparer
	nodes   int
	warmUp  time.Duration
	callers int
}

// A preparer writes the records that a workload needs, and returns the load.
type preparer func(b *bench, ctx context.Context, c *cluster, callers int) (side, error)

const (
	quorumBucket = "quorum"
	smallKeys    = 10_000
	wideKeys     = 100_000 // too many for the TLB
	largeKeys    = 64
	manyKeys     = 100 // of one GetMany or PutMany
)

var workloads = map[string]workload{
	"get":        {nodes: 3, prepare: single("get", bucket, smallKeys, valueSize)},
	"put":        {nodes: 3, prepare: single("put", bucket, smallKeys, valueSize)},
	"wide-get":   {nodes: 3, prepare: single("get", "wide", wideKeys, valueSize)},
	"hot-put":    {nodes: 3, prepare: single("put", "hot", 4, valueSize)},
	"large-get":  {nodes: 3, prepare: single("get", "large", largeKeys, 256<<10)},
	"large-put":  {nodes: 3, prepare: single("put", "large", largeKeys, 256<<10)},
	"huge-get":   {nodes: 3, prepare: single("get", "huge", 8, 2<<20)},
	"quorum-get": {nodes: 3, prepare: single("get", quorumBucket, smallKeys, valueSize)},
	"quorum-put": {nodes: 3, prepare: single("put", quorumBucket, smallKeys, valueSize)},

	"large-quorum-get": {nodes: 3, prepare: single("get", quorumBucket+"-large", largeKeys, 64<<10)},
	"beside-large":     {nodes: 3, prepare: (*bench).besideLarge},
	"silent-node":      {nodes: 3, prepare: (*bench).silentNode},
	"get-many":         {nodes: 3, prepare: many("get")},
	"put-many":         {nodes: 3, prepare: many("put")},

	"resp-get":  {nodes: 3, prepare: pipelined("*2\r\n$3\r\nGET\r\n$16\r\nkey:%012d\r\n", smallKeys)},
	"resp-set":  {nodes: 3, prepare: pipelined("*3\r\n$3\r\nSET\r\n$16\r\nkey:%012d\r\n$3\r\nVXK\r\n", smallKeys)},
	"resp-incr": {nodes: 3, prepare: pipelined("*2\r\n$4\r\nINCR\r\n$16\r\nsum:%012d\r\n", 1)},

	"files-get":  {nodes: 1, prepare: fromFiles(0, false), warmUp: 12 * time.Second},
	"files-zipf": {nodes: 1, prepare: fromFiles(0.99, false), warmUp: 4 * time.Second},
	"cold-get":   {nodes: 1, prepare: fromFiles(0, true), warmUp: 3 * time.Second},
	"cold-zipf":  {nodes: 1, prepare: fromFiles(0.99, true), warmUp: 10 * time.Second},
}

// parseWorkload reads the name of a workload and its callers, as in quorum-get-64.
func parseWorkload(name string) (workload, error) {
	dash := strings.LastIndex(name, "-")
	w, ok := workloads[name[:max(dash, 0)]]
	w.callers, _ = strconv.Atoi(name[dash+1:])
	if !ok || w.callers < 1 {
		return w, fmt.Errorf("unknown load %q: write NAME-CALLERS, with one of %s", name, strings.Join(slices.Sorted(maps.Keys(workloads)), ", "))
	}
	return w, nil
}

// single gets or puts one key at a time.
func single(op, bucket string, keys, size int) preparer {
	return func(b *bench, ctx context.Context, c *cluster, callers int) (side, error) {
		l := load.Load{Target: bucketTarget(c.client, bucket), Op: op, Callers: callers, Keys: keys, Sizes: load.Size(size)}
		return c.sideOf(l, 1), b.fill(ctx, c, bucket, keys, size)
	}
}

// sideOf is a load each of whose calls does so many operations.
func (c *cluster) sideOf(l load.Load, ops float64) side {
	return side{c, func(ctx context.Context, d time.Duration) (sample, error) {
		s, err := runLoad(ctx, l, d)
		s.ops *= ops
		return s, err
	}}
}

// fill writes the keys of a bucket. One whose name begins with quorumBucket is made a quorum bucket.
func (b *bench) fill(ctx context.Context, c *cluster, bucket string, keys, size int) error {
	if strings.HasPrefix(bucket, quorumBucket) {
		set := exec.CommandContext(ctx, b.binary, "--endpoint", "http://"+c.procs[0].Field("http"), "bucket", "set", bucket, "exact=false")
		if out, err := set.CombinedOutput(); err != nil {
			return fmt.Errorf("bucket set: %w: %s", err, out)
		}
	}
	records := cluster{records: keys, size: size}
	return records.preload(ctx, func(keys, values [][]byte) error { return c.putMany(ctx, bucket, keys, values) })
}

// many calls GetMany or PutMany.
func many(op string) preparer {
	return func(b *bench, ctx context.Context, c *cluster, callers int) (side, error) {
		draw := func() (keys [][]byte) {
			for range manyKeys {
				keys = append(keys, load.Key(rand.IntN(smallKeys)))
			}
			return keys
		}
		l := load.Load{Op: op, Callers: callers, Keys: 1, Sizes: load.Size(valueSize)}
		l.Target.Put = func(ctx context.Context, _ int, _, value []byte) error {
			return c.putMany(ctx, bucket, draw(), slices.Repeat([][]byte{value}, manyKeys))
		}
		l.Target.Get = func(ctx context.Context, _ int, _ []byte) error {
			_, err := c.client.GetMany(ctx, bucket, draw(), client.ReadOptions{})
			return err
		}
		return c.sideOf(l, manyKeys), b.fill(ctx, c, bucket, smallKeys, valueSize)
	}
}

// pipelined sends pipelines of a Redis command to one node, with a connection for each caller.
func pipelined(command string, keys int) preparer {
	return func(b *bench, _ context.Context, c *cluster, callers int) (side, error) {
		conns, err := b.dialRESP(c.procs[0].Field("resp"), callers, false)
		for next := 0; next < keys && err == nil; {
			err = conns[0].set(min(1000, keys-next), func() int { next++; return next - 1 })
		}
		l := load.Load{Op: "put", Callers: callers, Keys: 1}
		l.Target.Put = func(_ context.Context, caller int, _, _ []byte) error { return conns[caller].pipeline(command, keys) }
		return c.sideOf(l, respPipeline), err
	}
}

// pipeline sends a command for random keys, and fails if a reply is an error or nil.
func (c *respConn) pipeline(command string, keys int) error {
	c.out = c.out[:0]
	for range respPipeline {
		c.out = fmt.Appendf(c.out, command, rand.IntN(keys))
	}
	_, err := c.conn.Write(c.out)
	for n := 0; n < respPipeline && err == nil; n++ {
		var reply []byte
		switch reply, err = c.in.ReadSlice('\n'); {
		case err != nil:
		case reply[0] == '-' || reply[1] == '-':
			err = fmt.Errorf("unexpected reply %q", reply)
		case reply[0] == '$':
			_, err = c.in.ReadSlice('\n')
		}
	}
	return err
}

// besideLarge is small gets at a fixed rate, while other callers of the same client get values of 1 MiB.
func (b *bench) besideLarge(ctx context.Context, c *cluster, callers int) (side, error) {
	const bucket, keys, size = "megabytes", 16, 1 << 20
	small := c.side(load.Load{Op: "get", Callers: 64, Rate: 2000})
	return side{c, func(ctx context.Context, d time.Duration) (sample, error) {
		stop := background(ctx, load.Load{Target: bucketTarget(c.client, bucket), Op: "get", Callers: callers, Keys: keys})
		s, err := small.run(ctx, d)
		return s, errors.Join(err, stop().Last)
	}}, b.fill(ctx, c, bucket, keys, size)
}

// silentNode is quorum gets at a fixed rate, while a node stands still for most of each trial. A trial must outlast the
// delay of a hedge, so it has half a second at least.
func (b *bench) silentNode(ctx context.Context, c *cluster, callers int) (side, error) {
	l := load.Load{Target: bucketTarget(c.client, quorumBucket), Op: "get", Callers: callers, Keys: smallKeys, Rate: 1000}
	node := c.procs[2].Cmd.Process
	return side{c, func(ctx context.Context, d time.Duration) (sample, error) {
		d = max(d, 500*time.Millisecond)
		stopped, resumed := node.Signal(syscall.SIGSTOP), make(chan error)
		time.AfterFunc(d*9/10, func() { resumed <- node.Signal(syscall.SIGCONT) })
		s, err := runLoad(ctx, l, d)
		return s, errors.Join(err, stopped, <-resumed)
	}}, b.fill(ctx, c, quorumBucket, smallKeys, valueSize)
}

// fromFiles gets records that are in no memtable. Their files are in the page cache, unless they are cold: then the
// node may use a quarter of their size in memory, including page cache.
func fromFiles(zipf float64, cold bool) preparer {
	return func(b *bench, ctx context.Context, c *cluster, callers int) (s side, err error) {
		if c.records != b.records {
			c.records = b.records
			err = b.restart(ctx, c, nil, func(nodes []*proc) error { return bulkLoad(ctx, nodes, b.records) })
		}
		switch {
		case err != nil:
		case cold:
			err = b.restartLimited(ctx, c, int64(b.records)*valueSize/3)
		default:
			err = eachFile(c.dir, func(f *os.File) error { _, err := io.Copy(io.Discard, f); return err })
		}
		return c.side(load.Load{Op: "get", Callers: callers, Zipf: zipf}), err
	}
}

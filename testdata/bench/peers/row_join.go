package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/client/load"
)

// join adds a fourth node under load, and then copies the files that it has received.
func (b *bench) join(ctx context.Context) error {
	c, err := b.joinCluster(ctx)
	if err != nil {
		return err
	}
	l := load.Load{Target: c.target, Op: "mix", Reads: 50, Callers: 64, Keys: c.records, Sizes: load.Size(c.size)}
	var most sample
	for range 2 { // the first warms up
		if most, err = runLoad(ctx, l, 2*b.duration); err != nil {
			return err
		}
	}
	l.Rate = max(1, rate(most)*float64(b.joinLoad)/100)
	before, err := runLoad(ctx, l, 60*b.duration) // long enough for each memtable to be flushed
	if err != nil {
		return err
	}
	note("the fourth node starts")
	stop := background(ctx, l)
	err = b.grow(ctx, c, 4)
	during := stop()
	if err != nil {
		return err
	}
	note("the fourth node has joined")
	files := c.procs[3].cmd.Dir
	c.stop(os.Kill) // the copy has the machine to itself
	size, took, err := copyFiles(files, b.work)
	if err != nil {
		return err
	}
	b.report.single("seconds under load, to copying the files", goal{Most: 2}, during.Elapsed.Seconds(), took.Seconds())
	b.report.single("p99 ms during the join, to before", goal{Most: 2}, p99(sampleOf(during)), p99(before))
	b.report.remark("a fourth node joins three that hold %d MB each in values of %d bytes; half gets and half puts at %s ops/s, "+
		"%d %% of the throughput, of which %s were served; its %d MB of files are copied from the page cache with fsync and without load",
		b.joinMB, c.size, figure(l.Rate), b.joinLoad, figure(rate(sampleOf(during))), size/1e6)
	if during.Errors > 0 {
		return fmt.Errorf("%d requests failed during the join, for example: %w", during.Errors, during.Last)
	}
	return nil
}

// joinCluster is three nodes that hold the records.
func (b *bench) joinCluster(ctx context.Context) (*cluster, error) {
	const reserve = 13e9 // commit logs, and the default of --disk-low
	records := max(1, b.joinMB*1e6/b.joinValue)
	if err := b.needDisk(reserve + 5*records*(b.joinValue+64)); err != nil {
		return nil, err
	}
	return b.bulkLoaded(ctx, 3, records, b.joinValue)
}

// copyFiles copies the partitions' files below from and syncs each. Each is read into the page cache
// first, which is not timed.
func copyFiles(from, to string) (size int64, took time.Duration, err error) {
	buf := make([]byte, 1<<20)
	pipe := func(w io.Writer, f *os.File) (int64, error) { // hides ReadFrom, which may share blocks instead
		return io.CopyBuffer(struct{ io.Writer }{w}, io.NewSectionReader(f, 0, math.MaxInt64), buf)
	}
	syscall.Sync() // what the nodes have left to write or discard
	err = eachFile(from, func(f *os.File) error {
		if ok, err := filepath.Match("p*.bolt", filepath.Base(f.Name())); !ok {
			return err
		}
		if _, err := pipe(io.Discard, f); err != nil {
			return err
		}
		began := time.Now()
		out, err := os.CreateTemp(to, "copy")
		if err != nil {
			return err
		}
		n, err := pipe(out, f)
		err = errors.Join(err, out.Sync(), out.Close())
		size, took = size+n, took+time.Since(began)
		return err
	})
	if err == nil && size == 0 {
		err = fmt.Errorf("no partition files in %s", from)
	}
	return size, took, err
}

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/ringcore/ringcore/client/load"
)

// manyRecords is the node that the rows memory, growth and disk share.
func (b *bench) manyRecords(ctx context.Context) (*cluster, error) {
	if err := b.needDisk(3e9 + 5*valueSize*b.records); err != nil {
		return nil, err
	}
	c, err := b.bulkLoaded(ctx, 1, b.records, valueSize)
	if err != nil {
		return nil, err
	}
	return c, c.awaitIdle(ctx)
}

func (b *bench) memory(ctx context.Context) error {
	theirs, err := b.redis(ctx, 0, b.records)
	if err != nil {
		return err
	}
	ours, err := b.manyRecords(ctx)
	if err != nil {
		return err
	}
	s, err := ours.side(load.Load{Op: "mix", Reads: 50, Callers: 256}).run(ctx, 10*b.duration)
	if err != nil {
		return err
	}
	for _, f := range []struct {
		field, what string
		goal        goal
	}{{"VmRSS", "resident", goal{Most: 0.5}}, {"RssAnon", "anonymous", goal{}}, {"VmHWM", "peak resident", goal{}}} {
		our, err := ours.procs[0].megabytes(f.field)
		if err != nil {
			return err
		}
		their, err := theirs.procs[0].megabytes(f.field)
		if err != nil {
			return err
		}
		b.report.single(f.what+" MB, to Redis", f.goal, our, their)
	}
	b.report.remark("one node with %s records of %d bytes, after %s uniform gets and puts", figure(float64(b.records)), valueSize, figure(s.ops))
	if cached, err := pageCache(ours.dir); err == nil {
		b.report.remark("the kernel also cached %d MB of the node's files, which are resident only where mapped", cached/1e6)
	}
	return nil
}

func (b *bench) growth(ctx context.Context) error {
	many, err := b.manyRecords(ctx)
	if err != nil {
		return err
	}
	few, err := b.ringcore(ctx, 1, b.keys, valueSize)
	if err != nil {
		return err
	}
	what := fmt.Sprintf(", CPU µs with %s records, to %s", figure(float64(b.records)), figure(float64(b.keys)))
	l := load.Load{Op: "get", Callers: 64}
	cache := func(f *os.File) error { _, err := io.Copy(io.Discard, f); return err } // the row disk measures misses
	// The warm-up fills the cache of records.
	if err := errors.Join(eachFile(many.dir, cache), warmUp(ctx, 15*b.duration, many.side(l), few.side(l))); err != nil {
		return err
	}
	s, err := b.trials(ctx, b.duration, many.side(l), few.side(l))
	if err != nil {
		return err
	}
	b.report.compare("get"+what, goal{Most: 1.2}, cpu, s[0], s[1])

	l.Op = "put"
	trial := 5 * b.duration
	total, err := b.totals(ctx, trial, many.side(l), few.side(l))
	if err != nil {
		return err
	}
	b.report.single("put"+what, goal{Most: 1.15}, cpu(total[0]), cpu(total[1]))
	b.report.remark("one node each, 64 callers; a put's CPU is the total over %d trials of %s and the time between them, "+
		"so that flushes count", b.rounds, trial)
	return nil
}

// totals sums each side's operations, and its CPU during the trials of all sides. A median of trials would
// leave out deferred work, which is rare and may fall into another side's trial.
func (b *bench) totals(ctx context.Context, d time.Duration, sides ...side) (samples, error) {
	if err := warmUp(ctx, d, sides...); err != nil {
		return nil, err
	}
	total := make(samples, len(sides))
	for i, s := range sides {
		before, err := usage(s.servers.procs)
		if err != nil {
			return nil, err
		}
		total[i].cpu = -before.servers
	}
	all, err := b.trials(ctx, d, sides...)
	if err != nil {
		return nil, err
	}
	for i, s := range sides {
		after, err := usage(s.servers.procs)
		if err != nil {
			return nil, err
		}
		total[i].cpu += after.servers
		for _, trial := range all[i] {
			total[i].ops += trial.ops
		}
	}
	return total, nil
}

// disk limits a node and a bbolt process each to a quarter of the size of bbolt's file.
func (b *bench) disk(ctx context.Context) error {
	if _, err := b.memoryGroup(1 << 30); err != nil { // skip before loading anything
		return err
	}
	ours, err := b.manyRecords(ctx)
	if err != nil {
		return err
	}
	theirs, err := b.bolt(ctx)
	if err != nil {
		return err
	}
	if err := b.restartLimited(ctx, ours, theirs.limit); err != nil {
		return err
	}
	b.report.remark("one node and one bbolt file with the same %s records; each process is limited to %d MB including page cache, "+
		"a quarter of that file; 64 callers, who reach Ringcore over TCP", figure(float64(b.records)), theirs.limit/1e6)
	for _, c := range []struct {
		name        string
		zipf, least float64
		warmUp      time.Duration // a cache of records fills slowly
	}{{"uniform", 0, 0.9, 6 * b.duration}, {"zipf 0.99", 0.99, 2, 30 * b.duration}} {
		l := load.Load{Op: "get", Callers: 64, Zipf: c.zipf}
		if err := warmUp(ctx, c.warmUp, ours.side(l), theirs.embedded(l)); err != nil {
			return err
		}
		s, err := b.trials(ctx, b.duration, ours.side(l), theirs.embedded(l), theirs.side(l))
		if err != nil {
			return err
		}
		b.report.compare(c.name+" gets/s, to bbolt called in its own process", goal{Least: c.least}, rate, s[0], s[1])
		b.report.compare(c.name+" gets/s, to bbolt behind TCP", goal{}, rate, s[0], s[2])
	}
	return nil
}

// restartLimited restarts a single node with a memory limit. Its files leave the page cache first,
// since cached pages stay charged to the cgroup that read them.
func (b *bench) restartLimited(ctx context.Context, c *cluster, limit int64) error {
	prefix, err := b.memoryGroup(limit)
	if err != nil {
		return err
	}
	b.cleanup(func() { c.stop(os.Kill) }) // before the cgroup is removed
	return b.restart(ctx, c, prefix, func([]*proc) error { return evict(c.dir) })
}

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/ringcore/ringcore/client/load"
)

// resize doubles the partitions of three large nodes under load.
func (b *bench) resize(ctx context.Context) error {
	const perSecond, longest = 3000, 2 * time.Second
	if err := b.needDisk(13e9 + 12*valueSize*b.records); err != nil {
		return err
	}
	c, err := b.bulkLoaded(ctx, 3, b.records, valueSize)
	if err != nil {
		return err
	}
	l := load.Load{Target: c.target, Op: "mix", Reads: 50, Callers: 64, Keys: c.records, Sizes: load.Size(c.size), Rate: perSecond}
	before, err := runLoad(ctx, l, 5*b.duration)
	if err != nil {
		return err
	}
	stop := background(ctx, l)
	_, err = c.program(0, "", b.binary, "--endpoint", c.procs[0].Field("http"), "cluster", "set", "partitions", strconv.Itoa(2*partitions), "--commit").run(ctx, 0)
	if err == nil {
		err = until(ctx, "the ring is resized", func(ctx context.Context) bool {
			return !slices.ContainsFunc(c.procs, func(p *proc) bool { return !resized(ctx, p.Field("http"), 2*partitions) })
		})
	}
	time.Sleep(3 * b.duration) // the new partitions elect leaders, and the old files are deleted
	during := stop()
	if err := errors.Join(err, during.Last); err != nil {
		return fmt.Errorf("%d requests failed during the resize: %w", during.Errors, err)
	}
	b.report.single("seconds of the slowest request, to the bound", goal{Most: 1}, during.Latency.Max().Seconds(), longest.Seconds())
	b.report.single("p99 ms meanwhile, to before", goal{}, p99(sampleOf(during)), p99(before))
	b.report.remark("three nodes with %s records go from %d to %d partitions in %.0f s, without an error; half gets and half puts at %d ops/s",
		figure(float64(b.records)), partitions, 2*partitions, (during.Elapsed - 3*b.duration).Seconds(), perSecond)
	return nil
}

func resized(ctx context.Context, addr string, want int) bool {
	var ring struct{ Partitions int }
	return ask(ctx, addr, "/v1/ring", &ring) == nil && ring.Partitions == want && settled(ctx, addr, 3)
}

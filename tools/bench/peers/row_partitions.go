package main

import (
	"context"

	"github.com/ringcore/ringcore/client/load"
)

// partitions measures what a large ring costs each request.
func (b *bench) partitions(ctx context.Context) error {
	few, err := b.ringcore(ctx, 3, b.keys, valueSize)
	if err != nil {
		return err
	}
	many, err := b.cluster("ringcore-1024", b.keys, valueSize, func(c *cluster) error {
		c.partitions = 1024
		if err := b.startRingcore(ctx, c, 3); err != nil {
			return err
		}
		return c.awaitIdle(ctx)
	})
	if err != nil {
		return err
	}
	b.report.remark("three nodes, 256 callers")
	for _, c := range []struct {
		op   string
		goal goal
	}{{"put", goal{Least: 0.85}}, {"get", goal{}}} {
		l := load.Load{Op: c.op, Callers: 256}
		s, err := b.compete(ctx, b.duration, many.side(l), few.side(l))
		if err != nil {
			return err
		}
		b.report.compare(c.op+"s/s at 1,024 partitions, to 64", c.goal, rate, s[0], s[1])
	}
	return nil
}

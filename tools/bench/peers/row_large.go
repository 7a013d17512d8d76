package main

import (
	"context"
	"errors"
	"time"

	"github.com/ringcore/ringcore/client/load"
)

// large measures small gets alone, and beside one caller of the same client that gets or puts large values.
func (b *bench) large(ctx context.Context) error {
	const size, values, perSecond = 1 << 20, 100, 2000
	c, err := b.ringcore(ctx, 1, b.keys, valueSize)
	if err != nil {
		return err
	}
	stream := load.Load{Target: bucketTarget(c.client, "large"), Callers: 1, Keys: values, Sizes: load.Size(size)}
	for i := range values {
		if err := stream.Target.Put(ctx, 0, load.Key(i), make([]byte, size)); err != nil {
			return err
		}
	}
	small := c.side(load.Load{Op: "get", Callers: 64, Rate: perSecond})
	streamed := map[string]samples{}
	beside := func(op string) side {
		return side{c, func(ctx context.Context, d time.Duration) (sample, error) {
			stream.Op = op
			stop := background(ctx, stream)
			s, err := small.run(ctx, d)
			r := stop()
			streamed[op] = append(streamed[op], sampleOf(r))
			return s, errors.Join(err, r.Last, c.awaitIdle(ctx)) // its flushes must not slow the next trial
		}}
	}
	s, err := b.compete(ctx, b.duration, small, beside("get"), beside("put"))
	if err != nil {
		return err
	}
	b.report.compare("p99 ms of small gets beside 1 MiB gets, to alone", goal{Most: 2}, p99, s[1], s[0])
	b.report.compare("p99 ms of small gets beside 1 MiB puts, to alone", goal{Most: 4}, p99, s[2], s[0])
	if tail := median(s[0].each(p99)) / median(s[0].each(p50)); tail > 8 {
		b.report.remark("the p99 alone is %.0f times the median, so noise flatters these ratios; repeat this row when it is quiet", tail)
	}
	b.report.remark("one node, one client, %d small gets/s; one caller got %.0f MiB/s or put %.0f MiB/s",
		perSecond, median(streamed["get"].each(rate)), median(streamed["put"].each(rate)))
	return nil
}

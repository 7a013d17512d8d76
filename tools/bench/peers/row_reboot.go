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

// reboot kills one of three large nodes under load, and starts it again with an empty page cache when its
// leaders have dropped the entries that it lacks.
func (b *bench) reboot(ctx context.Context) error {
	const perSecond, away = 3000, 40 * time.Second
	if err := b.needDisk(13e9 + 6*valueSize*b.records); err != nil {
		return err
	}
	c, err := b.bulkLoaded(ctx, 3, b.records, valueSize)
	if err != nil {
		return err
	}
	l := load.Load{Target: c.target, Op: "mix", Reads: 50, Callers: 64, Keys: c.records, Sizes: load.Size(c.size), Rate: perSecond}
	stop := background(ctx, l)
	time.Sleep(b.duration)
	third := c.procs[2]
	third.Kill()
	stop()
	reading, err := readCold(third.Cmd.Dir)
	if err != nil {
		return err
	}
	before, err := runLoad(ctx, l, away)
	if err != nil {
		return err
	}
	c.procs, stop = c.procs[:2], background(ctx, l)
	if err = c.start(third.Cmd.Args...); err == nil {
		err = c.procs[2].AwaitReady(ctx)
	}
	if err == nil {
		err = until(ctx, "the node has caught up", func(ctx context.Context) bool {
			return ask(ctx, c.procs[2].Field("http"), "/readyz", new(any)) == nil
		})
	}
	during := stop()
	if err := errors.Join(err, during.Last); err != nil {
		return fmt.Errorf("during the restart: %w", err)
	}
	b.report.single("seconds until it has caught up, to reading its files", goal{}, during.Elapsed.Seconds(), reading.Seconds())
	b.report.single("p99 ms meanwhile, to before", goal{}, p99(sampleOf(during)), p99(before))
	b.report.remark("one of three nodes with %s records is away for %s; half gets and half puts at %d ops/s", figure(float64(b.records)), away, perSecond)
	return nil
}

// readCold times a read of the files below dir from the disk. It leaves them out of the page cache.
func readCold(dir string) (time.Duration, error) {
	if err := evict(dir); err != nil {
		return 0, err
	}
	began := time.Now()
	err := eachFile(dir, func(f *os.File) error { _, err := io.Copy(io.Discard, f); return err })
	return time.Since(began), errors.Join(err, evict(dir))
}

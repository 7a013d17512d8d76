package main

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// settle times three empty nodes from the start of the first until no partition moves.
func (b *bench) settle(ctx context.Context) error {
	var many, few samples
	for range b.rounds {
		for _, side := range []struct {
			partitions int
			trials     *samples
		}{{1024, &many}, {64, &few}} {
			s, err := b.settleOnce(ctx, side.partitions)
			if err != nil {
				return err
			}
			*side.trials = append(*side.trials, s)
		}
	}
	b.report.compare("seconds until three empty nodes settle at 1,024 partitions, to 64", goal{Most: 3}, func(s sample) float64 { return s.elapsed.Seconds() }, many, few)
	b.report.compare("their CPU seconds", goal{}, func(s sample) float64 { return s.cpu.Seconds() }, many, few)
	return nil
}

func (b *bench) settleOnce(ctx context.Context, partitions int) (s sample, err error) {
	c := &cluster{dir: filepath.Join(b.work, "settle")}
	defer func() { _ = os.RemoveAll(c.dir) }()
	defer c.stop(os.Kill)
	began := time.Now()
	if err := b.startNode(ctx, c, "n1", "--partitions", strconv.Itoa(partitions)); err != nil {
		return s, err
	}
	if err := b.grow(ctx, c, 3); err != nil {
		return s, err
	}
	s.elapsed = time.Since(began)
	used, err := usage(c.procs)
	s.cpu = used.servers
	return s, err
}

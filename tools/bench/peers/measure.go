package main

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/ringcore/ringcore/client/load"
)

// side is one side of a comparison: servers and a load on them.
type side struct {
	servers *cluster
	run     func(context.Context, time.Duration) (sample, error)
}

// sample is the result of one trial.
type sample struct {
	ops               float64
	elapsed, p50, p99 time.Duration
	cpu               time.Duration // of the servers
	own               time.Duration // CPU of the load
	child             time.Duration // CPU of a load that is another program
	others            float64       // the share of the machine that neither load nor servers used
}

func rate(s sample) float64 { return s.ops / s.elapsed.Seconds() }
func cpu(s sample) float64  { return s.cpu.Seconds() * 1e6 / s.ops } // µs per operation
func p50(s sample) float64  { return s.p50.Seconds() * 1e3 }
func p99(s sample) float64  { return s.p99.Seconds() * 1e3 }

// samples are the trials of one side.
type samples []sample

func (all samples) each(of func(sample) float64) (v []float64) {
	for _, s := range all {
		v = append(v, of(s))
	}
	return v
}

// compete warms the sides up and measures them in trials of d.
func (b *bench) compete(ctx context.Context, d time.Duration, sides ...side) ([]samples, error) {
	if err := warmUp(ctx, d/4, sides...); err != nil {
		return nil, err
	}
	return b.trials(ctx, d, sides...)
}

func warmUp(ctx context.Context, d time.Duration, sides ...side) error {
	for _, s := range sides {
		if _, err := s.run(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

// trials runs each side once a round. Each round begins with another side.
func (b *bench) trials(ctx context.Context, d time.Duration, sides ...side) ([]samples, error) {
	all := make([]samples, len(sides))
	var others []float64
	for round := range b.rounds {
		for trial := range sides {
			i := (round + trial) % len(sides)
			s, err := sides[i].measure(ctx, d)
			if err != nil {
				return nil, err
			}
			s.ops = max(s.ops, 1) // a stalled trial is very slow, and no division by zero
			all[i], others = append(all[i], s), append(others, s.others)
		}
	}
	if median(others) > 0.2 {
		b.report.remark("other programs used over 20 %% of the machine; repeat this row when it is quiet")
	}
	return all, nil
}

func (s side) measure(ctx context.Context, d time.Duration) (sample, error) {
	before, err := usage(s.servers.procs)
	if err != nil {
		return sample{}, err
	}
	r, err := s.run(ctx, d)
	if err != nil {
		return r, fmt.Errorf("%s: %w", filepath.Base(s.servers.dir), err)
	}
	after, err := usage(s.servers.procs)
	r.cpu, r.own = after.servers-before.servers, after.own-before.own+r.child
	r.others = float64(after.busy-before.busy-r.own-r.cpu) / float64(after.all-before.all)
	return r, err
}

// runLoad fails if any operation does.
func runLoad(ctx context.Context, l load.Load, d time.Duration) (sample, error) {
	l.Duration = d
	r := l.Run(ctx)
	if r.Errors > 0 {
		return sample{}, fmt.Errorf("%d operations failed, for example: %w", r.Errors, r.Last)
	}
	return sampleOf(r), ctx.Err()
}

func sampleOf(r *load.Result) sample {
	return sample{ops: float64(r.Latency.Total()), elapsed: r.Elapsed, p50: r.Latency.Quantile(0.5), p99: r.Latency.Quantile(0.99)}
}

// background runs a load until stop is called.
func background(ctx context.Context, l load.Load) (stop func() *load.Result) {
	ctx, cancel := context.WithCancel(ctx)
	l.Duration = 24 * time.Hour
	result := make(chan *load.Result)
	go func() { result <- l.Run(ctx) }()
	return func() *load.Result {
		cancel()
		return <-result
	}
}

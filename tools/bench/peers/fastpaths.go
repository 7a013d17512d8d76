package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/internal/fastpath"
)

// allExperiments pairs each fast path with the loads that it was built for. A path is kept only if it gains 5 % on one of
// them. The first experiment turns nothing off, and so shows the noise.
const allExperiments = `
	none=get-64,put-64
	cork=get-64 inline-writes=get-1 linger=put-64,resp-get-50 frame-batches=get-256 shared-bodies=huge-get-2
	read-now=get-256 read-batches=resp-get-50 write-batches=resp-set-50 digests=large-quorum-get-16
	inline-reads=get-64 prompt-commands=put-64 proposal-batches=hot-put-64 spare-follower=put-256 leases=get-64
	page-index=cold-get-64 record-cache=cold-zipf-64 huge-pages=wide-get-256 direct-io=put-1 io-uring=put-1
	resp-batches=resp-get-50 resp-coalescing=resp-incr-50
	client-batches=get-many-4 long-line=beside-large-1
	hedges=silent-node-256
`

// fastPaths prints a line for each load of each experiment.
func (b *bench) fastPaths(ctx context.Context) error {
	if b.experiments == "all" {
		b.experiments = allExperiments
	}
	fmt.Printf("%s. Ratios of on to off: the median of %d pairs of trials of %s, and its 95 %% interval.\n\n", machine(), b.rounds, b.duration)
	fmt.Println("| fast path | load | ops/s | throughput | CPU per operation | p99 |\n|---|---|--:|--:|--:|--:|")
	for experiment := range strings.FieldsSeq(b.experiments) {
		err := b.runRow(ctx, row{name: experiment, measure: func(b *bench, ctx context.Context) error { return b.experiment(ctx, experiment) }})
		if errors.Is(err, errSkipped) {
			note("%s: %v", experiment, err)
		} else if err != nil {
			return fmt.Errorf("%s: %w", experiment, err)
		}
		b.release()
	}
	return nil
}

// experiment starts two clusters, one of them with some fast paths off, and has them alternate under each load.
func (b *bench) experiment(ctx context.Context, experiment string) error {
	paths, names, _ := strings.Cut(experiment, "=")
	off, err := fastpath.Parse(paths)
	if err != nil {
		return err
	}
	pair := []*cluster{{dir: filepath.Join(b.work, "on")}, {dir: filepath.Join(b.work, "off"), off: off, binary: b.reference}}
	for _, c := range pair {
		b.cleanup(func() { c.stop(os.Kill) })
	}
	for name := range strings.SplitSeq(names, ",") {
		w, err := parseWorkload(name)
		if err != nil {
			return err
		}
		var starts errgroup.Group
		for _, c := range pair {
			if c.procs == nil {
				c.records, c.size = seeds, valueSize
				starts.Go(func() error { return b.startRingcore(ctx, c, w.nodes) })
			}
		}
		if err := starts.Wait(); err != nil {
			return err
		}
		sides := make([]side, len(pair))
		for i, c := range pair {
			if sides[i], err = w.prepare(b, ctx, c, w.callers); err != nil {
				return err
			}
		}
		if err := warmUp(ctx, max(w.warmUp, b.duration), sides...); err != nil {
			return err
		}
		s, err := b.trials(ctx, b.duration, sides...)
		if err != nil {
			return err
		}
		allCPU := func(s sample) float64 { return (s.cpu + s.own).Seconds() / s.ops }
		fmt.Printf("| %s | %s | %s | %s | %s | %s |\n", paths, name, figure(median(s[0].each(rate))),
			estimate(rate, s[0], s[1]), estimate(allCPU, s[0], s[1]), estimate(p99, s[0], s[1]))
	}
	return nil
}

// estimate formats the median of the ratios of paired trials, and its 95 % confidence interval by the sign test.
func estimate(of func(sample) float64, on, off samples) string {
	ratios := on.each(of)
	for i := range ratios {
		ratios[i] /= of(off[i])
	}
	slices.Sort(ratios)
	n := float64(len(ratios))
	outside := max(int(n/2-0.98*math.Sqrt(n)), 0)
	return fmt.Sprintf("%.2f (%.2f-%.2f)", median(ratios), ratios[outside], ratios[len(ratios)-1-outside])
}

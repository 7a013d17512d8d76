//go:build linux

package main

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file is make bench NAME=paired. It runs three clusters at once: one of an older program, and two of this one. They
// take turns in each round, so that a machine which changes its speed affects all alike. The two equal clusters show how
// large a difference is only noise.

var against = flag.String("against", "", "this program as built in an older commit: compare with that, instead of with a put")

// pairedRow is a load with so many callers. Without a load, the cluster is at rest.
type pairedRow struct {
	name, load string
	callers    int
}

var pairedRows = []pairedRow{
	{"idle", "", 0},
	{"one-put", "put", 1},
	{"one-run", "run", 1},
	{"run", "run", 64},
	{"run+removal", "run+removal", 64},
}

// The clusters.
const (
	older = iota
	this
	twin
	clusters
)

// runPaired has no goals, and so misses none.
func runPaired() (_ bool, err error) {
	var meters [clusters]meter
	meters[older].Program = *against
	defer func() { err = errors.Join(err, meters[older].Stop(), meters[this].Stop(), meters[twin].Stop()) }()
	for i := range meters {
		m := &meters[i]
		m.First = i * nodeCount
		if err := m.setUp(); err != nil {
			return false, err
		}
		if err := m.calibrate(); err != nil {
			return false, err
		}
	}
	fmt.Printf("%-12s %-12s %10s %10s %7s %11s %11s\n", "row", "", "older", "this", "ratio", "quartiles", "twin/this")
	for _, r := range pairedRows {
		if *only != "" && !slices.Contains(strings.Split(*only, ","), r.name) {
			continue
		}
		samples, err := r.measure(&meters)
		if err != nil {
			return false, fmt.Errorf("%s: %w", r.name, err)
		}
		r.print(samples)
	}
	return false, nil
}

// measure returns the samples of each cluster, by round.
func (r pairedRow) measure(meters *[clusters]meter) (samples [clusters][]sample, _ error) {
	var take [clusters]func() (sample, error)
	for i := range meters {
		m := &meters[i]
		take[i] = m.rest
		if r.load == "" {
			continue
		}
		load := m.driver.Load(r.load, r.callers)
		if err := m.warmUp(load, r.callers); err != nil {
			return samples, err
		}
		take[i] = func() (sample, error) { return m.trial(load, r.callers, *length) }
	}
	for round := range max(*trials, 1) {
		for turn := range clusters {
			i := (round + turn) % clusters
			s, err := take[i]()
			if err != nil {
				return samples, err
			}
			samples[i] = append(samples[i], s)
		}
	}
	return samples, nil
}

// rest returns what a second without a load costs.
func (m *meter) rest() (sample, error) {
	used, took, err := m.during(func() error {
		time.Sleep(*length)
		return nil
	})
	return sample{micros: float64(used.CPU.Microseconds()) / took.Seconds()}, err
}

func (r pairedRow) print(samples [clusters][]sample) {
	figure := func(name string, of func(sample) float64) {
		var values [clusters][]float64
		var ratios, noise []float64
		for round := range samples[this] {
			for i := range clusters {
				values[i] = append(values[i], of(samples[i][round]))
			}
			ratios = append(ratios, values[this][round]/values[older][round])
			noise = append(noise, values[twin][round]/values[this][round])
		}
		slices.Sort(ratios)
		quartiles := fmt.Sprintf("%.2f-%.2f", ratios[len(ratios)/4], ratios[len(ratios)-1-len(ratios)/4])
		fmt.Printf("%-12s %-12s %10.0f %10.0f %7.2f %11s %11.2f\n",
			r.name, name, median(values[older]), median(values[this]), median(ratios), quartiles, median(noise))
	}
	switch r.callers {
	case 0:
		figure("CPU µs/s", func(s sample) float64 { return s.micros })
	case 1:
		figure("latency µs", func(s sample) float64 { return 1e6 / s.rate })
	default:
		figure("CPU µs", func(s sample) float64 { return s.micros })
		figure("allocations", func(s sample) float64 { return s.allocations })
	}
}

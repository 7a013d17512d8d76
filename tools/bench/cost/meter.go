//go:build linux

package main

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/units"
	"github.com/ringcore/ringcore/tools/bench/internal/local"
)

// settling lets the followers apply a trial's last writes.
const settling = 150 * time.Millisecond

// meter measures loads on a cluster.
type meter struct {
	cluster
	puts   units.Load
	atRest float64 // the cores that the nodes use without a load
	added  int     // what the stored total must be
}

// sample is what one unit has cost in a trial, and the units a second.
type sample struct{ micros, allocations, rate float64 }

// row has a value for each trial.
type row struct{ micros, puts, allocations, rates []float64 }

func (m *meter) calibrate() error {
	m.puts = m.driver.Load("put", 0)
	if err := m.warmUp(m.puts, 64); err != nil {
		return err
	}
	m.atRest = math.Inf(1)
	for range 3 {
		used, took, err := m.during(func() error {
			time.Sleep(400 * time.Millisecond)
			return nil
		})
		if err != nil {
			return err
		}
		m.atRest = min(m.atRest, used.CPU.Seconds()/took.Seconds())
	}
	return nil
}

func (m *meter) measure(g goal) (r row, _ error) {
	load := m.driver.Load(g.load, g.callers)
	if err := m.warmUp(load, g.callers); err != nil {
		return r, err
	}
	before, err := m.trial(m.puts, g.callers, *length/3)
	if err != nil {
		return r, err
	}
	for range max(*trials, 1) {
		unit, err := m.trial(load, g.callers, *length)
		if err != nil {
			return r, err
		}
		after, err := m.trial(m.puts, g.callers, *length/3)
		if err != nil {
			return r, err
		}
		put := min(before.micros, after.micros) // work that is left over must not flatter the row
		r.micros = append(r.micros, unit.micros)
		r.puts = append(r.puts, unit.micros/put)
		r.allocations = append(r.allocations, unit.allocations)
		r.rates = append(r.rates, unit.rate)
		before = after
	}
	return r, m.checkTotal()
}

func (m *meter) checkTotal() error {
	return local.Eventually("the stored total", func() error { return m.driver.CheckTotal(m.added) })
}

func (m *meter) warmUp(load units.Load, callers int) error {
	_, err := m.drive(load, callers, func(done int) bool { return done < load.Warm })
	return err
}

func (m *meter) trial(load units.Load, callers int, length time.Duration) (sample, error) {
	var n int
	used, took, err := m.during(func() (err error) {
		began := time.Now()
		n, err = m.drive(load, callers, func(done int) bool { return done == 0 || time.Since(began) < length })
		return err
	})
	seconds := used.CPU.Seconds() - m.atRest*took.Seconds()
	return sample{
		micros:      seconds * 1e6 / float64(n),
		allocations: float64(used.Allocations) / float64(n),
		rate:        float64(n) / (took - settling).Seconds(),
	}, err
}

// during returns what the nodes use while f runs, and how long that takes.
func (m *meter) during(f func() error) (usage, time.Duration, error) {
	before, err := m.used()
	if err != nil {
		return usage{}, 0, err
	}
	began := time.Now()
	if err := f(); err != nil {
		return usage{}, 0, err
	}
	after, err := m.used()
	return usage{CPU: after.CPU - before.CPU, Allocations: after.Allocations - before.Allocations}, time.Since(began), err
}

// drive has each caller do units while more says so, and returns their number when all their work is done.
func (m *meter) drive(load units.Load, callers int, more func(done int) bool) (int, error) {
	before, err := m.used()
	if err != nil {
		return 0, err
	}
	var done atomic.Int64
	var running sync.WaitGroup
	errs := make([]error, callers)
	for caller := range callers {
		running.Go(func() {
			for n := 0; more(n) && errs[caller] == nil; n++ {
				errs[caller] = load.Unit(caller)
				done.Add(1)
			}
		})
	}
	running.Wait()
	n := int(done.Load())
	if err := errors.Join(errs...); err != nil || n == 0 {
		return 0, err
	}
	m.added += n * load.Adds
	err = local.Eventually("the end of a trial", func() error { return m.drained(load, before.Adds+int64(n*load.Adds)) })
	time.Sleep(settling)
	return n, err
}

// drained returns nil once the nodes have made so many additions, and the load's other work is done.
func (m *meter) drained(load units.Load, adds int64) error {
	now, err := m.used()
	switch {
	case err != nil:
		return err
	case now.Adds < adds:
		return fmt.Errorf("%d deferred calls have not run", adds-now.Adds)
	case load.Drained != nil:
		return load.Drained()
	}
	return nil
}

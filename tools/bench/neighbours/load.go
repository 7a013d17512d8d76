package main

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/client"
)

// outcome is the result of one call. Its times count from the start of the load.
type outcome struct {
	due, ended time.Duration
	err        error
}

func (o outcome) succeeded() bool { return o.err == nil }
func (o outcome) inDoubt() bool   { return errors.Is(o.err, client.ErrMaybe) }

type outcomes []outcome

// offer begins calls at a fixed rate, and returns when all have ended.
func offer(perSecond float64, d time.Duration, call func(i int) error) outcomes {
	all := make(outcomes, max(1, int(perSecond*d.Seconds())))
	var calls sync.WaitGroup
	began := time.Now()
	for i := range all {
		due := d * time.Duration(i) / time.Duration(len(all))
		time.Sleep(due - time.Since(began))
		calls.Go(func() {
			err := call(i)
			all[i] = outcome{due, time.Since(began), err}
		})
	}
	calls.Wait()
	return all
}

func (all outcomes) count(matches func(outcome) bool) (n int) {
	for _, o := range all {
		if matches(o) {
			n++
		}
	}
	return n
}

func (all outcomes) percent(matches func(outcome) bool) float64 {
	return 100 * float64(all.count(matches)) / float64(len(all))
}

// p99 is in milliseconds, from when a call was due. Failed calls count too.
func (all outcomes) p99() float64 {
	var latencies []time.Duration
	for _, o := range all {
		latencies = append(latencies, o.ended-o.due)
	}
	slices.Sort(latencies)
	return 1000 * latencies[len(latencies)*99/100].Seconds()
}

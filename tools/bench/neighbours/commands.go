package main

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/tools/bench/internal/local"
	"github.com/ringcore/ringcore/typed"
)

const (
	commandTime   = 50 * time.Millisecond
	capacity      = float64(time.Second / commandTime) // commands a second of one partition
	neighbourRate = 2
)

// hotKeys overloads a partition, while one more of its keys is called now and then.
type hotKeys struct {
	keys     int
	load     float64 // of them all, in multiples of the capacity
	computes bool
	overHTTP bool
}

func (h hotKeys) call(c *local.Cluster, key string) error {
	e := effort{Takes: commandTime, Computes: h.computes}
	if h.overHTTP {
		return post(c, add.Name, key, e)
	}
	_, err := add.Do(ctx, typed.Client(c.Client), key, e)
	return err
}

func (h hotKeys) measure(c *local.Cluster) ([]local.Figure, error) {
	keys, err := keysOfOnePartition(c, h.keys+1)
	if err != nil {
		return nil, err
	}
	var hot, neighbour outcomes
	var loads sync.WaitGroup
	loads.Go(func() { hot = offer(h.load*capacity, *length, func(i int) error { return h.call(c, keys[i%h.keys]) }) })
	loads.Go(func() { neighbour = offer(neighbourRate, *length, func(int) error { return h.call(c, keys[h.keys]) }) })
	loads.Wait()

	all := slices.Concat(hot, neighbour)
	useful := all.count(func(o outcome) bool { return o.succeeded() && o.ended <= *length })
	return []local.Figure{
		local.AtLeast("useful work, %", 100*float64(useful)/(capacity*length.Seconds()), 90),
		local.AtMost("calls that end in maybe, %", hot.percent(outcome.inDoubt), 1),
		local.AtLeast("the neighbour's successes, %", neighbour.percent(outcome.succeeded), 100),
		local.AtMost("the neighbour's p99, in handler times", neighbour.p99()/float64(commandTime.Milliseconds()), float64(5*h.keys)),
	}, checkStored(c, keys, all)
}

// checkStored fails if an acknowledged command is missing, or a refused one has taken effect.
func checkStored(c *local.Cluster, keys []string, all outcomes) error {
	least := all.count(outcome.succeeded)
	most := least + all.count(outcome.inDoubt)
	stored := 0
	for _, key := range keys {
		err := local.Eventually("the count of "+key, func() error {
			n, err := count.Do(ctx, typed.Client(c.Client), key, effort{})
			stored += n
			return err
		})
		if err != nil {
			return err
		}
	}
	if stored < least || stored > most {
		return fmt.Errorf("%d commands have taken effect, want %d to %d", stored, least, most)
	}
	return nil
}

// measureRetries slows a well-used key down for a while. Its callers try three times, which may keep the overload going.
func measureRetries(c *local.Cluster) ([]local.Figure, error) {
	const slowFrom, slowUntil, end = 3 * time.Second, 13 * time.Second, 55 * time.Second
	keys, err := keysOfOnePartition(c, 1)
	if err != nil {
		return nil, err
	}
	e := effort{Takes: commandTime, SlowFrom: time.Now().Add(slowFrom), SlowUntil: time.Now().Add(slowUntil)}
	all := offer(0.85*capacity, end, func(int) (err error) {
		for range 3 {
			if _, err = add.Do(ctx, typed.Client(c.Client), keys[0], e); err == nil {
				break
			}
		}
		return err
	})
	lastError := slowUntil
	for _, o := range all {
		if !o.succeeded() {
			lastError = max(lastError, o.ended)
		}
	}
	return []local.Figure{local.AtMost("errors after the slow time, s", (lastError - slowUntil).Seconds(), 30)}, nil
}

//go:build linux && (amd64 || arm64)

package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/tools/bench/sustained/internal/services"
	"github.com/ringcore/ringcore/typed"
)

// warmUp lets the memtables fill, so that they absorb nothing of a measurement.
func warmUp() time.Duration { return 4 * time.Minute / time.Duration(*scale) }

// sustain throttles the volumes, and measures the rate of calls and the traffic for each.
func (t *trial) sustain(ctx context.Context, on servers, warm, length time.Duration, call func(context.Context) error) (rate float64, each traffic, _ error) {
	if err := on.throttle(); err != nil {
		return 0, each, err
	}
	l := closedLoop(ctx, *callers, call)
	defer l.stop()
	if err := l.watch(ctx, on, warm); err != nil {
		return 0, each, err
	}
	l.take()
	before := on.traffic()
	if err := l.watch(ctx, on, length); err != nil {
		return 0, each, err
	}
	calls, used := l.take(), on.traffic().minus(before)
	if calls.successes() == 0 {
		return 0, each, fmt.Errorf("no call has succeeded: %v", calls)
	}
	each = used.per(calls.successes())
	t.printf("sustains %v", calls)
	t.printf("each %v; the volume does %.0f IOPS and %.0f MB/s", each, used.operations()/calls.seconds(), used.bytes()/1e6/calls.seconds())
	return calls.rate(), each, nil
}

func (t *trial) agedStore(ctx context.Context) (store, error) {
	if t.build.isPeer() {
		s, _, err := t.newPeer(ctx)
		if err != nil {
			return store{}, err
		}
		return s, t.prepare(ctx, s, *age)
	}
	c, err := t.filledCluster(ctx, *nodeCount, *age)
	if err != nil {
		return store{}, err
	}
	return c.kv(), nil
}

// mostOperations is the goal for a random put, by the gigabytes of a node.
var mostOperations = map[int]float64{4: 1.2, 25: 2}

func (t *trial) randomPuts(ctx context.Context) error {
	s, err := t.agedStore(ctx)
	if err != nil {
		return err
	}
	rate, each, err := t.sustain(ctx, s.servers, warmUp(), *length, s.writeAny)
	if err != nil {
		return err
	}
	most := mostOperations[t.row.gigabytes]
	t.goal(each.operations() <= most, "at most %g operations for a put", most)
	if t.build == t.report.reference {
		t.report.referenceRate = rate
	} else if t.report.reference.name == "9e350f8" {
		t.goal(rate >= 2*t.report.referenceRate, "twice the rate of 9e350f8")
	}
	return nil
}

// ascendingPuts writes the keys again in their order. New keys would fill the volume within a measurement.
func (t *trial) ascendingPuts(ctx context.Context) error {
	s, err := t.agedStore(ctx)
	if err != nil {
		return err
	}
	var last atomic.Int64
	_, _, err = t.sustain(ctx, s.servers, warmUp(), *length, func(ctx context.Context) error {
		return s.write(ctx, key(int(last.Add(1))%s.records))
	})
	return err
}

func text() string { return base64.StdEncoding.EncodeToString(value())[:*valueSize] }

// agedNotes is agedStore for a typed service.
func (t *trial) agedNotes(ctx context.Context) (store, typed.Caller, error) {
	c, err := t.newCluster(ctx, *nodeCount)
	if err != nil {
		return store{}, nil, err
	}
	on := typed.Client(c.client)
	s := store{c.nodes, t.records(), 1, func(ctx context.Context, keys ...string) error {
		_, err := services.Edit.Do(ctx, on, keys[0], text())
		return err
	}}
	return s, on, t.prepare(ctx, s, *age)
}

func (t *trial) updates(ctx context.Context) error {
	s, _, err := t.agedNotes(ctx)
	if err != nil {
		return err
	}
	_, _, err = t.sustain(ctx, s.servers, warmUp(), *length, s.writeAny)
	return err
}

// coldQueries reads random keys, of which the page cache holds few.
func (t *trial) coldQueries(ctx context.Context) error {
	s, on, err := t.agedNotes(ctx)
	if err != nil {
		return err
	}
	_, _, err = t.sustain(ctx, s.servers, warmUp(), *length, func(ctx context.Context) error {
		name := s.anyKey()
		version, err := services.Version.Do(ctx, on, name, struct{}{})
		if err == nil && version == 0 {
			return fmt.Errorf("the note %s is missing", name)
		}
		return err
	})
	return err
}

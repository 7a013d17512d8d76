//go:build linux && (amd64 || arm64)

package main

import (
	"bytes"
	"context"
	"os/exec"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/client"
)

const (
	overloadFactor = 3
	getsPerSecond  = 50
	downtime       = 10 * time.Second
)

// overloaded is a cluster of three nodes that is offered more puts than it sustains.
type overloaded struct {
	*cluster
	sustained  float64
	elections  float64 // before the overload
	puts, gets *load
}

func (t *trial) newOverload(ctx context.Context) (*overloaded, error) {
	c, err := t.filledCluster(ctx, 3, *age)
	if err != nil {
		return nil, err
	}
	reader, err := c.connect(ctx)
	if err != nil {
		return nil, err
	}
	o, s := &overloaded{cluster: c}, c.kv()
	o.gets = openLoop(ctx, getsPerSecond, func(ctx context.Context) error {
		_, err := reader.Get(ctx, bucket, []byte(s.anyKey()), client.ReadOptions{})
		return err
	})
	t.stopOnCleanUp(o.gets)
	if o.sustained, _, err = t.sustain(ctx, c.nodes, warmUp(), min(*length, 5*warmUp()), s.writeAny); err != nil {
		return nil, err
	}
	if o.elections, err = c.metric(ctx, "exact_elections_total"); err != nil {
		return nil, err
	}
	o.gets.take()
	o.puts = openLoop(ctx, overloadFactor*o.sustained, s.writeAny)
	t.stopOnCleanUp(o.puts)
	return o, nil
}

func (t *trial) stopOnCleanUp(l *load) {
	t.onCleanUp(func() error {
		l.stop()
		return nil
	})
}

func (t *trial) overload(ctx context.Context) error {
	o, err := t.newOverload(ctx)
	if err != nil {
		return err
	}
	if err := o.puts.watch(ctx, o.nodes, *length); err != nil {
		return err
	}
	puts, gets := o.puts.take(), o.gets.take()
	t.printf("puts, of %.0f/s offered: %v", overloadFactor*o.sustained, puts)
	t.printf("gets: %v", gets)
	said, _ := exec.CommandContext(ctx, t.build.binary, "check", "--endpoint", endpoint(0)).CombinedOutput() // it fails if it warns
	t.printf("check says: %.300s", bytes.TrimSpace(said))
	o.puts.stop()
	elections, err := o.metric(ctx, "exact_elections_total")
	if err != nil {
		return err
	}
	t.printf("%.0f elections; %.2f of the sustained rate", elections-o.elections, puts.rate()/o.sustained)
	t.goal(puts.maybe+puts.other == 0, "puts fail only with overload")
	t.goal(gets.failures() == 0, "no get fails")
	t.goal(elections == o.elections, "no election")
	t.goal(puts.gap <= time.Second, "at most 1 s without a write")
	t.goal(puts.rate() >= 0.9*o.sustained, "0.9 of the sustained rate")
	return nil
}

// faults is a row of its own because a kill rightly causes elections and maybe.
func (t *trial) faults(ctx context.Context) error {
	o, err := t.newOverload(ctx)
	if err != nil {
		return err
	}
	if err := o.puts.watch(ctx, o.nodes, warmUp()); err != nil {
		return err
	}
	o.during(ctx, "backup", o.backUp)
	o.during(ctx, "kill and return", o.killOne)
	o.during(ctx, "join", o.join)
	return nil
}

func (o *overloaded) during(ctx context.Context, name string, work func(context.Context) error) {
	if ctx.Err() != nil {
		return
	}
	o.puts.take()
	o.gets.take()
	err := work(ctx)
	puts, gets := o.puts.take(), o.gets.take()
	if err != nil {
		o.trial.printf("%s fails: %v", name, err)
	}
	o.trial.printf("%s: %.0f s, %d failed gets; puts %v", name, puts.seconds(), gets.failures(), puts)
	o.trial.goal(err == nil, "%s succeeds", name)
}

func (c *cluster) killOne(ctx context.Context) error {
	const victim = 2
	c.nodes[victim].stop(syscall.SIGKILL)
	if err := sleep(ctx, downtime); err != nil {
		return err
	}
	if err := c.start(ctx, victim, c.trial.build); err != nil {
		return err
	}
	return c.awaitSettled(ctx)
}

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ringcore/ringcore/client/load"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// slow lets one of five nodes run for a quarter of the time, under an open load.
func (b *bench) slow(ctx context.Context) error {
	const perSecond, notice = 2000, 20 * time.Second
	c, err := b.ringcore(ctx, 5, b.keys, valueSize)
	if err != nil {
		return err
	}
	mix := c.side(load.Load{Op: "mix", Reads: 50, Callers: 64, Rate: perSecond})
	if err := warmUp(ctx, 8*b.duration, mix); err != nil { // the preload's aftermath would flatter the ratio
		return err
	}
	without, err := b.trials(ctx, b.duration, mix)
	if err != nil {
		return err
	}
	defer c.procs[0].stutter(ctx, 300*time.Millisecond, 100*time.Millisecond)()
	first, err := mix.run(ctx, notice)
	if err != nil {
		return err
	}
	with, err := b.trials(ctx, b.duration, mix)
	if err != nil {
		return err
	}
	var status struct{ Reasons []string }
	if err := ask(ctx, c.procs[1].Field("http"), "/v1/cluster/status", &status); err != nil {
		return err
	}
	b.report.compare("p99 ms with one slow node of five after 20 s, to without", goal{Most: 3}, p99, with[0], without[0])
	b.report.single("p99 ms in those 20 s, to without", goal{}, p99(first), median(without[0].each(p99)))
	b.report.remark("half gets and half puts at %d ops/s; the status says: %s", perSecond, strings.Join(status.Reasons, "; "))
	if !strings.Contains(fmt.Sprint(status.Reasons), "n1 is slow") {
		return errors.New("the status does not name the slow node")
	}
	return nil
}

// stutter stops and continues the process alternately, until end is called.
func (p *proc) stutter(ctx context.Context, stopped, running time.Duration) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	var stutters sync.WaitGroup
	stutters.Go(func() {
		for system.Sleep(ctx, running) {
			_ = p.Signal(syscall.SIGSTOP) // if it has ended, the load says so
			system.Sleep(ctx, stopped)
			_ = p.Signal(syscall.SIGCONT)
		}
	})
	return func() {
		cancel()
		stutters.Wait()
	}
}

package observe

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
)

// topFlags are the flags of top.
type topFlags struct {
	every  time.Duration
	once   bool
	json   bool
	vnodes bool
}

func (a *app) topCommand() *cobra.Command {
	f := &topFlags{}
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show live requests, latencies, queues, CPU, memory, transfers and hints",
		Long: `Show the nodes' load, live. Requests, failures and latencies count client requests since the last
refresh; CPU and memory are per process.

Keys: q quits, < and > choose the sort column, r reverses the order, v switches to vnodes.

If stdout is not a terminal, it prints one table, as with --once. In JSON it prints one document per
line until interrupted.`,
		Example: "  ringcore top\n  ringcore top --once\n  ringcore top --json --interval 10s",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.every < 100*time.Millisecond {
				return base.Usagef("pass for example --interval 2s", "an interval of %s is too short", f.every)
			}
			if f.json {
				a.Output = "json"
			}
			return a.top(cmd.Context(), f)
		},
	}
	cmd.Flags().DurationVar(&f.every, "interval", time.Second, "refresh interval")
	cmd.Flags().BoolVar(&f.once, "once", false, "measure one interval, print and exit")
	cmd.Flags().BoolVar(&f.json, "json", false, "as -o json")
	cmd.Flags().BoolVar(&f.vnodes, "vnodes", false, "start in the vnode view, busiest first")
	return cmd
}

// top looks until ctx ends or, at a terminal, the user quits.
func (a *app) top(ctx context.Context, f *topFlags) error {
	api, err := a.API()
	if err != nil {
		return err
	}
	first, err := look(ctx, api, f.vnodes)
	if err != nil {
		return err // before the screen is touched, and with its hint
	}
	in, isFile := a.In.(*os.File)
	out, isTerminal := base.ScreenOf(a.Out)
	if a.JSON() || f.once || !isTerminal || !isFile || !base.IsTerminal(in) {
		return a.topPlain(ctx, api, f, first)
	}
	s, err := base.OpenScreen(in, out)
	if errors.Is(err, errors.ErrUnsupported) {
		return a.topPlain(ctx, api, f, first)
	}
	if err != nil {
		return fmt.Errorf("the terminal: %w", err)
	}
	defer s.Close()
	return a.topLive(ctx, api, f, s, first)
}

// look asks for all that top shows.
func look(ctx context.Context, api *base.APIClient, vnodes bool) (*topLook, error) {
	l := &topLook{at: time.Now()}
	if err := api.Get(ctx, "/v1/load", nil, &l.load); err != nil {
		return nil, err
	}
	if vnodes {
		var v admin.VnodesView
		if err := api.Get(ctx, "/v1/vnodes", nil, &v); err != nil {
			return nil, err
		}
		l.vnodes = v.Vnodes
	}
	return l, api.Get(ctx, "/v1/cluster/status", nil, &l.status)
}

// topPlain prints one interval, or in JSON one after another.
func (a *app) topPlain(ctx context.Context, api *base.APIClient, f *topFlags, before *topLook) error {
	tick := time.NewTicker(f.every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			if f.once {
				return ctx.Err()
			}
			return nil // interrupted, as a watch ends
		}
		now, err := look(ctx, api, f.vnodes)
		switch {
		case ctx.Err() != nil:
			continue
		case err != nil:
			return err
		}
		view := between(before, now)
		before = now
		switch {
		case a.JSON() && f.once:
			return a.PrintJSON(view)
		case a.JSON():
			if err := base.PrintJSONLine(a.Out, view); err != nil {
				return err
			}
		default:
			fmt.Fprintln(a.Out, strings.Join(view.plain(f.vnodes), "\n"))
			return nil
		}
	}
}

// topLive draws until a key or ctx ends it. The looks are taken by a goroutine, so that a node
// that does not answer does not keep a key waiting; it ends with topLive.
func (a *app) topLive(ctx context.Context, api *base.APIClient, f *topFlags, s *base.Screen, first *topLook) error {
	ctx, cancel := context.WithCancel(ctx)
	looks := make(chan seen)
	var looker sync.WaitGroup
	defer looker.Wait()
	defer cancel()
	ui := &topUI{vnodes: f.vnodes, every: f.every, sort: topSort{nodes: -1, vnodes: -1}, view: between(first, first)}
	wants := make(chan bool, 1) // the looker's newest order: with vnodes or without
	looker.Go(func() { lookEvery(ctx, api, f.every, f.vnodes, wants, looks) })
	before := first
	for {
		frame := ui.frame(s.Size())
		for i := range frame {
			frame[i] = a.Named(frame[i])
		}
		s.Draw(frame)
		select {
		case x := <-looks:
			ui.err = x.err
			if x.err == nil {
				ui.view = between(before, x.look)
				before = x.look
			}
		case k := <-s.Keys:
			if ui.key(k) {
				return nil
			}
			select { // the looker has taken the one before, or does not need it any more
			case <-wants:
			default:
			}
			wants <- ui.vnodes
		case <-s.Resized:
		case <-ctx.Done():
			return nil
		}
	}
}

// seen is one look, or why there was none.
type seen struct {
	look *topLook
	err  error
}

// lookEvery looks until ctx ends.
func lookEvery(ctx context.Context, api *base.APIClient, every time.Duration, vnodes bool, wants <-chan bool, out chan<- seen) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case vnodes = <-wants:
			continue
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		l, err := look(ctx, api, vnodes)
		select {
		case out <- seen{l, err}:
		case <-ctx.Done():
			return
		}
	}
}

package backupclient

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/rounds"
	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/vnodes/backup"
)

const (
	roundEvery = time.Second
	largeRound = 16 << 20 // bytes, after which the next round follows at once
	maxPasses  = 8
)

// follower collects what changes while a backup's partitions are read. Those and the changes up to a cut are whole.
type follower struct {
	c    *Client
	w    *backup.Writer
	req  rounds.Request
	lost map[rounds.Part]bool // partitions whose changes are not known since they were read
}

// readWhole reads the partitions all, between two cuts.
func (c *Client) readWhole(ctx context.Context, w *backup.Writer, m *backup.Manifest, all []rounds.Part) error {
	f := &follower{c: c, w: w, req: rounds.Request{Partitions: m.Partitions}, lost: make(map[rounds.Part]bool)}
	for _, s := range m.Services {
		f.req.Services = append(f.req.Services, s.Name)
	}
	f.req.After.Series = rand.Text()
	defer f.end(ctx)
	if _, err := f.round(ctx, true); err != nil { // a cut, so that no transaction of a bucket that was exact is left
		return err
	}
	for pass := 1; ; pass++ {
		clear(f.lost)
		if err := f.during(ctx, func(ctx context.Context) error { return c.readParts(ctx, w, m, all) }); err != nil {
			return err
		}
		if len(f.lost) == 0 {
			if _, err := f.round(ctx, true); err != nil || len(f.lost) == 0 {
				return err
			}
		}
		if pass == maxPasses {
			return errors.New("the nodes keep losing track of what is written: they restart, or more is written than this command can take")
		}
		all = slices.Collect(maps.Keys(f.lost))
		c.report(-int64(len(all)), 0, 0)
	}
}

// during takes rounds while read runs.
func (f *follower) during(ctx context.Context, read func(context.Context) error) error {
	group, running := errgroup.WithContext(ctx)
	reading, done := context.WithCancel(running)
	group.Go(func() error {
		defer done()
		return read(running)
	})
	group.Go(func() error {
		for pause := roundEvery; system.Sleep(reading, pause); {
			r, err := f.round(running, false)
			switch pause = roundEvery; {
			case errors.Is(err, &wire.Error{Code: wire.Conflict}): // after other errors, a later round has the changes
				return err
			case r.Bytes > largeRound:
				pause = time.Millisecond
			}
		}
		return nil
	})
	return group.Wait()
}

// round adds the next round to the backup.
func (f *follower) round(ctx context.Context, cut bool) (round rounds.Round, err error) {
	f.req.Cut = cut
	r, err := postJSON("/v1/rounds", f.req)
	if err != nil {
		return round, err
	}
	err = f.c.Retry(ctx, func() error {
		return f.c.Send(ctx, r, func(body io.Reader) (err error) {
			round, err = rounds.Read(body, nil, f.w.Change)
			return err
		})
	})
	if err != nil {
		return round, fmt.Errorf("follow the writes: %w", err)
	}
	f.req.After = round.Cursor
	for _, p := range round.Lost {
		f.lost[p] = true
		f.w.DropChanges(p.Service, p.Partition)
	}
	return round, nil
}

// end spares the nodes the minute after which they would drop the tails themselves.
func (f *follower) end(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	_ = f.c.EndRounds(ctx, f.req.After)
}

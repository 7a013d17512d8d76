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
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/backup"
)

const (
	roundEvery = time.Second
	largeRound = 16 << 20 // bytes, after which the next round follows at once
	maxPasses  = 8
)

// collector collects what changes while a backup's partitions are read. Those and the changes up to a cut are whole.
type collector struct {
	c    *Client
	w    *backup.Writer
	req  rounds.Request
	lost map[rounds.Part]bool // partitions whose changes are not known since they were read
}

// readWhole reads the partitions all, between two cuts.
func (c *Client) readWhole(ctx context.Context, w *backup.Writer, m *backup.Manifest, all []rounds.Part) error {
	x := &collector{c: c, w: w, req: rounds.Request{Partitions: m.Partitions}, lost: make(map[rounds.Part]bool)}
	for _, s := range m.Services {
		x.req.Services = append(x.req.Services, s.Name)
	}
	x.req.After.Series = rand.Text()
	defer x.end(ctx)
	if _, err := x.round(ctx, true); err != nil { // a cut, so that no transaction of a bucket that was exact is left
		return err
	}
	for pass := 1; ; pass++ {
		clear(x.lost)
		if err := x.during(ctx, func(ctx context.Context) error { return c.readParts(ctx, w, m, all) }); err != nil {
			return err
		}
		if len(x.lost) == 0 {
			if _, err := x.round(ctx, true); err != nil || len(x.lost) == 0 {
				return err
			}
		}
		if pass == maxPasses {
			return errors.New("the nodes keep losing track of what is written: they restart, or more is written than this command can take")
		}
		all = slices.Collect(maps.Keys(x.lost))
		c.Report(-int64(len(all)), 0, 0)
	}
}

// during takes rounds while read runs.
func (x *collector) during(ctx context.Context, read func(context.Context) error) error {
	group, running := errgroup.WithContext(ctx)
	reading, done := context.WithCancel(running)
	group.Go(func() error {
		defer done()
		return read(running)
	})
	group.Go(func() error {
		for pause := roundEvery; system.Sleep(reading, pause); {
			r, err := x.round(running, false)
			pause = roundEvery
			switch {
			case HasCode(err, wire.Conflict): // after other errors, a later round has the changes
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
func (x *collector) round(ctx context.Context, cut bool) (round rounds.Round, err error) {
	x.req.Cut = cut
	x.req.Partial = cut && x.c.Partial
	x.req.Here = x.req.Partial
	r, err := postJSON("/v1/rounds", x.req)
	if err != nil {
		return round, err
	}
	err = x.c.Retry(ctx, func() error {
		err := x.c.Send(ctx, r, func(body io.Reader) (err error) {
			round, err = rounds.Read(body, nil, x.w.Change)
			return err
		})
		if left := round.Cursor.LeftOut; err == nil && slices.ContainsFunc(left, unreadable) { // its node may be restarting
			return &LackError{lack.Services(left)}
		}
		return err
	})
	if err != nil {
		return round, fmt.Errorf("follow the writes: %w", err)
	}
	if left := round.Cursor.LeftOut; len(left) > 0 {
		return round, &LackError{lack.Services(left)}
	}
	x.req.After = round.Cursor
	for _, p := range round.Lost {
		x.lost[p] = true
		x.w.DropChanges(p.Service, p.Partition)
	}
	return round, nil
}

// unreadable reports whether a service was left out for another reason than being busy, for which a round waits long.
func unreadable(l lack.LeftOut) bool { return l.Held.IsZero() }

// end spares the nodes the minute after which they would drop the tails themselves.
func (x *collector) end(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	_ = x.c.EndRounds(ctx, x.req.After)
}

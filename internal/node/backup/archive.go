package backup

import (
	"cmp"
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

const (
	// An archive's progress is committed when its position has risen, but no more often than commitRisen, and
	// otherwise every commitAnyway.
	commitRisen  = time.Minute
	commitAnyway = 10 * time.Minute
	// archiveSilence is how long an archive must have stored nothing before another one may take its place.
	archiveSilence = 2 * time.Minute
)

// archiveRound runs a cut over all services. Where tails are lost, it reads the records above the archive's position.
func (s *roundStream) archiveRound(ctx context.Context, req *rounds.Request, ask *host.RoundRequest, next *rounds.Cursor) (done host.RoundResult, err error) {
	for _, svc := range s.head.Services {
		ask.Services = append(ask.Services, svc.Name)
	}
	ask.Cut = true
	ask.Reread = func(service string, p ring.Partition, emit func(*wire.Item) error) error {
		if req.Begin {
			return nil // a base follows
		}
		if l, _ := lack.Find(next.LeftOut, service); l.Unread() {
			return s.readSince(ctx, service, p, 0, emit)
		}
		return s.readSince(ctx, service, p, next.Positions.Of(service, next.Position), emit)
	}
	if req.Begin {
		err = beginArchive(ctx, s.c, next.Archive, req.Failing)
	} else {
		ask.Scope.Since = next.Time
		if next.Time.IsZero() { // after a takeover
			ask.Scope.Since = s.c.Archived().Stored
		}
		err = continueArchive(s.c, next, req.Failing)
	}
	if err == nil {
		done, err = s.c.Vnodes.Round(ctx, ask)
	}
	before := *next
	leftOut := done.LeftOut
	if len(leftOut) == 0 {
		next.Position = max(next.Position, done.Position)
	}
	for i := range leftOut {
		l := &leftOut[i]
		if req.Begin { // the base does without it
			l.Reread = done.Begun.UTC()
		}
		if l.Unread() { // a standby must still take its oldest records
			next.Position = 0
		}
	}
	next.Positions = nil
	if s.st.WatermarksByService() {
		next.Positions = lack.NewPositions(ask.Services, func(service string) uint64 { return positionAfter(&before, &done, service) })
	}
	return done, cmp.Or(err, s.checkSize(s.head.Partitions))
}

// positionAfter returns a service's position once the round done, which follows before, is stored.
func positionAfter(before *rounds.Cursor, done *host.RoundResult, service string) uint64 {
	had := before.Positions.Of(service, before.Position)
	switch l, leftOut := lack.Find(done.LeftOut, service); {
	case l.Unread():
		return 0
	case leftOut:
		return had
	}
	return max(had, done.Positions.Of(service, done.Position))
}

func beginArchive(ctx context.Context, c *view.Cluster, id string, failing *string) error {
	if err := wire.CheckText(id); err != nil || len(id) > 64 {
		return wire.Errorf(wire.BadRequest, "an archive's id is text of at most 64 bytes")
	}
	if err := c.Confirm(ctx); err != nil {
		return err
	}
	if other := c.Archived(); other.ID != "" && other.ID != id && c.Clocks.Now().Sub(other.Stored) < archiveSilence {
		return wire.Errorf(wire.Conflict, "a cluster has one archive, and %s was written %s ago: stop its archiver, and wait %s",
			other.ID, c.Clocks.Now().Sub(other.Stored).Round(time.Second), archiveSilence)
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	a := metadata.Archive{ID: id, Stored: c.Clocks.Now().UTC()}
	if failing != nil {
		a.Failing = rounds.OneLine(*failing, rounds.MaxTrouble)
	}
	return c.Meta.Propose(ctx, metadata.BeginArchive(a))
}

// continueArchive checks that the cluster has kept what the archive lacks after a stored round, and notes its progress.
func continueArchive(c *view.Cluster, stored *rounds.Cursor, failing *string) error {
	a := c.Meta.State().Archive
	switch {
	case a == nil || a.ID != stored.Archive:
		return wire.Errorf(wire.PositionGone, "the cluster no longer keeps deletions for archive %s: it was ended or replaced, or has stored nothing for %s",
			stored.Archive, metadata.ArchivePatience)
	case stored.Seq < a.Seq:
		return wire.Errorf(wire.PositionGone, "archive %s lacks rounds that it has had: it was set back to an older copy", a.ID)
	}
	stored.Position = max(stored.Position, a.Position) // the rounds since may have been empty, and not stored
	now := metadata.Archive{ID: a.ID, Seq: stored.Seq, Position: stored.Position, Positions: stored.Positions, Stored: stored.Time, Failing: a.Failing}
	if !c.Meta.State().WatermarksByService() { // older members would not store them
		now.Positions = nil
	}
	if failing != nil {
		now.Failing = rounds.OneLine(*failing, rounds.MaxTrouble)
	}
	commit := metadata.Archived(now)
	setBack := c.IsAhead(a.Stored) && !c.IsAhead(now.Stored)
	if setBack {
		commit = metadata.BeginArchive(now) // the other command takes no earlier time
	}
	risen := now.Position > a.Position || now.Positions.Of(lack.Others, 0) > a.Positions.Of(lack.Others, 0)
	if age := now.Stored.Sub(a.Stored); setBack || age > commitAnyway || age > commitRisen && risen || now.Failing != a.Failing {
		c.Spawn(func(ctx context.Context) { // rounds go on without the metadata's majority
			ctx, cancel := context.WithTimeout(ctx, c.Trips.Wait(time.Second, roundtrip.Commit))
			defer cancel()
			if err := c.Meta.Propose(ctx, commit); err != nil {
				c.Log.Debug("progress of the archive not committed", "err", err)
			}
		})
	}
	return nil
}

package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// Heartbeat is the longest time between two segments of a cluster at rest.
const Heartbeat = 30 * time.Second

// Defaults of an Archiver.
const (
	DefaultEvery = time.Second
	DefaultKeep  = 7 * 24 * time.Hour
)

// Source is the cluster that is archived. Base runs beside the other methods.
type Source interface {
	Cluster(ctx context.Context) (Cluster, error)
	// Round writes what has changed since last, the newest stored segment. If last is nil, it begins to track
	// changes. It fails with ErrStartOver if it cannot continue from last. A round is not always stored: the next
	// call's last tells.
	Round(ctx context.Context, archiveID string, last *Head, blocks io.Writer) (Round, error)
	// Base returns the parts that together hold all records.
	Base(ctx context.Context) ([]Part, error)
	// Upkeep tells it, before each round, how the archive is.
	Upkeep(Condition)
}

// Cluster is what a Source says of itself.
type Cluster struct {
	ID      string
	Standby bool   // it has no rounds
	Demoted bool   // it takes no writes, and its next round is an End
	Archive string // the id of the archive that it writes or follows
	Segment uint64 // that archive has had this one
}

// RoleChanger is a Source whose cluster changes its role at certain segments.
type RoleChanger interface {
	// Reached tells it of its own End or takeover. No round follows before it has succeeded.
	Reached(ctx context.Context, a *Archive, h *Head) error
	// HasRole reports whether it really has the role of c, which a node that lags may have given.
	HasRole(ctx context.Context, c Cluster) (bool, error)
}

// Archiver writes a cluster's archive. It keeps nothing but the archive, so it may be killed at any time.
type Archiver struct {
	Folder    store.Folder
	Source    Source
	Every     time.Duration // between the beginnings of two rounds, at least; DefaultEvery if zero
	Keep      time.Duration // how far back any moment can be restored; DefaultKeep if zero
	BaseEvery time.Duration // between two bases; a day, or Keep if that is shorter, if zero
	Logger    *slog.Logger  // nothing is logged if nil
	// Users returns the cluster's users. If it is nil, they are not archived.
	Users func(context.Context) (json.RawMessage, error)
	// Fatal reports whether an error ends Run if no round has succeeded yet. Later ones are retried. It may be nil.
	Fatal func(error) bool
	// Failed, if not nil, is told of each failure that is retried. If it returns an error, Run ends with that.
	Failed func(ctx context.Context, err error, since time.Time) error

	spoolMemory int // store.SpoolMemory if zero
}

// sessionLength is how many characters of a segment's ID name the run of the archiver.
const sessionLength = 13

// writer is the state of one Run. It belongs to that goroutine.
type writer struct {
	Archiver
	session string // begins the IDs of its segments

	archive   *Archive // nil until it is open
	last      *Head    // nil in an empty archive
	syncState syncState
	leading   bool            // last is a segment of this session
	working   bool            // a round has succeeded
	startOver bool            // the next round begins a new log, which needs a new base
	reached   uint64          // see RoleChanger
	users     json.RawMessage // as this session has last stored them
	state     string          // as last logged

	readers      Readers   // of this session's segments
	readersAfter *Head     // the segment whose readers those continue
	quiet        time.Time // of the newest round that was not stored
	nextRound    time.Time // not before; see Round.spacing
	listed       time.Time // see findLast
	overflows    bool      // see overflowed
	failing      time.Time // since when all steps have failed; zero if the last has not

	upkeep
}

// Run archives until ctx ends, or the archive cannot be continued. While the cluster is a standby, it waits. Of two
// archivers of one cluster the later one goes on, and the other ends with ErrConflict.
func (c Archiver) Run(ctx context.Context) error {
	c.Every = cmp.Or(c.Every, DefaultEvery)
	c.Keep = cmp.Or(c.Keep, DefaultKeep)
	c.BaseEvery = cmp.Or(c.BaseEvery, min(c.Keep, 24*time.Hour))
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	c.spoolMemory = cmp.Or(c.spoolMemory, store.SpoolMemory)
	w := &writer{Archiver: c, session: rand.Text()[:sessionLength]}
	defer w.stopJob()
	first := system.Backoff{First: 100 * time.Millisecond, Limit: 2 * time.Second}
	for backoff := first; ; {
		began := time.Now()
		assumed := w.syncState != unsynced
		pause := c.Every
		err := w.step(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			backoff = first
			w.failing = time.Time{}
		case Final(err) && assumed: // the store may tell more, such as that another writer has gone on
			pause = 0
			w.syncState = unsynced
		case Final(err) || !w.working && c.Fatal != nil && c.Fatal(err):
			if errors.Is(err, store.ErrFull) && w.archive != nil { // a shorter Keep may be the remedy
				err = errors.Join(err, w.archive.prune(ctx, w.oldestKept()))
			}
			return err
		default:
			w.report(slog.LevelWarn, "round failed; retrying", "err", err)
			if err := w.tellFailure(ctx, err); err != nil {
				return err
			}
			began = time.Now()
			pause = backoff.Next()
			w.syncState = unsynced
		}
		if !system.Sleep(ctx, pause-time.Since(began)) {
			return ctx.Err()
		}
		w.awaitSpacing(ctx)
	}
}

func (w *writer) tellFailure(ctx context.Context, err error) error {
	if w.failing.IsZero() {
		w.failing = time.Now()
	}
	if w.Failed == nil {
		return nil
	}
	return w.Failed(ctx, err, w.failing)
}

// report logs the archiver's state when that changes.
func (w *writer) report(level slog.Level, message string, args ...any) {
	if state := fmt.Sprint(message, args); state != w.state {
		w.state = state
		w.Logger.Log(context.Background(), level, message, args...)
	}
}

// step makes one round, if this cluster is to write.
func (w *writer) step(ctx context.Context) error {
	if w.syncState == unsynced || w.last != nil && w.last.End {
		if ours, err := w.sync(ctx); err != nil || !ours {
			return err
		}
	}
	if s, ok := w.Source.(RoleChanger); ok && w.last != nil && (w.last.End || w.last.Takeover) && w.reached != w.last.Number {
		if err := s.Reached(ctx, w.archive, w.last); err != nil {
			return err
		}
		w.reached = w.last.Number
	}
	if w.last != nil && w.last.Closed {
		return w.archive.CheckOpen(w.last)
	}
	w.tend(ctx) // before the round: only one that begins after a base has ended may name it
	if w.last != nil && w.last.End && w.syncState != revived {
		w.report(slog.LevelInfo, "the cluster is demoted and the archive is complete; waiting for a promotion", "segment", w.last.Number)
		if w.last.Base != nil || w.leading && w.ready == nil {
			return nil
		}
		again := w.last.Round // to name a base, without which nobody can follow
		again.Records = 0
		again.Bytes = 0
		return w.store(ctx, again, noRecords)
	}
	return w.round(ctx)
}

// round asks the cluster for its changes, and stores them.
func (w *writer) round(ctx context.Context) error {
	last := w.last
	if w.startOver {
		last = nil
	}
	var r Round
	room, name, free, err := w.waitingRoom(ctx)
	if err != nil {
		return err
	}
	defer free()
	w.Source.Upkeep(w.condition())
	began := time.Now()
	err = room.Create(ctx, name, store.Compressed(func(blocks io.Writer) (err error) {
		r, err = w.Source.Round(ctx, w.archive.ID, last, blocks)
		return err
	}))
	if w.overflowed(err) {
		return nil
	}
	if errors.Is(err, ErrStartOver) && last != nil {
		w.Logger.Warn("the cluster cannot continue the log; starting over with a new base", "err", err)
		w.stopJob()
		w.startOver = true
		w.syncState = unsynced // the next sync ends this session if a later archiver is the cause
		return nil
	}
	if err == nil {
		err = w.store(ctx, r, func(to io.Writer) error { return copyFile(ctx, to, room, name) })
	}
	if err == nil {
		w.overflows = false
	}
	if err == nil && !w.last.End {
		w.working = true
		w.nextRound = began.Add(r.spacing())
		w.report(slog.LevelInfo, "archiving", "to", w.archive.String())
	}
	return err
}

// store appends a round, unless it says nothing new.
func (w *writer) store(ctx context.Context, r Round, body func(io.Writer) error) error {
	if w.last != nil && r.Cluster != w.last.Cluster {
		return fmt.Errorf("%w: %s is of cluster %s, and the node now answers for %s", ErrFenced, w.archive, w.last.Cluster, r.Cluster)
	}
	h := w.archive.successor(w.last, r)
	if err := w.addUsers(ctx, h); err != nil {
		return err
	}
	h.ID = w.session + h.ID[len(w.session):]
	switch {
	case w.startOver:
		h.Start = true
		h.Since = h.Number
		h.Base = nil
	case w.ready != nil:
		base := *w.ready
		base.Ready = h.Number
		base.Time = h.Fixed
		h.Base = &base
	case w.leading && !w.wantsSegment && h.repeats(w.last):
		w.quiet = r.Begun
		return nil
	}
	if r.Records > 0 {
		h.Changed = h.Number
	}
	h.Readers = w.readers
	h.setPace(w.last, r.longestInterval(w.Every), w.quiet)
	if err := w.archive.append(ctx, w.last, h, body); err != nil {
		return err
	}
	w.advance(h)
	return nil
}

// repeats reports whether h says nothing that last does not, and is not due as a heartbeat. The first empty round
// says that the cluster is idle.
func (h *Head) repeats(last *Head) bool {
	return h.Records+last.Records == 0 && h.Users == nil && h.End == last.End && bytes.Equal(h.Meta, last.Meta) && h.Fixed.Sub(last.Fixed).Abs() < h.heartbeat()
}

// addUsers gives h the users if they have changed, and with each base, so that they expire no earlier than that.
func (w *writer) addUsers(ctx context.Context, h *Head) error {
	if w.Users == nil {
		h.UsersIn = 0
		return nil
	}
	users, err := w.Users(ctx)
	if err == nil && (!w.leading || w.ready != nil || !bytes.Equal(users, w.users)) {
		h.Users = users
		h.UsersIn = h.Number
	}
	return err
}

// advance notes a segment of this session.
func (w *writer) advance(h *Head) {
	w.noteGap(h)
	if !w.leading || h.Records > 0 || w.ready != nil {
		w.noteActivity()
	}
	w.last = h
	w.leading = true
	w.wantsSegment = false
	if h.Users != nil {
		w.users = h.Users
	}
	if h.Start {
		w.startOver = false
	}
	if w.ready != nil && h.Base != nil && h.Base.Name == w.ready.Name {
		w.Logger.Info("base stored", "name", h.Base.Name, "items", h.Base.Records, "bytes", h.Base.Bytes)
		w.ready = nil
		w.audited = true
	}
	if w.damage != nil && (h.Base == nil || h.Base.Name != w.damaged) {
		w.gap = "some moments before " + timeText(h.Fixed) + " are lost: " + w.damage.Error()
		w.gapAt = time.Now()
		w.damage = nil
		w.auditAt = time.Time{} // to learn what is lost
	}
}

package exact

import (
	"context"
	"slices"
	"sync"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// applyAt is the number of unapplied writes at which a batch is applied without waiting for a tick. It is small, because
// reads search those writes one by one.
const applyAt = 96

// index updates the overlay (the unapplied writes, kept in memory) after entries have replaced the log from the index
// from on. mu is held.
func (g *group) index(from uint64, entries []consensus.Entry) {
	if err := g.unapplied.follow(from, entries, g.Valve); err != nil {
		g.Log.Error("log entry does not parse", "service", g.v.Service.Name, "partition", g.v.ID.Partition, "err", err)
	}
}

// Unfinished reports whether the log has writes that are not yet applied to the stored records.
func (g *group) Unfinished() bool { return g.unapplied.logged.Load() > 0 }

// applyIfMany applies the committed writes if at least applyAt writes are unapplied.
func (g *group) applyIfMany(v slot.Turn) {
	if g.unapplied.logged.Load() >= applyAt && g.v.Store.IsOpen() {
		g.applyPromptly(v)
	}
}

// applyPromptly is apply for a caller that may be on the goroutine of a connection or of the ticks. Other partitions wait
// for those goroutines, so a batch that may need reads of the disk is posted to the vnode's worker instead.
func (g *group) applyPromptly(v slot.Turn) {
	if g.v.Store.IsLarge() && g.recordsAreAhead() {
		g.workSoon()
		return
	}
	g.apply(v)
}

// recordsAreAhead reports whether the records have a write that is newer than the last applied entry. The method missing
// may then have to read the records that the next batch replaces.
func (g *group) recordsAreAhead() bool {
	newest := g.v.Store.MaxTime()
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.applying == 0 && newest > g.core.Applied().Time
}

// apply puts the committed writes into the records, in one batch.
func (g *group) apply(v slot.Turn) {
	if g.Valve.Full() {
		return // the append might block the worker; a later tick tries again
	}
	g.mu.Lock()
	commit := g.core.Commit()
	if g.applying != 0 || commit.Index == g.core.Applied().Index || g.core.Self() == consensus.None || g.uptime() < g.applyAfter {
		g.mu.Unlock()
		return
	}
	batch := g.unapplied.overlay.UpTo(commit.Index)
	serves := g.serves()
	g.applying = commit.Index
	g.mu.Unlock()

	g.Accept(commit.Time)
	g.Clock.ObserveTrusted(commit.Time)
	buf := writeBuffers.Get().(*[]storage.Write)
	*buf = batch.AppendWrites(*buf)
	defer func() {
		clear(*buf)
		*buf = (*buf)[:0]
		writeBuffers.Put(buf)
	}()
	writes, err := g.missing(*buf)
	if err != nil || len(batch) == 0 {
		g.applied(commit, err)
		return
	}
	if !serves {
		v.Changed(writes)
	}
	v.Append(writes, func(err error) { g.applied(commit, err) })
}

var writeBuffers = sync.Pool{New: func() any { return new([]storage.Write) }}

// missing returns the writes that are newer than the stored records. A record may be ahead of the log because of a
// snapshot, a repair, or a write to a bucket that has become leaderless, and must not be set back.
func (g *group) missing(writes []storage.Write) (kept []storage.Write, err error) {
	newest := g.v.Store.MaxTime()
	if len(writes) > 0 && writes[0].Record.Stamp.Time <= newest {
		g.v.Store.PrefetchReplaced(writes)
	}
	kept = slices.DeleteFunc(writes, func(w storage.Write) bool {
		if err != nil || w.Record.Stamp.Time > newest {
			return false
		}
		var have vnodes.Stamp
		have, err = g.v.Store.LatestStamp(w.Key)
		return have.Compare(w.Record.Stamp) >= 0
	})
	return kept, err
}

// applied is called when writing the batch of entries up to m has ended. It advances the applied index, or after an
// error delays the next attempt.
func (g *group) applied(m consensus.Mark, err error) { g.advance(func() { g.endBatch(m, err) }) }

// endBatch does the work of applied. mu is held.
func (g *group) endBatch(m consensus.Mark, err error) {
	g.applying = 0
	if err != nil {
		g.applyAfter = g.uptime() + idleTick
		return
	}
	from := g.core.Applied().Index
	if m.Index <= from || m.Index > g.core.Commit().Index {
		return // the log was reset meanwhile, as by a snapshot
	}
	if entries := g.core.After(from)[:m.Index-from]; entries[len(entries)-1].Term == m.Term {
		for i := range entries {
			g.calls.add(&entries[i])
		}
		g.core.SetApplied(m.Index)
		g.unapplied.trim(g.core.Applied().Index, g.Valve)
	}
}

// AwaitLogged returns when the writes that v's log has now are in the records, or are known not to
// be committed.
func AwaitLogged(ctx context.Context, v *slot.Vnode) error {
	g := groupOf(v)
	if g == nil || !g.Unfinished() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 3*g.set.leaderSilence())
	defer cancel()
	g.mu.Lock()
	last := g.core.Last().Index
	g.mu.Unlock()
	if err := g.await(ctx, func() bool {
		return len(g.unapplied.overlay) == 0 || g.unapplied.overlay[0].Index > last || g.core.Self() == consensus.None
	}); err != nil {
		return wire.Errorf(wire.Unavailable, "partition %d has undecided writes and no leader: %v", v.ID.Partition, err)
	}
	if g.keepsUpTo(last) {
		return wire.Errorf(wire.Moved, "the partition is about to move")
	}
	return nil
}

func (g *group) keepsUpTo(index uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.unapplied.overlay.UpTo(index)) > 0
}

// UnappliedBefore lists the partitions whose logs have yet to apply an entry of time t or older. It skips the services
// in without.
func (gs *Groups) UnappliedBefore(t uint64, without ...string) (all []ring.Partition) {
	for _, g := range gs.all() {
		if slices.Contains(without, g.v.Service.Name) {
			continue
		}
		g.mu.Lock()
		if len(g.unapplied.overlay) > 0 && g.core.After(g.core.Applied().Index)[0].Time <= t {
			all = append(all, g.v.ID.Partition)
		}
		g.mu.Unlock()
	}
	return all
}

// LoggedRecord returns the newest record under key that v has only in its log; false if there is none.
func LoggedRecord(v *slot.Vnode, key []byte) (vnodes.Record, bool) {
	g := groupOf(v)
	if g == nil {
		return vnodes.Record{}, false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.unapplied.overlay.Find(key)
}

// Unseen implements slot.Log.
func (g *group) Unseen(writes []storage.Write) []storage.Write {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.serves() || len(g.unapplied.overlay) == 0 {
		return writes
	}
	return slices.DeleteFunc(slices.Clone(writes), func(w storage.Write) bool {
		logged, ok := g.unapplied.overlay.Find(w.Key)
		return ok && logged.Stamp.Compare(w.Record.Stamp) >= 0
	})
}

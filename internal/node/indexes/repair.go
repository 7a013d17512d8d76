package indexes

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/index"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// repairDelay lets the members learn of damage, and a restore that causes more go on.
const repairDelay = time.Second

// entriesOf is the subject of the marks which say whether an index's entries equal its ledgers. Without one they do.
func entriesOf(id index.ID) string { return "entries:" + id.Capability() }

// Repair returns the number of the repair that an index needs; 0 for none. Entries that were restored from another
// cluster have other numbers.
func Repair(st *metadata.State, id index.ID) int {
	m := latestMark(st, entriesOf(id))
	if m.complete || m == (mark{}) {
		return 0
	}
	return max(int(crc32.ChecksumIEEE(fmt.Append(nil, st.ClusterID, m.epoch))>>1), 1)
}

// entriesMark is the latest mark about entriesOf an index. mu is held.
func (k *Keeper) entriesMark(st *metadata.State, id index.ID) mark {
	return latestMark(st, entriesOf(id)).Later(k.entries[id])
}

// NoteDamage has the indexes of a service repaired, or all if service is empty. It reports whether there are any, and
// so new Notes.
func (k *Keeper) NoteDamage(st *metadata.State, service string) (noted bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, id := range k.All {
		if service == "" || service == id.Service {
			k.noteDamage(st, id)
			noted = true
		}
	}
	return noted
}

// NoteEmptyRestart marks the indexes as damaged after the restart of a member that has kept its records in memory, since the
// other replicas of a partition may have restarted too. It leaves out services of which all members hold all partitions,
// because those partitions are lost together or not at all.
func (k *Keeper) NoteEmptyRestart(st *metadata.State) {
	if !slices.Contains(st.Ring.Nodes(), k.self) {
		return
	}
	for _, s := range st.Services() {
		if cmp.Or(s.Replicas, st.Ring.N) < len(st.Ring.Nodes()) {
			k.NoteDamage(st, s.Name)
		}
	}
}

// noteDamage is NoteDamage for one index. mu is held.
func (k *Keeper) noteDamage(st *metadata.State, id index.ID) {
	k.entries[id] = mark{epoch: max(st.Epoch, k.entriesMark(st, id).epoch+1)}
}

// markDamaged has the index repaired by the next fill.
func (f *filler) markDamaged() error {
	f.keeper.mu.Lock()
	f.keeper.noteDamage(f.c.Meta.State(), f.id)
	f.keeper.mu.Unlock()
	return f.publish()
}

// unwatched reports whether an index was not maintained at some time since its last repair. Damage of that time has left
// no mark: a release without the index makes none, and none comes along with an import.
func unwatched(st *metadata.State, id index.ID) bool {
	lapse := latestMark(st, id.Capability())
	return lapse != (mark{}) && !lapse.complete && latestMark(st, entriesOf(id)).epoch <= lapse.epoch
}

// repair makes the entries equal the ledgers, if st says that they may not.
func (f *filler) repair(ctx context.Context, st *metadata.State) error {
	r := index.Repair{Number: Repair(st, f.id)}
	if r.Number == 0 {
		return nil
	}
	f.keeper.report(f.id, "it is about to be repaired")
	system.Sleep(ctx, repairDelay)
	absent, err := f.absentMembers(latestMark(st, entriesOf(f.id)))
	if err != nil {
		return err
	}
	for _, method := range []string{f.id.RepostMethod(), f.id.SweepMethod()} {
		if err := f.awaitPosts(ctx); err != nil {
			return err
		}
		if err := f.visit(ctx, "repaired", r.Body(method)); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(absent, f.c.Live.Up) { // the sweep may have taken what it posted before it knew
		return wire.Errorf(wire.Unavailable, "a member has returned meanwhile")
	}
	return nil
}

// absentMembers returns those that do not repeat a mark of damage, and whose posts would thus not confirm their entries.
// It fails if one is up.
func (f *filler) absentMembers(damage mark) (absent []ring.NodeID, _ error) {
	note := damage.Text(entriesOf(f.id))
	for _, m := range f.c.Meta.State().Members {
		if !m.Gone() && !slices.Contains(m.Notes(), note) {
			absent = append(absent, m.ID)
		}
	}
	if slices.ContainsFunc(absent, f.c.Live.Up) {
		return nil, wire.Errorf(wire.Unavailable, "a member has yet to learn that it needs a repair, or it was damaged again")
	}
	return absent, nil
}

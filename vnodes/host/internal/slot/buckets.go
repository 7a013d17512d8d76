package slot

import (
	"bytes"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// This file keeps a key's state from the calls of other buckets; see package statebucket.

// purpose says what a call's bucket means for the state that it uses.
type purpose uint8

const (
	serving   purpose = iota // the service's own code: it marks what it writes
	viewing                  // an operator's look, which raises no warning
	migrating                // its bucket is a guess, so it is not checked, and leaves the mark as it is
)

// guarded reports whether the call is kept from the state of other buckets.
func (t *visible) guarded() bool {
	return t.v.Service.Buckets != nil && t.purpose != migrating && len(t.call.Key) > 0
}

// isState reports whether the call is guarded, and key is the one that it is addressed to.
func (t *visible) isState(key []byte) bool { return t.guarded() && bytes.Equal(key, t.call.Key) }

// foreign reports whether r is the state of another bucket than the call's.
func (t *visible) foreign(r *vnodes.Record) bool {
	return t.guarded() && !r.Deleted() && statebucket.Foreign(r.Stamp, t.call.Bucket)
}

// refuseForeign warns of a foreign state, and returns the call's error.
func (t *visible) refuseForeign(key []byte, stamp vnodes.Stamp) error {
	bucket := t.call.Bucket
	mark, _ := statebucket.MarkOf(stamp)
	owner := &statebucket.Use{Bucket: mark.Bucket}
	caller := &statebucket.Use{Bucket: statebucket.IDOf(bucket), Name: bucket}
	t.warnOfBucket(owner.Warning(caller))
	return vnodes.Permanent(wire.Errorf(wire.Refused, "the call has %v, and the state under the key %.200q belongs to another bucket: %s",
		caller, key, statebucket.Advice))
}

func (t *visible) warnOfBucket(text string) {
	if text != "" && t.purpose == serving {
		t.Warn(bridge.Warning{Kind: statebucket.WarningKind, Text: text})
	}
}

// checkRead fails if r, which the call has read under key, is foreign.
func (t *visible) checkRead(key []byte, r *vnodes.Record, found bool) error {
	if found && t.foreign(r) {
		return t.refuseForeign(key, r.Stamp)
	}
	if t.isState(key) {
		t.stateChecked = true
		t.noteUse(found && !r.Deleted())
	}
	return nil
}

// noteUse warns if the call's bucket is not the only one that uses the service's state.
func (t *visible) noteUse(keeps bool) {
	if t.purpose != serving {
		return
	}
	buckets := t.v.Service.Buckets
	if !buckets.HasKeeper() {
		t.sampleSlots()
	}
	name := t.call.Bucket
	t.warnOfBucket(buckets.Note(statebucket.IDOf(name), name, keeps))
}

// sampleSlots looks for a state from before the node's start, or from another leader. It reads the call's slot once, and
// at the service's first call the other open slots too.
func (t *visible) sampleSlots() {
	svc := t.v.Service
	slotSampled := t.v.sampled.Swap(true)
	if slotSampled {
		return
	}
	t.sample(t.v)
	allSampled := svc.Buckets.Sampled.Swap(true)
	for p := range ring.Partition(svc.Partitions) {
		if allSampled || svc.Buckets.HasKeeper() {
			return
		}
		if v := t.v.table.Get(svc, p); v != nil && v.Store.IsOpen() {
			t.sample(v)
		}
	}
}

// sampleRecords is how many records of a slot a sample reads at most.
const sampleRecords = 16

func (t *visible) sample(v *Vnode) {
	buckets := v.Service.Buckets
	left := sampleRecords
	_ = v.Store.AscendFew(nil, func(key []byte, r vnodes.Record) bool { // the store reports its damage
		fits := func(bucket string) bool { return v.env.Rings.Ring().Locate(bucket, key) == v.ID.Partition }
		mark, marked := statebucket.MarkOf(r.Stamp)
		switch {
		case hidden.Is(key):
			return false
		case r.Deleted():
		case marked:
			t.warnOfBucket(buckets.Note(mark.Bucket, "", true))
		case !v.Service.Places && fits(buckets.Declared) && !fits(t.call.Bucket):
			t.warnOfBucket(buckets.Note(statebucket.IDOf(buckets.Declared), buckets.Declared, true))
		}
		left--
		return left > 0 && !buckets.HasKeeper()
	})
}

// writeMarked is Write for a record of a service that has marks. The call's state gets the call's mark, and any other
// record keeps the one it has.
func (t *commandTx) writeMarked(key []byte, r vnodes.Record) error {
	var old vnodes.Stamp
	earlier := t.written(key)
	if earlier != nil {
		old = earlier.Record.Stamp
	}
	err := t.Write(key, r) // a failure below undoes it, with the whole command
	if err == nil && earlier == nil {
		old, err = t.checkReplaced(key, t.replaced[len(t.replaced)-1])
	}
	if err != nil {
		return err
	}
	stamp := &t.written(key).Record.Stamp
	if !t.visible.isState(key) {
		*stamp = statebucket.Carry(old, *stamp)
		return nil
	}
	t.visible.noteUse(!r.Deleted())
	*stamp = statebucket.MarkFor(t.v.env.Rings.Ring(), t.handle.Call().Bucket, key).Into(*stamp)
	if r.Deleted() || !statebucket.Named(*stamp) {
		return nil
	}
	return t.flagNamedBucket()
}

// checkReplaced fails if the record that a write replaces is foreign. It returns that record's stamp, if its mark
// matters. have is the result of replaces.
func (t *commandTx) checkReplaced(key []byte, have vnodes.Stamp) (vnodes.Stamp, error) {
	bucket := t.handle.Call().Bucket
	haveIsCurrent := t.log == nil && t.parent == nil
	switch {
	case t.visible.stateChecked && t.visible.isState(key),
		haveIsCurrent && !statebucket.Foreign(have, bucket),
		!haveIsCurrent && t.visible.purpose == serving && bucket == "" && t.onlyDefaultBucket():
		return have, nil
	}
	old, found, err := t.stored(key)
	if found && t.visible.foreign(&old) {
		err = t.visible.refuseForeign(key, old.Stamp)
	}
	return old.Stamp, err
}

// flagsBuckets reports whether the partition has hidden.NamedKey once a named bucket has state in it.
func (t *commandTx) flagsBuckets() bool {
	return t.v.Service.Plain && t.Capability(hidden.Capability) > 0
}

// onlyDefaultBucket reports whether no named bucket has state in the partition. A write of the default bucket then
// need not read what it replaces.
func (t *commandTx) onlyDefaultBucket() bool {
	if t.v.unnamed.Load() {
		return true
	}
	if !t.flagsBuckets() {
		return false
	}
	_, flagged, err := t.Held([]byte(hidden.NamedKey))
	unnamed := err == nil && !flagged
	t.v.unnamed.Store(unnamed)
	return unnamed
}

// flagNamedBucket accompanies each write of a named bucket's state.
func (t *commandTx) flagNamedBucket() error {
	t.v.unnamed.Store(false)
	if !t.flagsBuckets() {
		return nil
	}
	_, flagged, err := t.Held([]byte(hidden.NamedKey))
	if flagged || err != nil {
		return err
	}
	return t.Write([]byte(hidden.NamedKey), vnodes.Record{})
}

// Package overlay lays writes that a store does not have yet on top of its records: the entries of a log that are not
// applied, and a command's own writes. It is pure.
package overlay

import (
	"bytes"
	"hash/maphash"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Overlay is writes in log order. Its elements never change, so a copy of the slice is a snapshot.
type Overlay []LoggedWrite

// LoggedWrite is a write of a log entry.
type LoggedWrite struct {
	encoded []byte // by storage.AppendWrite, in its entry
	Index   uint64
	hash    uint64 // of the key
}

func (l *LoggedWrite) decode(into *storage.Write) {
	_, _ = storage.CutWrite(l.encoded, into) // Add has checked it
}

func (l *LoggedWrite) record() vnodes.Record {
	var w storage.Write
	l.decode(&w)
	return w.Record
}

// Key returns the key that l writes.
func (l *LoggedWrite) Key() []byte {
	key, _, _ := wire.CutBytes(l.encoded)
	return key
}

var seed = maphash.MakeSeed()

// Add adds the encoded writes of an entry, all or none, and returns the latest time of their stamps.
func (o *Overlay) Add(index uint64, writes []byte) (newest uint64, err error) {
	if len(*o) == cap(*o) {
		*o = slices.Grow(*o, 32)
	}
	more := *o
	err = storage.EachWrite(writes, func(key []byte, stamp vnodes.Stamp, encoded []byte) {
		more = append(more, LoggedWrite{encoded, index, maphash.Bytes(seed, key)})
		newest = max(newest, stamp.Time)
	})
	if err == nil {
		*o = more
	}
	return newest, err
}

// UpTo returns the writes of the entries up to index.
func (o Overlay) UpTo(index uint64) Overlay {
	for len(o) > 0 && o[len(o)-1].Index > index {
		o = o[:len(o)-1]
	}
	return o
}

// Find returns the newest record under key, false if there is none.
func (o Overlay) Find(key []byte) (vnodes.Record, bool) {
	if len(o) == 0 {
		return vnodes.Record{}, false
	}
	for i, hash := len(o)-1, maphash.Bytes(seed, key); i >= 0; i-- {
		if o[i].hash == hash && bytes.Equal(o[i].Key(), key) {
			return o[i].record(), true
		}
	}
	return vnodes.Record{}, false
}

// Size is the bytes of the encoded writes.
func (o Overlay) Size() (n int) {
	for i := range o {
		n += len(o[i].encoded)
	}
	return n
}

// AppendWrites appends the writes in log order. It leaves out most of those that a later one replaces.
func (o Overlay) AppendWrites(to []storage.Write) []storage.Write {
	var last [512]int32 // by hash
	for i := range o {
		last[o[i].hash%uint64(len(last))] = int32(i)
	}
	for i := range o {
		l := &o[last[o[i].hash%uint64(len(last))]]
		if l == &o[i] || l.hash != o[i].hash || !bytes.Equal(l.Key(), o[i].Key()) {
			to = append(to, storage.Write{})
			o[i].decode(&to[len(to)-1])
		}
	}
	return to
}

// Scan visits records in the order of their keys, from a key on.
type Scan = func(from []byte, fn func(key []byte, r vnodes.Record) bool) error

// Ascend is a scan of the records, with o laid on top.
func (o Overlay) Ascend(records Scan, from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	above := &scanOrder{logged: o}
	return above.begin(from, false).merge(0, records, from, fn)
}

// View is how an exact call sees the log.
type View struct {
	Overlay     Overlay // lies on top of the records
	Uncommitted Overlay // of a stale read: may be acknowledged already
	Mark        consensus.Mark
	Newest      uint64 // of a command: no write of overlay has a later stamp
	NoRoom      string // of a command: why a majority could not store more records
	Stale       bool
	Leased      bool   // of a query: no other leader can have acknowledged a write before it
	Term        uint64 // of a query: the one that this replica leads

	Time    uint64 // of a command: its latest stamp
	Reads   int    // of the store
	Unsure  bool   // a stale read has touched an uncommitted write
	Expired uint64 // a time after mark that the call has seen pass

	finds    int
	newestOf map[uint64]int // by hash of a key: the length of overlay up to its last write; nil at first

	sorted     *scanOrder // of overlay from the key sortedFrom on; nil at first
	sortedFrom []byte
}

// Ascend is Overlay.Ascend. The scans of a call share the sorting as long as they move forward.
func (v *View) Ascend(records Scan, from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	if len(v.Overlay) == 0 {
		return records(from, fn)
	}
	if v.sorted == nil || bytes.Compare(from, v.sortedFrom) < 0 {
		v.sorted = (&scanOrder{logged: v.Overlay}).begin(from, false)
		v.sortedFrom = bytes.Clone(from)
	}
	return v.sorted.merge(v.sorted.seek(from), records, from, fn)
}

// Find is Overlay.Find. A call that reads many keys beside many unapplied writes, as a restore does, indexes them.
func (v *View) Find(key []byte) (vnodes.Record, bool) {
	const finds, writes = 32, 256
	v.finds++
	if v.finds < finds || len(v.Overlay) < writes {
		return v.Overlay.Find(key)
	}
	if v.newestOf == nil {
		v.newestOf = make(map[uint64]int, len(v.Overlay))
		for i := range v.Overlay {
			v.newestOf[v.Overlay[i].hash] = i + 1
		}
	}
	return v.Overlay[:v.newestOf[maphash.Bytes(seed, key)]].Find(key)
}

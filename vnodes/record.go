package vnodes

import (
	"bytes"
	"cmp"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// Stamp orders the versions of one record. See [wire.Stamp].
type Stamp = wire.Stamp

// RecordFlags say what a record is.
type RecordFlags uint8

// FlagTombstone marks a deletion.
const FlagTombstone RecordFlags = 1 << 0

// Record is one version of what a vnode holds under a key.
type Record struct {
	Stamp Stamp
	Flags RecordFlags
	Value []byte

	buffer
}

type buffer = bridge.Buffer

// Behind returns head followed by the record's value. For a record from a Tx it usually avoids
// copying the value, by writing head into spare bytes before it. Call it at most once per record.
func (r *Record) Behind(head []byte) []byte {
	n := len(r.Value)
	spare := len(r.buffer) - len(r.Value)
	if n > 0 && spare >= len(head) && &r.Value[n-1] == &r.buffer[len(r.buffer)-1] { // else Value was replaced
		whole := r.buffer[spare-len(head):]
		copy(whole, head)
		return whole
	}
	return append(append(make([]byte, 0, len(head)+len(r.Value)), head...), r.Value...)
}

// Deleted reports whether r is a tombstone.
func (r *Record) Deleted() bool { return r.Flags&FlagTombstone != 0 }

// Newer returns the version with the newer stamp. This is the rule for services without a Merger,
// and gives a merged record its stamp. Ties are broken the same way on all replicas.
func (r Record) Newer(other Record) Record {
	if newer(&other, &r) {
		return other
	}
	return r
}

// newer reports whether a replaces b under last-write-wins.
func newer(a, b *Record) bool {
	return cmp.Or(a.Stamp.Compare(b.Stamp), cmp.Compare(a.Flags, b.Flags), bytes.Compare(a.Value, b.Value)) > 0
}

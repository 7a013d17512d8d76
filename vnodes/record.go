package vnodes

import (
	"bytes"
	"cmp"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// Stamp orders the versions of one record.
type Stamp = wire.Stamp

// RecordFlags say what a record is.
type RecordFlags uint8

// FlagTombstone marks a record that stands for a deleted one.
const FlagTombstone RecordFlags = 1 << 0

// Record is one version of what a vnode holds under a key.
type Record struct {
	Stamp Stamp
	Flags RecordFlags
	Value []byte

	buffer
}

type buffer = bridge.Buffer

// Behind is head and the record's value behind it, as one piece. It is called once for a
// record that a Tx has returned: if the value has room before it, it is not copied.
func (r *Record) Behind(head []byte) []byte {
	n, spare := len(r.Value), len(r.buffer)-len(r.Value)
	if n > 0 && spare >= len(head) && &r.Value[n-1] == &r.buffer[len(r.buffer)-1] { // else it has another Value by now
		whole := r.buffer[spare-len(head):]
		copy(whole, head)
		return whole
	}
	return append(append(make([]byte, 0, len(head)+len(r.Value)), head...), r.Value...)
}

// Deleted reports whether r is a tombstone.
func (r *Record) Deleted() bool { return r.Flags&FlagTombstone != 0 }

// Newer is the one of two versions that has the newer stamp: the rule of services
// without a Merger, and where the stamp of a merged record comes from. Two records of
// one stamp differ only by a fault; all replicas choose the same of them.
func (r Record) Newer(other Record) Record {
	if newer(&other, &r) {
		return other
	}
	return r
}

// newer reports whether a replaces b where the newest stamp wins.
func newer(a, b *Record) bool {
	return cmp.Or(a.Stamp.Compare(b.Stamp), cmp.Compare(a.Flags, b.Flags), bytes.Compare(a.Value, b.Value)) > 0
}

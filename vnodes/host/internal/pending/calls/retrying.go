package calls

import (
	"bytes"
	"iter"
	"maps"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// Retrying is a replica's in-memory index of the tasks that have failed and will be tried again. A count of workflow runs
// reads only the runs of those, and not all that wait for a task. Its owner passes it every write, and has Fill read the
// earlier ones.
type Retrying struct {
	keys map[string]string // the key of each task, by that of its record
	next []byte            // where Fill goes on; nil when it is done
}

// NewRetrying returns an index that has yet to be filled.
func NewRetrying() *Retrying {
	return &Retrying{keys: make(map[string]string), next: []byte(hidden.Queue)}
}

// Note takes a write of any record. It may be repeated.
func (x *Retrying) Note(key []byte, r *vnodes.Record) {
	if !hidden.Tasks.Has(key) && !hidden.Queue.Has(key) {
		return
	}
	delete(x.keys, string(key))
	if r.Deleted() || len(r.Value) == 0 || Kind(r.Value[0]) != Task {
		return
	}
	if c, err := Parse(key, r.Value); err == nil && c.HasFailed() { // whoever runs the task reports damage
		x.keys[string(key)] = string(c.Key)
	}
}

// Filled reports whether the index is complete.
func (x *Retrying) Filled() bool { return x.next == nil }

// Fill reads about so many bytes of the lanes. latest must show all writes that Note has been given.
func (x *Retrying) Fill(latest Scan, size int) error {
	lane, from := hidden.Tasks, x.next
	x.next = nil
	if bytes.HasPrefix(from, []byte(hidden.Queue)) {
		lane = hidden.Queue
		x.next = []byte(hidden.Tasks)
	}
	return latest(from, func(key []byte, r vnodes.Record) bool {
		if !lane.Has(key) {
			return false
		}
		if size <= 0 {
			x.next = bytes.Clone(key)
			return false
		}
		size -= len(key) + len(r.Value)
		x.Note(key, &r)
		return true
	})
}

// Keys yields the key of each task, in whichever bucket.
func (x *Retrying) Keys() iter.Seq[string] { return maps.Values(x.keys) }

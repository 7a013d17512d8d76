package calls

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// A queue may end in millions of timers that are far from due, such as one for each workflow run that is kept. A brief
// listing skips that end. It looks up the few calls there that an operator asks for, and takes the number of the others
// from the partition's counts.
const (
	// RetryHorizon is how far ahead the next try of a failed call can be, unless that is a task with a note.
	RetryHorizon = 10 * time.Minute
	// BriefCalls is how many calls of its queue a brief listing reads at least.
	BriefCalls = 100
)

// BriefListing is a Listing of pending calls. Without a key it may omit timers that have not failed, but none among the
// earliest BriefCalls calls. Release 6 omits none.
func BriefListing(key []byte) []byte { return listingOf(listBrief, key) }

// Omitted returns for how many timers an item of a BriefListing stands; false if the item is a call.
func Omitted(it *wire.Item) (timers int, ok bool) {
	if string(it.Key) != hidden.StateKey {
		return 0, false
	}
	n, _ := binary.Uvarint(it.Value)
	return int(n), true
}

// briefly emits the items of a BriefListing.
func (l *lister) briefly() error {
	var counted state
	value, _ := l.tx.Get(stateKey)
	counted.parse(value)
	if counted.partition != int64(l.tx.Partition()) || counted.partitions != int64(l.partitions) { // see Store.state
		return l.from([]byte(hidden.Outboxes))
	}
	skipped, err := l.beginning()
	if err != nil || skipped == nil {
		return err
	}
	if err := l.lookUp(skipped); err != nil {
		return err
	}
	if omitted := counted.Timers - l.queued; omitted > 0 && len(l.wanted) == 0 {
		if err := l.emit(&wire.Item{Key: stateKey, Value: binary.AppendUvarint(nil, uint64(omitted))}); err != nil {
			return err
		}
	}
	return l.from([]byte(hidden.Tasks))
}

// beginning lists the calls before the far end of the queue, and returns the first key there; nil if it has listed all.
func (l *lister) beginning() (skipped []byte, err error) {
	horizon := hidden.Time(l.tx.Now().Add(RetryHorizon))
	failed := l.scan([]byte(hidden.Outboxes), func(key []byte, r vnodes.Record) bool {
		lane, due, _ := hidden.Waiting(key)
		if lane == hidden.Queue && due > horizon && l.queued >= BriefCalls {
			skipped = bytes.Clone(key)
			return false
		}
		if lane == hidden.Queue && isChore(r.Value) {
			horizon = max(horizon, probedTime(key, r.Value))
		}
		err = l.add(key, r)
		return err == nil && hidden.Is(key)
	})
	return skipped, cmp.Or(err, failed)
}

// probedTime returns when the messages are due that a chore probes, as package messages describes; 0 for other chores.
func probedTime(key, value []byte) uint64 {
	if c, err := Parse(key, value); err == nil && len(c.From) > 0 {
		return c.ID
	}
	return 0
}

// lookUp lists the tasks of the queue, and the timers of the wanted key, from the record skipped on.
func (l *lister) lookUp(skipped []byte) error {
	tasks, tasksErr := l.notedTasks()
	timers, timersErr := l.wantedTimers()
	if err := cmp.Or(tasksErr, timersErr); err != nil {
		return err
	}
	keys := slices.DeleteFunc(slices.Concat(tasks, timers), func(key []byte) bool { return bytes.Compare(key, skipped) < 0 })
	slices.SortFunc(keys, bytes.Compare)
	for _, key := range keys {
		if r, found := l.tx.Record(key); found {
			if err := l.add(key, r); err != nil {
				return err
			}
		}
	}
	return l.tx.Err()
}

// notedTasks returns the keys of the records of the wanted tasks in the queue.
func (l *lister) notedTasks() (keys [][]byte, _ error) {
	err := Each(l.scan, hidden.Queue, MarkTime, func(c Call) bool {
		wanted := len(l.wanted) == 0 || bytes.Equal(c.Key, l.wanted)
		if f, isNote := c.Failing(); wanted && isNote && !c.IsOwnNote() {
			c.Time = hidden.Time(f.Until)
			keys = append(keys, c.RecordKey())
		}
		return true
	})
	return keys, err
}

// wantedTimers returns the keys of the records of the wanted key's timers, in all buckets.
func (l *lister) wantedTimers() (keys [][]byte, _ error) {
	if len(l.wanted) == 0 {
		return nil, nil
	}
	buckets, err := bucketsWithNames(l.scan)
	for i := 0; i < len(buckets) && err == nil; i++ {
		o := hidden.Owner{Bucket: buckets[i], Key: l.wanted}
		names := hidden.NameKey(o, "")
		err = l.scan(names, func(key []byte, r vnodes.Record) bool {
			name, own := bytes.CutPrefix(key, names)
			if own && !r.Deleted() && !hidden.Is(name) {
				keys = append(keys, o.Append(append([]byte(hidden.Queue), r.Value...)))
			}
			return own
		})
	}
	return keys, err
}

// bucketsWithNames returns the buckets in which a key may have a timer. It reads one record of each.
func bucketsWithNames(scan Scan) (buckets []string, err error) {
	const names = hidden.Prefix + string(hidden.TagName)
	const afterAllKeys = "\xff\xff\xff\xff\xff" // as the length of one
	for next := []byte(names); next != nil && err == nil; {
		from := next
		next = nil
		err = scan(from, func(key []byte, _ vnodes.Record) bool {
			rest, isName := bytes.CutPrefix(key, []byte(names))
			if o, _, ok := hidden.ParseOwner(rest); isName && ok {
				buckets = append(buckets, o.Bucket)
				next = append(wire.AppendString([]byte(names), o.Bucket), afterAllKeys...)
			}
			return false
		})
	}
	return buckets, err
}

package calls

import (
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// Counts are the calls of a partition.
type Counts struct {
	Timers   int64 // and other calls that wait to run here: retries and results
	Messages int64
	Tasks    int64
	Parked   int64
	Bytes    int64 // of all their records

	// Parts of Bytes. An older release drops them whenever it writes the counts.
	itemized int64 // 1 if they are there
	retained int64 // of retention timers
	outgoing int64 // of the messages in outboxes
	chains   chainSizes
	groups   groupSizes
}

// Itemized reports whether Backlog is right. If not, it is too high until the partition's next call is stored or deleted.
func (c Counts) Itemized() bool { return c.itemized == 1 }

var stateKey = []byte(hidden.StateKey)

// state is the record under hidden.StateKey: varints in the order of numbers. If groups are listed, their number
// follows, and then the root and the bytes of each.
type state struct {
	Counts
	lastID                int64
	partition, partitions int64 // where it was counted
	named                 int64 // 1 if every parked timer has the record of its name: see parkedName
	catalog               int64 // see catalogUnused
}

func (s *state) numbers() [21]*int64 {
	c := &s.chains
	return [...]*int64{
		&s.partition, &s.partitions, &s.lastID, &s.Timers, &s.Messages, &s.Tasks, &s.Parked, &s.Bytes, &s.named, &s.catalog,
		&s.itemized, &s.retained, &s.outgoing,
		&c[0].root, &c[0].bytes, &c[1].root, &c[1].bytes, &c[2].root, &c[2].bytes, &c[3].root, &c[3].bytes,
	}
}

func (s *state) parse(b []byte) {
	numbers := s.numbers()
	var groups int64
	b = parseNumbers(b, numbers[:]...)
	b = parseNumbers(b, &groups)
	s.groups = parseGroupSizes(b, groups)
}

// parseNumbers reads varints, and returns what follows. Those that b lacks are zero.
func parseNumbers(b []byte, numbers ...*int64) (rest []byte) {
	for _, n := range numbers {
		if len(b) > 0 && b[0] == 0 { // most are
			*n = 0
			b = b[1:]
			continue
		}
		v, size := binary.Varint(b)
		*n = v
		b = b[max(size, 0):]
	}
	return b
}

// ParseCounts reads the value under StateKey.
func ParseCounts(value []byte) Counts {
	var s state
	s.parse(value)
	return s.Counts
}

// count adds c, whose record has that size, or removes it if n is -1. A restore into a running service may have left a count too low.
func (s *state) count(c *Call, n, size int) {
	of := &s.Messages
	switch c.Lane {
	case hidden.Queue:
		of = &s.Timers
	case hidden.Tasks:
		of = &s.Tasks
	case hidden.Parked:
		of = &s.Parked
	}
	*of = max(*of+int64(n), 0)
	bytes := int64(n * size)
	s.Bytes = max(s.Bytes+bytes, 0)
	if c.Lane.IsOutbox() {
		s.outgoing = max(s.outgoing+bytes, 0)
	}
	switch {
	case c.isRetention():
		s.retained = max(s.retained+bytes, 0)
	case c.Chain == Chain{}:
		return
	case n < 0:
		s.groups.remove(c.Chain, -bytes)
		sizes(s.chains[:]).remove(c.Chain, -bytes) // also of a group, which release 7 lists there
	case c.Chain.OfGroup:
		s.groups.add(c.Chain, bytes)
	case s.Bytes-s.retained > watchedFrom:
		sizes(s.chains[:]).add(c.Chain, bytes, largeChain)
	}
}

// Recount counts the calls anew. That is needed after records have arrived without a command of this partition.
func (store Store) Recount() error {
	store.save(store.recounted(store.state()))
	return store.Tx.Err()
}

func (store Store) recounted(old state) state {
	s := state{lastID: old.lastID, partition: int64(store.Tx.Partition()), partitions: int64(store.Partitions), catalog: min(old.catalog, catalogPartial)}
	s.itemized = 1
	_ = store.Scan([]byte(hidden.Outboxes), func(key []byte, r vnodes.Record) bool { // a failure sticks to the Tx
		if n := hidden.LaneSize(key); n > 0 && !r.Deleted() && !isChore(r.Value) {
			c, err := Parse(key, r.Value)
			if err != nil { // whoever runs it reports that
				c.Lane = hidden.Lane(key[:n])
			}
			s.count(&c, 1, len(key)+len(r.Value))
			s.lastID = max(s.lastID, int64(hidden.CallID(key)))
		}
		return true
	})
	return s
}

// state reads the partition's state, or counts it if hidden.Place has dropped it or an older release has written it.
func (store Store) state() (s state) {
	s.parse(store.Peek(stateKey))
	if s.partition != int64(store.Tx.Partition()) || s.partitions != int64(store.Partitions) || !s.Itemized() {
		s = store.recounted(s)
	}
	if s.Parked == 0 {
		s.named = 1
	}
	return s
}

// change changes the partition's state.
func (store Store) change(fn func(*state)) {
	s := store.state()
	fn(&s)
	store.save(s)
}

func (store Store) save(s state) {
	value := make([]byte, 0, 64)
	for _, n := range s.numbers() {
		if *n == 0 { // most are
			value = append(value, 0)
			continue
		}
		value = binary.AppendVarint(value, *n)
	}
	if len(s.groups) > 0 {
		value = binary.AppendVarint(value, int64(len(s.groups)))
		value = s.groups.append(value)
	}
	store.PutRecord(stateKey, value)
}

// CountParked counts the parked calls of a partition whose state hidden.Place has dropped.
func CountParked(scan Scan) (n int64, err error) {
	err = scan([]byte(hidden.Parked), func(key []byte, r vnodes.Record) bool {
		if hidden.Parked.Has(key) && !r.Deleted() {
			n++
		}
		return hidden.Parked.Has(key)
	})
	return n, err
}

// Counts returns the partition's counts.
func (store Store) Counts() Counts { return store.state().Counts }

// nextID gives out an ID. IDs follow the time, so that they keep rising after a restore.
func (s *state) nextID(now time.Time) uint64 {
	s.lastID = max(s.lastID+1, int64(hidden.Time(now)))
	return uint64(s.lastID)
}

// NextID gives out an ID that no call will get.
func (store Store) NextID() (id uint64) {
	store.change(func(s *state) { id = s.nextID(store.Tx.Now()) })
	return id
}

// LastID returns the highest ID that the partition has given out.
func (store Store) LastID() uint64 { return uint64(store.state().lastID) }

// ReserveID makes all later IDs higher than that of a call which has come from elsewhere.
func (store Store) ReserveID(id uint64) {
	store.change(func(s *state) { s.lastID = max(s.lastID, int64(id)) })
}

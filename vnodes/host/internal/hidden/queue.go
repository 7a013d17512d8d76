package hidden

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

const (
	// MaxPending is how many bytes of calls a partition may have before it refuses callers who add more.
	MaxPending = 64 << 20
	// MaxBody is the longest command or task that can be deferred.
	MaxBody = 1 << 20
)

// Counts are the calls of a partition.
type Counts struct {
	Timers   int64 // and other calls that wait to run here: retries and results
	Messages int64
	Tasks    int64
	Parked   int64
	Bytes    int64 // of all their records
}

// state is the record under tagState: varints in the order of numbers.
type state struct {
	Counts
	lastID                int64
	partition, partitions int64 // where it was counted
	named                 int64 // 1 if every parked timer has the record of its name: see parkedName
}

// StateKey is the key of the record that ParseCounts reads.
const StateKey = Prefix + string(tagState)

func (s *state) numbers() [9]*int64 {
	return [...]*int64{&s.partition, &s.partitions, &s.lastID, &s.Timers, &s.Messages, &s.Tasks, &s.Parked, &s.Bytes, &s.named}
}

func (s *state) parse(b []byte) {
	for _, n := range s.numbers() {
		v, size := binary.Varint(b)
		*n, b = v, b[max(size, 0):]
	}
}

// ParseCounts reads the value under StateKey.
func ParseCounts(value []byte) Counts {
	var s state
	s.parse(value)
	return s.Counts
}

// count adds n calls of size bytes each to a lane. A restore into a running service may have left a count too low.
func (s *state) count(l Lane, n, size int) {
	of := &s.Messages
	switch l {
	case Queue:
		of = &s.Timers
	case Tasks:
		of = &s.Tasks
	case parked:
		of = &s.Parked
	}
	*of, s.Bytes = max(*of+int64(n), 0), max(s.Bytes+int64(n*size), 0)
}

// Calls is the deferred calls of a partition, as one command sees them. A failure sticks to its Tx.
type Calls struct {
	Tx         *vnodes.Tx // sees hidden records
	Partitions int        // of the ring
	Origin     *Origin    // of the deferred command that is running; nil if tasks are not named after one
	// Limited refuses new calls beyond MaxPending. Deferred commands are not limited: two partitions that are both
	// full could otherwise not take each other's messages.
	Limited bool
	// Freed counts the bytes of calls that the command has deleted and not replaced; optional. It may use them again
	// although it is Limited.
	Freed *int
	Ring  *ring.Ring // for Serve
}

// refuses reports whether a partition with that many bytes of calls refuses one more of that size. A call that replaces
// a smaller one passes too, up to twice the limit.
func (q Calls) refuses(pending int64, size int) bool {
	if !q.Limited || pending <= MaxPending {
		return false
	}
	if q.Freed == nil || *q.Freed <= 0 {
		return true
	}
	return size > *q.Freed && pending > 2*MaxPending
}

func (q Calls) free(size int) {
	if q.Freed != nil {
		*q.Freed = max(*q.Freed+size, 0)
	}
}

// Recount counts the calls anew. That is needed after records have arrived without a command of this partition.
func (q Calls) Recount() error {
	q.change(q.recount)
	return q.Tx.Err()
}

func (q Calls) recount(s *state) {
	*s = state{lastID: s.lastID, partition: int64(q.Tx.Partition()), partitions: int64(q.Partitions)}
	q.Tx.Ascend([]byte(outboxes), func(key []byte, r vnodes.Record) bool {
		if n := laneSize(key); n > 0 && !r.Deleted() && !isChore(r.Value) {
			s.count(Lane(key[:n]), 1, len(key)+len(r.Value))
			s.lastID = max(s.lastID, int64(binary.BigEndian.Uint64(key[n+8:])))
		}
		return Is(key)
	})
}

// state reads the partition's state, or counts it if Place has dropped it.
func (q Calls) state() (s state) {
	value, _ := q.Tx.Get([]byte(StateKey))
	s.parse(value)
	if s.partition != int64(q.Tx.Partition()) || s.partitions != int64(q.Partitions) {
		q.recount(&s)
	}
	if s.Parked == 0 {
		s.named = 1
	}
	return s
}

// change changes the partition's state.
func (q Calls) change(fn func(*state)) {
	s := q.state()
	fn(&s)
	value := make([]byte, 0, 48)
	for _, n := range s.numbers() {
		value = binary.AppendVarint(value, *n)
	}
	q.Tx.Put([]byte(StateKey), value)
}

// put stores c, and gives it an ID if it has none. IDs follow the time, so that they keep rising after a restore.
func (q Calls) put(c *Call) (err error) {
	q.change(func(s *state) {
		if c.ID == 0 {
			s.lastID = max(s.lastID+1, int64(Time(q.Tx.Now())))
			c.ID = uint64(s.lastID)
		}
		c.Time = cmp.Or(c.Time, c.ID)
		key, value := c.RecordKey(), c.value()
		if q.refuses(s.Bytes, len(key)+len(value)) {
			err = wire.Errorf(wire.Overload, "partition %d has over %d MiB of timers, messages and tasks: try again when some have run, "+
				"and look for parked calls and paused services", s.partition, MaxPending>>20)
			return
		}
		q.Tx.Put(key, value)
		q.free(-len(key) - len(value))
		if c.Kind != Chore {
			s.count(c.Lane, 1, len(key)+len(value))
		}
		if c.Kind == Timer && c.Lane == Queue {
			q.Tx.Put(c.nameKey(), key[len(Queue):len(Queue)+16])
		}
	})
	if err == nil && c.Kind == Timer && c.Lane == parked {
		err = q.name(c)
	}
	return cmp.Or(err, q.Tx.Err())
}

// take deletes the call under key, and returns it; false if there is none.
func (q Calls) take(key []byte) (Call, bool, error) {
	value, ok := q.Tx.Get(key)
	if !ok {
		return Call{}, false, q.Tx.Err()
	}
	c, err := ParseCall(key, value)
	if err != nil {
		return c, false, err
	}
	if c.Kind != Chore {
		q.change(func(s *state) { s.count(c.Lane, -1, len(key)+len(value)) })
	}
	q.Tx.Delete(key)
	q.free(len(key) + len(value))
	if c.Kind == Timer && (c.Lane == Queue || q.isNamed(&c)) {
		q.Tx.Delete(c.nameKey())
	}
	return c, true, q.Tx.Err()
}

// add stores a new call.
func (q Calls) add(c Call) error {
	if len(c.Body) > MaxBody {
		return wire.Errorf(wire.TooLarge, "a %v of %d bytes, and at most %d can wait: store the data in a record, and pass its key", c.Kind, len(c.Body), MaxBody)
	}
	return q.put(&c)
}

// At sets the owner's timer of that name.
func (q Calls) At(o Owner, name string, when time.Time, cmd []byte) error {
	if err := q.Cancel(o, name); err != nil {
		return err
	}
	// No call is due in the past, so that a step need not look among the tombstones there.
	return q.add(Call{Lane: Queue, Time: max(Time(when), Time(q.Tx.Now())), Owner: o, Kind: Timer, Name: name, Body: cmd})
}

// Send adds a message for an owner in partition p of a service. from is as in Call.
func (q Calls) Send(from []byte, service uint32, p ring.Partition, to Owner, cmd []byte) error {
	return q.add(Call{Lane: Lane(pairKey(tagOutbox, service, p)), Owner: to, From: from, Kind: Message, Body: cmd})
}

// Start adds a task.
func (q Calls) Start(o Owner, task []byte) error {
	return q.add(Call{Lane: Tasks, Time: Time(q.Tx.Now()), Owner: o, Kind: Task, Name: q.Origin.nextName(), Body: task})
}

// Scan is the type of Store.Ascend.
type Scan = func(from []byte, fn func(key []byte, r vnodes.Record) bool) error

func (q Calls) scan(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	q.Tx.Ascend(from, fn)
	return q.Tx.Err()
}

// each calls fn with the calls of a lane from time t on, until fn returns false. The slices are copies.
func each(scan Scan, l Lane, t uint64, fn func(Call) bool) (err error) {
	failed := scan(l.from(t), func(key []byte, r vnodes.Record) bool {
		if !l.has(key) || r.Deleted() {
			return l.has(key)
		}
		var c Call
		c, err = ParseCall(bytes.Clone(key), bytes.Clone(r.Value))
		return err == nil && fn(c)
	})
	return cmp.Or(failed, err)
}

// First returns the time of the first call of a lane from time t on; 0 if there is none.
func First(scan Scan, l Lane, t uint64) (first uint64, err error) {
	err = each(scan, l, t, func(c Call) bool { first = c.Time; return false })
	return first, err
}

// CountParked counts the parked calls of a partition whose state Place has dropped.
func CountParked(scan Scan) (n int64, err error) {
	err = scan([]byte(parked), func(key []byte, r vnodes.Record) bool {
		if parked.has(key) && !r.Deleted() {
			n++
		}
		return parked.has(key)
	})
	return n, err
}

// Lanes returns the lanes that have calls, each with the time of its first.
func Lanes(scan Scan) (map[Lane]uint64, error) {
	lanes := make(map[Lane]uint64)
	for from := []byte(outboxes); from != nil; {
		start := from
		from = nil
		err := scan(start, func(key []byte, r vnodes.Record) bool {
			n := laneSize(key)
			if n == 0 || r.Deleted() {
				return Is(key)
			}
			if l, t, ok := Waiting(key); ok {
				lanes[l] = t
			}
			from = append(bytes.Clone(key[:n]), 0xff) // after every time
			return false
		})
		if err != nil {
			return nil, err
		}
	}
	return lanes, nil
}

package hidden

import (
	"bytes"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// A hidden record of a backup is not copied, but made again by what has made it. So a map's header, the names of
// timers and the counts of calls fit the cluster that is restored into, whatever that holds and however many
// partitions it has.

// Pass is a step of a restore. A backup's records come in no particular order.
type Pass uint8

// The passes, in their order.
const (
	PassRecords Pass = iota // the service's own
	PassMaps                // once the partition's cuts are known
	PassCalls               // once all partitions have their records: a call may run at once
	PassNever
)

// Stage divides PassCalls, so that a restored call does not pass an earlier message of the same keys. Each stage ends in
// all partitions before the next begins, and the messages of a stage are restored in the order of their keys.
type Stage uint8

// The stages, in their order.
const (
	StageTaken  Stage = iota // messages that wait at their target
	StageUnsent              // those in outboxes
	StageOthers              // timers and tasks, which may send more
)

// StageOf returns the stage of a record of PassCalls, and StageOthers for any other.
func StageOf(key, value []byte) Stage {
	if InOutbox(key) {
		return StageUnsent
	}
	if c, err := ParseCall(key, value); err == nil && c.waits() {
		return StageTaken
	}
	return StageOthers
}

// Sieve says in which pass the records of one partition of a backup are restored. The zero value is ready.
type Sieve struct {
	cuts map[string]*header // by the prefix of their map
}

// Pass returns the pass of a record. That of a map's entry is final once all records have been seen.
func (s *Sieve) Pass(key, value []byte) Pass {
	if !Is(key) {
		return PassRecords
	}
	if c, err := ParseCall(key, value); err == nil && c.Kind != Chore {
		return PassCalls
	}
	_, at, ok := cutMapKey(key)
	if !ok {
		return PassNever
	}
	prefix := key[:len(key)-len(at)]
	if at == atHeader {
		if h, err := parseHeader(value); err == nil && len(h.cuts) > 0 {
			if s.cuts == nil {
				s.cuts = make(map[string]*header)
			}
			s.cuts[string(prefix)] = h
		}
		return PassNever
	}
	f := fields{rest: value}
	if h := s.cuts[string(prefix)]; h != nil && h.deleted(&entry{at: at, generation: f.number()}) {
		return PassNever
	}
	return PassMaps
}

// cutMapKey returns the map that a record belongs to, without its Tx, and the record's position.
func cutMapKey(key []byte) (m Map, at string, ok bool) {
	rest, tagged := bytes.CutPrefix(key, []byte(Prefix+string(tagMap)))
	o, rest, owned := cutOwner(rest)
	name, rest, named := wire.CutBytes(rest)
	return Map{Owner: o, Name: string(name)}, string(rest), tagged && owned && named && len(rest) > 0
}

// Identity tells the calls of a partition apart. Their IDs may not, once those of several are restored into one.
func (c *Call) Identity() uint64 { return c.ID ^ xxhash.Sum64(c.Key) ^ 3*xxhash.Sum64String(c.Bucket) }

// Restore stores a hidden record of a backup, under the key that Place has given it. records is as in Map.
func (q Calls) Restore(records Records, key, value []byte) error {
	if m, at, ok := cutMapKey(key); ok {
		m.Tx, m.Records, m.Passed = q.Tx, records, q.Tx.Passed
		return m.restore(at, value)
	}
	if laneSize(key) == 0 {
		return nil
	}
	c, err := ParseCall(key, value)
	if err != nil || c.Kind == Chore {
		return err
	}
	if _, out := c.Lane.Target(); out {
		return q.restoreMessage(&c)
	}
	if c.waits() {
		return q.restoreWaiting(&c)
	}
	if _, _, err = q.take(key); err == nil && c.Kind == Timer && c.Lane == Queue {
		err = q.Cancel(c.Owner, c.Name)
	}
	if err != nil {
		return err
	}
	q.change(func(s *state) { s.lastID = max(s.lastID, int64(c.ID)) })
	return q.put(&c)
}

// RestoredKey is deleted by a command that restores messages into an outbox that is in use. Runners then search for
// them, since their IDs may be those of messages that are long delivered.
const RestoredKey = Prefix + string(tagRestored)

// Anywhere stands for the lanes in which a runner is to search.
const Anywhere = Lane(RestoredKey)

// InOutbox reports whether key is that of a message which is not delivered yet.
func InOutbox(key []byte) bool { return Lane(outboxes).has(key) && laneSize(key) > 0 }

var errDelivering = wire.Errorf(wire.Busy, "messages cannot be restored while later ones are being delivered: "+
	"see ringcore cluster status for partitions that are unavailable")

// restoreMessage puts a message back into its outbox. It keeps its ID, and so its place among the others: those that
// still wait there, those sent since, and those that are restored before or after it.
func (q Calls) restoreMessage(c *Call) error {
	// No number is below its message's ID. One that may be in a batch, or before one, would change that batch's numbers.
	if e := q.sending().of(c.Lane); e != nil && c.ID <= e.last {
		return errDelivering
	}
	if _, waits := q.Tx.Get(c.RecordKey()); waits {
		return nil
	}
	if _, used := q.head(c.Lane); used {
		q.rewind(c.Lane, c.ID)
		q.Tx.Delete([]byte(RestoredKey))
	}
	q.change(func(s *state) { s.lastID = max(s.lastID, int64(c.ID)) })
	return q.put(c)
}

// restoreWaiting puts a message back among those of its pair, whose hour begins anew if none waits.
func (q Calls) restoreWaiting(c *Call) error {
	p, waiting := q.pairOf(c)
	if waiting {
		c.Time = p.due
		if _, there := q.Tx.Get(c.RecordKey()); there {
			return nil
		}
	}
	q.change(func(s *state) { s.lastID = max(s.lastID, int64(c.ID)) })
	return q.wait(p, c)
}

func (m *Map) restore(at string, value []byte) error {
	if at == atHeader {
		h, err := parseHeader(value)
		if err == nil && len(h.cuts) > 0 { // the sender has no Sieve
			err = wire.Errorf(wire.Refused, "the backup has deleted entries of the map %q that this client would bring back: restore with a newer ringcore", m.Name)
		}
		return err
	}
	f, expires := fields{rest: value}, time.Time{}
	if _, t := f.number(), f.number(); t != 0 {
		expires = time.UnixMicro(int64(t))
	}
	if f.err != nil {
		return f.err
	}
	return m.Put([]byte(at[len(atFirst):]), f.rest, expires)
}

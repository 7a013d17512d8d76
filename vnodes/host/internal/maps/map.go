package maps

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// The records of a map begin with Prefix | TagMap | owner | uvarint len, name. What follows is a position:
//
//	0         its header, if it has one
//	1 | key   an entry: uvarint origin | uvarint expiry, or 0 | rest: value
const (
	atHeader = "\x00"
	atFirst  = "\x01"
	atEnd    = "\x02"
)

// maxMapKey is the longest key of an entry, and the longest name.
const maxMapKey = 4 << 10

// Records is what a Map scans.
type Records interface {
	// Scan visits what Tx.Get sees under a prefix: from the key from on or, descending, below it. from has the prefix too.
	Scan(prefix, from []byte, descending bool, fn func(key []byte, r vnodes.Record) bool) error
}

// RecordsFunc is a function as Records.
type RecordsFunc func(prefix, from []byte, descending bool, fn func(key []byte, r vnodes.Record) bool) error

// Scan implements Records.
func (f RecordsFunc) Scan(prefix, from []byte, descending bool, fn func(key []byte, r vnodes.Record) bool) error {
	return f(prefix, from, descending, fn)
}

// Clock says whether an entry has expired.
type Clock interface{ Passed(time.Time) bool }

// ClockFunc is a function as a Clock.
type ClockFunc func(time.Time) bool

// Passed implements Clock.
func (f ClockFunc) Passed(t time.Time) bool { return f(t) }

// Map is an owner's ordered records under a name, as one call sees them. It implements bridge.Map.
type Map struct {
	Tx      *vnodes.Tx // sees hidden records
	Records Records
	Clock   Clock // the user's Tx
	hidden.Owner
	Name string

	// Exclusive says that the map's records change only through this Map. It then does not read again what it knows.
	Exclusive bool
	headless  bool  // the map has no header
	lastRead  entry // by Get, unless the map has been written since

	scratch []byte    // see briefKey
	room    [112]byte // for scratch, unless the keys are long
}

// entry is a record of a map.
type entry struct {
	at        string // its position
	origin    uint64 // see birth.go
	born      uint64 // its birth; of a tombstone, the stamp time of the deletion
	expires   uint64
	value     []byte
	tombstone bool
}

var errDamaged = wire.Errorf(wire.Corrupt, "a record of a map does not parse")

func parseEntry(at string, r *vnodes.Record) (entry, error) {
	e := entry{at: at, tombstone: r.Deleted(), born: r.Stamp.Time}
	if e.tombstone {
		return e, nil
	}
	f := fields{rest: r.Value}
	e.origin = f.number()
	e.born = birthOf(e.origin, r.Stamp.Time)
	e.expires = f.number()
	e.value = f.rest
	return e, f.err
}

// keyRoom is the spare capacity of a key's buffer. It holds the lengths in the key, and a short position after a KeyPrefix.
const keyRoom = 24

// key is the key of the record at a position.
func (m *Map) key(at string) []byte {
	b := make([]byte, 0, len(hidden.Prefix)+keyRoom+len(m.Bucket)+len(m.Key)+len(m.Name)+len(at))
	return append(m.appendPrefix(b), at...)
}

func (m *Map) appendPrefix(b []byte) []byte {
	b = append(b, hidden.Prefix+string(hidden.TagMap)...)
	return wire.AppendString(m.Owner.Append(b), m.Name)
}

// briefKey is key, valid until its next call.
func (m *Map) briefKey(at string) []byte {
	if m.scratch == nil {
		m.scratch = m.appendPrefix(m.room[:0])
	}
	return append(m.scratch, at...)
}

// KeyPrefix begins the keys of all records of m.
func (m *Map) KeyPrefix() []byte { return m.key("") }

// entry reads the record at a position; a tombstone if there is none.
func (m *Map) entry(at string) entry {
	r, ok := m.Tx.Record(m.briefKey(at))
	if !ok {
		return entry{at: at, tombstone: true}
	}
	e, err := parseEntry(at, &r)
	m.Tx.Fail(err)
	return e
}

// shows reports whether readers see e.
func (m *Map) shows(h *header, e *entry) bool {
	return !h.deleted(e) && (e.expires == 0 || !m.Clock.Passed(time.UnixMicro(int64(e.expires))))
}

// maxRereads is how often Get starts again because a command may have overtaken it.
const maxRereads = 8

// Get returns the value under key.
func (m *Map) Get(key []byte) ([]byte, bool, error) {
	h := m.header() // first: beside commands, a later one may lack the purge of an entry that was read before its removal
	e := m.entry(atFirst + string(key))
	// A generation above the header's is that of a purge made meanwhile or, if it stays so, of an earlier header.
	for n := 0; n < maxRereads && e.origin > h.generation && h.deleted(&e); n++ {
		h = m.header()
		e = m.entry(e.at)
	}
	if m.Exclusive {
		m.lastRead = e
	}
	if m.shows(h, &e) {
		return e.value, true, m.Tx.Err()
	}
	return nil, false, m.Tx.Err()
}

// Scan calls fn with the entries from the key from up to the key to, until fn returns false.
func (m *Map) Scan(from, to []byte, descending bool, fn func(key, value []byte) bool) error {
	h := m.header()
	m.walk(h.gaps, between(from, to), descending, func(e *entry) bool {
		return !m.shows(h, e) || fn([]byte(e.at[len(atFirst):]), e.value)
	})
	return m.Tx.Err()
}

// Put stores a value until it expires; for ever if that time is zero.
func (m *Map) Put(key, value []byte, expires time.Time) error {
	if n := max(len(key), len(m.Name)); n > maxMapKey {
		return wire.Errorf(wire.TooLarge, "a map's name or key is %d bytes long, over %d: use a hash of it", n, maxMapKey)
	}
	if !expires.IsZero() && m.Clock.Passed(expires) {
		return m.Delete(key)
	}
	e := entry{at: atFirst + string(key)}
	h := m.header()
	wasInGap := h.fill(e.at)
	if wasInGap {
		m.save(h)
	}
	if !expires.IsZero() {
		e.expires = hidden.Time(expires)
	}
	old := m.lastRead
	if old.at != e.at {
		old = m.entry(e.at)
	}
	m.lastRead = entry{}
	e.origin = h.originAfter(&old)
	m.moveChore(e.at, old.expires, e.expires)
	const usualSize = 512 // on the stack, since Tx.Put copies it
	b := binary.AppendUvarint(binary.AppendUvarint(make([]byte, 0, usualSize), e.origin), e.expires)
	m.Tx.Put(m.briefKey(e.at), append(b, value...))
	return m.Tx.Err()
}

// Replace changes the value under key, if there is one, and leaves its expiry.
func (m *Map) Replace(key, value []byte) error {
	e := m.entry(atFirst + string(key))
	if !m.shows(m.header(), &e) {
		return m.Tx.Err()
	}
	var expires time.Time
	if e.expires != 0 {
		expires = time.UnixMicro(int64(e.expires))
	}
	return m.Put(key, value, expires)
}

// Delete deletes the entry under key.
func (m *Map) Delete(key []byte) error {
	if e := m.entry(atFirst + string(key)); !e.tombstone {
		m.remove(&e)
		if sampled(e.at) {
			m.noteGap(m.header(), span{e.at, after(e.at), 1})
		}
	}
	return m.Tx.Err()
}

// DeleteRange deletes the entries from the key from up to the key to. More than a batch is left to the map's chore.
func (m *Map) DeleteRange(from, to []byte) error {
	h := m.header()
	s := between(from, to)
	found, all := m.batch(h.gaps, s)
	if len(found) == 0 {
		return m.Tx.Err()
	}
	gap := span{found[0].at, after(found[len(found)-1].at), uint64(len(found))}
	worthNoting := !all || len(found) >= minGap
	if all {
		for i := range found {
			m.remove(&found[i])
			worthNoting = worthNoting || sampled(found[i].at)
		}
	} else {
		m.walk(h.gaps, s, true, func(last *entry) bool {
			gap.to = after(last.at)
			gap.n = purgeWeight
			return false
		})
		h.generation = cmp.Or(h.generation, uint64(m.Tx.Now().UnixNano())) + 1
		h.purges = append(h.purges, span{gap.from, gap.to, h.generation})
	}
	if worthNoting {
		m.noteGap(h, gap)
	}
	return m.Tx.Err()
}

// remove deletes e's record and its chore.
func (m *Map) remove(e *entry) {
	m.lastRead = entry{}
	if !e.tombstone {
		m.Tx.Delete(m.briefKey(e.at))
		m.moveChore(e.at, e.expires, 0)
	}
}

// A batch is how much one command deletes of a range.
const (
	batchEntries  = 256
	batchKeyBytes = 64 << 10
)

// batch returns the first records of s outside the gaps, without their values, and whether that is all of them.
func (m *Map) batch(gaps []span, s span) (found []entry, all bool) {
	size := 0
	all = m.walk(gaps, s, false, func(e *entry) bool {
		if len(found) == batchEntries || size > batchKeyBytes {
			return false
		}
		e.value = nil
		found = append(found, *e)
		size = size + len(m.Key) + len(m.Name) + len(e.at)
		return true
	})
	return found, all
}

// walk calls fn with the records of s outside the gaps, deleted ones too. It reports whether it has reached the end.
func (m *Map) walk(gaps []span, s span, descending bool, fn func(*entry) bool) bool {
	prefix := m.KeyPrefix()
	more := m.Tx.Err() == nil
	var e entry
	for _, part := range s.without(gaps, descending) {
		start := part.from
		if descending {
			start = part.to
		}
		m.Tx.Fail(m.Records.Scan(prefix, m.key(start), descending, func(key []byte, r vnodes.Record) bool {
			at := key[len(prefix):]
			if !part.has(string(at)) {
				return false
			}
			var err error
			e, err = parseEntry(string(at), &r)
			m.Tx.Fail(err)
			more = m.Tx.Err() == nil && fn(&e)
			return more
		}))
		if !more {
			break
		}
	}
	return more && m.Tx.Err() == nil
}

// parseKey returns the map that a record belongs to, without its Tx, and the record's position.
func parseKey(key []byte) (m Map, at string, ok bool) {
	rest, tagged := bytes.CutPrefix(key, []byte(hidden.Prefix+string(hidden.TagMap)))
	o, rest, owned := hidden.ParseOwner(rest)
	name, rest, named := wire.CutBytes(rest)
	return Map{Owner: o, Name: string(name)}, string(rest), tagged && owned && named && len(rest) > 0
}

// Is reports whether key belongs to a map's record.
func Is(key []byte) bool {
	_, _, ok := parseKey(key)
	return ok
}

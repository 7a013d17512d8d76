package maps

import (
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// A chore is a call in the queue that maintains one record of a map: it deletes an entry that has expired, or does
// what the header asks for. The record says when its chore is due, and the ID is a hash of the body, so a chore can
// be moved without a name. Chores are neither counted nor listed.
//
//	Prefix | uvarint len, the map's name | rest: position

// tidyEvery is how often a header is checked for gaps whose tombstones are gone.
const tidyEvery = 24 * time.Hour

// expirySpread is over how many microseconds the chores of one expiry are spread: a step reads the tombstones of
// all calls of its time.
const expirySpread = 1024

// moveChore makes the chore of a position due at another time; 0 stands for no chore.
func (m *Map) moveChore(at string, was, due uint64) {
	if was == due {
		return
	}
	c := calls.Call{Lane: hidden.Queue, Owner: m.Owner, Kind: calls.Chore, Body: append(wire.AppendString([]byte(hidden.Prefix), m.Name), at...)}
	c.ID = xxhash.Sum64(c.Body)
	var delay uint64
	if at != atHeader {
		delay = c.ID % expirySpread
	}
	if was != 0 {
		c.Time = was + delay
		m.Tx.Delete(c.RecordKey())
	}
	if due != 0 {
		c.Time = due + delay
		m.Tx.Put(c.RecordKey(), c.Value())
	}
}

// RunChore runs the body of a chore of m's owner, which names the map.
func (m *Map) RunChore(body []byte) error {
	f := fields{rest: body[len(hidden.Prefix):]}
	m.Name = f.text()
	m.scratch = nil
	if f.err != nil {
		return f.err
	}
	at := string(f.rest)
	if at == atHeader {
		m.tidy(m.header())
		return m.Tx.Err()
	}
	if e := m.entry(at); e.expires != 0 && m.Clock.Passed(time.UnixMicro(int64(e.expires))) {
		m.Tx.Fail(m.Delete([]byte(at[len(atFirst):])))
		if sampled(at) {
			m.trimFront(m.header())
		}
	}
	return m.Tx.Err()
}

// trimFront removes a batch of the expired entries that the map begins with. Those of one expiry would otherwise go
// in the order of their hashes, and leave no gap.
func (m *Map) trimFront(h *header) {
	found, _ := m.batch(h.gaps, between(nil, nil))
	n := 0
	for ; n < len(found) && !m.shows(h, &found[n]); n++ {
		m.remove(&found[n])
	}
	if n >= minGap {
		m.noteGap(h, span{found[0].at, after(found[n-1].at), uint64(n)})
	}
}

// tidy removes a batch of the oldest purge. Without one it forgets the gaps that no longer help, and the header with
// the last of them.
func (m *Map) tidy(h *header) {
	m.moveChore(atHeader, h.due, 0)
	h.due = 0
	if len(h.purges) > 0 {
		m.sweep(h)
		m.save(h)
		return
	}
	h.gaps = slices.DeleteFunc(h.gaps, func(g span) bool {
		n := 0
		return m.walk(nil, g, false, func(*entry) bool {
			n++
			return n < minGap
		})
	})
	if len(h.gaps) > 0 {
		m.save(h)
	} else {
		m.Tx.Delete(m.key(atHeader))
	}
}

func (m *Map) sweep(h *header) {
	found, all := m.batch(nil, h.purges[0])
	for i := range found {
		if h.deleted(&found[i]) {
			m.remove(&found[i])
		}
	}
	if all {
		h.purges = h.purges[1:]
	} else if len(found) > 0 {
		h.purges[0].from = after(found[len(found)-1].at)
	}
}

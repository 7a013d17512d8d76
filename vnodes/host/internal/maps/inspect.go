package maps

import (
	"bytes"
	"time"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// Reader finds the entries among the records of maps, which it must be given in key order.
type Reader struct {
	Passed func(time.Time) bool

	prefix []byte  // of the map that it is in
	header *header // of that map; it comes before the entries
}

// Found is a record of a map.
type Found struct {
	Owner      hidden.Owner
	Map        string
	Shown      bool // it is an entry, and neither deleted nor expired
	Key, Value []byte
}

// Next takes the next record, whose memory the result shares.
func (r *Reader) Next(key, value []byte) (Found, error) {
	m, at, ok := parseKey(key)
	if !ok {
		return Found{}, errDamaged
	}
	if prefix := key[:len(key)-len(at)]; !bytes.Equal(prefix, r.prefix) {
		r.prefix = bytes.Clone(prefix)
		r.header = new(header)
	}
	found := Found{Owner: m.Owner, Map: m.Name}
	if at == atHeader {
		h, err := parseHeader(value)
		r.header = h
		return found, err
	}
	e, err := parseEntry(at, &vnodes.Record{Value: value})
	m.Clock = ClockFunc(r.Passed)
	found.Shown = m.shows(r.header, &e)
	found.Key = []byte(at[len(atFirst):])
	found.Value = e.value
	return found, err
}

package maps

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
)

// Sieve finds the entries to restore among the records of one partition of a backup. The zero value is ready.
type Sieve struct {
	headers map[string]*header // those with purges, by the prefix of their map
}

// Sift notes a record, and reports whether it is an entry that is not deleted. That is final once it has seen all records.
func (s *Sieve) Sift(key, value []byte) bool {
	_, at, ok := parseKey(key)
	if !ok {
		return false
	}
	prefix := key[:len(key)-len(at)]
	if at == atHeader {
		if h, err := parseHeader(value); err == nil && len(h.purges) > 0 {
			if s.headers == nil {
				s.headers = make(map[string]*header)
			}
			s.headers[string(prefix)] = h
		}
		return false
	}
	f := fields{rest: value}
	h := s.headers[string(prefix)]
	return h == nil || !h.deleted(&entry{at: at, origin: f.number()})
}

// Restore stores a map's record from a backup. tx and records are as in Map.
func Restore(tx *vnodes.Tx, records Records, key, value []byte) error {
	m, at, ok := parseKey(key)
	if !ok {
		return errDamaged
	}
	m.Tx = tx
	m.Records = records
	m.Clock = tx
	return m.restore(at, value)
}

func (m *Map) restore(at string, value []byte) error {
	if at == atHeader {
		h, err := parseHeader(value)
		if err == nil && len(h.purges) > 0 { // the sender has no Sieve
			err = wire.Errorf(wire.Refused, "the backup has deleted entries of the map %q that this client would bring back: restore with a newer ringcore", m.Name)
		}
		return err
	}
	f := fields{rest: value}
	f.number() // the origin, which means nothing to this cluster's header
	var expires time.Time
	if t := f.number(); t != 0 {
		expires = time.UnixMicro(int64(t))
	}
	if f.err != nil {
		return f.err
	}
	return m.Put([]byte(at[len(atFirst):]), f.rest, expires)
}

package background

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// A stored schedule is
//
//	entries | xxhash64 of them u64
//	entry: uvarint length, key | kind u8 | due u64
//
// The first entry has the version of the store's file as its key, and the time of the recheck. Zones are in key order.
const (
	headEntry    = 'H'
	keyEntry     = 'K'
	zoneEntry    = 'Z'
	unknownEntry = 'U' // a zone that needs a survey
)

// recheckAfter is how long a restored schedule is trusted. The program that has restarted may have another Expires.
const recheckAfter = 7 * 24 * time.Hour

// Encode returns the stored form of s, for one version of the store's file.
func (s *Schedule) Encode(version []byte) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsaved = false
	b := appendEntry(nil, string(version), headEntry, s.recheck)
	for key, t := range s.keys {
		b = appendEntry(b, key, keyEntry, t.due)
	}
	for _, z := range s.zones {
		kind := byte(zoneEntry)
		if z.unknown {
			kind = unknownEntry
		}
		b = appendEntry(b, z.first, kind, z.due)
	}
	return binary.BigEndian.AppendUint64(b, xxhash.Sum64(b))
}

func appendEntry(b []byte, key string, kind byte, due Due) []byte {
	b = wire.AppendBytes(b, []byte(key))
	b = append(b, kind)
	return binary.BigEndian.AppendUint64(b, uint64(due))
}

// Restore undoes Encode. It returns nil if b is damaged, or is of another version of the file.
func Restore(b, version []byte) *Schedule {
	end := len(b) - 8
	if end < 0 || xxhash.Sum64(b[:end]) != binary.BigEndian.Uint64(b[end:]) || !bytes.HasPrefix(b, wire.AppendBytes(nil, version)) {
		return nil
	}
	s := &Schedule{keys: make(map[string]*times)}
	for b = b[:end]; len(b) > 0; {
		key, rest, ok := wire.CutBytes(b)
		if !ok || len(rest) < 1+8 {
			return nil
		}
		due := Due(binary.BigEndian.Uint64(rest[1:]))
		switch kind := rest[0]; kind {
		case headEntry:
			s.recheck = min(due, DueAt(time.Now().Add(recheckAfter)))
			s.unsaved = s.recheck != due
		case keyEntry:
			s.keys[string(key)] = &times{due, Never}
		case zoneEntry, unknownEntry:
			s.zones = append(s.zones, zone{first: string(key), times: times{due, Never}, unknown: kind == unknownEntry})
		default:
			return nil
		}
		b = rest[1+8:]
	}
	if len(s.zones) == 0 || s.zones[0].first != "" {
		return nil
	}
	return s
}

// Recheck has all records surveyed once more, if the schedule was restored long enough ago.
func (s *Schedule) Recheck() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if DueAt(time.Now()) < s.recheck {
		return
	}
	s.recheck = Never
	for i := range s.zones {
		s.zones[i].unknown = true
	}
}

// Unsaved reports whether s should be stored even though the file has not changed.
func (s *Schedule) Unsaved() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unsaved
}

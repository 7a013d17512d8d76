package background

import (
	"maps"
	"math"
	"slices"
	"sort"
	"sync"
	"time"
)

// Due is when the first of some records expires, in milliseconds since 1970.
type Due int64

// Never is the Due of records that do not expire.
const Never Due = math.MaxInt64

// DueAt converts the result of an Expires.
func DueAt(t time.Time) Due {
	if t.IsZero() {
		return Never
	}
	return Due(t.UnixMilli())
}

// These bound the memory of a Schedule to about 500 kB, with keys of a usual length.
const (
	mostKeys   = 512
	longestKey = 256
	mostZones  = 8192
	leastZone  = 64 << 10
)

// ZoneBytes is the size of the pieces in which a store of a size is read.
func ZoneBytes(storeBytes int64) int64 { return max(leastZone, storeBytes/(mostZones/2)) }

// Schedule knows where in a store records may have expired. It lists the first expiring keys singly. For all others it
// divides the keys into zones, and keeps the earliest time of each. A zone is divided as it is read, so the next record
// that expires in it costs a short read.
//
// A time may be too early, and is never too late. The store calls Note for what it appends. One sweeper does
//
//	Begin → sync the store → read records, and durably replace the expired ones → SweptKey, Swept
//
// A record that was noted before Begin is seen by the sweeper, and the time of a later one outlasts Swept.
type Schedule struct {
	mu      sync.Mutex // guards all fields
	keys    map[string]*times
	zones   []zone // sorted; the first begins with the empty key
	recheck Due    // when a schedule that was restored is surveyed again
	unsaved bool   // a survey has learned something since the last Encode
}

type times struct {
	due   Due
	noted Due // of the records that were noted since Begin
}

func (t *times) note(due Due) {
	t.due = min(t.due, due)
	t.noted = min(t.noted, due)
}

// zone is the keys from first up to the next zone.
type zone struct {
	first string
	times
	unknown bool // it may have records that were never noted
}

// NewSchedule returns the schedule of a store. If that has records already, they need a survey.
func NewSchedule(hasRecords bool) *Schedule {
	all := zone{times: times{Never, Never}, unknown: hasRecords}
	return &Schedule{keys: make(map[string]*times), zones: []zone{all}, recheck: Never, unsaved: true}
}

// Note adds a record that the store has appended.
func (s *Schedule) Note(key []byte, due Due) {
	if due == Never {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch t := s.keys[string(key)]; {
	case t != nil:
		t.note(due)
	case len(s.keys) < mostKeys && len(key) <= longestKey:
		s.keys[string(key)] = &times{due, due}
	default:
		s.zones[s.zoneOf(key)].note(due)
	}
}

// zoneOf returns the index of the zone that has key. The caller holds mu.
func (s *Schedule) zoneOf(key []byte) int {
	return sort.Search(len(s.zones), func(i int) bool { return s.zones[i].first > string(key) }) - 1
}

// Begin must precede the sync of the store before each batch of reads.
func (s *Schedule) Begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.keys {
		t.noted = Never
	}
	for i := range s.zones {
		s.zones[i].noted = Never
	}
}

// DueKeys returns the singly listed keys that may have expired at before, sorted.
func (s *Schedule) DueKeys(before Due) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(s.keys)), func(key string) bool { return s.keys[key].due > before })
	slices.Sort(keys)
	return keys
}

// SweptKey takes the time of what is left under one of DueKeys.
func (s *Schedule) SweptKey(key string, due Due) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.keys[key]
	t.due = min(due, t.noted)
	if t.due == Never {
		delete(s.keys, key)
	}
}

// Range is the keys from First up to End, which is not included. An empty End means no limit.
type Range struct{ First, End string }

// NextDue returns the first keys at or after from in which something may have expired at before.
func (s *Schedule) NextDue(from string, before Due) (Range, bool) {
	return s.next(from, func(z *zone) bool { return z.due <= before })
}

// NextUnknown returns the first keys at or after from that need a survey.
func (s *Schedule) NextUnknown(from string) (Range, bool) {
	return s.next(from, func(z *zone) bool { return z.unknown })
}

// next returns a row of wanted zones as one range.
func (s *Schedule) next(from string, wanted func(*zone) bool) (r Range, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.zoneOf([]byte(from))
	for i < len(s.zones) && !wanted(&s.zones[i]) {
		i++
	}
	if i == len(s.zones) {
		return r, false
	}
	r.First = max(from, s.zones[i].first)
	for i < len(s.zones) && wanted(&s.zones[i]) {
		i++
	}
	if i < len(s.zones) {
		r.End = s.zones[i].first
	}
	return r, true
}

// Swept makes one zone of a range whose records have all been read. due is the time of what is left of them.
func (s *Schedule) Swept(r Range, due Due) {
	s.mu.Lock()
	defer s.mu.Unlock()
	from := s.divideAt(r.First)
	to := len(s.zones)
	if r.End != "" {
		to = s.divideAt(r.End)
	}
	swept := zone{first: r.First, times: times{due, Never}}
	for _, z := range s.zones[from:to] {
		swept.note(z.noted)
		s.unsaved = s.unsaved || z.unknown
	}
	s.zones = slices.Replace(s.zones, from, to, swept)
	if len(s.zones) > mostZones {
		s.coarsen(r.End)
	}
}

// divideAt has a zone begin at key, and returns its index. The caller holds mu.
func (s *Schedule) divideAt(key string) int {
	i := s.zoneOf([]byte(key))
	z := s.zones[i]
	if z.first == key {
		return i
	}
	z.first = key
	s.zones = slices.Insert(s.zones, i+1, z)
	return i + 1
}

// coarsen joins the zones in pairs, except at the key where the sweeper continues. The caller holds mu.
func (s *Schedule) coarsen(except string) {
	joined := make([]zone, 0, len(s.zones)/2+2)
	for i, z := range s.zones {
		if i%2 == 0 || z.first == except {
			joined = append(joined, z)
			continue
		}
		last := &joined[len(joined)-1]
		last.due = min(last.due, z.due)
		last.noted = min(last.noted, z.noted)
		last.unknown = last.unknown || z.unknown
	}
	s.zones = joined
}

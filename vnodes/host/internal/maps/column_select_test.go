package maps

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// sortedRecords is a store that counts the bytes that are read.
type sortedRecords struct {
	keys    []string
	records map[string]vnodes.Record
	read    int
}

func (s *sortedRecords) put(o hidden.Owner, name, entry, value string, flags vnodes.RecordFlags) {
	key := string(wire.AppendString(o.KeyPrefix(hidden.TagMap, 0), name)) + atFirst + entry
	s.keys = append(s.keys, key)
	s.records[key] = vnodes.Record{Flags: flags, Value: []byte("\x00\x00" + value)}
}

func (s *sortedRecords) Scan(prefix, from []byte, _ bool, fn func([]byte, vnodes.Record) bool) error {
	first, _ := slices.BinarySearch(s.keys, string(from))
	for _, key := range s.keys[first:] {
		s.read += len(key) + len(s.records[key].Value)
		if !strings.HasPrefix(key, string(prefix)) || !fn([]byte(key), s.records[key]) {
			break
		}
	}
	return nil
}

func TestSelectVisitsTheWantedOwnersInOrderAndInSteps(t *testing.T) {
	r := testenv.Rand(t)
	lengths := []int{1, 2, 3, 3, 3, 130, 257}
	randomKey := func() string {
		key := make([]byte, lengths[r.IntN(len(lengths))])
		for i := range key {
			key[i] = byte(0xe0 + r.IntN(32))
		}
		return string(key)
	}
	store := &sortedRecords{records: make(map[string]vnodes.Record)}
	values := make(map[string]string) // of the column, by owner
	filler := strings.Repeat("x", 1000)
	for range 6000 {
		key := randomKey()
		if _, taken := values[key]; taken {
			continue
		}
		o := hidden.Owner{Key: []byte(key)}
		values[key] = ""
		switch r.IntN(10) {
		case 0:
			store.put(o, "column", "entry", "common", vnodes.FlagTombstone)
		case 1:
			store.put(hidden.Owner{Bucket: "other", Key: o.Key}, "column", "entry", "common", 0)
		default:
			values[key] = []string{"rare", "common"}[min(r.IntN(300), 1)]
			store.put(o, "column", "entry", values[key], 0)
		}
		for i := range []int{500, 1}[min(r.IntN(100), 1)] {
			store.put(o, []string{"early", "very late"}[i%2], fmt.Sprint(i), filler, 0)
		}
	}
	slices.Sort(store.keys)

	for i := range 12 {
		value, from := []string{"rare", "common", "none"}[i%3], []string{"", randomKey()}[min(i/3, 1)]
		var got, want []string
		for key, v := range values {
			if v == value && key >= from {
				want = append(want, key)
			}
		}
		slices.Sort(want)
		var last []byte
		store.read = 0
		readBefore := 0
		err := NewColumn("column", "entry").Select(store, []byte(from), func(v []byte) bool { return string(v) == value }, func(owner []byte, wanted bool) bool {
			steps := 1
			if last == nil {
				steps = len(lengths)
			}
			if bytes.Compare(owner, last) <= 0 || wanted != (values[string(owner)] == value) || store.read-readBefore > steps*(stepBytes+3*ownerBytes) {
				t.Fatalf("%q (%t) follows %q, after %d bytes", owner, wanted, last, store.read-readBefore)
			}
			last, readBefore = owner, store.read
			if wanted {
				got = append(got, string(owner))
			}
			return true
		})
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("%s from %q: got %d owners, %v; want %d", value, from, len(got), err, len(want))
		}
		if most := 2 * len(values) * len(filler); store.read > most {
			t.Errorf("it has read %d bytes, over %d: it does not seek past large owners", store.read, most)
		}
	}
}

package calls

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden/hiddentest"
)

func TestLaneCacheShowsWhatAScanShows(t *testing.T) {
	const rounds = 2000
	random := rand.New(rand.NewPCG(1, 2))
	h := hiddentest.New()
	values := make([]byte, maxLaneBytes/2)
	var cache LaneCache
	hits := 0
	for range rounds {
		l := hidden.Outbox(1, ring.Partition(random.IntN(12)))
		anyKey := func() []byte { return hidden.AppendNumbers(l.From(random.Uint64N(8)), 1) }
		key, r := anyKey(), vnodes.Record{Value: values[:random.IntN(len(values))]}
		if random.IntN(2) == 0 {
			r = vnodes.Record{Flags: vnodes.FlagTombstone}
		}
		h.Write(key, r)
		cache.Note(key, r)

		from, most := anyKey(), 1+random.IntN(6)
		collect := func(into *[]string) func([]byte, vnodes.Record) bool {
			return func(key []byte, r vnodes.Record) bool {
				if !r.Deleted() {
					*into = append(*into, fmt.Sprint(hidden.CallTime(key), len(r.Value)))
				}
				return len(*into) < most
			}
		}
		records := func(from []byte, fn func([]byte, vnodes.Record) bool) error { return h.ScanLane(l, from, fn) }
		var got, want []string
		records(from, collect(&want))
		cached := cache.Scan(l, from, collect(&got))
		if cached {
			hits++
		} else {
			cache.Fill(l, records, from, collect(&got))
		}
		if !slices.Equal(got, want) || cache.bytes > maxCacheBytes {
			t.Fatalf("a cache of %d bytes shows %q, want %q", cache.bytes, got, want)
		}
	}
	if hits < rounds/10 {
		t.Errorf("the cache has answered only %d of %d scans", hits, rounds)
	}
}
